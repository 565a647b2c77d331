//! The WAL's integrity check: attributes corruption to Raft groups and proves that the other groups lost nothing.
//!
//! Each record has a per-group sequence number (`group_seq`), and a periodic *tally* record lists the current number of
//! every group. Gaps show whose records were in an unreadable range:
//!
//! ```text
//!   [g1 7][g2 3][tally 7 3] ##lost## [g1 9][g2 4] … [tally 9 4 g3:1]
//!                                      |     |                 '--- g3's only record was lost: corrupt
//!                                      |     '--- 3, then 4: g2 lost nothing
//!                                      '--- 7, then 9: g1 lost a record: corrupt
//! ```
//!
//! A group is intact if its numbers run without a gap up to a tally after the loss. Without such a tally, a group that
//! wrote nothing since may have lost anything, so the WAL fails to open and reports the offset. A tally also lists each
//! group's live entries, and a group that lacks one is corrupt. This catches a deleted segment, which leaves no
//! unreadable bytes. Nothing is inferred from the unreadable bytes themselves.
//!
//! A corrupt replica must stay offline, because it may have forgotten a vote or an acknowledged entry. It is
//! rebuilt from its peers under a new replica id, whose `ReplicaCreated` record clears the flag.

use super::{
    WalError,
    group_index::{GroupIndex, TallyRow},
    mutants::{self, WalMutant},
    record::{ParsedRecord, RecordKind, WalRecord},
};
use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

/// The set of entry indexes found, as half-open ranges `from -> end`.
#[derive(Clone, Default, Debug)]
struct IndexRanges(BTreeMap<u64, u64>);

impl IndexRanges {
    fn insert(&mut self, index: u64) {
        let (mut from, mut end) = (index, index + 1);
        if let Some((before, before_end)) = self.0.range(..=index).next_back().map(|(f, e)| (*f, *e)) {
            if before_end > index {
                return;
            }
            if before_end == index {
                from = before;
            }
        }
        if let Some(after_end) = self.0.remove(&end) {
            end = after_end;
        }
        self.0.insert(from, end);
    }

    /// Removes the indexes from `index` on.
    fn truncate(&mut self, index: u64) {
        self.0.split_off(&index);
        if let Some((_, end)) = self.0.iter_mut().next_back() {
            *end = index.min(*end);
        }
    }

    /// The first index in `first..end` that is not in the set.
    fn first_missing(&self, first: u64, end: u64) -> Option<u64> {
        if first >= end {
            return None;
        }
        match self.0.range(..=first).next_back() {
            Some((_, run_end)) if *run_end >= end => None,
            Some((_, run_end)) => Some(first.max(*run_end)),
            None => Some(first),
        }
    }
}

/// The state of the integrity check during a replay.
#[derive(Default)]
pub(super) struct IntegrityCheck {
    /// A tally has been read, so every count has a baseline.
    pub(super) has_baseline: bool,
    /// File and offset of the first loss since the last tally.
    unattributed_loss: Option<(PathBuf, usize)>,
    entries_found: BTreeMap<u32, IndexRanges>,
    corrupt: BTreeMap<u32, String>,
}

impl IntegrityCheck {
    /// Notes an unreadable range that the next tally must account for.
    pub(super) fn note_loss(&mut self, path: &Path, at: usize) {
        self.unattributed_loss.get_or_insert_with(|| (path.to_owned(), at));
    }

    /// Checks a group record's sequence number. Must be called before `GroupIndex::apply`.
    pub(super) fn check_record(&mut self, group_index: &mut GroupIndex, found: ParsedRecord, record: &WalRecord) {
        let group = found.group;
        let ranges = self.entries_found.entry(group).or_default();
        match found.kind {
            RecordKind::Entry => ranges.insert(record.index()),
            RecordKind::Truncate => ranges.truncate(record.index()),
            RecordKind::ReplicaCreated => {
                let state = group_index.groups.get(&group);
                let known = state.and_then(|state| state.metadata(RecordKind::ReplicaCreated));
                if known.is_some_and(|known| known.index() != record.index()) {
                    *ranges = IndexRanges::default();
                    // A copy with a new id means that the original is lost, so the loss is the new replica's.
                    if !found.meta.copy {
                        self.corrupt.remove(&group);
                    }
                }
            }
            _ => {}
        }
        // Format 1 has no sequence numbers. A later tally sets the baseline.
        if found.meta.group_seq == 0 {
            return;
        }
        let expected = group_index.last_seq(group) + 1;
        if found.meta.group_seq != expected && self.has_baseline && !mutants::is_enabled(WalMutant::GapsIgnored) {
            self.mark_corrupt(group, || {
                format!("records {expected} to {} of this shard are lost", found.meta.group_seq)
            });
        }
        group_index.groups.entry(group).or_default().last_seq = found.meta.group_seq;
    }

    /// Compares a tally with `group_index` and adopts its counts. Fails if data was lost before the first tally.
    pub(super) fn check_tally(&mut self, group_index: &mut GroupIndex, rows: &[TallyRow]) -> Result<(), WalError> {
        let has_baseline = std::mem::replace(&mut self.has_baseline, true);
        if let Some((path, at)) = self.unattributed_loss.take()
            && !has_baseline
        {
            let what = "unreadable, and no earlier tally identifies the affected shards".into();
            return Err(WalError::Corrupt { path, at, what });
        }
        for row in rows {
            let state = group_index.groups.entry(row.group).or_default();
            let same = (state.last_seq, state.first, state.end) == (row.last_seq, row.first, row.end);
            (state.last_seq, state.first, state.end) = (row.last_seq, row.first, row.end);
            if has_baseline && !same {
                self.mark_corrupt(row.group, || {
                    format!("records of this shard are lost before sequence number {}", row.last_seq)
                });
            }
        }
        Ok(())
    }

    fn mark_corrupt(&mut self, group: u32, reason: impl FnOnce() -> String) {
        self.corrupt.entry(group).or_insert_with(reason);
    }

    /// Returns the corrupt groups that have no `Corrupt` record yet, with reasons. Fails if no tally follows a loss.
    pub(super) fn finish(mut self, group_index: &GroupIndex) -> Result<BTreeMap<u32, String>, WalError> {
        if let Some((path, at)) = self
            .unattributed_loss
            .filter(|_| !mutants::is_enabled(WalMutant::UnattributedLossIgnored))
        {
            let what = "unreadable, and no later tally identifies the affected shards".into();
            return Err(WalError::Corrupt { path, at, what });
        }
        let none = IndexRanges::default();
        for (group, state) in group_index.groups.iter().filter(|_| self.has_baseline) {
            if state.is_corrupt() {
                self.corrupt.remove(group);
                continue;
            }
            let ranges = self.entries_found.get(group).unwrap_or(&none);
            if let Some(first_missing) = ranges.first_missing(state.first, state.end) {
                let reason = format!("entry {first_missing} of {}..{} is lost", state.first, state.end);
                self.corrupt.entry(*group).or_insert(reason);
            }
        }
        Ok(self.corrupt)
    }
}
