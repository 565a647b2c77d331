//! Repairs replicas that have a corrupt cold record, and explains what the cluster cannot repair.
//!
//! Such a replica has lost no vote and no log entry, so it keeps running and counts towards the quorum.
//!
//! ```text
//!   it leads                              --> transfer the leadership, so that another replica answers
//!   all other voters are open and current --> report it as closed --> the reconciler replaces it under a new id
//!   otherwise                             --> keep serving the other records, and look again
//! ```
//!
//! The report is only a request, and the replica closes when the map names its successor. The map allows one move per
//! shard, so two damaged replicas are never replaced at once, and none closes while moves are paused. The old cold files
//! stay until the successor has every record. A snapshot transfer resumes at the first missing record, so leaders with
//! different corrupt records complete it in turns.

mod cursor;
pub(super) mod verifier;

use super::{Host, HostInner, LocalReplica, replicas::HostHandle};
use crate::{
    error::GroupOpError,
    group::Group,
    rebalance::rpc::{MoveHandler, NodeReport, StoreMapError},
    types::LogId,
};
use futures_util::future::{BoxFuture, join_all};
use parking_lot::Mutex;
use placement::{ClusterMap, GroupOp, NodeId, ReplicaId, ShardId};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Weak},
    time::Duration,
};
use tokio::{sync::Notify, time::Instant};

/// Poll interval. It also is the first delay between two leadership transfers of a replica.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// That delay doubles up to this many times, because a transfer is futile if every replica is damaged.
const MAX_DOUBLINGS: u32 = 5;

/// The state that the repair task shares with the host.
#[derive(Default)]
pub(super) struct Repairs {
    /// Notified when a request has met a corrupt record.
    pub(super) wake: Notify,
    /// The replicas that ask to be replaced.
    requested: Mutex<BTreeSet<ReplicaId>>,
}

impl Repairs {
    /// Moves the replicas that ask to be replaced from the report's open replicas to its closed ones.
    pub(super) fn amend(&self, report: &mut NodeReport) {
        let requested = self.requested.lock();
        report_as_closed(report, |_, replica| requested.contains(&replica));
    }
}

fn report_as_closed(report: &mut NodeReport, is_closed: impl Fn(ShardId, ReplicaId) -> bool) {
    report.replicas.retain(|shard, replica| {
        let is_closed = is_closed(*shard, *replica);
        if is_closed {
            let tail = report.tails.remove(shard).unwrap_or_default();
            report.closed.insert(*shard, (*replica, tail));
        }
        !is_closed
    });
}

/// A damaged replica's leadership transfers.
#[derive(Default)]
struct Transfers {
    count: u32,
    not_before: Option<Instant>,
}

/// Repairs damaged replicas until the task is aborted.
pub(super) async fn run(host: Weak<HostInner>, repairs: Arc<Repairs>) {
    let mut transfers: BTreeMap<u64, Transfers> = BTreeMap::new();
    let mut interval = POLL_INTERVAL;
    loop {
        let _ = tokio::time::timeout(interval, repairs.wake.notified()).await;
        let Some(inner) = host.upgrade() else { return };
        // Two replicas that ask at the same moment both withdraw. Different intervals break that tie.
        interval = POLL_INTERVAL + Duration::from_millis(inner.options.node.0 % 16 * 10);
        let mut damaged = inner.replicas();
        damaged.retain(|local| local.group.replica.cold.damage().is_some());
        transfers.retain(|id, _| damaged.iter().any(|local| local.group.id == *id));
        let (host, mut requested) = (Host { inner }, BTreeSet::new());
        for local in &damaged {
            let group = &local.group;
            let peers = current_peers(&host, group).await;
            if group.current_leadership().leading {
                step_down(&host.inner, local, &peers, transfers.entry(group.id).or_default()).await;
            } else if may_be_replaced(&host.inner.map.borrow(), group.shard, peers.len()) {
                requested.insert(ReplicaId(group.id));
            }
        }
        #[cfg(feature = "sim")]
        if crate::testing::is_enabled(crate::testing::Mutant::DamageNotRepaired) {
            continue;
        }
        *repairs.requested.lock() = requested;
    }
}

/// The nodes of the other replicas that are open, and have every entry that this one had applied before the poll.
async fn current_peers(host: &Host, group: &Group) -> Vec<NodeId> {
    let (shard, applied) = (group.shard, *group.replica.applied.borrow());
    let (map, client) = (host.inner.map.borrow().clone(), &host.move_client());
    let is_alive_peer = |node: NodeId| node != host.node() && host.is_peer_alive(node);
    let others = map.replicas_of(shard).iter().filter(|(node, _)| is_alive_peer(*node));
    let polls = others.map(|&(node, replica)| async move {
        let report = client.poll(node).await?;
        let is_current = report.tails.get(&shard).is_some_and(|(_, last)| *last >= applied);
        (report.replicas.get(&shard) == Some(&replica) && is_current).then_some(node)
    });
    join_all(polls).await.into_iter().flatten().collect()
}

/// Whether the shard can do without one replica: all others are there, they are a quorum, and none is moving.
fn may_be_replaced(map: &ClusterMap, shard: ShardId, current_peers: usize) -> bool {
    let voters = map.replicas_of(shard).len();
    voters >= 3 && current_peers + 1 == voters && !map.rebalance.moves.contains_key(&shard)
}

/// Transfers the leadership to the peers in turn, since the first may be damaged too.
async fn step_down(inner: &HostInner, local: &LocalReplica, peers: &[NodeId], transfers: &mut Transfers) {
    if peers.is_empty() || transfers.not_before.is_some_and(|at| Instant::now() < at) {
        return;
    }
    let preferred = peers[transfers.count as usize % peers.len()];
    transfers.not_before = Some(Instant::now() + POLL_INTERVAL * (1 << transfers.count.min(MAX_DOUBLINGS)));
    transfers.count += 1;
    let is_eligible = |node| peers.contains(&node) && inner.liveness.can_lead(node);
    if local.transfer_leadership(Some(preferred), is_eligible).await.is_ok() {
        tracing::info!(
            shard = local.group.shard.0,
            "gave up the leadership of a shard whose local replica has a corrupt record"
        );
    }
}

/// What happens next to a corrupt replica of `shard`, or what the operator must do.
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
    /// Describes each open replica that has a corrupt record, with the remedy. These replicas serve everything else.
    #[must_use]
    pub fn damaged_replicas(&self) -> Vec<String> {
        let map = self.inner.map.borrow().clone();
        let describe = |local: &Arc<LocalReplica>| {
            let shard = local.group.shard;
            if let Some(damage) = local.group.replica.tree_damage.get() {
                return Some(format!(
                    "the only replica of shard {} cannot read some records or accounts ({damage}). Restore the shard \
                     from a backup",
                    shard.0
                ));
            }
            let damage = local.group.replica.cold.damage()?;
            let remedy = remedy(&map, shard);
            Some(format!(
                "the replica of shard {} cannot read a finished auction ({damage}). {remedy}",
                shard.0
            ))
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
            let cold = &local.group.replica.cold;
            let _ = cold.scrub(cold.count());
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
            let is_damaged = |local: Arc<LocalReplica>| local.group.replica.cold.damage().is_some();
            report_as_closed(&mut report, |shard, _| {
                map.replicas_of(shard).len() == 1 && inner.replica(shard).is_some_and(is_damaged)
            });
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
