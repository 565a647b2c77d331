//! `Track`: the packet cache of one audio track, video track or simulcast layer, and the measurements of its packets.

use crate::stream::capture_time::CaptureTiming;
use crate::stream::tap::Tap;
use arc_swap::ArcSwapOption;
use bytes::Bytes;
use forward::Codec;
use forward::congestion::simulcast::{BitrateMeter, Layer};
use forward::relay::fec::FecEncoder;
use forward::rtp::Header;
use forward::stream::bitrate::BitrateCheck;
use forward::stream::encoder::EncoderMonitor;
use forward::stream::gop::GopTracker;
use forward::stream::keyframe::KeyframeThrottle;
use forward::stream::packet_cache::{InsertOutcome, PacketCache};
use forward::subscriber::playout::RepairHistory;
use forward::subscriber::temporal::TemporalMeter;
use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU16, AtomicU64, Ordering};
use std::time::Instant;

/// A received RTP packet with its parsed header and arrival time.
#[derive(Debug)]
pub(crate) struct StoredPacket {
    pub(crate) raw: Bytes,
    pub(crate) header: Header,
    pub(crate) at: Instant,
}

/// The part of a track that is behind its lock.
pub(crate) struct TrackState {
    pub(crate) ring: PacketCache<Arc<StoredPacket>>,
    pub(crate) gop: GopTracker,
    pub(crate) encoder: EncoderMonitor,
    /// Whether the track is too much for slow viewers, if it is the lowest layer.
    pub(crate) bitrate: BitrateCheck,
    /// How late holes in a video ring were filled, which covers every link before this node.
    pub(crate) repairs: RepairHistory,
    pub(crate) temporal: TemporalMeter,
    throttle: KeyframeThrottle,
    meter: BitrateMeter,
}

impl TrackState {
    /// If video packet `sequence` has just filled a hole, how much later it arrived than its successor implies.
    fn lateness_ms(&self, sequence: u64) -> Option<u64> {
        const SEARCH_PACKETS: u64 = 64;
        const TICKS_PER_MS: u64 = 90;
        let last = self.ring.newest()?.min(sequence + SEARCH_PACKETS);
        let next = (sequence + 1..=last).find_map(|number| self.ring.get(number))?;
        let packet = self.ring.get(sequence)?;
        let waited_ms = packet.at.saturating_duration_since(next.at).as_millis() as u64;
        let ahead_ticks = next.header.timestamp.wrapping_sub(packet.header.timestamp) as i32;
        Some(waited_ms + u64::try_from(ahead_ticks).unwrap_or(0) / TICKS_PER_MS)
    }
}

/// One audio track, video track or simulcast layer.
pub(crate) struct Track {
    /// Identifies the track in trunk frames.
    pub(crate) number: u8,
    pub(crate) codec: Codec,
    pub(crate) fmtp: String,
    /// The simulcast RID. Empty without simulcast.
    pub(crate) layer: String,
    state: Mutex<TrackState>,
    /// Height of the latest keyframe. 0 if unknown.
    height: AtomicU16,
    /// Bits per second, as reported by the parent. 0 at the origin, or if the track is inactive.
    parent_rate: AtomicU64,
    /// Local downtracks that receive this track or are switching to it.
    pub(super) guards: AtomicU64,
    pub(super) withheld: AtomicBool,
    pub(crate) capture: CaptureTiming,
    /// Set while this node packages the track for HLS.
    pub(crate) hls_tap: ArcSwapOption<Tap>,
    /// FEC encoder for children behind long, lossy links.
    pub(crate) fec: Mutex<FecEncoder>,
    pub(crate) packets: AtomicU64,
    pub(crate) frames: AtomicU64,
    pub(crate) lost: AtomicU64,
    pub(crate) fec_recovered: AtomicU64,
}

impl Track {
    pub(crate) fn new(number: u8, codec: Codec, fmtp: String, ring: usize, keyframe_gap_ms: u64) -> Track {
        let state = TrackState {
            ring: PacketCache::new(ring),
            gop: GopTracker::default(),
            encoder: EncoderMonitor::default(),
            bitrate: BitrateCheck::LOWEST_LAYER,
            repairs: RepairHistory::default(),
            temporal: TemporalMeter::default(),
            throttle: KeyframeThrottle::new(keyframe_gap_ms),
            meter: BitrateMeter::default(),
        };
        Track {
            number,
            codec,
            fmtp,
            layer: String::new(),
            state: Mutex::new(state),
            height: AtomicU16::new(0),
            parent_rate: AtomicU64::new(0),
            guards: AtomicU64::new(0),
            withheld: AtomicBool::new(false),
            capture: CaptureTiming::default(),
            hls_tap: ArcSwapOption::empty(),
            fec: Mutex::default(),
            packets: AtomicU64::new(0),
            frames: AtomicU64::new(0),
            lost: AtomicU64::new(0),
            fec_recovered: AtomicU64::new(0),
        }
    }

    /// Marks the track as the simulcast layer with this RID.
    pub(crate) fn with_layer(self, layer: &str) -> Track {
        Track {
            layer: layer.into(),
            ..self
        }
    }

