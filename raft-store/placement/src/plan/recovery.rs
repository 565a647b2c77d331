//! Map changes for recovering a shard: fence it on every node, then make one restored replica its only member.
//!
//! ```text
//!   fence: no node may open it; new replica id; no target, no move --> (the node writes the replica's data)
//!   finish: that replica is the only one --> an ordinary target: the reconciler adds the other replicas
//! ```
//!
//! Fencing again resumes an interrupted recovery. On the same node it reuses the replica id, which is safe because that
//! replica was never opened and sent no message. On another node it gets a new id.
//!
//! Recovery cannot be undone: an interrupted one must be repeated, from the same source or another.
//! `raft_store::recovery::force_new_group` builds the replica's data.

use super::{Scope, existing_node_state};
use crate::{ChangeRejection, ClusterMap, NodeId, NodeState, Placement, RecoveryFence, RecoverySource, ShardId};

/// A stored reason is truncated to this many characters.
const REASON_MAX: usize = 200;

/// Sets the fence. Even then it returns a rejection, so that recovery must always be forced.
pub(super) fn fence(
    next: &mut ClusterMap,
    shard: ShardId,
    node: NodeId,
    from: RecoverySource,
    now_ms: u64,
) -> Result<Scope, (ChangeRejection, Scope)> {
    let unforceable = |refusal| (refusal, Scope::Nothing);
    if shard == ShardId::META || shard.0 > next.shards {
        return Err(unforceable(ChangeRejection::UnknownShard(shard)));
    }
    if existing_node_state(next, node).map_err(unforceable)? == NodeState::Lost {
        return Err(unforceable(ChangeRejection::AcceptsNoShards(node)));
    }
    let before = next.rebalance.fenced.remove(&shard);
    let before = before.filter(|fence| fence.node == node && fence.source == from);
    let fence = before.unwrap_or_else(|| RecoveryFence {
        node,
        replica: next.allocate_replica_id(),
        source: from,
        reason: String::new(),
        since_ms: now_ms,
    });
    next.rebalance.fenced.insert(shard, fence);
    next.rebalance.target.remove(&shard);
    next.rebalance.finish_move(shard, now_ms);
    Err((ChangeRejection::DiscardsReplicas(shard), Scope::Nothing))
}

/// Stores the operator's reason in the fence.
pub(super) fn record_reason(next: &mut ClusterMap, shard: ShardId, reason: &str) {
    if let Some(fence) = next.rebalance.fenced.get_mut(&shard) {
        fence.reason = reason.chars().take(REASON_MAX).collect();
    }
}

/// Lifts the fence, makes the restored replica the only one, and has the shard's target recomputed.
pub(super) fn finish(next: &mut ClusterMap, shard: ShardId) -> Result<Scope, ChangeRejection> {
    let fence = next
        .rebalance
        .fenced
        .remove(&shard)
        .ok_or(ChangeRejection::NotRecovering(shard))?;
    let replicas = vec![(fence.node, fence.replica)];
    next.placement.insert(shard, Placement { replicas });
    if fence.source == RecoverySource::Backup && next.rebalance.fenced.is_empty() {
        // The operator has chosen a history. The pause stays.
        next.run_state.newer_history = None;
    }
    Ok(Scope::One(shard))
}

#[cfg(test)]
mod tests {
    use crate::{
        ChangeRejection, ClusterMap, MapChange, Node, NodeId, ObservedCluster, Placement, PlacementRules,
        RecoverySource, ReplicaId, ShardId, place, plan, reconcile_once, reconciler::MoveLimits,
    };
    use std::collections::{BTreeMap, BTreeSet};

    const SHARD: ShardId = ShardId(2);

    fn map() -> ClusterMap {
        let node = |id: u64| Node {
            id: NodeId(id),
            zone: format!("z{id}"),
            region: "r".into(),
            weight: 1,
            grpc: String::new(),
            http: String::new(),
            trunk: String::new(),
        };
        let replicas = (1..=3).map(|id| (NodeId(id), ReplicaId(id))).collect();
        let bare = ClusterMap {
            shards: 4,
            nodes: (1..=3).map(|id| (NodeId(id), node(id))).collect(),
            placement: BTreeMap::from([(ShardId::META, Placement { replicas })]),
            last_replica_id: 3,
            ..ClusterMap::default()
        };
        place(&bare, PlacementRules::default())
    }

