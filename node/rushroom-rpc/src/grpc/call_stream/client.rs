//! The calling side: a bounded queue, and a task that writes batches and passes results to their callers.

use super::frames::{BATCH_BYTES, BATCH_MAX, BATCHES_MAX, RESPONSE_BYTES_MAX, decode_result};
use crate::grpc::{
    GrpcLimits,
    propagation::{clock::Clocked, priority::CallPriority},
};
use admission::work;
use bytes::Bytes;
use parking_lot::Mutex;
use prost::Message;
use proto::shard::v1::{
    Call, CallBatch, CallResultBatch, commerce_client::CommerceClient, shards_client::ShardsClient,
};
use std::{collections::HashMap, time::Duration};
use tokio::{
    sync::{mpsc, oneshot},
    time::{Instant, timeout, timeout_at},
};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Status, Streaming, transport::Channel};

/// The service whose methods a stream carries.
#[derive(Clone, Copy)]
pub(in crate::grpc) enum CallService {
    Shards,
    Commerce,
}

type Caller = oneshot::Sender<Result<Bytes, Status>>;

struct QueuedCall {
    method: &'static str,
    request: Bytes,
    priority: Option<CallPriority>,
    deadline: Instant,
    caller: Caller,
}

/// A cheaply cloneable handle. The stream opens with the first call, and ends with the last handle.
#[derive(Clone)]
pub(in crate::grpc) struct CallStream {
    queue: mpsc::Sender<QueuedCall>,
    limits: GrpcLimits,
}

/// The size that ends a batch, and of the largest request in one. A batch thus stays well within the peer's limit.
fn batch_bytes(limits: GrpcLimits) -> usize {
    BATCH_BYTES.min(limits.message_max / 4)
}

impl CallStream {
    pub(in crate::grpc) fn spawn(service: CallService, channel: Clocked<Channel>, limits: GrpcLimits) -> CallStream {
        let (queue, calls) = mpsc::channel(limits.in_flight);
        let link = Link {
            service,
            channel,
            limits,
            in_flight: Mutex::default(),
        };
        erased::spawn(link.run(calls));
        CallStream { queue, limits }
    }

    /// Calls `method` on behalf of the current request. `None` means that the request is too large for a batch.
    pub(in crate::grpc) async fn call<R: Message + Default>(
        &self,
        method: &'static str,
        request: &impl Message,
    ) -> Option<Result<R, Status>> {
        if request.encoded_len() > batch_bytes(self.limits) {
            return None;
        }
        let response = self.exchange(method, request.encode_to_vec().into()).await;
        Some(response.and_then(|response| R::decode(response).map_err(|error| Status::internal(error.to_string()))))
    }

    async fn exchange(&self, method: &'static str, request: Bytes) -> Result<Bytes, Status> {
        let time_left = work::time_left().unwrap_or(Duration::MAX).min(self.limits.deadline);
        let (deadline, (caller, result)) = (Instant::now() + time_left, oneshot::channel());
        let call = QueuedCall {
            method,
            request,
            priority: CallPriority::current(),
            deadline,
            caller,
        };
        let result = timeout_at(deadline, async {
            // A failed send drops `caller`.
            let _ = self.queue.send(call).await;
            result.await
        });
        let result = result.await.map_err(|_| Status::cancelled("Timeout expired"))?;
        result.map_err(|_| Status::unavailable("the call stream ended"))?
    }
}

struct Link {
    service: CallService,
    channel: Clocked<Channel>,
    limits: GrpcLimits,
    /// By correlation id. The peer responds to every call by its deadline, or else keepalive ends the connection.
    in_flight: Mutex<HashMap<u64, Caller>>,
}

impl Link {
    async fn run(self, mut queue: mpsc::Receiver<QueuedCall>) {
        while let Some(first) = queue.recv().await {
            let (out, batches) = mpsc::channel(BATCHES_MAX);
            let ended = tokio::select! {
                biased;
                () = self.write_calls(first, &mut queue, out) => return,
                ended = self.read_results(batches) => ended,
            };
            let lost = std::mem::take(&mut *self.in_flight.lock());
            tracing::debug!(?ended, lost = lost.len(), "a call stream ended");
        }
    }

    async fn open(&self, batches: mpsc::Receiver<CallBatch>) -> Result<Streaming<CallResultBatch>, Status> {
        let (channel, batches) = (self.channel.clone(), ReceiverStream::new(batches));
        let max_bytes = 2 * RESPONSE_BYTES_MAX;
        let response = match self.service {
            CallService::Shards => {
                let mut client = ShardsClient::new(channel).max_decoding_message_size(max_bytes);
                client.calls(batches).await?
            }
            CallService::Commerce => {
                let mut client = CommerceClient::new(channel).max_decoding_message_size(max_bytes);
                client.calls(batches).await?
            }
        };
        Ok(response.into_inner())
    }

    async fn read_results(&self, batches: mpsc::Receiver<CallBatch>) -> Result<(), Status> {
        let opened = timeout(self.limits.deadline, self.open(batches)).await;
        let mut results = opened.map_err(|_| Status::deadline_exceeded("opening the stream"))??;
        while let Some(batch) = results.message().await? {
            self.channel.clock.observe(batch.timestamp_us);
            let mut in_flight = self.in_flight.lock();
            for result in batch.results {
                if let Some(caller) = in_flight.remove(&result.correlation) {
                    let _ = caller.send(decode_result(result));
                }
            }
        }
        Ok(())
    }

    /// Returns when the queue is closed. A call that has left the queue is in `in_flight` at every await.
    async fn write_calls(
        &self,
        first: QueuedCall,
        queue: &mut mpsc::Receiver<QueuedCall>,
        out: mpsc::Sender<CallBatch>,
    ) {
        let (mut next, mut correlation) = (Some(first), 0);
        while let Some(call) = next {
            let mut bytes = call.request.len();
            let mut calls = Vec::from_iter(self.register(call, &mut correlation));
            // Tasks that are already runnable add their calls to this batch.
            tokio::task::yield_now().await;
            while calls.len() < BATCH_MAX
                && bytes < batch_bytes(self.limits)
                && let Ok(call) = queue.try_recv()
            {
                bytes += call.request.len();
                calls.extend(self.register(call, &mut correlation));
            }
            rushroom_metrics::peer_calls("stream", calls.len());
            let timestamp_us = self.channel.clock.latest();
            if out.send(CallBatch { calls, timestamp_us }).await.is_err() {
                // The reader learns why the stream has ended.
                std::future::pending::<()>().await;
            }
            next = queue.recv().await;
        }
    }

    /// The frame of a call, unless its caller has given up.
    fn register(&self, call: QueuedCall, correlation: &mut u64) -> Option<Call> {
        if call.caller.is_closed() {
            return None;
        }
        *correlation += 1;
        self.in_flight.lock().insert(*correlation, call.caller);
        let time_left = call.deadline.saturating_duration_since(Instant::now());
        Some(Call {
            correlation: *correlation,
            method: call.method.into(),
            request: call.request,
            timeout_ms: u32::try_from(time_left.as_millis()).unwrap_or(u32::MAX),
            class: call.priority.map_or("", |priority| priority.class.name()).into(),
            waited_ms: call.priority.map_or(0, |priority| priority.waited_ms),
        })
    }
}
