//! `CongestionController`: one subscriber's bandwidth estimate, and the budget that all its packets share.
//!
//! ```text
//!   TWCC or receiver reports --> estimate --> budget --> audio, then retransmissions, then video, then padding
//!                                 ^    '----> allocation --> a layer, its base frames, or a pause
//!                                 '-- probe <-----'
//! ```
//!
//! Live video is paced only after the link has shown a limit. Video that exceeds the budget waits in the track's ring
//! instead of the bottleneck's queue, where it would delay audio and bids.

mod allocation;
mod slow_start;

use super::bandwidth::{LinkMonitor, LinkSignal};
use super::budget::{REPLAY_BURST_BYTES, SendBudget, bytes_in};
use super::history::SendHistory;
use super::ladder::Quality;
use super::probe::Probe;
use super::reports::ReportMonitor;
use super::sampler::FrameSampler;
use super::simulcast::BitrateMeter;
use super::twcc::TwccFeedback;
use allocation::UpgradeSchedule;
use slow_start::SlowStart;

const SECOND_US: i64 = 1_000_000;
/// IP and UDP headers, the SRTP tag and header extensions.
pub(crate) const PACKET_OVERHEAD_BYTES: i64 = 52;
const ESTIMATE_MIN_BPS: i64 = 50_000;
const ESTIMATE_MAX_BPS: i64 = 200_000_000;
/// The rate of a GOP replay on a link without a known limit.
const REPLAY_BPS: i64 = 20_000_000;
/// The largest burst of paced video, as time on the link. A sender that was scheduled late may catch up by more.
const BURST_US: i64 = 15_000;
const CATCH_UP_US: i64 = 250_000;
/// Video that waited this long has filled the budget, so a clear link justifies a higher estimate.
const SATURATED_BACKLOG_US: i64 = 60_000;
/// Video that waited this long is abandoned for a newer keyframe.
const BEHIND_US: i64 = 400_000;
/// A typical round trip plus the interval of TWCC reports.
const FEEDBACK_LAG_US: i64 = 100_000;
/// How long congestion counts as recent.
const RECENT_US: i64 = 3 * SECOND_US;

/// The purpose of an outgoing packet.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum PacketKind {
    /// Audio, which never waits.
    Audio,
    /// Live or replayed video.
    Video,
    /// A response to a NACK.
    Retransmission,
    /// A probe's padding.
    Padding,
}

/// Congestion control for one subscriber. Every method acts at the time of the last [`Self::advance`].
#[derive(Clone, Debug, Default)]
pub struct CongestionController {
    now_us: i64,
    started_us: i64,
    /// Whether the highest quality is sent until the link shows a limit.
    starts_at_top: bool,
    /// Whether other traffic will make way for the lowest layer, and the estimate that this layer then keeps.
    protects_lowest: bool,
    floor_bps: i64,
    has_twcc: bool,
    has_feedback: bool,
    history: SendHistory,
    link: LinkMonitor,
    reports: ReportMonitor,
    budget: SendBudget,
    slow_start: SlowStart,
    audio: BitrateMeter,
    /// The link's capacity while `limited_us` is set, and otherwise a lower bound.
    estimate_bps: i64,
    /// When the link last showed its limit.
    limited_us: Option<i64>,
    congested_us: Option<i64>,
    /// The queue that video has already made way for during this congestion.
    drained_us: i64,
    /// Until this time, every video packet gets a TWCC number.
    full_feedback_until_us: i64,
    sampler: FrameSampler,
    /// Age of the oldest video that is waiting for the budget, and its peak since the last signal.
    backlog_us: i64,
    peak_backlog_us: i64,
    quality: Option<Quality>,
    /// The rate that `quality` needs.
    needed_bps: i64,
    probe: Option<Probe>,
    schedule: UpgradeSchedule,
}

impl CongestionController {
    /// A controller for a child relay, whose own viewers already climb from the lowest layer.
    pub fn starting_at_top() -> CongestionController {
        CongestionController {
            starts_at_top: true,
            ..CongestionController::default()
        }
    }

    /// Sets whether the lowest layer continues through congestion, from the next [`Self::allocate`] on.
    pub fn protect_lowest_layer(&mut self, protects_lowest: bool) {
        self.protects_lowest = protects_lowest;
    }

    /// Sets whether packets can carry TWCC numbers and probes can be sent, which both need RTX.
    pub fn set_twcc(&mut self, has_twcc: bool) {
        self.has_twcc = has_twcc;
        self.has_feedback &= has_twcc;
    }

