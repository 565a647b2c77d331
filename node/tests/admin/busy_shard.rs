//! A drain and a rolling restart finish on a shard that always has a close coming up.

use crate::common::{Cluster, SHARDS, admin_json, auction, run_admin};
use client::{Api, Role};
use std::time::Duration;
use testkit::timing;

const SHARD: u32 = 1;

/// Starts the `n`th short auction of `SHARD`.
async fn start_auction(seller: &Api, n: usize) {
    let names = (0..).map(|n| format!("lot-{n}"));
    let mut names = names.filter(|name| placement::shard_of(name, SHARDS).0 == SHARD);
    let name = names.nth(n).unwrap();
    seller.create(&auction(&name, 10_000)).await.unwrap();
    seller.start(&name).await.unwrap();
}

fn leader(cluster: &Cluster) -> String {
    let list = admin_json(&cluster.nodes[0], &["shard", "list"]);
    let mut shards = list["shards"].as_array().unwrap().iter();
    let shard = shards.find(|shard| shard["id"] == SHARD).unwrap();
    shard["leader"].as_u64().unwrap().to_string()
}

/// Runs an admin command that must succeed, and returns its stderr.
fn admin(cluster: &Cluster, command: &str) -> String {
    let (code, _, stderr) = run_admin(&cluster.nodes[0], &command.split(' ').collect::<Vec<_>>());
    assert_eq!(code, 0, "{command}: {stderr}");
    stderr
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_drain_and_a_rolling_restart_finish_during_back_to_back_auctions() {
    let settings = format!("[raft]\nelection_max_ms = {}", timing::window_ms(300));
    let cluster = Cluster::start_with(&settings, &[("RUSHROOM_CLUSTER_QUIET_WAIT_MS", "500")]).await;
    let api = cluster.api(0);
    let seller = api.with_token(&api.guest("seller", Role::Seller).await.unwrap().token);
    start_auction(&seller, 0).await;
    let auctions = tokio::spawn(async move {
        for n in 1..=usize::MAX {
            tokio::time::sleep(Duration::from_secs(1)).await;
            start_auction(&seller, n).await;
        }
    });

    let drained = leader(&cluster);
    admin(&cluster, &format!("node drain {drained} --wait --timeout 45"));
    let restarted = leader(&cluster);
    assert_ne!(restarted, drained);

    // The drained node leads nothing, yet it must not be chosen as the successor.
    let restart = format!("rolling-restart --quiet-wait 1 --timeout 45 --nodes {restarted} --command true");
    let stderr = admin(&cluster, &restart);
    assert!(
        stderr.contains(&format!("waiting to restart node {restarted}")),
        "{stderr}"
    );
    assert!(![drained, restarted].contains(&leader(&cluster)), "{stderr}");
    let operations = admin_json(&cluster.nodes[0], &["ops", "list"]);
    let audit = operations["audit"].as_array().unwrap();
    let (restart, transfers) = audit.split_last().unwrap();
    assert!(restart["why"].is_null(), "the quorum check was overridden: {restart}");
    let reason = "rolling restart: a close was still imminent after 1 s";
    assert!(transfers.iter().any(|entry| entry["why"] == reason), "{audit:?}");

    assert!(!auctions.is_finished(), "an auction could not be started");
    auctions.abort();
    cluster.assert_no_panic();
}
