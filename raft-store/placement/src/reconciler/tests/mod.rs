//! Randomized simulation of the reconciler, with operator changes and crashes between any two steps.
//!
//! The model is minimal. Nodes apply the map late. Membership changes can stop halfway or be reverted by a new leader.
//! Reconcilers act on stale polls. The reconciler's three safety rules are checked after every event. At the end all
//! nodes are started, faults stop, and the cluster must converge to the map.
//!
//! `RUSHROOM_SEEDS=<n>` runs more seeds. Replay one with `RUSHROOM_SEED=<n> cargo test -p placement reconciler`.

mod busy;
mod planned_changes;
mod regions;
mod rejoin;
mod survival;
mod tables;

use super::*;
use crate::{Constraint, MapChange, MoveStep, Node, Override, Placement, place, place::target_placement, plan};
use testkit::Rng;

const SEEDS: u64 = 250;

/// A splitmix64 random number generator.

#[derive(Clone)]
struct SimGroup {
    observed: ObservedGroup,
    homes: BTreeMap<ReplicaId, NodeId>,
    /// Counts membership changes. Work is valid only for the count that was observed.
    changes: u64,
    /// The membership before an uncommitted change.
    before: Option<ObservedGroup>,
}

struct SimNode {
    up: bool,
    applied_version: u64,
    /// Corrupt replicas, which the host cannot open.
    corrupt: BTreeSet<ReplicaId>,
    open_replicas: BTreeMap<ShardId, ReplicaId>,
}

impl SimNode {
    /// A running host with an empty disk.
    fn new() -> SimNode {
        SimNode {
            up: true,
            applied_version: 0,
            corrupt: BTreeSet::new(),
            open_replicas: BTreeMap::new(),
        }
    }
}

struct SimCluster {
    rng: Rng,
    map: ClusterMap,
    hosts: BTreeMap<NodeId, SimNode>,
    groups: BTreeMap<ShardId, SimGroup>,
    limits: MoveLimits,
    /// The node on which each replica id was opened. `deleted` holds the deleted ids.
    opened: BTreeMap<ReplicaId, NodeId>,
    deleted: BTreeSet<ReplicaId>,
    /// The ids in `deleted` that were lost to corruption.
    corrupted: BTreeSet<ReplicaId>,
    /// The most recent polls, so that a decision can use a stale one.
    polls: Vec<(ClusterMap, ObservedCluster, BTreeMap<ShardId, u64>)>,
    now_ms: u64,
}

fn node(id: u64) -> Node {
    let text = String::new;
    let zone = ["a", "b", "c"][id as usize % 3].to_owned();
    Node {
        id: NodeId(id),
        zone,
        region: text(),
        weight: 1,
        grpc: text(),
        http: text(),
        trunk: text(),
    }
}

impl SimCluster {
    fn new(seed: u64) -> SimCluster {
        let nodes: BTreeMap<NodeId, Node> = (1..=3).map(|id| (NodeId(id), node(id))).collect();
        let replicas = (1..=3).map(|id| (NodeId(id), ReplicaId(id))).collect();
        let bare = ClusterMap {
            shards: 6,
            nodes,
            placement: BTreeMap::from([(ShardId::META, Placement { replicas })]),
            last_replica_id: 3,
            ..ClusterMap::default()
        };
        SimCluster::with_map(seed, place(&bare, PlacementRules::default()))
    }

    fn with_map(seed: u64, map: ClusterMap) -> SimCluster {
        let mut cluster = SimCluster {
            rng: Rng::new(seed),
            hosts: map.nodes.keys().map(|id| (*id, SimNode::new())).collect(),
            groups: map
                .placement
                .iter()
                .map(|(shard, p)| (*shard, SimGroup::of(p)))
                .collect(),
            map,
            limits: MoveLimits::default(),
            opened: BTreeMap::new(),
            deleted: BTreeSet::new(),
            corrupted: BTreeSet::new(),
            polls: Vec::new(),
            now_ms: 1_000_000,
        };
        cluster.apply_map_everywhere();
        cluster
    }

    /// Joins and starts node 4.
    fn join_4(&mut self, force: Option<&str>) {
        let join = MapChange::Join(node(4));
        self.map = plan(&self.map, &join, PlacementRules::default(), 0, force).unwrap().map;
        self.hosts.insert(NodeId(4), SimNode::new());
    }

    /// Applies the stored map on every host.
    fn apply_map_everywhere(&mut self) {
        let hosts: Vec<NodeId> = self.hosts.keys().copied().collect();
        hosts.into_iter().for_each(|id| self.apply_map(id));
    }

