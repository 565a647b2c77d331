//! Requests the blocks of an inbound snapshot that this replica lacks. `block_tree::sync` decides which those are.

use super::snapshot_stream::{SnapshotStream, disk_error};
use crate::{
    codec::raft_proto,
    group::Group,
    metrics,
    storage::{
        run_blocking,
        snapshot::incoming::{MAX_CHUNK_LEN, SnapshotId, blocks::IncomingBlocks},
    },
};
use block_tree::sync::TreeBlock;
use bytes::Bytes;
use proto::raft::v1::{self as pb, snapshot_chunk::Part, tree_snapshot_response::Body};
use std::io;
use tokio::sync::mpsc;
use tonic::Status;

/// Keeps a message within gRPC's default limit, even with the longest keys.
const REQUESTS_PER_MESSAGE: usize = 15;

pub(super) type TreeResponses = mpsc::Sender<Result<pb::TreeSnapshotResponse, Status>>;

/// Returns once every block below `roots` is in the replica's store or in the spool.
pub(super) async fn download(
    group: &Group,
    id: SnapshotId,
    roots: Vec<pb::TreeBlock>,
    stream: &mut SnapshotStream,
    responses: &TreeResponses,
) -> Result<IncomingBlocks, Status> {
    let roots: io::Result<Vec<_>> = roots.into_iter().map(raft_proto::tree_block_from).collect();
    let roots = roots.map_err(|error| Status::invalid_argument(format!("invalid tree root: {error}")))?;
    let dir = group.snapshots.clone();
    let store = Some(group.replica.store.blocks.clone());
    let store = store.filter(|store| !store.has_suspect_packs() && !group.is_stalled());
    let reserved_bytes = group.low_water_bytes;
    let opened = run_blocking(move || IncomingBlocks::open(dir, id, store, roots, reserved_bytes));
    let mut blocks = opened.await.map_err(|error| disk_error(&error))?;
    let mut chunk = Bytes::new();
    loop {
        let advanced = run_blocking(move || Ok((blocks.advance(&chunk)?, blocks)));
        let (wanted, returned) = advanced.await.map_err(|error| block_error(group, &error))?;
        blocks = returned;
        if blocks.is_complete() {
            return Ok(blocks);
        }
        request(&wanted, responses).await?;
        chunk = next_chunk(stream).await?;
    }
}

async fn request(wanted: &[TreeBlock], responses: &TreeResponses) -> Result<(), Status> {
    for batch in wanted.chunks(REQUESTS_PER_MESSAGE) {
        let blocks = batch.iter().map(raft_proto::tree_block_to).collect();
        let body = Some(Body::Wanted(pb::BlockRequests { blocks }));
        let sent = responses.send(Ok(pb::TreeSnapshotResponse { body })).await;
        sent.map_err(|_| Status::cancelled("the snapshot's sender has disconnected"))?;
    }
    Ok(())
}

async fn next_chunk(stream: &mut SnapshotStream) -> Result<Bytes, Status> {
    let Some(Part::Blocks(chunk)) = stream.next().await?.part else {
        return Err(Status::invalid_argument("expected a chunk of blocks"));
    };
    metrics::snapshot_received(chunk.data.len());
    #[cfg(feature = "sim")]
    crate::testing::count_snapshot_chunk();
    #[cfg(feature = "sim")]
    crate::testing::count_store_event(crate::testing::StoreEvent::BlockChunk);
    if chunk.data.len() > MAX_CHUNK_LEN {
        return Err(Status::out_of_range("a chunk of blocks is too long"));
    }
    if crc32c::crc32c(&chunk.data) != chunk.crc32c {
        return Err(Status::data_loss("a chunk of blocks fails its checksum"));
    }
    Ok(chunk.data)
}

/// Distinguishes a wrong block of the sender from damage to this replica's own trees.
fn block_error(group: &Group, error: &io::Error) -> Status {
    match error.kind() {
        io::ErrorKind::InvalidInput => Status::data_loss(error.to_string()),
        io::ErrorKind::InvalidData => {
            group.replica.report_damage(error);
            disk_error(error)
        }
        _ => disk_error(error),
    }
}
