//! Injected bugs (mutants), which tests enable to prove that the matching check catches each one.
//!
//! They are the reference model's mutants of `apply`, plus a few that only show in a whole cluster. Outside tests and
//! simulations (feature `plant`), `has` is constant `false` and the mutants are compiled out.

/// A deliberately injected bug.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Mutant {
    /// An entry from another epoch or out of sequence is applied anyway.
    AppliesVoidEntries,
    /// Timers fire at the entry's `at` instead of their due time.
    CloseAtNow,
    /// Watermarks ignore `backlog`.
    IgnoresBacklog,
    /// A logged rejection over the limit is evicted, so its id can be executed again.
    EvictsRejections,
    /// The rejection limit applies per bidder across all auctions, and evicts from any of them.
    RejectionLimitPerBidder,
    /// Timers run after the command on a tie.
    CommandFirst,
    /// A clock stall comes before other events with the same time.
    StallFirst,
    /// Timers fire 150 ms before they are due.
    TimerEarly,
    /// A duplicate command is executed again.
    ExecutesDuplicates,
    /// A command's `first_sent` time is ignored.
    IgnoresFirstSent,
    /// A rejection expires after half its retention time.
    ExpiresRejectionsEarly,
}

/// The mutant enabled for every shard in this process: its discriminant plus one, or 0 for none.
#[cfg(feature = "plant")]
static ENABLED: core::sync::atomic::AtomicU8 = core::sync::atomic::AtomicU8::new(0);

/// Enables a mutant, by its simulation name, for every shard in this process. Returns false for an unknown name.
#[cfg(feature = "plant")]
pub fn enable_mutant(name: &str) -> bool {
    let mutant = match name {
        "old-office-accepted" => Mutant::AppliesVoidEntries,
        "close-at-now" => Mutant::CloseAtNow,
        "now-for-all" => Mutant::IgnoresBacklog,
        "timer-early" => Mutant::TimerEarly,
        "applied-twice" => Mutant::ExecutesDuplicates,
        "never-too-old" => Mutant::IgnoresFirstSent,
        "forgets-early" => Mutant::ExpiresRejectionsEarly,
        _ => return false,
    };
    ENABLED.store(mutant as u8 + 1, core::sync::atomic::Ordering::Relaxed);
    true
}

/// The enabled mutants. Always empty in production builds.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Mutants {
    #[cfg(test)]
    pub(crate) enabled: Option<Mutant>,
}

impl Mutants {
    pub(crate) fn has(self, mutant: Mutant) -> bool {
        #[cfg(test)]
        if self.enabled == Some(mutant) {
            return true;
        }
        #[cfg(feature = "plant")]
        if ENABLED.load(core::sync::atomic::Ordering::Relaxed) == mutant as u8 + 1 {
            return true;
        }
        let _ = mutant;
        false
    }
}
