//! Whether a replica's snapshot, blocks or cold records are corrupt, and what follows from that.
//!
//! Every read reports corruption here, and `host::repair` acts on it. The stores know where the corruption is.

use crate::metrics::DamageKind;
use std::{
    fmt,
    sync::atomic::{AtomicBool, Ordering},
};
use tokio::sync::watch;

/// What the host must do with a replica that no longer applies its log.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum DamageOutcome {
    /// Open it again from its files, with the same id, log and vote.
    Reopen,
    /// Close it for this reason, so that the mover replaces it.
    Replace(String),
}

/// What is known about a replica's corruption.
#[derive(Clone, Default)]
pub(crate) struct DamageState {
    /// The first error since the replica was last found intact.
    cause: Option<String>,
    /// It may be corrupt, although there is no `cause` yet.
    is_suspect: bool,
    is_search_due: bool,
    /// Counts the reports, so that a repair does not clear one that it has not seen.
    pub(crate) reports: u64,
    /// Several attempts to repair it have failed.
    pub(crate) is_persistent: bool,
    /// It cannot be repaired in place.
    pub(crate) needs_snapshot: bool,
    pub(crate) outcome: Option<DamageOutcome>,
    kinds: Vec<DamageKind>,
}

impl DamageState {
    pub(crate) fn is_damaged(&self) -> bool {
        self.cause.is_some() || self.is_suspect
    }
}

/// The corruption of one open replica.
#[derive(Default)]
pub(crate) struct Damage {
    state: watch::Sender<DamageState>,
    /// Outside `state`, because every request reads it.
    is_stalled: AtomicBool,
}

impl Damage {
    pub(crate) fn report(&self, kind: DamageKind, cause: impl fmt::Display) {
        kind.count_found();
        self.state.send_modify(|state| {
            state.cause.get_or_insert_with(|| cause.to_string());
            state.reports += 1;
            if !state.kinds.contains(&kind) {
                state.kinds.push(kind);
            }
        });
    }

    /// Makes the repair task read all of the replica's data. It counts as damaged until that finds nothing.
    pub(crate) fn search_everything(&self) {
        self.state.send_modify(|state| {
            state.is_search_due = true;
            state.is_suspect = true;
            state.reports += 1;
        });
    }

    /// Whether `search_everything` was called since the last call.
    pub(crate) fn take_search(&self) -> bool {
        self.state
            .send_if_modified(|state| std::mem::take(&mut state.is_search_due))
    }

    /// `None` if the replica is intact, as far as is known.
    pub(crate) fn cause(&self) -> Option<String> {
        let state = self.state.borrow();
        let suspected = || "it was found corrupt before the last start, and is being searched".to_owned();
        state.cause.clone().or_else(|| state.is_suspect.then(suspected))
    }

    /// Whether a read has failed since the replica was last found intact.
    pub(crate) fn is_reported(&self) -> bool {
        self.state.borrow().cause.is_some()
    }

    pub(crate) fn state(&self) -> DamageState {
        self.state.borrow().clone()
    }

    pub(crate) fn subscribe(&self) -> watch::Receiver<DamageState> {
        self.state.subscribe()
    }

    /// Whether the replica has stopped applying its log. It then only votes and stores entries, until it is reopened.
    pub(crate) fn is_stalled(&self) -> bool {
        self.is_stalled.load(Ordering::Acquire)
    }

    /// Returns whether the replica was still applying its log.
    pub(crate) fn stall(&self, cause: impl fmt::Display) -> bool {
        let was_stalled = self.is_stalled.swap(true, Ordering::AcqRel);
        self.state.send_modify(|state| {
            state.cause.get_or_insert_with(|| cause.to_string());
            state.reports += 1;
        });
        !was_stalled
    }

    /// Whether another node should lead.
    pub(crate) fn prevents_leading(&self) -> bool {
        self.is_stalled() || self.state.borrow().is_persistent
    }

    pub(crate) fn set_persistent(&self) {
        self.state.send_modify(|state| state.is_persistent = true);
    }

    pub(crate) fn require_snapshot(&self) {
        self.state.send_modify(|state| state.needs_snapshot = true);
    }

    /// Counts a repair of everything that was reported.
    pub(crate) fn count_repaired(&self) {
        self.state
            .send_modify(|state| state.kinds.drain(..).for_each(DamageKind::count_repaired));
    }

    /// Declares the replica intact, unless there was a report after the first `reports`. Returns whether it did.
    pub(crate) fn clear(&self, reports: u64) -> bool {
        self.state.send_if_modified(|state| {
            let is_intact = state.reports == reports && !self.is_stalled();
            if is_intact {
                state.kinds.drain(..).for_each(DamageKind::count_repaired);
                *state = DamageState {
                    reports,
                    ..DamageState::default()
                };
            }
            is_intact
        })
    }

    /// The first outcome wins.
    pub(crate) fn conclude(&self, outcome: DamageOutcome) {
        self.state.send_modify(|state| {
            state.outcome.get_or_insert(outcome);
        });
    }

    pub(crate) fn outcome(&self) -> Option<DamageOutcome> {
        self.state.borrow().outcome.clone()
    }
}
