//! Replays the log's conditional record commits on a state that has lost some records.
//!
//! The log does not say whether a commit succeeded, so a condition on a lost record is assumed to hold. A version is the
//! number of commits so far. After one wrong assumption, all later versions would thus differ from the cluster's, and
//! every commit that names one would fail. The replay therefore learns that offset from the conditions themselves: a
//! condition never names a newer version than its record had.

use super::checkpoint::LostRange;
use crate::{
    state::{
        ReplicatedState,
        records::{self, PendingQuery},
    },
    types::Payload,
};
use auction::Id;
use block_tree::join_key;
use marketplace::record::{RecordCommit, RecordQuery, Selection};
use std::{collections::BTreeMap, io};

/// A commit and the two jobs that it may schedule.
const MAX_REVISIONS_PER_COMMIT: i64 = 3;

/// The cluster's version of a record minus the replay's.
#[derive(Clone, Copy, Default)]
struct VersionOffset {
    min: i64,
    likely: i64,
    max: i64,
    /// Whether a condition has shown it. Otherwise it follows the offset before it.
    is_observed: bool,
}

/// What a replay has lost, and what it knows about the versions since.
pub(super) struct LostConditions {
    pub(super) ranges: Vec<LostRange>,
    /// By the first version to which each applies. Before the first, the versions are exact.
    offsets: BTreeMap<u64, VersionOffset>,
}

impl LostConditions {
    pub(super) fn new(ranges: Vec<LostRange>) -> LostConditions {
        let offsets = BTreeMap::new();
        LostConditions { ranges, offsets }
    }

    /// Applies a payload as the cluster most likely did. Blocks.
    pub(super) fn apply(&mut self, state: &mut ReplicatedState, payload: &Payload) -> io::Result<()> {
        for part in payload.parts() {
            let Payload::Records(commit) = part else {
                records::apply_blocking(state, part)?;
                continue;
            };
            if self.has_succeeded(state, commit)? {
                let mut commit = commit.clone();
                commit.writes.iter_mut().for_each(|write| write.if_version = None);
                records::apply_blocking(state, &Payload::Records(commit))?;
            }
        }
        Ok(())
    }

    fn has_succeeded(&mut self, state: &ReplicatedState, commit: &RecordCommit) -> io::Result<bool> {
        let mut is_assumed = false;
        let mut observed = Vec::new();
        for write in &commit.writes {
            let Some(expected) = write.if_version else { continue };
            let (kind, partition) = write.target(&commit.partition);
            let key = join_key(&[kind, partition.as_str(), &write.name]);
            match version_of(state, kind, partition, &write.name)? {
                None if self.ranges.iter().any(|range| range.has_record(&key)) => is_assumed = true,
                None if expected == 0 => {}
                Some(version) if expected > 0 => {
                    let offset = expected.wrapping_sub(version) as i64;
                    if offset < self.offset_at(version).min || self.predates_offset_of(version, expected) {
                        return Ok(false);
                    }
                    observed.push((version, offset));
                }
                _ => return Ok(false),
            }
        }
        for (version, offset) in observed {
            is_assumed |= offset != self.offset_at(version).likely;
            self.learn(version, offset);
        }
        if is_assumed {
            let next_version = state.records.revision() + 1;
            let mut offset = self.offset_at(next_version);
            offset.min -= MAX_REVISIONS_PER_COMMIT;
            offset.max += MAX_REVISIONS_PER_COMMIT;
            offset.is_observed = false;
            self.offsets.insert(next_version, offset);
        }
        Ok(true)
    }

    fn offset_at(&self, version: u64) -> VersionOffset {
        let known = self.offsets.range(..=version).next_back();
        known.map(|(_, offset)| *offset).unwrap_or_default()
    }

    /// Whether the cluster wrote `expected` before the assumption that precedes the replay's `version`.
    fn predates_offset_of(&self, version: u64, expected: u64) -> bool {
        let start = self.offsets.range(..=version).next_back();
        start.is_some_and(|(start, _)| expected < start.saturating_add_signed(self.offset_at(start - 1).min))
    }

