//! Maps each track's RTP timestamps to capture times, for lip sync and for measuring glass-to-glass delay.
//!
//! ```text
//!   publisher's sender reports --> UplinkTiming --> CaptureTiming (per track) --> sender reports to viewers
//!                                                     |    '--> trunk, 4 times a second --> the child's CaptureTiming
//!                                                     '--> ViewerTimeline --> `Media::capture_info`
//! ```
//!
//! A mapping is expressed in this node's media clock. A relay shifts its parent's mapping by the offset between their
//! clocks, which it measures with NTP-style requests over the trunk. The mapping travels with one cumulative delay per
//! node on the path: the moving average of the time from capture until a frame is complete there.
//!
//! The web app takes its glass-to-glass delay from this mapping, because a browser's own `captureTime` is unusable
//! behind an SFU.

use crate::metrics::{self, DelayLeg};
use crate::stream::{LiveStream, MediaClock, Track};
use forward::capture::{ClockOffset, RtpTimeMapping, SenderClock, abs_capture_time};
use forward::relay::trunk::HOPS_MAX;
use forward::rtp::Header;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

/// Interval at which a mapping is sent to child relays.
const UPDATE_INTERVAL_MS: u64 = 250;
/// One frame in this many is recorded in the delay histogram.
const SAMPLE_EVERY: u32 = 16;
/// A new sample has weight `1 / EWMA_DIVISOR` in the moving average.
const EWMA_DIVISOR: i64 = 16;
/// Delays that exceed the source's lag by more come from cached frames and are ignored.
const DELAY_MAX_US: i64 = 10_000_000;
/// The RTP header extension that carries a packet's capture time.
pub(crate) const ABS_CAPTURE_TIME_URI: &str = "http://www.webrtc.org/experiments/rtp-hdrext/abs-capture-time";

/// Estimates a publisher's clock and derives its tracks' mappings from it.
pub(crate) struct UplinkTiming {
    pub(crate) clock: MediaClock,
    seller: Mutex<SenderClock>,
    /// Id of the `abs-capture-time` extension, if it was offered.
    extension_id: Option<u8>,
}

impl UplinkTiming {
    /// `offer` is the publisher's SDP, which assigns the extension ids.
    pub(crate) fn new(clock: MediaClock, offer: &str) -> Arc<UplinkTiming> {
        Arc::new(UplinkTiming {
            clock,
            seller: Mutex::default(),
            extension_id: capture_time_extension_id(offer),
        })
    }

    /// Handles a sender report that arrived `at`.
    pub(crate) fn on_sender_report(&self, ssrc: u32, ntp: u64, rtp: u32, at: Instant) {
        self.seller.lock().report(ssrc, ntp, rtp, self.clock.us_at(at));
    }

    /// Adds a sample of the round trip to the publisher.
    pub(crate) fn on_round_trip(&self, rtt: Duration) {
        let now = self.clock.us();
        self.seller.lock().round_trip(rtt.as_micros() as i64, now);
    }

    /// Updates the track's mapping from an incoming packet.
    pub(crate) fn on_packet(&self, track: &Track, raw: &[u8]) {
        let Ok(header) = Header::parse(raw) else { return };
        // Padding that probes for bandwidth may repeat an old timestamp.
        if header.payload.is_empty() {
            return;
        }
        let now = self.clock.us();
        let capture_time = self
            .extension_id
            .and_then(|extension_id| header.elements(raw).find(|(id, _)| *id == extension_id))
            .and_then(|(_, data)| abs_capture_time(data));
        let mut seller = self.seller.lock();
        seller.packet(header.ssrc, track.codec.clock_rate(), header.timestamp, now);
        if let Some((ntp, offset)) = capture_time {
            seller.captured(header.ssrc, ntp, offset, header.timestamp, now);
        }
        let mapping = seller.mapping(header.ssrc);
        drop(seller);
        if let Some(mapping) = mapping {
            track
                .capture
                .set_at_origin(mapping, now.saturating_sub(mapping.at(header.timestamp)));
        }
    }
}

