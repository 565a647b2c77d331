//! Streams a snapshot and its cold records to a peer, in compressed chunks, under the node's rate limit.
//!
//! The sender first queries how much the peer already has, so an interrupted transfer resumes. The rate limit counts
//! the bytes that the peer writes, because it also protects the peer's disk.
//!
//! If the file refers to block trees, the peer then requests the blocks that it lacks. They are read from the view that
//! the snapshot pins, so this replica may merge meanwhile.

use super::ReplicaClient;
use crate::{
    codec::raft_proto,
    group::Group,
    metrics,
    state::{
        machine::StoredSnapshot,
        store::{SnapshotData, WriteReason},
    },
    storage::{
        compression::compress,
        log_store::divergence::DIVERGED_CODE,
        run_blocking,
        snapshot::{VerifiedSnapshot, time_allowance},
    },
    transport::peers::{CallError, TrafficClass},
    types::{ReplicaNode, SnapshotMeta, Vote},
};
use block_tree::{
    View,
    sync::{self, BlockSender, REQUEST_WINDOW},
};
use bytes::Bytes;
use futures_util::future::{Either, select};
use proto::raft::v1::{self as pb, raft_client::RaftClient, snapshot_chunk::Part, tree_snapshot_response::Body};
use std::{io, pin::pin, sync::Arc, time::Duration};
use tokio::{sync::mpsc, time::timeout};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Status, transport::Channel};

/// A generous ratio of a snapshot's contents to its file, for the time that the peer needs to load it.
const EXPANSION: u64 = 8;

/// A message, and the size of its data before compression.
struct OutgoingChunk {
    message: pb::SnapshotChunk,
    plain_len: usize,
    sent_len: usize,
}

impl OutgoingChunk {
    /// `part` builds the message from the data as it is sent, and the checksum.
    fn new(plain: Bytes, may_compress: bool, part: impl FnOnce(Bytes, u32) -> Part) -> OutgoingChunk {
        let (plain_len, crc32c) = (plain.len(), crc32c::crc32c(&plain));
        let frame = may_compress.then(|| compress(&plain)).flatten();
        let (zstd, data) = (frame.is_some(), frame.unwrap_or(plain));
        OutgoingChunk {
            plain_len,
            sent_len: data.len(),
            message: pb::SnapshotChunk {
                part: Some(part(data, crc32c)),
                zstd,
            },
        }
    }
}

impl Group {
    /// Sends a snapshot to a damaged replica that has asked for one. Any replica can, as it has only committed entries.
    pub(crate) async fn send_requested_snapshot(&self, request: &pb::SnapshotRequest) -> Result<(), CallError> {
        let refused = |reason: &str| CallError::Refused(reason.into());
        let node = self
            .node_of(request.from)
            .ok_or_else(|| refused("the caller is not a member"))?;
        if self.is_stalled() || *self.replica.applied.borrow() < request.min_index {
            return Err(refused("this replica is stalled, or behind the caller"));
        }
        // Two transfers would supersede each other.
        if self.log.last_purged().is_some_and(|id| id.index > request.last_index) {
            return Err(refused(
                "the caller lacks purged entries, and gets the leader's snapshot",
            ));
        }
        let mut snapshot = self.replica.current_snapshot().await.map_err(read_error)?;
        let last = snapshot.as_ref().and_then(|snapshot| snapshot.meta.last_log_id);
        if last.is_none_or(|id| id.index < request.min_index) {
            self.persist(WriteReason::Snapshot).await.map_err(read_error)?;
            snapshot = self.replica.current_snapshot().await.map_err(read_error)?;
        }
        let snapshot = snapshot.ok_or_else(|| refused("this replica has no snapshot"))?;
        let client = self
            .network
            .client(request.from, &ReplicaNode(node.0), TrafficClass::Snapshot);
        client.transfer(None, &snapshot.meta, snapshot.snapshot).await.map(drop)
    }
}

impl ReplicaClient {
    /// Sends the leader's snapshot, and returns the peer's vote.
    pub(super) async fn send_snapshot(
        &self,
        vote: Vote,
        meta: &SnapshotMeta,
        snapshot: StoredSnapshot,
    ) -> Result<Vote, CallError> {
        let reply = self.transfer(Some(vote), meta, snapshot).await?;
        raft_proto::vote_from(reply.vote).map_err(|error| CallError::Refused(error.to_string()))
    }

