//! Forwards commands to one peer, batched and pipelined over a single bidirectional gRPC stream.
//!
//! ```text
//!   submit --Ask (bounded)--> writer --CommandBatch--> ~~~ stream ~~~> the peer
//!      ^                        | waiting: correlation id -> caller
//!      '------- Reply ------- reader <--ReplyBatch-- ~~~ stream ~~~
//! ```
//!
//! Commands that queue up during a write go out together in the next batch, so a burst costs few frames. Each node pair
//! has one bounded queue. When it is full, the caller gets `Busy` immediately (load shedding).
//!
//! If the stream breaks, all in-flight commands resolve to `Unknown`, because they may have been applied. The next
//! command opens a new stream without backoff, since the edge's `routing` tries other nodes first.
//!
//! Retries and deadlines are up to the caller, which can drop the future of `submit`.

use super::{Limits, frames, trace};
use crate::metrics;
use auction::{Command, Reply};
use parking_lot::Mutex;
use placement::ShardId;
use proto::shard::v1::{CommandBatch, CommandFrame, ReplyBatch, shards_client::ShardsClient};
use raft_store::codec::Wire as _;
use std::collections::HashMap;
use std::sync::Arc;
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

struct Ask {
    frame: CommandFrame,
    reply: oneshot::Sender<Reply>,
}

type Waiting = Arc<Mutex<HashMap<u64, oneshot::Sender<Reply>>>>;

/// A cheaply cloneable handle to the command stream. The link's task ends when the last handle is dropped.
#[derive(Clone)]
pub(super) struct Link {
    asks: mpsc::Sender<Ask>,
}

impl Link {
    /// Spawns a link over `channel`. The stream opens with the first command.
    pub(super) fn spawn(channel: Channel, limits: Limits) -> Link {
        let (asks, queue) = mpsc::channel(limits.in_flight);
        tokio::spawn(run(channel, queue, limits));
        Link { asks }
    }

    /// Sends a command and waits for the reply, without a timeout.
    pub(super) async fn submit(&self, shard: ShardId, epoch: u64, command: &Command) -> Reply {
        let frame = CommandFrame {
            correlation: 0,
            shard: shard.0,
            epoch,
            command: Some(command.to_proto()),
            traceparent: trace::current(),
        };
        let (reply, answer) = oneshot::channel();
        match self.asks.try_send(Ask { frame, reply }) {
            Ok(()) => answer.await.unwrap_or(Reply::Unknown),
            Err(mpsc::error::TrySendError::Full(_)) => {
                metrics::remote_refused();
                Reply::Busy {
                    retry_after_ms: RETRY_AFTER_MS,
                }
            }
            Err(mpsc::error::TrySendError::Closed(_)) => Reply::Unknown,
        }
    }
}

async fn run(channel: Channel, mut queue: mpsc::Receiver<Ask>, limits: Limits) {
    let mut next = 1;
    let mut first = Vec::with_capacity(BATCH_MAX);
    while queue.recv_many(&mut first, BATCH_MAX).await > 0 {
        let client = ShardsClient::new(channel.clone())
            .max_decoding_message_size(limits.message_max)
            .max_encoding_message_size(limits.message_max);
        let waiting = Waiting::default();
        if let Err(error) = stream(client, &mut queue, &mut first, &waiting, &mut next, limits).await {
            tracing::debug!(%error, lost = waiting.lock().len(), "a command stream ended");
        }
        // Dropping the reply senders resolves their commands as `Unknown`.
        waiting.lock().clear();
        first.clear();
    }
}

/// Runs one stream until it ends: writes batches, and concurrently dispatches replies to their callers.
async fn stream(
    mut client: ShardsClient<Channel>,
    queue: &mut mpsc::Receiver<Ask>,
    first: &mut Vec<Ask>,
    waiting: &Waiting,
    next: &mut u64,
    limits: Limits,
) -> Result<(), tonic::Status> {
    let (out, batches) = mpsc::channel(BATCHES_MAX);
    // Queue the first batch before opening the stream, because the response headers come only once it has started.
    let _ = out.try_send(batch(first, waiting, next));
    let opening = tokio::time::timeout(limits.deadline, client.commands(ReceiverStream::new(batches)));
    let replies = opening
        .await
        .map_err(|_| tonic::Status::deadline_exceeded("opening the stream"))??
        .into_inner();
    let reader = read(replies, waiting.clone());
    let writer = async {
        let mut asks = Vec::with_capacity(BATCH_MAX);
        while queue.recv_many(&mut asks, BATCH_MAX).await > 0 {
            gather(queue, &mut asks).await;
            if waiting.lock().len() >= limits.in_flight {
                // Purge the entries of cancelled callers, so that they do not count against the limit.
                waiting.lock().retain(|_, reply| !reply.is_closed());
                if waiting.lock().len() >= limits.in_flight {
                    refuse(&mut asks);
                    continue;
                }
            }
            if out.send(batch(&mut asks, waiting, next)).await.is_err() {
                break;
            }
        }
    };
    tokio::select! { ended = reader => ended, () = writer => Ok(()) }
}

/// Yields once, so that tasks that are already runnable can add their commands to this batch. This saves frames and
/// writes under load, and costs nothing on an idle node.
async fn gather(queue: &mut mpsc::Receiver<Ask>, asks: &mut Vec<Ask>) {
    tokio::task::yield_now().await;
    while asks.len() < BATCH_MAX
        && let Ok(ask) = queue.try_recv()
    {
        asks.push(ask);
    }
}

fn refuse(asks: &mut Vec<Ask>) {
    for ask in asks.drain(..) {
        metrics::remote_refused();
        let _ = ask.reply.send(Reply::Busy {
            retry_after_ms: RETRY_AFTER_MS,
        });
    }
}

fn batch(asks: &mut Vec<Ask>, waiting: &Waiting, next: &mut u64) -> CommandBatch {
    let mut waiting = waiting.lock();
    let mut commands = Vec::with_capacity(asks.len());
    for mut ask in asks.drain(..) {
        ask.frame.correlation = *next;
        *next += 1;
        waiting.insert(ask.frame.correlation, ask.reply);
        commands.push(ask.frame);
    }
    metrics::remote_commands(commands.len());
    CommandBatch { commands }
}

async fn read(mut replies: Streaming<ReplyBatch>, waiting: Waiting) -> Result<(), tonic::Status> {
    while let Some(batch) = replies.message().await? {
        let mut waiting = waiting.lock();
        for frame in batch.replies {
            if let Some(caller) = waiting.remove(&frame.correlation) {
                // The caller may have been cancelled.
                let _ = caller.send(frames::reply_from(frame));
            }
        }
    }
    Ok(())
}
