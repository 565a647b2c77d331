//! The one policy for corrupt blocks, cold records and snapshots, and the advice for what the cluster cannot repair.
//!
//! None of them holds a vote or a log entry, so the replica keeps its id and counts towards the quorum throughout.
//!
//! ```text
//!   a read fails --> fetch that data from any peer, and replace it in place (`round`)
//!   an entry needs corrupt data --> stall: vote and append, but apply and serve nothing
//!       repaired in place         --> reopen, which applies the log again
//!       otherwise                 --> request a snapshot from any peer --> reopen
//! ```
//!
//! While a replica is stalled or its repair keeps failing, its node is unhealthy, so others lead. Only a corrupt log
//! makes the mover replace a replica, or a stall that no snapshot ends while the others are a quorum.

mod cursor;
mod peers;
mod round;
pub(super) mod task;
pub(super) mod verifier;

use super::{Host, LocalReplica, replicas::HostHandle};
use crate::{
    error::GroupOpError,
    rebalance::rpc::{MoveHandler, NodeReport, StoreMapError},
    types::LogId,
};
use futures_util::future::BoxFuture;
use placement::{ClusterMap, GroupOp, ShardId};
use std::sync::Arc;

/// What happens next to a replica of `shard` that is closed because it is corrupt, or what the operator must do.
pub(super) fn remedy(map: &ClusterMap, shard: ShardId) -> String {
    let recover = format!("rushroom admin unsafe-recover --shard {} --give-up-unreadable", shard.0);
    match map.replicas_of(shard).len() {
        1 => format!(
            "It is the shard's only replica, so the cluster cannot repair it. Restore the shard from a backup, or run \
             `{recover}` to see what can be kept"
        ),
        2 => format!(
            "The shard has only two replicas, and replacing one takes three. Add a shard node, or if the shard has no \
             leader, run `{recover}`"
        ),
        _ if map.rebalance.paused => "It is rebuilt from the others after `rushroom admin rebalance resume`".into(),
        _ => "It is rebuilt as soon as the shard's other replicas are up; see `rushroom admin plan show`".into(),
    }
}

impl Host {
    /// Describes each open replica that has corrupt data, with the remedy.
    #[must_use]
    pub fn damaged_replicas(&self) -> Vec<String> {
        let map = self.inner.map.borrow().clone();
        let describe = |local: &Arc<LocalReplica>| {
            let shard = local.group.shard;
            let cause = local.group.replica.damage.cause()?;
            let effect = if local.group.is_stalled() {
                "votes, but serves nothing"
            } else {
                "cannot read some of its data"
            };
            let remedy = match map.members_of(shard).count() {
                1 => remedy(&map, shard),
                _ => "It is repaired as soon as a replica with a good copy is up. If there is none, restore the shard"
                    .into(),
            };
            Some(format!("the replica of shard {} {effect} ({cause}). {remedy}", shard.0))
        };
        self.inner.replicas().iter().filter_map(describe).collect()
    }

    /// Describes a replica that is closed because it is corrupt, with the remedy.
    #[must_use]
    pub fn corrupt_replica(&self) -> Option<String> {
        let map = self.inner.map.borrow().clone();
        let mut assigned = map.assigned_replicas(self.node());
        assigned.find_map(|(shard, replica)| {
            let cause = self.inner.wal_corruption(shard, replica)?;
            let remedy = remedy(&map, shard);
            Some(format!(
                "the replica of shard {} is offline because its data is corrupt ({cause}). {remedy}",
                shard.0
            ))
        })
    }

    /// Reads every cold record, so that any corruption is detected. Blocks.
    #[cfg(feature = "sim")]
    pub fn scrub_cold_stores(&self) {
        for local in self.inner.replicas() {
            local.group.replica.cold.scrub();
        }
    }
}

/// This node as its own operator commands see it: a damaged replica that is its shard's only one counts as closed, which
/// permits an unsafe recovery. The reconciler must not see that, because it would replace the replica.
pub(super) struct OperatorHandle(pub(super) HostHandle);

impl MoveHandler for OperatorHandle {
    fn report(&self) -> NodeReport {
        let mut report = self.0.report();
        if let Some(inner) = self.0.0.upgrade() {
            let map = inner.map.borrow().clone();
            for local in inner.replicas() {
                let shard = local.group.shard;
                if map.replicas_of(shard).len() == 1
                    && local.group.replica.damage.cause().is_some()
                    && let Some(replica) = report.replicas.remove(&shard)
                {
                    let tail = report.tails.remove(&shard).unwrap_or_default();
                    report.closed.insert(shard, (replica, tail));
                }
            }
        }
        report
    }

    fn execute(
        &self,
        shard: ShardId,
        op: GroupOp,
        expected_membership: Option<LogId>,
    ) -> BoxFuture<'static, Result<(), GroupOpError>> {
        self.0.execute(shard, op, expected_membership)
    }

    fn store_map(&self, expected: u64, map: ClusterMap) -> BoxFuture<'static, Result<(), StoreMapError>> {
        self.0.store_map(expected, map)
    }
}
