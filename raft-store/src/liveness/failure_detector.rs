//! Lease-based failure detector: one lease per peer node, shared by all groups.
//!
//! A peer is lost after `lease_ms` without a heartbeat. Each heartbeat carries the process's incarnation. A new
//! incarnation means that the peer restarted and no longer leads any group.
//!
//! ```text
//!   unknown --heartbeat--> alive --timeout--> lost --heartbeat--> alive (since now)
//!                            '------- new incarnation ----------> alive (since now)
//! ```
//!
//! **Quiesced nodes send fewer heartbeats** if their peers are quiesced too. They announce the longer interval, and
//! peers wait for three of them. No bidding is in progress then, and a process exit is still detected at once, so only
//! a silent failure such as power loss is detected later. When any node becomes active, all return to the normal rate.
//! An active node applies the normal timeout, counted from when it woke.
//!
//! **A killed process is detected without a timeout.** Its heartbeat streams close and its port refuses connections.
//! Either alone is inconclusive (a broken connection, a stuck listener). Both together, with no heartbeat since, prove
//! the exit, and the peer is lost at once. Power loss gives neither signal and needs the timeout.
//!
//! **A distant peer's lease is longer** by the time that TCP may need to retransmit a heartbeat (`set_extension`).
//!
//! **Local pauses are discounted.** After this process is frozen, every peer looks silent. So a late tick extends all
//! leases by the length of the gap.
//!
//! This module is sans-IO: time is an argument, in milliseconds.

use crate::config::{DOUBLE_LOSS_TIMEOUTS, MAX_INTERVAL_LEASES, QUIESCED_MISSED_INTERVALS, TAKEOVER_LEASES};
use placement::NodeId;
use std::collections::BTreeMap;

/// A gap between ticks of more than this many heartbeat intervals means that this process was frozen.
const FREEZE_INTERVALS: u64 = 4;
/// A peer that has never sent a heartbeat is lost this many lease durations after startup.
const STARTUP_LEASES: u64 = 3;

#[derive(Debug)]
struct PeerLease {
    incarnation: u64,
    /// The start of the lease: the last heartbeat, moved forward by local pauses.
    last_heartbeat: u64,
    /// When the last heartbeat really arrived.
    received_at: u64,
    /// When the peer appeared, returned or restarted.
    alive_since: u64,
    lost_at: Option<u64>,
    leaving: bool,
    unhealthy: bool,
    /// The announced interval until its next heartbeat, or 0 for the normal one.
    next_interval_ms: u64,
    /// What its distance adds to the lease.
    extension_ms: u64,
    /// Number of open heartbeat streams from the peer.
    open_streams: u32,
    /// A connection to it was refused, and no heartbeat has arrived since.
    refused: bool,
    /// Its process is known to have exited.
    exited: bool,
}

/// The sender's status in a node heartbeat.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct HeartbeatStatus {
    /// The process's incarnation.
    pub(crate) incarnation: u64,
    /// The node is shutting down.
    pub(crate) leaving: bool,
    /// The node is too unhealthy to lead.
    pub(crate) unhealthy: bool,
    /// For a quiesced node, the maximum milliseconds until its next heartbeat. 0 means the normal interval.
    pub(crate) next_interval_ms: u64,
}

/// A peer's liveness.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum PeerLiveness {
    /// No heartbeat yet. The peer may still be starting.
    Unknown,
    /// Its heartbeats are arriving.
    Alive {
        /// Start of its uninterrupted uptime in this incarnation.
        since: u64,
    },
    /// Its lease expired, or its process exited.
    Lost {
        /// When the failure was detected.
        at: u64,
        /// The process is known to have exited, so it cannot still be a leader.
        exited: bool,
    },
}

/// The failure detector: the leases of all peers.
#[derive(Debug)]
pub(crate) struct FailureDetector {
    interval_ms: u64,
    lease_ms: u64,
    started_at: u64,
    last_tick: u64,
    peers: BTreeMap<NodeId, PeerLease>,
    changes: u64,
    /// Since when a local replica has been active, as seen by ticks.
    active_since: Option<u64>,
    /// Since when this node or any live peer has been active.
    cluster_active_since: Option<u64>,
}

/// What a heartbeat changed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct HeartbeatEffect {
    /// The peer appeared, returned or restarted.
    pub(crate) newly_alive: bool,
    /// The cluster just left full quiescence, so the peer expects a prompt heartbeat from this node.
    pub(crate) cluster_woke: bool,
}

