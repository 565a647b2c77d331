//! Injected bugs (mutants), which tests enable to prove that the matching check catches each one.
//!
//! They are the reference model's mutants of `apply`, plus a few that only show in a whole cluster. Outside tests and
//! simulations (feature `plant`), `has` is constant `false` and the mutants are compiled out.

/// A deliberately injected bug.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Plant {
    /// An entry from another epoch or out of sequence is applied anyway.
    NoVoid,
    /// Timers fire at the entry's `at` instead of their due time.
    CloseAtNow,
    /// Watermarks ignore `behind`.
    NowForAll,
    /// A logged rejection over the limit is evicted, so its id can be executed again.
    RefusalsEvict,
    /// The rejection limit applies per bidder across all auctions, and evicts from any of them.
    RefusalsPerBidder,
    /// Timers run after the command on a tie.
    CommandFirst,
    /// A clock stall comes before other events with the same time.
    HoldFirst,
    /// Timers fire 150 ms before they are due.
    TimerEarly,
    /// A duplicate command is executed again.
    Twice,
    /// A command's `first_sent` time is ignored.
    NeverTooOld,
    /// A rejection expires after half its retention time.
    ForgetsEarly,
}

/// The mutant enabled for every shard in this process: its discriminant plus one, or 0 for none.
#[cfg(feature = "plant")]
static SOWN: core::sync::atomic::AtomicU8 = core::sync::atomic::AtomicU8::new(0);

/// Enables a mutant, by its simulation name, for every shard in this process. Returns false for an unknown name.
#[cfg(feature = "plant")]
pub fn sow(name: &str) -> bool {
    let plant = match name {
        "old-office-accepted" => Plant::NoVoid,
        "close-at-now" => Plant::CloseAtNow,
        "now-for-all" => Plant::NowForAll,
        "timer-early" => Plant::TimerEarly,
        "applied-twice" => Plant::Twice,
        "never-too-old" => Plant::NeverTooOld,
        "forgets-early" => Plant::ForgetsEarly,
        _ => return false,
    };
    SOWN.store(plant as u8 + 1, core::sync::atomic::Ordering::Relaxed);
    true
}

/// The enabled mutants. Always empty in production builds.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Plants {
    #[cfg(test)]
    pub(crate) one: Option<Plant>,
}

impl Plants {
    pub(crate) fn has(self, plant: Plant) -> bool {
        #[cfg(test)]
        if self.one == Some(plant) {
            return true;
        }
        #[cfg(feature = "plant")]
        if SOWN.load(core::sync::atomic::Ordering::Relaxed) == plant as u8 + 1 {
            return true;
        }
        let _ = plant;
        false
    }
}
