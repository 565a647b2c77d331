//! The ticker: one task that drives the timers of all local replicas and sends the node's heartbeats.
//!
//! ```text
//!   tick: expire leases --> take quiesce responses --> send Raft heartbeats to returning nodes
//!         --> each replica: watch --> heartbeat, quiesce, campaign or rebalance
//!   a peer's process exits: tick at once
//!   every second tick (every tick on a calm node): a heartbeat to each peer, with its quiesce requests
//! ```
//!
//! A quiesced replica costs one flag check per tick. It gets a full check when a peer's state changes, and once a
//! second for scheduled starts. While *all* replicas are quiesced the node is *calm*: it skips the replicas and sends
//! heartbeats at half rate. After three of those, and while all peers are calm too, it drops to a tenth of the rate. A
//! replica that wakes ends this and triggers an immediate heartbeat, so the peers speed up too.
//!
//! `pulse` handles incoming heartbeats. The decisions are made in `lives`, `watch` and `balance`.

use super::{
    Out, Pulse,
    balance::{Balance, Stray},
    lives, view,
    view::Part,
    watch::{Do, Watch},
};
use crate::{
    clock::proposer::ProposerHandle, group::Group, host::Seat, metrics, options::RaftOptions, types::Vote, wire,
};
use openraft::{async_runtime::watch::WatchReceiver, raft::TransferLeaderRequest};
use placement::{ClusterMap, NodeId, ShardId, Standing};
use proto::raft::v1 as pb;
use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
    time::Duration,
};

/// Interval in milliseconds between full checks of quiesced groups while no peer changes state.
const FULL_LOOK: u64 = 1_000;
/// Heartbeat interval multiplier of a node that just became calm, while it announces the slower rate.
const CALM_FIRST: u32 = 2;
/// Number of heartbeats that make that announcement.
const CALM_LOOKS: u32 = 3;
/// Heartbeat interval multiplier after the announcement.
const CALM_PACES: u32 = 10;
/// Milliseconds between attempts to transfer a shard whose clock stalls too often. Long, as the next leader's may too.
const STRAINED_AGAIN: u64 = 60_000;

/// The heartbeat interval of a node that has been calm for a while.
pub(crate) fn calm_pause(raft: &RaftOptions) -> Duration {
    raft.heartbeat * CALM_PACES
}

/// The ticker's state for one replica.
struct Charge {
    seat: Arc<Seat>,
    watch: Watch,
    /// The time of the outstanding quiesce request, and the replica's `stirs` count then.
    asked: Option<(u64, u64)>,
    /// Index of the latest state digest sent to the followers.
    marked: u64,
    /// When this node last tried to transfer the shard because of clock stalls.
    gave: Option<u64>,
    /// The replica's vote when it was last seen as a follower.
    follows: Option<Vote>,
}

/// The ticker's state.
struct Rounds {
    pulse: Arc<Pulse>,
    charges: BTreeMap<ShardId, Charge>,
    /// Time of the last full check, in milliseconds. `spoke` is that of the last heartbeat.
    looked: u64,
    spoke: u64,
    /// Whether this tick also checks quiesced groups.
    full: bool,
    /// All replicas are quiesced, and no Raft heartbeat is queued.
    calm: bool,
    /// Ticks since the node became calm.
    calm_looks: u32,
    /// The failure detector's change count at the last full check.
    seen: u64,
    /// Shards led here that must send a heartbeat, because a follower's node returned.
    to_speak: VecDeque<ShardId>,
    out: Out,
    balance: Balance,
    /// Node states in the cluster map at the last full check.
    standings: BTreeMap<NodeId, Standing>,
}

/// The host's state, as read on each tick.
pub(crate) struct Now {
    /// Incremented whenever a replica opens or closes.
    pub(crate) version: u64,
    /// All local replicas, if `version` differs from the one that the ticker passed.
    pub(crate) seats: Option<Vec<Arc<Seat>>>,
    pub(crate) map: Arc<ClusterMap>,
}