    fn fence(map: &ClusterMap, node: u64, force: Option<&str>) -> Result<ClusterMap, ChangeRejection> {
        let change = MapChange::BeginRecovery {
            shard: SHARD,
            node: NodeId(node),
            from: RecoverySource::Backup,
        };
        plan(map, &change, PlacementRules::default(), 1_000 + node, force).map(|plan| plan.map)
    }

    fn finish(map: &ClusterMap) -> Result<ClusterMap, ChangeRejection> {
        plan(
            map,
            &MapChange::FinishRecovery(SHARD),
            PlacementRules::default(),
            5,
            None,
        )
        .map(|plan| plan.map)
    }

    #[test]
    fn recovery_must_be_forced_and_keeps_old_replicas_until_it_finishes() {
        let map = map();
        assert_eq!(fence(&map, 1, None), Err(ChangeRejection::DiscardsReplicas(SHARD)));
        assert_eq!(finish(&map), Err(ChangeRejection::NotRecovering(SHARD)));
        let fenced = fence(&map, 1, Some("two disks gone")).unwrap();
        let of = &fenced.rebalance.fenced[&SHARD];
        assert_eq!(
            (of.replica, of.since_ms, of.reason.as_str()),
            (ReplicaId(map.last_replica_id + 1), 1_001, "two disks gone")
        );
        assert_eq!(fenced.placement, map.placement, "no replica is discarded yet");
        let recovered = finish(&fenced).unwrap();
        assert_eq!(recovered.replicas_of(SHARD), &[(NodeId(1), of.replica)]);
        assert!(recovered.epoch > fenced.epoch && !recovered.is_fenced(SHARD));
        let target: BTreeSet<NodeId> = recovered.rebalance.target[&SHARD].iter().copied().collect();
        assert_eq!(
            target,
            (1..=3).map(NodeId).collect(),
            "the target has three replicas again"
        );
    }

    #[test]
    fn repeated_fence_reuses_the_replica_id_only_on_the_same_node() {
        let once = fence(&map(), 1, Some("x")).unwrap();
        let again = fence(&once, 1, Some("y")).unwrap();
        assert_eq!(
            again.rebalance.fenced[&SHARD].replica,
            once.rebalance.fenced[&SHARD].replica
        );
        assert_eq!(
            again.rebalance.fenced[&SHARD].since_ms,
            once.rebalance.fenced[&SHARD].since_ms
        );
        let elsewhere = fence(&again, 2, Some("z")).unwrap();
        assert!(elsewhere.rebalance.fenced[&SHARD].replica > once.rebalance.fenced[&SHARD].replica);
    }

    #[test]
    fn meta_shard_and_unknown_targets_are_rejected_even_if_forced() {
        let map = map();
        let begin = |shard, node| {
            let (from, node) = (RecoverySource::Survivor, NodeId(node));
            plan(
                &map,
                &MapChange::BeginRecovery { shard, node, from },
                PlacementRules::default(),
                1,
                Some("x"),
            )
            .map(|_| ())
        };
        assert_eq!(
            begin(ShardId::META, 1),
            Err(ChangeRejection::UnknownShard(ShardId::META))
        );
        assert_eq!(begin(ShardId(5), 1), Err(ChangeRejection::UnknownShard(ShardId(5))));
        assert_eq!(begin(SHARD, 9), Err(ChangeRejection::UnknownNode(NodeId(9))));
    }

    #[test]
    fn reconciler_and_plans_skip_a_fenced_shard() {
        let fenced = fence(&map(), 1, Some("x")).unwrap();
        let drained = plan(&fenced, &MapChange::Rebalance, PlacementRules::default(), 9, None)
            .unwrap()
            .map;
        assert!(!drained.rebalance.target.contains_key(&SHARD));
        let open = |node: u64| {
            let open = fenced
                .assigned_replicas(NodeId(node))
                .filter(|replica| replica.0 != SHARD);
            (NodeId(node), open.collect::<BTreeMap<_, _>>())
        };
        let observed = ObservedCluster {
            applied_versions: (1..=3).map(|node| (NodeId(node), fenced.rebalance.version)).collect(),
            open_replicas: (1..=3).map(open).collect(),
            ..ObservedCluster::default()
        };
        let decision = reconcile_once(&fenced, &observed, &MoveLimits::default());
        assert_eq!(decision.map, None, "{:?}", decision.changes);
    }
}
