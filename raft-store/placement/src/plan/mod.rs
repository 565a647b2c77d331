//! Turns a requested change into a plan that an operator can review before it is applied.
//!
//! ```text
//!   map + MapChange --plan--> Plan { map with the targets, moves and reasons, warnings } --compare-and-set--> shard 0
//!                      '----> ChangeRejection: what the change would break, and whether it can be forced
//! ```
//!
//! A plan is tied to one map version and is rejected on any other, so what the operator reviewed is what happens.
//! Targets are stored, not recomputed, so a node that restarts with another build cannot change them.
//!
//! A shard changes one replica at a time. Planning ignores node liveness and auctions: `reconciler` decides when each
//! step is safe.

mod address;
mod mode;
mod recovery;
mod regions;
mod removal;

use crate::{
    ChangeRejection, ClusterMap, Constraint, MapChange, MoveStep, Node, NodeId, NodeState, Override, PlacementRules,
    ReplicaId, ShardId, TEXT_MAX, WEIGHT_MAX,
    map::overrides::OVERRIDES_MAX,
    place::regions::{meets_policy, region_warnings, spread_meta_voters},
    place::target_placement,
    rank::rank,
};
use std::collections::{BTreeMap, BTreeSet};

/// Maximum number of nodes in the map, including decommissioned ones.
pub const NODES_MAX: usize = 256;
/// The number of voters that shard 0 grows to automatically.
pub const META_VOTERS: usize = 5;
/// Maximum lifetime of an override: one year.
pub const OVERRIDE_MAX_MS: u64 = 365 * 24 * 3_600_000;
/// How long a manually moved replica stays pinned: seven days.
pub const MANUAL_MOVE_PIN_MS: u64 = 7 * 24 * 3_600_000;

/// One replica move in a plan.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct PlannedMove {
    /// The shard.
    pub shard: ShardId,
    /// The source node. `None` if the move only adds a replica.
    pub from: Option<NodeId>,
    /// The target node. `None` if the move only removes a replica.
    pub to: Option<NodeId>,
    /// Why the replica moves.
    pub reason: String,
}

/// The effect that a change would have.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Plan {
    /// The map version that the plan is based on.
    pub base: u64,
    /// The next version of the map, with the change and the new targets.
    pub map: ClusterMap,
    /// The replica moves, by shard.
    pub moves: Vec<PlannedMove>,
    /// Changes of preferred leader, as (shard, current, planned).
    pub leaders: Vec<(ShardId, Option<NodeId>, Option<NodeId>)>,
    /// Warnings for the operator.
    pub warnings: Vec<String>,
}

/// Plans a change. `force` is the operator's reason for overriding the checks that can be forced.
///
/// # Errors
/// If the change is invalid, or fails a safety check that was not or cannot be forced.
pub fn plan(
    map: &ClusterMap,
    change: &MapChange,
    rules: PlacementRules,
    now_ms: u64,
    force: Option<&str>,
) -> Result<Plan, ChangeRejection> {
    check_lengths(change, force)?;
    let mut next = map.clone();
    let mut warnings = Vec::new();
    next.rebalance.version += 1;
    next.rebalance.overrides.retain(|o| o.until_ms > now_ms);
    let scope = apply_change(map, &mut next, change, rules, now_ms).or_else(|rejection| match force {
        Some(reason) if rejection.0.may_be_forced() => {
            warnings.push(format!("{}; forced: {reason}", rejection.0));
            Ok(rejection.1)
        }
        _ => Err(rejection.0),
    })?;
    if let (MapChange::BeginRecovery { shard, .. }, Some(reason)) = (change, force) {
        recovery::record_reason(&mut next, *shard, reason);
    }
    if scope != Scope::Nothing {
        next.rebalance.reason = change.to_string();
        next.rebalance.forced = force.map(str::to_owned);
        warnings.extend(set_targets(&mut next, rules, now_ms, scope));
        warnings.extend(regions::consequences(map, &next));
        warnings.extend(region_warnings(&next, rules));
    }
    let affects_edges =
        next.placement != map.placement || next.nodes != map.nodes || next.region_layout() != map.region_layout();
    next.epoch += u64::from(affects_edges || next.run_state != map.run_state);
    let leaders = (1..=next.shards).map(ShardId).filter_map(|shard| {
        let target = next
            .rebalance
            .target
            .get(&shard)
            .and_then(|nodes| nodes.first().copied());
        let would = target.or_else(|| next.preferred_leader(shard));
        (would != map.preferred_leader(shard)).then(|| (shard, map.preferred_leader(shard), would))
    });
    Ok(Plan {
        base: map.rebalance.version,
        moves: remaining_moves(&next),
        leaders: leaders.collect(),
        warnings,
        map: next,
    })
}

