//! Marks a restored or surviving state as rewound, and writes it as its shard's only replica.

use super::error::{RecoveryError, io};
use crate::{
    host::HostInner,
    rebalance::reconciler::wall_ms,
    recovery::{force_new_group, replay::ShardReplay, survivor},
    state::LostAuctions,
    storage::log_store::RecoveredLog,
};
use marketplace::outbox::{self, ConsistentCut};
use placement::{AuditEntry, ClusterMap, Placement, RecoveryFence, RecoverySource, ReplicaId, ShardId, TEXT_MAX};
use std::sync::Arc;

pub(super) fn truncate(text: &str) -> String {
    text.chars().take(TEXT_MAX).collect()
}

pub(super) async fn write_replica(
    inner: &Arc<HostInner>,
    shard: ShardId,
    fence: &RecoveryFence,
    mut source: ShardReplay,
    cut: Option<u64>,
    before: Option<&RecoveredLog>,
) -> Result<RecoveredLog, RecoveryError> {
    let (state, cold_start_ms) = (&mut source.state, source.cold.latest_start_ms);
    state.record_history_gap(fence.source, fence.since_ms);
    if let Some(id) = cut {
        let cold_sales = source.cold.latest_sales.clone();
        let cut = ConsistentCut {
            id,
            cold_start_ms,
            cold_sales,
        };
        outbox::record_cut(&mut state.records, &state.shard, cut, shard.0, state.feed_epoch);
    } else {
        outbox::after_recovery(&mut state.records, shard.0);
        outbox::record_restore(
            &mut state.records,
            &state.shard,
            cold_start_ms,
            shard.0,
            state.feed_epoch,
        );
    }
    let placement = (fence.node, fence.replica);
    force_new_group::write_single_voter_replica(&inner.context, shard, placement, source, before)
        .await
        .map_err(io)
}

/// Writes the new replica from the state of the local one, which is closed by now.
pub(super) async fn write_replica_from_survivor(
    inner: &Arc<HostInner>,
    shard: ShardId,
    fence: &RecoveryFence,
    map: &ClusterMap,
    before: Option<RecoveredLog>,
    plan: &LostAuctions,
) -> Result<RecoveredLog, RecoveryError> {
    let nothing = || RecoveryError::NoData(format!("this node has no replica of shard {}", shard.0));
    let placed = map.replicas_of(shard);
    let is_survivor = |log: &RecoveredLog| {
        let Some(owner) = log.owner().map(ReplicaId) else {
            return false;
        };
        // The fence has removed any move from the map. Its target has a newer id than the placed replicas.
        let was_incoming = placed.iter().all(|(_, replica)| *replica < owner) && log.last_term_and_index() != (0, 0);
        placed.contains(&(fence.node, owner)) || was_incoming
    };
    let before = before.filter(is_survivor).ok_or_else(nothing)?;
    let (state, before, lost) = survivor::load(&inner.context, shard, before).await.map_err(io)?;
    if !lost.is_subset_of(plan) {
        // More is unreadable than the operator agreed to lose.
        return Err(RecoveryError::Unreadable(lost));
    }
    write_replica(inner, shard, fence, state, None, Some(&before)).await
}

/// Writes a new replica of shard 0, whose map lists that replica as the only member.
pub(super) async fn write_meta_replica(
    inner: &Arc<HostInner>,
    before: RecoveredLog,
    actor: &str,
    reason: &str,
) -> Result<(RecoveredLog, ReplicaId), RecoveryError> {
    let me = inner.options.node;
    inner.lock_out_older_builds().await.map_err(io)?;
    let (mut source, before, _) = survivor::load(&inner.context, ShardId::META, before)
        .await
        .map_err(io)?;
    let state = &mut source.state;
    let current = state.map.take();
    let current = current.ok_or_else(|| RecoveryError::NoData("this node has no map".into()))?;
    let mut map = (*current).clone();
    let replica = map.allocate_replica_id();
    let replicas = vec![(me, replica)];
    map.placement.insert(ShardId::META, Placement { replicas });
    map.epoch += 1;
    map.rebalance.version += 1;
    map.rebalance.meta_learners.remove(&me);
    map.rebalance.target.remove(&ShardId::META);
    map.rebalance.moves.remove(&ShardId::META);
    let audit_entry = AuditEntry {
        at_ms: wall_ms(),
        actor: truncate(actor),
        description: format!(
            "shard 0: recovered from the replica on node {}, up to entry {}",
            me.0, state.applied
        ),
        force_reason: Some(truncate(reason)),
        version: map.rebalance.version,
    };
    map.rebalance.append_audit(audit_entry);
    state.map = Some(Arc::new(map));
    state.record_history_gap(RecoverySource::Survivor, wall_ms());
    let log = force_new_group::write_single_voter_replica(
        &inner.context,
        ShardId::META,
        (me, replica),
        source,
        Some(&before),
    )
    .await;
    Ok((log.map_err(io)?, replica))
}
