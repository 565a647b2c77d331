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
//! Node heartbeats use a separate stream (`heartbeat_stream`).
//!
//! Timeouts follow the peer's round trip (`round_trips`). A connection is needed to measure it, so the first attempts
//! allow for the greatest supported distance. Links to a distant peer are kept open, because opening one costs three
//! round trips.
//!
//! Each call has its own deadline, and a late response is dropped. openraft does the retries, and `connector` the
//! encryption.

mod heartbeat_stream;
mod link;

use crate::{
    config::{RaftOptions, TAKEOVER_LEASES, loss_allowance},
    storage::snapshot::rate_limit::SnapshotRateLimiter,
    transport::{
        connector::Connector,
        processes::{NodeProcess, PeerProcesses, PeerRefusals},
        round_trips::{Distance, RoundTrips},
    },
};
use heartbeat_stream::run_heartbeat_stream;
use link::run_link;
use parking_lot::{Mutex, RwLock};
use placement::{NodeId, rtt::ALLOWANCE_MAX_MS};
use proto::raft::v1::{NodeHeartbeat, Request, request, response};
use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    sync::{Arc, atomic::AtomicU64},
    time::Duration,
};
use tokio::{
    runtime::Handle,
    sync::{Notify, mpsc, oneshot, watch},
};
use tonic::{Status, transport::Channel};

/// Maximum message size. An append is limited to `append_bytes_max`, or to a single larger entry.
pub(crate) const MESSAGE_MAX: usize = 64 * 1024 * 1024;
/// Capacity of a peer's heartbeat queue. Older heartbeats would be stale.
const HEARTBEAT_QUEUE: usize = 8;
/// HTTP/2 keepalive interval, and the keepalive timeout on a LAN.
const KEEP_ALIVE: Duration = Duration::from_secs(1);
/// Round trips until the first response on a new connection: TCP, TLS and the request.
const SETUP_ROUND_TRIPS: u64 = 3;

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

struct CachedChannel {
    address: String,
    /// The distance that the channel's timeouts were chosen for.
    distance: Distance,
    channel: Channel,
}