    /// Sets every replica's lag to zero.
    fn catch_up(&mut self) {
        let lags = self.groups.values_mut().flat_map(|g| g.observed.lag.values_mut());
        lags.for_each(|lag| *lag = 0);
    }

    /// Applies the stored map on a host: deletes replicas that are no longer assigned to it and opens new ones.
    fn apply_map(&mut self, id: NodeId) {
        let host = self.hosts.get_mut(&id).unwrap();
        if !host.up {
            return;
        }
        host.applied_version = self.map.rebalance.version;
        let mut wants: BTreeMap<ShardId, ReplicaId> = self.map.assigned_replicas(id).collect();
        // A node that has rejoined runs its fresh meta replica while the map still has the lost voter.
        wants.extend(self.map.newest_meta_replica(id).map(|replica| (ShardId::META, replica)));
        for (shard, replica) in std::mem::take(&mut host.open_replicas) {
            if wants.get(&shard) == Some(&replica) {
                host.open_replicas.insert(shard, replica);
            } else {
                self.deleted.insert(replica);
            }
        }
        for (shard, replica) in wants {
            if host.corrupt.contains(&replica) {
                continue;
            }
            if host.open_replicas.insert(shard, replica).is_none() {
                assert!(
                    !self.deleted.contains(&replica),
                    "{replica:?} was deleted and opened again"
                );
                let first = *self.opened.entry(replica).or_insert(id);
                assert_eq!(first, id, "{replica:?} on two nodes");
            }
        }
    }

    fn has_majority(&self, shard: ShardId) -> bool {
        let group = &self.groups[&shard];
        let up = |r: &&ReplicaId| {
            group
                .homes
                .get(r)
                .and_then(|n| self.hosts.get(n))
                .is_some_and(|h| h.up && h.open_replicas.get(&shard) == Some(*r))
        };
        group
            .observed
            .voters
            .iter()
            .all(|set| set.iter().filter(up).count() * 2 > set.len())
    }

    /// Gives every group that has a quorum a leader among its running voters.
    fn elect(&mut self) {
        for shard in self.groups.keys().copied().collect::<Vec<_>>() {
            let majority = self.has_majority(shard);
            let group = self.groups.get_mut(&shard).unwrap();
            let can: Vec<NodeId> = group
                .homes
                .iter()
                .filter(|(r, n)| {
                    group.observed.is_voter(**r)
                        && self.hosts[n].up
                        && self.hosts[n].open_replicas.get(&shard) == Some(r)
                })
                .map(|(_, n)| *n)
                .collect();
            match majority {
                true if can.contains(&group.observed.leader) => {}
                true => {
                    // The new leader may or may not have the uncommitted change.
                    if let Some(before) = group.before.take() {
                        if self.rng.below(2) == 0 {
                            (group.observed, group.changes) = (before, group.changes + 1);
                        }
                        group.observed.pending = false;
                    }
                    let votes = |node: &NodeId| {
                        group
                            .homes
                            .iter()
                            .any(|(r, n)| n == node && group.observed.is_voter(*r))
                    };
                    let can: Vec<NodeId> = can.into_iter().filter(votes).collect();
                    group.observed.leader = self.rng.try_pick(&can).unwrap_or(NodeId(0));
                }
                false => group.observed.leader = NodeId(0),
            }
        }
    }

    fn poll(&mut self) {
        self.elect();
        let led = self.groups.iter().filter(|(_, g)| g.observed.leader != NodeId(0));
        let groups = led.map(|(s, g)| (*s, g.observed.clone())).collect();
        let up = self.hosts.iter().filter(|(_, h)| h.up);
        let observed = ObservedCluster {
            now_ms: self.now_ms,
            unreachable_ms: self
                .hosts
                .iter()
                .map(|(n, h)| (*n, if h.up { 0 } else { 1_000 }))
                .collect(),
            applied_versions: up.clone().map(|(n, h)| (*n, h.applied_version)).collect(),
            open_replicas: up.map(|(n, h)| (*n, h.open_replicas.clone())).collect(),
            groups,
            ..ObservedCluster::default()
        };
        let changes = self.groups.iter().map(|(s, g)| (*s, g.changes)).collect();
        self.polls.push((self.map.clone(), observed, changes));
        if self.polls.len() > 4 {
            self.polls.remove(0);
        }
    }

