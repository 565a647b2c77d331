//! The WAL's integrity check: attributes corruption to Raft groups and proves that the other groups lost nothing.
//!
//! Each record has a per-group sequence number (`nth`), and a periodic *tally* record lists the current number of every
//! group. Gaps show whose records were in an unreadable range:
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
//! A corrupt (`Hurt`) replica must stay offline, because it may have forgotten a vote or an acknowledged entry. It is
//! rebuilt from its peers under a new replica id, whose `Born` record clears the flag.

use super::{
    WalError,
    ledger::{Ledger, Line},
    plant::{self, Plant},
    record::{Found, Kind, Record},
};
use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

/// The set of entry indexes found, as half-open ranges `from -> end`.
#[derive(Clone, Default, Debug)]
struct Runs(BTreeMap<u64, u64>);

impl Runs {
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
    fn missing(&self, first: u64, end: u64) -> Option<u64> {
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
pub(super) struct Proof {
    /// A tally has been read, so every count has a baseline.
    pub(super) based: bool,
    /// File and offset of the first loss since the last tally.
    open: Option<(PathBuf, usize)>,
    found: BTreeMap<u32, Runs>,
    hurt: BTreeMap<u32, String>,
}

impl Proof {
    /// Notes an unreadable range that the next tally must account for.
    pub(super) fn lost(&mut self, path: &Path, at: usize) {
        self.open.get_or_insert_with(|| (path.to_owned(), at));
    }

    /// Checks a group record's sequence number. Must be called before `Ledger::take`.
    pub(super) fn record(&mut self, ledger: &mut Ledger, found: Found, record: &Record) {
        let group = found.group;
        let runs = self.found.entry(group).or_default();
        match found.kind {
            Kind::Entry => runs.insert(record.index()),
            Kind::Truncate => runs.truncate(record.index()),
            Kind::Born => {
                let account = ledger.accounts.get(&group);
                let known = account.and_then(|account| account.small(Kind::Born));
                if known.is_some_and(|known| known.index() != record.index()) {
                    *runs = Runs::default();
                    self.hurt.remove(&group);
                }
            }
            _ => {}
        }
        // Format 1 has no sequence numbers. A later tally sets the baseline.
        if found.mark.nth == 0 {
            return;
        }
        let expected = ledger.nth(group) + 1;
        if found.mark.nth != expected && self.based && !plant::is(Plant::GapsIgnored) {
            self.hurt(group, || {
                format!("of its records, {expected} to {} are lost", found.mark.nth)
            });
        }
        ledger.accounts.entry(group).or_default().nth = found.mark.nth;
    }

    /// Compares a tally with `ledger` and adopts its counts. Fails if data was lost before the first tally.
    pub(super) fn tally(&mut self, ledger: &mut Ledger, lines: &[Line]) -> Result<(), WalError> {
        let based = std::mem::replace(&mut self.based, true);
        if let Some((path, at)) = self.open.take()
            && !based
        {
            let what = "can't be read, and no tally before it tells which shards it hurts".into();
            return Err(WalError::Damaged { path, at, what });
        }
        for line in lines {
            let account = ledger.accounts.entry(line.group).or_default();
            let same = (account.nth, account.first, account.end) == (line.nth, line.first, line.end);
            (account.nth, account.first, account.end) = (line.nth, line.first, line.end);
            if based && !same {
                self.hurt(line.group, || format!("records up to its {}th are lost", line.nth));
            }
        }
        Ok(())
    }

    fn hurt(&mut self, group: u32, why: impl FnOnce() -> String) {
        self.hurt.entry(group).or_insert_with(why);
    }

    /// Returns the corrupt groups that have no `Hurt` record yet, with reasons. Fails if no tally follows a loss.
    pub(super) fn end(mut self, ledger: &Ledger) -> Result<BTreeMap<u32, String>, WalError> {
        if let Some((path, at)) = self.open.filter(|_| !plant::is(Plant::LossUnproved)) {
            let what = "can't be read, and no tally behind it tells which shards it hurts".into();
            return Err(WalError::Damaged { path, at, what });
        }
        let none = Runs::default();
        for (group, account) in ledger.accounts.iter().filter(|_| self.based) {
            if account.is_hurt() {
                self.hurt.remove(group);
                continue;
            }
            let runs = self.found.get(group).unwrap_or(&none);
            if let Some(missing) = runs.missing(account.first, account.end) {
                let why = format!("entry {missing} is lost, of {}..{}", account.first, account.end);
                self.hurt.entry(*group).or_insert(why);
            }
        }
        Ok(self.hurt)
    }
}
