//! Lease-based failure detector: one lease per peer node, shared by all groups.
//!
//! A peer is lost after `silence` without a heartbeat. Each heartbeat carries the process's incarnation (`life`). A new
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
//! the exit, and the peer is *surely* lost at once. Power loss gives neither signal and needs the timeout.
//!
//! **Local pauses are discounted.** After this process is frozen, every peer looks silent. So a late tick extends all
//! leases by the length of the gap.
//!
//! This module is sans-IO: time is an argument, in milliseconds.

use crate::options::RaftOptions;
use placement::NodeId;
use std::{collections::BTreeMap, time::Duration};

/// A gap between ticks of more than this many heartbeat intervals means that this process was frozen.
const LATE_PACES: u64 = 4;
/// A quiesced peer is lost after this many of its announced intervals.
const PAUSES: u64 = 3;
/// Cap on an announced interval, in lease durations.
const PAUSE_SILENCES: u64 = 10;
/// A peer that has never sent a heartbeat is lost this many lease durations after startup.
const UNKNOWN_SILENCES: u64 = 3;

/// The timeout for a quiesced peer that uses the same heartbeat interval as this node.
pub(crate) fn patience_at_rest(raft: &RaftOptions) -> Duration {
    let pause = super::calm_pause(raft).min(raft.election_max * PAUSE_SILENCES as u32);
    raft.election_max.max(pause * PAUSES as u32)
}

#[derive(Debug)]
struct Peer {
    life: u64,
    heard: u64,
    /// When the peer appeared, returned or restarted.
    since: u64,
    lost_at: Option<u64>,
    leaving: bool,
    unfit: bool,
    /// The announced interval until its next heartbeat, or 0 for the normal one.
    next: u64,
    /// Number of open heartbeat streams from the peer.
    ways: u32,
    /// A connection to it was refused, and no heartbeat has arrived since.
    refused: bool,
    /// Its process is known to have exited.
    surely: bool,
}

/// The sender's status in a node heartbeat.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Said {
    /// The process's incarnation.
    pub(crate) life: u64,
    /// The node is shutting down.
    pub(crate) leaving: bool,
    /// The node is too unhealthy to lead.
    pub(crate) unfit: bool,
    /// For a quiesced node, the maximum milliseconds until its next heartbeat. 0 means the normal interval.
    pub(crate) next: u64,
}

/// A peer's liveness.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Known {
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
        surely: bool,
    },
}

/// The failure detector: the leases of all peers.
#[derive(Debug)]
pub(crate) struct Lives {
    pace: u64,
    silence: u64,
    began: u64,
    looked: u64,
    peers: BTreeMap<NodeId, Peer>,
    changes: u64,
    /// Since when a local replica has been active, as seen by ticks.
    awake: Option<u64>,
    /// Since when this node or any live peer has been active.
    brisk: Option<u64>,
}

/// What a heartbeat changed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Heard {
    /// The peer appeared, returned or restarted.
    pub(crate) anew: bool,
    /// The cluster just left full quiescence, so the peer expects a prompt heartbeat from this node.
    pub(crate) stirs: bool,
}

impl Lives {
    /// Starts with no known peers. `pace` is the heartbeat interval and `silence` the lease duration, in milliseconds.
    pub(crate) fn new(pace: u64, silence: u64, now: u64) -> Lives {
        Lives {
            pace,
            silence,
            began: now,
            looked: now,
            peers: BTreeMap::new(),
            changes: 0,
            awake: Some(now),
            brisk: Some(now),
        }
    }

    /// Records a heartbeat.
    pub(crate) fn hear(&mut self, now: u64, node: NodeId, said: Said) -> Heard {
        let Said {
            life,
            leaving,
            unfit,
            next,
        } = said;
        let next = next.min(self.silence * PAUSE_SILENCES);
        let known = self.peers.entry(node).or_insert(Peer {
            life,
            heard: now,
            since: now,
            lost_at: Some(now),
            leaving,
            unfit,
            next,
            ways: 0,
            refused: false,
            surely: false,
        });
        (known.refused, known.surely) = (false, false);
        let anew = known.lost_at.is_some() || known.life != life;
        if anew {
            (known.life, known.since, known.lost_at) = (life, now, None);
        }
        self.changes += u64::from(anew || (known.leaving, known.unfit) != (leaving, unfit));
        (known.heard, known.leaving, known.unfit, known.next) = (now, leaving, unfit, next);
        let brisk = self.brisk;
        self.stir(now);
        let stirs = brisk.is_none() && self.brisk.is_some();
        Heard { anew, stirs }
    }

    /// Updates whether any node is active.
    fn stir(&mut self, now: u64) {
        let awake = |peer: &Peer| peer.lost_at.is_none() && peer.next == 0;
        let brisk = self.awake.is_some() || self.peers.values().any(awake);
        self.brisk = brisk.then(|| self.brisk.unwrap_or(now));
    }