    /// Moves the clock forward and refills the budget.
    pub fn advance(&mut self, now_us: i64) {
        let elapsed_us = (now_us - self.now_us).max(0);
        self.now_us += elapsed_us;
        if let Some(probe) = self.probe.as_ref().filter(|probe| probe.is_sending()) {
            self.budget.refill(probe.bps, probe.bytes, elapsed_us);
        } else if self.limited_us.is_some() {
            let bps = self.usable_bps();
            let depth_us = if self.backlog_us > 0 { CATCH_UP_US } else { BURST_US };
            self.budget
                .refill(bps, bytes_in(bps, depth_us).min(REPLAY_BURST_BYTES), elapsed_us);
        } else {
            let bps = REPLAY_BPS.max(self.needed_bps * 3 / 2);
            self.budget.refill(bps, REPLAY_BURST_BYTES, elapsed_us);
        }
    }

    /// Whether the next video packet may leave. If not, call [`Self::set_backlog`] and retry in a few milliseconds.
    pub fn allows_video(&self, is_replay: bool) -> bool {
        if self.is_paced() {
            return self.budget.has_room();
        }
        let has_window = self.slow_start.has_room(self.now_us);
        if is_replay {
            return has_window && self.budget.has_room();
        }
        // Live video never waits for feedback that may not come.
        has_window || !self.has_feedback
    }

    /// Records the age of the oldest video packet that is still waiting after a round of sending, or 0.
    pub fn set_backlog(&mut self, age_us: i64) {
        self.backlog_us = age_us;
        self.peak_backlog_us = self.peak_backlog_us.max(age_us);
    }

    /// Whether the waiting video should be abandoned as soon as there is a newer keyframe. If the quality does not
    /// fit, the backlog is left to grow until it causes a step down.
    pub fn is_behind(&self) -> bool {
        self.limited_us.is_some() && self.backlog_us > BEHIND_US && self.usable_bps() >= self.needed_bps
    }

    /// Notes a NACK for one packet, and returns whether the budget allows a retransmission.
    pub fn on_nack(&mut self) -> bool {
        self.request_full_feedback();
        self.quality != Some(Quality::Paused) && self.budget.allows_repair(self.is_paced())
    }

    /// How many earlier payloads an audio packet of 20 ms may repeat. Copies must not take audio beyond half of a
    /// limited link: audio never waits, so they would cause the loss that keeps them on.
    pub fn audio_copies_max(&self, payload_bytes: usize) -> usize {
        const PACKET_US: i64 = 20_000;
        if self.limited_us.is_none() {
            return usize::MAX;
        }
        let free_bytes = (bytes_in(self.estimate_bps / 2, PACKET_US) - PACKET_OVERHEAD_BYTES).max(0) as usize;
        (free_bytes / payload_bytes.max(1)).saturating_sub(1)
    }

    /// Whether a probe has more to send, now or in a few milliseconds.
    pub fn is_probing(&self) -> bool {
        self.probe.as_ref().is_some_and(Probe::is_sending)
    }

    /// Whether to send a packet of padding now.
    pub fn wants_padding(&self) -> bool {
        self.is_probing() && self.budget.has_room()
    }

    /// Charges an RTP packet to the budget. Returns the TWCC sequence number that it must carry, if any.
    pub fn on_sent(&mut self, kind: PacketKind, rtp_bytes: usize) -> Option<u16> {
        let bytes = rtp_bytes as i64 + PACKET_OVERHEAD_BYTES;
        self.budget.spend(bytes);
        self.reports.on_sent(bytes);
        if let Some(probe) = &mut self.probe {
            probe.on_sent(bytes);
        }
        match kind {
            PacketKind::Audio => {
                self.audio.packet(bytes as usize, self.now_us as u64 / 1_000);
                self.history.on_audio(bytes);
                return None;
            }
            PacketKind::Video => self.budget.earn_repair(bytes),
            PacketKind::Retransmission => self.budget.spend_repair(bytes),
            PacketKind::Padding => {}
        }
        let is_sampled = self.limited_us.is_some()
            || self.now_us < self.full_feedback_until_us
            || self.sampler.on_packet(bytes, self.needed_bps, self.now_us);
        (self.has_twcc && is_sampled).then(|| {
            self.slow_start.on_sent(bytes, self.now_us);
            self.history.record(bytes, self.now_us)
        })
    }

