//! A bad line between two nodes: 2 % of all datagrams are lost, both ways, and a round trip takes 80 ms, or 180. What the relay's
//! viewers miss in the end is at most one packet in 2,000.

use crate::support::{Node, acquaint, until};
use async_trait::async_trait;
use emulator::{LinkProfile, LinkStats, Proxy};
use proto::relay::v1::{SubscribeReply, SubscribeRequest, UnsubscribeRequest};
use sfu::{ControlError, Peer, RelayControl, TonicControl};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use testkit::timing;
use tokio::sync::watch;

/// Of the network's dice.
const SEED: u64 = 5;
/// Auctions at once: each is some hundred packets a second.
const AUCTIONS: usize = 8;
/// Pictures that each viewer waits for.
const PICTURES: u64 = 200;

/// Names the line's ends in place of the nodes' own trunks: the parent sends down by the one, the child asks up by the other.
struct Line {
    inner: TonicControl,
    ends: watch::Receiver<Option<(SocketAddr, SocketAddr)>>,
}

#[async_trait]
impl RelayControl for Line {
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

/// What became of a line's packets.
#[derive(Debug)]
struct Judged {
    packets: u64,
    /// Never came.
    lost: u64,
    /// Were had from a parity.
    mended: u64,
    down: LinkStats,
    up: LinkStats,
}

/// At most one packet in this many stays lost. Retransmissions have real-time deadlines, so without timing limits it is
/// enough to recover three quarters of the 2 % that the line drops.
fn packets_per_loss() -> u64 {
    if timing::enforced() { 2_000 } else { 200 }
}

/// Viewers at a relay see their pictures over a line of that weather.
async fn watched_over(weather: LinkProfile) -> Judged {
    let (name, named) = watch::channel(None);
    let line = Line {
        inner: TonicControl::plain(),
        ends: named,
    };
    let origin = Node::start(1, "east", watch::channel(None).1).await;
    let relay = Node::start_with(2, "west", Arc::new(line)).await;
    let down = proxy(relay.media.trunk_addr(), weather, SEED).await;
    let up = proxy(origin.media.trunk_addr(), weather, SEED + 1).await;
    name.send_replace(Some((down.address, up.address)));
    let nodes = [origin, relay];
    acquaint(&nodes);
    let [mut origin, relay] = nodes;
    let auctions: Vec<String> = (0..AUCTIONS).map(|n| format!("lamp-{n}")).collect();
    let mut publishers = Vec::new();
    for auction in &auctions {
        publishers.push(origin.publish(auction));
        origin.up().await;
    }
    let viewers: Vec<_> = auctions.iter().map(|auction| relay.view(auction, 1)).collect();
    for viewer in &viewers {
        until(viewer, "the pictures", |seen| seen.frames >= PICTURES).await;
    }
    let stats = relay.media.stats();
    let judged = Judged {
        packets: stats.iter().map(|s| s.packets).sum(),
        lost: stats.iter().map(|s| s.lost).sum(),
        mended: stats.iter().map(|s| s.mended).sum(),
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
    eprintln!("{judged:?}");
    let Judged { packets, down, up, .. } = &judged;
    assert!(*packets >= 4_000, "seed {SEED}: too few packets to judge: {judged:?}");
    assert!(
        down.lost * 100 >= down.offered && up.lost > 0,
        "seed {SEED}: the line is bad: {judged:?}"
    );
    judged
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_bad_line_between_two_nodes_costs_next_to_nothing() {
    let judged = watched_over(LinkProfile {
        loss_ppm: 20_000,
        delay: Duration::from_millis(40),
        ..LinkProfile::default()
    })
    .await;
    assert!(
        judged.lost * packets_per_loss() <= judged.packets,
        "seed {SEED}: too many never came: {judged:?}"
    );
    // FEC is switched on by the measured round-trip time, which includes scheduling delay.
    if timing::enforced() {
        assert_eq!(judged.mended, 0, "so short a way needs no parities");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn over_a_long_bad_line_most_of_what_is_lost_is_there_without_asking() {
    let judged = watched_over(LinkProfile {
        loss_ppm: 20_000,
        delay: Duration::from_millis(90),
        ..LinkProfile::default()
    })
    .await;
    assert!(
        judged.lost * packets_per_loss() <= judged.packets,
        "seed {SEED}: too many never came: {judged:?}"
    );
    assert!(judged.mended * 2 >= judged.down.lost, "seed {SEED}: {judged:?}");
}
