//! Relay failover, checked against packet captures of the publisher's and the viewer's links.
//!
//! ```text
//!   publisher --tap--> 1 (east) ==40 ms each way==> root (west) ----> leaf --tap--> viewer
//!                               '= = = = = = = = => standby (west) - -^
//! ```

use crate::support::network::{CapturedPacket, CapturingSignal, Network};
use crate::support::{Node, connect_peers, more_frames, until, within};
use async_trait::async_trait;
use client::media::{MediaClientError, OnFrame, Publisher, PublisherOptions, Signaling, Viewer, ViewerOptions};
use emulator::LinkProfile;
use forward::relay::tree::{Member, rank};
use forward::sequence::SequenceUnwrapper;
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use testkit::timing;

/// Payload type of the viewer's video.
const VP8: u8 = 96;
/// Bytes added to an RTP packet by the trunk (key id, counter, frame header, tag) and by SRTP (tag).
const TRUNK: u64 = 54;
const SRTP: u64 = 16;
const WEST: [u64; 3] = [2, 3, 4];

type Log = Arc<Mutex<Vec<CapturedPacket>>>;

/// Links between node 1 in the east and the three western nodes have 40 ms of delay.
fn impairments(from: u64, to: u64) -> LinkProfile {
    let delay = if (from == 1) == (to == 1) { 0 } else { 40 };
    LinkProfile {
        delay: Duration::from_millis(delay),
        ..LinkProfile::default()
    }
}

/// Four nodes, with a publisher at node 1.
struct Cluster {
    network: Arc<Network>,
    nodes: Vec<Node>,
    publisher: Publisher,
    uplink: Log,
    /// The western nodes in the auction's rank order.
    west: Vec<u64>,
}

impl Cluster {
    async fn start() -> Cluster {
        let network = Network::new(impairments);
        let mut nodes = vec![network.node(1, "east").await];
        for node in WEST {
            nodes.push(network.node(node, "west").await);
        }
        connect_peers(&nodes);
        let signal = CapturingSignal::new(nodes[0].whip("lamp"));
        let uplink = signal.capture();
        let publisher = Publisher::start(PublisherOptions::default(), Arc::new(signal)).unwrap();
        nodes[0].up().await;
        let mut west = WEST.map(|node| Member {
            node,
            region: "west",
            is_up: true,
        });
        rank("lamp", &mut west);
        Cluster {
            network,
            nodes,
            publisher,
            uplink,
            west: west.map(|member| member.node).to_vec(),
        }
    }

    fn node(&self, node: u64) -> &Node {
        &self.nodes[node as usize - 1]
    }

    /// Starts a viewer at `node` and returns it with its packet capture.
    fn view(&self, node: u64, options: ViewerOptions) -> (Viewer, Log) {
        let signal = CapturingSignal::new(self.node(node).whep("lamp", 1));
        let capture = signal.capture();
        (Viewer::start(options, Arc::new(signal)), capture)
    }

    /// Keyframe requests that reached the publisher.
    fn keyframe_requests(&self) -> usize {
        let uplink = self.uplink.lock().unwrap();
        uplink.iter().filter(|h| !h.to_node && h.is_pli()).count()
    }

    async fn stop(self) {
        self.publisher.stop().await;
        for node in &self.nodes {
            node.stop().await;
        }
    }
}