/// Runs the ticker until it is aborted or `host` returns `None`. `host` takes the last version that the ticker saw.
pub(crate) async fn run(pulse: Arc<Pulse>, host: impl Fn(u64) -> Option<Now> + Send) {
    let mut rounds = Rounds {
        pulse: pulse.clone(),
        charges: BTreeMap::new(),
        looked: 0,
        spoke: 0,
        full: true,
        calm: false,
        calm_looks: 0,
        seen: u64::MAX,
        to_speak: VecDeque::new(),
        out: BTreeMap::new(),
        balance: Balance::default(),
        standings: BTreeMap::new(),
    };
    let mut version = 0;
    let mut woken = pulse.woken.subscribe();
    let mut stirred = *woken.borrow();
    let heartbeat = pulse.raft.heartbeat;
    loop {
        let slow = rounds.calm && rounds.calm_looks >= CALM_LOOKS && pulse.lives.lock().all_rest();
        let pace = match (slow, rounds.calm) {
            (true, _) => calm_pause(&pulse.raft),
            (false, true) => heartbeat * CALM_FIRST,
            (false, false) => heartbeat / 2,
        };
        tokio::select! {
            () = tokio::time::sleep(pace) => {}
            () = pulse.peers.news().notified() => {}
            _ = woken.changed(), if rounds.calm => {}
        }
        for node in pulse.peers.take_refused() {
            pulse.refused(node);
        }
        let Some(now) = host(version) else { return };
        if let Some(seats) = now.seats {
            rounds.take_on(seats);
            version = now.version;
        }
        // Read before the tick, so that a concurrent wake-up triggers another.
        let stirs = *pulse.woken.borrow();
        rounds.calm &= stirs == stirred;
        stirred = stirs;
        let paused = if slow { rounds.pause() } else { 0 };
        rounds.look(&now.map, paused).await;
        rounds.speak();
    }
}

impl Rounds {
    fn take_on(&mut self, seats: Vec<Arc<Seat>>) {
        let here: BTreeSet<ShardId> = seats.iter().map(|seat| seat.group.shard).collect();
        self.charges.retain(|shard, _| here.contains(shard));
        self.calm = false;
        for seat in seats {
            let now = self.pulse.now();
            let known = self.charges.get(&seat.group.shard);
            if known.is_none_or(|charge| !Arc::ptr_eq(&charge.seat, &seat)) {
                let charge = Charge {
                    seat: seat.clone(),
                    watch: Watch::new(now),
                    asked: None,
                    marked: 0,
                    gave: None,
                    follows: None,
                };
                self.charges.insert(seat.group.shard, charge);
            }
        }
    }

    /// `calm_pause` in milliseconds.
    fn pause(&self) -> u64 {
        self.pulse.options.pace * u64::from(CALM_PACES)
    }

    /// Runs the failure detector and returns its change count.
    fn count(&self, now: u64, paused: u64) -> u64 {
        let pulse = &self.pulse;
        let mut lives = pulse.lives.lock();
        for node in lives.look(now, paused, !self.calm) {
            tracing::info!(node = node.0, "a node is lost");
        }
        // This includes peers that never sent a heartbeat.
        let gone = |node: &NodeId| matches!(lives.known(now, *node), lives::Known::Lost { .. });
        let others = pulse.peers.nodes().into_iter().filter(|node| *node != pulse.me);
        pulse.peers.lose(others.filter(gone).collect());
        metrics::peers_alive(lives.alive());
        lives.changes()
    }

