//! The task that runs one link: it opens the stream, batches queued calls and matches responses to them.

use super::{CallError, CallResult, MESSAGE_MAX, PeerConnections, QueuedCall, TrafficClass, connect_timeout};
use crate::transport::processes::{NodeProcess, PeerProcesses};
use placement::NodeId;
use proto::raft::v1::{Request, Requests, Response, Responses, raft_client::RaftClient, response};
use std::{collections::HashMap, sync::Arc, time::Duration};
use tokio::sync::{mpsc, oneshot};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Status, Streaming};

struct LinkStream {
    tx: mpsc::Sender<Requests>,
    rx: Streaming<Responses>,
    responder: Option<NodeProcess>,
    processes: Arc<PeerProcesses>,
}

impl PeerConnections {
    async fn open(&self, node: NodeId, class: TrafficClass) -> Result<LinkStream, CallError> {
        let channel = self.channel(node, class)?;
        let unreachable = |error: Status| CallError::Unreachable(error.message().to_owned());
        let mut client = RaftClient::new(channel)
            .max_decoding_message_size(MESSAGE_MAX)
            .max_encoding_message_size(MESSAGE_MAX);
        let (tx, rx) = mpsc::channel(8);
        let requests = self.named_request(ReceiverStream::new(rx));
        let opened = async {
            match class {
                TrafficClass::Control => client.control(requests).await,
                TrafficClass::Append | TrafficClass::Snapshot => client.append(requests).await,
            }
        };
        let timeout = connect_timeout(&self.options, self.round_trips.distance(node));
        let Ok(response) = tokio::time::timeout(timeout, opened).await else {
            return Err(CallError::Unreachable("connecting timed out".into()));
        };
        let response = response.map_err(unreachable)?;
        Ok(LinkStream {
            tx,
            responder: NodeProcess::from_headers(response.metadata()),
            processes: self.processes.clone(),
            rx: response.into_inner(),
        })
    }
}

/// Calls that were sent and await their response.
#[derive(Default)]
struct PendingCalls {
    next: u64,
    calls: HashMap<u64, oneshot::Sender<CallResult>>,
}

/// Number of pending calls at which the abandoned ones are purged.
const PENDING_SWEEP: usize = 4096;

impl PendingCalls {
    fn register(&mut self, call: QueuedCall) -> Request {
        if self.calls.len() >= PENDING_SWEEP {
            self.calls.retain(|_, answer| !answer.is_closed());
        }
        self.next += 1;
        self.calls.insert(self.next, call.responder);
        Request {
            call: self.next,
            ..call.request
        }
    }

    fn complete(&mut self, response: Response) {
        // A late response has no receiver, and is dropped.
        if let Some(answer) = self.calls.remove(&response.call) {
            let _ = answer.send(match response.body {
                Some(response::Body::Refused(reason)) => Err(CallError::Refused(reason)),
                Some(body) => Ok(body),
                None => Err(CallError::Refused("the response has no body".into())),
            });
        }
    }

    fn fail(&mut self, error: &CallError) {
        for (_, answer) in self.calls.drain() {
            let _ = answer.send(Err(error.clone()));
        }
    }
}

pub(super) async fn run_link(
    peers: std::sync::Weak<PeerConnections>,
    node: NodeId,
    class: TrafficClass,
    mut calls: mpsc::Receiver<QueuedCall>,
) {
    while let Some(first) = calls.recv().await {
        let Some(strong) = peers.upgrade() else { return };
        let opened = strong.open(node, class).await;
        let link_idle_timeout = strong.options.link_idle_timeout;
        drop(strong);
        let mut pending = PendingCalls::default();
        let first = pending.register(first);
        // The control connection also carries node heartbeats, so it is never idle.
        let idle_timeout = (class == TrafficClass::Append).then_some(link_idle_timeout);
        let error = match opened {
            Ok(stream) => match run_stream(stream, first, &mut calls, &mut pending, idle_timeout).await {
                Some(error) => {
                    tracing::debug!(node = node.0, ?class, %error, "the stream to a peer ended");
                    error
                }
                None => {
                    if let Some(peers) = peers.upgrade() {
                        peers.channels.lock().remove(&(node, class));
                    }
                    continue;
                }
            },
            Err(error) => error,
        };
        if let Some(peers) = peers.upgrade() {
            peers.drop_outdated_channel(node, class);
        }
        pending.fail(&error);
        // Fail the queued calls too, because the peer is unreachable.
        while let Ok(call) = calls.try_recv() {
            let _ = call.responder.send(Err(error.clone()));
        }
    }
}

/// Stands in for no idle timeout.
const FOREVER: Duration = Duration::from_secs(24 * 3600);
/// Maximum calls per message.
const FRAME_CALLS: usize = 64;

/// Runs a link until its stream ends, and returns the error. Returns `None` after `idle_timeout` without traffic.
async fn run_stream(
    mut stream: LinkStream,
    first: Request,
    calls: &mut mpsc::Receiver<QueuedCall>,
    pending: &mut PendingCalls,
    idle_timeout: Option<Duration>,
) -> Option<CallError> {
    let ended = |what: &str| Some(CallError::Unreachable(what.to_owned()));
    if stream.tx.send(Requests { requests: vec![first] }).await.is_err() {
        return ended("the stream ended");
    }
    let (mut idle_checks, mut sent) = (tokio::time::interval(idle_timeout.unwrap_or(FOREVER)), false);
    idle_checks.reset();
    loop {
        let next = async {
            // Reserve first, so that a call is dequeued only when it can be sent.
            let permit = stream.tx.reserve().await.ok()?;
            let call = calls.recv().await?;
            Some((permit, call))
        };
        tokio::select! {
            next = next => {
                let Some((permit, call)) = next else { return ended("the stream ended") };
                let mut requests = vec![pending.register(call)];
                // Yield, so that other groups' calls share this frame and its write.
                tokio::task::yield_now().await;
                while requests.len() < FRAME_CALLS && let Ok(call) = calls.try_recv() {
                    requests.push(pending.register(call));
                }
                permit.send(Requests { requests });
                sent = true;
            }
            _ = idle_checks.tick() => if !std::mem::take(&mut sent) && idle_timeout.is_some() {
                return None;
            },
            message = stream.rx.message() => match message {
                Ok(Some(_)) if stream.processes.is_refused(stream.responder.as_ref()) => {
                    return ended("another process runs as the peer's node");
                }
                Ok(Some(message)) => message.responses.into_iter().for_each(|response| pending.complete(response)),
                Ok(None) => return ended("the peer closed the stream"),
                Err(status) => return ended(status.message()),
            },
        }
    }
}
