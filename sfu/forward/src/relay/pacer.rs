//! Congestion control for one stream on a trunk. A child relay is one more subscriber of a [`CongestionController`].
//!
//! Unlike a viewer, a child takes several layers at once, and chooses them itself. The controller's quality is therefore
//! the highest layer that it may take, and the layers above are *withheld*. Streams that share a link compete for it as
//! viewers do, except that no stream of a trunk loses its lowest layer while another has more than that.

use super::tracks::TrackSet;
use super::trunk::MEDIA_OVERHEAD_BYTES;
use crate::congestion::controller::{CongestionController, PACKET_OVERHEAD_BYTES, PacketKind};
use crate::congestion::ladder::{Ladder, Quality};
use crate::congestion::simulcast::{Layer, MaxLayer};
use crate::congestion::twcc::TwccFeedback;
use crate::rtp::PADDING_MAX;
use alloc::collections::VecDeque;
use alloc::vec::Vec;

const ALLOCATION_INTERVAL_US: i64 = 250_000;
/// More than the GOP replays of all layers. Beyond it the oldest packet is dropped.
const QUEUE_PACKETS_MAX: usize = 8_192;
/// FEC is left out while video waits this long, because it would add to the congestion that causes the loss.
const PARITY_BACKLOG_MAX_US: i64 = 50_000;

/// Why a packet is sent.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Purpose {
    /// It has just arrived.
    Live,
    /// It is cached, and the child has just subscribed.
    Replay,
    /// The child has sent a NACK.
    Retransmission,
    /// It is an FEC repair packet.
    Parity,
}

/// A packet for the child. `P` is what the caller needs to send it.
#[derive(Clone, Debug)]
pub struct TrunkPacket<P> {
    /// Track number.
    pub track: u8,
    /// Audio never waits.
    pub is_video: bool,
    /// Why it is sent.
    pub purpose: Purpose,
    /// Its length without the trunk's headers.
    pub bytes: usize,
    /// The caller's handle.
    pub payload: P,
}

/// A datagram to send now.
#[derive(Clone, Debug)]
pub struct Departure<P> {
    /// `None` for [`PADDING_MAX`] bytes of a probe's padding.
    pub packet: Option<TrunkPacket<P>>,
    /// The number under which the child must report its arrival.
    pub number: Option<u16>,
}

/// The send queue of one stream to one child. Every method acts at the time of the last [`Self::advance`].
#[derive(Debug)]
pub struct TrunkPacer<P> {
    controller: CongestionController,
    now_us: i64,
    /// Audio and retransmissions, which have been charged to the budget.
    ready: VecDeque<Departure<P>>,
    /// Each with the time at which it was queued.
    video: VecDeque<(i64, TrunkPacket<P>)>,
    withheld: TrackSet,
    has_upper_layer: bool,
    allocation_due_us: i64,
}

impl<P> Default for TrunkPacer<P> {
    /// Allows every layer until the child's feedback shows congestion.
    fn default() -> TrunkPacer<P> {
        let mut controller = CongestionController::starting_at_top();
        controller.set_twcc(true);
        TrunkPacer {
            controller,
            now_us: 0,
            ready: VecDeque::new(),
            video: VecDeque::new(),
            withheld: TrackSet::NONE,
            has_upper_layer: false,
            allocation_due_us: 0,
        }
    }
}

impl<P> TrunkPacer<P> {
    /// Moves the clock forward.
    pub fn advance(&mut self, now_us: i64) {
        self.now_us = self.now_us.max(now_us);
        self.controller.advance(now_us);
    }

    /// Forgets the waiting video, because the child has subscribed again from its own position.
    pub fn clear(&mut self) {
        self.video.clear();
    }

    /// Queues a packet, unless the link has no room for it. Call [`Self::pop`] afterwards.
    pub fn push(&mut self, packet: TrunkPacket<P>) {
        if self.withheld.contains(packet.track) {
            return;
        }
        match (packet.is_video, packet.purpose) {
            (true, Purpose::Retransmission) if self.controller.on_nack() => {
                self.send_now(PacketKind::Retransmission, packet);
            }
            // Repairs earn their budget from video, which a stream may not have.
            (false, Purpose::Retransmission) if self.controller.on_nack() || !self.controller.is_paced() => {
                self.send_now(PacketKind::Audio, packet);
            }
            (_, Purpose::Retransmission) => {}
            (_, Purpose::Parity) if self.backlog_us() > PARITY_BACKLOG_MAX_US => {}
            (false, _) => self.send_now(PacketKind::Audio, packet),
            (true, _) => {
                if self.video.len() == QUEUE_PACKETS_MAX {
                    self.video.pop_front();
                }
                self.video.push_back((self.now_us, packet));
            }
        }
    }

