//! A reference model of the WAL: a list of records, and each group's state after the first `k` of them.

use crate::storage::wal::{RecordKind, WalRecord};
use rand::{Rng, RngExt};
use std::collections::BTreeMap;

/// One group's state as the WAL stores it.
#[derive(Clone, Default, PartialEq, Eq)]
pub(super) struct ModelGroup {
    pub(super) replica_id: Option<Vec<u8>>,
    pub(super) vote: Option<Vec<u8>>,
    pub(super) commit: Option<Vec<u8>>,
    pub(super) purge: Option<Vec<u8>>,
    pub(super) entries: BTreeMap<u64, Vec<u8>>,
    /// Recovery reported the group as corrupt.
    pub(super) corrupt: bool,
}

/// Prints checksums instead of payloads, for brevity.
impl std::fmt::Debug for ModelGroup {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let short = |payload: &Option<Vec<u8>>| payload.as_ref().map(|p| crc32c::crc32c(p));
        let (replica_id, vote, commit) = (short(&self.replica_id), short(&self.vote), short(&self.commit));
        let purge = self
            .purge
            .as_ref()
            .map(|p| u64::from_le_bytes(*p.first_chunk().unwrap()));
        write!(
            f,
            "replica {replica_id:?} vote {vote:?} commit {commit:?} purge {purge:?} corrupt {} entries",
            self.corrupt
        )?;
        let mut entries = self.entries.iter();
        entries.try_for_each(|(i, p)| write!(f, " {i}:{:x}", crc32c::crc32c(p)))
    }
}

pub(super) type ModelState = BTreeMap<u32, ModelGroup>;

/// Applies one record to `state`.
pub(super) fn apply(state: &mut ModelState, group: u32, kind: RecordKind, payload: &[u8]) {
    let of = state.entry(group).or_default();
    let index = payload.first_chunk::<8>().map_or(0, |b| u64::from_le_bytes(*b));
    match kind {
        RecordKind::ReplicaCreated => {
            if of.replica_id.as_ref().is_some_and(|replica_id| replica_id != payload) {
                *of = ModelGroup::default();
            }
            of.replica_id = Some(payload.to_vec());
        }
        RecordKind::Vote => of.vote = Some(payload.to_vec()),
        RecordKind::Commit => of.commit = Some(payload.to_vec()),
        RecordKind::Purge => {
            of.purge = Some(payload.to_vec());
            of.entries.retain(|i, _| *i > index);
        }
        RecordKind::Truncate => of.entries.retain(|i, _| *i < index),
        RecordKind::Entry => drop(of.entries.insert(index, payload.to_vec())),
        RecordKind::Corrupt => of.corrupt = true,
        RecordKind::Footer | RecordKind::TornTail | RecordKind::Tally => {}
    }
}

pub(super) fn apply_record(state: &mut ModelState, record: &WalRecord) {
    let payload = [&record.prefix[..], &record.body[..]].concat();
    apply(state, record.group, record.kind, &payload);
}

/// The records submitted to the WAL, and how many of them were acknowledged.
#[derive(Clone, Default)]
pub(super) struct WalModel {
    base: ModelState,
    submitted: Vec<WalRecord>,
    acked: usize,
}

impl WalModel {
    /// Starts a model from a recovered state.
    pub(super) fn from(base: ModelState) -> WalModel {
        WalModel {
            base,
            ..WalModel::default()
        }
    }

    pub(super) fn submit(&mut self, records: impl IntoIterator<Item = WalRecord>) {
        self.submitted.extend(records);
    }

    pub(super) fn ack(&mut self) {
        self.acked = self.submitted.len();
    }

    pub(super) fn after(&self, k: usize) -> ModelState {
        let mut state = self.base.clone();
        self.submitted[..k]
            .iter()
            .for_each(|record| apply_record(&mut state, record));
        state
    }

    pub(super) fn acknowledged(&self) -> ModelState {
        self.after(self.acked)
    }

    /// Asserts that `found` is the state after some prefix of the submitted records, and that this prefix includes all
    /// acknowledged ones.
    pub(super) fn check(&self, found: &ModelState, what: &str) {
        let mut state = self.acknowledged();
        if state == *found {
            return;
        }
        for record in &self.submitted[self.acked..] {
            apply_record(&mut state, record);
            if state == *found {
                return;
            }
        }
        let acked = self.acknowledged();
        for group in acked.keys().chain(found.keys()) {
            let (was, is) = (acked.get(group), found.get(group));
            assert_eq!(was, is, "{what}: group {group} (left: acknowledged, right: recovered)");
        }
        panic!("{what}: the groups were recovered to different points in time");
    }
}

/// Generates random, valid Raft log operations for a few groups.
pub(super) struct OpGenerator {
    pub(super) state: ModelState,
    replicas_created: u64,
}

impl OpGenerator {
    pub(super) fn new(state: ModelState) -> OpGenerator {
        OpGenerator {
            state,
            replicas_created: 0,
        }
    }

    fn record(group: u32, kind: RecordKind, payload: Vec<u8>) -> WalRecord {
        WalRecord::new(group, kind, payload, bytes::Bytes::new())
    }

    /// Returns a random group's next records, and the group's id if they rewrite all its live entries.
    pub(super) fn next(&mut self, rng: &mut impl Rng, groups: u32) -> (Vec<WalRecord>, Option<u32>) {
        let group = rng.random_range(0..groups);
        let of = self.state.entry(group).or_default().clone();
        let purged = of
            .purge
            .as_ref()
            .map_or(0, |p| u64::from_le_bytes(*p.first_chunk().unwrap()) + 1);
        let end = of.entries.last_key_value().map_or(purged, |(i, _)| i + 1);
        let first = of.entries.first_key_value().map_or(end, |(i, _)| *i);
        let word = |n: u64| n.to_le_bytes().to_vec();
        let mut rewrite = None;
        let roll = rng.random_range(0..100);
        let records = match roll {
            _ if of.replica_id.is_none() => vec![Self::record(group, RecordKind::ReplicaCreated, word(1))],
            0..=54 => {
                let n = rng.random_range(1..5);
                let entries = (end..end + n).map(|i| {
                    let len = if rng.random_bool(0.05) {
                        1500
                    } else {
                        rng.random_range(0..150)
                    };
                    let fill: u8 = rng.random();
                    Self::record(group, RecordKind::Entry, [word(i), vec![fill; len]].concat())
                });
                entries.collect()
            }
            55..=64 => vec![Self::record(group, RecordKind::Vote, word(rng.random()))],
            65..=69 if end > first => vec![Self::record(
                group,
                RecordKind::Truncate,
                word(rng.random_range(first..end)),
            )],
            70..=84 if end > first => {
                vec![Self::record(
                    group,
                    RecordKind::Purge,
                    word(rng.random_range(first..end)),
                )]
            }
            85..=86 => vec![Self::record(group, RecordKind::Purge, word(end + 10))],
            87..=94 => {
                rewrite = Some(group);
                of.entries
                    .values()
                    .map(|payload| Self::record(group, RecordKind::Entry, payload.clone()))
                    .collect()
            }
            95 => {
                self.replicas_created += 1;
                vec![Self::record(
                    group,
                    RecordKind::ReplicaCreated,
                    word(1000 + self.replicas_created * 7 + rng.random_range(0..7u64)),
                )]
            }
            _ => vec![Self::record(group, RecordKind::Commit, word(rng.random()))],
        };
        records.iter().for_each(|record| apply_record(&mut self.state, record));
        (records, rewrite)
    }
}
