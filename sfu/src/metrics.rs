//! The SFU's metrics. Each one is named, described and updated only in this file.

use metrics::{counter, gauge, histogram};
use std::time::{Duration, Instant};

/// A packet's residence time needs finer buckets than other durations.
const RESIDENCE_BUCKETS: &[f64] = &[
    0.00005, 0.0001, 0.00015, 0.0002, 0.0003, 0.0005, 0.00075, 0.001, 0.0015, 0.002, 0.003, 0.005, 0.0075, 0.01, 0.015,
    0.02, 0.03, 0.05, 0.1, 1.0,
];

metric_table::declare! {
    pub const TABLE;

    PACKETS_IN: Counter = "rushroom_media_packets_in_total",
        "RTP packets received, by source (way): publisher or trunk";
    PACKETS_OUT: Counter = "rushroom_media_packets_out_total",
        "RTP packets sent, by destination (way): viewer or trunk";
    PACKETS_LOST: Counter = "rushroom_media_packets_lost_total", "RTP packets lost on a trunk after all retries";
    FEC_RECOVERED: Counter = "rushroom_media_packets_fec_recovered_total",
        "RTP packets lost on a trunk and recovered by FEC";
    PARENT_FAILOVERS: Counter = "rushroom_media_parent_failovers_total",
        "Failovers of a relayed stream from a silent parent to its standby";
    RETRANSMITTED: Counter = "rushroom_media_packets_retransmitted_total",
        "RTP packets retransmitted, by destination (way): viewer or trunk";
    DROPPED: Counter = "rushroom_media_dropped_total", "Packets and messages dropped by the SFU, by cause (where)";
    KEYFRAME_REQUESTS: Counter = "rushroom_media_keyframe_requests_total",
        "Keyframe requests sent upstream, by destination (way): publisher or trunk";
    VIEWERS: Gauge = "rushroom_media_viewers", "Viewers connected to this node";
    PUBLISHERS: Gauge = "rushroom_media_publishers", "Publishers connected to this node";
    REFUSED: Counter = "rushroom_media_refused_total", "Media requests refused, by code";
    JOIN: Histogram = "rushroom_media_join_seconds", "Time from a viewer's offer to the end of its DTLS handshake";
    RESIDENCE: Histogram = "rushroom_media_residence_seconds",
        "Time from a packet's arrival at this node until it is sent to a viewer, without the wait of batched audio; samples the oldest packet of one send in 17",
        buckets = RESIDENCE_BUCKETS;
    TRUNK_ROUND_TRIP: Histogram = "rushroom_media_trunk_round_trip_seconds", "Round-trip time to a parent relay";
    TRUNK_LIMITED: Gauge = "rushroom_media_trunk_limited_streams",
        "Streams of which this node withholds layers, or all video, because the trunk to a relay (child) is congested";
    DELAY: Histogram = "rushroom_media_delay_seconds",
        "Video frame delay, by leg: uplink (capture to complete at the origin) or hop (complete at the parent, on average, to complete here); samples one frame in 16";
    LAYER_CHANGES: Counter = "rushroom_media_layer_changes_total",
        "Simulcast layer switches of viewers, by direction (to): higher or lower";
    PAUSED_VIEWERS: Gauge = "rushroom_media_paused_viewers", "Viewers whose video is paused for lack of bandwidth";
    VIDEO_PAUSES: Counter = "rushroom_media_video_pauses_total", "Pauses of a viewer's video for lack of bandwidth";
    SHED_LAYERS: Gauge = "rushroom_media_shed_layers",
        "Simulcast layers that an overloaded send worker (lane) withholds from its viewers; new viewers are refused while all workers are above 0";
    HLS_STREAMS: Gauge = "rushroom_media_hls_streams", "Streams that this node is packaging for HLS";
    RECORDED: Counter = "rushroom_media_recorded_segments_total",
        "Recording segments, by outcome: stored, dropped (the queue to the store was full) or failed (the store returned an error)";
}

/// Exports the series at zero, so that an alert on an increase also sees the first one.
pub(crate) fn initialize() {
    for peer in [PeerKind::Publisher, PeerKind::Trunk] {
        packets_in(peer, 0);
    }
    for peer in [PeerKind::Viewer, PeerKind::Trunk] {
        packets_out(peer, 0);
        retransmitted(peer, 0);
    }
    for outcome in [SegmentOutcome::Stored, SegmentOutcome::Dropped, SegmentOutcome::Failed] {
        counter!(RECORDED, "outcome" => outcome.name()).increment(0);
    }
    for to in ["higher", "lower"] {
        counter!(LAYER_CHANGES, "to" => to).increment(0);
    }
    packets_lost(0);
    counter!(FEC_RECOVERED).increment(0);
    counter!(PARENT_FAILOVERS).increment(0);
    counter!(VIDEO_PAUSES).increment(0);
    gauge!(PAUSED_VIEWERS).increment(0.0);
    // No child is known yet, so this series has no label and stays at zero.
    gauge!(TRUNK_LIMITED).set(0.0);
    viewers(0.0);
    publishers(0.0);
    hls_streams(0.0);
    let _ = histogram!(JOIN);
    let _ = histogram!(RESIDENCE);
}

/// Outcome of storing a recording segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SegmentOutcome {
    Stored,
    Dropped,
    Failed,
}

impl SegmentOutcome {
    fn name(self) -> &'static str {
        match self {
            SegmentOutcome::Stored => "stored",
            SegmentOutcome::Dropped => "dropped",
            SegmentOutcome::Failed => "failed",
        }
    }
}

