//! Graceful shutdown (SIGTERM) of the node that a seller publishes to.

use crate::common::{Cluster, NO_ELECTIONS, Node, TIMEOUT, auction, create_users, publish};
use client::media::{HttpSignaling, Viewer, ViewerOptions};
use std::process::Command;
use std::sync::Arc;

/// 1.75 s of the test clip: more than a draining node grants its viewers, less than it grants a publisher.
const SLOW_HANDOVER_FRAMES: u64 = 35;

fn send_sigterm(node: &Node) {
    let log = node.read_log();
    let pid = log.split_whitespace().find_map(|field| field.strip_prefix("pid="));
    let pid = pid.expect("the node logs its pid at startup");
    assert!(Command::new("kill").args(["-TERM", pid]).status().unwrap().success());
}

/// Whether the viewer receives `count` more frames.
async fn receives_frames(viewer: &Viewer, count: u64) -> bool {
    let mut seen = viewer.seen();
    let target = seen.borrow().frames + count;
    let received = tokio::time::timeout(TIMEOUT, seen.wait_for(|seen| seen.frames >= target)).await;
    received.is_ok_and(|seen| seen.is_ok())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_draining_node_keeps_relaying_a_publisher_that_is_slow_to_move() {
    let mut cluster = Cluster::start(NO_ELECTIONS).await;
    let (seller, _) = create_users(&cluster.api(1), 0).await;
    let api = cluster.api(1).with_token(&seller.token);
    api.create(&auction("lamp", 600_000)).await.unwrap();
    api.start("lamp").await.unwrap();
    // This publisher knows only the first node, so every frame below has passed through it.
    let publisher = publish(&cluster, 0, "lamp", &seller.token);
    let whep = HttpSignaling::new(vec![format!("{}/whep/lamp", cluster.nodes[2].http)], None).unwrap();
    let viewer = Viewer::start(ViewerOptions::default(), Arc::new(whep));
    assert!(receives_frames(&viewer, 40).await, "no video\n{}", cluster.logs());

    send_sigterm(&cluster.nodes[0]);
    let stayed_up = receives_frames(&viewer, SLOW_HANDOVER_FRAMES).await;
    assert!(stayed_up, "the stream was cut off early\n{}", cluster.logs());

    // A publisher that never moves does not make the drain overrun, and the log says why its stream ended.
    let (status, log) = cluster.wait_for_exit(0).await;
    assert!(status.success() && log.contains("in_time=true"), "{status}\n{log}");
    let ended = log.lines().find(|line| line.contains("publisher ended"));
    let names_cause = |line: &str| line.contains("node shutdown") && line.contains("drain_ms=");
    assert!(ended.is_some_and(names_cause), "{log}");
    viewer.stop().await;
    publisher.stop().await;
    cluster.assert_no_panic();
}
