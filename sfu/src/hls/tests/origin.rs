//! Starting and stopping generations and holding requests, with a real hub and paused time.

use super::*;
use crate::hls::generation::{HELD_MAX, IDLE_TIMEOUT};
use crate::hls::origin::HlsOrigin;
use crate::hls::{HlsError, HlsFile, HlsOptions, HlsRequest};
use crate::stream::{LiveStream, MediaClock, StreamHub, Track};
use crate::testing::fixtures::{self, Counts};
use futures_util::FutureExt as _;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

pub(super) const PLAYLIST: &str = "live/r0.m3u8";

/// An H.264 stream at 25 fps with a keyframe every 2 s.
pub(super) struct Stream {
    pub(super) hub: Arc<StreamHub>,
    live: Arc<LiveStream>,
    track: Arc<Track>,
    counts: Arc<Counts>,
    encoder: Encoder,
}

impl Stream {
    fn publish(&mut self, frames: u64) {
        for _ in 0..frames {
            let frame = u64::from(self.encoder.frames);
            self.encoder.keyframe_ms = frame.is_multiple_of(50).then_some(0);
            for packet in self.encoder.encode(frame * 40) {
                let mut raw = vec![0x80, (u8::from(packet.marker) << 7) | 96];
                raw.extend((packet.sequence as u16).to_be_bytes());
                raw.extend(packet.timestamp.to_be_bytes());
                raw.extend([0, 0, 0, 2]);
                raw.extend_from_slice(&packet.payload);
                self.hub.push(&self.live, &self.track, packet.sequence, raw.into());
            }
        }
    }
}

pub(super) struct Node {
    pub(super) origin: Arc<HlsOrigin>,
    pub(super) stop: CancellationToken,
    pub(super) stream: Option<Stream>,
    pub(super) is_closed: bool,
    clock: MediaClock,
}

impl Node {
    pub(super) fn new(id: u64, options: HlsOptions) -> Node {
        let (clock, stop) = (MediaClock(Instant::now().into_std()), CancellationToken::new());
        let origin = HlsOrigin::new(id, options, clock, TaskTracker::new(), stop.clone());
        Node {
            origin,
            stop,
            stream: None,
            is_closed: false,
            clock,
        }
    }

    /// Starts a stream whose first frames are already in the packet cache.
    pub(super) fn connect(&mut self, cached_frames: u64) {
        let (hub, live, _, counts) = fixtures::hub();
        let track = Arc::new(Track::new(0, Codec::H264, String::new(), 256, 0));
        live.tracks.store(Arc::new(vec![track.clone()]));
        let at = self.clock.us_at(Instant::now().into_std()) - 40_000 * cached_frames.cast_signed();
        track.capture.set(
            RtpTimeMapping {
                at,
                ..mapping(0, Codec::H264)
            },
            &[],
        );
        let encoder = Encoder::new(0, SMALL);
        self.stream
            .insert(Stream {
                hub,
                live,
                track,
                counts,
                encoder,
            })
            .publish(cached_frames);
    }

    pub(super) fn publish(&mut self, frames: u64) {
        self.stream.as_mut().unwrap().publish(frames);
    }

    pub(super) fn disconnect(&mut self) {
        self.stream.take().unwrap().hub.set_live(None);
    }

    pub(super) fn get(&self, file: &str, msn: Option<u64>) -> impl Future<Output = Result<HlsFile, HlsError>> + use<> {
        let request = HlsRequest {
            file: file.to_owned(),
            msn,
            part: None,
            is_closed: self.is_closed,
        };
        let (origin, hub) = (
            self.origin.clone(),
            self.stream.as_ref().map(|stream| stream.hub.clone()),
        );
        async move { origin.serve("lamp", hub, &request).await }
    }

    pub(super) async fn playlist(&self) -> String {
        String::from_utf8(self.get(PLAYLIST, None).await.unwrap().body.to_vec()).unwrap()
    }
}

/// The path in each of the playlist's tags with this name.
pub(super) fn uris(playlist: &str, tag: &str) -> Vec<String> {
    let lines = playlist
        .lines()
        .filter(|line| line.starts_with(&format!("#EXT-X-{tag}:")));
    lines
        .map(|line| format!("live/{}", line.split('"').nth(1).unwrap()))
        .collect()
}

pub(super) fn sequence(playlist: &str, kind: &str) -> u64 {
    let (_, rest) = playlist.split_once(&format!("{kind}-SEQUENCE:")).unwrap();
    rest.lines().next().unwrap().parse().unwrap()
}

/// A node that has packaged three parts from its packet cache, and its media playlist.
async fn packaging() -> (Node, String) {
    let mut node = Node::new(1, HlsOptions::default());
    node.connect(77);
    let playlist = node.playlist().await;
    (node, playlist)
}

#[tokio::test(start_paused = true)]
async fn first_playlist_comes_from_the_packet_cache_and_is_shared() {
    let began = Instant::now();
    let (node, playlist) = packaging().await;
    assert!(began.elapsed() < Duration::from_secs(1), "virtual time");
    assert_eq!(playlist.matches("#EXTINF:2.00000,").count(), 6, "{playlist}");
    assert!(
        node.get("index.m3u8", None)
            .await
            .unwrap()
            .body
            .ends_with(b"\nlive/r0.m3u8\n")
    );
    assert_eq!(node.playlist().await, playlist);
    assert!(node.origin.is_packaging("lamp") && !node.origin.is_packaging("vase"));
}