    /// Sends the part of a snapshot that the peer lacks, and waits until it is installed.
    async fn transfer(
        &self,
        vote: Option<Vote>,
        meta: &SnapshotMeta,
        snapshot: StoredSnapshot,
    ) -> Result<pb::SnapshotReply, CallError> {
        let snapshot = snapshot.ok_or_else(|| CallError::Refused("this replica's snapshot is corrupt".into()))?;
        self.wake_group();
        let mut client = RaftClient::new(self.peers.channel(self.node, TrafficClass::Snapshot)?);
        let head = self.snapshot_head(vote, meta, &snapshot);
        let progress = self.query_progress(&mut client, &head).await?;
        // A retry would start again while the peer is still verifying and loading the snapshot.
        let load_bytes = (head.size + head.tree_bytes) * EXPANSION + head.cold_bytes + progress.block_bytes;
        let install_timeout = self.peers.options().snapshot_timeout + time_allowance(load_bytes);
        let (chunks, stream) = mpsc::channel(1);
        let (wanted, requests) = mpsc::channel(REQUEST_WINDOW);
        let snapshot = &snapshot;
        let answer = pin!(async move {
            let stream = ReceiverStream::new(stream);
            match snapshot.trees {
                Some(_) => call_tree_snapshot(client, stream, wanted).await,
                None => client.snapshot(stream).await.map(tonic::Response::into_inner),
            }
        });
        let streamed = pin!(async move {
            self.stream_chunks(head, &snapshot.file, progress, &chunks).await?;
            match snapshot.trees.clone() {
                Some(trees) => self.serve_blocks(trees, requests, &chunks, install_timeout).await,
                None => Ok(()),
            }
        });
        let reply = match select(answer, streamed).await {
            Either::Left((reply, _)) => reply,
            Either::Right((streamed, answer)) => {
                streamed?;
                let reply = timeout(install_timeout, answer).await;
                reply.map_err(|_| CallError::Timeout(install_timeout))?
            }
        };
        if reply
            .as_ref()
            .is_err_and(|status| status.code() == tonic::Code::DataLoss)
        {
            snapshot.file.mark_suspect();
        }
        reply.map_err(status_error)
    }

    fn snapshot_head(&self, vote: Option<Vote>, meta: &SnapshotMeta, snapshot: &SnapshotData) -> pb::SnapshotHead {
        let roots = snapshot.trees.as_ref().map(sync::roots).unwrap_or_default();
        let tree_bytes = match self.replica.upgrade() {
            Some(replica) if !roots.is_empty() => replica.store.blocks.stats().live_bytes,
            _ => 0,
        };
        pb::SnapshotHead {
            group: self.group,
            to: self.target,
            vote: vote.as_ref().map(raft_proto::vote_to),
            meta: Some(raft_proto::snapshot_meta_to(meta, &snapshot.file.cold)),
            size: snapshot.file.size,
            crc32c: snapshot.file.crc32c,
            cold_bytes: self.cold.bytes(),
            tree_bytes,
            roots: roots.iter().map(raft_proto::tree_block_to).collect(),
        }
    }

    async fn query_progress(
        &self,
        client: &mut RaftClient<Channel>,
        head: &pb::SnapshotHead,
    ) -> Result<pb::SnapshotProgress, CallError> {
        let stall_timeout = self.peers.options().snapshot_timeout;
        let progress = timeout(stall_timeout, client.snapshot_have(head.clone())).await;
        let progress = progress
            .map_err(|_| CallError::Timeout(stall_timeout))?
            .map_err(status_error)?
            .into_inner();
        let received = progress.received + progress.block_bytes;
        if received > 0 {
            metrics::snapshot_resumed();
            tracing::info!(
                group = self.group,
                received,
                of = head.size + head.tree_bytes,
                "resuming a snapshot transfer"
            );
        }
        Ok(progress)
    }

    /// Sends the blocks that the peer requests, until the call ends.
    async fn serve_blocks(
        &self,
        trees: View,
        mut requests: mpsc::Receiver<pb::TreeBlock>,
        chunks: &mpsc::Sender<pb::SnapshotChunk>,
        idle_timeout: Duration,
    ) -> Result<(), CallError> {
        let len = self.peers.options().snapshot_chunk_bytes;
        let mut sender = BlockSender::new(trees);
        loop {
            if sender.is_idle() {
                match timeout(idle_timeout, requests.recv()).await {
                    Ok(Some(block)) => queue_request(&mut sender, block)?,
                    Ok(None) => return Ok(()),
                    Err(_) => return Err(CallError::Timeout(idle_timeout)),
                }
            }
            while let Ok(block) = requests.try_recv() {
                queue_request(&mut sender, block)?;
            }
            let read = run_blocking(move || Ok((sender.next_chunk(len)?, sender)));
            let (data, returned) = read.await.map_err(|error| self.block_read_error(error))?;
            sender = returned;
            // Blocks are already compressed.
            let chunk = OutgoingChunk::new(data, false, |data, crc32c| {
                Part::Blocks(pb::BlockChunk { data, crc32c })
            });
            self.send_chunk(chunks, chunk).await?;
        }
    }