    /// Applies TWCC feedback. Returns whether [`Self::allocate`] should run now, ahead of its timer.
    pub fn on_feedback(&mut self, feedback: &TwccFeedback) -> bool {
        if let Some(probe) = &mut self.probe {
            let unreported =
                (1..).map_while(|back| self.history.take(feedback.first.wrapping_sub(back), None, self.now_us));
            unreported.for_each(|packet| probe.on_unreported(packet));
        }
        for (index, arrived_us) in feedback.arrivals.iter().enumerate() {
            let number = feedback.first.wrapping_add(index as u16);
            let Some(packet) = self.history.take(number, *arrived_us, self.now_us) else {
                continue;
            };
            self.has_feedback = self.has_twcc;
            if arrived_us.is_some() {
                self.slow_start.on_delivered(packet.bytes);
            }
            if let Some(probe) = &mut self.probe {
                probe.on_packet(packet);
            }
            if let Some(signal) = self.link.on_packet(packet) {
                self.on_signal(signal);
            }
        }
        if self.link.is_delayed() {
            self.request_full_feedback();
        }
        self.congested_us == Some(self.now_us) || self.probe.is_some_and(|probe| probe.is_finished(self.now_us))
    }

    /// Applies a receiver report about the video. `fraction_lost` is in 256ths.
    pub fn on_receiver_report(&mut self, fraction_lost: u8, rtt_ms: Option<u64>) {
        let rtt_us = rtt_ms.map(|rtt_ms| rtt_ms as i64 * 1_000);
        let signal = self.reports.on_report(fraction_lost, rtt_us, self.now_us);
        if let Some(signal) = signal.filter(|_| !self.has_feedback) {
            self.on_signal(signal);
        }
    }

    fn on_signal(&mut self, signal: LinkSignal) {
        let was_saturated = core::mem::take(&mut self.peak_backlog_us) >= SATURATED_BACKLOG_US;
        if self.quality == Some(Quality::Paused) {
            return;
        }
        match signal {
            LinkSignal::Clear if was_saturated && self.limited_us.is_some() => {
                let is_outdated = !self.is_within(self.limited_us, RECENT_US) && self.estimate_bps < self.needed_bps;
                let divisor = if is_outdated { 4 } else { 32 };
                self.set_estimate(self.estimate_bps + self.estimate_bps / divisor);
            }
            LinkSignal::Clear => {}
            LinkSignal::Burst { bps } => {
                self.apply_brief_measurement(bps);
                self.limited_us = Some(self.now_us);
            }
            LinkSignal::Congested { bps, mut queue_us } => {
                self.set_estimate(bps);
                if !self.is_within(self.congested_us, SECOND_US) {
                    self.budget.clear();
                    self.drained_us = 0;
                    // The queue kept growing while the reported packet waited in it, and while the report returned.
                    let excess_bps = (self.needed_bps - self.estimate_bps).max(0);
                    queue_us += (queue_us.clamp(0, SECOND_US) + FEEDBACK_LAG_US) * excess_bps / self.estimate_bps;
                }
                // Video waits until the queue has drained. Feedback lags, so later signals include the same queue.
                self.budget.spend(bytes_in(
                    self.estimate_bps,
                    (queue_us - self.drained_us).clamp(0, SECOND_US),
                ));
                self.drained_us = self.drained_us.max(queue_us);
                self.limited_us = Some(self.now_us);
                self.congested_us = Some(self.now_us);
                self.probe = None;
            }
        }
    }

    /// Applies a brief measurement, which is too uncertain to take the current quality away.
    fn apply_brief_measurement(&mut self, bps: i64) {
        let mut floor_bps = self.needed_bps * 6 / 5;
        if self.limited_us.is_some() {
            floor_bps = floor_bps.min(self.estimate_bps);
        }
        self.set_estimate(bps.max(floor_bps));
    }

    /// The remainder drains the queue and carries the subscriber's other traffic.
    fn usable_bps(&self) -> i64 {
        self.estimate_bps * 19 / 20
    }

    fn set_estimate(&mut self, bps: i64) {
        self.estimate_bps = bps.max(self.floor_bps).clamp(ESTIMATE_MIN_BPS, ESTIMATE_MAX_BPS);
    }

    fn request_full_feedback(&mut self) {
        self.full_feedback_until_us = self.now_us + RECENT_US;
    }

    /// Whether live video has to wait for the budget.
    pub fn is_paced(&self) -> bool {
        self.limited_us.is_some() || self.is_probing()
    }

    fn is_within(&self, event_us: Option<i64>, span_us: i64) -> bool {
        event_us.is_some_and(|at_us| self.now_us < at_us + span_us)
    }
}
