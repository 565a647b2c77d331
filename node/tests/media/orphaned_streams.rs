//! When a publisher's node crashes, its stream is reported as ended, by the other nodes or by the restarted node. An
//! auction with `pause_without_stream` then pauses until the seller publishes again.

use crate::common::{Cluster, auction, create_users, poll_json, publish};
use serde_json::Value;

/// Kills the publisher's node, and restarts it if `restart`.
async fn assert_orphaned_stream_pauses(restart: bool) {
    let mut cluster = Cluster::start("").await;
    let (seller, _) = create_users(&cluster.api(1), 0).await;
    let selling = cluster.api(1).with_token(&seller.token);
    let mut lamp = auction("lamp", 600_000);
    lamp.pause_without_stream = Some(true);
    selling.create(&lamp).await.unwrap();
    selling.start("lamp").await.unwrap();
    let publisher = publish(&cluster, 0, "lamp", &seller.token);
    let phase = |phase: &'static str| move |auction: &Value| auction["phase"] == phase;
    let up = |auction: &Value| auction["stream"].is_object();
    poll_json(&cluster, 1, "lamp", up).await;

    cluster.kill(&[0]);
    publisher.stop().await;
    if restart {
        cluster.start_all().await;
    }
    let paused = poll_json(&cluster, 1, "lamp", phase("paused")).await;
    assert!(paused["stream"].is_null(), "{paused:#}");

    let publisher = publish(&cluster, 1, "lamp", &seller.token);
    let live = poll_json(&cluster, 2, "lamp", phase("live")).await;
    assert!(live["stream"].is_object(), "{live:#}");
    publisher.stop().await;
    cluster.assert_no_panic();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn peers_end_the_stream_of_a_dead_node() {
    assert_orphaned_stream_pauses(false).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restarted_node_ends_its_orphaned_stream() {
    assert_orphaned_stream_pauses(true).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stream_does_not_outlast_its_auction_for_long() {
    let cluster = Cluster::single_node("").await;
    let (seller, _) = create_users(&cluster.api(0), 0).await;
    let selling = cluster.api(0).with_token(&seller.token);
    selling.create(&auction("lamp", 15_000)).await.unwrap();
    selling.start("lamp").await.unwrap();
    let publisher = publish(&cluster, 0, "lamp", &seller.token);
    let closed = poll_json(&cluster, 0, "lamp", |lot| lot["phase"] == "closed").await;
    assert!(closed["stream"].is_object(), "{closed:#}");
    tokio::time::sleep(std::time::Duration::from_secs(60)).await;
    poll_json(&cluster, 0, "lamp", |lot| lot["stream"].is_null()).await;
    publisher.stop().await;
}
