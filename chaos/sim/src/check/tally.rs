//! Counts what each of S1-S12 has judged, so that an invariant with nothing to judge is `unchecked` instead of `pass`.

use judge::check::Verdict;
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Write as _,
    num::NonZeroU64,
};

/// Each invariant, and the items that it counts.
const INVARIANTS: [(&str, &str); 12] = [
    ("S1", "auctions closed in time"),
    ("S2", "shards with replicas to compare"),
    ("S3", "samples of a leader"),
    ("S4", "rejections as closed"),
    ("S5", "samples of a running node"),
    ("S6", "fault-free samples of live shards"),
    ("S7", "finished stalls"),
    ("S8", "command ids in the log"),
    ("S9", "samples of a replica"),
    ("S10", "skewed clocks"),
    ("S11", "final copies of auctions"),
    ("S12", "repairs of detected bit rot"),
];

/// What the invariants have judged in one run.
#[derive(Default)]
pub(crate) struct InvariantTally {
    judged: BTreeMap<&'static str, u64>,
    violated: BTreeSet<String>,
}

impl InvariantTally {
    pub(crate) fn add(&mut self, id: &'static str, items: usize) {
        *self.judged.entry(id).or_default() += items as u64;
    }

    /// Fails the invariant whose id starts the message.
    pub(super) fn note_violation(&mut self, message: &str) {
        if let Some((id, _)) = message.split_once(':') {
            self.violated.insert(id.to_owned());
        }
    }

    fn judged(&self, id: &str) -> u64 {
        self.judged.get(id).copied().unwrap_or(0)
    }

    fn verdict(&self, id: &str) -> Verdict {
        if self.violated.contains(id) {
            return Verdict::Fail;
        }
        NonZeroU64::new(self.judged(id)).map_or(Verdict::Unchecked, Verdict::Pass)
    }

    /// The ids of the invariants that had nothing to judge.
    pub(crate) fn unchecked(&self) -> Vec<String> {
        let ids = INVARIANTS.into_iter().map(|(id, _)| id);
        ids.filter(|id| self.verdict(id) == Verdict::Unchecked)
            .map(String::from)
            .collect()
    }

    /// Writes a line for each invariant, in the columns of the history checkers' report.
    pub(super) fn print(&self, out: &mut String) {
        for (id, items) in INVARIANTS {
            let verdict = self.verdict(id).as_str();
            let _ = writeln!(out, "{id:<4}{items:<34}{verdict:<9}{:>9} judged", self.judged(id));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::InvariantTally;

    #[test]
    fn an_invariant_passes_only_if_it_judged_something() {
        let mut tally = InvariantTally::default();
        tally.add("S1", 3);
        tally.add("S4", 0);
        tally.note_violation("S12: timed out");
        let verdicts = ["S1", "S4", "S7", "S12"].map(|id| tally.verdict(id).as_str());
        assert_eq!(verdicts, ["pass", "unchecked", "unchecked", "fail"]);
        assert_eq!(tally.unchecked().join(" "), "S2 S3 S4 S5 S6 S7 S8 S9 S10 S11");
    }
}