    fn learn(&mut self, version: u64, observed: i64) {
        let own = self.offsets.range_mut(..=version).next_back();
        // An offset above the maximum shows only that the replay has missed a write of that record.
        let Some((_, own)) = own.filter(|(_, own)| observed <= own.max) else {
            return;
        };
        if observed == own.likely {
            own.max = observed;
        }
        own.min = observed;
        own.likely = observed;
        own.is_observed = true;
        let mut min = observed;
        let later = self.offsets.range_mut(version + 1..);
        for (_, later) in later.take_while(|(_, later)| !later.is_observed) {
            min -= MAX_REVISIONS_PER_COMMIT;
            later.min = later.min.max(min);
            later.likely = observed;
        }
    }
}

fn version_of(state: &ReplicatedState, kind: &str, partition: Id, name: &str) -> io::Result<Option<u64>> {
    let query = RecordQuery {
        kind: kind.into(),
        partition,
        select: Selection::Name(name.into()),
    };
    let reply = PendingQuery::begin(state, query).finish()?;
    Ok(reply.records.first().map(|record| record.version))
}

#[cfg(test)]
mod tests {
    use super::*;
    use auction::RejectionLimits;
    use marketplace::record::{Change, RecordWrite};

    const KIND: &str = "order";
    const LOST: &str = "lost";

    fn partition() -> Id {
        Id::parse("seller").unwrap()
    }

    /// A cluster's state, and a replay of its log that lacks the record `LOST`.
    struct Histories {
        cluster: ReplicatedState,
        replay: ReplicatedState,
        conditions: LostConditions,
        commits: u32,
    }

    impl Histories {
        fn new() -> Histories {
            let mut histories = Histories {
                cluster: ReplicatedState::new(RejectionLimits::default()),
                replay: ReplicatedState::new(RejectionLimits::default()),
                conditions: LostConditions::new(Vec::new()),
                commits: 0,
            };
            for name in [LOST, "x", "y"] {
                histories.put(name, None);
            }
            let mut kept: Vec<_> = histories.cluster.records.iter().cloned().collect();
            kept.retain(|record| record.name != LOST);
            histories.replay.records = marketplace::record::RecordTable::from_snapshot(3, kept);
            histories.conditions.ranges.push(LostRange {
                table: "records",
                after: None,
                last: Some(join_key(&[KIND, "seller", LOST]).into()),
                count: 1,
            });
            histories
        }

        fn version(&self, name: &str) -> Option<u64> {
            version_of(&self.cluster, KIND, partition(), name).unwrap()
        }

        fn put(&mut self, name: &str, if_version: Option<u64>) {
            self.commits += 1;
            let write = RecordWrite {
                kind: KIND.into(),
                name: name.into(),
                if_version,
                change: Change::Put(self.commits.to_le_bytes().into()),
            };
            let payload = Payload::Records(RecordCommit {
                partition: partition(),
                writes: vec![write],
            });
            self.cluster.apply(&payload);
            self.conditions.apply(&mut self.replay, &payload).unwrap();
        }

        fn assert_same(&self, name: &str) {
            let value = |state: &ReplicatedState| state.records.get(KIND, &partition(), name).unwrap().value.clone();
            assert_eq!(
                value(&self.replay),
                value(&self.cluster),
                "{name}, commit {}",
                self.commits
            );
        }

        /// Each update is followed by one that has lost the race.
        fn assert_follows_the_cluster(&mut self) {
            for name in ["x", "y", "y", "x", "x", "x", "y"] {
                let read = self.version(name);
                for _ in 0..2 {
                    self.put(name, read);
                    self.assert_same(name);
                }
            }
        }
    }

    #[test]
    fn a_write_of_a_lost_record_brings_it_back_and_costs_no_other_write() {
        let mut histories = Histories::new();
        histories.put(LOST, histories.version(LOST));
        histories.assert_same(LOST);
        histories.assert_follows_the_cluster();
        assert_eq!(
            histories.replay.records.revision(),
            histories.cluster.records.revision()
        );
    }

    #[test]
    fn a_commit_that_had_failed_on_a_lost_record_costs_no_other_write() {
        let mut histories = Histories::new();
        histories.put(LOST, Some(0));
        assert!(histories.replay.records.revision() > histories.cluster.records.revision());
        histories.assert_follows_the_cluster();
    }

    #[test]
    fn a_commit_that_the_replay_has_missed_costs_no_other_write() {
        let mut histories = Histories::new();
        histories.cluster.records.apply(&RecordCommit {
            partition: partition(),
            writes: Vec::new(),
        });
        for name in ["x", "y", "x", "y", "x", "y"] {
            histories.put(name, histories.version(name));
            histories.assert_same(name);
        }
        histories.assert_follows_the_cluster();
    }
}
