//! The multiplexed peer transport: one gRPC stream (link) per peer and traffic class, shared by all groups.
//!
//! ```text
//!   group 3 --call--.                                             .--> group 3
//!   group 9 --call---+--> link task --Requests{...}--> (tonic) ---+--> group 9
//!   group 4 --call--'        ^--------- Responses{...} <----------'
//! ```
//!
//! A link connects on its first call. While it is down, calls fail fast as unreachable and openraft backs off, so
//! nothing accumulates for a dead peer. Queued calls are batched into one message, so all groups' heartbeats to a node
//! cost about one frame. The append link closes after `link_idle_timeout` without traffic, because its keepalives would
//! be a third of a quiesced cluster's network cost.
//!
//! Node heartbeats (`liveness`) use a separate one-way stream. They are dropped if they cannot be sent, because only
//! the latest matters. When that stream ends it reconnects at once and then with a short backoff: a killed process
//! closes its sockets one by one, so the first attempt may still reach its listener. A refused connection is reported
//! to the failure detector.
//!
//! Each call has its own deadline, and a late response is dropped. openraft does the retries, and `connector` the
//! encryption.

use crate::{config::RaftOptions, storage::snapshot::rate_limit::SnapshotRateLimiter, transport::connector::Connector};
use parking_lot::{Mutex, RwLock};
use placement::NodeId;
use proto::raft::v1::{
    NodeHeartbeat, Request, Requests, Response, Responses, raft_client::RaftClient, request, response,
};
use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    error::Error,
    io,
    time::{Duration, Instant},
};
use tokio::sync::{Notify, mpsc, oneshot};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Status, Streaming, transport::Channel};

/// Maximum message size. An append is limited to `append_bytes_max`, or to a single larger entry.
pub(crate) const MESSAGE_MAX: usize = 64 * 1024 * 1024;
/// Capacity of a peer's heartbeat queue. Older heartbeats would be stale.
const HEARTBEAT_QUEUE: usize = 8;
/// Initial reconnect backoff, which doubles on each attempt.
const RECONNECT_BACKOFF_MIN: Duration = Duration::from_millis(2);

/// A traffic class. Each has its own connection to a peer.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub(crate) enum TrafficClass {
    /// Votes, heartbeats and leadership transfers, which are small and urgent.
    Control,
    /// Log replication.
    Append,
    /// Snapshots. Each transfer has its own stream instead of a link.
    Snapshot,
}

/// Why a call failed.
#[derive(Clone, Debug, thiserror::Error)]
pub(crate) enum CallError {
    /// There is no working connection to the node.
    #[error("unreachable: {0}")]
    Unreachable(String),
    /// The call timed out.
    #[error("no response within {0:?}")]
    Timeout(Duration),
    /// The node rejected the call, for example because it does not host the replica.
    #[error("refused: {0}")]
    Refused(String),
}

type CallResult = Result<response::Body, CallError>;

struct QueuedCall {
    request: Request,
    responder: oneshot::Sender<CallResult>,
}

/// A call in flight.
pub(crate) struct PendingCall {
    response: oneshot::Receiver<CallResult>,
    deadline: tokio::time::Instant,
    timeout: Duration,
}

impl PendingCall {
    /// Waits for the response until the deadline. Cancel-safe.
    pub(crate) async fn response(&mut self) -> CallResult {
        match tokio::time::timeout_at(self.deadline, &mut self.response).await {
            Ok(Ok(answer)) => answer,
            Ok(Err(_)) => Err(CallError::Unreachable("the connection to the peer closed".into())),
            Err(_) => Err(CallError::Timeout(self.timeout)),
        }
    }
}

/// This node's connections to all peers.
pub(crate) struct PeerConnections {
    options: RaftOptions,
    connector: Connector,
    /// The rate limiter for all outgoing snapshots.
    pub(crate) snapshot_limiter: SnapshotRateLimiter,
    addresses: RwLock<BTreeMap<NodeId, String>>,
    links: Mutex<BTreeMap<(NodeId, TrafficClass), mpsc::Sender<QueuedCall>>>,
    heartbeats: Mutex<BTreeMap<NodeId, mpsc::Sender<NodeHeartbeat>>>,
    channels: Mutex<HashMap<(NodeId, TrafficClass), (String, Channel)>>,
    /// Nodes that refused a connection since the last `take_refused`.
    refused: Mutex<BTreeSet<NodeId>>,
    /// Nodes that the failure detector considers lost.
    lost: RwLock<BTreeSet<NodeId>>,
    ticker_wakeup: Notify,
}

