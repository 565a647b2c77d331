//! `/readyz` of every role in an idle cluster, whose heartbeats are slowest. A frozen node stands in for a partition:
//! it goes silent without closing its connections. `chaos/plans/readiness.toml` drops packets in a busy cluster.

use super::{EDGE, SFU, start_cluster};
use crate::common::{Cluster, SHARDS, http, wait_for_readyz};
use local_cluster::Signal;
use serde_json::json;
use std::time::{Duration, Instant};
use testkit::polling::wait_for;

/// The documented 3 s, and time for the probe that notices it.
const UNREADY_WITHIN: Duration = Duration::from_millis(3_500);

/// Waits until every replica is quiesced, and a little longer for the node heartbeats to slow down.
async fn wait_until_idle(cluster: &Cluster) {
    for node in &cluster.nodes[..3] {
        let quiesced_groups = async || {
            let metrics = http::get(format!("{}/metrics", node.http)).await.unwrap();
            let metrics = metrics.text().await.unwrap();
            json!(
                metrics
                    .lines()
                    .find_map(|line| line.strip_prefix("rushroom_raft_quiesced_groups "))
            )
        };
        let all = (SHARDS + 1).to_string();
        wait_for(quiesced_groups, |count| *count == all).await;
    }
    tokio::time::sleep(Duration::from_millis(500)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn idle_nodes_of_every_role_become_unready_without_a_quorum() {
    let cluster = start_cluster("").await;
    wait_until_idle(&cluster).await;
    for frozen in &cluster.nodes[1..3] {
        frozen.signal(Signal::STOP).unwrap();
    }
    let frozen_at = Instant::now();
    // The stateless nodes can still reach node 1, which is as useless to their clients as reaching none.
    wait_for_readyz(&cluster.nodes[0], 503, "cannot reach the leader or a quorum").await;
    wait_for_readyz(&cluster.nodes[EDGE], 503, "none has a quorum").await;
    wait_for_readyz(&cluster.nodes[SFU], 503, "none has a quorum").await;
    let elapsed = frozen_at.elapsed();
    assert!(elapsed < testkit::timing::limit(UNREADY_WITHIN), "{elapsed:?}");

    for frozen in &cluster.nodes[1..3] {
        frozen.signal(Signal::CONT).unwrap();
    }
    for node in &cluster.nodes {
        wait_for_readyz(node, 200, "").await;
    }
}

/// The stateless nodes start out following node 1, so they have to move to another shard node in time.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn idle_nodes_stay_ready_when_a_shard_node_freezes() {
    let cluster = start_cluster("").await;
    wait_until_idle(&cluster).await;
    cluster.nodes[0].signal(Signal::STOP).unwrap();
    let (http, frozen_at) = (http::client(), Instant::now());
    while frozen_at.elapsed() < UNREADY_WITHIN {
        for node in &cluster.nodes[1..] {
            let response = http.get(format!("{}/readyz", node.http)).send().await.unwrap();
            let (status, elapsed) = (response.status(), frozen_at.elapsed());
            assert_eq!(
                status,
                200,
                "node {} after {elapsed:?}: {:?}",
                node.id,
                response.text().await
            );
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    cluster.nodes[0].signal(Signal::CONT).unwrap();
}
