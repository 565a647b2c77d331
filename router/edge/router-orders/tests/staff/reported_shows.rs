//! Ending a show from its report.

use auction::Rights;
use reqwest::Method;
use router_testkit::{harness::item, shop::Shop, staff::audit_log};
use serde_json::json;

#[tokio::test]
async fn a_moderator_ends_a_reported_show_and_its_running_lot() {
    let shop = Shop::new().await;
    let (seller, ann) = (&shop.seller, &shop.edge.member("ann"));
    let show = shop.ok(Method::POST, "shows", seller, json!({"title": "Fakes"})).await;
    let id = show["id"].as_str().unwrap();
    for (path, body) in [
        ("auctions".to_owned(), item("jar")),
        (format!("shows/{id}/lots"), json!({"auction": "jar"})),
        (format!("shows/{id}/next"), json!({})),
    ] {
        shop.ok(Method::POST, &path, seller, body).await;
    }
    assert_eq!(shop.edge.bid("jar", ann, "k", 1_000).await.0, 200);
    let case = format!("show-{id}");
    let end = json!({"outcome": "actioned", "end_show": true});
    let resolve = async |case: &str, rights: Rights, body: &serde_json::Value| {
        let path = format!("admin/reports/{case}/resolve");
        shop.send(Method::POST, &path, &shop.staff(rights), body.clone())
            .await
            .0
    };
    assert_eq!(
        resolve(&case, Rights::MODERATOR, &end).await,
        404,
        "nobody has reported it"
    );

    for (kind, subject) in [("show", id), ("auction", "jar")] {
        let report = json!({"kind": kind, "id": subject, "reason": "counterfeit"});
        shop.ok(Method::POST, "reports", ann, report).await;
    }
    let dismiss = json!({"outcome": "dismissed", "end_show": true});
    assert_eq!(resolve(&case, Rights::AUDITOR, &end).await, 403);
    assert_eq!(resolve(&case, Rights::MODERATOR, &dismiss).await, 422);
    assert_eq!(resolve("auction-jar", Rights::MODERATOR, &end).await, 422);
    assert_eq!(shop.get("auctions/jar", ann).await["phase"], "live");

    assert_eq!(resolve(&case, Rights::MODERATOR, &end).await, 204);
    shop.edge.fake.finish_jobs().await;
    assert_eq!(shop.get(&format!("shows/{id}"), ann).await["phase"], "ended");
    assert_eq!(shop.get("auctions/jar", ann).await["phase"], "closed");
    let (status, _) = shop.send(Method::GET, "orders/jar", ann, json!({})).await;
    assert_eq!(status, 404, "the leading bid buys nothing");
    let entries = [
        format!("olga: Acted on report {case}"),
        format!("olga: Ended show {id}"),
    ];
    assert_eq!(audit_log(&shop.edge, "kind=action").await, entries);
}
