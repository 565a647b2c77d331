//! The serving end of the subscription stream: one task per subscription forwards its updates as credit allows.

use super::{
    BATCH_MAX,
    sources::{PresenceSession, Sources, Updates},
};
use futures_util::{
    future::BoxFuture,
    stream::{BoxStream, StreamExt as _},
};
use proto::shard::v1::{self as pb, subscription_request::Request, update::Update};
use raft_store::HybridClock;
use router_core::ports::PortError;
use std::{collections::HashMap, sync::Arc};
use tokio::{
    sync::{Semaphore, mpsc},
    task::{AbortHandle, JoinSet},
};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Code, Status, Streaming};

/// Maximum subscriptions per stream: four for each room of an edge, and one for each signed-in viewer.
const SUBSCRIPTIONS_MAX: usize = 1 << 20;
/// Updates queued for the transport. Subscriptions wait for space in turn.
const QUEUE_MAX: usize = 4 * BATCH_MAX;
/// Maximum unused credit of a subscription.
const CREDIT_MAX: usize = 1 << 16;

/// Serves one peer's subscriptions until either direction of the stream ends.
pub(crate) fn serve(
    sources: Sources,
    requests: Streaming<pb::SubscribeBatch>,
    clock: HybridClock,
) -> BoxStream<'static, Result<pb::UpdateBatch, Status>> {
    let (out, updates) = mpsc::channel(QUEUE_MAX);
    let session = Session {
        sources,
        out,
        open: HashMap::new(),
        tasks: JoinSet::new(),
    };
    erased::spawn(async move {
        if let Err(error) = session.run(requests).await {
            tracing::debug!(%error, "a subscription stream ended");
        }
    });
    let batches = ReceiverStream::new(updates).ready_chunks(BATCH_MAX);
    let batch = move |updates| pb::UpdateBatch {
        updates,
        timestamp_us: clock.latest(),
    };
    batches.map(batch).map(Ok).boxed()
}

struct OpenSubscription {
    credit: Arc<Semaphore>,
    task: AbortHandle,
    presence: Option<Arc<PresenceSession>>,
}

struct Session {
    sources: Sources,
    out: mpsc::Sender<pb::Update>,
    open: HashMap<u64, OpenSubscription>,
    /// Each task returns its subscription's id.
    tasks: JoinSet<u64>,
}

impl Session {
    async fn run(mut self, mut requests: Streaming<pb::SubscribeBatch>) -> Result<(), Status> {
        loop {
            tokio::select! {
                batch = requests.message() => {
                    let Some(batch) = batch? else { return Ok(()) };
                    for request in batch.requests {
                        if let Some(refusal) = self.handle(request) {
                            let _ = self.out.send(refusal).await;
                        }
                    }
                }
                Some(finished) = self.tasks.join_next() => {
                    if let Ok(id) = finished {
                        self.open.remove(&id);
                    }
                }
                () = self.out.closed() => return Ok(()),
            }
        }
    }

    /// Applies one request. Returns the refusal of a subscription that was not started.
    fn handle(&mut self, request: pb::SubscriptionRequest) -> Option<pb::Update> {
        let pb::SubscriptionRequest { id, credit, request } = request;
        if let Some(open) = self.open.get(&id) {
            let room = CREDIT_MAX.saturating_sub(open.credit.available_permits());
            open.credit.add_permits(room.min(credit as usize));
            match (request, &open.presence) {
                (Some(Request::Cancel(_)), _) => self.open.remove(&id)?.task.abort(),
                (Some(Request::Report(report)), Some(presence)) => presence.report(&report),
                _ => {}
            }
            return None;
        }
        let refuse = |code: Code, message: &str| {
            let update = Some(Update::Ended(ended(code, message.to_owned())));
            Some(pb::Update { id, update })
        };
        // This is a kind from a later release, or credit for a subscription that has ended.
        let Some(request) = request else {
            return refuse(Code::Unimplemented, "unknown kind of subscription");
        };
        if self.open.len() >= SUBSCRIPTIONS_MAX {
            return refuse(Code::ResourceExhausted, "too many subscriptions on one stream");
        }
        let (opening, presence) = self.sources.open(request)?;
        let credit = Arc::new(Semaphore::new(CREDIT_MAX.min(credit as usize)));
        let task = self.tasks.spawn(forward(id, opening, credit.clone(), self.out.clone()));
        self.open.insert(id, OpenSubscription { credit, task, presence });
        None
    }
}

/// Runs one subscription. A send fails only when the session is about to end and abort this task.
async fn forward(
    id: u64,
    opening: BoxFuture<'static, Result<Updates, PortError>>,
    credit: Arc<Semaphore>,
    out: mpsc::Sender<pb::Update>,
) -> u64 {
    let message = |update: Update| pb::Update {
        id,
        update: Some(update),
    };
    let why = match opening.await {
        Ok(mut updates) => {
            let _ = out.send(message(Update::Opened(true))).await;
            while let Ok(permit) = credit.acquire().await {
                permit.forget();
                let Some(update) = updates.next().await else { break };
                let _ = out.send(message(update)).await;
            }
            pb::Ended::default()
        }
        Err(error) => refusal(error),
    };
    let _ = out.send(message(Update::Ended(why))).await;
    id
}

fn refusal(error: PortError) -> pb::Ended {
    let code = match error {
        PortError::NotFound => Code::NotFound,
        PortError::NotLeader { .. } => Code::FailedPrecondition,
        PortError::Unreachable(_) => Code::Unavailable,
        PortError::Refused(_) => Code::InvalidArgument,
    };
    let mut why = ended(code, error.to_string());
    if let PortError::NotLeader { hint } = error {
        why.leader = hint.map(|node| node.0);
    }
    why
}

fn ended(code: Code, message: String) -> pb::Ended {
    pb::Ended {
        code: code.into(),
        message,
        leader: None,
    }
}
