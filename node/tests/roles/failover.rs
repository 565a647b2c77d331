//! Stateless nodes through crashes, restarts and drains, none of which changes the cluster map.

use super::{
    EDGE, EDGE_ID, SFU, SFU_ID, api_of, call_as_operator, entry, join_room, start_cluster, wait_for_entry,
    wait_for_event,
};
use crate::common::{
    Cluster, Node, SHARDS, TIMEOUT, admin_json, auction, create_users, publish, run_admin, wait_for_readyz,
};
use client::media::{HttpSignaling, Viewer, ViewerOptions};
use client::{Api, SocketEvent, SocketEvents};
use local_cluster::Signal;
use serde_json::{Value, json};
use std::sync::Arc;
use testkit::polling::wait_for;

/// The epoch and version of the cluster map, and its number of nodes.
fn map_state(via: &Node) -> Value {
    let status = admin_json(via, &["status"]);
    json!([
        status["epoch"],
        status["version"],
        status["nodes"].as_array().unwrap().len()
    ])
}

/// The index of the shard node that a stateless node attached to last.
fn attached_to(node: &Node) -> usize {
    let log = node.read_log();
    let line = log
        .lines()
        .rfind(|line| line.contains("following the cluster"))
        .unwrap();
    let via = line.split_whitespace().find_map(|field| field.strip_prefix("via="));
    via.unwrap().parse::<usize>().unwrap() - 1
}

/// Bids on "lamp", and waits until the watching socket has the bid, as an event or in a snapshot.
async fn bid_and_watch(bidder: &Api, events: &mut SocketEvents, amount: u64) {
    let verdict = bidder.bid("lamp", amount, &format!("bid-{amount}")).await.unwrap();
    assert!(verdict.ok, "{verdict:?}");
    let has_bid = |event: &SocketEvent| match event {
        SocketEvent::Event { event, .. } => event.seq == verdict.seq,
        SocketEvent::Snap { auction, .. } => auction.seq >= verdict.seq,
        SocketEvent::Gap { .. } => panic!("the socket missed an event"),
        _ => false,
    };
    wait_for_event(events, has_bid).await;
}