impl FailureDetector {
    /// Starts with no known peers. `interval_ms` is the heartbeat interval.
    pub(crate) fn new(interval_ms: u64, lease_ms: u64, now: u64) -> FailureDetector {
        FailureDetector {
            interval_ms,
            lease_ms,
            started_at: now,
            last_tick: now,
            peers: BTreeMap::new(),
            changes: 0,
            active_since: Some(now),
            cluster_active_since: Some(now),
        }
    }

    /// Records a heartbeat.
    pub(crate) fn record_heartbeat(&mut self, now: u64, node: NodeId, status: HeartbeatStatus) -> HeartbeatEffect {
        let HeartbeatStatus {
            incarnation,
            leaving,
            unhealthy,
            next_interval_ms,
        } = status;
        let next_interval_ms = next_interval_ms.min(self.lease_ms * MAX_INTERVAL_LEASES);
        let lease = self.peers.entry(node).or_insert(PeerLease {
            incarnation,
            last_heartbeat: now,
            received_at: now,
            alive_since: now,
            lost_at: Some(now),
            leaving,
            unhealthy,
            next_interval_ms,
            extension_ms: 0,
            open_streams: 0,
            refused: false,
            exited: false,
        });
        (lease.refused, lease.exited, lease.received_at) = (false, false, now);
        let newly_alive = lease.lost_at.is_some() || lease.incarnation != incarnation;
        if newly_alive {
            (lease.incarnation, lease.alive_since, lease.lost_at) = (incarnation, now, None);
        }
        self.changes += u64::from(newly_alive || (lease.leaving, lease.unhealthy) != (leaving, unhealthy));
        (
            lease.last_heartbeat,
            lease.leaving,
            lease.unhealthy,
            lease.next_interval_ms,
        ) = (now, leaving, unhealthy, next_interval_ms);
        let cluster_active_since = self.cluster_active_since;
        self.update_cluster_activity(now);
        let cluster_woke = cluster_active_since.is_none() && self.cluster_active_since.is_some();
        HeartbeatEffect {
            newly_alive,
            cluster_woke,
        }
    }

    /// Sets what a known peer's distance adds to its lease.
    pub(crate) fn set_extension(&mut self, node: NodeId, extension_ms: u64) {
        if let Some(peer) = self.peers.get_mut(&node) {
            peer.extension_ms = extension_ms;
        }
    }

    /// Updates whether any node is active.
    fn update_cluster_activity(&mut self, now: u64) {
        let active = |peer: &PeerLease| peer.lost_at.is_none() && peer.next_interval_ms == 0;
        let cluster_active_since = self.active_since.is_some() || self.peers.values().any(active);
        self.cluster_active_since = cluster_active_since.then(|| self.cluster_active_since.unwrap_or(now));
    }

    /// Records that a known peer opened a heartbeat stream.
    pub(crate) fn stream_opened(&mut self, node: NodeId) {
        if let Some(peer) = self.peers.get_mut(&node) {
            peer.open_streams += 1;
        }
    }

    /// Whether a new process may take a peer's place. A restart in place need not wait for the lease, if the previous
    /// process has closed its stream. One at another address may be a clone, which a short pause must not let in.
    pub(crate) fn is_vacant(&self, now: u64, node: NodeId, has_moved: bool) -> bool {
        match self.liveness(now, node) {
            PeerLiveness::Lost { at, exited } => {
                !has_moved || exited || now >= at + self.lease_ms * u64::from(TAKEOVER_LEASES)
            }
            _ => !has_moved && self.peers.get(&node).is_none_or(|peer| peer.open_streams == 0),
        }
    }

    /// Records that a heartbeat stream closed. Returns `true` if that proves the peer's exit.
    pub(crate) fn stream_closed(&mut self, now: u64, node: NodeId) -> bool {
        if let Some(peer) = self.peers.get_mut(&node) {
            peer.open_streams = peer.open_streams.saturating_sub(1);
        }
        self.detect_exit(now, node)
    }

    /// Records a refused connection. Returns `true` if that proves the peer's exit.
    pub(crate) fn connection_refused(&mut self, now: u64, node: NodeId) -> bool {
        if let Some(peer) = self.peers.get_mut(&node) {
            peer.refused = true;
        }
        self.detect_exit(now, node)
    }

    fn detect_exit(&mut self, now: u64, node: NodeId) -> bool {
        let Some(peer) = self.peers.get_mut(&node) else {
            return false;
        };
        let lost = peer.open_streams == 0 && peer.refused && !peer.exited;
        if lost {
            peer.exited = true;
            peer.lost_at = Some(now);
            self.changes += 1;
        }
        lost
    }

