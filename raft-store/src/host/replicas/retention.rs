//! Keeps the data of a replaced replica until its group has confirmed that it has lost none of the committed entries.

use super::ReplicaSetError;
use crate::{
    group::participation::{
        history::{self, HistoryVerdict},
        record_divergence,
    },
    host::HostInner,
    types::LogId,
};
use futures_util::future::join_all;
use placement::{ClusterMap, ReplicaId, ShardId};
use std::collections::BTreeSet;

/// The log of an open or closed local replica.
struct StoredLog {
    shard: ShardId,
    replica: ReplicaId,
    committed: Option<LogId>,
}

/// The shards whose replaced replica must not be deleted yet. Fails if one has entries that its group has lost.
pub(super) async fn retained_shards(inner: &HostInner, map: &ClusterMap) -> Result<BTreeSet<ShardId>, ReplicaSetError> {
    let mut shards = Vec::new();
    let mut checks = Vec::new();
    for log in replaced_logs(inner, map) {
        shards.push(log.shard);
        checks.push(check(inner, map, log));
    }
    let verdicts = join_all(checks).await;
    let mut retained = BTreeSet::new();
    for (shard, verdict) in shards.into_iter().zip(verdicts) {
        match verdict {
            HistoryVerdict::Kept => {}
            HistoryVerdict::Unknown => {
                retained.insert(shard);
            }
            HistoryVerdict::Lost(diverged) => {
                let reason = record_divergence(&inner.context.snapshots, shard, diverged).await;
                return Err(ReplicaSetError::Diverged { shard: shard.0, reason });
            }
        }
    }
    Ok(retained)
}

async fn check(inner: &HostInner, map: &ClusterMap, log: StoredLog) -> HistoryVerdict {
    let mut others = map.replicas_of(log.shard).to_vec();
    others.retain(|(node, _)| *node != inner.options.node);
    match log.committed {
        Some(id) if !others.is_empty() => history::check(&inner.context.peers, log.shard, &others, id).await,
        _ => HistoryVerdict::Kept,
    }
}

/// The replicas that `map` has moved away, or replaced in place.
fn replaced_logs(inner: &HostInner, map: &ClusterMap) -> Vec<StoredLog> {
    let open = inner.replicas().into_iter().map(|local| StoredLog {
        shard: local.group.shard,
        replica: ReplicaId(local.group.id),
        committed: local.group.log.last_committed(),
    });
    let mut logs: Vec<StoredLog> = open.collect();
    logs.extend(inner.closed_logs.lock().iter().filter_map(|(shard, log)| {
        Some(StoredLog {
            shard: ShardId(*shard),
            replica: ReplicaId(log.owner()?),
            committed: log.last_committed(),
        })
    }));
    logs.retain(|log| {
        let assigned = map.assigned_replica(log.shard, inner.options.node);
        let is_replaced = log.replica.0 <= map.last_replica_id && assigned.is_none_or(|id| id > log.replica);
        is_replaced && log.shard != ShardId::META && !map.is_fenced(log.shard)
    });
    // The simulator needs a repeatable order of requests.
    logs.sort_by_key(|log| log.shard);
    logs
}
