//! The chunks of one inbound snapshot transfer, and the statuses of its disk errors.
//!
//! A group's newest transfer wins. An older one, from a deposed leader or a half-open connection, is aborted at its next
//! chunk.

use crate::group::{Group, GroupRegistry};
use proto::raft::v1 as pb;
use std::{io, sync::Arc, time::Duration};
use tokio::time::timeout;
use tonic::{Status, Streaming};

/// Frees the files and blocks that a silent sender's transfer holds. It is long, because many transfers may share a low
/// rate limit.
const IDLE_TIMEOUT: Duration = Duration::from_secs(600);

/// The chunks that follow a transfer's header.
pub(super) struct SnapshotStream {
    groups: GroupRegistry,
    group: Arc<Group>,
    generation: u64,
    chunks: Streaming<pb::SnapshotChunk>,
}

impl SnapshotStream {
    pub(super) fn new(
        groups: GroupRegistry,
        group: Arc<Group>,
        generation: u64,
        chunks: Streaming<pb::SnapshotChunk>,
    ) -> SnapshotStream {
        SnapshotStream {
            groups,
            group,
            generation,
            chunks,
        }
    }

    pub(super) fn check_current(&self) -> Result<(), Status> {
        let transfers = &self.groups.snapshot_transfers;
        if !transfers.is_current(self.group.shard.0, self.generation) {
            return Err(Status::aborted("a newer snapshot transfer has superseded this one"));
        }
        Ok(())
    }

    /// Waits for a chunk that the transfer needs, so the end of the stream is an error.
    pub(super) async fn next(&mut self) -> Result<pb::SnapshotChunk, Status> {
        let message = timeout(IDLE_TIMEOUT, self.chunks.message());
        let chunk = match self.group.stopping.run_until_cancelled(message).await {
            None => return Err(Status::unavailable("the replica has stopped")),
            Some(Err(_)) => return Err(Status::deadline_exceeded("the snapshot's sender has stalled")),
            Some(Ok(message)) => message?,
        };
        self.check_current()?;
        self.group.quiescence.wake();
        chunk.ok_or_else(|| Status::out_of_range("the stream ended before the snapshot was complete"))
    }
}

pub(super) fn disk_error(error: &io::Error) -> Status {
    match error.kind() {
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => Status::resource_exhausted(error.to_string()),
        _ => Status::unavailable(format!("disk error: {error}")),
    }
}
