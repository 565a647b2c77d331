//! The pool of clients for all other nodes.
//!
//! Each node of the cluster map has a client with a clock stream, which also shows its liveness and its distance. A
//! stateless node has no clock to read and is alive while the roster lists it, so it gets a client only on demand and
//! is never pinged.

use super::{ClockEstimates, ClusterFence, GrpcLimits, PeerClient};
use auction::{Reply, ReplyTo};
use bytes::Bytes;
use parking_lot::RwLock;
use placement::{ClusterMap, NodeId, ShardId, roster::Roster, rtt::RoundTrip};
use raft_store::{Connector, HybridClock, migration};
use router_core::ports::PortError;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::AbortHandle;

/// The nodes that a pool reaches.
#[derive(Clone)]
pub struct PeerDirectory {
    pub map: watch::Receiver<Arc<ClusterMap>>,
    pub roster: watch::Receiver<Arc<Roster>>,
}

struct Peer {
    client: PeerClient,
    /// Set for a node of the cluster map.
    pinger: Option<AbortHandle>,
}

impl Drop for Peer {
    fn drop(&mut self) {
        if let Some(pinger) = &self.pinger {
            pinger.abort();
        }
    }
}

pub struct PeerPool {
    me: NodeId,
    limits: GrpcLimits,
    dial: Connector,
    clocks: Arc<ClockEstimates>,
    /// This node's clock, which travels with its calls and with the responses of its services.
    pub hybrid_clock: HybridClock,
    ping_interval: Duration,
    directory: PeerDirectory,
    peers: RwLock<HashMap<NodeId, Peer>>,
}

impl PeerPool {
    /// Creates the pool, and spawns a task that keeps it in sync with `directory`.
    pub fn start(
        me: NodeId,
        limits: GrpcLimits,
        dial: Connector,
        clocks: Arc<ClockEstimates>,
        hybrid_clock: HybridClock,
        ping_interval: Duration,
        mut directory: PeerDirectory,
    ) -> Arc<PeerPool> {
        let pool = Arc::new(PeerPool {
            me,
            limits,
            dial,
            clocks,
            hybrid_clock,
            ping_interval,
            directory: directory.clone(),
            peers: RwLock::default(),
        });
        let weak = Arc::downgrade(&pool);
        erased::spawn(async move {
            loop {
                let Some(pool) = weak.upgrade() else { return };
                pool.sync(None);
                drop(pool);
                tokio::select! {
                    Ok(()) = directory.map.changed() => {}
                    Ok(()) = directory.roster.changed() => {}
                    else => return,
                }
            }
        });
        pool
    }

    /// Drops the clients of nodes that have left or moved, and creates those for the cluster map and for `wanted`.
    fn sync(&self, wanted: Option<NodeId>) {
        let mut peers = self.peers.write();
        let (map, roster) = (
            self.directory.map.borrow().clone(),
            self.directory.roster.borrow().clone(),
        );
        let address = |node: NodeId| match map.nodes.get(&node) {
            Some(known) => Some(known.grpc.as_str()),
            None => roster.get(node).map(|member| member.grpc.as_str()),
        };
        let needs_pings = |node: NodeId| map.nodes.contains_key(&node);
        peers.retain(|node, peer| {
            address(*node) == Some(peer.client.address.as_str()) && peer.pinger.is_some() == needs_pings(*node)
        });
        for node in map.nodes.keys().copied().chain(wanted) {
            if node != self.me
                && !peers.contains_key(&node)
                && let Some(address) = address(node)
                && let Some(client) = self.connect(node, address)
            {
                let ping = || erased::spawn(client.clone().follow_clocks(self.clocks.clone(), self.ping_interval));
                let pinger = needs_pings(node).then(|| ping().abort_handle());
                peers.insert(node, Peer { client, pinger });
            }
        }
    }

    fn connect(&self, node: NodeId, address: &str) -> Option<PeerClient> {
        let clock = self.hybrid_clock.clone();
        PeerClient::new(node, address, self.limits, &self.dial, clock, self.fence())
    }