    /// Runs the reconciler on a recent poll. With `dies`, it can crash after any action.
    fn run_reconciler(&mut self, newest: bool, may_crash: bool) {
        if self.polls.is_empty() {
            return;
        }
        let at = if newest {
            self.polls.len() - 1
        } else {
            self.rng.below(self.polls.len() as u64) as usize
        };
        let (seen, observed, changes) = self.polls[at].clone();
        let decision = reconcile_once(&seen, &observed, &self.limits);
        if let Some(next) = decision.map {
            if self.map.rebalance.version != seen.rebalance.version {
                return;
            }
            self.check_load(&seen, &next, &observed);
            self.map = next;
        }
        for (shard, _, op) in decision.ops {
            if may_crash && self.rng.below(3) == 0 {
                return;
            }
            self.execute_op(shard, op, changes[&shard], may_crash);
        }
        self.check();
    }

    fn execute_op(&mut self, shard: ShardId, op: GroupOp, bound_to: u64, may_crash: bool) {
        if !self.has_majority(shard) {
            return;
        }
        let half = may_crash && self.rng.below(3) == 0;
        let group = self.groups.get_mut(&shard).unwrap();
        if let GroupOp::TransferLeadership(to) = op {
            let homes = group
                .homes
                .iter()
                .filter(|(r, n)| group.observed.is_voter(**r) && self.hosts[n].up && **n != group.observed.leader);
            let can: Vec<NodeId> = homes.map(|(_, n)| *n).collect();
            if let Some(to) = to.filter(|to| can.contains(to)).or_else(|| self.rng.try_pick(&can)) {
                group.observed.leader = to;
            }
            return;
        }
        if group.changes != bound_to || group.observed.pending {
            return;
        }
        group.changes += 1;
        let before = group.observed.clone();
        let observed = &mut group.observed;
        let mut then = observed.voters.last().unwrap().clone();
        match op {
            GroupOp::AddLearner(replica, home) => {
                observed.learners.insert(replica);
                observed.lag.insert(replica, 500);
                group.homes.insert(replica, home);
            }
            GroupOp::Promote(replica) => {
                assert!(observed.learners.remove(&replica), "{replica:?} is no learner");
                then.insert(replica);
            }
            GroupOp::Swap { demote, promote } => {
                assert!(observed.learners.remove(&promote) && then.remove(&demote), "{op:?}");
                observed.learners.insert(demote);
                observed.lag.insert(demote, 0);
                then.insert(promote);
            }
            GroupOp::Remove {
                replica,
                keep_as_learner,
            } => {
                observed.learners.remove(&replica);
                then.remove(&replica);
                if keep_as_learner {
                    observed.learners.insert(replica);
                    observed.lag.insert(replica, 0);
                }
            }
            GroupOp::LeaveJoint | GroupOp::TransferLeadership(_) => {
                observed.voters.drain(..observed.voters.len() - 1).for_each(drop);
            }
        }
        if then != *observed.voters.last().unwrap() {
            observed.voters = if half {
                vec![observed.voters[0].clone(), then]
            } else {
                vec![then]
            };
        }
        if may_crash && self.rng.below(3) == 0 {
            group.before = Some(before);
            group.observed.pending = true;
        }
    }

    /// Commits all pending membership changes.
    fn commit(&mut self) {
        for group in self.groups.values_mut() {
            group.before = None;
            group.observed.pending = false;
        }
    }

    fn random_change(&mut self) {
        let nodes: Vec<NodeId> = self.map.nodes.keys().copied().collect();
        let shards: Vec<ShardId> = (1..=self.map.shards).map(ShardId).collect();
        let (one, shard) = (self.rng.try_pick(&nodes).unwrap(), self.rng.try_pick(&shards).unwrap());
        let other = self.rng.try_pick(&nodes).unwrap();
        let owner = String::from("test");
        let until_ms = self.now_ms + self.rng.below(100_000);
        let constraint = [
            Constraint::Pin(one),
            Constraint::Exclude(one),
            Constraint::PreferLeader(one),
        ][self.rng.below(3) as usize];
        let change = match self.rng.below(12) {
            0 if nodes.len() < 9 => MapChange::Join(node(nodes.len() as u64 + 1)),
            1 => MapChange::Drain(one),
            2 => MapChange::Resume(one),
            3 => MapChange::Weight(one, 1 + self.rng.below(3) as u32),
            4 => MapChange::Decommission(one),
            5 => MapChange::MarkLost(one),
            6 => MapChange::Override(Override {
                shard,
                constraint,
                owner,
                until_ms,
            }),
            7 => MapChange::Move {
                shard,
                from: one,
                to: other,
                owner,
            },
            8 => MapChange::Cancel((self.rng.below(2) == 0).then_some(shard)),
            9 => MapChange::PauseRebalance,
            10 => MapChange::ResumeRebalance,
            _ => MapChange::Rebalance,
        };
        if let Ok(plan) = plan(&self.map, &change, PlacementRules::default(), self.now_ms, None) {
            self.map = plan.map;
            for id in self.map.nodes.keys() {
                self.hosts.entry(*id).or_insert_with(SimNode::new);
            }
        }
    }

