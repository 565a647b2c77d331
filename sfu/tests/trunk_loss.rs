//! Impaired trunks: 2% loss in both directions at a round trip of 80 ms or 180 ms, and a bottleneck.

use crate::simulcast::{link, publisher, viewer};
use crate::support::network::Network;
use crate::support::{Node, connect_peers, until, within};
use emulator::{LinkProfile, LinkStats, Proxy};
use proto::relay::v1::{SubscribeReply, SubscribeRequest, UnsubscribeRequest};
use sfu::{ControlError, Peer, RelayControl, TonicControl};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use testkit::timing;
use tokio::sync::watch;

/// Seed of the network emulator.
const SEED: u64 = 5;
/// Concurrent streams, each of about 100 packets a second. Their unoptimised clients share the relay's threads. With
/// too many the relay falls behind, and the origin rightly treats that as congestion and stops repairing.
const AUCTIONS: usize = 3;
/// Frames that each viewer waits for.
const FRAMES: u64 = 450;

/// Substitutes proxy addresses for the trunk addresses, one for each direction.
struct Link {
    inner: TonicControl,
    ends: watch::Receiver<Option<(SocketAddr, SocketAddr)>>,
}

#[erased::boxed]
impl RelayControl for Link {
    async fn subscribe(&self, peer: &Peer, mut request: SubscribeRequest) -> Result<SubscribeReply, ControlError> {
        let ends = *self.ends.borrow();
        if let Some((down, _)) = ends {
            request.trunk = down.to_string();
        }
        let mut reply = self.inner.subscribe(peer, request).await?;
        if let Some((_, up)) = ends {
            reply.trunk = up.to_string();
        }
        Ok(reply)
    }

    async fn unsubscribe(&self, peer: &Peer, request: UnsubscribeRequest) -> Result<(), ControlError> {
        self.inner.unsubscribe(peer, request).await
    }
}

async fn proxy(target: SocketAddr, weather: LinkProfile, seed: u64) -> Proxy {
    Proxy::start(target, weather, LinkProfile::default(), seed)
        .await
        .unwrap()
}

/// Packet counts of one run.
#[derive(Debug)]
struct LossStats {
    packets: u64,
    /// Lost after all retries.
    lost: u64,
    /// Recovered by FEC.
    fec_recovered: u64,
    down: LinkStats,
    up: LinkStats,
}

/// At most one packet in this many may stay lost. Retransmissions have real-time deadlines, so without timing limits it
/// is enough to recover three quarters of the 2% that the link drops.
fn packets_per_loss() -> u64 {
    if timing::enforced() { 2_000 } else { 200 }
}

/// Streams to viewers at a relay over a trunk with the given impairments.
async fn stream_over(weather: LinkProfile) -> LossStats {
    let (name, named) = watch::channel(None);
    let link = Link {
        inner: TonicControl::plain(),
        ends: named,
    };
    let origin = Node::start(1, "east", watch::channel(None).1).await;
    let relay = Node::start_with(2, "west", Arc::new(link)).await;
    let down = proxy(relay.media.trunk_addr(), weather, SEED).await;
    let up = proxy(origin.media.trunk_addr(), weather, SEED + 1).await;
    name.send_replace(Some((down.address, up.address)));
    let nodes = [origin, relay];
    connect_peers(&nodes);
    let [mut origin, relay] = nodes;
    let auctions: Vec<String> = (0..AUCTIONS).map(|n| format!("lamp-{n}")).collect();
    let mut publishers = Vec::new();
    for auction in &auctions {
        publishers.push(origin.publish(auction));
        origin.up().await;
    }
    let viewers: Vec<_> = auctions.iter().map(|auction| relay.view(auction, 1)).collect();
    for viewer in &viewers {
        until(viewer, "enough frames", |seen| seen.frames >= FRAMES).await;
    }
    let stats = relay.media.stats();
    let result = LossStats {
        packets: stats.iter().map(|s| s.packets).sum(),
        lost: stats.iter().map(|s| s.lost).sum(),
        fec_recovered: stats.iter().map(|s| s.fec_recovered).sum(),
        down: down.stats().forward,
        up: up.stats().forward,
    };
    for viewer in viewers {
        viewer.stop().await;
    }
    for publisher in publishers {
        publisher.stop().await;
    }
    relay.stop().await;
    origin.stop().await;
    eprintln!("{result:?}");
    let LossStats { packets, down, up, .. } = &result;
    assert!(
        *packets >= 4_000,
        "seed {SEED}: too few packets for a result: {result:?}"
    );
    assert!(
        down.lost * 100 >= down.offered && up.lost > 0,
        "seed {SEED}: the link dropped too few packets: {result:?}"
    );
    result
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nacks_repair_a_lossy_trunk() {
    let result = stream_over(LinkProfile {
        loss_ppm: 20_000,
        delay: Duration::from_millis(40),
        ..LinkProfile::default()
    })
    .await;
    assert!(
        result.lost * packets_per_loss() <= result.packets,
        "seed {SEED}: too many packets were lost: {result:?}"
    );
    // FEC is switched on by the measured round-trip time, which includes scheduling delay.
    if timing::enforced() {
        assert_eq!(result.fec_recovered, 0, "a short link needs no FEC");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn fec_recovers_most_loss_on_a_long_trunk() {
    let result = stream_over(LinkProfile {
        loss_ppm: 20_000,
        delay: Duration::from_millis(90),
        ..LinkProfile::default()
    })
    .await;
    assert!(
        result.lost * packets_per_loss() <= result.packets,
        "seed {SEED}: too many packets were lost: {result:?}"
    );
    assert!(result.fec_recovered * 2 >= result.down.lost, "seed {SEED}: {result:?}");
}

/// The second relay receives the stream from the first, over a clean link.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_narrow_trunk_gives_its_whole_region_a_lower_layer() {
    let network = Network::new(|_, _| LinkProfile::default());
    let mut nodes = vec![network.node(1, "east").await];
    for id in [2, 3] {
        nodes.push(network.node(id, "west").await);
    }
    connect_peers(&nodes);
    let publisher = publisher(&nodes[0]).await;
    nodes[0].up().await;
    let viewers = [viewer(&nodes[1], None).await, viewer(&nodes[2], None).await];
    for viewer in &viewers {
        viewer.until("the highest layer", |seen| seen.height == 720).await;
    }
    let root = nodes.iter().find(|node| node.media.stats()[0].parent == Some(1));
    let root = root.expect("one relay receives from the origin").id;
    let withheld = async |layers: u32| {
        while nodes[1..]
            .iter()
            .any(|node| node.media.stats()[0].withheld_layers != layers)
        {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };

    network.impair(root, 1, link(1_200_000)).await;
    within("the highest layer to be withheld", withheld(1)).await;
    for viewer in &viewers {
        let from = viewer.until("the middle layer", |seen| seen.height == 360).await.frames;
        viewer.until("two seconds of it", |seen| seen.frames >= from + 40).await;
    }
    network.impair(root, 1, link(100_000)).await;
    within("all video to be withheld", withheld(3)).await;
    network.impair(root, 1, LinkProfile::default()).await;
    for viewer in viewers {
        viewer.until("the highest layer again", |seen| seen.height == 720).await;
        viewer.stop().await;
    }
    publisher.stop().await;
    for node in &nodes {
        node.stop().await;
    }
}
