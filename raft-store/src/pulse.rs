//! Coalesced node heartbeats (pulses), and the shared ticker that replaces per-group Raft timers.
//!
//! With openraft's timers, each idle replica costs a tick every 10 ms and a heartbeat every 50 ms, so they are
//! disabled. Instead each node sends one heartbeat to every other node. One task ticks all local replicas, twice per
//! heartbeat, and performs the actions that `watch` returns.
//!
//! ```text
//!   node A                                   node B
//!   tick --Pulse{life, asks, wake}---------> renews A's lease; handles its quiesce requests
//!     |  <-------Pulse{life, answers}------- tick
//!     '--> Raft heartbeats of all groups that need one, batched into one frame per peer
//! ```
//!
//! **Quiescence.** An idle leader requests that its live followers quiesce. A follower agrees only if it has the
//! leader's exact vote and last index, has applied everything, and has no pending timer. Once all agree, the leader
//! quiesces too. The group then sends nothing, and a tick only checks one flag. It wakes:
//!
//! - on any proposal, or any message of the group except those sent to a dead node (`rest`);
//! - at each follower, when the leader's node dies or restarts. The followers then campaign in succession order;
//! - at the leader, when a follower's node returns, so that the follower learns the leader before it campaigns;
//! - at every replica, five seconds before a scheduled start, by cluster wall time.
//!
//! **A dead leader is always detected.** A quiesced follower monitors its leader's node. Leadership moves only through
//! votes, and a vote request is a message, which wakes the group. So either that node is alive in the same incarnation,
//! and the leader with it, or the follower campaigns. A live auction's timer prevents quiescence.
//!
//! **Clocks.** Each heartbeat carries the node's clocks for skew detection (`clock::fleet`). A node with a faulty clock
//! or a stalled disk reports itself unhealthy, transfers its leaderships, and campaigns last.
//!
//! Elections and wake-ups are limited per tick, which avoids a thundering herd when a node fails or returns.
//!
//! Sans-IO modules decide: `lives` (failure detector), `watch` (election timer) and `balance` (leader rebalancing).

mod balance;
pub(crate) mod lives;
mod rounds;
mod view;
pub(crate) mod watch;

use crate::{
    clock::{fleet::Fleet, proposer::ProposerHandle},
    group::{Ground, Group},
    host::Seat,
    metrics,
    options::RaftOptions,
    peers::Peers,
    server::Groups,
    versions::{self, Agreed},
    wire,
};
use lives::Lives;
use parking_lot::Mutex;
use placement::NodeId;
use proto::raft::v1 as pb;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU32, Ordering},
    },
};
use tokio::{sync::watch as news, time::Instant};

pub(crate) use rounds::{Now, calm_pause, run};

/// Quiesce requests and state digests to send with the next heartbeat to each node.
type Out = BTreeMap<NodeId, (Vec<pb::RestAsk>, Vec<pb::Mark>)>;

/// Sends this node's heartbeats and processes those of its peers.
pub(crate) struct Pulse {
    me: NodeId,
    began: Instant,
    options: watch::Options,
    /// In milliseconds.
    wake_ahead: u64,
    home: balance::Options,
    raft: RaftOptions,
    peers: Arc<Peers>,
    groups: Groups,
    agreed: Arc<Agreed>,
    lives: Mutex<Lives>,
    fleet: Fleet,
    /// Nodes that appeared, returned or restarted since the last tick.
    anew: Mutex<BTreeSet<NodeId>>,
    /// Responses to quiesce requests since the last tick.
    answers: Mutex<Vec<pb::RestAnswer>>,
    leaving: AtomicBool,
    /// Maximum interval until the next heartbeat while all local replicas are quiesced, and otherwise 0.
    next_ms: AtomicU32,
    woken: news::Sender<u64>,
}

impl Pulse {
    pub(crate) fn new(me: NodeId, ground: &Ground, groups: Groups, fleet: Fleet) -> Pulse {
        let raft = &ground.raft;
        let ms = |duration: std::time::Duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
        let options = watch::Options {
            pace: ms(raft.heartbeat).max(2),
            fresh: ms(raft.election_max) / 2,
            silence: ms(raft.election_max),
            step: ms(raft.election_min) / 2,
            rest_after: ms(raft.rest_after),
        };
        Pulse {
            me,
            began: ground.began,
            options,
            wake_ahead: ms(raft.wake_ahead),
            home: balance::Options {
                settled: ms(raft.home_after),
                ..balance::Options::default()
            },
            raft: raft.clone(),
            peers: ground.peers.clone(),
            groups,
            agreed: ground.agreed.clone(),
            lives: Mutex::new(Lives::new(options.pace, options.silence, 0)),
            fleet,
            anew: Mutex::default(),
            answers: Mutex::default(),
            leaving: AtomicBool::new(false),
            next_ms: AtomicU32::new(0),
            woken: ground.woken.clone(),
        }
    }