/// The shards whose targets a change recomputes.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Scope {
    All,
    One(ShardId),
    /// The change has set the target itself.
    Set,
    Nothing,
}

/// Applies the change to `next`, a copy of `map`. After a rejection that can be forced, the edit is complete and the
/// error has its scope.
fn apply_change(
    map: &ClusterMap,
    next: &mut ClusterMap,
    change: &MapChange,
    rules: PlacementRules,
    now_ms: u64,
) -> Result<Scope, (ChangeRejection, Scope)> {
    let unforceable = |rejection| (rejection, Scope::Nothing);
    let scope = match change {
        MapChange::Join(node) => join(next, node).map_err(unforceable)?,
        MapChange::Rejoin { node, replaces } => rejoin(next, node, *replaces).map_err(unforceable)?,
        MapChange::Address(node) => update_address(next, node).map_err(unforceable)?,
        MapChange::Resume(node) => {
            let current = existing_node_state(next, *node).map_err(unforceable)?;
            next.rebalance.node_states.remove(node);
            match current {
                NodeState::Active => Scope::Nothing,
                _ => Scope::All,
            }
        }
        MapChange::Weight(node, weight) => {
            set_weight(next, *node, *weight).map_err(unforceable)?;
            regions::check_removal(map, next, rules)?;
            check_enough_nodes_remain(next, rules, Scope::All)?
        }
        MapChange::Drain(node) => set_node_state(next, *node, NodeState::Draining).map_err(unforceable)?,
        MapChange::Decommission(node) => removal::enter(map, next, *node, NodeState::Decommissioning, rules)?,
        MapChange::FinishDecommission { node, successor } => removal::finish(next, *node, *successor)?,
        MapChange::Abandon(node) => removal::enter(map, next, *node, NodeState::Decommissioned, rules)?,
        MapChange::MarkLost(node) => {
            set_node_state(next, *node, NodeState::Lost).map_err(unforceable)?;
            check_enough_nodes_remain(next, rules, Scope::All)?
        }
        MapChange::Override(o) => {
            let until_ms = o.until_ms.min(now_ms.saturating_add(OVERRIDE_MAX_MS));
            add_override(next, Override { until_ms, ..o.clone() }).map_err(unforceable)?
        }
        MapChange::ClearOverride(shard, node) => clear_override(next, *shard, *node).map_err(unforceable)?,
        MapChange::Move { shard, from, to, owner } => move_replica(next, (*shard, *from, *to), owner, rules, now_ms)?,
        MapChange::Regions(policy) => regions::set_policy(next, policy.as_ref(), rules).map_err(unforceable)?,
        MapChange::RestoreRegions(layout) => regions::restore(next, layout, rules).map_err(unforceable)?,
        MapChange::Rebalance => Scope::All,
        MapChange::Cancel(shard) => cancel(next, *shard).map_err(unforceable)?,
        MapChange::PauseRebalance | MapChange::ResumeRebalance => {
            next.rebalance.paused = *change == MapChange::PauseRebalance;
            Scope::Nothing
        }
        MapChange::LeadershipTransferred { .. } | MapChange::Backup | MapChange::StopWaiting { .. } => Scope::Nothing,
        MapChange::Restart(node) => {
            existing_node_state(next, *node).map_err(unforceable)?;
            Scope::Nothing
        }
        MapChange::Upgrade(to) => {
            next.rebalance.cluster_version = map.cluster_version().max(*to);
            Scope::Nothing
        }
        MapChange::BeginRecovery { shard, node, from } => return recovery::fence(next, *shard, *node, *from, now_ms),
        MapChange::FinishRecovery(shard) => recovery::finish(next, *shard).map_err(unforceable)?,
        MapChange::Mode(change) => {
            next.run_state = change.apply(map).map_err(unforceable)?;
            Scope::Nothing
        }
    };
    Ok(scope)
}

