//! A still preview of a stream: its latest keyframe in a file that browsers display. Nothing is decoded.
//!
//! A VP8 keyframe is a lossy WebP image once it has a RIFF header (RFC 9649). Other codecs become an MP4 of one frame.

use crate::hls::{HlsError, HlsFile};
use crate::record::depacketizer::{Depacketizer, Packet};
use crate::record::h264::ParameterSets;
use crate::record::mp4::{self, Sample, Tracks, Video};
use crate::stream::{CachedPreview, LiveStream, MediaClock, StreamHub, Track};
use bytes::Bytes;
use forward::Codec;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The name under which an edge requests the preview.
pub(super) const FILE_NAME: &str = "preview";
/// Every viewer of a layer receives a requested keyframe, so previews cause at most one request in this time.
const REFRESH_INTERVAL: Duration = Duration::from_secs(15);
const KEYFRAME_TIMEOUT: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(100);
const MAX_AGE: Duration = Duration::from_secs(5);
const FRAME_BYTES_MAX: usize = 1 << 20;
/// A simulcast layer without a packet for this long is paused, and would ignore a keyframe request.
const PAUSED_MS: u64 = 1_000;

/// Returns the preview of a stream that is published to this node. Cancel-safe.
pub(super) async fn serve(hub: &StreamHub, clock: MediaClock) -> Result<HlsFile, HlsError> {
    // Concurrent requests wait here, and then share one capture.
    let mut cached = hub.preview.lock().await;
    let live = hub.live.load_full().filter(|live| live.origin);
    let live = live.ok_or(HlsError::NotFound)?;
    let track = best_track(&live, clock.ms()).ok_or(HlsError::NotFound)?;
    cached.take_if(|preview| preview.stream != live.id);
    let preview = cached.get_or_insert_with(|| CachedPreview {
        stream: live.id.clone(),
        refresh_at: Instant::now(),
        file: None,
    });
    if preview.refresh_at <= Instant::now() {
        preview.refresh_at = Instant::now() + REFRESH_INTERVAL;
        // An encoder that ignores requests keeps its previous frame.
        if let Some(file) = capture(hub, &live, &track, clock).await {
            preview.file = Some(file);
        }
    } else if preview.file.is_none() {
        preview.file = cached_keyframe(&track, clock.ms());
    }
    let body = preview.file.clone().ok_or(HlsError::NotFound)?;
    Ok(HlsFile { body, max_age: MAX_AGE })
}

/// The highest simulcast layer that is being sent, or the only video track.
fn best_track(live: &LiveStream, now_ms: u64) -> Option<Arc<Track>> {
    let mut layers = live.layers(now_ms).into_iter();
    let sent = layers.rfind(|layer| now_ms.saturating_sub(layer.last_packet_at) < PAUSED_MS);
    sent.map_or_else(|| live.video(), |layer| live.track(layer.track))
}

async fn capture(hub: &StreamHub, live: &LiveStream, track: &Track, clock: MediaClock) -> Option<Bytes> {
    let deadline = Instant::now() + KEYFRAME_TIMEOUT;
    let mut file = cached_keyframe(track, clock.ms());
    if file.is_none() {
        hub.request_keyframe(live, track);
    }
    while file.is_none() && Instant::now() < deadline {
        sleep(POLL_INTERVAL).await;
        file = cached_keyframe(track, clock.ms());
    }
    file
}

/// The track's latest keyframe as a file, if it is recent and all of its packets are cached.
fn cached_keyframe(track: &Track, now_ms: u64) -> Option<Bytes> {
    let age_max_ms = REFRESH_INTERVAL.as_millis() as u64;
    let mut sequence = track.read(|state| state.gop.replay_from(now_ms, age_max_ms, state.ring.oldest()))?;
    let mut depacketizer = Depacketizer::new(track.codec, 1);
    loop {
        let stored = track.read(|state| state.ring.get(sequence).cloned())?;
        let frames = depacketizer.push(Packet {
            sequence,
            timestamp: stored.header.timestamp,
            marker: stored.header.marker,
            payload: stored.raw.slice(stored.header.payload.clone()),
        });
        if let Some(frame) = frames.into_iter().next() {
            return wrap(track.codec, frame.data, depacketizer.sets()).map(Bytes::from);
        }
        sequence += 1;
    }
}