    /// Checks the safety invariants.
    fn check(&self) {
        let mut ids = BTreeSet::new();
        for (shard, placement) in &self.map.placement {
            for (node, replica) in &placement.replicas {
                assert!(
                    ids.insert(replica) && replica.0 <= self.map.last_replica_id,
                    "{shard:?} {node:?} {replica:?}"
                );
            }
        }
        for (shard, group) in &self.groups {
            let before = group.before.iter().flat_map(|before| &before.voters);
            for voters in group.observed.voters.iter().chain(before) {
                let kept = voters.iter().filter(|r| !self.deleted.contains(r)).count();
                assert!(
                    kept * 2 > voters.len(),
                    "{shard:?}: {voters:?} of which {kept} still have their disks"
                );
                let gone = |r: &&ReplicaId| self.deleted.contains(r) && !self.corrupted.contains(r);
                let gone = voters.iter().find(gone);
                assert_eq!(gone, None, "{shard:?}: a deleted replica is still a voter");
            }
        }
    }

    /// Checks that no decision takes a node past its move limit. A dead node has no limit, and may return above it.
    fn check_load(&self, seen: &ClusterMap, next: &ClusterMap, observed: &ObservedCluster) {
        for node in next.nodes.keys().filter(|node| observed.is_reachable(**node)) {
            let (before, busy) = (seen.rebalance.moves_of(*node), next.rebalance.moves_of(*node));
            assert!(
                busy <= self.limits.moves_per_node.max(before),
                "{busy} moves of {node:?}"
            );
        }
    }

    /// Corrupts one of the node's replicas, if the group's other voters are healthy.
    fn corrupt_replica(&mut self, id: NodeId) {
        let open_replicas = self.hosts[&id].open_replicas.clone();
        let Some((shard, replica)) = open_replicas.into_iter().find(|(shard, _)| *shard != ShardId::META) else {
            return;
        };
        let group = &self.groups[&shard];
        let intact = |r: &ReplicaId| {
            group
                .homes
                .get(r)
                .is_some_and(|n| self.hosts[n].open_replicas.get(&shard) == Some(r))
        };
        let voters = group.observed.voters.iter().flatten().collect::<BTreeSet<_>>();
        let gains = |one: &crate::ReplicaMove| one.to.is_some();
        // A group of two voters cannot lose one.
        let tolerates_loss = group.observed.voters.iter().all(|set| set.len() > 2);
        if tolerates_loss && voters.into_iter().all(intact) && !self.map.rebalance.moves.get(&shard).is_some_and(gains)
        {
            let host = self.hosts.get_mut(&id).unwrap();
            host.open_replicas.remove(&shard);
            host.corrupt.insert(replica);
            self.deleted.insert(replica);
            self.corrupted.insert(replica);
        }
    }

    /// Replicas that are no longer members of any group.
    fn replaced(&self) -> BTreeSet<ReplicaId> {
        let named = |r: &&ReplicaId| !self.groups.values().any(|group| group.observed.is_member(**r));
        self.opened.keys().filter(named).copied().collect()
    }

    fn event(&mut self) {
        self.now_ms += 100;
        let hosts: Vec<NodeId> = self.hosts.keys().copied().collect();
        let one = self.rng.try_pick(&hosts).unwrap();
        match self.rng.below(40) {
            // One corruption at a time, because two in one group would lose the quorum.
            38 | 39 => {
                if self.hosts.values().all(|host| host.corrupt.is_subset(&self.replaced())) {
                    self.corrupt_replica(one);
                }
            }
            0 | 20 => self.random_change(),
            1 | 21 => {
                let host = self.hosts.get_mut(&one).unwrap();
                host.up = !host.up;
            }
            2..=6 | 22..=26 => self.apply_map(one),
            7..=9 | 27..=29 => {
                for group in self.groups.values_mut() {
                    group.observed.lag.values_mut().for_each(|lag| *lag /= 4);
                }
                if self.rng.below(2) == 0 {
                    self.commit();
                }
            }
            10..=13 | 30..=33 => self.poll(),
            _ => self.run_reconciler(false, true),
        }
        self.check();
    }

