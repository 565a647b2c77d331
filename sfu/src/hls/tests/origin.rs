//! Starting and stopping generations and holding requests, with a real hub and paused time.

use super::*;
use crate::hls::generation::{HELD_MAX, IDLE_TIMEOUT};
use crate::hls::origin::HlsOrigin;
use crate::hls::{HlsError, HlsFile, HlsOptions, HlsRequest};
use crate::stream::{LiveStream, MediaClock, StreamHub, Track};
use crate::testing::fixtures::{self, Counts};
use futures_util::FutureExt as _;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// A node with one H.264 stream, whose first frame was captured 3 s ago.
struct Node {
    origin: HlsOrigin,
    hub: Arc<StreamHub>,
    live: Arc<LiveStream>,
    track: Arc<Track>,
    counts: Arc<Counts>,
}

impl Node {
    fn new(options: HlsOptions) -> Node {
        let (hub, live, _, counts) = fixtures::hub();
        let track = Arc::new(Track::new(0, Codec::H264, String::new(), 256, 0));
        live.tracks.store(Arc::new(vec![track.clone()]));
        let captured = RtpTimeMapping {
            at: -3_000_000,
            ..mapping(0, Codec::H264)
        };
        track.capture.set(captured, &[]);
        let clock = MediaClock(Instant::now().into_std());
        Node {
            origin: HlsOrigin::new(options, clock, TaskTracker::new(), CancellationToken::new()),
            hub,
            live,
            track,
            counts,
        }
    }

    /// Publishes these frames, with a keyframe every 2 s.
    fn publish(&self, encoder: &mut Encoder, frames: RangeInclusive<u64>) {
        for frame in frames {
            encoder.keyframe_ms = frame.is_multiple_of(50).then_some(0);
            for packet in encoder.encode(frame * 40) {
                let mut raw = vec![0x80, (u8::from(packet.marker) << 7) | 96];
                raw.extend((packet.sequence as u16).to_be_bytes());
                raw.extend(packet.timestamp.to_be_bytes());
                raw.extend([0, 0, 0, 2]);
                raw.extend_from_slice(&packet.payload);
                self.hub.push(&self.live, &self.track, packet.sequence, raw.into());
            }
        }
    }

    async fn get(&self, file: &str, msn: Option<u64>) -> Result<HlsFile, HlsError> {
        let file = file.to_owned();
        self.origin
            .serve(&self.hub, &HlsRequest { file, msn, part: None })
            .await
    }

    async fn text(&self, file: &str) -> String {
        String::from_utf8(self.get(file, None).await.unwrap().body.to_vec()).unwrap()
    }

    /// The path of the media playlist.
    async fn playlist_path(&self) -> String {
        self.text("index.m3u8").await.lines().last().unwrap().to_owned()
    }
}

/// A node that has packaged one segment from its packet cache, and the path of its media playlist.
async fn packaging() -> (Node, Encoder, String) {
    let (node, mut encoder) = (Node::new(HlsOptions::default()), Encoder::new(0, SMALL));
    node.publish(&mut encoder, 0..=50);
    let path = node.playlist_path().await;
    (node, encoder, path)
}

#[tokio::test(start_paused = true)]
async fn first_playlist_comes_from_the_packet_cache_and_is_shared() {
    let began = Instant::now();
    let (node, _, path) = packaging().await;
    assert!(began.elapsed() < Duration::from_secs(1), "virtual time");
    assert!(node.text(&path).await.contains("#EXTINF:2.00000,\nr0-s0.m4s"));
    assert_eq!(node.playlist_path().await, path);
    assert!(node.origin.is_packaging("lamp") && !node.origin.is_packaging("vase"));
}

#[tokio::test(start_paused = true)]
async fn hinted_part_is_held_until_it_is_listed() {
    let (node, mut encoder, path) = packaging().await;
    let hinted = path.replace("r0.m3u8", "r0-p2.m4s");
    let mut request = Box::pin(node.get(&hinted, None));
    assert!(request.as_mut().now_or_never().is_none());
    node.publish(&mut encoder, 51..=76);
    let part = Fragment {
        bytes: request.await.unwrap().body,
        is_independent: true,
    };
    assert_eq!(demux(&part).video.len(), 25);
    assert!(node.text(&path).await.contains("URI=\"r0-p2.m4s\",INDEPENDENT=YES"));
}

#[tokio::test(start_paused = true)]
async fn held_requests_are_limited_in_number_and_time() {
    let (node, _, path) = packaging().await;
    let mut held: Vec<_> = (0..HELD_MAX).map(|_| Box::pin(node.get(&path, Some(3)))).collect();
    assert!(held.iter_mut().all(|request| request.as_mut().now_or_never().is_none()));
    assert_eq!(node.get(&path, Some(3)).await, Err(HlsError::Busy));
    assert!(
        node.get(&path, Some(0)).await.is_ok(),
        "a file that exists needs no permit"
    );
    drop(held);
    let began = Instant::now();
    assert_eq!(node.get(&path, Some(3)).await, Err(HlsError::Timeout));
    assert_eq!(began.elapsed().as_secs(), 6);
}

#[tokio::test(start_paused = true)]
async fn generation_stops_without_requests_and_never_returns() {
    let (node, _, path) = packaging().await;
    for _ in 0..2 {
        sleep(IDLE_TIMEOUT - Duration::from_secs(1)).await;
        assert!(node.get(&path, None).await.is_ok());
    }
    sleep(IDLE_TIMEOUT + Duration::from_secs(1)).await;
    assert_eq!(node.get(&path, None).await, Err(HlsError::NotFound));
    assert!(!node.origin.is_packaging("lamp") && node.track.hls_tap.load().is_none());

    // The cached packets are too old for the next generation, so it needs a keyframe.
    node.counts.keyframe_requests.store(0, Ordering::Relaxed);
    assert_eq!(node.get("index.m3u8", None).await, Err(HlsError::Timeout));
    assert!((9..=10).contains(&node.counts.keyframe_requests.load(Ordering::Relaxed)));
    assert!(node.origin.is_packaging("lamp"));
    assert_eq!(node.get(&path, None).await, Err(HlsError::NotFound));
}

#[tokio::test(start_paused = true)]
async fn end_of_the_stream_releases_held_requests() {
    let (node, _, path) = packaging().await;
    let mut request = Box::pin(node.get(&path, Some(3)));
    assert!(request.as_mut().now_or_never().is_none());
    node.hub.set_live(None);
    assert_eq!(request.await, Err(HlsError::NotFound));
    assert_eq!(node.get("index.m3u8", None).await, Err(HlsError::NotFound));
    assert!(!node.origin.is_packaging("lamp"));
}

#[tokio::test(start_paused = true)]
async fn refused_requests_start_nothing() {
    let node = Node::new(HlsOptions {
        max_streams: 0,
        ..HlsOptions::default()
    });
    assert_eq!(node.get("index.m3u8", None).await, Err(HlsError::Busy));
    for file in ["", "r0.m3u8", "0123456789abcdef/r0.m3u8", "a/b/c"] {
        assert_eq!(node.get(file, None).await, Err(HlsError::NotFound), "{file}");
    }
    for (codec, error) in [
        (Codec::Vp8, HlsError::UnsupportedCodec("VP8".into())),
        (Codec::Opus, HlsError::NotFound),
    ] {
        let track = Arc::new(Track::new(0, codec, String::new(), 64, 0));
        node.live.tracks.store(Arc::new(vec![track]));
        assert_eq!(node.get("index.m3u8", None).await, Err(error));
    }
    assert!(!node.origin.is_packaging("lamp"));
}