fn existing_node_state(map: &ClusterMap, node: NodeId) -> Result<NodeState, ChangeRejection> {
    if !map.nodes.contains_key(&node) {
        return Err(ChangeRejection::UnknownNode(node));
    }
    match map.node_state(node) {
        NodeState::Decommissioned => Err(ChangeRejection::Decommissioned(node)),
        state => Ok(state),
    }
}

fn set_weight(next: &mut ClusterMap, node: NodeId, weight: u32) -> Result<(), ChangeRejection> {
    existing_node_state(next, node)?;
    check_weight(weight)?;
    if let Some(known) = next.nodes.get_mut(&node) {
        known.weight = weight;
    }
    check_an_active_node_remains(next, node)
}

fn check_weight(weight: u32) -> Result<(), ChangeRejection> {
    match weight <= WEIGHT_MAX {
        true => Ok(()),
        false => Err(ChangeRejection::WeightTooHigh(weight)),
    }
}

/// Limits a string's length, because every change sends the whole map to every node.
fn check_length(field: &'static str, text: &str) -> Result<(), ChangeRejection> {
    match text.chars().nth(TEXT_MAX) {
        None => Ok(()),
        Some(_) => Err(ChangeRejection::TooLong { field, max: TEXT_MAX }),
    }
}

/// Validates all user-supplied strings in a change.
fn check_lengths(change: &MapChange, force: Option<&str>) -> Result<(), ChangeRejection> {
    if force.is_some_and(|reason| reason.trim().is_empty()) {
        return Err(ChangeRejection::NoReason);
    }
    check_length("reason", force.unwrap_or_default())?;
    match change {
        MapChange::Join(node) | MapChange::Rejoin { node, .. } | MapChange::Address(node) => {
            check_length("zone", &node.zone)?;
            check_length("region", &node.region)?;
            [&node.grpc, &node.http, &node.trunk]
                .into_iter()
                .try_for_each(|address| check_length("address", address))
        }
        MapChange::Override(o) => check_length("owner", &o.owner),
        MapChange::Move { owner, .. } => check_length("owner", owner),
        _ => Ok(()),
    }
}

fn join(next: &mut ClusterMap, node: &Node) -> Result<Scope, ChangeRejection> {
    check_weight(node.weight)?;
    if next.nodes.contains_key(&node.id) {
        existing_node_state(next, node.id)?;
        // A node that holds at most a meta learner may join again. It gets a new replica id in case it lost its disk.
        let learner = next.rebalance.meta_learners.get(&node.id).copied();
        if next
            .assigned_replicas(node.id)
            .any(|replica| Some(replica.1) != learner)
            || next.rebalance.moves_of(node.id) > 0
        {
            return Err(ChangeRejection::NodeIdInUse(node.id));
        }
    } else if next.nodes.len() >= NODES_MAX {
        return Err(ChangeRejection::TooMany("nodes"));
    }
    address::check_available(next, node)?;
    next.nodes.insert(node.id, node.clone());
    if next.node_state(node.id) != NodeState::Decommissioning {
        next.rebalance.node_states.remove(&node.id);
    }
    let replica = next.allocate_replica_id();
    next.rebalance.meta_learners.insert(node.id, replica);
    Ok(Scope::All)
}

/// The fresh meta replica starts as a learner. If the node was a voter, the reconciler then replaces the lost voter by
/// it.
fn rejoin(next: &mut ClusterMap, node: &Node, replaces: ReplicaId) -> Result<Scope, ChangeRejection> {
    let state = existing_node_state(next, node.id)?;
    // Unsafe recovery of shard 0 leaves its other voters without a meta replica. They name replica 0.
    let previous = next.newest_meta_replica(node.id);
    if previous.unwrap_or(ReplicaId(0)) != replaces {
        return Err(ChangeRejection::NodeIdInUse(node.id));
    }
    update_address(next, node)?;
    let replica = next.allocate_replica_id();
    next.rebalance.meta_learners.insert(node.id, replica);
    if state != NodeState::Lost {
        return Ok(previous.map_or(Scope::All, |_| Scope::Nothing));
    }
    next.rebalance.node_states.remove(&node.id);
    Ok(Scope::All)
}

fn update_address(next: &mut ClusterMap, node: &Node) -> Result<Scope, ChangeRejection> {
    existing_node_state(next, node.id)?;
    address::check_available(next, node)?;
    if let Some(known) = next.nodes.get_mut(&node.id) {
        let Node { grpc, http, trunk, .. } = node.clone();
        (known.grpc, known.http, known.trunk) = (grpc, http, trunk);
    }
    Ok(Scope::Nothing)
}

