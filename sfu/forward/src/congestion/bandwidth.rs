//! Measures a subscriber's link from transport-wide congestion control (TWCC) feedback.
//!
//! While the bottleneck has a standing queue, the received rate is its capacity. As in CoDel, a queue stands if the
//! *minimum* one-way delay of a window is above the base delay. It must also grow, which tells it from a longer path:
//!
//! ```text
//!   delay |   /\     |\        |      ________     |        __/
//!         |__/  \____| \__     |_____|             |____/\_/
//!          keyframe, stall      a new base delay    congestion
//! ```
//!
//! A full or shallow queue drops packets instead, so lasting heavy loss is congestion too.

use super::history::PacketReport;

/// Span of one window, in arrival time.
const WINDOW_US: i64 = 200_000;
/// Delay above the base that counts as a queue, and the growth that makes it congestion.
const QUEUE_US: i64 = 30_000;
/// A delay that has not grown for this many windows is the new base.
const REBASE_WINDOWS: u32 = 6;
/// A rise in delay between two packets that may be a stall of the sender, the receiver or the radio.
const STALL_US: i64 = 40_000;
/// Stalls do not explain a minimum delay this far above the base.
const STALL_QUEUE_MAX_US: i64 = 600_000;
/// Consecutive windows of heavy loss that are congestion. An outage spoils at most two.
const LOSSY_WINDOWS: u32 = 3;
/// A burst measures the link if it has this many packets, at most this far apart, and its delay rises this much.
const BURST_PACKETS: u32 = 16;
const BURST_GAP_US: i64 = 12_000;
const BURST_RISE_US: i64 = 40_000;
/// An ordinary frame that is spread out this much, behind a queue this long, shows that the link has collapsed.
const COLLAPSE_RISE_US: i64 = 50_000;
const COLLAPSE_QUEUE_US: i64 = 150_000;

/// A conclusion about the link.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum LinkSignal {
    /// There is neither a standing queue nor heavy loss.
    Clear,
    /// A burst left the bottleneck at this rate.
    Burst { bps: i64 },
    /// The link is overused, and delivers this rate.
    Congested { bps: i64, queue_us: i64 },
}

pub(super) fn rate_bps(bytes: i64, span_us: i64) -> i64 {
    bytes.saturating_mul(8_000_000) / span_us.max(1)
}

/// Consecutive received packets. Delays include the unknown offset between the two clocks.
#[derive(Clone, Copy, Debug)]
struct PacketRun {
    start_us: i64,
    /// Excludes the first packet, which crossed the link before `start_us`.
    bytes: i64,
    packets: u32,
    min_delay_us: i64,
    max_step_us: i64,
}

impl PacketRun {
    fn new(start_us: i64, delay_us: i64) -> PacketRun {
        PacketRun {
            start_us,
            bytes: 0,
            packets: 0,
            min_delay_us: delay_us,
            max_step_us: 0,
        }
    }

    fn add(&mut self, bytes: i64, step_us: i64) {
        self.bytes += bytes;
        self.packets += 1;
        self.max_step_us = self.max_step_us.max(step_us);
    }
}

/// Totals of consecutive windows with heavy loss.
#[derive(Clone, Copy, Debug, Default)]
struct LossStreak {
    windows: u32,
    lost: u32,
    packets: u32,
}

/// Turns packet reports into [`LinkSignal`]s.
#[derive(Clone, Debug, Default)]
pub(super) struct LinkMonitor {
    window: Option<PacketRun>,
    burst: Option<PacketRun>,
    lost: u32,
    last_sent_us: i64,
    last_delay_us: i64,
    base_delay_us: Option<i64>,
    /// The delay from which a standing queue's growth is measured.
    growth_from_us: Option<i64>,
    steady_windows: u32,
    was_stalled: bool,
    /// Whether a burst built the current queue, which therefore is not a longer path.
    is_burst_queued: bool,
    loss_streak: LossStreak,
    random_loss_permille: i64,
}

impl LinkMonitor {
    /// The share of packets that the link loses without being congested.
    pub(super) fn random_loss_permille(&self) -> i64 {
        self.random_loss_permille
    }

    /// Whether the latest packet waited in a queue.
    pub(super) fn is_delayed(&self) -> bool {
        self.base_delay_us
            .is_some_and(|base| self.last_delay_us > base + QUEUE_US)
    }

