//! Relaying between nodes: on-demand subscription, one copy per trunk, loss recovery and a moving origin.

use crate::support::{LossyProxy, Node, connect_peers, more_frames, nodes, until, within};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use testkit::timing;
use tokio::sync::watch;

/// Whether a trunk datagram carries video. The largest control frame is `Frame::Capture`, at 63 bytes plus 4 per node
/// on the path.
fn is_trunk_media(bytes: &[u8]) -> bool {
    bytes.len() > 100
}

/// Origin 1 in the east and relay 2 in the west. A proxy drops one in `every` video packets between them.
async fn pair(every: u64) -> (Node, Node, LossyProxy) {
    let (rewire, wired) = watch::channel(None);
    let origin = Node::start(1, "east", watch::channel(None).1).await;
    let relay = Node::start(2, "west", wired).await;
    let proxy = LossyProxy::to(relay.media.trunk_addr(), every, is_trunk_media, Arc::default()).await;
    rewire.send_replace(Some(proxy.address));
    let mut both = vec![origin, relay];
    connect_peers(&both);
    let relay = both.pop().unwrap();
    (both.pop().unwrap(), relay, proxy)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn three_viewers_at_a_relay_share_one_copy() {
    let (mut origin, relay, proxy) = pair(0).await;
    let publisher = origin.publish("lamp");
    origin.up().await;
    let viewers = [relay.view("lamp", 1), relay.view("lamp", 1), relay.view("lamp", 1)];
    for viewer in &viewers {
        more_frames(viewer, 40).await;
    }
    let (carried, stats) = (proxy.carried.load(Ordering::Relaxed), relay.media.stats());
    assert_eq!(
        (stats[0].origin, stats[0].viewers, stats[0].lost),
        (false, 3, 0),
        "{stats:?}"
    );
    // The proxy counts only video, as silent audio is small. A few packets may be in flight, and more under load. A
    // second copy would double the count.
    let in_flight = if timing::enforced() {
        20
    } else {
        20 + stats[0].packets / 2
    };
    assert!(
        carried <= stats[0].packets + in_flight,
        "one copy: {carried} datagrams, {} packets",
        stats[0].packets
    );
    for viewer in viewers {
        let seen = viewer.seen().borrow().clone();
        assert_eq!(seen.missing, 0, "{seen:?}");
        viewer.stop().await;
    }
    let media = relay.media.clone();
    let forgotten = async {
        while !media.stats().is_empty() {
            tokio::task::yield_now().await;
        }
    };
    within("the last viewer to end the subscription", forgotten).await;
    publisher.stop().await;
    relay.stop().await;
    origin.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn trunk_loss_is_repaired_by_nack() {
    let (mut origin, relay, proxy) = pair(7).await;
    let publisher = origin.publish("lamp");
    origin.up().await;
    let viewer = relay.view("lamp", 1);
    more_frames(&viewer, 80).await;
    let lost = proxy.lost.load(Ordering::Relaxed);
    let stats = relay.media.stats();
    assert!(lost >= 20, "the proxy drops every seventh datagram");
    assert_eq!(stats[0].lost, 0, "all {lost} were retransmitted: {stats:?}");
    until(&viewer, "no packet missing", |s| s.missing == 0).await;
    viewer.stop().await;
    publisher.stop().await;
    relay.stop().await;
    origin.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn viewer_at_a_relay_may_connect_before_the_publisher() {
    let mut nodes = nodes(&["east", "west"]).await;
    let viewer = nodes[1].view("lamp", 1);
    until(&viewer, "an open connection", |s| s.connected).await;
    let publisher = nodes[0].publish("lamp");
    nodes[0].up().await;
    more_frames(&viewer, 20).await;
    publisher.stop().await;
    viewer.stop().await;
    for node in &nodes {
        node.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn viewers_follow_a_seller_who_moves_to_another_node() {
    let mut nodes = nodes(&["east", "west", "west"]).await;
    let first = nodes[0].publish("lamp");
    let stream = nodes[0].up().await;
    let viewers = [
        nodes[0].view("lamp", 1),
        nodes[1].view("lamp", 1),
        nodes[2].view("lamp", 1),
    ];
    for viewer in &viewers {
        more_frames(viewer, 10).await;
    }
    nodes
        .iter()
        .for_each(|node| node.media.set_origin("lamp", Some((1, &stream))));
    first.leave().await;
    let second = nodes[1].publish("lamp");
    let stream = nodes[1].up().await;
    nodes
        .iter()
        .for_each(|node| node.media.set_origin("lamp", Some((2, &stream))));
    for viewer in &viewers {
        let seen = more_frames(viewer, 30).await;
        assert_eq!(seen.connections, 1, "{seen:?}");
    }
    for viewer in viewers {
        viewer.stop().await;
    }
    second.stop().await;
    for node in &nodes {
        node.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stream_crosses_two_relay_hops() {
    // One of the three western nodes is the region's root and serves the other two.
    let mut nodes = nodes(&["east", "west", "west", "west"]).await;
    let publisher = nodes[0].publish("lamp");
    nodes[0].up().await;
    let viewers = [
        nodes[1].view("lamp", 1),
        nodes[2].view("lamp", 1),
        nodes[3].view("lamp", 1),
    ];
    for viewer in &viewers {
        let seen = more_frames(viewer, 30).await;
        assert_eq!(seen.missing, 0, "{seen:?}");
    }
    for viewer in viewers {
        viewer.stop().await;
    }
    publisher.stop().await;
    for node in &nodes {
        node.stop().await;
    }
}