fn set_node_state(next: &mut ClusterMap, node: NodeId, state: NodeState) -> Result<Scope, ChangeRejection> {
    existing_node_state(next, node)?;
    next.rebalance.node_states.insert(node, state);
    check_an_active_node_remains(next, node)?;
    Ok(Scope::All)
}

fn check_an_active_node_remains(next: &ClusterMap, node: NodeId) -> Result<(), ChangeRejection> {
    match next.nodes.keys().any(|other| next.effective_weight(*other) > 0) {
        true => Ok(()),
        false => Err(ChangeRejection::LastActiveNode(node)),
    }
}

fn check_enough_nodes_remain(
    next: &ClusterMap,
    rules: PlacementRules,
    scope: Scope,
) -> Result<Scope, (ChangeRejection, Scope)> {
    let left = next
        .nodes
        .keys()
        .filter(|node| next.effective_weight(**node) > 0)
        .count();
    let most = next.placement.values().map(|placement| placement.replicas.len()).max();
    let required = rules.replicas.min(most.unwrap_or(0));
    if left < required {
        return Err((ChangeRejection::TooFewNodes { left, wanted: required }, scope));
    }
    Ok(scope)
}

fn add_override(next: &mut ClusterMap, o: Override) -> Result<Scope, ChangeRejection> {
    let shard = o.shard;
    if shard == ShardId::META || shard.0 > next.shards {
        return Err(ChangeRejection::UnknownShard(shard));
    }
    let node = o.constraint.node();
    existing_node_state(next, node)?;
    if !matches!(o.constraint, Constraint::Exclude(_)) && next.effective_weight(node) == 0 {
        return Err(ChangeRejection::AcceptsNoShards(node));
    }
    next.rebalance
        .overrides
        .retain(|other| other.shard != shard || other.constraint.node() != node);
    if let Constraint::PreferLeader(_) = o.constraint {
        let leads = |other: &Override| matches!(other.constraint, Constraint::PreferLeader(_));
        next.rebalance
            .overrides
            .retain(|other| other.shard != shard || !leads(other));
    }
    if next.rebalance.overrides.len() >= OVERRIDES_MAX {
        return Err(ChangeRejection::TooMany("overrides"));
    }
    next.rebalance.overrides.push(o);
    Ok(Scope::One(shard))
}

fn clear_override(next: &mut ClusterMap, shard: ShardId, node: NodeId) -> Result<Scope, ChangeRejection> {
    let overrides = &mut next.rebalance.overrides;
    let before = overrides.len();
    overrides.retain(|o| o.shard != shard || o.constraint.node() != node);
    if overrides.len() == before {
        return Err(ChangeRejection::NothingToCancel);
    }
    Ok(Scope::One(shard))
}

/// A manual move. It adds a pin and an exclusion, so that rebalancing does not undo it until they expire.
fn move_replica(
    next: &mut ClusterMap,
    (shard, from, to): (ShardId, NodeId, NodeId),
    owner: &str,
    rules: PlacementRules,
    now_ms: u64,
) -> Result<Scope, (ChangeRejection, Scope)> {
    let unforceable = |rejection| (rejection, Scope::Nothing);
    if next.replica_on(shard, from).is_none() {
        return Err(unforceable(ChangeRejection::NoReplica(shard, from)));
    }
    if next.replica_on(shard, to).is_some() {
        return Err(unforceable(ChangeRejection::HasReplica(shard, to)));
    }
    if next.rebalance.moves.contains_key(&shard) {
        return Err(unforceable(ChangeRejection::MoveInProgress(shard)));
    }
    if next.is_fenced(shard) {
        return Err(unforceable(ChangeRejection::Recovering(shard)));
    }
    let zone = |node: NodeId| next.failure_domain(node);
    let current: Vec<NodeId> = next.replicas_of(shard).iter().map(|r| r.0).collect();
    let others: Vec<NodeId> = current.iter().copied().filter(|n| *n != from).collect();
    let clash = others
        .iter()
        .find(|other| zone(**other) == zone(to))
        .map(|other| zone(*other).1.to_owned());
    let same_before = others.iter().any(|other| zone(*other) == zone(from));
    for constraint in [Constraint::Exclude(from), Constraint::Pin(to)] {
        let (owner, until_ms) = (owner.to_owned(), now_ms + MANUAL_MOVE_PIN_MS);
        add_override(
            next,
            Override {
                shard,
                constraint,
                owner,
                until_ms,
            },
        )
        .map_err(unforceable)?;
    }
    let nodes: Vec<NodeId> = current.iter().map(|n| if *n == from { to } else { *n }).collect();
    let breaks_policy = meets_policy(next, shard, &current, rules) && !meets_policy(next, shard, &nodes, rules);
    next.rebalance.target.insert(shard, nodes);
    match clash {
        Some(zone) if !same_before => Err((ChangeRejection::SameZone(shard, zone), Scope::Set)),
        _ if breaks_policy => {
            let (old, new) = (next.region_of(from), next.region_of(to));
            let why = format!("shard {} would move a replica from region `{old}` to `{new}`", shard.0);
            Err((ChangeRejection::BreaksPolicy(why), Scope::Set))
        }
        _ => Ok(Scope::Set),
    }
}