/// This node's connections to all peers.
pub(crate) struct PeerConnections {
    options: RaftOptions,
    connector: Connector,
    /// The host's runtime, which runs every link and connection.
    pub(crate) runtime: Handle,
    /// The rate limiter for all outgoing snapshots.
    pub(crate) snapshot_limiter: SnapshotRateLimiter,
    pub(crate) round_trips: RoundTrips,
    /// The round trip to the farthest edge. Edges are not Raft peers, so `Host::set_edge_round_trip_ms` sets it.
    pub(crate) edge_round_trip_ms: AtomicU64,
    /// This process, which each stream names.
    pub(crate) own_process: Option<NodeProcess>,
    pub(crate) processes: Arc<PeerProcesses>,
    pub(crate) refusals: Mutex<PeerRefusals>,
    /// Receives the reason when the peers have refused this process for good.
    failed: watch::Sender<Option<String>>,
    addresses: RwLock<BTreeMap<NodeId, String>>,
    links: Mutex<BTreeMap<(NodeId, TrafficClass), mpsc::Sender<QueuedCall>>>,
    heartbeats: Mutex<BTreeMap<NodeId, mpsc::Sender<NodeHeartbeat>>>,
    channels: Mutex<HashMap<(NodeId, TrafficClass), CachedChannel>>,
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
            runtime: Handle::current(),
            round_trips: RoundTrips::default(),
            edge_round_trip_ms: AtomicU64::new(0),
            own_process: None,
            processes: Arc::default(),
            refusals: Mutex::default(),
            failed: watch::Sender::default(),
            addresses: RwLock::default(),
            links: Mutex::default(),
            heartbeats: Mutex::default(),
            channels: Mutex::default(),
            refused: Mutex::default(),
            lost: RwLock::default(),
            ticker_wakeup: Notify::new(),
        }
    }

    /// Names `process` in each stream, and reports its final refusal to `failed`.
    pub(crate) fn for_process(self, process: NodeProcess, failed: watch::Sender<Option<String>>) -> PeerConnections {
        PeerConnections {
            own_process: Some(process),
            failed,
            ..self
        }
    }

    fn named_request<T>(&self, message: T) -> tonic::Request<T> {
        let mut request = tonic::Request::new(message);
        if let Some(process) = &self.own_process {
            process.add_to(request.metadata_mut());
        }
        request
    }

    /// Stops this node if the end of a heartbeat stream proves that another process has its place.
    fn stop_if_refused(&self, node: NodeId, error: Option<&Status>) {
        let takeover_time = self.options.quiesced_detection_time() + self.options.election_max * TAKEOVER_LEASES;
        let detection_time = takeover_time + loss_allowance(ALLOWANCE_MAX_MS);
        let mut live_peers = self.nodes();
        live_peers.retain(|peer| self.processes.incarnation_of(*peer).is_some() && !self.is_lost(*peer));
        let must_stop = self.refusals.lock().must_stop(node, error, &live_peers, detection_time);
        if must_stop && self.failed.borrow().is_none() {
            self.failed.send_replace(error.map(|error| error.message().to_owned()));
        }
    }

    pub(crate) fn options(&self) -> &RaftOptions {
        &self.options
    }

    /// What the timeout of a call to `node` adds at a distance.
    pub(crate) fn loss_allowance(&self, node: NodeId) -> Duration {
        loss_allowance(self.round_trips.allowance_ms(node))
    }

    /// Adds or updates peer addresses.
    pub(crate) fn set_addresses(&self, addresses: impl IntoIterator<Item = (NodeId, String)>) {
        self.addresses.write().extend(addresses);
    }

    /// Adds a peer that has joined since this node's cluster map was current.
    pub(crate) fn add_if_unknown(&self, node: NodeId, address: &str) {
        self.addresses.write().entry(node).or_insert_with(|| address.to_owned());
    }

    /// The address that a live peer has stated.
    pub(crate) fn stated_address(&self, node: NodeId) -> Option<String> {
        self.processes.address_of(node).filter(|_| !self.is_lost(node))
    }

    /// A stated address precedes that of the cluster map, whose update may need this very connection.
    pub(crate) fn address_of(&self, node: NodeId) -> Option<String> {
        let stated = self.stated_address(node);
        stated.or_else(|| self.addresses.read().get(&node).cloned())
    }

    /// Queues a request. `PendingCall` yields the response. `timeout` is for a LAN, and grows with the distance.
    pub(crate) fn call(
        self: &Arc<Self>,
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
        let timeout = timeout + self.loss_allowance(node);
        Ok(PendingCall {
            response: rx,
            deadline: tokio::time::Instant::now() + timeout,
            timeout,
        })
    }

    /// Opens the links to live distant peers, or keeps them from idling, so that neither an election nor the first
    /// command after a pause waits for a handshake. It sends an empty request, which the peer refuses.
    pub(crate) fn keep_distant_links_open(self: &Arc<Self>) {
        let is_wanted = |node: &NodeId| self.round_trips.distance(*node) == Distance::Far && !self.is_lost(*node);
        for node in self.nodes().into_iter().filter(is_wanted) {
            for class in [TrafficClass::Control, TrafficClass::Append] {
                let (request, responder) = (Request::default(), oneshot::channel().0);
                // A full queue means that the link is in use.
                let _ = self.link(node, class).try_send(QueuedCall { request, responder });
            }
        }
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
    pub(crate) fn send_heartbeat(self: &Arc<Self>, node: NodeId, heartbeat: NodeHeartbeat) {
        let mut heartbeats = self.heartbeats.lock();
        let link = heartbeats.entry(node).or_insert_with(|| {
            let (tx, rx) = mpsc::channel(HEARTBEAT_QUEUE);
            let _entered = self.runtime.enter();
            erased::spawn(run_heartbeat_stream(Arc::downgrade(self), node, rx));
            tx
        });
        let _ = link.try_send(heartbeat);
    }

    fn link(self: &Arc<Self>, node: NodeId, class: TrafficClass) -> mpsc::Sender<QueuedCall> {
        let mut links = self.links.lock();
        let link = links.entry((node, class)).or_insert_with(|| {
            let (tx, rx) = mpsc::channel(self.options.link_queue.max(1));
            let _entered = self.runtime.enter();
            // The task holds a weak reference, so it ends when the host drops `PeerConnections`.
            erased::spawn(run_link(Arc::downgrade(self), node, class, rx));
            tx
        });
        link.clone()
    }

    /// A lazily connected channel to a node, cached until its address changes or it turns out to be distant.
    pub(crate) fn channel(&self, node: NodeId, class: TrafficClass) -> Result<Channel, CallError> {
        let address = self.address_of(node);
        let address = address.ok_or_else(|| CallError::Unreachable(format!("node {} has no address", node.0)))?;
        let distance = self.round_trips.distance(node);
        let mut channels = self.channels.lock();
        if let Some(cached) = channels.get(&(node, class))
            && cached.address == address
            && (distance != Distance::Far || cached.distance == Distance::Far)
        {
            return Ok(cached.channel.clone());
        }
        let endpoint = Channel::from_shared(format!("http://{address}"))
            .map_err(|error| CallError::Unreachable(error.to_string()))?
            .connect_timeout(connect_timeout(&self.options, distance))
            .tcp_nodelay(true)
            .http2_keep_alive_interval(KEEP_ALIVE)
            .keep_alive_timeout(keep_alive_timeout(distance))
            .keep_alive_while_idle(true);
        let _entered = self.runtime.enter();
        let channel = self.connector.channel(node, &endpoint);
        let cached = CachedChannel {
            address,
            distance,
            channel: channel.clone(),
        };
        channels.insert((node, class), cached);
        Ok(channel)
    }

    /// Called when a stream has failed. Drops its channel if the next connection needs other timeouts.
    fn drop_outdated_channel(&self, node: NodeId, class: TrafficClass) {
        let (key, distance) = ((node, class), self.round_trips.distance(node));
        let mut channels = self.channels.lock();
        if channels.get(&key).is_some_and(|cached| cached.distance != distance) {
            channels.remove(&key);
        }
    }
}

fn connect_timeout(options: &RaftOptions, distance: Distance) -> Duration {
    match distance {
        Distance::Lan => options.rpc_timeout,
        Distance::Unmeasured | Distance::Far => {
            options.rpc_timeout + Duration::from_millis(SETUP_ROUND_TRIPS * ALLOWANCE_MAX_MS)
        }
    }
}

/// An unmeasured peer gets the LAN's timeout, because a LAN keeps its first connections. That is long enough for any
/// distance, except when packets are lost.
fn keep_alive_timeout(distance: Distance) -> Duration {
    match distance {
        Distance::Unmeasured | Distance::Lan => KEEP_ALIVE,
        Distance::Far => KEEP_ALIVE + loss_allowance(ALLOWANCE_MAX_MS),
    }
}

#[cfg(test)]
pub(crate) mod fake;
#[cfg(test)]
mod tests;
