//! The edge's end of the subscription stream: opens it on demand, and routes updates to their subscribers.

use super::BATCH_MAX;
use crate::grpc::propagation::clock::Clocked;
use futures_util::Stream;
use parking_lot::Mutex;
use placement::rtt::RoundTrip;
use proto::shard::v1::{self as pb, shards_client::ShardsClient, subscription_request::Request, update::Update};
use std::{
    collections::HashMap,
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    task::{Context, Poll, ready},
    time::Duration,
};
use tokio::{sync::mpsc, task::AbortHandle};
use tonic::{Status, transport::Channel};

/// Updates that the server may send ahead of a subscriber on a LAN.
const WINDOW: u32 = 256;
/// The window grows by `WINDOW` for each such part of the round trip, so that distance does not limit a feed's rate.
const WINDOW_RTT_MS: u64 = 40;
/// Requests that may wait for the transport. A peer that lets more pile up is disconnected.
const REQUESTS_MAX: usize = 1 << 17;
/// Maximum size of a batch of updates, each of which may be a snapshot.
const BATCH_BYTES_MAX: usize = 64 << 20;

/// Each subscriber's queue, or `None` once the stream has ended. Updates are boxed, because a queue allocates many
/// slots at once and most queues stay empty.
type Subscribers = Arc<Mutex<Option<HashMap<u64, mpsc::Sender<Box<Update>>>>>>;

/// A cheaply cloneable handle to the subscription stream to one peer.
#[derive(Clone)]
pub(crate) struct Multiplexer {
    channel: Clocked<Channel>,
    open_timeout: Duration,
    current: Arc<Mutex<Option<Arc<Connection>>>>,
}

impl Multiplexer {
    /// The stream opens with the first subscription, and again with the first one after a failure.
    pub(crate) fn new(channel: Clocked<Channel>, open_timeout: Duration) -> Multiplexer {
        Multiplexer {
            channel,
            open_timeout,
            current: Arc::default(),
        }
    }

    /// Opens a subscription and waits until the peer has accepted it.
    pub(super) async fn subscribe(&self, request: Request, round_trip: RoundTrip) -> Result<Subscription, pb::Ended> {
        let window = WINDOW * (1 + (round_trip.allowance_ms() / WINDOW_RTT_MS) as u32);
        let broken = || ended(&Status::unavailable("the subscription stream ended"));
        let mut subscription = Subscription::register(self.connection(), window).ok_or_else(broken)?;
        subscription.send(Some(request), window);
        let first = tokio::time::timeout(self.open_timeout, subscription.updates.recv()).await;
        match first.ok().flatten().map(|update| *update) {
            Some(Update::Opened(_)) => Ok(subscription),
            Some(Update::Ended(why)) => Err(why),
            _ => Err(broken()),
        }
    }

    fn connection(&self) -> Arc<Connection> {
        let mut current = self.current.lock();
        current.take_if(|connection| connection.subscribers.lock().is_none());
        let open = || Arc::new(Connection::open(self.channel.clone(), self.open_timeout));
        current.get_or_insert_with(open).clone()
    }
}

/// One gRPC stream. Dropping it half-closes the stream, which the server then ends.
struct Connection {
    requests: mpsc::Sender<pb::SubscriptionRequest>,
    subscribers: Subscribers,
    next_id: AtomicU64,
    reader: AbortHandle,
}

impl Connection {
    fn open(channel: Clocked<Channel>, timeout: Duration) -> Connection {
        let (requests, queue) = mpsc::channel(REQUESTS_MAX);
        let subscribers: Subscribers = Arc::new(Mutex::new(Some(HashMap::new())));
        let shared = subscribers.clone();
        let reader = erased::spawn(async move {
            let result = dispatch_updates(channel, timeout, queue, &shared).await;
            let status = result
                .err()
                .unwrap_or_else(|| Status::unavailable("closed by the peer"));
            tracing::debug!(%status, "a subscription stream ended");
            let remaining = shared.lock().take().unwrap_or_default();
            for subscriber in remaining.into_values() {
                let _ = subscriber.try_send(Box::new(Update::Ended(ended(&status))));
            }
        });
        Connection {
            requests,
            subscribers,
            next_id: AtomicU64::new(1),
            reader: reader.abort_handle(),
        }
    }
}

