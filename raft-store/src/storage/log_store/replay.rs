//! Rebuilds the groups' logs from the WAL at startup.
//!
//! Most entries in the retained segments have been purged by a later record, so entries are decoded only at the end.

use super::RecoveredLog;
use crate::storage::wal::{PayloadError, RecordKind, payload};
use bytes::Bytes;
use std::collections::{BTreeMap, HashMap};

/// A live entry that this build cannot decode.
#[derive(Debug, thiserror::Error)]
#[error("the log of shard {group} is unreadable: {source}")]
pub(crate) struct UnreadableLog {
    group: u32,
    source: PayloadError,
}

/// Each group's log so far, with its encoded entries by index.
#[derive(Default)]
pub(crate) struct LogReplay(BTreeMap<u32, (RecoveredLog, BTreeMap<u64, Bytes>)>);

impl LogReplay {
    /// Replays one record. Records must arrive in WAL order.
    pub(crate) fn visit(&mut self, group: u32, kind: RecordKind, payload: Bytes) -> Result<(), PayloadError> {
        let (log, entries) = self.0.entry(group).or_default();
        match kind {
            RecordKind::Entry => drop(entries.insert(payload::read_log_id(&payload)?.index, payload)),
            RecordKind::Vote => log.vote = Some(payload::read_vote(&payload)?),
            RecordKind::Truncate => drop(entries.split_off(&payload::read_truncate(&payload)?)),
            RecordKind::Purge => {
                let id = payload::read_log_id(&payload)?;
                *entries = entries.split_off(&(id.index + 1));
                log.purged = Some(id);
            }
            RecordKind::Commit => log.committed = Some(payload::read_log_id(&payload)?),
            RecordKind::ReplicaCreated => {
                let created = payload::read_replica_id(&payload)?;
                // Reset only if the id changes: a format 1 checkpoint puts `ReplicaCreated` after the replica's other
                // records.
                if log.owner.is_some_and(|before| before != created) {
                    *log = RecoveredLog::default();
                    entries.clear();
                }
                log.owner = Some(created);
            }
            RecordKind::Corrupt => log.corruption = Some(String::from_utf8_lossy(&payload).into_owned()),
            RecordKind::Footer | RecordKind::TornTail | RecordKind::Tally => {}
        }
        Ok(())
    }

    pub(crate) fn finish(self) -> Result<HashMap<u32, RecoveredLog>, UnreadableLog> {
        let mut logs = HashMap::new();
        for (group, (mut log, entries)) in self.0 {
            for (index, encoded) in entries {
                let entry = payload::read_entry(encoded).map_err(|source| UnreadableLog { group, source })?;
                log.entries.insert(index, entry);
            }
            logs.insert(group, log);
        }
        Ok(logs)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_live_entries_are_decoded() {
        let log_id = [5_u64, 1, 1].map(u64::to_le_bytes).concat();
        for is_purged in [false, true] {
            let (mut replay, of_unknown_type) = (LogReplay::default(), [&log_id[..], &[99]].concat());
            replay.visit(1, RecordKind::Entry, of_unknown_type.into()).unwrap();
            if is_purged {
                replay.visit(1, RecordKind::Purge, log_id.clone().into()).unwrap();
            }
            assert_eq!(replay.finish().is_ok(), is_purged);
        }
    }
}
