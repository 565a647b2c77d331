//! Decides when a leader logs a backup fence (`state::backup_fence`).

use crate::{
    group::{BackupProgress, LogStore},
    state::backup_fence::{LOOKBACK_ENTRIES, PayloadId, fence_entry},
    types::Payload,
};
use placement::ShardId;
use std::sync::Arc;

/// Fences each of a replica's terms once, until its node has ruled out a rollback.
pub(in crate::group) struct BackupFencer {
    shard: ShardId,
    log: LogStore,
    progress: Arc<BackupProgress>,
    fenced_term: Option<u64>,
}

impl BackupFencer {
    pub(in crate::group) fn new(shard: ShardId, log: LogStore, progress: Arc<BackupProgress>) -> BackupFencer {
        BackupFencer {
            shard,
            log,
            progress,
            fenced_term: None,
        }
    }

    /// The entry that must precede the next proposal, if any.
    pub(super) fn before_proposal(&mut self, term: u64) -> Option<Payload> {
        if !self.progress.needs_fence() || self.shard == ShardId::META || self.fenced_term >= Some(term) {
            return None;
        }
        self.fenced_term = Some(term);
        let (_, last) = self.log.last_term_and_index();
        let tail = self.log.range(last.saturating_sub(LOOKBACK_ENTRIES).., usize::MAX);
        let previous = PayloadId::last_of(&tail);
        fence_entry(self.shard, previous.unwrap_or_default())
    }
}
