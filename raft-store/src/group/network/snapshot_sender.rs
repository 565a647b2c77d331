//! Streams a snapshot and its cold records to a peer, in compressed chunks, under the node's rate limit.
//!
//! The sender first queries how much the peer already has, so an interrupted transfer resumes. The rate limit counts
//! the bytes that the peer writes, because it also protects the peer's disk.

use super::ReplicaClient;
use crate::{
    codec::raft_proto,
    metrics,
    storage::{
        compression::compress,
        log_store::divergence::DIVERGED_CODE,
        run_blocking,
        snapshot::{VerifiedSnapshot, time_allowance},
    },
    transport::peers::{CallError, TrafficClass},
    types::{SnapshotMeta, Vote},
};
use bytes::Bytes;
use futures_util::future::{Either, select};
use proto::raft::v1::{self as pb, raft_client::RaftClient, snapshot_chunk::Part};
use std::sync::Arc;
use tokio::{sync::mpsc, time::timeout};
use tokio_stream::wrappers::ReceiverStream;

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

impl ReplicaClient {
    /// Sends the part of a snapshot that the peer lacks, and waits until it is installed.
    pub(super) async fn send_snapshot(
        &self,
        vote: Vote,
        meta: &SnapshotMeta,
        stored: Arc<VerifiedSnapshot>,
    ) -> Result<Vote, CallError> {
        self.wake_group();
        let stall_timeout = self.peers.options().snapshot_timeout;
        let mut client = RaftClient::new(self.peers.channel(self.node, TrafficClass::Snapshot)?);
        let head = pb::SnapshotHead {
            group: self.group,
            to: self.target,
            vote: Some(raft_proto::vote_to(&vote)),
            meta: Some(raft_proto::snapshot_meta_to(meta, &stored.cold)),
            size: stored.size,
            crc32c: stored.crc32c,
            cold_bytes: self.cold.bytes(),
        };
        let progress = timeout(stall_timeout, client.snapshot_have(head.clone())).await;
        let progress = progress
            .map_err(|_| CallError::Timeout(stall_timeout))?
            .map_err(status_error)?
            .into_inner();
        let received = progress.received;
        if received > 0 {
            metrics::snapshot_resumed();
            tracing::info!(
                group = self.group,
                received,
                of = stored.size,
                "resuming a snapshot transfer"
            );
        }
        let (chunks, stream) = mpsc::channel(1);
        let answer = std::pin::pin!(client.snapshot(ReceiverStream::new(stream)));
        let streamed = std::pin::pin!(self.stream_chunks(head, &stored, progress, chunks));
        let reply = match select(answer, streamed).await {
            Either::Left((reply, _)) => reply,
            Either::Right((streamed, answer)) => {
                streamed?;
                // A retry would start again while the peer is still verifying and loading the file.
                let install_timeout = stall_timeout + time_allowance(stored.size * EXPANSION + self.cold.bytes());
                let reply = timeout(install_timeout, answer).await;
                reply.map_err(|_| CallError::Timeout(install_timeout))?
            }
        };
        if reply
            .as_ref()
            .is_err_and(|status| status.code() == tonic::Code::DataLoss)
        {
            stored.mark_suspect();
        }
        let reply = reply.map_err(status_error)?.into_inner();
        raft_proto::vote_from(reply.vote).map_err(|error| CallError::Refused(error.to_string()))
    }

    /// Streams the missing cold records and then the snapshot file, under the rate limit shared by all transfers.
    async fn stream_chunks(
        &self,
        head: pb::SnapshotHead,
        stored: &Arc<VerifiedSnapshot>,
        progress: pb::SnapshotProgress,
        chunks: mpsc::Sender<pb::SnapshotChunk>,
    ) -> Result<(), CallError> {
        let (len, zstd) = (self.peers.options().snapshot_chunk_bytes, progress.accepts_zstd);
        self.send_chunk(
            &chunks,
            OutgoingChunk::new(Bytes::new(), false, |_, _| Part::Head(head)),
        )
        .await?;
        for number in progress.cold..stored.cold.count {
            let store = self.cold.clone();
            let split = run_blocking(move || Ok(cold_chunks(number, &store.read_encoded(number)?, len, zstd)));
            for chunk in split.await.map_err(read_error)? {
                self.send_chunk(&chunks, chunk).await?;
            }
        }
        for at in (progress.received..stored.size).step_by(len) {
            let file = stored.clone();
            let read = run_blocking(move || {
                let data = file.read_chunk(at, len).inspect_err(|_| file.mark_suspect())?;
                Ok(OutgoingChunk::new(data, zstd, |data, crc32c| {
                    Part::State(pb::StateChunk { at, data, crc32c })
                }))
            });
            self.send_chunk(&chunks, read.await.map_err(read_error)?).await?;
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

fn cold_chunks(number: u64, record: &Bytes, len: usize, zstd: bool) -> Vec<OutgoingChunk> {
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
        OutgoingChunk::new(record.slice(from..record.len().min(from + len)), zstd, part)
    };
    (0..record.len()).step_by(len).map(chunk).collect()
}

fn read_error(error: std::io::Error) -> CallError {
    CallError::Refused(format!("reading the snapshot: {error}"))
}

fn status_error(status: tonic::Status) -> CallError {
    if status.message().starts_with(DIVERGED_CODE) {
        metrics::diverged_replica();
    }
    CallError::Unreachable(format!("{}: {}", status.code(), status.message()))
}