async fn dispatch_updates(
    channel: Clocked<Channel>,
    timeout: Duration,
    queue: mpsc::Receiver<pb::SubscriptionRequest>,
    subscribers: &Subscribers,
) -> Result<(), Status> {
    let mut client = ShardsClient::new(channel.clone()).max_decoding_message_size(BATCH_BYTES_MAX);
    let opening = tokio::time::timeout(timeout, client.subscribe(RequestBatches(queue)));
    let response = opening.await.map_err(|_| Status::deadline_exceeded("opening"))??;
    let mut updates = response.into_inner();
    while let Some(batch) = updates.message().await? {
        channel.clock.observe(batch.timestamp_us);
        let mut subscribers = subscribers.lock();
        let Some(subscribers) = subscribers.as_mut() else { break };
        for pb::Update { id, update } in batch.updates {
            let (Some(subscriber), Some(update)) = (subscribers.get(&id), update) else {
                continue;
            };
            // The queue has room for the whole window. Dropping an update instead of the subscriber would hide a gap.
            if subscriber.try_send(Box::new(update)).is_err() {
                subscribers.remove(&id);
            }
        }
    }
    Ok(())
}

fn ended(status: &Status) -> pb::Ended {
    pb::Ended {
        code: status.code().into(),
        message: status.message().to_owned(),
        leader: None,
    }
}

/// One subscription. Dropping it cancels it at the peer.
pub(super) struct Subscription {
    id: u64,
    connection: Arc<Connection>,
    updates: mpsc::Receiver<Box<Update>>,
    window: u32,
    /// Updates taken since credit was last returned.
    consumed: u32,
}

impl Subscription {
    fn register(connection: Arc<Connection>, window: u32) -> Option<Subscription> {
        let id = connection.next_id.fetch_add(1, Ordering::Relaxed);
        // `opened` and `ended` need no credit.
        let (sender, updates) = mpsc::channel(window as usize + 2);
        connection.subscribers.lock().as_mut()?.insert(id, sender);
        Some(Subscription {
            id,
            connection,
            updates,
            window,
            consumed: 0,
        })
    }

    /// The next update, or `None` when the subscription has ended. Cancel safe.
    pub(super) async fn next(&mut self) -> Option<Update> {
        let update = *self.updates.recv().await?;
        if matches!(update, Update::Ended(_)) {
            return None;
        }
        self.consumed += 1;
        if self.consumed == self.window / 2 {
            self.send(None, self.consumed);
            self.consumed = 0;
        }
        Some(update)
    }

    /// Queues a request, and grants the server `credit` more updates.
    pub(super) fn send(&self, request: Option<Request>, credit: u32) {
        let (id, connection) = (self.id, &self.connection);
        let queued = connection
            .requests
            .try_send(pb::SubscriptionRequest { id, credit, request });
        if matches!(queued, Err(mpsc::error::TrySendError::Full(_))) {
            // A lost credit or cancellation cannot be repaired, so start again with a new stream.
            connection.reader.abort();
            connection.subscribers.lock().take();
        }
    }
}

impl Drop for Subscription {
    fn drop(&mut self) {
        if let Some(subscribers) = self.connection.subscribers.lock().as_mut() {
            subscribers.remove(&self.id);
        }
        self.send(Some(Request::Cancel(true)), 0);
    }
}

/// Batches the requests that are ready.
struct RequestBatches(mpsc::Receiver<pb::SubscriptionRequest>);

impl Stream for RequestBatches {
    type Item = pb::SubscribeBatch;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<pb::SubscribeBatch>> {
        let mut requests = Vec::new();
        let received = ready!(self.0.poll_recv_many(cx, &mut requests, BATCH_MAX));
        Poll::Ready((received > 0).then_some(pb::SubscribeBatch { requests }))
    }
}
