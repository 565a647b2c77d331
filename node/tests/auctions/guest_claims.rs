//! A guest's claim reaches auctions whose shards other nodes lead, and survives a crash of the whole cluster.

use crate::common::{
    Cluster, TIMEOUT, auction,
    browser::{Browser, call_api, refresh, refresh_token_of},
    create_users, http,
    oidc::Oidc,
};
use serde_json::json;
use std::time::Duration;

/// On a slow machine, the request leaves some auctions to the job.
async fn wait_for_claim_job(cluster: &Cluster) {
    for node in cluster.nodes.iter().cycle() {
        let metrics = http::get(format!("{}/metrics", node.http)).await.unwrap();
        let is_done = |line: &str| line.contains("guest.claim_bids") && line.contains("done") && !line.ends_with(" 0");
        if metrics.text().await.unwrap().lines().any(is_done) {
            return;
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_account_cannot_bid_against_its_guest_on_any_shard_after_a_restart() {
    let home = tempfile::tempdir().unwrap();
    let oidc = Oidc::start(home.path());
    let mut cluster = Cluster::start(&oidc.config()).await;
    let (node, api) = (cluster.nodes[0].http.clone(), cluster.api(0));
    let (seller, guests) = create_users(&api, 1).await;
    let (selling, guest) = (api.with_token(&seller.token), api.with_token(&guests[0].token));
    let lots = ["jar", "lamp", "pot", "vase", "bowl", "cup"];
    for lot in lots {
        selling.create(&auction(lot, 600_000)).await.unwrap();
        selling.start(lot).await.unwrap();
        assert!(guest.max_bid(lot, 10_000, "first").await.unwrap().ok);
    }
    let (_, ann) = refresh(&node, &refresh_token_of(&Browser::new().sign_in(&node, "ann").await)).await;
    let claim = json!({"token": guests[0].token});
    assert_eq!(
        call_api(&node, "POST", "/api/v1/me/guests", &ann["token"], claim)
            .await
            .0,
        204
    );
    tokio::time::timeout(TIMEOUT, wait_for_claim_job(&cluster))
        .await
        .unwrap();

    cluster.kill(&[0, 1, 2]);
    cluster.start_all().await;
    let account = cluster.api(1).with_token(ann["token"].as_str().unwrap());
    for lot in lots {
        let verdict = account.bid(lot, 5_000, "second").await.unwrap();
        assert_eq!(
            (verdict.code.as_deref(), verdict.price),
            (Some("leading"), 1_000),
            "{lot}"
        );
    }
}