impl PeerConnections {
    pub(crate) fn new(options: RaftOptions, connector: Connector) -> PeerConnections {
        PeerConnections {
            snapshot_limiter: SnapshotRateLimiter::new(options.snapshot_bytes_per_s),
            options,
            connector,
            addresses: RwLock::default(),
            links: Mutex::default(),
            heartbeats: Mutex::default(),
            channels: Mutex::default(),
            refused: Mutex::default(),
            lost: RwLock::default(),
            ticker_wakeup: Notify::new(),
        }
    }

    pub(crate) fn options(&self) -> &RaftOptions {
        &self.options
    }

    /// Adds or updates peer addresses.
    pub(crate) fn set_addresses(&self, addresses: impl IntoIterator<Item = (NodeId, String)>) {
        self.addresses.write().extend(addresses);
    }

    pub(crate) fn address_of(&self, node: NodeId) -> Option<String> {
        self.addresses.read().get(&node).cloned()
    }

    /// Queues a request. `PendingCall` yields the response.
    pub(crate) fn call(
        self: &std::sync::Arc<Self>,
        node: NodeId,
        class: TrafficClass,
        group: u32,
        to: u64,
        body: request::Body,
        timeout: Duration,
    ) -> Result<PendingCall, CallError> {
        let request = Request {
            call: 0,
            group,
            to,
            body: Some(body),
        };
        let (tx, rx) = oneshot::channel();
        let sent = self.link(node, class).try_send(QueuedCall { request, responder: tx });
        sent.map_err(|error| CallError::Unreachable(format!("the send queue to the peer: {error}")))?;
        Ok(PendingCall {
            response: rx,
            deadline: tokio::time::Instant::now() + timeout,
            timeout,
        })
    }

    /// Takes the nodes that refused a connection since the last call.
    pub(crate) fn take_refused(&self) -> BTreeSet<NodeId> {
        std::mem::take(&mut *self.refused.lock())
    }

    /// Replaces the set of lost nodes. Called on each tick of the failure detector.
    pub(crate) fn set_lost(&self, nodes: BTreeSet<NodeId>) {
        if *self.lost.read() != nodes {
            *self.lost.write() = nodes;
        }
    }

    /// Marks a node as alive without waiting for the next tick.
    pub(crate) fn mark_alive(&self, node: NodeId) {
        self.lost.write().remove(&node);
    }

    /// Whether a node is considered lost.
    pub(crate) fn is_lost(&self, node: NodeId) -> bool {
        self.lost.read().contains(&node)
    }

    /// Wakes the ticker, after a refused connection or another event that cannot wait for the next tick.
    pub(crate) fn ticker_wakeup(&self) -> &Notify {
        &self.ticker_wakeup
    }

    /// All nodes that have an address.
    pub(crate) fn nodes(&self) -> Vec<NodeId> {
        self.addresses.read().keys().copied().collect()
    }

    /// Sends a node heartbeat, best effort. The next one supersedes it.
    pub(crate) fn send_heartbeat(self: &std::sync::Arc<Self>, node: NodeId, heartbeat: NodeHeartbeat) {
        let mut heartbeats = self.heartbeats.lock();
        let link = heartbeats.entry(node).or_insert_with(|| {
            let (tx, rx) = mpsc::channel(HEARTBEAT_QUEUE);
            tokio::spawn(run_heartbeat_stream(std::sync::Arc::downgrade(self), node, rx));
            tx
        });
        let _ = link.try_send(heartbeat);
    }

    fn link(self: &std::sync::Arc<Self>, node: NodeId, class: TrafficClass) -> mpsc::Sender<QueuedCall> {
        let mut links = self.links.lock();
        let link = links.entry((node, class)).or_insert_with(|| {
            let (tx, rx) = mpsc::channel(self.options.link_queue.max(1));
            // The task holds a weak reference, so it ends when the host drops `PeerConnections`.
            tokio::spawn(run_link(std::sync::Arc::downgrade(self), node, class, rx));
            tx
        });
        link.clone()
    }