    fn block_read_error(&self, error: io::Error) -> CallError {
        if let Some(replica) = self.replica.upgrade() {
            replica.report_damage(&error);
        }
        read_error(error)
    }

    /// Streams the missing cold records and then the snapshot file, under the rate limit shared by all transfers.
    async fn stream_chunks(
        &self,
        head: pb::SnapshotHead,
        stored: &Arc<VerifiedSnapshot>,
        progress: pb::SnapshotProgress,
        chunks: &mpsc::Sender<pb::SnapshotChunk>,
    ) -> Result<(), CallError> {
        let len = self.peers.options().snapshot_chunk_bytes;
        self.send_chunk(chunks, OutgoingChunk::new(Bytes::new(), false, |_, _| Part::Head(head)))
            .await?;
        for number in progress.cold..stored.cold.count {
            let store = self.cold.clone();
            let split = run_blocking(move || Ok(cold_chunks(number, &store.read_encoded(number)?, len)));
            for chunk in split.await.map_err(read_error)? {
                self.send_chunk(chunks, chunk).await?;
            }
        }
        for at in (progress.received..stored.size).step_by(len) {
            let file = stored.clone();
            let read = run_blocking(move || {
                let data = file.read_chunk(at, len).inspect_err(|_| file.mark_suspect())?;
                Ok(OutgoingChunk::new(data, true, |data, crc32c| {
                    Part::State(pb::StateChunk { at, data, crc32c })
                }))
            });
            self.send_chunk(chunks, read.await.map_err(read_error)?).await?;
        }
        Ok(())
    }

    async fn send_chunk(
        &self,
        chunks: &mpsc::Sender<pb::SnapshotChunk>,
        chunk: OutgoingChunk,
    ) -> Result<(), CallError> {
        self.peers.snapshot_limiter.acquire(chunk.plain_len).await;
        metrics::snapshot_sent(chunk.sent_len);
        let sent = chunks
            .send_timeout(chunk.message, self.peers.options().snapshot_timeout)
            .await;
        sent.map_err(|_| CallError::Unreachable("the peer stopped receiving the snapshot".into()))
    }
}

/// Passes the peer's block requests to `wanted`, until the peer has installed the snapshot.
async fn call_tree_snapshot(
    mut client: RaftClient<Channel>,
    chunks: ReceiverStream<pb::SnapshotChunk>,
    wanted: mpsc::Sender<pb::TreeBlock>,
) -> Result<pb::SnapshotReply, Status> {
    let mut responses = client.tree_snapshot(chunks).await?.into_inner();
    loop {
        let requests = match responses.message().await?.and_then(|response| response.body) {
            Some(Body::Wanted(requests)) => requests,
            Some(Body::Installed(reply)) => return Ok(reply),
            None => return Err(Status::unavailable("the peer ended the transfer without a result")),
        };
        for block in requests.blocks {
            let queued = wanted.try_send(block);
            queued.map_err(|_| Status::out_of_range("the peer requested too many blocks at once"))?;
        }
    }
}

fn queue_request(sender: &mut BlockSender, block: pb::TreeBlock) -> Result<(), CallError> {
    let queued = raft_proto::tree_block_from(block).and_then(|block| sender.request(block));
    queued.map_err(|error| CallError::Refused(format!("invalid block request: {error}")))
}

fn cold_chunks(number: u64, record: &Bytes, len: usize) -> Vec<OutgoingChunk> {
    let chunk = |from: usize| {
        let (size, at) = (record.len() as u64, from as u64);
        let part = |data, crc32c| {
            Part::Cold(pb::ColdChunk {
                number,
                size,
                at,
                data,
                crc32c,
            })
        };
        OutgoingChunk::new(record.slice(from..record.len().min(from + len)), true, part)
    };
    (0..record.len()).step_by(len).map(chunk).collect()
}

fn read_error(error: io::Error) -> CallError {
    CallError::Refused(format!("reading the snapshot: {error}"))
}

fn status_error(status: Status) -> CallError {
    if status.message().starts_with(DIVERGED_CODE) {
        metrics::diverged_replica();
    }
    CallError::Unreachable(format!("{}: {}", status.code(), status.message()))
}
