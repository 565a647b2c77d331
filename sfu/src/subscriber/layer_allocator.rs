//! Chooses a viewer's simulcast layer from its preference, its TWCC feedback and its worker's load.
//!
//! The algorithms are in `forward::congestion::bandwidth` and `forward::congestion::simulcast`. This file connects them and paces bandwidth
//! probes.

use crate::stream::{LiveStream, MediaClock};
use forward::congestion::bandwidth::{BandwidthEstimator, Estimate};
use forward::congestion::dynacast::UNLIMITED_HEIGHT;
use forward::congestion::simulcast::{Layer, LayerSelector, MaxLayer};
use forward::congestion::twcc::TwccFeedback;

/// Limits of the probe's token bucket, as fractions of a second at the probe rate. It may burst 1/10 s, because sending
/// happens once per frame, and it remembers up to 1/5 s of excess.
const BURST_DIVISOR: i64 = 10;
const EXCESS_DIVISOR: i64 = 5;
/// Smallest probe budget that is worth a packet.
const PADDING_MIN_BYTES: i64 = 200;

/// A viewer's upper limit on the simulcast layer.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum LayerPreference {
    /// The highest layer that the connection sustains.
    #[default]
    Best,
    /// At most the lowest layer that has this height.
    MaxHeight(u16),
    /// At most the layer with this RID.
    Layer(String),
}

/// One viewer's bandwidth estimation and layer selection.
pub(crate) struct LayerAllocator {
    selector: LayerSelector,
    bandwidth: BandwidthEstimator,
    pub(crate) preference: LayerPreference,
    /// Layers to drop because the viewer's worker is overloaded.
    pub(crate) shed_layers: u8,
    /// Token bucket of the current probe, and the time of its last refill.
    probe_bytes: i64,
    refilled_at_us: i64,
}

impl LayerAllocator {
    /// `has_twcc` is whether the viewer negotiated transport-wide congestion feedback.
    pub(crate) fn new(has_twcc: bool) -> LayerAllocator {
        LayerAllocator {
            selector: LayerSelector::new(has_twcc),
            bandwidth: BandwidthEstimator::default(),
            preference: LayerPreference::Best,
            shed_layers: 0,
            probe_bytes: 0,
            refilled_at_us: 0,
        }
    }

    fn limit(&self, live: &LiveStream) -> MaxLayer {
        match &self.preference {
            LayerPreference::Best => MaxLayer::Unlimited,
            LayerPreference::MaxHeight(height) => MaxLayer::Height(*height),
            LayerPreference::Layer(name) => {
                let tracks = live.tracks.load();
                let named = tracks.iter().find(|track| track.layer == *name);
                // An unknown RID sets no limit.
                named.map_or(MaxLayer::Unlimited, |track| MaxLayer::Track(track.number))
            }
        }
    }

    /// The frame height that the viewer asks for, regardless of its bandwidth and of the layers being sent.
    pub(crate) fn wanted_height(&self, live: &LiveStream, now: u64) -> u16 {
        match self.limit(live) {
            MaxLayer::Unlimited => UNLIMITED_HEIGHT,
            MaxLayer::Height(height) => height,
            MaxLayer::Track(number) => {
                // A relay does not know the height of a layer that has been paused since it subscribed.
                let height = live.track(number).map(|track| track.layer_status(now).height);
                height.filter(|height| *height > 0).unwrap_or(UNLIMITED_HEIGHT)
            }
        }
    }

    /// The track that the viewer should receive. `layers` are the active layers of `live`.
    pub(crate) fn target(&mut self, live: &LiveStream, layers: &[Layer], now: u64) -> Option<u8> {
        let limit = self.limit(live).lowered(self.shed_layers, layers);
        self.selector.select(layers, limit, now)
    }

    /// Processes TWCC feedback. Returns an estimate whenever a sample is complete.
    pub(crate) fn on_twcc(&mut self, feedback: &TwccFeedback) -> Option<Estimate> {
        self.bandwidth.on_feedback(feedback.first, &feedback.arrivals)
    }

    pub(crate) fn on_estimate(&mut self, estimate: Estimate, layers: &[Layer], now: u64) {
        self.selector.on_estimate(estimate, layers, now);
    }

    /// Notes that a layer switch has completed.
    pub(crate) fn on_switched(&mut self, clock: MediaClock) {
        self.selector.on_switched(clock.ms());
    }

    /// Records an outgoing packet and returns its TWCC sequence number.
    pub(crate) fn on_packet_sent(&mut self, bytes: usize, clock: MediaClock) -> u16 {
        self.probe_bytes -= bytes as i64;
        self.bandwidth.on_sent(bytes, clock.us())
    }

    /// Bytes of padding to send now. `None` if no probe is running or it has reached its rate.
    pub(crate) fn probe_budget(&mut self, clock: MediaClock) -> Option<usize> {
        let now = clock.us();
        let Some(rate) = self.selector.probe_bitrate() else {
            (self.probe_bytes, self.refilled_at_us) = (0, now);
            return None;
        };
        let bytes = (rate / 8) as i64;
        let earned = bytes.saturating_mul(now - self.refilled_at_us) / 1_000_000;
        self.probe_bytes = (self.probe_bytes + earned).clamp(-bytes / EXCESS_DIVISOR, bytes / BURST_DIVISOR);
        self.refilled_at_us = now;
        (self.probe_bytes >= PADDING_MIN_BYTES).then_some(self.probe_bytes as usize)
    }
}
