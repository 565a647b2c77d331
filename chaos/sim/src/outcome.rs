//! The result that a randomized run or a scripted scenario reports for its seed.

use judge::history::Record;
use sha2::{Digest, Sha256};
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Write as _,
};

/// The result of a run.
pub(super) struct RunOutcome {
    pub(super) passed: bool,
    pub(super) failed: Vec<String>,
    /// The invariants that had nothing to judge.
    pub(super) unchecked: Vec<String>,
    /// Hash of the whole trace. The same seed must always give the same hash.
    pub(super) hash: String,
    pub(super) sim_ms: u64,
    pub(super) bids: u64,
    pub(super) faults: u64,
    /// Replica moves started. `snapshot_chunks` counts the snapshot chunks received.
    pub(super) moves: u64,
    pub(super) snapshot_chunks: u64,
    /// Cold-store accesses by kind. `resent` counts the resent commands by outcome.
    pub(super) cold: BTreeMap<&'static str, u64>,
    pub(super) resent: BTreeMap<&'static str, u64>,
    pub(super) text: String,
    pub(super) history: Vec<Record>,
}

impl RunOutcome {
    /// The result of a scripted scenario, which has violations but no history.
    pub(super) fn of_scenario(sim_ms: u64, trace: Sha256, mut text: String, violations: &[String]) -> RunOutcome {
        for violation in violations {
            let _ = writeln!(text, "    fail: {violation}");
        }
        let word = |violation: &String| violation.split(':').next().unwrap_or_default().to_owned();
        let failed: BTreeSet<String> = violations.iter().map(word).collect();
        RunOutcome {
            passed: failed.is_empty(),
            failed: failed.into_iter().collect(),
            unchecked: Vec::new(),
            hash: hex::encode(trace.finalize())[..16].to_owned(),
            sim_ms,
            bids: 0,
            faults: 0,
            moves: 0,
            snapshot_chunks: 0,
            cold: BTreeMap::new(),
            resent: BTreeMap::new(),
            text,
            history: Vec::new(),
        }
    }
}