fn wrap(codec: Codec, keyframe: Vec<u8>, sets: &ParameterSets) -> Option<Vec<u8>> {
    let video = Video::of(codec, &keyframe, sets).filter(|_| keyframe.len() <= FRAME_BYTES_MAX)?;
    if codec == Codec::Vp8 {
        return Some(webp(&keyframe));
    }
    let tracks = Tracks {
        video: Some(video),
        audio: false,
    };
    let sample = Sample {
        at: 0,
        presented_at: 0,
        duration: codec.clock_rate(),
        key: true,
        data: keyframe,
    };
    Some([mp4::init(&tracks).ok()?, mp4::fragment(1, &[sample], &[]).ok()?].concat())
}

fn webp(keyframe: &[u8]) -> Vec<u8> {
    let chunk = |name: &[u8], data: &[u8]| {
        let padding = &[0_u8][..data.len() % 2];
        [name, &(data.len() as u32).to_le_bytes(), data, padding].concat()
    };
    chunk(b"RIFF", &[b"WEBP".as_slice(), &chunk(b"VP8 ", keyframe)].concat())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::fixtures::{hub, packet, packet_of};
    use std::sync::atomic::Ordering;

    /// The header of a 640x360 keyframe.
    const KEYFRAME: [u8; 10] = [0x10, 2, 0, 0x9d, 1, 0x2a, 0x80, 2, 0x68, 1];

    /// A keyframe in two packets, whose timestamp and last byte are `mark`.
    fn keyframe(mark: u8) -> [Bytes; 2] {
        let first = [&packet_of(0, true, false, 13)[..], &KEYFRAME].concat();
        let last = [&packet_of(0, true, true, 12)[..], &[0, mark]].concat();
        [first, last].map(|mut raw| {
            raw[7] = mark;
            raw.into()
        })
    }

    fn image(mark: u8) -> Vec<u8> {
        [b"RIFF\x18\0\0\0WEBPVP8 \x0b\0\0\0".as_slice(), &KEYFRAME, &[mark, 0]].concat()
    }

    #[tokio::test(start_paused = true)]
    async fn a_frame_is_shared_until_it_is_due_and_then_a_keyframe_is_requested() {
        let ((hub, live, track, counts), clock) = (hub(), MediaClock(std::time::Instant::now()));
        let push_keyframe = |first: u64, mark: u8| {
            for (sequence, raw) in (first..).zip(keyframe(mark)) {
                hub.push(&live, &track, sequence, raw);
            }
        };
        push_keyframe(1, 7);
        // These evict the keyframe from the packet cache.
        for sequence in 3..100 {
            assert_eq!(serve(&hub, clock).await.unwrap().body, image(7));
            hub.push(&live, &track, sequence, packet(0, false));
        }
        assert_eq!(counts.keyframe_requests.load(Ordering::Relaxed), 0);

        sleep(REFRESH_INTERVAL).await;
        let publisher = async {
            sleep(KEYFRAME_TIMEOUT / 2).await;
            assert_eq!(counts.keyframe_requests.load(Ordering::Relaxed), 1);
            push_keyframe(100, 8);
        };
        assert_eq!(tokio::join!(serve(&hub, clock), publisher).0.unwrap().body, image(8));
        hub.set_live(None);
        assert_eq!(serve(&hub, clock).await, Err(HlsError::NotFound));
    }

    #[tokio::test(start_paused = true)]
    async fn an_incomplete_keyframe_is_not_served() {
        let ((hub, live, track, _), clock) = (hub(), MediaClock(std::time::Instant::now()));
        let [first, last] = keyframe(7);
        hub.push(&live, &track, 1, first);
        hub.push(&live, &track, 3, packet_of(3, false, true, 14));
        assert_eq!(serve(&hub, clock).await, Err(HlsError::NotFound));
        hub.push(&live, &track, 2, last);
        assert_eq!(serve(&hub, clock).await.unwrap().body, image(7));
    }
}