    /// The next datagram that may leave. Call it until it returns `None`, and again every few milliseconds.
    pub fn pop(&mut self) -> Option<Departure<P>> {
        if let Some(departure) = self.ready.pop_front() {
            return Some(departure);
        }
        let is_allowed =
            |(_, next): &mut (i64, TrunkPacket<P>)| self.controller.allows_video(next.purpose == Purpose::Replay);
        if let Some((_, packet)) = self.video.pop_front_if(is_allowed) {
            return Some(self.charge(PacketKind::Video, Some(packet)));
        }
        self.controller.set_backlog(self.backlog_us());
        let wants_padding = self.controller.wants_padding();
        wants_padding.then(|| self.charge(PacketKind::Padding, None))
    }

    /// Applies the child's report of arrivals.
    pub fn on_feedback(&mut self, feedback: &TwccFeedback) {
        if self.controller.on_feedback(feedback) {
            self.allocation_due_us = self.now_us;
        }
    }

    /// Whether to call [`Self::allocate`] now.
    pub fn is_allocation_due(&self) -> bool {
        self.now_us >= self.allocation_due_us
    }

    /// Whether the stream could make room by giving up a layer other than its lowest.
    pub fn has_upper_layer(&self) -> bool {
        self.has_upper_layer
    }

    /// Decides which of the active `layers`, lowest first, are withheld, and returns those. `others_can_yield` is
    /// whether another stream on the trunk [has an upper layer](Self::has_upper_layer).
    pub fn allocate(&mut self, layers: &[Layer], subscribed: TrackSet, others_can_yield: bool) -> TrackSet {
        self.controller.protect_lowest_layer(others_can_yield);
        self.allocation_due_us = self.now_us + ALLOCATION_INTERVAL_US;
        let ladder = Ladder {
            layers: &self.cumulative(layers, subscribed),
            cap: MaxLayer::Unlimited,
            base_percent: None,
        };
        let allowed = match self.controller.allocate(&ladder) {
            Some(Quality::Full(track)) => 1 + layers.iter().take_while(|layer| layer.track != track).count(),
            _ => 0,
        };
        let above = layers.iter().skip(allowed);
        self.withheld = above.fold(TrackSet::NONE, |set, layer| set.with(layer.track));
        let mut upper = layers.iter().take(allowed).skip(1);
        self.has_upper_layer = upper.any(|layer| subscribed.contains(layer.track));
        self.video.retain(|(_, packet)| !self.withheld.contains(packet.track));
        self.withheld
    }

    /// The layers, each with the rate that the trunk would carry if it were the highest one allowed.
    fn cumulative(&self, layers: &[Layer], subscribed: TrackSet) -> Vec<Layer> {
        let wanted = subscribed.union(self.withheld);
        let current = layers.iter().rfind(|layer| !self.withheld.contains(layer.track));
        let mut wanted_bps = 0;
        let with_lower_layers = |layer: &Layer| {
            let is_wanted = wanted.contains(layer.track);
            wanted_bps += if is_wanted { layer.rate } else { 0 };
            // After a step down, viewers move to the layer that has become the highest.
            let is_lower = !is_wanted && Some(layer) != current;
            Layer {
                rate: wanted_bps + if is_lower { layer.rate } else { 0 },
                ..*layer
            }
        };
        layers.iter().map(with_lower_layers).collect()
    }

    fn backlog_us(&self) -> i64 {
        self.video.front().map_or(0, |(queued_us, _)| self.now_us - queued_us)
    }

    fn send_now(&mut self, kind: PacketKind, packet: TrunkPacket<P>) {
        let departure = self.charge(kind, Some(packet));
        self.ready.push_back(departure);
    }

    fn charge(&mut self, kind: PacketKind, packet: Option<TrunkPacket<P>>) -> Departure<P> {
        let bytes = packet.as_ref().map_or(PADDING_MAX.into(), |packet| packet.bytes);
        let extra_bytes = MEDIA_OVERHEAD_BYTES - PACKET_OVERHEAD_BYTES as usize;
        let number = self.controller.on_sent(kind, bytes + extra_bytes);
        Departure { packet, number }
    }
}

#[cfg(test)]
mod simulation;
#[cfg(test)]
mod tests;
