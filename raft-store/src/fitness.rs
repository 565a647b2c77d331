//! Node health: whether this node should lead, and which commands it should admit.
//!
//! A node that is slow or low on disk space can still follow, vote and serve requests, but should not lead. Health
//! checks report problems through `Fitness::set`, and the consequences follow from that one set:
//!
//! ```text
//!   disk: low, full, stalled, errors --.                .--> heartbeats: peers avoid it, and campaign first
//!                                      +--> Fitness ----+--> it transfers its leaderships (`host::care`)
//!   clock: rate, step, wall time ------'                +--> readiness, metrics
//!                                                       '--> Intake: which commands are admitted (`clock::office`)
//! ```
//!
//! This is a preference, not a fence: if no other node is healthy, an unhealthy one keeps leading. A failed WAL write
//! is different, and stops the node (`wal`).
//!
//! `Checkup` is the sans-IO disk probe. It keeps reporting a stall for a while after it ends (hysteresis), or
//! leaderships would flap with every slow fsync.

use crate::wal::Pressure;
use auction::Action;
use std::{collections::BTreeSet, time::Duration};
use tokio::{sync::watch, time::Instant};

/// A health problem that disqualifies a node from leading.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Unfit {
    /// The WAL disk is nearly full.
    DiskLow,
    /// The WAL disk is full, and the reserve is in use.
    DiskFull,
    /// A WAL batch is taking too long, or recently did.
    DiskStalled,
    /// Preparing a WAL segment failed with an I/O error. No acknowledged data is affected yet.
    DiskAiling,
    /// The monotonic clock runs at a different rate from the peers'.
    ClockRate,
    /// The monotonic clock jumped.
    ClockStep,
    /// The wall clock is far from the peers'.
    WallTime,
}

impl Unfit {
    /// The disk problems.
    pub const DISK: [Unfit; 4] = [Unfit::DiskLow, Unfit::DiskFull, Unfit::DiskStalled, Unfit::DiskAiling];

    /// All problems.
    pub const ALL: [Unfit; 7] = [
        Unfit::DiskLow,
        Unfit::DiskFull,
        Unfit::DiskStalled,
        Unfit::DiskAiling,
        Unfit::ClockRate,
        Unfit::ClockStep,
        Unfit::WallTime,
    ];

    /// The code used in metrics and APIs.
    #[must_use]
    pub fn code(self) -> &'static str {
        match self {
            Unfit::DiskLow => "disk_low",
            Unfit::DiskFull => "disk_full",
            Unfit::DiskStalled => "disk_stalled",
            Unfit::DiskAiling => "disk_ailing",
            Unfit::ClockRate => "clock_rate",
            Unfit::ClockStep => "clock_step",
            Unfit::WallTime => "wall_time",
        }
    }

    /// A description for operators.
    #[must_use]
    pub fn says(self) -> &'static str {
        match self {
            Unfit::DiskLow => "the log's disk is nearly full: no new auctions, leaderships go elsewhere",
            Unfit::DiskFull => "the log's disk is full and its reserve in use: no bids, leaderships go elsewhere",
            Unfit::DiskStalled => "the log's disk hangs: leaderships go elsewhere",
            Unfit::DiskAiling => "the log's disk fails to prepare a file: leaderships go elsewhere",
            Unfit::ClockRate => "the monotonic clock runs at another rate than the peers': leaderships go elsewhere",
            Unfit::ClockStep => "the monotonic clock jumped: leaderships go elsewhere",
            Unfit::WallTime => "the wall clock is far from the peers': leaderships go elsewhere",
        }
    }

    /// Whether clients should be routed to another node. Low disk space or a faulty clock does not require that,
    /// because shards led elsewhere use their leader's clock.
    #[must_use]
    pub fn is_grave(self) -> bool {
        matches!(self, Unfit::DiskFull | Unfit::DiskStalled | Unfit::DiskAiling)
    }
}

/// The admission level: which commands a shard accepts.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
#[repr(u8)]
pub enum Intake {
    /// All commands.
    #[default]
    All = 0,
    /// No creating, editing or scheduling of auctions.
    NoNew = 1,
    /// Also no bids or starts. Closes, pauses, cancellations, stream updates and membership changes continue.
    NoBids = 2,
}

impl Intake {
    /// The level for a set of health problems.
    #[must_use]
    pub fn of(reasons: &BTreeSet<Unfit>) -> Intake {
        if reasons.contains(&Unfit::DiskFull) {
            Intake::NoBids
        } else if reasons.contains(&Unfit::DiskLow) {
            Intake::NoNew
        } else {
            Intake::All
        }
    }

    /// Decodes a discriminant. An unknown value gives the strictest level.
    #[must_use]
    pub fn from_number(n: u8) -> Intake {
        match n {
            0 => Intake::All,
            1 => Intake::NoNew,
            _ => Intake::NoBids,
        }
    }

    /// Whether this level admits `action`.
    #[must_use]
    pub fn takes(self, action: &Action) -> bool {
        match action {
            Action::Create(_) | Action::Edit { .. } | Action::Schedule { .. } => self == Intake::All,
            Action::Start { .. } | Action::Bid { .. } | Action::MaxBid { .. } => self < Intake::NoBids,
            Action::AskIn | Action::Stand { .. } => self < Intake::NoBids,
            // These wind auctions down, or keep live ones consistent.
            Action::Pause { .. }
            | Action::Resume
            | Action::Extend { .. }
            | Action::Cancel { .. }
            | Action::Delete { .. }
            | Action::StreamUp { .. }
            | Action::StreamDown { .. } => true,
        }
    }
}