    async fn look(&mut self, map: &ClusterMap, paused: u64) {
        let pulse = self.pulse.clone();
        let now = pulse.now();
        let changes = self.count(now, paused);
        self.take_answers();
        self.welcome();
        self.speak_up();
        // Check quiesced groups only when a peer's state changed, and periodically for scheduled starts.
        self.full = changes != self.seen || now >= self.looked + FULL_LOOK;
        self.seen = changes;
        if self.full {
            self.looked = now;
            if self.standings != map.steering.standings {
                self.standings.clone_from(&map.steering.standings);
                self.balance.forget();
            }
        } else if self.calm {
            return;
        }
        pulse.fleet.look(now);
        let wall = pulse.fleet.wall().ms;
        if self.full {
            self.give_up(now);
        }
        let (mut resting, mut stood, mut calm) = (0_u64, 0, true);
        let shards: Vec<ShardId> = self.charges.keys().copied().collect();
        for shard in shards {
            let Some(charge) = self.charges.get_mut(&shard) else {
                continue;
            };
            let group = charge.seat.group.clone();
            if group.rest.is_resting() {
                if self.full && self.may_rest_on(&group, now, wall) {
                    resting += 1;
                    self.send_home(shard, true, now, wall, map);
                }
                continue;
            }
            calm = false;
            if group.falls_mute() {
                self.hand_on(shard);
            }
            match self.step(&group, shard, now, wall, map) {
                Some(Do::Stand) if stood < at_once(&pulse) => {
                    stood += 1;
                    #[cfg(feature = "sim")]
                    crate::sim::stands(pulse.me.0, shard.0);
                    stand(&group, pulse.raft.pre_vote).await;
                }
                Some(Do::Inherit) if stood < at_once(&pulse) => {
                    stood += 1;
                    if let Some(vote) = self.charges.get(&shard).and_then(|charge| charge.follows) {
                        // This can wait a lease for the log, and must not block the node's heartbeats.
                        tokio::spawn(async move { inherit(&group, vote).await });
                    }
                }
                Some(Do::Speak) => {
                    metrics::heartbeat();
                    // An error means that the group has stopped, which `group` reports to the host.
                    let _ = group.raft.trigger().heartbeat().await;
                }
                _ => {}
            }
        }
        if self.full {
            metrics::resting(resting);
        }
        self.calm = calm && self.to_speak.is_empty();
    }

    /// Sends a heartbeat to every peer if one is due, or if there is something to deliver.
    fn speak(&mut self) {
        let (now, pace) = (self.pulse.now(), self.pulse.options.pace);
        let out = std::mem::take(&mut self.out);
        self.calm_looks = if self.calm {
            self.calm_looks.saturating_add(1)
        } else {
            0
        };
        self.pulse.rests(self.calm.then_some(self.pause()));
        // Allow for a tick that fires slightly early.
        if self.calm || !out.is_empty() || now + pace / 4 >= self.spoke + pace {
            self.spoke = now;
            self.pulse.say(out);
        }
    }

    /// Returns an active replica's next action. Quiescence actions are performed here.
    fn step(&mut self, group: &Arc<Group>, shard: ShardId, now: u64, wall: u64, map: &ClusterMap) -> Option<Do> {
        let pulse = self.pulse.clone();
        let charge = self.charges.get_mut(&shard)?;
        let me = view::Me {
            node: pulse.me,
            fit: pulse.is_fit(),
            leaves: pulse.is_leaving(),
        };
        let part = view::part(group, &pulse.lives.lock(), me, now, map);
        let o = &pulse.options;
        match part {
            Part::None => None,
            Part::Follows(follower, vote) => {
                charge.follows = Some(vote);
                charge.watch.follow(now, o, follower)
            }
            Part::Leads(leader) => {
                let newest = group
                    .replica
                    .marks
                    .lock()
                    .newest()
                    .filter(|(index, _)| *index > charge.marked);
                if let Some((index, digest)) = newest {
                    charge.marked = index;
                    view::marks(group, index, &digest, &mut self.out);
                }
                if let Some((_, seen)) = charge.asked
                    && group.rest.stirs() != seen
                {
                    charge.asked = None;
                    charge.watch.stirred(now);
                }
                let seat = charge.seat.clone();
                match charge.watch.lead(now, o, leader, || pulse.is_still(&seat, wall)) {
                    Some(Do::Ask) => {
                        self.ask(group, shard, now);
                        None
                    }
                    None if self.full => {
                        self.send_home(shard, leader.matched, now, wall, map);
                        None
                    }
                    Some(Do::Rest) => {
                        let (_, seen) = charge.asked.take()?;
                        if group.rest.rest(seen, pulse.wake_at(group)) {
                            tracing::debug!(shard = shard.0, "at rest");
                        }
                        None
                    }
                    other => other,
                }
            }
        }
    }

