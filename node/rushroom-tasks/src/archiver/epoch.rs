//! Chooses the epoch in which a replica is archived, and rewinds the archive when the shard was restored.

use super::pass::PassError;
use archive::{Archive, ArchiveError, ShardEpoch};
use placement::ShardId;
use raft_store::Host;

/// The cluster version from which every node can read a rewound archive.
const REWIND_VERSION: u32 = 8;

/// What a pass depends on. It must restart when this changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ReplicaEpoch {
    pub(super) feed: ShardEpoch,
    pub(super) can_rewind: bool,
}

impl ReplicaEpoch {
    /// `None` without a local replica.
    pub(super) fn of(host: &Host, shard: ShardId) -> Option<ReplicaEpoch> {
        let (epoch, _) = host.archive_position(shard)?;
        let map = host.map().borrow().clone();
        Some(ReplicaEpoch {
            feed: ShardEpoch {
                shard: shard.0,
                shard_count: map.shards,
                epoch,
            },
            can_rewind: map.cluster_version() >= REWIND_VERSION,
        })
    }

    /// Returns the handle to write with, or `None` if the archive holds a later history than the replica.
    pub(super) async fn open_writer(self, archive: &Archive) -> Result<Option<Archive>, ArchiveError> {
        let ShardEpoch { shard, epoch, .. } = self.feed;
        let stored = archive.epoch(shard).await?;
        if stored < epoch && self.can_rewind {
            archive.rewind(self.feed).await?;
            tracing::info!(
                shard,
                epoch,
                "rebuilding the search index and history of a restored shard"
            );
            return Ok(Some(archive.writer(epoch)));
        }
        Ok((stored <= epoch).then(|| archive.writer(stored)))
    }

    pub(super) fn outdated_error(self) -> PassError {
        PassError::Failed(ArchiveError::Unavailable(format!(
            "it holds a later restore of shard {} than this replica's epoch {}: if this lasts, check the clock and \
             restore again, or use an empty archive",
            self.feed.shard, self.feed.epoch
        )))
    }
}