    /// Records that a known peer opened a heartbeat stream.
    pub(crate) fn way(&mut self, node: NodeId) {
        if let Some(peer) = self.peers.get_mut(&node) {
            peer.ways += 1;
        }
    }

    /// Records that a heartbeat stream closed. Returns `true` if that proves the peer's exit.
    pub(crate) fn way_ended(&mut self, now: u64, node: NodeId) -> bool {
        if let Some(peer) = self.peers.get_mut(&node) {
            peer.ways = peer.ways.saturating_sub(1);
        }
        self.judge(now, node)
    }

    /// Records a refused connection. Returns `true` if that proves the peer's exit.
    pub(crate) fn refused(&mut self, now: u64, node: NodeId) -> bool {
        if let Some(peer) = self.peers.get_mut(&node) {
            peer.refused = true;
        }
        self.judge(now, node)
    }

    fn judge(&mut self, now: u64, node: NodeId) -> bool {
        let Some(peer) = self.peers.get_mut(&node) else {
            return false;
        };
        let lost = peer.ways == 0 && peer.refused && !peer.surely;
        if lost {
            peer.surely = true;
            peer.lost_at = Some(now);
            self.changes += 1;
        }
        lost
    }

    /// Expires leases and returns the newly lost peers. `paused` is how long this node deliberately slept since the
    /// last tick. `awake` is whether any local replica is active.
    pub(crate) fn look(&mut self, now: u64, paused: u64, awake: bool) -> Vec<NodeId> {
        let gap = now.saturating_sub(self.looked);
        self.looked = now;
        let away = if gap > self.pace * LATE_PACES + paused { gap } else { 0 };
        self.awake = awake.then(|| self.awake.map_or(now, |since| (since + away).min(now)));
        let mut lost = Vec::new();
        for (node, peer) in &mut self.peers {
            peer.heard = (peer.heard + away).min(now);
            let (since, patience) = match self.awake {
                // A quiesced peer that is alive learns of the wake-up and responds within one lease.
                Some(awake) if peer.next > 0 => (peer.heard.max(awake), self.silence),
                Some(_) => (peer.heard, self.silence),
                None => (peer.heard, self.silence.max(peer.next * PAUSES)),
            };
            #[cfg(feature = "sim")]
            let patience = match crate::sim::planted(crate::sim::Plant::SilenceUnseen) {
                true => u64::MAX,
                false => patience,
            };
            if peer.lost_at.is_none() && now - since >= patience {
                peer.lost_at = Some(now);
                lost.push(*node);
            }
        }
        self.changes += lost.len() as u64;
        self.stir(now);
        lost
    }

    /// A peer's liveness at `now`.
    pub(crate) fn known(&self, now: u64, node: NodeId) -> Known {
        match self.peers.get(&node) {
            Some(Peer {
                lost_at: Some(at),
                surely,
                ..
            }) => Known::Lost {
                at: *at,
                surely: *surely,
            },
            Some(Peer { since, .. }) => Known::Alive { since: *since },
            None if now < self.began + self.silence * UNKNOWN_SILENCES => Known::Unknown,
            None => Known::Lost {
                at: self.began,
                surely: false,
            },
        }
    }

    /// Whether a peer sent a heartbeat in the last `fresh` ms. During and just after full quiescence, its announced
    /// interval applies if that is longer.
    pub(crate) fn is_fresh(&self, now: u64, node: NodeId, fresh: u64) -> bool {
        let rested = self.brisk.is_none_or(|since| now.saturating_sub(since) < self.silence);
        let fresh = |peer: &Peer| {
            let pause = if rested { peer.next * 3 / 2 } else { 0 };
            now.saturating_sub(peer.heard) < fresh.max(pause)
        };
        self.peers.get(&node).is_some_and(fresh)
    }

    /// Whether all nodes are quiesced, which allows the slow heartbeat rate.
    pub(crate) fn all_rest(&self) -> bool {
        self.brisk.is_none()
    }

    /// Whether a peer announced its shutdown.
    pub(crate) fn leaves(&self, node: NodeId) -> bool {
        self.peers.get(&node).is_some_and(|peer| peer.leaving)
    }

    /// Whether a peer reported itself too unhealthy to lead.
    pub(crate) fn is_unfit(&self, node: NodeId) -> bool {
        self.peers.get(&node).is_some_and(|peer| peer.unfit)
    }

    /// A counter that increments whenever a peer's state changes.
    pub(crate) fn changes(&self) -> u64 {
        self.changes
    }

    /// Number of live peers.
    pub(crate) fn alive(&self) -> usize {
        self.peers.values().filter(|peer| peer.lost_at.is_none()).count()
    }
}

#[cfg(test)]
mod tests;