    fn ask(&mut self, group: &Arc<Group>, shard: ShardId, now: u64) {
        let pulse = self.pulse.clone();
        let Some(charge) = self.charges.get_mut(&shard) else {
            return;
        };
        let seen = group.rest.stirs();
        let (applied, digest) = {
            let state = group.replica.state.read();
            (state.applied, state.digest())
        };
        let question = view::question(group, &pulse.lives.lock(), pulse.me, now, applied);
        let Some((vote, last, followers)) = question else {
            return;
        };
        charge.asked = Some((now, seen));
        charge
            .watch
            .asked(now, u32::try_from(followers.len()).unwrap_or(u32::MAX));
        for (replica, node) in followers {
            let ask = pb::RestAsk {
                group: shard.0,
                to: replica,
                vote: Some(wire::vote_to(&vote)),
                last: last.as_ref().map(wire::log_id_to),
                ask: now,
                digest: digest.to_vec().into(),
            };
            self.out.entry(node).or_default().0.push(ask);
        }
    }

    /// Transfers the leadership of shards whose clock stalls too often (see `clock::Options`). `host::care` handles
    /// problems of the whole node.
    fn give_up(&mut self, now: u64) {
        for charge in self.charges.values_mut() {
            let strained = charge.seat.proposer.as_ref().is_some_and(ProposerHandle::is_strained);
            let waits = charge.gave.is_some_and(|at| now < at + STRAINED_AGAIN);
            if !strained || waits || !charge.seat.group.led().leading {
                continue;
            }
            charge.gave = Some(now);
            tracing::info!(
                shard = charge.seat.group.shard.0,
                "its clock stands too much here: it goes elsewhere"
            );
            let (seat, pulse) = (charge.seat.clone(), self.pulse.clone());
            tokio::spawn(async move {
                if seat.hand_over(None, |node| pulse.can_lead(node)).await.is_ok() {
                    metrics::given_up();
                }
            });
        }
    }

    /// Retries a leadership transfer whose target never took over. Prefers a healthy node, then any live one.
    fn hand_on(&self, shard: ShardId) {
        let Some(charge) = self.charges.get(&shard) else { return };
        tracing::info!(shard = shard.0, "whoever was to lead it didn't come: another is asked");
        let (seat, pulse) = (charge.seat.clone(), self.pulse.clone());
        tokio::spawn(async move {
            let any_fit = seat.group.has_voter(|node| pulse.can_lead(node));
            let fit = |node| {
                if any_fit {
                    pulse.can_lead(node)
                } else {
                    pulse.lives(node)
                }
            };
            seat.hand_over(None, fit).await
        });
    }

    /// Transfers a shard that this node leads to its preferred leader, if `Balance` allows it now.
    fn send_home(&mut self, shard: ShardId, matched: bool, now: u64, wall: u64, map: &ClusterMap) {
        let pulse = &self.pulse;
        let Some(charge) = self.charges.get(&shard) else { return };
        let Some(home) = map.preferred_leader(shard).filter(|node| *node != pulse.me) else {
            return;
        };
        let lives::Known::Alive { since } = pulse.lives.lock().known(now, home) else {
            return;
        };
        if !charge.seat.group.led().leading || !pulse.can_lead(home) {
            return;
        }
        let still = pulse.is_still(&charge.seat, wall);
        // A busy shard always has an entry in flight, so waiting for an exact match could take hours.
        let stray = Stray {
            since,
            matched: matched || charge.seat.group.is_near(home),
            term: charge.seat.group.led().term,
            live: (!still).then(|| view::until_timer(&charge.seat.group)),
        };
        if self.balance.may_go(now, &pulse.home, shard, stray) {
            metrics::sent_home();
            let seat = charge.seat.clone();
            tokio::spawn(async move { seat.hand_over(None, |node| node == home).await });
        }
    }

    fn take_answers(&mut self) {
        let answers = std::mem::take(&mut *self.pulse.answers.lock());
        for answer in answers {
            if let Some(charge) = self.charges.get_mut(&ShardId(answer.group)) {
                charge.watch.answered(answer.ask, answer.rests);
            }
        }
    }

    /// Queues a Raft heartbeat for each group led here that has a replica on a node that just came up.
    fn welcome(&mut self) {
        let anew = std::mem::take(&mut *self.pulse.anew.lock());
        if anew.is_empty() {
            return;
        }
        for (shard, charge) in &self.charges {
            let group = &charge.seat.group;
            if group.led().leading && anew.iter().any(|node| view::has_replica_on(group, *node)) {
                self.to_speak.push_back(*shard);
            }
        }
    }

