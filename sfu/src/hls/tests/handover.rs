//! One timeline through reconnections and failures of three nodes, as a strict player sees it.

use super::origin::{Node, PLAYLIST, sequence, uris};
use super::*;
use crate::hls::origin::HlsOrigin;
use crate::hls::{HlsError, HlsOptions, HlsPeers};
use parking_lot::Mutex;
use proto::shard::v1 as pb;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::time::sleep;

/// The nodes that can be reached.
type Network = Arc<Mutex<BTreeMap<u64, Arc<HlsOrigin>>>>;

struct Link(u64, Network);

impl Link {
    async fn reach(&self, node: u64) -> Option<Arc<HlsOrigin>> {
        sleep(Duration::from_millis(100)).await;
        let network = self.1.lock();
        network.get(&self.0).and(network.get(&node)).cloned()
    }
}

#[erased::boxed]
impl HlsPeers for Link {
    fn standbys(&self, _: &str) -> Vec<u64> {
        self.1
            .lock()
            .keys()
            .copied()
            .filter(|node| *node != self.0)
            .take(1)
            .collect()
    }

    async fn save(&self, node: u64, timeline: pb::HlsTimeline) -> Option<pb::SaveHlsTimelineReply> {
        Some(self.reach(node).await?.on_save(timeline))
    }

    async fn claim(&self, node: u64, request: pb::ClaimHlsTimelineRequest) -> Option<pb::ClaimHlsTimelineReply> {
        Some(self.reach(node).await?.on_claim(&request))
    }
}

/// Node 2 ingests a stream, and node 0 is its standby.
fn cluster() -> ([Node; 3], Network) {
    let (mut nodes, network) = (
        [0, 1, 2].map(|id| Node::new(id, HlsOptions::default())),
        Network::default(),
    );
    for (id, node) in (0..).zip(&nodes) {
        network.lock().insert(id, node.origin.clone());
        node.origin.peers.get_or_init(|| Arc::new(Link(id, network.clone())));
    }
    nodes[2].connect(77);
    (nodes, network)
}

#[derive(Default)]
struct Player {
    /// The media and discontinuity sequence numbers of each part's tag.
    listed: BTreeMap<String, (u64, u64, String)>,
    end: Option<u64>,
    /// The numbers of the seller's frames.
    frames: Vec<u16>,
}

impl Player {
    /// Loads the new parts. Fails if the playlist contradicts an earlier one, or if the video has a hole.
    async fn reload(&mut self, node: &Node) {
        let playlist = node.playlist().await;
        assert!(
            uris(&playlist, "PART").last() >= self.listed.keys().next_back(),
            "{playlist}"
        );
        let [mut msn, mut discontinuity] = ["MEDIA", "DISCONTINUITY"].map(|kind| sequence(&playlist, kind));
        for line in playlist.lines() {
            msn += u64::from(line.starts_with("#EXTINF"));
            discontinuity += u64::from(line == "#EXT-X-DISCONTINUITY");
            let Some(uri) = uris(line, "PART").pop() else { continue };
            let (entry, bytes) = (
                (msn, discontinuity, line.to_owned()),
                node.get(&uri, None).await.unwrap().body,
            );
            if let Some(before) = self.listed.insert(uri, entry.clone()) {
                assert_eq!(before, entry);
                continue;
            }
            let video = demux(&Fragment {
                bytes,
                is_independent: false,
                frames: 0,
            })
            .video;
            assert_eq!(
                self.end.replace(video.last().unwrap().end).unwrap_or(video[0].at),
                video[0].at
            );
            // The slate's keyframe has a macroblock of raw samples.
            if video[0].data.len() < 384 {
                self.frames.extend(video.iter().map(|sample| sample.frame_id().number));
            }
        }
    }

    async fn watch(&mut self, node: &Node, seconds: u64) {
        for _ in 0..seconds * 2 {
            self.reload(node).await;
            sleep(Duration::from_millis(500)).await;
        }
    }

    /// Watches the first part of a new stream.
    async fn reconnect(&mut self, node: &mut Node) {
        self.frames.clear();
        node.connect(0);
        self.watch(node, 1).await;
        node.publish(51);
        self.watch(node, 2).await;
        assert!(self.frames.starts_with(&[0, 1, 2]), "{:?}", self.frames);
    }
}

#[test]
fn timeline_continues_wherever_the_seller_reconnects() {
    for (meanwhile, next) in [(2, 2), (0, 2), (0, 0), (0, 1), (2, 1)] {
        reconnect_through(meanwhile, next);
    }
}

/// A hub stamps packets with the real clock, so each case needs a paused clock that starts there.
#[tokio::main(flavor = "current_thread", start_paused = true)]
async fn reconnect_through(meanwhile: usize, next: usize) {
    let ((mut nodes, _network), mut player) = (cluster(), Player::default());
    player.reload(&nodes[2]).await;
    nodes[2].publish(10);
    sleep(Duration::from_millis(50)).await;
    nodes[2].disconnect();
    let before = player.end.unwrap();
    player.watch(&nodes[meanwhile], 20).await;
    assert_eq!(player.frames, (0..86).collect::<Vec<u16>>(), "the stream's last frames");
    assert!(
        player.end.unwrap() >= before + 18_000 * MS,
        "the slate keeps up with the clock"
    );
    player.reconnect(&mut nodes[next]).await;
    assert_eq!(nodes.iter().filter(|node| node.origin.is_packaging("lamp")).count(), 1);
}

#[tokio::test(start_paused = true)]
async fn timeline_survives_an_origin_that_dies_right_after_a_part() {
    let ((mut nodes, network), mut player) = (cluster(), Player::default());
    player.reload(&nodes[2]).await;
    network.lock().remove(&2);
    nodes[2].stop.cancel();
    player.watch(&nodes[0], 5).await;
    player.reconnect(&mut nodes[1]).await;
    nodes[1].disconnect();
    nodes[0].is_closed = true;
    player.watch(&nodes[0], 3).await;
    assert!(nodes[0].playlist().await.ends_with("#EXT-X-ENDLIST\n"));
}

#[tokio::test(start_paused = true)]
async fn only_a_new_origin_takes_the_timeline_from_an_origin() {
    let (mut nodes, _network) = cluster();
    nodes[2].playlist().await;
    assert_eq!(nodes[0].get(PLAYLIST, None).await, Err(HlsError::Moving));
    nodes[1].connect(0);
    nodes[1].playlist().await;
    assert_eq!(nodes[2].get(PLAYLIST, None).await, Err(HlsError::Moving));
    assert!(nodes[1].origin.is_packaging("lamp"));
}

#[tokio::test(start_paused = true)]
async fn owner_that_was_cut_off_stops_when_it_returns() {
    let ((nodes, network), mut player) = (cluster(), Player::default());
    player.reload(&nodes[2]).await;
    network.lock().remove(&2);
    player.watch(&nodes[0], 3).await;
    assert!(nodes[2].origin.is_packaging("lamp"));
    network.lock().insert(2, nodes[2].origin.clone());
    player.watch(&nodes[0], 3).await;
    assert!(!nodes[2].origin.is_packaging("lamp"));
}
