//! Operator overrides of a shard's computed placement, each with an owner and an expiry.
//!
//! They form an exception table on top of rendezvous hashing, like Ceph's upmap. A once valid exception can later put
//! two replicas in one failure domain, so each is rechecked whenever a target is computed. It is ignored, with a
//! warning, if it has expired, names a node that accepts no shards, or would break zone diversity.
//!
//! An ignored override can become valid again, so it is kept. `plan` drops only the expired ones.

use crate::{ClusterMap, NodeId, ShardId};
use std::collections::BTreeSet;

/// Maximum number of overrides in the map.
pub(crate) const OVERRIDES_MAX: usize = 1024;

/// A placement constraint for one shard.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Constraint {
    /// Keep a replica on this node.
    Pin(NodeId),
    /// Keep no replica on this node.
    Exclude(NodeId),
    /// Prefer this node as the leader, if it has a replica.
    PreferLeader(NodeId),
}

impl Constraint {
    /// The node that the constraint refers to.
    #[must_use]
    pub fn node(self) -> NodeId {
        match self {
            Constraint::Pin(node) | Constraint::Exclude(node) | Constraint::PreferLeader(node) => node,
        }
    }

    /// The constraint's display name.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Constraint::Pin(_) => "pin",
            Constraint::Exclude(_) => "exclude",
            Constraint::PreferLeader(_) => "prefer-leader",
        }
    }
}

/// One placement override.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Override {
    /// The shard.
    pub shard: ShardId,
    /// The constraint.
    pub constraint: Constraint,
    /// Who requested it.
    pub owner: String,
    /// Unix time at which it expires.
    pub until_ms: u64,
}

/// The constraints currently in force for a shard.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct ActiveConstraints {
    pub(crate) pins: Vec<NodeId>,
    pub(crate) excluded: BTreeSet<NodeId>,
    pub(crate) leader: Option<NodeId>,
}