    fn speak_up(&mut self) {
        let some = self.to_speak.len().min(self.pulse.raft.at_once);
        for shard in self.to_speak.drain(..some) {
            if let Some(charge) = self.charges.get(&shard) {
                self.pulse.speak(&charge.seat.group, "came");
            }
        }
    }

    /// Returns whether a group may stay quiesced, and otherwise wakes it.
    fn may_rest_on(&self, group: &Arc<Group>, now: u64, wall: u64) -> bool {
        let pulse = &self.pulse;
        if group.rest.overslept(wall) {
            let leader = group.led();
            pulse.speak(group, "start");
            if let Some(node) = leader.leader.filter(|_| !leader.leading) {
                let wake = vec![group.shard.0];
                pulse.send(node, pb::NodePulse { wake, ..pulse.pulse() });
            }
            return false;
        }
        if view::is_orphan(group, &pulse.lives.lock(), pulse.me, now) {
            group.rest.stir();
            group.rest.unshield();
            metrics::woken("orphan");
            return false;
        }
        true
    }
}

/// Maximum elections per tick.
fn at_once(pulse: &Pulse) -> usize {
    #[cfg(feature = "sim")]
    if crate::sim::planted(crate::sim::Plant::StandTogether) {
        return usize::MAX;
    }
    pulse.raft.at_once
}

async fn stand(group: &Group, pre_vote: bool) {
    metrics::stood();
    tracing::info!(shard = group.shard.0, "stands for election");
    // An error means that the group has stopped, which `group` reports to the host.
    let _ = group.raft.trigger().elect(pre_vote).await;
}