    fn now(&self) -> u64 {
        u64::try_from(self.began.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    /// Announces to all peers that this node is shutting down.
    pub(crate) fn leave(&self) {
        self.leaving.store(true, Ordering::Relaxed);
        self.say(BTreeMap::new());
    }

    /// Whether this node is about to stop.
    pub(crate) fn is_leaving(&self) -> bool {
        self.leaving.load(Ordering::Relaxed)
    }

    /// Sets the announced heartbeat interval of a fully quiesced node. `None` means that a replica is active.
    fn rests(&self, next: Option<u64>) {
        let ms = next.map_or(0, |ms| u32::try_from(ms).unwrap_or(u32::MAX));
        self.next_ms.store(ms, Ordering::Relaxed);
    }

    /// Whether this node is healthy enough to lead.
    pub(crate) fn is_fit(&self) -> bool {
        self.fleet.fitness().is_fit()
    }

    /// Cluster time and clock skew detection.
    pub(crate) fn fleet(&self) -> &Fleet {
        &self.fleet
    }

    /// Whether a peer is eligible to lead: alive, not shutting down, and with a healthy clock and disk.
    pub(crate) fn can_lead(&self, node: NodeId) -> bool {
        let lives = self.lives.lock();
        !lives.leaves(node)
            && !lives.is_unfit(node)
            && !self.fleet.strays(node)
            && matches!(lives.known(self.now(), node), lives::Known::Alive { .. })
    }

    /// Whether the failure detector considers `node` alive.
    pub(crate) fn lives(&self, node: NodeId) -> bool {
        matches!(self.lives.lock().known(self.now(), node), lives::Known::Alive { .. })
    }

    fn pulse(&self) -> pb::NodePulse {
        pb::NodePulse {
            node: self.me.0,
            life: self.fleet.life(),
            leaving: self.is_leaving(),
            cluster_version: self.agreed.version(),
            newest: versions::NEWEST,
            unfit: !self.is_fit(),
            next_ms: self.next_ms.load(Ordering::Relaxed),
            ..pb::NodePulse::default()
        }
    }

    /// Sends a heartbeat to every peer, with its part of `out`.
    fn say(&self, mut out: Out) {
        for node in self.peers.nodes() {
            if node != self.me {
                let (asks, marks) = out.remove(&node).unwrap_or_default();
                let pulse = pb::NodePulse {
                    asks,
                    marks,
                    ..self.pulse()
                };
                self.send(node, pulse);
            }
        }
    }

    /// Records that a peer opened a heartbeat stream.
    pub(crate) fn way(&self, node: NodeId) {
        self.lives.lock().way(node);
    }

    /// Records that a peer's heartbeat stream closed.
    pub(crate) fn way_ended(&self, node: NodeId) {
        let ended = self.lives.lock().way_ended(self.now(), node);
        if ended {
            self.ended(node);
        }
    }

    /// Records that a connection to a peer was refused.
    fn refused(&self, node: NodeId) {
        let ended = self.lives.lock().refused(self.now(), node);
        if ended {
            self.ended(node);
        }
    }

    fn ended(&self, node: NodeId) {
        tracing::info!(node = node.0, "a node's process has ended");
        self.look_now();
    }

    /// Triggers a tick immediately.
    pub(crate) fn look_now(&self) {
        self.peers.news().notify_one();
    }

    /// Sends a heartbeat to one node, with a fresh clock sample.
    fn send(&self, node: NodeId, pulse: pb::NodePulse) {
        let clock = Some(self.fleet.word(node));
        self.peers.pulse(node, pb::NodePulse { clock, ..pulse });
    }

    /// Handles a peer's heartbeat.
    pub(crate) fn take(&self, pulse: pb::NodePulse) {
        let node = NodeId(pulse.node);
        if !self.agreed.hears(node, pulse.cluster_version, pulse.newest) {
            return;
        }
        // Do this first, because any delay counts as round-trip time.
        self.fleet.hear(node, pulse.life, pulse.clock);
        let lives = lives::Said {
            life: pulse.life,
            leaving: pulse.leaving,
            unfit: pulse.unfit,
            next: pulse.next_ms.into(),
        };
        let heard = self.lives.lock().hear(self.now(), node, lives);
        if heard.anew {
            tracing::debug!(node = node.0, "a node is here");
            self.peers.find(node);
            self.anew.lock().insert(node);
        }
        if heard.stirs {
            self.look_now();
        }
        for shard in &pulse.wake {
            if let Some(group) = self.groups.of(*shard) {
                self.speak(&group, "asked");
            }
        }
        for mark in &pulse.marks {
            if let Ok(group) = self.groups.find(mark.group, mark.to) {
                group.compare(mark.index, &mark.digest);
            }
        }
        if !pulse.answers.is_empty() {
            self.answers.lock().extend(pulse.answers);
        }
        if !pulse.asks.is_empty() {
            let answers = pulse.asks.into_iter().map(|ask| self.answer(node, ask)).collect();
            self.send(
                node,
                pb::NodePulse {
                    answers,
                    ..self.pulse()
                },
            );
        }
    }

    /// Handles a leader's request to quiesce a local replica.
    fn answer(&self, from: NodeId, ask: pb::RestAsk) -> pb::RestAnswer {
        let rests = self.groups.find(ask.group, ask.to).is_ok_and(|group| {
            let seen = group.rest.stirs();
            let at_leaders = wire::vote_from(ask.vote).is_ok_and(|vote| {
                let last = ask.last.map(wire::log_id_from).transpose();
                last.is_ok_and(|last| view::is_at(&group, from, &vote, last))
            });
            at_leaders && view::agrees(&group, &ask) && group.rest.rest(seen, self.wake_at(&group))
        });
        pb::RestAnswer {
            group: ask.group,
            ask: ask.ask,
            rests,
        }
    }

    /// The wall time at which a shard must wake for its next scheduled start.
    fn wake_at(&self, group: &Group) -> u64 {
        let state = group.replica.state.read();
        let next = state.shard.scheduled().next();
        next.map_or(u64::MAX, |(_, start, _)| start.saturating_sub(self.wake_ahead))
    }

    /// Whether the shard is idle: nothing queued or in flight, no pending timer, and no imminent start.
    fn is_still(&self, seat: &Seat, wall: u64) -> bool {
        let state = seat.group.replica.state.read();
        let next = state.shard.scheduled().next();
        let near = next.is_some_and(|(_, start, _)| start <= wall.saturating_add(2 * self.wake_ahead));
        !near && !state.shard.has_timers() && seat.proposer.as_ref().is_none_or(ProposerHandle::is_still)
    }

    /// Wakes a local replica whose leader is alive. If it is the leader, it sends a Raft heartbeat.
    fn speak(&self, group: &Arc<Group>, why: &'static str) {
        if group.rest.stir_led() {
            metrics::woken(why);
        }
        if group.led().leading {
            group.rest.shield(self.options.silence);
            let group = group.clone();
            // An error means that the group has stopped, which `group` reports to the host.
            tokio::spawn(async move { drop(group.raft.trigger().heartbeat().await) });
        }
    }

    /// Called when a command is forwarded to a remote leader. A quiesced replica wakes and requests a heartbeat. It
    /// then detects a dead leader within one lease, instead of at the slow heartbeat rate of a quiesced node.
    pub(crate) fn want(&self, group: &Group) {
        // This runs for every forwarded command, so an active shard only checks one flag.
        if !group.rest.is_resting() {
            return;
        }
        let leader = group.led();
        let Some(node) = leader.leader.filter(|_| !leader.leading) else {
            return;
        };
        if group.rest.stir_led() {
            metrics::woken("wanted");
            let wake = vec![group.shard.0];
            self.send(node, pb::NodePulse { wake, ..self.pulse() });
        }
    }

    /// Leader stickiness for quiesced groups. Returns `true` if a vote request must be rejected because the leader is
    /// alive, and prompts that leader to send a heartbeat.
    pub(crate) fn protects(&self, group: &Arc<Group>) -> bool {
        let leader = group.led();
        let fresh = |node| self.lives.lock().is_fresh(self.now(), node, self.options.fresh);
        let lives = group.rest.is_resting() && leader.leader.is_some_and(|node| leader.leading || fresh(node));
        let rested = if lives {
            group.rest.stir_led()
        } else {
            group.rest.stir()
        };
        if !rested {
            return group.rest.is_shielded();
        }
        metrics::woken("vote");
        if leader.leading {
            self.speak(group, "vote");
            return true;
        }
        if let Some(node) = leader.leader.filter(|_| lives) {
            group.rest.shield(self.options.silence);
            let wake = vec![group.shard.0];
            self.send(node, pb::NodePulse { wake, ..self.pulse() });
        }
        lives
    }
}
