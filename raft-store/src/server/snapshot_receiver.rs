//! Receives a snapshot from the leader in chunks, verifies it and installs it. Transfers are resumable.
//!
//! The sender first queries how much is already here (`have`), and then sends the remainder. If the file refers to
//! block trees, `block_download` then requests their missing blocks.
//!
//! Cold records are not part of the snapshot, so the missing ones precede it in the same stream. A record counts once
//! it is complete, validated and written, and it survives a restart. Before installation, all records must be durable
//! and match the checksum in the snapshot.
//!
//! A snapshot that would leave less free space than the low-water mark is rejected up front, because the WAL needs that
//! space.
//!
//! A damaged replica can also request a snapshot from any peer (`host::repair`). That transfer has no vote.
//!
//! `snapshot::incoming` manages the file. The sender does the rate limiting.

use super::{
    block_download::{self, TreeResponses},
    snapshot_stream::{SnapshotStream, disk_error},
};
use crate::{
    codec::raft_proto,
    group::{Group, GroupRegistry},
    state::store::{SnapshotData, StoreWriter},
    storage::{
        compression::decompress,
        run_blocking,
        snapshot::{
            SnapshotFormat, VerifiedSnapshot,
            incoming::{ChunkError, IncomingSnapshot, MAX_CHUNK_LEN, SnapshotId, blocks::IncomingBlocks},
        },
    },
    transport::connector::PeerIdentity,
    types::{SnapshotMeta, Vote},
};
use block_tree::Transaction;
use bytes::Bytes;
use disk::{AnyDisk, Disk};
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

/// A transfer that the replica has accepted.
struct OpenTransfer {
    group: Arc<Group>,
    id: SnapshotId,
    generation: u64,
    file: IncomingSnapshot<AnyDisk>,
    spool_bytes: u64,
}

/// `None` for a snapshot that this replica has requested.
fn leader_vote(head: &pb::SnapshotHead) -> Result<Option<Vote>, Status> {
    let vote = head.vote.map(|vote| raft_proto::vote_from(Some(vote)));
    vote.transpose().map_err(|error| invalid(error.to_string()))
}

/// Checks the sender and the free space, supersedes earlier transfers, and opens the partial file for `head`.
async fn open(
    groups: &GroupRegistry,
    peer: Option<PeerIdentity>,
    head: &pb::SnapshotHead,
) -> Result<OpenTransfer, Status> {
    let group = groups.find(head.group, head.to)?;
    groups.authorize(peer, &group, head.vote.as_ref())?;
    group.quiescence.wake();
    let last = head.meta.as_ref().and_then(|meta| meta.last_log_id.as_ref());
    let last_id = last.and_then(|id| raft_proto::log_id_from(*id).ok());
    let needs_snapshot = group.is_stalled() || group.replica.damage.state().needs_snapshot;
    if let Some(vote) = leader_vote(head)? {
        let checked = group.check_snapshot(&vote, last_id).await;
        checked.map_err(|error| Status::failed_precondition(error.to_string()))?;
    } else if !needs_snapshot {
        return Err(Status::failed_precondition("this replica has not requested a snapshot"));
    }
    let id = SnapshotId {
        group: head.group,
        index: last.ok_or_else(|| invalid("the snapshot has no last log id"))?.index,
        size: head.size,
        crc32c: head.crc32c,
    };
    let cold_bytes = head.cold_bytes;
    // A lower bound. The download checks the space again as it learns which blocks differ.
    let blocks_missing = head
        .tree_bytes
        .saturating_sub(group.replica.store.blocks.stats().live_bytes);
    // Opening deletes the files of other transfers. Holding the writer ensures that none of them is being installed.
    let writer = group.replica.store.writer().await;
    let generation = groups.snapshot_transfers.begin(head.group);
    let opened = run_blocking(move || {
        let dir = &group.snapshots;
        let file = IncomingSnapshot::open(dir.disk.clone(), &dir.dir, id)?;
        drop(writer);
        let cold = &group.replica.cold;
        let replaces_cold = needs_snapshot && cold.is_damaged();
        if !replaces_cold {
            cold.adopt_uncommitted_tail()?;
        }
        let kept_cold_bytes = if replaces_cold { 0 } else { cold.bytes() };
        let spool_bytes = dir.spool_bytes(id.group);
        // A missing block is written to the spool, and then to a pack.
        let missing = (id.size - file.received())
            .saturating_add(cold_bytes.saturating_sub(kept_cold_bytes))
            .saturating_add(blocks_missing.saturating_sub(spool_bytes))
            .saturating_add(blocks_missing);
        dir.check_space_for_transfer(missing, group.low_water_bytes)?;
        if replaces_cold {
            group.replica.stall(&"its cold records are being replaced");
            cold.set_aside()?;
        }
        Ok(OpenTransfer {
            group,
            id,
            generation,
            file,
            spool_bytes,
        })
    });
    opened.await.map_err(|error| disk_error(&error))
}

