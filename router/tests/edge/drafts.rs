//! Drafts: audited deletion, relisting and scheduling.

use crate::kit::{Kit, answer, item, options};
use archive::{Archive, Journal};
use auction::{Id, Reply, Rights};
use reqwest::Method;
use router::{Options, Ports};
use serde_json::{Value, json};
use std::time::Duration;
use testkit::timing;
use tokio::time::{sleep, timeout};

const PATIENCE: Duration = Duration::from_secs(20);

#[tokio::test]
async fn who_deletes_anothers_draft_is_written_down_though_the_answer_was_lost() {
    let home = tempfile::tempdir().unwrap();
    let archive = Archive::embedded(&home.path().join("archive")).unwrap();
    let journal = Journal::start(archive.clone(), &home.path().join("notes"), 10).unwrap();
    let hasty = Options {
        deadline_ms: 200,
        ..options()
    };
    let kit = Kit::wired(hasty, |ports| Ports { journal, ..ports }).await;
    let seller = kit.guest("seller").await;
    kit.draft(&seller, "tea").await;
    let olga = Id::parse("olga").unwrap();
    let (token, _) = kit.edge.tokens().mint(&olga, "Olga", Rights::OPERATOR).unwrap();
    let delete = async || {
        let request = kit.http.delete(kit.url("/api/v1/auctions/tea")).bearer_auth(&token);
        answer(request.header("idempotency-key", "k")).await.0.as_u16()
    };
    // The first attempt is applied, but no response arrives before the deadline.
    for n in 0..10 {
        kit.fake.script(Reply::Unknown, n == 0);
    }
    let mut told = delete().await;
    assert_eq!(told, 504);
    while told == 504 {
        told = delete().await;
    }
    assert_eq!(told, 204);
    let deeds = async {
        loop {
            let deeds = archive.notes("audit", None, 9).await.unwrap();
            if !deeds.is_empty() {
                return deeds;
            }
            sleep(Duration::from_millis(50)).await;
        }
    };
    let deeds = timeout(timing::limit(PATIENCE), deeds)
        .await
        .expect("it is written down");
    let deed: Value = serde_json::from_str(&deeds[0].body).unwrap();
    assert_eq!(
        (deeds.len(), &deed["who"], &deed["what"]),
        (1, &json!("olga"), &json!("delete tea"))
    );
}

#[tokio::test]
async fn sellers_repeat_no_auction_of_others() {
    let kit = Kit::new().await;
    let (sue, tom) = (kit.guest("seller").await, kit.guest("seller").await);
    kit.live(&sue, "tea").await;
    kit.draft(&tom, "pot").await;
    // seller | relisted auction | allowed
    let table = [
        (&sue, "tea", true),
        (&tom, "tea", false),
        (&sue, "pot", false),
        // An unknown auction has no owner to check.
        (&tom, "none", true),
    ];
    for (n, (who, of, may)) in table.into_iter().enumerate() {
        let (new, old) = (format!("new-{n}"), format!("old-{n}"));
        kit.draft(who, &old).await;
        let edit = format!("/api/v1/auctions/{old}");
        for (method, path, id, done) in [
            (Method::POST, "/api/v1/auctions", &new, 201),
            (Method::PUT, edit.as_str(), &old, 200),
        ] {
            let mut body = item(id);
            body["again_of"] = json!(of);
            if method == Method::PUT {
                body["version"] = json!(1);
            }
            let (status, told) = kit.call(method, path, Some(who), body).await;
            let want = if may { (done, "") } else { (422, "invalid") };
            let code = told["code"].as_str().unwrap_or_default();
            assert_eq!((status.as_u16(), code), want, "{path}: row {n}");
        }
    }
}

#[tokio::test]
async fn a_start_is_a_date_that_pages_can_show() {
    let kit = Kit::new().await;
    let seller = kit.guest("seller").await;
    kit.draft(&seller, "tea").await;
    let api: Value = serde_json::from_str(&router::openapi()).unwrap();
    let last = api["components"]["schemas"]["ScheduleInput"]["properties"]["start_at_ms"]["maximum"]
        .as_u64()
        .unwrap();
    for (start, status) in [(u64::MAX, 422), (last + 1, 422), (last, 200)] {
        let (path, body) = ("/api/v1/auctions/tea/schedule", json!({ "start_at_ms": start }));
        assert_eq!(
            kit.call(Method::POST, path, Some(&seller), body).await.0,
            status,
            "{start}"
        );
    }
}
