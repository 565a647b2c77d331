//! Drafts: audited deletion, relisting and scheduling.

use auction::{Id, Reply, Rights};
use reqwest::Method;
use router::Options;
use router_testkit::{
    harness::{TestEdge, item, options, send_json},
    staff::audit_log,
};
use serde_json::{Value, json};

#[tokio::test]
async fn a_staff_deletion_is_audited_despite_a_lost_response() {
    let hasty = Options {
        deadline_ms: 200,
        ..options()
    };
    let kit = TestEdge::with(hasty).await;
    let seller = kit.guest("seller").await;
    kit.draft(&seller, "tea").await;
    let olga = Id::parse("olga").unwrap();
    let (token, _) = kit.edge.tokens().mint(&olga, "Olga", Rights::OPERATOR).unwrap();
    let delete = async || {
        let request = kit.http.delete(kit.url("/api/v1/auctions/tea")).bearer_auth(&token);
        send_json(request.header("idempotency-key", "k")).await.0.as_u16()
    };
    // The first attempt is applied, but no response arrives before the deadline.
    for n in 0..10 {
        kit.fake.script(Reply::Unknown, n == 0);
    }
    let mut response = delete().await;
    assert_eq!(response, 504);
    while response == 504 {
        response = delete().await;
    }
    assert_eq!(response, 204);
    let mut log = audit_log(&kit, "").await;
    assert_eq!(log.remove(0), "olga: Deleted auction tea");
    log.dedup();
    assert_eq!(log, ["olga: Deleted auction tea (outcome unknown)"]);
}

#[tokio::test]
async fn sellers_relist_only_their_own_auctions() {
    let kit = TestEdge::new().await;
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
            body["relist_of"] = json!(of);
            if method == Method::PUT {
                body["version"] = json!(1);
            }
            let (status, response) = kit.call(method, path, Some(who), body).await;
            let want = if may { (done, "") } else { (422, "invalid") };
            let code = response["code"].as_str().unwrap_or_default();
            assert_eq!((status.as_u16(), code), want, "{path}: row {n}");
        }
    }
}

#[tokio::test]
async fn the_start_time_must_be_a_valid_date() {
    let kit = TestEdge::new().await;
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

#[tokio::test]
async fn a_start_time_in_seconds_is_refused() {
    let kit = TestEdge::new().await;
    let seller = kit.guest("seller").await;
    kit.draft(&seller, "tea").await;
    let (path, body) = (
        "/api/v1/auctions/tea/schedule",
        json!({ "start_at_ms": 1_900_000_000_u64 }),
    );
    let (status, problem) = kit.call(Method::POST, path, Some(&seller), body).await;
    assert_eq!(status, 422, "{problem}");
    assert!(
        problem["detail"].as_str().unwrap().contains("milliseconds"),
        "{problem}"
    );
}
