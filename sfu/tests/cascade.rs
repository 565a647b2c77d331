//! The cascade survives its nodes: judged by what the wires to a seller and to a viewer carried.
//!
//! ```text
//!   seller --wire--> 1 (east) ==40 ms each way==> root (west) --> leaf --wire--> viewer
//!                             '= = = = = = = = => spare (west) - -^
//! ```

use crate::support::lines::{Heard, Lines, Tapped};
use crate::support::{Node, acquaint, more_frames, until, within};
use async_trait::async_trait;
use client::media::{MediaClientError, OnPicture, Publisher, PublisherOptions, Signal, Viewer, ViewerOptions};
use emulator::LinkProfile;
use forward::parent::{Member, rank};
use forward::sequence::Unwrap;
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use testkit::timing;

/// Payload type of the viewer's video.
const VP8: u8 = 96;
/// What a trunk's datagram, and a seller's, has around its RTP packet: key, counter, frame's head and tag; a tag.
const TRUNK: u64 = 54;
const SRTP: u64 = 16;
const WEST: [u64; 3] = [2, 3, 4];

type Log = Arc<Mutex<Vec<Heard>>>;

/// A node in the east and three in the west, far from it.
fn far(from: u64, to: u64) -> LinkProfile {
    let delay = if (from == 1) == (to == 1) { 0 } else { 40 };
    LinkProfile {
        delay: Duration::from_millis(delay),
        ..LinkProfile::default()
    }
}

/// The cluster with a seller at node 1.
struct World {
    lines: Arc<Lines>,
    nodes: Vec<Node>,
    seller: Publisher,
    uplink: Log,
    /// Nodes of the west in the auction's order.
    west: Vec<u64>,
}

impl World {
    async fn start() -> World {
        let lines = Lines::new(far);
        let mut nodes = vec![lines.node(1, "east").await];
        for node in WEST {
            nodes.push(lines.node(node, "west").await);
        }
        acquaint(&nodes);
        let signal = Tapped::new(nodes[0].whip("lamp"));
        let uplink = signal.heard();
        let seller = Publisher::start(PublisherOptions::default(), Arc::new(signal)).unwrap();
        nodes[0].up().await;
        let mut west = WEST.map(|node| Member {
            node,
            region: "west",
            is_up: true,
        });
        rank("lamp", &mut west);
        World {
            lines,
            nodes,
            seller,
            uplink,
            west: west.map(|member| member.node).to_vec(),
        }
    }

    fn node(&self, node: u64) -> &Node {
        &self.nodes[node as usize - 1]
    }

    /// A viewer at a node, and what its wire carries.
    fn view(&self, node: u64, options: ViewerOptions) -> (Viewer, Log) {
        let signal = Tapped::new(self.node(node).whep("lamp", 1));
        let heard = signal.heard();
        (Viewer::start(options, Arc::new(signal)), heard)
    }

    /// Keyframes that the seller was asked for.
    fn keyframe_asks(&self) -> usize {
        let uplink = self.uplink.lock().unwrap();
        uplink.iter().filter(|h| !h.to_node && h.asks_keyframe()).count()
    }

    async fn stop(self) {
        self.seller.stop().await;
        for node in &self.nodes {
            node.stop().await;
        }
    }
}