    /// Starts all nodes, stops injecting faults, and runs until the cluster converges.
    fn converge(&mut self) {
        self.hosts.values_mut().for_each(|host| host.up = true);
        for change in [MapChange::ResumeRebalance, MapChange::Rebalance] {
            self.map = plan(&self.map, &change, PlacementRules::default(), self.now_ms, None)
                .unwrap()
                .map;
        }
        for _ in 0..2_000 {
            self.apply_map_everywhere();
            self.catch_up();
            self.commit();
            self.poll();
            let quiet = {
                let poll = self.polls.last().unwrap();
                reconcile_once(&poll.0, &poll.1, &self.limits) == ReconcileOutput::default()
            };
            if quiet {
                return;
            }
            self.run_reconciler(true, false);
        }
        let poll = self.polls.last().unwrap();
        let left = reconcile_once(&poll.0, &poll.1, &self.limits);
        panic!(
            "never converges: {:?} {:?}\n{:#?}",
            left.ops, left.waits, self.map.rebalance
        );
    }
}

impl SimGroup {
    fn of(placement: &Placement) -> SimGroup {
        let observed = ObservedGroup {
            leader: placement.replicas[0].0,
            voters: vec![placement.replicas.iter().map(|r| r.1).collect()],
            ..ObservedGroup::default()
        };
        let homes = placement.replicas.iter().map(|r| (r.1, r.0)).collect();
        SimGroup {
            observed,
            homes,
            changes: 0,
            before: None,
        }
    }
}

/// Runs one seed. Returns the number of ended moves: all, rolled back, and replacements of corrupt replicas.
fn run(seed: u64) -> [usize; 3] {
    let mut cluster = SimCluster::new(seed);
    for _ in 0..400 {
        cluster.event();
    }
    converge_and_check(cluster)
}

fn converge_and_check(mut cluster: SimCluster) -> [usize; 3] {
    cluster.converge();
    let map = &cluster.map;
    assert!(
        map.rebalance.target.is_empty() && map.rebalance.moves.is_empty(),
        "{:#?}",
        map.rebalance
    );
    let set = |nodes: &[NodeId]| nodes.iter().copied().collect::<BTreeSet<_>>();
    for (shard, nodes) in target_placement(map, PlacementRules::default(), cluster.now_ms).0 {
        let has: Vec<NodeId> = map.replicas_of(shard).iter().map(|r| r.0).collect();
        assert_eq!(set(&has), set(&nodes), "{shard:?}");
    }
    for (shard, group) in &cluster.groups {
        let ids: BTreeSet<ReplicaId> = map.replicas_of(*shard).iter().map(|r| r.1).collect();
        assert_eq!(group.observed.voters, [ids], "{shard:?}");
        let learners: BTreeSet<ReplicaId> = map.rebalance.meta_learners.values().copied().collect();
        let expected_learners = if *shard == ShardId::META {
            learners
        } else {
            BTreeSet::new()
        };
        assert_eq!(group.observed.learners, expected_learners, "{shard:?}");
    }
    for (id, host) in &cluster.hosts {
        assert_eq!(host.open_replicas, map.assigned_replicas(*id).collect(), "{id:?}");
        assert!(map.node_state(*id) == NodeState::Active || !cluster.groups.values().any(|g| g.observed.leader == *id));
    }
    let ended =
        |of: &dyn Fn(&crate::ReplicaMove) -> bool| map.rebalance.finished.iter().filter(|e| of(&e.state)).count();
    [
        ended(&|_| true),
        ended(&|one| one.rolling_back),
        ended(&|one| one.reason == "its replica is corrupt"),
    ]
}

#[test]
fn moves_converge_safely_under_crashes() {
    let replay = std::env::var("RUSHROOM_SEED").ok().map(|seed| seed.parse().unwrap());
    let seeds = std::env::var("RUSHROOM_SEEDS")
        .ok()
        .map_or(SEEDS, |seeds| seeds.parse().unwrap());
    let mut ended = [0; 3];
    for seed in replay.map_or(0..seeds, |seed| seed..seed + 1) {
        match std::panic::catch_unwind(|| run(seed)) {
            Ok(more) => ended = [ended[0] + more[0], ended[1] + more[1], ended[2] + more[2]],
            Err(panic_payload) => {
                eprintln!("replay: RUSHROOM_SEED={seed} cargo test -p placement reconciler");
                std::panic::resume_unwind(panic_payload);
            }
        }
    }
    assert!(
        replay.is_some() || ended.iter().all(|n| *n > 0),
        "a kind of move never occurred: {ended:?}"
    );
    eprintln!("moves finished, rolled back, replacing corrupt replicas: {ended:?}");
}