fn capture_time_extension_id(offer: &str) -> Option<u8> {
    let value = |line: &'_ str| -> Option<u8> {
        let (id, uri) = line.trim_end().strip_prefix("a=extmap:")?.split_once(' ')?;
        let id = id.split('/').next()?.parse().ok()?;
        (uri.split(' ').next() == Some(ABS_CAPTURE_TIME_URI) && id != 0).then_some(id)
    };
    // With BUNDLE, an extension has the same id in every section.
    offer.lines().find_map(value)
}

#[derive(Default)]
struct TimingState {
    mapping: Option<RtpTimeMapping>,
    /// Delay from capture to each upstream node.
    upstream_us: Vec<u32>,
    /// Delay from capture to this node.
    local_us: Option<i64>,
    /// The age of the latest media when it reached the origin.
    source_age_us: i64,
    frames: u32,
    sent_at_ms: Option<u64>,
}

/// A track's mapping from RTP time to capture time, and its delays.
#[derive(Default)]
pub(crate) struct CaptureTiming {
    state: Mutex<TimingState>,
}

impl CaptureTiming {
    /// Sets the mapping and the delays of the upstream nodes.
    pub(crate) fn set(&self, mapping: RtpTimeMapping, upstream_us: &[u32]) {
        let mut state = self.state.lock();
        state.mapping = Some(mapping);
        state.source_age_us = upstream_us.first().copied().map_or(0, i64::from);
        if state.upstream_us != upstream_us {
            state.upstream_us.clear();
            state.upstream_us.extend_from_slice(upstream_us);
        }
    }

    fn set_at_origin(&self, mapping: RtpTimeMapping, packet_age_us: i64) {
        let mut state = self.state.lock();
        state.mapping = Some(mapping);
        state.source_age_us = packet_age_us;
    }

    pub(crate) fn mapping(&self) -> Option<RtpTimeMapping> {
        self.state.lock().mapping
    }

    /// Records the delay of a frame that has just become complete.
    pub(crate) fn frame_completed(&self, timestamp: u32, now: i64) {
        let mut state = self.state.lock();
        let Some(mapping) = state.mapping else { return };
        let delay = now.saturating_sub(mapping.at(timestamp)).max(0);
        // A replayed or retransmitted frame does not reflect the path's delay.
        if delay >= state.source_age_us.saturating_add(DELAY_MAX_US) {
            return;
        }
        let mean = state.local_us.unwrap_or(delay);
        state.local_us = Some(mean + (delay - mean) / EWMA_DIVISOR);
        state.frames = state.frames.wrapping_add(1);
        if state.frames % SAMPLE_EVERY == 1 {
            let (leg, before) = match state.upstream_us.last() {
                Some(before) => (DelayLeg::Hop, i64::from(*before)),
                None => (DelayLeg::Uplink, 0),
            };
            metrics::delay(leg, Duration::from_micros((delay - before).max(0) as u64));
        }
    }

    /// Delay from capture to each node on the path, this node last.
    pub(crate) fn delays_us(&self) -> Vec<u32> {
        TimingState::delays_us(&self.state.lock())
    }

    /// The mapping and delays for child relays, if an update is due.
    pub(crate) fn due_update(&self, now_ms: u64) -> Option<(RtpTimeMapping, Vec<u32>)> {
        let mut state = self.state.lock();
        let mapping = state.mapping?;
        if state
            .sent_at_ms
            .is_some_and(|sent_at_ms| now_ms < sent_at_ms + UPDATE_INTERVAL_MS)
        {
            return None;
        }
        state.sent_at_ms = Some(now_ms);
        Some((mapping, state.delays_us()))
    }
}