fn cancel(next: &mut ClusterMap, shard: Option<ShardId>) -> Result<Scope, ChangeRejection> {
    let selected = |other: &ShardId| shard.is_none_or(|shard| shard == *other);
    let mut any = shard.is_none() && removal::undo_all(next);
    next.rebalance.target.retain(|other, _| {
        any |= selected(other);
        !selected(other)
    });
    for (_, current) in next.rebalance.moves.iter_mut().filter(|(other, _)| selected(other)) {
        any |= current.step < MoveStep::Removed && !current.rolling_back;
        current.rolling_back |= current.step < MoveStep::Removed;
    }
    if any {
        Ok(Scope::Nothing)
    } else {
        Err(ChangeRejection::NothingToCancel)
    }
}

/// Recomputes the targets in `scope`. Returns a warning for each ignored override.
fn set_targets(next: &mut ClusterMap, rules: PlacementRules, now_ms: u64, scope: Scope) -> Vec<String> {
    let (mut targets, warnings) = target_placement(next, rules, now_ms);
    match scope {
        Scope::All => drop(targets.insert(ShardId::META, meta_target(next))),
        Scope::One(shard) => targets.retain(|other, _| *other == shard),
        Scope::Set | Scope::Nothing => targets.clear(),
    }
    for (shard, nodes) in targets {
        if next.is_fenced(shard) {
            continue;
        }
        // Such a shard keeps its target even if no replica moves, until the reconciler has transferred its leadership.
        let is_away = |node: &NodeId| next.is_away_from_home(shard, *node);
        let was_away = next.preferred_leader(shard).as_ref().is_some_and(is_away);
        let is_pending = next.home_region(shard).is_some() && next.rebalance.target.contains_key(&shard);
        let comes_home = (was_away || is_pending) && !nodes.first().is_some_and(is_away);
        set_target(next, shard, nodes.clone());
        if comes_home {
            next.rebalance.target.insert(shard, nodes);
        }
    }
    warnings
}

/// Recomputes one shard's target after it has become outdated.
pub(crate) fn recompute_target(next: &mut ClusterMap, shard: ShardId, rules: PlacementRules, now_ms: u64) {
    let nodes = match shard {
        ShardId::META => Some(meta_target(next)),
        _ => target_placement(next, rules, now_ms).0.remove(&shard),
    };
    if let Some(nodes) = nodes {
        set_target(next, shard, nodes);
    }
}

fn set_target(next: &mut ClusterMap, shard: ShardId, nodes: Vec<NodeId>) {
    if let Some(current) = next.rebalance.moves.get_mut(&shard) {
        // Roll back a move that contradicts the new target, as long as the voters have not changed.
        let unwanted = current.to.is_some_and(|to| !nodes.contains(&to.0))
            || current.from.is_some_and(|from| nodes.contains(&from.0));
        current.rolling_back |= unwanted && current.step < MoveStep::Promoted;
    }
    let Some(placement) = next.placement.get_mut(&shard) else {
        return;
    };
    let has: BTreeSet<NodeId> = placement.replicas.iter().map(|replica| replica.0).collect();
    if has == nodes.iter().copied().collect() && !next.rebalance.moves.contains_key(&shard) {
        // Only the order, and so the preferred leader, can differ. That needs no move.
        placement
            .replicas
            .sort_by_key(|replica| nodes.iter().position(|node| *node == replica.0));
        next.rebalance.target.remove(&shard);
    } else {
        next.rebalance.target.insert(shard, nodes);
    }
}