    pub(crate) fn fence(&self) -> ClusterFence {
        ClusterFence::new(self.directory.map.clone())
    }

    /// Returns the client for `node`.
    pub fn get(&self, node: NodeId) -> Result<PeerClient, PortError> {
        let existing = || self.peers.read().get(&node).map(|peer| peer.client.clone());
        // Users can name any id in a session's URL, so an unknown one must not take the write lock.
        let created = || {
            if self.is_in_map(node) || self.is_in_roster(node) {
                self.sync(Some(node));
            }
            existing()
        };
        existing().or_else(created).ok_or(PortError::Unreachable(node.0))
    }

    /// Like `get`, for calls to the node's shards. While the cluster waits for its upgrade, the node may run an older
    /// release, which must not be given data in this one's formats.
    pub(crate) fn shard_peer(&self, node: NodeId) -> Result<PeerClient, PortError> {
        if migration::is_waiting(&self.directory.map.borrow()) {
            return Err(PortError::Unreachable(node.0));
        }
        self.get(node)
    }

    /// Forwards an encoded command to `node`, without a timeout.
    pub fn send(&self, node: NodeId, shard: ShardId, epoch: u64, command: Bytes, reply_to: ReplyTo) {
        // This runs for every bid, so avoid cloning the whole client.
        let existing = self.peers.read().get(&node).map(|peer| peer.client.commands.clone());
        match existing.or_else(|| self.get(node).ok().map(|client| client.commands)) {
            Some(stream) => stream.send(shard, epoch, command, reply_to),
            None => reply_to.send(Reply::Unknown),
        }
    }

    fn is_in_map(&self, node: NodeId) -> bool {
        self.directory.map.borrow().nodes.contains_key(&node)
    }

    fn is_in_roster(&self, node: NodeId) -> bool {
        self.directory.roster.borrow().get(node).is_some()
    }

    /// See [`ClusterMap::data_holder`].
    pub(crate) fn data_holder(&self, node: NodeId) -> NodeId {
        self.directory.map.borrow().data_holder(node)
    }

    /// The other nodes that may store recordings: all SFUs, and all shard nodes that have not handed theirs over,
    /// whatever their roles are now.
    pub(crate) fn recording_nodes(&self) -> Vec<NodeId> {
        let map = self.directory.map.borrow().clone();
        let roster = self.directory.roster.borrow();
        let members = roster.members.values().filter(|member| member.id != self.me);
        let members = members.filter(|member| map.data_holder(member.id) == member.id);
        let holders = members.filter(|member| member.roles.shard || member.roles.sfu);
        holders.map(|member| member.id).collect()
    }

    /// Whether a shard node has recently sent a heartbeat, or a stateless node is in the roster. This node is always
    /// alive. This is for routing calls: status and placement follow Raft's failure detector.
    pub fn is_alive(&self, node: NodeId) -> bool {
        if !self.is_in_map(node) {
            return node == self.me || self.is_in_roster(node);
        }
        let (now_us, peers) = (self.clocks.local_us(), self.peers.read());
        node == self.me
            || peers
                .get(&node)
                .is_some_and(|peer| peer.client.health.is_alive_at(now_us))
    }

    /// The measured round trips to the shard nodes.
    pub fn round_trips(&self) -> BTreeMap<NodeId, RoundTrip> {
        let peers = self.peers.read();
        let measured = peers
            .iter()
            .filter_map(|(node, peer)| Some((*node, peer.client.health.round_trip()?)));
        measured.collect()
    }

    /// Whether a node is known not to be alive. A shard node is neither alive nor down while its first ping is in
    /// flight.
    pub(crate) fn is_down(&self, node: NodeId) -> bool {
        let is_probed = self
            .peers
            .read()
            .get(&node)
            .is_some_and(|peer| peer.client.health.is_probed());
        (is_probed || !self.is_in_map(node)) && !self.is_alive(node)
    }
}