    /// A lazily connected channel to a node, cached until its address changes.
    pub(crate) fn channel(&self, node: NodeId, class: TrafficClass) -> Result<Channel, CallError> {
        let address = self.addresses.read().get(&node).cloned();
        let address = address.ok_or_else(|| CallError::Unreachable(format!("node {} has no address", node.0)))?;
        let mut channels = self.channels.lock();
        if let Some((known, channel)) = channels.get(&(node, class))
            && *known == address
        {
            return Ok(channel.clone());
        }
        let endpoint = Channel::from_shared(format!("http://{address}"))
            .map_err(|error| CallError::Unreachable(error.to_string()))?
            .connect_timeout(self.options.rpc_timeout)
            .tcp_nodelay(true)
            .http2_keep_alive_interval(Duration::from_secs(1))
            .keep_alive_timeout(Duration::from_secs(1))
            .keep_alive_while_idle(true);
        let channel = self.connector.channel(node, &endpoint);
        channels.insert((node, class), (address, channel.clone()));
        Ok(channel)
    }

    async fn open(&self, node: NodeId, class: TrafficClass) -> Result<LinkStream, CallError> {
        let channel = self.channel(node, class)?;
        let unreachable = |error: Status| CallError::Unreachable(error.message().to_owned());
        let mut client = RaftClient::new(channel)
            .max_decoding_message_size(MESSAGE_MAX)
            .max_encoding_message_size(MESSAGE_MAX);
        let (tx, rx) = mpsc::channel(8);
        let requests = ReceiverStream::new(rx);
        let opened = async {
            match class {
                TrafficClass::Control => client.control(requests).await,
                TrafficClass::Append | TrafficClass::Snapshot => client.append(requests).await,
            }
        };
        match tokio::time::timeout(self.options.rpc_timeout, opened).await {
            Ok(response) => Ok(LinkStream {
                tx,
                rx: response.map_err(unreachable)?.into_inner(),
            }),
            Err(_) => Err(CallError::Unreachable("connecting timed out".into())),
        }
    }
}

/// Streams node heartbeats to one peer, and reconnects with backoff.
async fn run_heartbeat_stream(
    peers: std::sync::Weak<PeerConnections>,
    node: NodeId,
    mut heartbeats: mpsc::Receiver<NodeHeartbeat>,
) {
    let mut backoff = RECONNECT_BACKOFF_MIN;
    loop {
        let Some(strong) = peers.upgrade() else { return };
        let backoff_max = strong.options.heartbeat * 2;
        let channel = strong.channel(node, TrafficClass::Control);
        drop(strong);
        if let Ok(channel) = channel {
            let (tx, rx) = mpsc::channel(HEARTBEAT_QUEUE);
            let mut client = RaftClient::new(channel);
            let connected_at = Instant::now();
            let mut sent = std::pin::pin!(client.pulse(ReceiverStream::new(rx)));
            let closed = loop {
                tokio::select! {
                    ended = &mut sent => {
                        let reason = ended.err();
                        tracing::debug!(node = node.0, ?reason, "the heartbeat stream to a peer ended");
                        if reason.is_some_and(|reason| is_connection_refused(&reason))
                            && let Some(peers) = peers.upgrade()
                        {
                            peers.refused.lock().insert(node);
                            peers.ticker_wakeup.notify_one();
                        }
                        break false;
                    }
                    heartbeat = heartbeats.recv() => match heartbeat {
                        // A blocked stream drops heartbeats, like a broken one.
                        Some(heartbeat) => drop(tx.try_send(heartbeat)),
                        None => break true,
                    },
                }
            };
            if closed {
                return;
            }
            // Reconnect at once after a working stream ends: a refusal proves that the process exited.
            if connected_at.elapsed() >= backoff_max {
                backoff = RECONNECT_BACKOFF_MIN;
                continue;
            }
        }
        tokio::time::sleep(backoff).await;
        backoff = (backoff * 2).min(backoff_max);
        // Discard heartbeats that went stale during the backoff.
        while heartbeats.try_recv().is_ok() {}
    }
}

/// Whether the error was caused by a refused connection.
fn is_connection_refused(status: &Status) -> bool {
    let mut cause: Option<&(dyn Error + 'static)> = Some(status);
    while let Some(error) = cause {
        if error
            .downcast_ref::<io::Error>()
            .is_some_and(|error| error.kind() == io::ErrorKind::ConnectionRefused)
        {
            return true;
        }
        cause = error.source();
    }
    false
}

struct LinkStream {
    tx: mpsc::Sender<Requests>,
    rx: Streaming<Responses>,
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

async fn run_link(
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
                Ok(Some(message)) => message.responses.into_iter().for_each(|response| pending.complete(response)),
                Ok(None) => return ended("the peer closed the stream"),
                Err(status) => return ended(status.message()),
            },
        }
    }
}

#[cfg(test)]
pub(crate) mod fake;
#[cfg(test)]
mod tests;
