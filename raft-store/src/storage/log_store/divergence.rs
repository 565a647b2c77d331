//! Detects a leader whose log contradicts an entry that this replica knows to be committed.
//!
//! Raft rules that out as long as a quorum remembers its writes, so openraft does not check it. It happens after an
//! operator has given up on the only intact copy of some writes, and that copy returns.

use super::{InMemoryLog, LogStore, RecoveredLog};
use crate::types::{LogId, Vote};

/// The prefix of every error about a contradicted entry.
pub(crate) const DIVERGED_CODE: &str = "[diverged]";

/// The leader's log and this replica's committed entries belong to different histories.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error(
    "{DIVERGED_CODE} the leader's log at index {index} contradicts this replica, which has committed up to {committed}"
)]
pub(crate) struct LogDiverged {
    pub(crate) index: u64,
    pub(crate) committed: u64,
}

impl RecoveredLog {
    /// The last entry that is known to be committed.
    pub(crate) fn last_committed(&self) -> Option<LogId> {
        self.committed.max(self.purged)
    }
}

impl LogStore {
    /// The last entry that is known to be committed.
    pub(crate) fn last_committed(&self) -> Option<LogId> {
        let memory = self.memory.lock();
        memory.committed.max(memory.purged)
    }

    /// Checks the ids of entries that the leader of `vote` has. A deposed leader may differ, and openraft rejects it.
    pub(crate) fn check_leader_entries(
        &self,
        vote: &Vote,
        mut ids: impl Iterator<Item = LogId>,
    ) -> Result<(), LogDiverged> {
        let memory = self.memory.lock();
        let is_deposed = memory.vote.is_some_and(|own| vote.leader_id < own.leader_id);
        let Some(committed) = memory.committed.max(memory.purged) else {
            return Ok(());
        };
        let own = |index| memory.get(index).map(|cached| cached.entry.log_id);
        match ids.find(|id| contradicts(*id, own(id.index), committed)) {
            Some(id) if !is_deposed && !mutant_overwrites() => Err(LogDiverged {
                index: id.index,
                committed: committed.index,
            }),
            _ => Ok(()),
        }
    }
}

impl InMemoryLog {
    /// Refuses to remove a committed entry, whatever has asked for it.
    pub(super) fn check_truncation(&self, from: u64) -> Result<(), LogDiverged> {
        match self.committed {
            Some(committed) if from <= committed.index && self.get(from).is_some() && !mutant_overwrites() => {
                Err(LogDiverged {
                    index: from,
                    committed: committed.index,
                })
            }
            _ => Ok(()),
        }
    }
}

/// Whether no log can hold both `id` and `committed`. `own` is the local entry at the index of `id`. Within one log, ids
/// are ordered like their indexes, which also exposes a conflict with an entry that is purged.
fn contradicts(id: LogId, own: Option<LogId>, committed: LogId) -> bool {
    let replaces_committed = id.index <= committed.index && own.is_some_and(|own| own != id);
    replaces_committed || id.cmp(&committed) != id.index.cmp(&committed.index)
}

pub(crate) fn mutant_overwrites() -> bool {
    #[cfg(feature = "sim")]
    return crate::testing::is_enabled(crate::testing::Mutant::CommittedEntryOverwritten);
    #[cfg(not(feature = "sim"))]
    false
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(term: u64, index: u64) -> LogId {
        let leader_id = Vote::new(term, 1).leader_id;
        LogId { leader_id, index }
    }

    #[test]
    fn only_uncommitted_entries_may_differ_from_the_leader() {
        let committed = id(5, 100);
        for (leaders, own, is_contradiction) in [
            (id(5, 100), Some(id(5, 100)), false),
            (id(3, 40), None, false),
            (id(6, 101), Some(id(5, 101)), false),
            (id(6, 100), Some(id(5, 100)), true),
            (id(3, 90), Some(id(4, 90)), true),
            (id(6, 40), None, true),
            (id(4, 300), None, true),
        ] {
            assert_eq!(contradicts(leaders, own, committed), is_contradiction, "{leaders}");
        }
    }
}