/// The node's current health problems, as a watchable set.
#[derive(Debug)]
pub(crate) struct Fitness {
    reasons: watch::Sender<BTreeSet<Unfit>>,
}

impl Default for Fitness {
    fn default() -> Fitness {
        Fitness {
            reasons: watch::channel(BTreeSet::new()).0,
        }
    }
}

impl Fitness {
    /// Raises or clears a problem.
    pub(crate) fn set(&self, reason: Unfit, is_so: bool) {
        self.reasons.send_if_modified(|reasons| {
            let changed = if is_so {
                reasons.insert(reason)
            } else {
                reasons.remove(&reason)
            };
            if changed {
                crate::metrics::unfit(reason, is_so);
                let why = reason.says();
                if is_so {
                    tracing::warn!(reason = reason.code(), why, "this node had better not lead");
                } else {
                    tracing::info!(reason = reason.code(), "a reason not to lead is gone");
                }
            }
            changed
        });
    }

    /// Whether the node is healthy.
    pub(crate) fn is_fit(&self) -> bool {
        self.reasons.borrow().is_empty()
    }

    /// The current problems.
    pub(crate) fn reasons(&self) -> BTreeSet<Unfit> {
        self.reasons.borrow().clone()
    }

    /// Watches the set of problems.
    pub(crate) fn subscribe(&self) -> watch::Receiver<BTreeSet<Unfit>> {
        self.reasons.subscribe()
    }
}

/// When a disk counts as stalled.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct StallOptions {
    /// A WAL batch that takes this long is a stall.
    pub after: Duration,
    /// The problem clears after this long without a stall.
    pub clear: Duration,
}

impl Default for StallOptions {
    fn default() -> StallOptions {
        StallOptions {
            after: Duration::from_secs(1),
            clear: Duration::from_secs(10),
        }
    }
}

/// The disk health probe.
pub(crate) struct Checkup {
    options: StallOptions,
    stalled_at: Option<Instant>,
}

impl Checkup {
    pub(crate) fn new(options: StallOptions) -> Checkup {
        Checkup {
            options,
            stalled_at: None,
        }
    }

    /// The disk's problems at `now`. `stalled` is the age of the WAL batch in progress. `ailing` is whether preparing a
    /// segment failed for a reason other than lack of space.
    pub(crate) fn look(
        &mut self,
        now: Instant,
        pressure: Pressure,
        stalled: Duration,
        ailing: bool,
    ) -> BTreeSet<Unfit> {
        if stalled >= self.options.after {
            self.stalled_at = Some(now);
        }
        let lately = |at: Instant| now.saturating_duration_since(at) < self.options.clear;
        let is_stalled = self.stalled_at.is_some_and(lately);
        let found = [
            (pressure == Pressure::Low, Unfit::DiskLow),
            (pressure == Pressure::Reserve, Unfit::DiskFull),
            (is_stalled, Unfit::DiskStalled),
            (ailing, Unfit::DiskAiling),
        ];
        found
            .into_iter()
            .filter_map(|(is_so, why)| is_so.then_some(why))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::expect_used)]

    use super::*;
    use auction::Id;

    #[test]
    fn a_disk_is_judged_by_room_errors_and_time() {
        let ms = Duration::from_millis;
        let options = StallOptions {
            after: ms(1_000),
            clear: ms(10_000),
        };
        let began = Instant::now();
        let mut checkup = Checkup::new(options);
        // (time, pressure, batch age, ailing, expected problems)
        for (at, pressure, stalled, ailing, why) in [
            (0, Pressure::Ample, 0, false, vec![]),
            (50, Pressure::Ample, 999, false, vec![]),
            (100, Pressure::Ample, 1_000, false, vec![Unfit::DiskStalled]),
            (10_099, Pressure::Ample, 0, false, vec![Unfit::DiskStalled]),
            (10_100, Pressure::Ample, 0, false, vec![]),
            (10_150, Pressure::Low, 0, false, vec![Unfit::DiskLow]),
            (10_200, Pressure::Reserve, 0, false, vec![Unfit::DiskFull]),
            (10_250, Pressure::Ample, 0, true, vec![Unfit::DiskAiling]),
            (
                10_300,
                Pressure::Low,
                2_000,
                true,
                vec![Unfit::DiskLow, Unfit::DiskStalled, Unfit::DiskAiling],
            ),
        ] {
            let found = checkup.look(began + ms(at), pressure, ms(stalled), ailing);
            assert_eq!(found, why.into_iter().collect(), "at {at}");
        }
    }

    #[test]
    fn the_door_narrows_by_what_is_at_stake() {
        let bid = Action::Bid { amount: 1 };
        let start = Action::Start { schedule_version: None };
        let schedule = Action::Schedule { start_wall_ms: 1 };
        let cancel = Action::Cancel { reason: String::new() };
        let down = Action::StreamDown {
            stream: Id::parse("s").unwrap(),
        };
        for (why, new, bids) in [
            (vec![], true, true),
            (vec![Unfit::DiskStalled], true, true),
            (vec![Unfit::DiskLow], false, true),
            (vec![Unfit::DiskLow, Unfit::DiskFull], false, false),
        ] {
            let intake = Intake::of(&why.iter().copied().collect());
            assert_eq!(intake, Intake::from_number(intake as u8));
            assert_eq!(intake.takes(&schedule), new, "{why:?}");
            assert_eq!((intake.takes(&bid), intake.takes(&start)), (bids, bids), "{why:?}");
            assert!(intake.takes(&cancel) && intake.takes(&down), "{why:?}");
        }
    }
}
