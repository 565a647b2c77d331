//! The WAL's per-group index: record counts, live entry ranges, latest metadata records and pinned segments.
//!
//! Recovery and the writer update it through the same function (`apply`), from records read and records made durable
//! respectively. The writer periodically logs the counts as a *tally*. A tally must match what recovery has counted up
//! to that position, and a mismatch identifies the groups that lost records.
//!
//! ```text
//!   tally: groups u64, then for each  group u32 · seq u64 · first u64 · end u64
//!                                             |        '--------'--- live entries: first..end
//!                                             '--- the group's record count
//! ```
//!
//! A *checkpoint* is a tally plus copies of each group's latest metadata records (`METADATA_KINDS`). Every segment
//! starts with one, so an older segment is needed only for its live entries. This module does no I/O.

use super::{
    PayloadError,
    mutants::{self, WalMutant},
    record::{MAX_COUNTER, RecordKind, SegmentFormat, WalRecord},
};
use bytes::Bytes;
use std::collections::BTreeMap;

/// The metadata records that a checkpoint copies, in order. `ReplicaCreated` is first because it can invalidate earlier
/// records.
const METADATA_KINDS: [RecordKind; 5] = [
    RecordKind::ReplicaCreated,
    RecordKind::Vote,
    RecordKind::Purge,
    RecordKind::Commit,
    RecordKind::Corrupt,
];

/// Size of one group's row in a tally.
const TALLY_ROW_LEN: usize = 28;

/// The WAL's state for one group.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub(super) struct GroupState {
    /// Sequence number of the group's latest record.
    pub(super) last_seq: u64,
    /// The live entries are `first..end`.
    pub(super) first: u64,
    pub(super) end: u64,
    metadata: BTreeMap<RecordKind, WalRecord>,
}

impl GroupState {
    pub(super) fn metadata(&self, kind: RecordKind) -> Option<&WalRecord> {
        self.metadata.get(&kind)
    }

    pub(super) fn is_corrupt(&self) -> bool {
        self.metadata.contains_key(&RecordKind::Corrupt)
    }
}

/// One group's row in a tally.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct TallyRow {
    pub(super) group: u32,
    pub(super) last_seq: u64,
    pub(super) first: u64,
    pub(super) end: u64,
}

/// The index of all groups and of the segments they pin.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub(super) struct GroupIndex {
    pub(super) groups: BTreeMap<u32, GroupState>,
    /// For each segment, the groups with live entries in it and the highest entry index of each.
    pub(super) pins: BTreeMap<u64, BTreeMap<u32, u64>>,
}

impl GroupIndex {
    /// Allocates the sequence number of the group's next record.
    pub(super) fn next_seq(&mut self, group: u32) -> u64 {
        let state = self.groups.entry(group).or_default();
        state.last_seq += 1;
        state.last_seq
    }

    pub(super) fn last_seq(&self, group: u32) -> u64 {
        self.groups.get(&group).map_or(0, |state| state.last_seq)
    }

    /// Applies a record stored in segment `seq`. The caller maintains `last_seq`.
    pub(super) fn apply(&mut self, seq: u64, record: &WalRecord) {
        if !record.kind.belongs_to_group() {
            return;
        }
        let index = record.index();
        let state = self.groups.entry(record.group).or_default();
        match record.kind {
            RecordKind::Entry => {
                if state.first == state.end && index >= state.end {
                    (state.first, state.end) = (index, index + 1);
                }
                state.end = state.end.max(index + 1);
                let pin = self.pins.entry(seq).or_default().entry(record.group).or_default();
                *pin = index.max(*pin);
            }
            RecordKind::Truncate if mutants::is_enabled(WalMutant::TruncationNotIndexed) => {}
            RecordKind::Truncate => state.end = state.end.min(index).max(state.first),
            RecordKind::Purge => {
                state.first = state.first.max(index + 1);
                state.end = state.end.max(state.first);
                self.unpin_up_to(
                    record.group,
                    index + u64::from(mutants::is_enabled(WalMutant::PurgeOffByOne)),
                );
            }
            RecordKind::ReplicaCreated => {
                let known = state.metadata.get(&RecordKind::ReplicaCreated);
                if known.is_some_and(|known| payload(known) != payload(record)) {
                    *state = GroupState {
                        last_seq: state.last_seq,
                        ..GroupState::default()
                    };
                    self.unpin_before(record.group, u64::MAX);
                }
            }
            // A corrupt replica's entries no longer pin segments.
            RecordKind::Corrupt => self.unpin_before(record.group, u64::MAX),
            RecordKind::Vote | RecordKind::Commit | RecordKind::Footer | RecordKind::TornTail | RecordKind::Tally => {}
        }
        if METADATA_KINDS.contains(&record.kind) {
            // Copy the payload, so that it does not keep a larger buffer alive.
            let copy = WalRecord::new(record.group, record.kind, payload(record), Bytes::new());
            let state = self.groups.entry(record.group).or_default();
            state.metadata.insert(record.kind, copy);
        }
    }

