//! Receives a snapshot from the leader in chunks, verifies it and installs it. Transfers are resumable.
//!
//! The sender first queries how much is already here (`have`), and then sends the remainder. A group's newest transfer
//! wins. An older one, from a deposed leader or a half-open connection, is aborted at its next chunk.
//!
//! Cold records are not part of the snapshot, so the missing ones precede it in the same stream. A record counts once
//! it is complete, validated and written, and it survives a restart. Before installation, all records must be durable
//! and match the checksum in the snapshot.
//!
//! A snapshot that would leave less free space than the low-water mark is rejected up front, because the WAL needs that
//! space.
//!
//! `snapshot::incoming` manages the file. The sender does the rate limiting.

use crate::{
    codec::raft_proto,
    group::{Group, GroupRegistry},
    storage::{
        compression::decompress,
        disk::{AnyDisk, Disk},
        run_blocking,
        snapshot::{
            SnapshotData,
            incoming::{ChunkError, IncomingSnapshot, MAX_CHUNK_LEN, SnapshotId},
        },
    },
    transport::connector::PeerIdentity,
};
use bytes::Bytes;
use proto::raft::v1::{self as pb, snapshot_chunk::Part};
use std::{io, sync::Arc};
use tonic::{Status, Streaming};

fn invalid(message: impl Into<String>) -> Status {
    Status::invalid_argument(message)
}

fn chunk_error(error: ChunkError) -> Status {
    match error {
        ChunkError::WrongOffset { .. } | ChunkError::TooLong => Status::out_of_range(error.to_string()),
        ChunkError::ChunkCorrupt | ChunkError::FileCorrupt(_) => Status::data_loss(error.to_string()),
        ChunkError::Io(error) => disk_error(&error),
    }
}

fn disk_error(error: &io::Error) -> Status {
    match error.kind() {
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => Status::resource_exhausted(error.to_string()),
        _ => Status::unavailable(format!("disk error: {error}")),
    }
}

/// Checks the sender and the free space, and opens the partial file for the snapshot in `head`.
async fn open(
    groups: &GroupRegistry,
    peer: Option<PeerIdentity>,
    head: &pb::SnapshotHead,
) -> Result<(Arc<Group>, IncomingSnapshot<AnyDisk>), Status> {
    let group = groups.find(head.group, head.to)?;
    groups.authorize(peer, &group, head.vote.as_ref())?;
    group.quiescence.wake();
    let last = head.meta.as_ref().and_then(|meta| meta.last_log_id.as_ref());
    let vote = raft_proto::vote_from(head.vote).map_err(|error| invalid(error.to_string()))?;
    let last_id = last.and_then(|id| raft_proto::log_id_from(*id).ok());
    let checked = group.check_snapshot(&vote, last_id).await;
    checked.map_err(|error| Status::failed_precondition(error.to_string()))?;
    let id = SnapshotId {
        group: head.group,
        index: last.ok_or_else(|| invalid("the snapshot has no last log id"))?.index,
        size: head.size,
        crc32c: head.crc32c,
    };
    let (snapshot_dir, low_water_bytes) = (group.snapshots.clone(), group.low_water_bytes);
    let (cold, cold_bytes) = (group.replica.cold.clone(), head.cold_bytes);
    let opened = run_blocking(move || {
        cold.adopt_uncommitted_tail()?;
        let cold_missing = cold_bytes.saturating_sub(cold.bytes());
        let incoming = IncomingSnapshot::open(snapshot_dir.disk.clone(), &snapshot_dir.dir, id)?;
        let missing = (id.size - incoming.received()).saturating_add(cold_missing);
        // If the free space is unknown, proceed: a full disk fails the write.
        let free = snapshot_dir.disk.free_space(&snapshot_dir.dir).unwrap_or(u64::MAX);
        if missing > 0 && free < missing.saturating_add(low_water_bytes) {
            let message = format!("receiving {missing} more snapshot bytes would leave too little free disk space");
            return Err(io::Error::new(io::ErrorKind::StorageFull, message));
        }
        Ok(incoming)
    });
    let incoming = opened.await.map_err(|error| disk_error(&error))?;
    Ok((group, incoming))
}

/// Reports how much of the snapshot and its cold records is already here.
pub(super) async fn received(
    groups: &GroupRegistry,
    peer: Option<PeerIdentity>,
    head: &pb::SnapshotHead,
) -> Result<pb::SnapshotProgress, Status> {
    let (group, incoming) = open(groups, peer, head).await?;
    groups.snapshot_transfers.begin(head.group);
    Ok(pb::SnapshotProgress {
        received: incoming.received(),
        cold: group.replica.cold.count(),
        accepts_zstd: true,
    })
}

/// Counts a chunk's data, and decompresses it.
fn unpack(data: &mut Bytes, is_compressed: bool) -> Result<(), Status> {
    crate::metrics::snapshot_received(data.len());
    if is_compressed {
        *data = decompress(data, MAX_CHUNK_LEN).map_err(|error| Status::data_loss(error.to_string()))?;
    }
    Ok(())
}