#[tokio::test(start_paused = true)]
async fn new_timeline_waits_for_the_keyframe_interval() {
    let mut node = Node::new(1, HlsOptions::default());
    node.connect(10);
    let mut request = Box::pin(node.get(PLAYLIST, None));
    assert!(request.as_mut().now_or_never().is_none());
    sleep(Duration::from_secs(3)).await;
    let Stream { track, counts, .. } = node.stream.as_ref().unwrap();
    assert!(track.hls_tap.load().is_none() && counts.keyframe_requests.load(Ordering::Relaxed) > 0);
    node.publish(67);
    assert!(request.await.is_ok());
}

#[tokio::test(start_paused = true)]
async fn hinted_part_is_held_until_it_is_listed() {
    let (mut node, playlist) = packaging().await;
    let hinted = uris(&playlist, "PRELOAD-HINT").remove(0);
    let mut request = Box::pin(node.get(&hinted, None));
    assert!(request.as_mut().now_or_never().is_none());
    node.publish(24);
    let part = Fragment {
        bytes: request.await.unwrap().body,
        is_independent: false,
        frames: 0,
    };
    assert_eq!(demux(&part).video.len(), 25);
    assert!(uris(&node.playlist().await, "PART").contains(&hinted));
}

#[tokio::test(start_paused = true)]
async fn held_requests_are_limited_in_number_and_time() {
    let (node, playlist) = packaging().await;
    let ahead = Some(sequence(&playlist, "MEDIA") + 8);
    let mut held: Vec<_> = (0..HELD_MAX).map(|_| Box::pin(node.get(PLAYLIST, ahead))).collect();
    assert!(held.iter_mut().all(|request| request.as_mut().now_or_never().is_none()));
    assert_eq!(node.get(PLAYLIST, ahead).await, Err(HlsError::Busy));
    assert!(
        node.get(PLAYLIST, Some(0)).await.is_ok(),
        "a file that exists needs no permit"
    );
    drop(held);
    let began = Instant::now();
    assert_eq!(node.get(PLAYLIST, ahead).await, Err(HlsError::Timeout));
    assert_eq!(began.elapsed().as_secs(), 6);
}

#[tokio::test(start_paused = true)]
async fn generation_stops_without_requests() {
    let (node, _) = packaging().await;
    for _ in 0..2 {
        sleep(IDLE_TIMEOUT - Duration::from_secs(1)).await;
        assert!(node.origin.is_packaging("lamp") && node.get(PLAYLIST, None).await.is_ok());
    }
    sleep(IDLE_TIMEOUT + Duration::from_secs(1)).await;
    let Stream { track, counts, .. } = node.stream.as_ref().unwrap();
    assert!(!node.origin.is_packaging("lamp") && track.hls_tap.load().is_none());

    // The cached packets are too old for the next generation, so it needs a keyframe.
    counts.keyframe_requests.store(0, Ordering::Relaxed);
    assert_eq!(node.get("index.m3u8", None).await, Err(HlsError::Timeout));
    assert!((9..=10).contains(&counts.keyframe_requests.load(Ordering::Relaxed)));
}

#[tokio::test(start_paused = true)]
async fn close_ends_the_playlist_with_its_hinted_part_and_it_then_expires() {
    let (mut node, mut playlist) = packaging().await;
    node.is_closed = true;
    let began = Instant::now();
    while let Some(hinted) = uris(&playlist, "PRELOAD-HINT").pop() {
        assert!(node.get(&hinted, None).await.is_ok() && began.elapsed() < Duration::from_secs(4));
        playlist = node.playlist().await;
    }
    assert!(playlist.ends_with(".m4s\n#EXT-X-ENDLIST\n"), "{playlist}");
    let (_, last_segment) = playlist.rsplit_once("#EXT-X-PROGRAM-DATE-TIME").unwrap();
    assert_eq!(uris(last_segment, "PART").len(), 1, "{playlist}");
    let last = uris(&playlist, "PART").pop().unwrap();
    let number: u64 = last["live/r0-p".len()..last.len() - 4].parse().unwrap();
    assert_eq!(
        node.get(&format!("live/r0-p{}.m4s", number + 1), None).await,
        Err(HlsError::NotFound)
    );
    for _ in 0..2 {
        sleep(Duration::from_secs(25)).await;
        assert_eq!(node.get(PLAYLIST, Some(u64::MAX)).await.unwrap().body, playlist);
    }
    sleep(Duration::from_secs(25)).await;
    assert_eq!(node.get(PLAYLIST, None).await, Err(HlsError::NotFound));
}

#[tokio::test(start_paused = true)]
async fn video_from_long_after_an_unnoticed_close_stays_private() {
    let (mut node, _) = packaging().await;
    sleep(Duration::from_secs(20)).await;
    node.is_closed = true;
    for _ in 0..2 {
        assert_eq!(node.get(PLAYLIST, None).await, Err(HlsError::NotFound));
    }
}

#[tokio::test(start_paused = true)]
async fn refused_requests_start_nothing() {
    let mut node = Node::new(
        1,
        HlsOptions {
            max_streams: 0,
            ..HlsOptions::default()
        },
    );
    assert_eq!(node.get("index.m3u8", None).await, Err(HlsError::NotFound));
    node.connect(0);
    assert_eq!(node.get("index.m3u8", None).await, Err(HlsError::Busy));
    for file in ["", "r0.m3u8", "0123456789abcdef/r0.m3u8", "a/b/c"] {
        assert_eq!(node.get(file, None).await, Err(HlsError::NotFound), "{file}");
    }
    for (codec, error) in [
        (Codec::Vp8, HlsError::UnsupportedCodec("VP8".into())),
        (Codec::Opus, HlsError::NotFound),
    ] {
        let track = Arc::new(Track::new(0, codec, String::new(), 64, 0));
        node.stream.as_ref().unwrap().live.tracks.store(Arc::new(vec![track]));
        assert_eq!(node.get("index.m3u8", None).await, Err(error));
    }
    assert!(!node.origin.is_packaging("lamp"));
}