impl TimingState {
    fn delays_us(&self) -> Vec<u32> {
        let local_us = self
            .local_us
            .map(|local_us| u32::try_from(local_us).unwrap_or(u32::MAX));
        self.upstream_us
            .iter()
            .copied()
            .chain(local_us)
            .take(HOPS_MAX)
            .collect()
    }
}

/// How old a local stream's video is on arrival. A paused layer's figure is outdated, so the latest layer counts.
pub(crate) fn source_age(live: &LiveStream) -> Duration {
    let tracks = live.tracks.load_full();
    let latest = tracks
        .iter()
        .max_by_key(|track| track.read(|state| state.encoder.last_packet_at_ms()));
    let age_us = latest.and_then(|track| track.capture.delays_us().first().copied());
    Duration::from_micros(age_us.map_or(0, u64::from))
}

/// Clock offsets of parent nodes.
#[derive(Default)]
pub(crate) struct ParentClocks {
    offsets: Mutex<HashMap<u64, ClockOffset>>,
}

impl ParentClocks {
    /// Adds a sample: the request left at `sent`, the parent's clock read `theirs`, and the response arrived at `now`.
    pub(crate) fn add_sample(&self, node: u64, (sent, peer_us, now): (i64, i64, i64)) {
        self.offsets
            .lock()
            .entry(node)
            .or_default()
            .on_response(sent, peer_us, now);
    }

    /// Converts a parent's mapping to the local clock. `None` until the offset is known.
    pub(crate) fn to_local(&self, node: u64, mapping: RtpTimeMapping) -> Option<RtpTimeMapping> {
        let offset = self.offsets.lock().get(&node)?.ahead()?;
        Some(mapping.shifted(offset.saturating_neg()))
    }
}

/// The video track that a viewer receives, and the offset of the viewer's RTP timestamps from the track's.
#[derive(Default)]
pub(crate) struct ViewerTimeline {
    video: Mutex<(Weak<Track>, u32)>,
    is_video_paused: AtomicBool,
}

impl ViewerTimeline {
    pub(crate) fn set(&self, track: &Arc<Track>, offset: u32) {
        let mut state = self.video.lock();
        if state.1 != offset || !std::ptr::eq(state.0.as_ptr(), Arc::as_ptr(track)) {
            *state = (Arc::downgrade(track), offset);
        }
    }

    /// Records whether the viewer's video is paused for lack of bandwidth.
    pub(crate) fn set_video_paused(&self, is_paused: bool) {
        self.is_video_paused.store(is_paused, Ordering::Relaxed);
    }

    /// `None` if the track has ended or has no mapping yet.
    pub(crate) fn capture_info(&self, clock: MediaClock) -> Option<CaptureInfo> {
        let (track, offset) = self.video.lock().clone();
        let track = track.upgrade()?;
        let mapping = track.capture.mapping()?;
        Some(CaptureInfo {
            rtp: mapping.rtp(clock.us()).wrapping_add(offset),
            rate: mapping.rate,
            delays_us: track.capture.delays_us(),
            is_video_paused: self.is_video_paused.load(Ordering::Relaxed),
        })
    }
}

/// What a viewer needs to compute glass-to-glass delay from its RTP timestamps.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CaptureInfo {
    /// The RTP timestamp, as the viewer would receive it, of a frame captured right now.
    pub rtp: u32,
    /// RTP clock rate in Hz.
    pub rate: u32,
    /// Delay from capture until a frame is complete at each node on the path: the origin first, this node last.
    pub delays_us: Vec<u32>,
    /// The viewer gets only audio, because no video layer fits its bandwidth.
    pub is_video_paused: bool,
}

#[cfg(test)]
mod tests {
    use super::*;
    use forward::Codec;

    const MAPPING: RtpTimeMapping = RtpTimeMapping {
        rtp: 0,
        at: 0,
        rate: 90_000,
    };