/// Reports how much of the snapshot and its cold records is already here.
pub(super) async fn received(
    groups: &GroupRegistry,
    peer: Option<PeerIdentity>,
    head: &pb::SnapshotHead,
) -> Result<pb::SnapshotProgress, Status> {
    let transfer = open(groups, peer, head).await?;
    Ok(pb::SnapshotProgress {
        received: transfer.file.received(),
        cold: transfer.group.replica.cold.count(),
        block_bytes: transfer.spool_bytes,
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

/// Receives the missing cold records and the rest of the file, and verifies both.
async fn receive_file(
    group: &Group,
    head: &pb::SnapshotHead,
    mut incoming: IncomingSnapshot<AnyDisk>,
    stream: &mut SnapshotStream,
) -> Result<(SnapshotMeta, VerifiedSnapshot), Status> {
    let cold_count = head.meta.as_ref().map_or(0, |meta| meta.cold);
    let mut partial = PartialRecord::default();
    while incoming.received() < head.size || group.replica.cold.count() < cold_count {
        let chunk = stream.next().await?;
        let mut data_chunk = match chunk.part {
            Some(Part::State(data_chunk)) => data_chunk,
            // A record is assembled in memory, so it must be within the size that `open` has accepted.
            Some(Part::Cold(mut data_chunk)) if data_chunk.size <= head.cold_bytes => {
                unpack(&mut data_chunk.data, chunk.zstd)?;
                receive_cold_chunk(group, &mut partial, data_chunk).await?;
                continue;
            }
            Some(Part::Cold(_)) => return Err(invalid("a cold record is larger than the header declares")),
            Some(Part::Head(_) | Part::Blocks(_)) | None => return Err(invalid("expected a snapshot chunk")),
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
    Ok((meta, stored))
}

/// Writes the snapshot's trees to the replica's packs. A failure here only fails the transfer, whereas one during
/// openraft's installation stops the replica.
async fn prepare(
    group: &Group,
    writer: StoreWriter,
    meta: SnapshotMeta,
    file: VerifiedSnapshot,
    blocks: Option<IncomingBlocks>,
) -> Result<SnapshotData, Status> {
    let replica = group.replica.clone();
    let import = move |transaction: &mut Transaction| {
        let imported = blocks.map_or(Ok(()), |blocks| blocks.import(transaction));
        imported.inspect_err(|error| replica.report_damage(error))
    };
    let prepared = run_blocking(move || writer.prepare_install(meta, Arc::new(file), import)).await;
    prepared.map(SnapshotData::from).map_err(|error| disk_error(&error))
}

/// Installs a prepared snapshot. Returns this replica's vote, if the sender is a leader.
async fn finish(
    group: &Group,
    leader_vote: Option<Vote>,
    meta: SnapshotMeta,
    data: SnapshotData,
) -> Result<Option<Vote>, Status> {
    let mut own_vote = None;
    if let Some(vote) = leader_vote {
        let snapshot = openraft::storage::Snapshot {
            snapshot: Some(data.clone()),
            meta: meta.clone(),
        };
        let response = group.raft.install_full_snapshot(vote, snapshot).await;
        group.quiescence.reset_election_timer();
        // A stopping replica installs nothing. The files are kept for after the restart.
        own_vote = Some(response.map_err(|fatal| Status::unavailable(fatal.to_string()))?.vote);
    }
    // openraft takes only a leader's snapshot, and only of entries that it has not committed.
    if group.is_stalled() && data.is_prepared() && meta.last_log_id.is_some_and(|id| group.log.continues_from(id)) {
        let installed = group.replica.install(meta, data).await;
        installed.map_err(|error| disk_error(&error))?;
    }
    Ok(own_vote)
}

/// Receives what is missing and installs the snapshot. `responses` is the return stream of a `TreeSnapshot` call.
pub(super) async fn install(
    groups: &GroupRegistry,
    peer: Option<PeerIdentity>,
    chunks: Streaming<pb::SnapshotChunk>,
    responses: Option<&TreeResponses>,
) -> Result<pb::SnapshotReply, Status> {
    // Chunks received so far stay on disk, so the transfer resumes after a restart.
    let work = receive_and_install(groups, peer, chunks, responses);
    let done = groups.closed.run_until_cancelled(work).await;
    done.unwrap_or_else(|| Err(Status::unavailable("this node is stopping")))
}

async fn receive_and_install(
    groups: &GroupRegistry,
    peer: Option<PeerIdentity>,
    mut chunks: Streaming<pb::SnapshotChunk>,
    responses: Option<&TreeResponses>,
) -> Result<pb::SnapshotReply, Status> {
    let Some(Part::Head(head)) = chunks.message().await?.and_then(|chunk| chunk.part) else {
        return Err(invalid("the snapshot stream does not start with a header"));
    };
    let OpenTransfer {
        group,
        id,
        generation,
        file,
        ..
    } = open(groups, peer, &head).await?;
    let vote = leader_vote(&head)?;
    let mut stream = SnapshotStream::new(groups.clone(), group.clone(), generation, chunks);
    let (meta, file) = receive_file(&group, &head, file, &mut stream).await?;
    let blocks = if file.format == SnapshotFormat::Head {
        let responses = responses.ok_or_else(|| invalid("a snapshot with block trees needs the TreeSnapshot call"))?;
        Some(block_download::download(&group, id, head.roots, &mut stream, responses).await?)
    } else {
        None
    };
    let writer = group.replica.store.writer().await;
    stream.check_current()?;
    tracing::info!(group = id.group, bytes = file.size, "installing a snapshot");
    let path = file.path().to_owned();
    let data = prepare(&group, writer, meta.clone(), file, blocks).await?;
    let own_vote = finish(&group, vote, meta, data).await?;
    // A deposed leader's snapshot was not installed, and its successor can use the blocks.
    let is_caught_up = group.replica.state.read().applied >= id.index;
    let dir = group.snapshots.clone();
    let removed = run_blocking(move || {
        // The file no longer exists if it was installed by renaming.
        let _ = dir.disk.remove(&path);
        if is_caught_up {
            dir.remove_spool(id.group)
        } else {
            Ok(())
        }
    });
    if let Err(error) = removed.await {
        tracing::warn!(group = id.group, %error, "cannot delete the received blocks; the next scrub round will retry");
    }
    Ok(pb::SnapshotReply {
        vote: own_vote.as_ref().map(raft_proto::vote_to),
    })
}