/// Starts the auction "lamp" through the edge. Returns the tokens of the seller and two bidders.
async fn start_lamp(cluster: &Cluster) -> [String; 3] {
    let api = api_of(&cluster.nodes[EDGE]);
    let (seller, bidders) = create_users(&api, 2).await;
    let selling = api.with_token(&seller.token);
    selling.create(&auction("lamp", 600_000)).await.unwrap();
    selling.start("lamp").await.unwrap();
    [seller.token, bidders[0].token.clone(), bidders[1].token.clone()]
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_edge_keeps_serving_through_crashes_and_restarts_with_an_empty_directory() {
    let mut cluster = start_cluster("").await;
    let map = map_state(&cluster.nodes[0]);
    assert_eq!(map[2], 3, "only the shard nodes are in the map");
    let [seller, ann, bob] = start_lamp(&cluster).await;
    let [ann, bob] = [ann, bob].map(|token| api_of(&cluster.nodes[EDGE]).with_token(&token));
    let (_socket, mut events) = join_room(&cluster.nodes[EDGE], &seller, "lamp").await;
    bid_and_watch(&ann, &mut events, 2_000).await;

    // Node 1 is the only address in the edge's config, so it must learn the others from the map.
    let attached = attached_to(&cluster.nodes[EDGE]);
    cluster.kill(&[attached]);
    bid_and_watch(&bob, &mut events, 3_000).await;
    wait_for(
        async || json!(attached_to(&cluster.nodes[EDGE])),
        |via| *via != attached,
    )
    .await;
    cluster.start_all().await;
    // The restarted node learns the edge's entry from another shard node.
    wait_for_entry(&cluster.nodes[attached], EDGE_ID, |edge| edge["sockets"]["used"] == 1).await;

    let shard = placement::shard_of("lamp", SHARDS).0 as usize;
    let leader = async || admin_json(&cluster.nodes[0], &["status"])["shards"][shard]["leader"].clone();
    let leader = wait_for(leader, Value::is_u64).await.as_u64().unwrap();
    cluster.kill(&[leader as usize - 1]);
    bid_and_watch(&ann, &mut events, 4_000).await;
    cluster.start_all().await;

    cluster.kill(&[EDGE]);
    let data = cluster.nodes[EDGE].home.join("data");
    assert!(!data.join("raft").exists() && !data.join("archive").exists());
    std::fs::remove_dir_all(data).unwrap();
    cluster.start_all().await;
    bid_and_watch(&bob, &mut events, 5_000).await;
    assert_eq!(map_state(&cluster.nodes[0]), map);
    cluster.assert_no_panic();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_shard_node_lists_stateless_nodes_until_they_leave_or_expire() {
    let mut cluster = start_cluster("").await;
    let map = map_state(&cluster.nodes[0]);
    let [seller, ..] = start_lamp(&cluster).await;
    let (_socket, mut events) = join_room(&cluster.nodes[EDGE], &seller, "lamp").await;
    let publisher = publish(&cluster, EDGE, "lamp", &seller);
    let whep = HttpSignaling::new(vec![format!("{}/whep/lamp", cluster.nodes[EDGE].http)], None).unwrap();
    let viewer = Viewer::start(ViewerOptions::default(), Arc::new(whep));
    let mut seen = viewer.seen();
    let received = tokio::time::timeout(TIMEOUT, seen.wait_for(|seen| seen.frames >= 10)).await;
    assert!(received.is_ok_and(|seen| seen.is_ok()), "no video");

    for via in &cluster.nodes[..3] {
        let edge = wait_for_entry(via, EDGE_ID, |edge| edge["sockets"]["used"] == 1).await;
        let shown = json!([edge["roles"], edge["draining"], edge["viewers"]]);
        assert_eq!(shown, json!([["edge"], false, null]));
        let is_busy = |sfu: &Value| sfu["viewers"]["used"] == 1 && sfu["publishers"]["used"] == 1;
        assert_eq!(wait_for_entry(via, SFU_ID, is_busy).await["roles"], json!(["sfu"]));
        wait_for_entry(via, 1, |shard| shard["roles"] == json!(["shard"])).await;
    }
    let (_, table, _) = run_admin(&cluster.nodes[1], &["status"]);
    let row = table.lines().find(|line| line.starts_with(&EDGE_ID.to_string()));
    let row: Vec<&str> = row.expect(&table).split_whitespace().collect();
    assert!(
        matches!(row[..], [_, "edge", "tokyo", sockets, "-", "-", "no"] if sockets.starts_with("1/")),
        "{table}"
    );
    let through_edge = wait_for_entry(&cluster.nodes[EDGE], EDGE_ID, |edge| !edge.is_null()).await;
    assert_eq!(through_edge["roles"], json!(["edge"]));

    // A draining SFU waits for its publisher, and is marked meanwhile.
    cluster.nodes[SFU].signal(Signal::TERM).unwrap();
    wait_for_entry(&cluster.nodes[0], SFU_ID, |sfu| sfu["draining"] == true).await;
    let (status, log) = cluster.wait_for_exit(SFU).await;
    assert!(status.success() && log.contains("left the roster"), "{status}\n{log}");
    viewer.stop().await;
    publisher.stop().await;

    cluster.nodes[EDGE].signal(Signal::TERM).unwrap();
    wait_for_event(&mut events, |event| {
        matches!(event, SocketEvent::Lost { code: Some(4503), .. })
    })
    .await;
    let (status, log) = cluster.wait_for_exit(EDGE).await;
    assert!(status.success() && log.contains("in_time=true"), "{status}\n{log}");
    wait_for_entry(&cluster.nodes[1], EDGE_ID, Value::is_null).await;
    assert!(entry(&admin_json(&cluster.nodes[1], &["status"]), SFU_ID).is_null());

    // A crashed node cannot leave, so its entry expires.
    cluster.start_all().await;
    wait_for_entry(&cluster.nodes[2], SFU_ID, Value::is_object).await;
    cluster.kill(&[SFU]);
    wait_for_entry(&cluster.nodes[2], SFU_ID, Value::is_null).await;
    assert_eq!(map_state(&cluster.nodes[0]), map);

    cluster.kill(&[0, 1, 2]);
    wait_for_readyz(&cluster.nodes[EDGE], 503, "no shard node is reachable").await;
    assert_eq!(
        call_as_operator(&cluster.nodes[EDGE], "cluster", Value::Null).await.0,
        503
    );
    cluster.start_all().await;
    cluster.assert_no_panic();
}