/// Media that came to a viewer: its video's numbers without a hole, and the longest pause between any two packets since.
fn judge(log: &Log, since: Instant) -> (BTreeSet<u64>, Duration) {
    let log = log.lock().unwrap();
    let media: Vec<&Heard> = log.iter().filter(|h| !h.to_node && !h.is_rtcp()).collect();
    let mut unwrap = Unwrap::default();
    let video = media.iter().filter(|h| h.head[1] & 0x7f == VP8);
    let numbers: BTreeSet<u64> = video.map(|h| unwrap.extend(h.sequence)).collect();
    let holes = (*numbers.first().unwrap()..*numbers.last().unwrap()).filter(|n| !numbers.contains(n));
    let pause = media.windows(2).filter(|pair| pair[1].at > since);
    let pause = pause.map(|pair| pair[1].at - pair[0].at).max().unwrap_or_default();
    (holes.collect(), pause)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_dead_parent_costs_a_moment_and_no_keyframe() {
    let world = World::start().await;
    let [root, spare, leaf] = world.west[..] else {
        unreachable!()
    };
    let (viewer, log) = world.view(leaf, ViewerOptions::default());
    // By then the spare has the stream at hand, and the leaf knows.
    more_frames(&viewer, 60).await;
    let asks = (world.keyframe_asks(), world.lines.keyframe_asks());
    assert!(asks.0 > 0, "the wire shows asks: one at least when the stream came up");
    let killed = Instant::now();
    world.lines.kill(root).await;
    let seen = more_frames(&viewer, 60).await;
    let (holes, pause) = judge(&log, killed);
    eprintln!("parent killed: {pause:?} without a packet");
    assert_eq!(holes, BTreeSet::new(), "numbers go on");
    assert_eq!((seen.connections, seen.missing), (1, 0), "{seen:?}");
    assert_eq!(
        (world.keyframe_asks(), world.lines.keyframe_asks()),
        asks,
        "no keyframe was asked for"
    );
    let from_spare = world.lines.media(&[spare], &[leaf]).await.0;
    assert!(from_spare > 0, "the spare took over");
    viewer.stop().await;
    world.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_parent_that_is_about_to_end_is_left_before_it_does() {
    let world = World::start().await;
    let [root, spare, leaf] = world.west[..] else {
        unreachable!()
    };
    let (viewer, log) = world.view(leaf, ViewerOptions::default());
    more_frames(&viewer, 40).await;
    let asks = (world.keyframe_asks(), world.lines.keyframe_asks());
    let told = Instant::now();
    world.node(root).media.retire();
    within("the root to be rid of its children", async {
        while world
            .node(root)
            .media
            .stats()
            .iter()
            .any(|stats| stats.auction == "lamp")
        {
            tokio::task::yield_now().await;
        }
    })
    .await;
    eprintln!("root retired: it carried nothing any more after {:?}", told.elapsed());
    world.node(root).stop().await;
    let seen = more_frames(&viewer, 20).await;
    let (holes, pause) = judge(&log, told);
    eprintln!("root retired: {pause:?} without a packet");
    assert_eq!(holes, BTreeSet::new(), "numbers go on");
    assert_eq!((seen.connections, seen.missing), (1, 0), "{seen:?}");
    assert_eq!(
        (world.keyframe_asks(), world.lines.keyframe_asks()),
        asks,
        "no keyframe was asked for"
    );
    assert!(world.lines.media(&[spare], &[leaf]).await.0 > 0, "the spare took over");
    viewer.stop().await;
    world.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_parent_whose_packets_dont_come_isnt_waited_for() {
    let world = World::start().await;
    let [root, spare, leaf] = world.west[..] else {
        unreachable!()
    };
    world.lines.mute(root);
    let (viewer, _) = world.view(leaf, ViewerOptions::default());
    more_frames(&viewer, 20).await;
    assert!(
        world.lines.media(&[spare], &[leaf]).await.0 > 0,
        "the spare feeds the leaf"
    );
    viewer.stop().await;
    world.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_first_viewer_behind_a_relay_starts_with_a_picture_that_was_there() {
    let world = World::start().await;
    within("some pictures", world.seller.sent().wait_for(|sent| *sent >= 30))
        .await
        .unwrap();
    let asks = world.keyframe_asks();
    let sent = *world.seller.sent().borrow();
    let (first, mut seen_first) = tokio::sync::watch::channel(None);
    let on_picture = OnPicture::new(move |picture| {
        first.send_if_modified(|first| first.is_none() && first.replace(picture).is_none());
    });
    let options = ViewerOptions {
        on_picture: Some(on_picture),
        ..ViewerOptions::default()
    };
    let (viewer, _) = world.view(world.west[2], options);
    let first = within("a picture", seen_first.wait_for(Option::is_some))
        .await
        .unwrap()
        .unwrap();
    let seen = until(&viewer, "a first picture", |seen| seen.first_frame_after.is_some()).await;
    eprintln!(
        "first viewer behind two relays: {:?} after its offer, {:?} after its connection opened",
        seen.first_frame_after.unwrap(),
        seen.first_frame_after.unwrap() - seen.opened_after.unwrap()
    );
    assert!(
        first.keyframe && u64::from(first.number.unwrap()) <= sent,
        "{first:?}, {sent} were sent before it came"
    );
    let seen = more_frames(&viewer, 40).await;
    assert_eq!(seen.missing, 0, "{seen:?}");
    assert_eq!(world.keyframe_asks(), asks, "the seller wasn't asked for a keyframe");
    viewer.stop().await;
    world.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_copy_crosses_to_a_region() {
    let world = World::start().await;
    let viewers = WEST.map(|node| world.view(node, ViewerOptions::default()).0);
    for viewer in &viewers {
        more_frames(viewer, 20).await;
    }
    let large = |log: &Log| {
        let log = log.lock().unwrap();
        let media = log.iter().filter(|h| h.to_node && !h.is_rtcp() && h.length > 100);
        media.fold((0, 0), |(count, bytes), h| (count + 1, bytes + h.length as u64))
    };
    let (before, crossed) = (large(&world.uplink), world.lines.media(&[1], &WEST).await);
    more_frames(&viewers[0], 120).await;
    let (after, over) = (large(&world.uplink), world.lines.media(&[1], &WEST).await);
    let (sent, sent_bytes) = (after.0 - before.0, after.1 - before.1);
    let (crossed, crossed_bytes) = (over.0 - crossed.0, over.1 - crossed.1);
    eprintln!("between regions: {crossed} datagrams, {crossed_bytes} bytes; the seller sent {sent}, {sent_bytes}");
    // What is on its way at the ends of the count is a picture or two of 120.
    // Under load more is in flight. A second copy would still add 100 %.
    let percent = if timing::enforced() { 5 } else { 30 };
    let is_one = |crossed: u64, sent: u64| crossed.abs_diff(sent) * 100 <= sent * percent;
    assert!(is_one(crossed, sent));
    assert!(is_one(crossed_bytes - crossed * TRUNK, sent_bytes - sent * SRTP));
    for viewer in viewers {
        viewer.stop().await;
    }
    world.stop().await;
}

/// A seller's page: when its node falls silent, the next one is asked.
struct Roaming {
    ways: Vec<Tapped>,
    now: AtomicUsize,
}

#[async_trait]
impl Signal for Roaming {
    async fn offer(&self, sdp: String) -> Result<(String, String), MediaClientError> {
        self.ways[self.now.load(Ordering::Relaxed)].offer(sdp).await
    }

    async fn end(&self, _: &str) {}

    fn left(&self) {
        self.now.fetch_add(1, Ordering::Relaxed);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn viewers_stay_connected_when_the_sellers_node_dies() {
    let mut world = World::start().await;
    let [root, _, leaf] = world.west[..] else {
        unreachable!()
    };
    let ways = [1, root].map(|node| Tapped::new(world.node(node).whip("bowl")));
    let signal = Arc::new(Roaming {
        ways: ways.into(),
        now: AtomicUsize::new(0),
    });
    let seller = Publisher::start(PublisherOptions::default(), signal.clone()).unwrap();
    let first = world.nodes[0].up().await;
    let viewer = world.node(leaf).view("bowl", 1);
    more_frames(&viewer, 20).await;
    let tell = |world: &World, node, stream: &str| {
        let told = world.nodes.iter().filter(|other| other.id != 1);
        told.for_each(|other| other.media.set_origin("bowl", Some((node, stream))));
    };
    tell(&world, 1, &first);
    let killed = Instant::now();
    world.lines.kill(1).await;
    signal.ways[0].cut();
    let second = world.nodes[root as usize - 1].up().await;
    eprintln!(
        "origin killed: the seller's stream is up elsewhere after {:?}",
        killed.elapsed()
    );
    tell(&world, root, &second);
    let seen = more_frames(&viewer, 20).await;
    eprintln!("origin killed: 20 pictures more after {:?}", killed.elapsed());
    assert_eq!(seen.connections, 1, "{seen:?}");
    viewer.stop().await;
    seller.stop().await;
    world.stop().await;
}
