//! Forwards commands to one peer, batched and pipelined over a single bidirectional gRPC stream.
//!
//! ```text
//!     send --bounded queue--> writer --CommandBatch--> ~~~ stream ~~~> the peer
//!      ^                        | in_flight: correlation id -> caller
//!      '------- Reply ------- reader <--ReplyBatch-- ~~~ stream ~~~
//! ```
//!
//! Commands that queue up during a write go out together in the next batch, so a burst costs few frames. Each node pair
//! has one bounded queue. When it is full, the caller gets `Busy` immediately (load shedding).
//!
//! If the stream breaks, all in-flight commands resolve to `Unknown`, because they may have been applied. The next
//! command opens a new stream without backoff, since the edge's `routing` tries other nodes first.
//!
//! Retries and deadlines are up to the caller.

use super::propagation::{clock::Clocked, trace};
use super::{GrpcLimits, convert};
use auction::{Reply, ReplySink, ReplyTo};
use bytes::Bytes;
use parking_lot::Mutex;
use placement::ShardId;
use proto::shard::v1::{CommandBatch, CommandFrame, ReplyBatch, shards_client::ShardsClient};
use raft_store::HybridClock;
use rushroom_metrics as metrics;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Instant;
use tokio::sync::{mpsc, oneshot};
use tokio_stream::wrappers::ReceiverStream;
use tonic::Streaming;
use tonic::transport::Channel;

/// Maximum commands per batch.
const BATCH_MAX: usize = 128;
/// Batches queued for the transport. The queue is short, so that waiting commands form larger batches.
const BATCHES_MAX: usize = 4;
/// The retry delay in a `Busy` reply.
const RETRY_AFTER_MS: u32 = 10;

struct PendingCommand {
    frame: CommandFrame,
    reply_to: ReplyTo,
}

/// The return address and send time of each command, by correlation id.
type InFlight = Arc<Mutex<HashMap<u64, (ReplyTo, Instant)>>>;

/// Passes one reply to a caller that awaits it.
struct AwaitedReply(Mutex<Option<oneshot::Sender<Reply>>>);

impl ReplySink for AwaitedReply {
    fn deliver(self: Arc<Self>, _: u64, reply: Reply) {
        let caller = self.0.lock().take();
        if let Some(caller) = caller {
            // The caller may have been cancelled.
            let _ = caller.send(reply);
        }
    }
}

/// A cheaply cloneable handle to the command stream. The link's task ends when the last handle is dropped.
#[derive(Clone)]
pub(super) struct CommandStream {
    queue: mpsc::Sender<PendingCommand>,
}

impl CommandStream {
    /// Spawns a link over `channel`. The stream opens with the first command.
    pub(super) fn spawn(channel: Clocked<Channel>, limits: GrpcLimits) -> CommandStream {
        let (pending, queue) = mpsc::channel(limits.in_flight);
        erased::spawn(run(channel, queue, limits));
        CommandStream { queue: pending }
    }

    /// Sends a command and waits for the reply, without a timeout.
    pub(super) async fn submit(&self, shard: ShardId, epoch: u64, command: Bytes) -> Reply {
        let (caller, reply) = oneshot::channel();
        let sink = Arc::new(AwaitedReply(Mutex::new(Some(caller))));
        self.send(shard, epoch, command, ReplyTo::new(sink, 0));
        reply.await.unwrap_or(Reply::Unknown)
    }

    /// Queues an encoded command for the next batch.
    pub(super) fn send(&self, shard: ShardId, epoch: u64, command: Bytes, reply_to: ReplyTo) {
        let frame = CommandFrame {
            correlation: 0,
            shard: shard.0,
            epoch,
            command,
            traceparent: trace::current(),
        };
        match self.queue.try_send(PendingCommand { frame, reply_to }) {
            Ok(()) => {}
            Err(mpsc::error::TrySendError::Full(command)) => shed(command),
            Err(mpsc::error::TrySendError::Closed(command)) => command.reply_to.send(Reply::Unknown),
        }
    }
}

