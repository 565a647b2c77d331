//! The WAL's per-group index: record counts, live entry ranges, latest metadata records and pinned segments.
//!
//! Recovery and the writer update it through the same function (`take`), from records read and records made durable
//! respectively. The writer periodically logs the counts as a *tally*. A tally must match what recovery has counted up
//! to that position, and a mismatch identifies the groups that lost records.
//!
//! ```text
//!   tally: groups u64, then for each  group u32 · nth u64 · first u64 · end u64
//!                                             |        '--------'--- live entries: first..end
//!                                             '--- the group's record count
//! ```
//!
//! A *checkpoint* is a tally plus copies of each group's latest metadata records (`SMALL`). Every segment starts with
//! one, so an older segment is needed only for its live entries. This module does no I/O.

use super::{
    plant::{self, Plant},
    record::{Form, Kind, Record},
};
use bytes::Bytes;
use std::collections::BTreeMap;

/// The metadata records that a checkpoint copies, in order. `Born` is first because it can invalidate earlier records.
const SMALL: [Kind; 5] = [Kind::Born, Kind::Vote, Kind::Purge, Kind::Commit, Kind::Hurt];

/// Size of one group's row in a tally.
const LINE: usize = 28;

/// The WAL's state for one group.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub(super) struct Account {
    /// Sequence number of the group's latest record.
    pub(super) nth: u64,
    /// The live entries are `first..end`.
    pub(super) first: u64,
    pub(super) end: u64,
    small: BTreeMap<Kind, Record>,
}

impl Account {
    pub(super) fn small(&self, kind: Kind) -> Option<&Record> {
        self.small.get(&kind)
    }

    pub(super) fn is_hurt(&self) -> bool {
        self.small.contains_key(&Kind::Hurt)
    }
}

/// One group's row in a tally.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Line {
    pub(super) group: u32,
    pub(super) nth: u64,
    pub(super) first: u64,
    pub(super) end: u64,
}

/// The index of all groups and of the segments they pin.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub(super) struct Ledger {
    pub(super) accounts: BTreeMap<u32, Account>,
    /// For each segment, the groups with live entries in it and the highest entry index of each.
    pub(super) pins: BTreeMap<u64, BTreeMap<u32, u64>>,
}

impl Ledger {
    /// Allocates the sequence number of the group's next record.
    pub(super) fn number(&mut self, group: u32) -> u64 {
        let account = self.accounts.entry(group).or_default();
        account.nth += 1;
        account.nth
    }

    pub(super) fn nth(&self, group: u32) -> u64 {
        self.accounts.get(&group).map_or(0, |account| account.nth)
    }

    /// Applies a record stored in segment `seq`. The caller maintains `nth`.
    pub(super) fn take(&mut self, seq: u64, record: &Record) {
        if !record.kind.is_of_group() {
            return;
        }
        let index = record.index();
        let account = self.accounts.entry(record.group).or_default();
        match record.kind {
            Kind::Entry => {
                if account.first == account.end && index >= account.end {
                    (account.first, account.end) = (index, index + 1);
                }
                account.end = account.end.max(index + 1);
                let pin = self.pins.entry(seq).or_default().entry(record.group).or_default();
                *pin = index.max(*pin);
            }
            Kind::Truncate if plant::is(Plant::TruncationUnbooked) => {}
            Kind::Truncate => account.end = account.end.min(index).max(account.first),
            Kind::Purge => {
                account.first = account.first.max(index + 1);
                account.end = account.end.max(account.first);
                self.release(record.group, index + u64::from(plant::is(Plant::PurgedTooFar)));
            }
            Kind::Born => {
                let known = account.small.get(&Kind::Born);
                if known.is_some_and(|known| payload(known) != payload(record)) {
                    *account = Account {
                        nth: account.nth,
                        ..Account::default()
                    };
                    self.forget_before(record.group, u64::MAX);
                }
            }
            // A corrupt replica's entries no longer pin segments.
            Kind::Hurt => self.forget_before(record.group, u64::MAX),
            Kind::Vote | Kind::Commit | Kind::Seal | Kind::Cut | Kind::Tally => {}
        }
        if SMALL.contains(&record.kind) {
            // Copy the payload, so that it does not keep a larger buffer alive.
            let copy = Record::new(record.group, record.kind, payload(record), Bytes::new());
            let account = self.accounts.entry(record.group).or_default();
            account.small.insert(record.kind, copy);
        }
    }

    /// Unpins the segments in which `group` has no entry above `index`.
    fn release(&mut self, group: u32, index: u64) {
        for groups in self.pins.values_mut() {
            if groups.get(&group).is_some_and(|highest| *highest <= index) {
                groups.remove(&group);
            }
        }
    }

    /// Removes the pins of `group` from all segments before `seq`.
    pub(super) fn forget_before(&mut self, group: u32, seq: u64) {
        for (_, groups) in self.pins.range_mut(..seq) {
            groups.remove(&group);
        }
    }

    /// Size of a tally record on disk.
    pub(super) fn tally_size(&self, form: Form) -> usize {
        (form.head() + 8 + LINE * self.accounts.len()).next_multiple_of(8)
    }

    pub(super) fn tally(&self) -> Record {
        let mut payload = (self.accounts.len() as u64).to_le_bytes().to_vec();
        for (group, account) in &self.accounts {
            payload.extend_from_slice(&group.to_le_bytes());
            for word in [account.nth, account.first, account.end] {
                payload.extend_from_slice(&word.to_le_bytes());
            }
        }
        Record::new(0, Kind::Tally, payload, Bytes::new())
    }

    /// Builds a checkpoint: a tally followed by every group's metadata records.
    pub(super) fn checkpoint(&self) -> Vec<Record> {
        let small = self.accounts.values().flat_map(|account| {
            let kinds = SMALL.iter().filter_map(|kind| account.small.get(kind));
            let kinds = kinds.filter(|small| !(small.kind == Kind::Vote && plant::is(Plant::VotesForgotten)));
            kinds.cloned()
        });
        std::iter::once(self.tally()).chain(small).collect()
    }

    pub(super) fn size_of(records: &[Record], form: Form) -> usize {
        records.iter().map(|record| record.size(form)).sum()
    }
}

fn payload(record: &Record) -> Vec<u8> {
    [&record.prefix[..], &record.body[..]].concat()
}

/// Parses the payload of a tally.
pub(super) fn read_tally(payload: &[u8]) -> Result<Vec<Line>, String> {
    let bad = || "a tally is malformed".to_owned();
    let (count, rest) = payload.split_first_chunk::<8>().ok_or_else(bad)?;
    if (rest.len() % LINE, (rest.len() / LINE) as u64) != (0, u64::from_le_bytes(*count)) {
        return Err(bad());
    }
    let lines = rest.chunks_exact(LINE).map(|line| {
        let word = |at: usize| {
            let bytes = line[at..].first_chunk::<8>();
            bytes.map_or(0, |bytes| u64::from_le_bytes(*bytes))
        };
        Line {
            group: line.first_chunk::<4>().map_or(0, |bytes| u32::from_le_bytes(*bytes)),
            nth: word(4),
            first: word(12),
            end: word(20),
        }
    });
    Ok(lines.collect())
}
