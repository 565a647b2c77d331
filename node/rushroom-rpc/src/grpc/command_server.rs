//! Serves a peer's command stream. `command_stream` is the client side.
//!
//! One task reads the stream and submits each command at once, which timestamps its arrival. The proposers put the
//! replies into the stream's outbox, and wake the task once per batch. Above the in-flight limit the task replies `Busy`
//! but keeps reading, because an unread command has no timestamp yet.

use super::{backend::ShardBackend, convert, edge_census::CensusEntry, propagation::trace};
use auction::{Reply, ReplySink, ReplyTo};
use bytes::Bytes;
use parking_lot::Mutex;
use placement::ShardId;
use proto::shard::v1 as pb;
use raft_store::{HybridClock, codec::EncodedCommand};
use std::{sync::Arc, time::Instant};
use tokio::sync::{Notify, mpsc};
use tonic::{Status, Streaming};

/// Maximum replies per message.
const BATCH_MAX: usize = 256;
/// Maximum size of a batch whose commands may remain slices of the request. A full batch of bids is well below it.
const SHARED_BYTES_MAX: usize = 64 << 10;

/// Replies that are ready to be sent, with their correlation ids.
#[derive(Default)]
struct Outbox {
    replies: Mutex<Vec<(u64, Reply)>>,
    filled: Notify,
}

impl ReplySink for Outbox {
    fn deliver(self: Arc<Self>, correlation: u64, reply: Reply) {
        let mut replies = self.replies.lock();
        replies.push((correlation, reply));
        let is_first = replies.len() == 1;
        drop(replies);
        if is_first {
            self.filled.notify_one();
        }
    }
}

/// Serves the stream until the peer has closed it and every command has its reply.
pub(super) async fn serve(
    local: Arc<dyn ShardBackend>,
    mut batches: Streaming<pb::CommandBatch>,
    out: mpsc::Sender<Result<pb::ReplyBatch, Status>>,
    in_flight_max: usize,
    clock: HybridClock,
) -> Result<(), Status> {
    let outbox = Arc::new(Outbox::default());
    let mut census = CensusEntry::register();
    let (mut in_flight, mut is_open) = (0, true);
    let mut ready: Vec<(u64, Reply)> = Vec::new();
    while is_open || in_flight > 0 {
        tokio::select! {
            batch = batches.message(), if is_open => {
                let Some(mut batch) = batch? else {
                    is_open = false;
                    continue;
                };
                clock.observe(batch.timestamp_us);
                unshare_if_large(&mut batch);
                let now = Instant::now();
                for frame in batch.commands {
                    if census.renew(ShardId(frame.shard), now) {
                        local.note_edge(ShardId(frame.shard), census.stream);
                    }
                    let reply_to = ReplyTo::new(outbox.clone(), frame.correlation);
                    if in_flight < in_flight_max {
                        submit(local.clone(), frame, reply_to);
                    } else {
                        reply_to.send(Reply::Busy { retry_after_ms: 10 });
                    }
                    in_flight += 1;
                }
            }
            () = outbox.filled.notified() => {
                // Yield, so that the other shards of this round share the message and its write.
                tokio::task::yield_now().await;
                std::mem::swap(&mut ready, &mut *outbox.replies.lock());
                in_flight -= ready.len();
                for replies in ready.chunks(BATCH_MAX) {
                    if out.send(Ok(encode(replies, clock.latest()))).await.is_err() {
                        return Ok(());
                    }
                }
                ready.clear();
            }
        }
    }
    Ok(())
}

fn encode(replies: &[(u64, Reply)], timestamp_us: u64) -> pb::ReplyBatch {
    let frames = replies.iter().map(|(id, reply)| convert::encode_reply(*id, reply));
    pb::ReplyBatch {
        replies: frames.collect(),
        timestamp_us,
    }
}

/// Copies the commands out of a large request, because one queued slice would keep the whole buffer allocated.
pub(super) fn unshare_if_large(batch: &mut pb::CommandBatch) {
    if batch.commands.iter().map(|frame| frame.command.len()).sum::<usize>() > SHARED_BYTES_MAX {
        for frame in &mut batch.commands {
            frame.command = Bytes::copy_from_slice(&frame.command);
        }
    }
}

fn submit(local: Arc<dyn ShardBackend>, frame: pb::CommandFrame, reply_to: ReplyTo) {
    let (shard, epoch) = (ShardId(frame.shard), frame.epoch);
    match EncodedCommand::decode(frame.command) {
        Ok(command) if frame.traceparent.is_empty() => local.send(shard, epoch, command, reply_to),
        Ok(command) => {
            let auction = &command.command().auction;
            // The span stays open as long as its child, which the proposer holds until the reply.
            let span = tracing::info_span!("leader.command", shard = shard.0, %auction);
            trace::set_parent(&span, &frame.traceparent);
            span.in_scope(|| local.send(shard, epoch, command, reply_to));
        }
        // The command was definitely not applied. Only a newer peer can have sent it, and it may try another node.
        Err(error) => {
            tracing::error!(%error, "received a malformed command from a peer");
            reply_to.send(Reply::NotExecuted);
        }
    }
}