    #[test]
    fn extension_id_is_read_from_the_offer() {
        let extmap =
            |id: &str| format!("v=0\r\nm=video 9 X 96\r\na=extmap:1 urn:x\r\na=extmap:{id} {ABS_CAPTURE_TIME_URI}\r\n");
        for (offer, expect) in [
            (extmap("9"), Some(9)),
            (extmap("9/sendonly"), Some(9)),
            (extmap("0"), None),
            (extmap("300"), None),
            (format!("a=extmap:4 {ABS_CAPTURE_TIME_URI}x\r\n"), None),
            (String::new(), None),
        ] {
            assert_eq!(capture_time_extension_id(&offer), expect, "{offer}");
        }
    }

    #[test]
    fn delays_accumulate_per_node_and_updates_are_rate_limited() {
        let origin = CaptureTiming::default();
        assert_eq!((origin.due_update(0), origin.delays_us()), (None, vec![]));
        origin.set(MAPPING, &[]);
        origin.frame_completed(90_000, 1_005_000);
        // A frame that is replayed a minute later.
        origin.frame_completed(90_000, 61_000_000);
        let (mapping, delays) = origin.due_update(10).unwrap();
        assert_eq!((mapping, &delays[..]), (MAPPING, &[5_000][..]));
        assert_eq!(
            (origin.due_update(259), origin.due_update(260)),
            (None, Some((MAPPING, delays.clone())))
        );
        let relay = CaptureTiming::default();
        relay.set(mapping.shifted(7), &delays);
        relay.frame_completed(90_000, 1_045_007);
        assert_eq!(relay.delays_us(), [5_000, 45_000]);
    }

    #[test]
    fn a_reported_lag_reaches_the_mapping_and_every_leg() {
        let clock = MediaClock(Instant::now());
        let track = Track::new(0, Codec::Vp8, String::new(), 64, 0);
        let uplink = UplinkTiming::new(clock, "v=0\r\n");
        let packet = crate::testing::fixtures::packet(0, true);
        uplink.on_sender_report(Header::parse(&packet).unwrap().ssrc, 0, 1 + 90 * 90_000, clock.0);
        uplink.on_packet(&track, &packet);
        let captured_us = track.capture.mapping().unwrap().at(1);
        assert_eq!(captured_us, -90_000_000);
        track.capture.frame_completed(1, captured_us + 90_000_000);
        let (mapping, delays) = track.capture.due_update(0).unwrap();
        let relay = CaptureTiming::default();
        relay.set(mapping, &delays);
        relay.frame_completed(1, captured_us + 90_040_000);
        assert_eq!(relay.delays_us(), [90_000_000, 90_040_000]);
    }

    #[test]
    fn parent_mapping_is_converted_to_the_local_clock() {
        let clocks = ParentClocks::default();
        assert_eq!(clocks.to_local(7, MAPPING), None);
        clocks.add_sample(7, (100, 5_000 + 110, 120));
        assert_eq!(clocks.to_local(7, MAPPING.shifted(5_000)), Some(MAPPING));
    }

    #[test]
    fn capture_info_uses_the_viewers_rtp_timestamps() {
        let clock = MediaClock(Instant::now());
        let track = Arc::new(Track::new(0, Codec::Vp8, String::new(), 64, 0));
        let timeline = ViewerTimeline::default();
        timeline.set(&track, 1_000);
        assert_eq!(timeline.capture_info(clock), None);
        track.capture.set(MAPPING, &[]);
        let before = MAPPING.rtp(clock.us());
        let info = timeline.capture_info(clock).unwrap();
        let after = MAPPING.rtp(clock.us());
        assert!(
            (before..=after).contains(&(info.rtp - 1_000)),
            "{before} {info:?} {after}"
        );
        assert!(!info.is_video_paused);
        timeline.set_video_paused(true);
        assert!(timeline.capture_info(clock).unwrap().is_video_paused);
        drop(track);
        assert_eq!(timeline.capture_info(clock), None, "the track has ended");
    }
}
