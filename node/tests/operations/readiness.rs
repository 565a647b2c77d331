//! `/readyz` across leadership transfers, quorum loss and decommissioning.

use crate::common::{Cluster, NO_ELECTIONS, SHARDS, TIMEOUT, admin_json, http, run_admin, wait_for_readyz};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use testkit::polling::wait_until;
use tokio::{net::TcpListener, time::timeout};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_stay_ready_during_leadership_transfers() {
    let cluster = Cluster::start(NO_ELECTIONS).await;
    cluster.wait_for_preferred_leaders().await;
    let done = Arc::new(AtomicBool::new(false));
    let probes = cluster.nodes.iter().map(|node| {
        let (url, done) = (format!("{}/readyz", node.http), done.clone());
        let http = http::client();
        tokio::spawn(async move {
            while !done.load(Ordering::Relaxed) {
                let response = http.get(&url).send().await.unwrap();
                assert_eq!(response.status(), 200, "{:?}", response.text().await);
                tokio::time::sleep(Duration::from_millis(2)).await;
            }
        })
    });
    let probes: Vec<_> = probes.collect();
    for shard in 1..=SHARDS {
        admin_json(&cluster.nodes[0], &["shard", "transfer-leader", &shard.to_string()]);
    }
    done.store(true, Ordering::Relaxed);
    for probe in probes {
        probe.await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_without_a_quorum_becomes_unready() {
    let mut cluster = Cluster::start("").await;
    cluster.kill(&[1, 2]);
    wait_for_readyz(&cluster.nodes[0], 503, "has no leader").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_hold_that_spares_the_users_is_only_a_warning() {
    let cluster = Cluster::start("").await;
    let node = &cluster.nodes[0];
    admin_json(node, &["pause"]);
    wait_for_readyz(node, 200, "replica moves are paused").await;
    let status = admin_json(node, &["status"]);
    let exit = status["holds"][0]["exit"].as_str().unwrap();
    let args: Vec<&str> = exit.strip_prefix("rushroom admin ").unwrap().split(' ').collect();
    admin_json(node, &args);
    assert_eq!(admin_json(node, &["status"])["holds"], serde_json::json!([]));
}

/// Three nodes, and a fourth that holds no replicas.
async fn cluster_with_a_drained_node(environment: &[(&str, &str)]) -> Cluster {
    let mut cluster = Cluster::start_with("", environment).await;
    admin_json(&cluster.nodes[0], &["pause"]);
    cluster.join(4, "d").await;
    admin_json(&cluster.nodes[0], &["node", "drain", "4"]);
    admin_json(&cluster.nodes[0], &["rebalance", "resume"]);
    cluster
}

fn decommission_node_4(cluster: &Cluster) {
    let (code, _, stderr) = run_admin(&cluster.nodes[0], &["node", "decommission", "4", "--wait"]);
    assert_eq!(code, 0, "{stderr}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_decommissioned_node_is_unready() {
    let cluster = cluster_with_a_drained_node(&[]).await;
    decommission_node_4(&cluster);
    wait_for_readyz(&cluster.nodes[3], 503, "decommissioned").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_decommissioned_while_down_is_not_dialed_and_restarts_unready() {
    let mut cluster = cluster_with_a_drained_node(&[("RUSHROOM_CLUSTER_DEAD_AFTER_MS", "3000")]).await;
    cluster.kill(&[3]);
    let plan = admin_json(&cluster.nodes[0], &["node", "decommission", "4", "--dry-run"]);
    assert!(
        plan["warnings"].to_string().contains("item media, chat logs"),
        "{plan:#}"
    );
    let successor = TcpListener::bind(&cluster.nodes[3].grpc).await.unwrap();
    timeout(TIMEOUT, successor.accept()).await.unwrap().unwrap();
    decommission_node_4(&cluster);
    // An upgrade needs a response from each of these nodes.
    let versions = admin_json(&cluster.nodes[0], &["cluster", "version"]);
    assert_eq!(versions["nodes"].as_array().unwrap().len(), 3, "{versions:#}");
    // Peers redial a member many times a second.
    let deadline = Instant::now() + TIMEOUT;
    while timeout(Duration::from_secs(3), successor.accept()).await.is_ok() {
        assert!(Instant::now() < deadline, "peers still dial the decommissioned node");
    }
    drop(successor);
    cluster.spawn_all();
    wait_for_readyz(&cluster.nodes[3], 503, "decommissioned").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_decommissioned_while_it_restarts_still_hands_over() {
    let mut cluster = cluster_with_a_drained_node(&[]).await;
    let node_4 = |cluster: &Cluster| admin_json(&cluster.nodes[0], &["status"])["nodes"][3].clone();
    cluster.kill(&[3]);
    wait_until("node 4 is down", async || node_4(&cluster)["alive"] == false).await;
    let reply = admin_json(&cluster.nodes[0], &["node", "decommission", "4"]);
    assert_eq!(node_4(&cluster)["decommissioning"], true);
    assert!(reply["warnings"].to_string().contains("dead_after_ms"), "{reply:#}");
    cluster.spawn(3);
    decommission_node_4(&cluster);
    assert!(node_4(&cluster)["successor"].is_u64());
}