/// Returns a shard's active constraints, and a warning for each ignored override.
pub(crate) fn active_constraints(
    map: &ClusterMap,
    shard: ShardId,
    replicas: usize,
    now_ms: u64,
) -> (ActiveConstraints, Vec<String>) {
    let (mut active, mut ignored) = (ActiveConstraints::default(), Vec::new());
    let zone = |node: NodeId| map.failure_domain(node);
    let accepting: Vec<NodeId> = map
        .nodes
        .keys()
        .copied()
        .filter(|node| map.effective_weight(*node) > 0)
        .collect();
    let zones: BTreeSet<_> = accepting.iter().map(|node| zone(*node)).collect();
    for o in map.rebalance.overrides.iter().filter(|o| o.shard == shard) {
        let node = o.constraint.node();
        let reason = match o.constraint {
            _ if o.until_ms <= now_ms => Some("it has expired".to_owned()),
            Constraint::Exclude(_) => None,
            _ if map.effective_weight(node) == 0 => Some(format!("node {} accepts no shards", node.0)),
            Constraint::Pin(_) if active.pins.len() >= replicas => Some("more pins than replicas".into()),
            Constraint::Pin(_) if zones.len() >= replicas && active.pins.iter().any(|pin| zone(*pin) == zone(node)) => {
                Some("two pins in one zone".into())
            }
            Constraint::Pin(_) | Constraint::PreferLeader(_) => None,
        };
        match (reason, o.constraint) {
            (Some(reason), constraint) => ignored.push(format!(
                "shard {}: {} {} of {} is ignored: {reason}",
                shard.0,
                constraint.as_str(),
                node.0,
                o.owner
            )),
            (None, Constraint::Pin(node)) => active.pins.push(node),
            (None, Constraint::Exclude(node)) => {
                active.excluded.insert(node);
            }
            (None, Constraint::PreferLeader(node)) => active.leader = Some(node),
        }
    }
    // If the exclusions leave fewer nodes than replicas, ignore them all instead of shrinking the shard.
    let left = accepting.iter().filter(|node| !active.excluded.contains(node)).count();
    if !active.excluded.is_empty() && left < replicas.min(accepting.len()) {
        active.excluded.clear();
        ignored.push(format!(
            "shard {}: exclusions are ignored: too few nodes would remain",
            shard.0
        ));
    }
    (active, ignored)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{MapChange, Node, PlacementRules, explain, place, plan, plan::OVERRIDE_MAX_MS};

    const SHARD: ShardId = ShardId(1);

    /// Six shards with three replicas each, on four nodes in four zones.
    fn initial_map() -> ClusterMap {
        let node = |id| Node {
            id: NodeId(id),
            zone: format!("zone-{id}"),
            region: String::new(),
            weight: 1,
            grpc: String::new(),
            http: String::new(),
            trunk: String::new(),
        };
        let bare = ClusterMap {
            shards: 6,
            nodes: (1..=4).map(|id| (NodeId(id), node(id))).collect(),
            ..ClusterMap::default()
        };
        place(&bare, PlacementRules::default())
    }

    fn override_until(constraint: Constraint, until_ms: u64) -> Override {
        Override {
            shard: SHARD,
            constraint,
            owner: "ann".into(),
            until_ms,
        }
    }

    fn expired_warning(constraint: Constraint) -> String {
        let (name, node) = (constraint.as_str(), constraint.node().0);
        format!("shard 1: {name} {node} of ann is ignored: it has expired")
    }

    /// Checks whether an override that expires at `until_ms` is active at `now_ms`, in both `active_constraints` and
    /// `explain`.
    fn check(constraint: Constraint, until_ms: u64, now_ms: u64, is_active: bool) {
        let what = format!("{constraint:?} until {until_ms}, at {now_ms}");
        let mut map = initial_map();
        map.rebalance.overrides.push(override_until(constraint, until_ms));
        let mut expect = (ActiveConstraints::default(), Vec::new());
        match constraint {
            _ if !is_active => expect.1.push(expired_warning(constraint)),
            Constraint::Pin(node) => expect.0.pins.push(node),
            Constraint::Exclude(node) => {
                expect.0.excluded.insert(node);
            }
            Constraint::PreferLeader(node) => expect.0.leader = Some(node),
        }
        assert_eq!(active_constraints(&map, SHARD, 3, now_ms), expect, "{what}");
        let explanation = explain(&map, SHARD, PlacementRules::default(), now_ms);
        assert_eq!(explanation.notes, expect.1, "{what}");
        assert_eq!(
            explanation.overrides, map.rebalance.overrides,
            "{what}: listed while it is stored"
        );
    }

    #[test]
    fn override_is_active_until_it_expires() {
        for constraint in [
            Constraint::Pin(NodeId(4)),
            Constraint::Exclude(NodeId(1)),
            Constraint::PreferLeader(NodeId(2)),
        ] {
            check(constraint, 1_000, 0, true);
            check(constraint, 1_000, 999, true);
            check(constraint, 1_000, 1_000, false);
            check(constraint, 1_000, 1_001, false);
            check(constraint, u64::MAX, u64::MAX - 1, true);
            check(constraint, 0, 0, false);
        }
    }

    /// Every plan drops expired overrides. A plan that recomputes targets also moves the shard back.
    #[test]
    fn plan_drops_an_expired_override_and_moves_the_shard_back() {
        let initial = initial_map();
        let away = initial.preferred_leader(SHARD).unwrap();
        let exclude = MapChange::Override(override_until(Constraint::Exclude(away), 1_000));
        let mut map = plan(&initial, &exclude, PlacementRules::default(), 0, None)
            .unwrap()
            .map;
        // Simulate the completed move, which clears the target.
        let target = map.rebalance.target.remove(&SHARD).unwrap();
        let spare = *target
            .iter()
            .find(|node| initial.replica_on(SHARD, **node).is_none())
            .unwrap();
        let fresh = map.allocate_replica_id();
        for replica in &mut map.placement.get_mut(&SHARD).unwrap().replicas {
            if replica.0 == away {
                *replica = (spare, fresh);
            }
        }
        let check = |change: MapChange, now_ms: u64, kept: bool, moves_back: bool| {
            let next = plan(&map, &change, PlacementRules::default(), now_ms, None).unwrap();
            let overrides = next.map.rebalance.overrides.len();
            assert_eq!(overrides, usize::from(kept), "{change} at {now_ms}");
            let moves = next.moves.iter().filter(|one| one.shard == SHARD);
            let moves: Vec<_> = moves.map(|one| (one.from, one.to, one.reason.as_str())).collect();
            let back = (Some(spare), Some(away), "rebalance");
            let expect = if moves_back { vec![back] } else { Vec::new() };
            assert_eq!(moves, expect, "{change} at {now_ms}");
            assert!(next.warnings.is_empty(), "{change} at {now_ms}: {:?}", next.warnings);
        };
        check(MapChange::Rebalance, 999, true, false);
        check(MapChange::PauseRebalance, 999, true, false);
        check(MapChange::PauseRebalance, 1_000, false, false);
        check(MapChange::Rebalance, 1_000, false, true);
        check(MapChange::Rebalance, 1_001, false, true);
    }

    #[test]
    fn already_expired_override_gives_a_warning() {
        let constraint = Constraint::Exclude(initial_map().preferred_leader(SHARD).unwrap());
        let check = |now_ms: u64, warnings: &[String], moves: bool| {
            let change = MapChange::Override(override_until(constraint, 1_000));
            let next = plan(&initial_map(), &change, PlacementRules::default(), now_ms, None).unwrap();
            assert_eq!(next.warnings, warnings, "at {now_ms}");
            assert_eq!(!next.moves.is_empty(), moves, "at {now_ms}");
        };
        check(999, &[], true);
        check(1_000, &[expired_warning(constraint)], false);
    }

    #[test]
    fn override_lifetime_is_capped_at_one_year() {
        let check = |until_ms: u64, now_ms: u64, kept_ms: u64| {
            let change = MapChange::Override(override_until(Constraint::Exclude(NodeId(1)), until_ms));
            let next = plan(&initial_map(), &change, PlacementRules::default(), now_ms, None).unwrap();
            let kept: Vec<u64> = next.map.rebalance.overrides.iter().map(|o| o.until_ms).collect();
            assert_eq!(kept, [kept_ms], "until {until_ms}, asked at {now_ms}");
        };
        let now = 1_700_000_000_000;
        let year = now + OVERRIDE_MAX_MS;
        check(year - 1, now, year - 1);
        check(year, now, year);
        check(year + 1, now, year);
        check(u64::MAX, now, year);
        // The one-year limit saturates.
        check(u64::MAX, u64::MAX - 1, u64::MAX);
    }
}