/// Campaigns as if the leader had transferred leadership: its process has exited, so voters need not wait out its
/// lease. `vote` must come from the tick that detected the exit. A vote read now could be a newer leader's, and depose
/// it.
async fn inherit(group: &Group, vote: Vote) {
    metrics::stood();
    let last = group.raft.data_metrics().borrow_watched().last_log;
    tracing::info!(shard = group.shard.0, "inherits from a leader that has ended");
    // An error means that the group has stopped, or that there is a newer leader.
    let _ = group
        .raft
        .handle_transfer_leader(TransferLeaderRequest::new(vote, group.id, last))
        .await;
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::expect_used)]

    use super::*;
    use crate::{
        Host, Options,
        types::{Home, LogEntry, LogId, LogPayload, Membership, TypeConfig},
    };
    use openraft::{RaftState, raft::AppendEntriesRequest};
    use placement::Node;

    /// A node without reachable peers or ticks, so that it campaigns only when the test triggers it.
    async fn alone(dir: &std::path::Path) -> Host {
        let founder = |id| Node {
            id: NodeId(id),
            zone: format!("zone-{id}"),
            region: "here".into(),
            weight: 1,
            grpc: format!("127.0.0.1:{id}"),
            http: String::new(),
            trunk: String::new(),
        };
        let options = Options {
            node: NodeId(1),
            dir: dir.to_path_buf(),
            shards: 1,
            founders: (1..=3).map(founder).collect(),
            // Already admitted, since a bootstrap would wait for the peers.
            joined: Some(placement::ReplicaId(1)),
            raft: RaftOptions {
                heartbeat: Duration::from_secs(3_600),
                ..RaftOptions::default()
            },
            ..Options::default()
        };
        Host::open(options).await.unwrap()
    }

    /// Appends an entry from another replica that leads in `term`.
    async fn follow(group: &Group, term: u64) -> Vote {
        hear(group, term, true).await
    }

    /// Sends an append from the leader of `term`. Unless it `fits`, it leaves a gap and is rejected.
    async fn hear(group: &Group, term: u64, fits: bool) -> Vote {
        say(group, term, fits, LogPayload::Blank).await
    }

    /// Like `hear`, with this payload.
    async fn say(group: &Group, term: u64, fits: bool, payload: LogPayload) -> Vote {
        let vote = Vote::new_committed(term, group.id + 1);
        let last = |state: &RaftState<_>| state.log_ids.last().copied();
        let prev_log_id = group.raft.with_raft_state(last).await.unwrap();
        let log_id = LogId {
            leader_id: *vote.leader_id(),
            index: prev_log_id.map_or(0, |id| id.index + 1),
        };
        let next = LogId {
            index: log_id.index + 1,
            ..log_id
        };
        let (prev_log_id, log_id) = if fits {
            (prev_log_id, log_id)
        } else {
            (Some(log_id), next)
        };
        let request = AppendEntriesRequest {
            vote,
            prev_log_id,
            entries: vec![LogEntry { log_id, payload }],
            leader_commit: None,
        };
        let taken = group.raft.append_entries(request).await.unwrap();
        assert_eq!(taken.is_success(), fits, "{taken}");
        vote
    }

    /// The term after the group has processed all earlier requests.
    async fn term(group: &Group) -> u64 {
        let term = |state: &RaftState<TypeConfig>| state.vote_ref().leader_id.term;
        group.raft.with_raft_state(term).await.unwrap()
    }

    /// A forced campaign against a leader that was already replaced must not depose the new one.
    #[tokio::test]
    async fn an_heir_of_an_older_leader_unseats_nobody() {
        let dir = tempfile::tempdir().unwrap();
        let host = alone(dir.path()).await;
        let group = host.group(ShardId(0)).unwrap();
        let older = follow(&group, 5).await;
        let newer = follow(&group, 6).await;
        inherit(&group, older).await;
        assert_eq!(term(&group).await, 6, "a newer leader was unseated");
        inherit(&group, newer).await;
        assert_eq!(term(&group).await, 7, "an heir stands");
        host.halt().await;
    }

    /// A quiesce request whose digest is of another index would make the followers report divergence and stop.
    #[tokio::test]
    async fn nobody_is_asked_while_an_entry_is_on_its_way() {
        let dir = tempfile::tempdir().unwrap();
        let host = alone(dir.path()).await;
        let group = host.group(ShardId(0)).unwrap();
        follow(&group, 5).await;
        follow(&group, 6).await;
        let last = group.raft.data_metrics().borrow_watched().last_log.unwrap().index;
        let lives = lives::Lives::new(100, 300, 0);
        let asks = |applied| view::question(&group, &lives, NodeId(1), 0, applied).is_some();
        assert_eq!((asks(last - 1), asks(last)), (false, true));
        host.halt().await;
    }

    /// The predicate of `has_voter` may block, so no metrics borrow may be held then: it would block openraft's writes.
    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn who_looks_for_a_voter_holds_up_nobody() {
        let dir = tempfile::tempdir().unwrap();
        let host = alone(dir.path()).await;
        let group = host.group(ShardId(0)).unwrap();
        let members = [group.id, group.id + 1];
        let homes = members.iter().zip(1..).map(|(id, node)| (*id, Home(node)));
        let members = Membership::new(vec![members.into()], homes.collect::<BTreeMap<_, _>>()).unwrap();
        say(&group, 4, true, LogPayload::Membership(members)).await;
        let runtime = tokio::runtime::Handle::current();
        let goes_on = |_| {
            let (done, is_done) = std::sync::mpsc::channel();
            let group = group.clone();
            runtime.spawn(async move {
                follow(&group, 5).await;
                follow(&group, 6).await;
                done.send(()).unwrap();
            });
            let limit = testkit::timing::limit(Duration::from_secs(10));
            is_done.recv_timeout(limit).is_ok()
        };
        assert!(group.has_voter(goes_on), "the group stood while a node was judged");
        host.halt().await;
    }

    /// openraft accepts a transfer only if the log matches that leader's. So `watch` forces a campaign only once.
    #[tokio::test]
    async fn a_leader_that_ended_before_its_log_was_here_has_no_heir() {
        let dir = tempfile::tempdir().unwrap();
        let host = alone(dir.path()).await;
        let group = host.group(ShardId(0)).unwrap();
        follow(&group, 5).await;
        let silent = hear(&group, 6, false).await;
        inherit(&group, silent).await;
        assert_eq!(term(&group).await, 6, "nobody stands");
        host.halt().await;
    }
}