pub(crate) fn recorded(outcome: SegmentOutcome) {
    counter!(RECORDED, "outcome" => outcome.name()).increment(1);
}

/// The kind of peer that a packet comes from or goes to: the `way` label.
#[derive(Clone, Copy, Debug)]
pub(crate) enum PeerKind {
    Publisher,
    Trunk,
    Viewer,
}

impl PeerKind {
    fn name(self) -> &'static str {
        match self {
            PeerKind::Publisher => "publisher",
            PeerKind::Trunk => "trunk",
            PeerKind::Viewer => "viewer",
        }
    }
}

pub(crate) fn packets_in(peer: PeerKind, count: u64) {
    counter!(PACKETS_IN, "way" => peer.name()).increment(count);
}

pub(crate) fn packets_out(peer: PeerKind, count: u64) {
    counter!(PACKETS_OUT, "way" => peer.name()).increment(count);
}

/// A handle for the send path to keep, which avoids a registry lookup per increment.
pub(crate) fn packets_to_viewers() -> metrics::Counter {
    counter!(PACKETS_OUT, "way" => PeerKind::Viewer.name())
}

pub(crate) fn layer_changed(higher: bool) {
    counter!(LAYER_CHANGES, "to" => if higher { "higher" } else { "lower" }).increment(1);
}

/// Counts a viewer as paused until dropped.
pub(crate) struct PausedViewer(());

impl PausedViewer {
    pub(crate) fn new() -> PausedViewer {
        counter!(VIDEO_PAUSES).increment(1);
        gauge!(PAUSED_VIEWERS).increment(1.0);
        PausedViewer(())
    }
}

impl Drop for PausedViewer {
    fn drop(&mut self) {
        gauge!(PAUSED_VIEWERS).decrement(1.0);
    }
}

/// Counts a stream as limited by the trunk to a child until dropped.
pub(crate) struct LimitedStream(metrics::Gauge);

impl LimitedStream {
    pub(crate) fn new(child: u64) -> LimitedStream {
        let gauge = gauge!(TRUNK_LIMITED, "child" => child.to_string());
        gauge.increment(1.0);
        LimitedStream(gauge)
    }
}

impl Drop for LimitedStream {
    fn drop(&mut self) {
        self.0.decrement(1.0);
    }
}

pub(crate) fn shed_layers(worker: usize, layers: u8) {
    gauge!(SHED_LAYERS, "lane" => worker.to_string()).set(layers);
}

pub(crate) fn packets_lost(count: u64) {
    counter!(PACKETS_LOST).increment(count);
}

pub(crate) fn fec_recovered() {
    counter!(FEC_RECOVERED).increment(1);
}

pub(crate) fn parent_failover() {
    counter!(PARENT_FAILOVERS).increment(1);
}

pub(crate) fn retransmitted(peer: PeerKind, count: u64) {
    counter!(RETRANSMITTED, "way" => peer.name()).increment(count);
}

pub(crate) fn dropped(place: &'static str) {
    dropped_many(place, 1);
}

pub(crate) fn dropped_many(place: &'static str, count: u64) {
    counter!(DROPPED, "where" => place).increment(count);
}

pub(crate) fn keyframe_request(peer: PeerKind) {
    counter!(KEYFRAME_REQUESTS, "way" => peer.name()).increment(1);
}

pub(crate) fn viewers(change: f64) {
    gauge!(VIEWERS).increment(change);
}

pub(crate) fn publishers(change: f64) {
    gauge!(PUBLISHERS).increment(change);
}

pub(crate) fn hls_streams(change: f64) {
    gauge!(HLS_STREAMS).increment(change);
}

pub(crate) fn refused(code: &'static str) {
    counter!(REFUSED, "code" => code).increment(1);
}

pub(crate) fn joined(took: Duration) {
    histogram!(JOIN).record(took.as_secs_f64());
}

/// One worker's samples of how long packets stay on this node. It samples because each record takes memory until the
/// next scrape. The interval is prime, so that the samples rotate over the viewers.
pub(crate) struct ResidenceSampler {
    histogram: metrics::Histogram,
    sends: u32,
}

impl ResidenceSampler {
    const SAMPLE_EVERY: u32 = 17;

    pub(crate) fn new() -> ResidenceSampler {
        ResidenceSampler {
            histogram: histogram!(RESIDENCE),
            sends: 0,
        }
    }

    /// Notes a send to one viewer, whose oldest packet arrived `at`.
    pub(crate) fn observe(&mut self, at: Instant) {
        self.sends = (self.sends + 1) % ResidenceSampler::SAMPLE_EVERY;
        if self.sends == 0 {
            self.histogram.record(at.elapsed().as_secs_f64());
        }
    }
}

/// A part of a frame's path to this node: the `leg` label.
#[derive(Clone, Copy, Debug)]
pub(crate) enum DelayLeg {
    /// From capture until the frame is complete at the origin.
    Uplink,
    /// From complete at the parent until complete on this node.
    Hop,
}

pub(crate) fn delay(leg: DelayLeg, took: Duration) {
    let leg = match leg {
        DelayLeg::Uplink => "uplink",
        DelayLeg::Hop => "hop",
    };
    histogram!(DELAY, "leg" => leg).record(took.as_secs_f64());
}

pub(crate) fn trunk_round_trip(took: Duration) {
    histogram!(TRUNK_ROUND_TRIP).record(took.as_secs_f64());
}