    /// Expires leases and returns the newly lost peers. `paused` is how long this node deliberately slept since the
    /// last tick. `active` is whether any local replica is active.
    pub(crate) fn tick(&mut self, now: u64, paused: u64, active: bool) -> Vec<NodeId> {
        let gap = now.saturating_sub(self.last_tick);
        self.last_tick = now;
        let frozen_ms = if gap > self.interval_ms * FREEZE_INTERVALS + paused {
            gap
        } else {
            0
        };
        self.active_since = active.then(|| self.active_since.map_or(now, |since| (since + frozen_ms).min(now)));
        let mut lost = Vec::new();
        for (node, peer) in &mut self.peers {
            peer.last_heartbeat = (peer.last_heartbeat + frozen_ms).min(now);
            let lease_ms = self.lease_ms + peer.extension_ms;
            let (since, timeout) = match self.active_since {
                // A quiesced peer that is alive learns of the wake-up and responds within one lease.
                Some(active) if peer.next_interval_ms > 0 => (peer.last_heartbeat.max(active), lease_ms),
                Some(_) => (peer.last_heartbeat, lease_ms),
                None => (
                    peer.last_heartbeat,
                    lease_ms
                        .max(peer.next_interval_ms * QUIESCED_MISSED_INTERVALS)
                        .max(peer.next_interval_ms + peer.extension_ms),
                ),
            };
            #[cfg(feature = "sim")]
            let timeout = match crate::testing::is_enabled(crate::testing::Mutant::DeadNodeUndetected) {
                true => u64::MAX,
                false => timeout,
            };
            if peer.lost_at.is_none() && now - since >= timeout {
                peer.lost_at = Some(now);
                lost.push(*node);
            }
        }
        self.changes += lost.len() as u64;
        self.update_cluster_activity(now);
        lost
    }

    /// A peer's liveness at `now`.
    pub(crate) fn liveness(&self, now: u64, node: NodeId) -> PeerLiveness {
        match self.peers.get(&node) {
            Some(PeerLease {
                lost_at: Some(at),
                exited,
                ..
            }) => PeerLiveness::Lost {
                at: *at,
                exited: *exited,
            },
            Some(PeerLease { alive_since: since, .. }) => PeerLiveness::Alive { since: *since },
            None if now < self.started_at + self.lease_ms * STARTUP_LEASES => PeerLiveness::Unknown,
            None => PeerLiveness::Lost {
                at: self.started_at,
                exited: false,
            },
        }
    }

    /// Whether a peer sent a heartbeat in the last `fresh` ms. During and just after full quiescence, its announced
    /// interval applies if that is longer. A distant peer is allowed one retransmission on top.
    pub(crate) fn is_fresh(&self, now: u64, node: NodeId, fresh: u64) -> bool {
        let was_quiesced = self
            .cluster_active_since
            .is_none_or(|since| now.saturating_sub(since) < self.lease_ms);
        let fresh = |peer: &PeerLease| {
            let interval = if was_quiesced { peer.next_interval_ms * 3 / 2 } else { 0 };
            now.saturating_sub(peer.last_heartbeat) < fresh.max(interval) + peer.extension_ms / DOUBLE_LOSS_TIMEOUTS
        };
        self.peers.get(&node).is_some_and(fresh)
    }

    /// Milliseconds since each known peer's last heartbeat. Local pauses count, because they prove no contact.
    pub(crate) fn silences(&self, now: u64) -> impl Iterator<Item = (NodeId, u64)> {
        let peers = self.peers.iter();
        peers.map(move |(node, peer)| (*node, now.saturating_sub(peer.received_at)))
    }

    /// Whether all nodes are quiesced, which allows the slow heartbeat rate.
    pub(crate) fn all_quiesced(&self) -> bool {
        self.cluster_active_since.is_none()
    }

    /// Whether a peer announced its shutdown.
    pub(crate) fn is_leaving(&self, node: NodeId) -> bool {
        self.peers.get(&node).is_some_and(|peer| peer.leaving)
    }

    /// Whether a peer reported itself too unhealthy to lead.
    pub(crate) fn is_unhealthy(&self, node: NodeId) -> bool {
        self.peers.get(&node).is_some_and(|peer| peer.unhealthy)
    }

    /// A counter that increments whenever a peer's state changes.
    pub(crate) fn changes(&self) -> u64 {
        self.changes
    }

    /// Number of live peers.
    pub(crate) fn alive_count(&self) -> usize {
        self.peers.values().filter(|peer| peer.lost_at.is_none()).count()
    }
}

#[cfg(test)]
mod tests;