/// The active nodes, in order of preference as meta voters.
pub(crate) fn meta_order(map: &ClusterMap) -> Vec<NodeId> {
    let active = map
        .nodes
        .keys()
        .filter(|node| map.node_state(**node) == NodeState::Active);
    rank("meta", active.map(|node| (*node, 1)))
}

/// The target meta voters: the current ones that may stay, extended to an odd number, preferably in distinct zones.
pub(crate) fn meta_target(map: &ClusterMap) -> Vec<NodeId> {
    let voters: Vec<NodeId> = map.replicas_of(ShardId::META).iter().map(|replica| replica.0).collect();
    let is = |node: &NodeId, state| map.node_state(*node) == state;
    let active: Vec<NodeId> = map
        .nodes
        .keys()
        .copied()
        .filter(|node| is(node, NodeState::Active))
        .collect();
    let mut keep: Vec<NodeId> = voters
        .iter()
        .copied()
        .filter(|node| is(node, NodeState::Active))
        .collect();
    let odd = (active.len().min(META_VOTERS).div_ceil(2) * 2).saturating_sub(1);
    let zone = |node: &NodeId| map.failure_domain(*node);
    let mut order = meta_order(map);
    order.retain(|node| map.rebalance.meta_learners.contains_key(node));
    for distinct in [true, false] {
        for node in &order {
            let same_zone = distinct && keep.iter().any(|other| zone(other) == zone(node));
            if keep.len() < odd && !keep.contains(node) && !same_zone {
                keep.push(*node);
            }
        }
    }
    let draining = voters.iter().filter(|node| is(node, NodeState::Draining));
    let missing = voters.len().min(3).saturating_sub(keep.len());
    keep.extend(draining.take(missing));
    spread_meta_voters(map, keep, &order)
}

/// The moves still needed to reach the targets, by shard.
#[must_use]
pub fn remaining_moves(map: &ClusterMap) -> Vec<PlannedMove> {
    let shards: Vec<ShardId> = map.rebalance.target.keys().copied().collect();
    let of = |shard: ShardId| {
        move_pairs(map, shard).into_iter().map(move |(from, to)| PlannedMove {
            shard,
            from,
            to,
            reason: move_reason(map, shard, from, to),
        })
    };
    shards.into_iter().flat_map(of).collect()
}

/// A shard's remaining moves as (source, target) pairs, most urgent first.
pub(crate) fn move_pairs(map: &ClusterMap, shard: ShardId) -> Vec<(Option<NodeId>, Option<NodeId>)> {
    let Some(target) = map.rebalance.target.get(&shard) else {
        return Vec::new();
    };
    let has: BTreeMap<NodeId, NodeState> = map
        .replicas_of(shard)
        .iter()
        .map(|replica| (replica.0, map.node_state(replica.0)))
        .collect();
    let adds = target.iter().copied().filter(|node| !has.contains_key(node));
    let mut removes: Vec<NodeId> = has.keys().copied().filter(|node| !target.contains(node)).collect();
    removes.sort_by_key(|node| std::cmp::Reverse(has.get(node).copied()));
    let mut adds: Vec<NodeId> = adds.collect();
    if map.region_policy.is_some() {
        regions::pair_by_region(map, &removes, &mut adds);
    }
    (0..adds.len().max(removes.len()))
        .map(|i| (removes.get(i).copied(), adds.get(i).copied()))
        .collect()
}

/// Why a replica moves.
pub(crate) fn move_reason(map: &ClusterMap, shard: ShardId, from: Option<NodeId>, to: Option<NodeId>) -> String {
    let pinned = map.rebalance.overrides.iter().find(|o| {
        let node = o.constraint.node();
        o.shard == shard && (matches!(o.constraint, Constraint::Pin(_)) && Some(node) == to || Some(node) == from)
    });
    let state = from
        .map(|node| (node, map.node_state(node)))
        .filter(|(_, s)| *s != NodeState::Active);
    match (state, pinned) {
        (Some((node, state)), _) => format!("node {} is {}", node.0, state.as_str()),
        (None, Some(o)) => format!("{} by {}", o.constraint.as_str(), o.owner),
        (None, None) => map.rebalance.reason.clone(),
    }
}