    /// Unpins the segments in which `group` has no entry above `index`.
    fn unpin_up_to(&mut self, group: u32, index: u64) {
        for groups in self.pins.values_mut() {
            if groups.get(&group).is_some_and(|highest| *highest <= index) {
                groups.remove(&group);
            }
        }
    }

    /// Removes the pins of `group` from all segments before `seq`.
    pub(super) fn unpin_before(&mut self, group: u32, seq: u64) {
        for (_, groups) in self.pins.range_mut(..seq) {
            groups.remove(&group);
        }
    }

    /// Size of a tally record on disk.
    pub(super) fn tally_size(&self, format: SegmentFormat) -> usize {
        (format.record_header_len() + 8 + TALLY_ROW_LEN * self.groups.len()).next_multiple_of(8)
    }

    pub(super) fn tally(&self) -> WalRecord {
        let mut payload = (self.groups.len() as u64).to_le_bytes().to_vec();
        for (group, state) in &self.groups {
            payload.extend_from_slice(&group.to_le_bytes());
            for word in [state.last_seq, state.first, state.end] {
                payload.extend_from_slice(&word.to_le_bytes());
            }
        }
        WalRecord::new(0, RecordKind::Tally, payload, Bytes::new())
    }

    /// Builds a checkpoint: a tally followed by every group's metadata records.
    pub(super) fn checkpoint(&self) -> Vec<WalRecord> {
        let metadata = self.groups.values().flat_map(|state| {
            let kinds = METADATA_KINDS.iter().filter_map(|kind| state.metadata.get(kind));
            let kinds = kinds.filter(|metadata| {
                !(metadata.kind == RecordKind::Vote && mutants::is_enabled(WalMutant::CheckpointOmitsVotes))
            });
            kinds.cloned()
        });
        std::iter::once(self.tally()).chain(metadata).collect()
    }

    pub(super) fn encoded_size(records: &[WalRecord], format: SegmentFormat) -> usize {
        records.iter().map(|record| record.size(format)).sum()
    }
}

fn payload(record: &WalRecord) -> Vec<u8> {
    [&record.prefix[..], &record.body[..]].concat()
}

/// Parses the payload of a tally.
pub(super) fn parse_tally(payload: &[u8]) -> Result<Vec<TallyRow>, PayloadError> {
    let (count, rest) = payload
        .split_first_chunk::<8>()
        .ok_or(PayloadError::Malformed("tally"))?;
    if (rest.len() % TALLY_ROW_LEN, (rest.len() / TALLY_ROW_LEN) as u64) != (0, u64::from_le_bytes(*count)) {
        return Err(PayloadError::Malformed("tally"));
    }
    let rows = rest.as_chunks::<TALLY_ROW_LEN>().0.iter().map(|row| {
        let word = |at: usize| {
            let bytes = row[at..].first_chunk::<8>();
            bytes.map_or(0, |bytes| u64::from_le_bytes(*bytes))
        };
        let row = TallyRow {
            group: row.first_chunk::<4>().map_or(0, |bytes| u32::from_le_bytes(*bytes)),
            last_seq: word(4),
            first: word(12),
            end: word(20),
        };
        if row.first > row.end || row.last_seq.max(row.end) > MAX_COUNTER {
            return Err(PayloadError::TallyOutOfRange(row.group));
        }
        Ok(row)
    });
    rows.collect()
}