    /// The track's current bitrate, height and activity, for layer selection.
    pub(crate) fn layer_status(&self, now: u64) -> Layer {
        let (rate, last_packet_at) = self.read(|state| (state.meter.rate(), state.meter.last_packet_at()));
        let parent_rate = self.parent_rate.load(Ordering::Relaxed);
        Layer {
            track: self.number,
            rate: if parent_rate > 0 { parent_rate } else { rate },
            height: self.height.load(Ordering::Relaxed),
            // A layer that the parent has counts as active, even if this node is not subscribed to it.
            last_packet_at: if parent_rate > 0 { now } else { last_packet_at },
        }
    }

    /// Whether the track does not fit a trunk on the way to this node.
    pub(crate) fn is_withheld(&self) -> bool {
        self.withheld.load(Ordering::Relaxed)
    }

    /// Stores the bitrate and height that the parent reports.
    pub(crate) fn set_parent_stats(&self, rate: u64, height: u16) {
        self.parent_rate.store(rate, Ordering::Relaxed);
        if height > 0 {
            self.height.store(height, Ordering::Relaxed);
        }
    }

    pub(crate) fn read<R>(&self, f: impl FnOnce(&TrackState) -> R) -> R {
        f(&self.state.lock())
    }

    #[cfg(test)]
    pub(crate) fn record_repair(&self, lateness_ms: u64, now_ms: u64) {
        self.state.lock().repairs.record(lateness_ms, now_ms);
    }

    /// Clears the cache when a relay resubscribes to the track. The old packets are not contiguous with the new ones,
    /// so no viewer may start from them.
    pub(super) fn clear_cache(&self) {
        let mut state = self.state.lock();
        state.ring.clear();
        state.gop = GopTracker::default();
    }

    /// Passes a keyframe request through the throttle. Returns whether to send it upstream now.
    pub(crate) fn admit_keyframe_request(&self, now_ms: u64) -> bool {
        if !self.codec.is_video() {
            return false;
        }
        let mut state = self.state.lock();
        // A GOP in flight from the parent satisfies the request. If it never arrives, the throttle repeats the request.
        state.throttle.request(now_ms) && !state.gop.is_pending()
    }

    /// Notes that a keyframe request was sent to the publisher.
    pub(crate) fn on_keyframe_requested(&self) {
        self.state.lock().encoder.on_request();
    }

    /// Notes that the latest GOP has been requested from the parent.
    pub(crate) fn on_gop_requested(&self) {
        if self.codec.is_video() {
            self.state.lock().gop.on_request();
        }
    }

    /// Notes which packets the parent is sending in response (see `GopTracker::on_begin`).
    pub(crate) fn on_gop_announced(&self, burst: Option<(u64, u64)>) {
        self.state.lock().gop.on_begin(burst);
    }

    /// Where a new child relay starts in this track. `None` while this node is still waiting for the GOP itself.
    pub(crate) fn start_point(&self, now: u64, age_max: u64) -> Option<StartPoint> {
        let state = self.state.lock();
        if state.gop.is_pending() {
            return None;
        }
        let newest = state.ring.newest()?;
        let start = state.gop.replay_from(now, age_max, state.ring.oldest());
        Some(StartPoint {
            first: start.unwrap_or(newest + 1),
            newest,
            age: start
                .and(state.gop.since())
                .map_or(0, |since| now.saturating_sub(since)),
        })
    }

    /// Caches a packet. Returns whether it was new (neither a duplicate nor too late), and whether a keyframe request
    /// is due.
    pub(super) fn insert(&self, sequence: u64, stored: Arc<StoredPacket>, now: u64) -> (bool, bool) {
        let payload = &stored.raw[stored.header.payload.clone()];
        let keyframe = self.codec.is_video() && self.codec.starts_keyframe(payload);
        if keyframe && let Some((_, height)) = self.codec.size(payload) {
            self.height.store(height, Ordering::Relaxed);
        }
        let (header, length) = (&stored.header, stored.raw.len());
        let (marker, timestamp) = (header.marker, header.timestamp);
        // Padding that probes for bandwidth may repeat an old timestamp.
        let payload_len = payload.len();
        let has_video = self.codec.is_video() && payload_len > 0;
        let mut state = self.state.lock();
        if state.ring.insert(sequence, stored.clone()) != InsertOutcome::Stored {
            return (false, false);
        }
        // A GOP from the parent arrives behind live packets without having been lost.
        if has_video
            && !state.gop.is_pending()
            && let Some(lateness_ms) = state.lateness_ms(sequence)
        {
            state.repairs.record(lateness_ms, now);
        }
        if state.ring.newest() == Some(sequence) {
            state.meter.packet(length, now);
        } else {
            state.meter.late_packet(length);
        }
        if has_video {
            state.encoder.on_packet(sequence, timestamp, keyframe, now);
            state.encoder.on_payload(payload_len);
            state.bitrate.record(payload_len, now);
            state.temporal.on_packet(self.codec, timestamp, payload);
        }
        if keyframe {
            state.gop.keyframe(sequence, timestamp, now);
            state.throttle.arrived();
        }
        state.gop.packet(sequence);
        self.packets.fetch_add(1, Ordering::Relaxed);
        self.frames
            .fetch_add(u64::from(marker && self.codec.is_video()), Ordering::Relaxed);
        (true, state.throttle.due(now))
    }
}

/// The range of cached packets that a new child relay starts with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct StartPoint {
    /// Start of the latest GOP, or the next packet to arrive if there is no recent GOP.
    pub(crate) first: u64,
    pub(crate) newest: u64,
    /// Time since the first packet arrived.
    pub(crate) age: u64,
}