/// The video sequence numbers that the viewer never received, and its longest gap between packets after `since`.
fn gaps_and_pause(log: &Log, since: Instant) -> (BTreeSet<u64>, Duration) {
    let log = log.lock().unwrap();
    let media: Vec<&CapturedPacket> = log.iter().filter(|h| !h.to_node && !h.is_rtcp()).collect();
    let mut unwrap = SequenceUnwrapper::default();
    let video = media.iter().filter(|h| h.head[1] & 0x7f == VP8);
    let numbers: BTreeSet<u64> = video.map(|h| unwrap.extend(h.sequence)).collect();
    let gaps = (*numbers.first().unwrap()..*numbers.last().unwrap()).filter(|n| !numbers.contains(n));
    let pause = media.windows(2).filter(|pair| pair[1].at > since);
    let pause = pause.map(|pair| pair[1].at - pair[0].at).max().unwrap_or_default();
    (gaps.collect(), pause)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn parent_failure_loses_no_packet_and_needs_no_keyframe() {
    let cluster = Cluster::start().await;
    let [root, standby, leaf] = cluster.west[..] else {
        unreachable!()
    };
    let (viewer, log) = cluster.view(leaf, ViewerOptions::default());
    // By then the standby has the stream and the leaf knows it.
    more_frames(&viewer, 60).await;
    let requests = (cluster.keyframe_requests(), cluster.network.keyframe_requests());
    assert!(
        requests.0 > 0,
        "the tap sees the keyframe request at the start of the stream"
    );
    let killed = Instant::now();
    cluster.network.kill(root).await;
    let seen = more_frames(&viewer, 60).await;
    let (gaps, pause) = gaps_and_pause(&log, killed);
    eprintln!("parent killed: {pause:?} without a packet");
    assert_eq!(gaps, BTreeSet::new(), "no video packet is missing");
    assert_eq!((seen.connections, seen.missing), (1, 0), "{seen:?}");
    assert_eq!(
        (cluster.keyframe_requests(), cluster.network.keyframe_requests()),
        requests,
        "no keyframe was requested"
    );
    let from_standby = cluster.network.media(&[standby], &[leaf]).await.0;
    assert!(from_standby > 0, "the standby took over");
    viewer.stop().await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn children_leave_a_draining_parent_without_loss() {
    let cluster = Cluster::start().await;
    let [root, standby, leaf] = cluster.west[..] else {
        unreachable!()
    };
    let (viewer, log) = cluster.view(leaf, ViewerOptions::default());
    more_frames(&viewer, 40).await;
    let requests = (cluster.keyframe_requests(), cluster.network.keyframe_requests());
    let notified = Instant::now();
    cluster.node(root).media.begin_drain();
    within("the root's children to leave", async {
        while cluster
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
    eprintln!("root drained after {:?}", notified.elapsed());
    cluster.node(root).stop().await;
    let seen = more_frames(&viewer, 20).await;
    let (gaps, pause) = gaps_and_pause(&log, notified);
    eprintln!("root drained: {pause:?} without a packet");
    assert_eq!(gaps, BTreeSet::new(), "no video packet is missing");
    assert_eq!((seen.connections, seen.missing), (1, 0), "{seen:?}");
    assert_eq!(
        (cluster.keyframe_requests(), cluster.network.keyframe_requests()),
        requests,
        "no keyframe was requested"
    );
    assert!(
        cluster.network.media(&[standby], &[leaf]).await.0 > 0,
        "the standby took over"
    );
    viewer.stop().await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn parent_with_blocked_udp_is_replaced() {
    let cluster = Cluster::start().await;
    let [root, standby, leaf] = cluster.west[..] else {
        unreachable!()
    };
    cluster.network.mute(root);
    let (viewer, _) = cluster.view(leaf, ViewerOptions::default());
    more_frames(&viewer, 20).await;
    assert!(
        cluster.network.media(&[standby], &[leaf]).await.0 > 0,
        "the standby feeds the leaf"
    );
    viewer.stop().await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn first_viewer_at_a_relay_starts_from_the_cached_gop() {
    let cluster = Cluster::start().await;
    within("some frames", cluster.publisher.sent().wait_for(|sent| *sent >= 30))
        .await
        .unwrap();
    let requests = cluster.keyframe_requests();
    let sent = *cluster.publisher.sent().borrow();
    let (first, mut seen_first) = tokio::sync::watch::channel(None);
    let on_picture = OnFrame::new(move |picture| {
        first.send_if_modified(|first| first.is_none() && first.replace(picture).is_none());
    });
    let options = ViewerOptions {
        on_picture: Some(on_picture),
        ..ViewerOptions::default()
    };
    let (viewer, _) = cluster.view(cluster.west[2], options);
    let first = within("a video frame", seen_first.wait_for(Option::is_some))
        .await
        .unwrap()
        .unwrap();
    let seen = until(&viewer, "the first frame", |seen| seen.first_frame_after.is_some()).await;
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
    assert_eq!(
        cluster.keyframe_requests(),
        requests,
        "the publisher got no keyframe request"
    );
    viewer.stop().await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_copy_crosses_to_a_region() {
    let cluster = Cluster::start().await;
    let viewers = WEST.map(|node| cluster.view(node, ViewerOptions::default()).0);
    for viewer in &viewers {
        more_frames(viewer, 20).await;
    }
    let large = |log: &Log| {
        let log = log.lock().unwrap();
        let media = log.iter().filter(|h| h.to_node && !h.is_rtcp() && h.length > 100);
        media.fold((0, 0), |(count, bytes), h| (count + 1, bytes + h.length as u64))
    };
    let (before, crossed) = (large(&cluster.uplink), cluster.network.media(&[1], &WEST).await);
    more_frames(&viewers[0], 120).await;
    let (after, over) = (large(&cluster.uplink), cluster.network.media(&[1], &WEST).await);
    let (sent, sent_bytes) = (after.0 - before.0, after.1 - before.1);
    let (crossed, crossed_bytes) = (over.0 - crossed.0, over.1 - crossed.1);
    eprintln!("between regions: {crossed} datagrams, {crossed_bytes} bytes; the seller sent {sent}, {sent_bytes}");
    // A frame or two of the 120 may be in flight when the counters are read, and more under load. A second copy would
    // add 100%.
    let percent = if timing::enforced() { 5 } else { 30 };
    let is_one = |crossed: u64, sent: u64| crossed.abs_diff(sent) * 100 <= sent * percent;
    assert!(is_one(crossed, sent));
    assert!(is_one(crossed_bytes - crossed * TRUNK, sent_bytes - sent * SRTP));
    for viewer in viewers {
        viewer.stop().await;
    }
    cluster.stop().await;
}

/// Signaling that moves to the next node when the current one goes silent, as the web app does.
struct FailoverSignal {
    signals: Vec<CapturingSignal>,
    current: AtomicUsize,
}

#[async_trait]
impl Signaling for FailoverSignal {
    async fn offer(&self, sdp: String) -> Result<(String, String), MediaClientError> {
        self.signals[self.current.load(Ordering::Relaxed)].offer(sdp).await
    }

    async fn end(&self, _: &str) {}

    fn left(&self) {
        self.current.fetch_add(1, Ordering::Relaxed);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn viewers_stay_connected_when_the_sellers_node_dies() {
    let mut cluster = Cluster::start().await;
    let [root, _, leaf] = cluster.west[..] else {
        unreachable!()
    };
    let signals = [1, root].map(|node| CapturingSignal::new(cluster.node(node).whip("bowl")));
    let signal = Arc::new(FailoverSignal {
        signals: signals.into(),
        current: AtomicUsize::new(0),
    });
    let publisher = Publisher::start(PublisherOptions::default(), signal.clone()).unwrap();
    let first = cluster.nodes[0].up().await;
    let viewer = cluster.node(leaf).view("bowl", 1);
    more_frames(&viewer, 20).await;
    let set_origin = |cluster: &Cluster, node, stream: &str| {
        let notified = cluster.nodes.iter().filter(|other| other.id != 1);
        notified.for_each(|other| other.media.set_origin("bowl", Some((node, stream))));
    };
    set_origin(&cluster, 1, &first);
    let killed = Instant::now();
    cluster.network.kill(1).await;
    signal.signals[0].cut();
    let second = cluster.nodes[root as usize - 1].up().await;
    eprintln!(
        "origin killed: the seller's stream is up elsewhere after {:?}",
        killed.elapsed()
    );
    set_origin(&cluster, root, &second);
    let seen = more_frames(&viewer, 20).await;
    eprintln!("origin killed: 20 more frames after {:?}", killed.elapsed());
    assert_eq!(seen.connections, 1, "{seen:?}");
    viewer.stop().await;
    publisher.stop().await;
    cluster.stop().await;
}