async fn run(channel: Clocked<Channel>, mut queue: mpsc::Receiver<PendingCommand>, limits: GrpcLimits) {
    let mut next = 1;
    let mut first = Vec::with_capacity(BATCH_MAX);
    while queue.recv_many(&mut first, BATCH_MAX).await > 0 {
        let in_flight = InFlight::default();
        if let Err(error) = run_stream(&channel, &mut queue, &mut first, &in_flight, &mut next, limits).await {
            tracing::debug!(%error, lost = in_flight.lock().len(), "a command stream ended");
        }
        // Dropping the return addresses resolves their commands as `Unknown`.
        in_flight.lock().clear();
        first.clear();
    }
}

/// Runs one stream until it ends: writes batches, and concurrently dispatches replies to their callers.
async fn run_stream(
    channel: &Clocked<Channel>,
    queue: &mut mpsc::Receiver<PendingCommand>,
    first: &mut Vec<PendingCommand>,
    in_flight: &InFlight,
    next: &mut u64,
    limits: GrpcLimits,
) -> Result<(), tonic::Status> {
    let mut client = ShardsClient::new(channel.clone())
        .max_decoding_message_size(limits.message_max)
        .max_encoding_message_size(limits.message_max);
    let (clock, (out, batches)) = (&channel.clock, mpsc::channel(BATCHES_MAX));
    // Queue the first batch before opening the stream, because the response headers come only once it has started.
    let _ = out.try_send(batch(first, in_flight, next, clock));
    let opening = tokio::time::timeout(limits.deadline, client.commands(ReceiverStream::new(batches)));
    let replies = opening
        .await
        .map_err(|_| tonic::Status::deadline_exceeded("opening the stream"))??
        .into_inner();
    let reader = dispatch_replies(replies, in_flight.clone(), clock);
    let writer = async {
        let mut pending = Vec::with_capacity(BATCH_MAX);
        while queue.recv_many(&mut pending, BATCH_MAX).await > 0 {
            fill_batch(queue, &mut pending).await;
            if in_flight.lock().len() >= limits.in_flight {
                // Overdue commands resolve as `Unknown`, so that they do not count against the limit.
                let now = Instant::now();
                in_flight.lock().retain(|_, (_, sent)| now < *sent + limits.deadline);
                if in_flight.lock().len() >= limits.in_flight {
                    pending.drain(..).for_each(shed);
                    continue;
                }
            }
            if out.send(batch(&mut pending, in_flight, next, clock)).await.is_err() {
                break;
            }
        }
    };
    tokio::select! { ended = reader => ended, () = writer => Ok(()) }
}

/// Yields once, so that tasks that are already runnable can add their commands to this batch. This saves frames and
/// writes under load, and costs nothing on an idle node.
async fn fill_batch(queue: &mut mpsc::Receiver<PendingCommand>, pending: &mut Vec<PendingCommand>) {
    tokio::task::yield_now().await;
    while pending.len() < BATCH_MAX
        && let Ok(queued) = queue.try_recv()
    {
        pending.push(queued);
    }
}

fn shed(command: PendingCommand) {
    metrics::remote_command_shed();
    command.reply_to.send(Reply::Busy {
        retry_after_ms: RETRY_AFTER_MS,
    });
}

fn batch(pending: &mut Vec<PendingCommand>, in_flight: &InFlight, next: &mut u64, clock: &HybridClock) -> CommandBatch {
    let mut in_flight = in_flight.lock();
    let (mut commands, now) = (Vec::with_capacity(pending.len()), Instant::now());
    for mut queued in pending.drain(..) {
        queued.frame.correlation = *next;
        *next += 1;
        in_flight.insert(queued.frame.correlation, (queued.reply_to, now));
        commands.push(queued.frame);
    }
    metrics::remote_commands(commands.len());
    let timestamp_us = clock.latest();
    CommandBatch { commands, timestamp_us }
}

async fn dispatch_replies(
    mut replies: Streaming<ReplyBatch>,
    in_flight: InFlight,
    clock: &HybridClock,
) -> Result<(), tonic::Status> {
    while let Some(batch) = replies.message().await? {
        clock.observe(batch.timestamp_us);
        let mut in_flight = in_flight.lock();
        for frame in batch.replies {
            if let Some((reply_to, _)) = in_flight.remove(&frame.correlation) {
                reply_to.send(convert::decode_reply(frame));
            }
        }
    }
    Ok(())
}
