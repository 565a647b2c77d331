//! The SFU's metrics. Each one is named, described and updated only in this file.

use metrics::{counter, describe_counter, describe_gauge, describe_histogram, gauge, histogram};
use std::time::{Duration, Instant};

const PACKETS_IN: &str = "rushroom_media_packets_in_total";
const PACKETS_OUT: &str = "rushroom_media_packets_out_total";
const PACKETS_LOST: &str = "rushroom_media_packets_lost_total";
const FEC_RECOVERED: &str = "rushroom_media_packets_fec_recovered_total";
const PARENT_FAILOVERS: &str = "rushroom_media_parent_failovers_total";
const RETRANSMITTED: &str = "rushroom_media_packets_retransmitted_total";
const DROPPED: &str = "rushroom_media_dropped_total";
const KEYFRAME_REQUESTS: &str = "rushroom_media_keyframe_requests_total";
const VIEWERS: &str = "rushroom_media_viewers";
const PUBLISHERS: &str = "rushroom_media_publishers";
const REFUSED: &str = "rushroom_media_refused_total";
const JOIN: &str = "rushroom_media_join_seconds";
const RESIDENCE: &str = "rushroom_media_residence_seconds";
const TRUNK_ROUND_TRIP: &str = "rushroom_media_trunk_round_trip_seconds";
const DELAY: &str = "rushroom_media_delay_seconds";
const LAYER_CHANGES: &str = "rushroom_media_layer_changes_total";
const SHED_LAYERS: &str = "rushroom_media_shed_layers";
const HLS_STREAMS: &str = "rushroom_media_hls_streams";
const RECORDED: &str = "rushroom_media_recorded_segments_total";

/// Deprecated metric names, each with the metric that `/metrics` also exports under that name.
pub const ALIASES: &[(&str, &str)] = &[
    ("rushroom_media_packets_mended_total", FEC_RECOVERED),
    ("rushroom_media_parents_silent_total", PARENT_FAILOVERS),
    ("rushroom_media_keyframe_asks_total", KEYFRAME_REQUESTS),
    ("rushroom_media_spared_layers", SHED_LAYERS),
];

/// Registers the metrics' descriptions. Called once at startup.
pub(crate) fn describe() {
    describe_packets();
    describe_sessions();
    initialize();
}

fn describe_packets() {
    describe_counter!(PACKETS_IN, "RTP packets received, by source (way): publisher or trunk");
    describe_counter!(PACKETS_OUT, "RTP packets sent, by destination (way): viewer or trunk");
    describe_counter!(PACKETS_LOST, "RTP packets lost on a trunk after all retries");
    describe_counter!(FEC_RECOVERED, "RTP packets lost on a trunk and recovered by FEC");
    describe_counter!(
        RETRANSMITTED,
        "RTP packets retransmitted, by destination (way): viewer or trunk"
    );
    describe_counter!(
        PARENT_FAILOVERS,
        "Failovers of a relayed stream from a silent parent to its standby"
    );
    describe_counter!(DROPPED, "Packets and messages dropped by the SFU, by cause (where)");
    describe_counter!(
        KEYFRAME_REQUESTS,
        "Keyframe requests sent upstream, by destination (way): publisher or trunk"
    );
}

fn describe_sessions() {
    describe_gauge!(VIEWERS, "Viewers connected to this node");
    describe_gauge!(PUBLISHERS, "Publishers connected to this node");
    describe_gauge!(HLS_STREAMS, "Streams that this node is packaging for HLS");
    describe_counter!(REFUSED, "Media requests refused, by code");
    describe_histogram!(JOIN, "Time from a viewer's offer to the end of its DTLS handshake");
    describe_histogram!(
        RESIDENCE,
        "Time from a packet's arrival at this node until it is sent to a viewer, without the wait of batched audio; samples the oldest packet of one send in 17"
    );
    describe_histogram!(TRUNK_ROUND_TRIP, "Round-trip time to a parent relay");
    describe_histogram!(
        DELAY,
        "Video frame delay, by leg: uplink (capture to complete at the origin) or hop (complete at the parent, on average, to complete here); samples one frame in 16"
    );
    describe_counter!(
        LAYER_CHANGES,
        "Simulcast layer switches of viewers, by direction (to): higher or lower"
    );
    describe_gauge!(
        SHED_LAYERS,
        "Simulcast layers that an overloaded send worker (lane) withholds from its viewers; new viewers are refused while all workers are above 0"
    );
    describe_counter!(
        RECORDED,
        "Recording segments, by outcome: stored, dropped (the queue to the store was full) or failed (the store returned an error)"
    );
}

/// Exports the series at zero, so that an alert on an increase also sees the first one.
fn initialize() {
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
