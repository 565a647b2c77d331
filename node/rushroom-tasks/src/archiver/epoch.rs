//! Chooses the epoch in which a replica is archived, and rewinds the archive when the shard was restored.

use super::pass::PassError;
use archive::{Archive, ArchiveError, ShardEpoch};
use placement::ShardId;
use raft_store::Host;

/// The epoch of the shard's local replica, if there is one. A pass must restart when it changes.
pub(super) fn of_replica(host: &Host, shard: ShardId) -> Option<ShardEpoch> {
    let (epoch, _) = host.archive_position(shard)?;
    Some(ShardEpoch {
        shard: shard.0,
        shard_count: host.map().borrow().shards,
        epoch,
    })
}

/// Returns the handle to write with, or `None` if the archive holds a later history than the replica.
pub(super) async fn open_writer(archive: &Archive, replica: ShardEpoch) -> Result<Option<Archive>, ArchiveError> {
    let ShardEpoch { shard, epoch, .. } = replica;
    let stored = archive.epoch(shard).await?;
    if stored < epoch {
        archive.rewind(replica).await?;
        tracing::info!(
            shard,
            epoch,
            "rebuilding the search index and history of a restored shard"
        );
    }
    Ok((stored <= epoch).then(|| archive.writer(epoch)))
}

pub(super) fn outdated_error(replica: ShardEpoch) -> PassError {
    PassError::Failed(ArchiveError::Unavailable(format!(
        "it holds a later restore of shard {} than this replica's epoch {}: if this lasts, check the clock and \
         restore again, or use an empty archive",
        replica.shard, replica.epoch
    )))
}
