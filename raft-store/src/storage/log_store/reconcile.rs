//! Brings a recovered log in line with its replica's snapshot.
//!
//! The snapshot is a separate file, so a crash can leave it ahead of the WAL. It holds only committed entries, so it takes
//! precedence. As in Raft's `InstallSnapshot` (paper, figure 13), a log that lacks the snapshot's last entry is discarded.

use super::{LogStore, SkippedWrite, mutant_skips};
use crate::{
    storage::wal::{RecordKind, payload},
    types::{LogId, Vote},
};
use std::io;

impl LogStore {
    /// Discards the log unless it continues from `snapshot`, and raises the vote to the leader of the last entry.
    /// Must run before the group starts.
    pub(crate) async fn reconcile(&self, snapshot: Option<LogId>) -> io::Result<()> {
        let mut records = Vec::new();
        {
            let mut memory = self.memory.lock();
            let in_log = |id: &LogId| memory.get(id.index).is_some_and(|cached| cached.entry.log_id == *id);
            let missing = snapshot.filter(|id| Some(*id) > memory.purged && !in_log(id));
            if let Some(id) = missing {
                tracing::info!(
                    shard = self.group,
                    snapshot = id.index,
                    "the log does not contain the snapshot's last entry; continuing from the snapshot"
                );
                // Truncate first: after a purge alone, stale entries would appear to follow the snapshot.
                memory.truncate(id.index + 1);
                records.push(self.record(RecordKind::Truncate, payload::write_truncate(id.index + 1)));
                memory.purge(id);
                records.push(self.record(RecordKind::Purge, payload::write_log_id(&id)));
            }
            // `save_vote` defers a committed vote to the next append, and a snapshot can arrive without one.
            // Term 0 is the bootstrap entry, which no leader wrote.
            let leader = memory.last_log_id().map(|id| id.leader_id);
            let unknown = leader.filter(|id| id.term > 0 && memory.vote.is_none_or(|vote| vote.leader_id < *id));
            // This repair would hide the mutant that persists no votes, so that mutant disables it too.
            if let Some(leader_id) = unknown.filter(|_| !mutant_skips(SkippedWrite::Vote)) {
                let vote = Vote {
                    leader_id,
                    committed: true,
                };
                memory.vote = Some(vote);
                records.push(self.record(RecordKind::Vote, payload::write_vote(&vote)));
            }
        }
        if records.is_empty() {
            return Ok(());
        }
        self.wal.write(records).await
    }
}