/// A partly received cold record.
#[derive(Default)]
struct PartialRecord {
    number: u64,
    bytes: Vec<u8>,
}

/// Receives one chunk of a cold record, and stores the record once it is complete.
async fn receive_cold_chunk(
    group: &Group,
    partial: &mut PartialRecord,
    data_chunk: pb::ColdChunk,
) -> Result<(), Status> {
    if data_chunk.at == 0 {
        *partial = PartialRecord {
            number: data_chunk.number,
            bytes: Vec::new(),
        };
    }
    let received = partial.bytes.len() as u64;
    let fits = data_chunk.data.len() <= MAX_CHUNK_LEN && received + data_chunk.data.len() as u64 <= data_chunk.size;
    if data_chunk.number != partial.number || data_chunk.at != received || !fits {
        return Err(Status::out_of_range("a cold record chunk is out of sequence"));
    }
    if crc32c::crc32c(&data_chunk.data) != data_chunk.crc32c {
        return Err(Status::data_loss("a cold record chunk fails its checksum"));
    }
    partial.bytes.extend_from_slice(&data_chunk.data);
    if (partial.bytes.len() as u64) < data_chunk.size {
        return Ok(());
    }
    let (store, record, number) = (
        group.replica.cold.clone(),
        std::mem::take(&mut partial.bytes),
        data_chunk.number,
    );
    let written = run_blocking(move || store.append_received(number, &record)).await;
    written.map_err(|error| match error.kind() {
        io::ErrorKind::InvalidData => Status::data_loss(error.to_string()),
        _ => disk_error(&error),
    })
}

/// Receives the missing chunks and installs the snapshot.
pub(super) async fn install(
    groups: &GroupRegistry,
    peer: Option<PeerIdentity>,
    mut chunks: Streaming<pb::SnapshotChunk>,
) -> Result<pb::SnapshotReply, Status> {
    let Some(Part::Head(head)) = chunks.message().await?.and_then(|chunk| chunk.part) else {
        return Err(invalid("the snapshot stream does not start with a header"));
    };
    let (group, mut incoming) = open(groups, peer, &head).await?;
    let generation = groups.snapshot_transfers.begin(head.group);
    let vote = raft_proto::vote_from(head.vote).map_err(|bad| invalid(bad.to_string()))?;
    let mut partial = PartialRecord::default();
    while let Some(chunk) = chunks.message().await? {
        if !groups.snapshot_transfers.is_current(head.group, generation) {
            return Err(Status::aborted("a newer snapshot transfer has superseded this one"));
        }
        group.quiescence.wake();
        let mut data_chunk = match chunk.part {
            Some(Part::State(data_chunk)) => data_chunk,
            // A record is assembled in memory, so it must be within the size that `open` has accepted.
            Some(Part::Cold(mut data_chunk)) if data_chunk.size <= head.cold_bytes => {
                unpack(&mut data_chunk.data, chunk.zstd)?;
                receive_cold_chunk(&group, &mut partial, data_chunk).await?;
                continue;
            }
            Some(Part::Cold(_)) => return Err(invalid("a cold record is larger than the header declares")),
            Some(Part::Head(_)) | None => return Err(invalid("expected a snapshot chunk")),
        };
        unpack(&mut data_chunk.data, chunk.zstd)?;
        #[cfg(feature = "sim")]
        crate::testing::count_snapshot_chunk();
        let written = run_blocking(move || {
            Ok((
                incoming.append_chunk(data_chunk.at, data_chunk.crc32c, &data_chunk.data),
                incoming,
            ))
        })
        .await;
        let (written, back) = written.map_err(|error| disk_error(&error))?;
        written.map_err(chunk_error)?;
        incoming = back;
    }
    let finished = run_blocking(move || Ok(incoming.finish()))
        .await
        .map_err(|error| disk_error(&error))?;
    let (meta, stored) = finished.map_err(chunk_error)?;
    let (store, cold) = (group.replica.cold.clone(), stored.cold);
    let verified = run_blocking(move || store.verify_contains(&cold)).await;
    verified.map_err(|error| disk_error(&error))?;
    tracing::info!(group = head.group, bytes = stored.size, "installing a snapshot");
    let path = stored.path().to_owned();
    let snapshot = openraft::storage::Snapshot {
        meta,
        snapshot: SnapshotData(Arc::new(stored)),
    };
    let response = group.raft.install_full_snapshot(vote, snapshot).await;
    group.quiescence.reset_election_timer();
    // A stopping replica installs nothing. The file is kept for after the restart.
    let response = response.map_err(|fatal| Status::unavailable(fatal.to_string()))?;
    // An installed file has been renamed. Otherwise it is obsolete.
    let disk = group.snapshots.disk.clone();
    let _ = run_blocking(move || disk.remove(&path)).await;
    Ok(pb::SnapshotReply {
        vote: Some(raft_proto::vote_to(&response.vote)),
    })
}
