//! The commits of a sale, and the placement of its lot.

use auction::Id;
use reqwest::Method;
use router::ports::Records as _;
use router_auctions::new_id::{IdKind, new_id};
use router_testkit::{
    harness::{TestEdge, TestUser, item, send_json},
    shop::address,
};
use serde_json::{Value, json};

/// Creates a draft with a generated id.
async fn create(edge: &TestEdge, seller: &TestUser, key: &str) -> Value {
    let mut lot = item("");
    lot.as_object_mut().unwrap().remove("id");
    let request = edge.http.post(edge.url("/api/v1/auctions")).bearer_auth(&seller.token);
    let (status, body) = send_json(request.header("idempotency-key", key).json(&lot)).await;
    assert_eq!(status, 201, "{body}");
    body
}

/// Sells a lot, and returns the record commits of its opening, close, checkout and payment, with their jobs.
async fn count_commits(edge: &TestEdge, seller: &TestUser, buyer: &TestUser, key: &str) -> Vec<usize> {
    let draft = create(edge, seller, key).await;
    let lot = draft["id"].as_str().unwrap();
    let send = async |method: Method, path: String, who: &TestUser, body: Value| {
        let (status, body) = edge.call(method, &format!("/api/v1/{path}"), Some(who), body).await;
        assert_eq!(status, 200, "{path}: {body}");
    };
    let total = async || {
        edge.fake.finish_jobs().await;
        edge.fake.traffic.commits()
    };
    let mut totals = vec![total().await];
    send(Method::POST, format!("auctions/{lot}/start"), seller, json!({})).await;
    totals.push(total().await);
    assert_eq!(edge.bid(lot, buyer, key, 1_000).await.0, 200);
    edge.fake.advance(60_000);
    totals.push(total().await);
    send(
        Method::PUT,
        format!("orders/{lot}/checkout"),
        buyer,
        json!({"address": address()}),
    )
    .await;
    totals.push(total().await);
    send(
        Method::POST,
        format!("orders/{lot}/actions"),
        buyer,
        json!({"action": "pay", "amount": 1_000}),
    )
    .await;
    totals.push(total().await);
    totals.windows(2).map(|pair| pair[1] - pair[0]).collect()
}

/// A job with a timer would add its requests to whichever count is being taken when it fires.
#[tokio::test]
async fn a_new_cluster_leaves_no_job_for_later() {
    let edge = TestEdge::new().await;
    edge.fake.run_jobs();
    edge.fake.finish_jobs().await;
    let jobs = edge.fake.led_records("job");
    assert!(jobs.is_empty(), "{jobs:?}");
}

#[tokio::test]
async fn a_sale_takes_ten_record_commits() {
    let edge = TestEdge::new().await;
    edge.fake.run_jobs();
    let seller = edge.guest("seller").await;
    let ann = edge.member("ann");
    // The first sale overlaps with the jobs of a new cluster.
    count_commits(&edge, &seller, &ann, "first").await;
    // The opening claims the draft, so that no show can add it, and freezes its terms.
    assert_eq!(count_commits(&edge, &seller, &ann, "second").await, [2, 3, 1, 4]);
}

#[tokio::test]
async fn lots_share_a_shard_and_a_retry_creates_no_second_one_even_after_the_upgrade() {
    let edge = TestEdge::new().await;
    let seller = edge.guest("seller").await;
    let mut shards = Vec::new();
    for number in 0..12 {
        let key = format!("k{number}");
        let first = create(&edge, &seller, &key).await;
        assert_eq!(create(&edge, &seller, &key).await["id"], first["id"]);
        shards.push(first["shard"].as_u64().unwrap());

        // Release 0.4.0 took the key's first id, on any shard.
        let [owner, key] = [&seller.id, &format!("old{number}")].map(|id| Id::parse(id).unwrap());
        let old = new_id(&edge.fake.cluster_map(), IdKind::Auction, &owner, Some(&key), None).unwrap();
        let request = edge
            .request(Method::POST, "auctions", &seller)
            .json(&item(old.as_str()));
        assert_eq!(send_json(request.header("idempotency-key", key.as_str())).await.0, 201);
        assert_eq!(create(&edge, &seller, key.as_str()).await["id"], old.as_str());
    }
    shards.dedup();
    assert_eq!(shards.len(), 1, "{shards:?}");
}