    pub(super) fn on_packet(&mut self, packet: PacketReport) -> Option<LinkSignal> {
        let Some(arrived_us) = packet.arrived_us else {
            self.lost = self.lost.saturating_add(1).min(u16::MAX.into());
            return None;
        };
        let delay_us = arrived_us - packet.sent_us;
        let step_us = delay_us - core::mem::replace(&mut self.last_delay_us, delay_us);
        let gap_us = packet.sent_us - core::mem::replace(&mut self.last_sent_us, packet.sent_us);
        let fresh = PacketRun::new(arrived_us, delay_us);
        if gap_us > BURST_GAP_US {
            self.burst = None;
        }
        let burst = self.extend_burst(fresh, packet.bytes, step_us);
        // An idle period, an outage or a wrap of the receiver's clock says nothing about capacity.
        let is_continuous = (-WINDOW_US..2 * WINDOW_US).contains(&(gap_us + step_us));
        let Some(mut window) = self.window.replace(fresh).filter(|_| is_continuous) else {
            self.lost = 0;
            self.growth_from_us = None;
            return None;
        };
        window.add(packet.bytes, step_us);
        window.min_delay_us = window.min_delay_us.min(delay_us);
        let span_us = arrived_us - window.start_us;
        if span_us < WINDOW_US && window.packets < u16::MAX.into() {
            self.window = Some(window);
            return burst;
        }
        match self.close_window(window, span_us) {
            Some(LinkSignal::Clear) | None if burst.is_some() => burst,
            signal => signal,
        }
    }

    /// A bottleneck spreads a burst evenly, whereas a stall or jitter delays it in a few steps.
    fn extend_burst(&mut self, packet: PacketRun, bytes: i64, step_us: i64) -> Option<LinkSignal> {
        let mut burst = self.burst.replace(packet)?;
        let rise_us = packet.min_delay_us - burst.min_delay_us;
        let span_us = packet.start_us - burst.start_us;
        burst.add(bytes, step_us);
        if burst.packets >= BURST_PACKETS && rise_us >= BURST_RISE_US.max(4 * burst.max_step_us) {
            self.is_burst_queued = true;
            return Some(LinkSignal::Burst {
                bps: rate_bps(burst.bytes, span_us),
            });
        }
        let queue_us = self.base_delay_us.map_or(0, |base| packet.min_delay_us - base);
        if rise_us >= COLLAPSE_RISE_US.max(burst.max_step_us * 5 / 2) && queue_us > COLLAPSE_QUEUE_US {
            return Some(LinkSignal::Congested {
                bps: rate_bps(burst.bytes, span_us),
                queue_us,
            });
        }
        if rise_us > 0 && burst.packets < u16::MAX.into() {
            self.burst = Some(burst);
        }
        None
    }

    fn close_window(&mut self, window: PacketRun, span_us: i64) -> Option<LinkSignal> {
        let delay_us = window.min_delay_us;
        let base_us = self.base_delay_us.map_or(delay_us, |base| base.min(delay_us));
        self.base_delay_us = Some(base_us);
        let queue_us = delay_us - base_us;
        // On a slow link every packet adds a long step, so a stall must also stand out from the others.
        let has_stall = window.max_step_us > STALL_US.max(3 * span_us / i64::from(window.packets));
        let follows_stall = core::mem::replace(&mut self.was_stalled, has_stall);
        if (has_stall || follows_stall) && queue_us < STALL_QUEUE_MAX_US {
            self.growth_from_us = None;
        }
        let lost = core::mem::take(&mut self.lost);
        let is_lossy = self.track_loss(lost, lost + window.packets);
        self.is_burst_queued &= self.is_delayed() && !has_stall;
        let is_full = self.is_burst_queued && queue_us > 2 * QUEUE_US && lost > 0;
        if self.track_queue(delay_us, queue_us) || is_lossy || is_full {
            self.steady_windows = 0;
            return Some(LinkSignal::Congested {
                bps: rate_bps(window.bytes, span_us),
                queue_us,
            });
        }
        if queue_us > QUEUE_US || self.loss_streak.windows > 0 {
            return None;
        }
        let permille = i64::from(lost * 1_000 / (lost + window.packets));
        self.random_loss_permille = (self.random_loss_permille * 7 + permille) / 8;
        Some(LinkSignal::Clear)
    }

    /// Returns whether a standing queue has grown.
    fn track_queue(&mut self, delay_us: i64, queue_us: i64) -> bool {
        self.steady_windows += 1;
        if queue_us > QUEUE_US {
            if delay_us > *self.growth_from_us.get_or_insert(delay_us) + QUEUE_US {
                self.growth_from_us = Some(delay_us);
                return true;
            }
            if self.steady_windows < REBASE_WINDOWS || self.was_stalled {
                return false;
            }
            self.base_delay_us = Some(delay_us);
        }
        self.growth_from_us = None;
        self.steady_windows = 0;
        false
    }

    /// Returns whether over a fifth of the packets keep being lost, by a margin that chance does not explain.
    fn track_loss(&mut self, lost: u32, packets: u32) -> bool {
        const MARGIN_PACKETS: u32 = 8;
        let mut streak = core::mem::take(&mut self.loss_streak);
        if lost * 5 <= packets {
            return false;
        }
        streak.windows += 1;
        streak.lost += lost;
        streak.packets += packets;
        let is_congested = streak.windows >= LOSSY_WINDOWS && streak.lost > streak.packets / 5 + MARGIN_PACKETS;
        if !is_congested {
            self.loss_streak = streak;
        }
        is_congested
    }
}
