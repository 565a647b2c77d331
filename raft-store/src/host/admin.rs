//! Applies an operator's change to the cluster map, with optimistic concurrency at the leader of shard 0.
//!
//! ```text
//!   any node: plan(local map, change) --> returned (dry run), or stored at the leader of shard 0 by compare-and-set
//!                  ^---------------- conflict: plan again, unless the operator specified a map version
//! ```
//!
//! Planning needs no leader, because the compare-and-set rejects a plan made from a stale map. The same write records
//! who requested the change and why any safety check was overridden, so every change has an audit entry.
//!
//! The admin API authorizes the caller.

use super::{Host, migration, replicas::HostHandle};
use crate::{
    error::GroupOpError,
    rebalance::{
        reconciler::wall_ms,
        rpc::{MoveClient, MovesService, NodeReport, StoreMapError, observe},
    },
    state::replicated_log::ReplicatedLog,
};
use placement::{
    AuditEntry, ChangeRejection, ClusterMap, GroupOp, MapChange, NodeId, NodeState, Plan, ShardId, TEXT_MAX,
    check_safe_to_stop, check_safe_to_transfer, plan, rtt::RoundTrip,
};
use proto::cluster::v1::moves_server::MovesServer;
use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};

/// Timeout for storing a change.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(10);
/// Delay before a retry.
const RETRY_DELAY: Duration = Duration::from_millis(50);

/// An operator's request to change the cluster.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ChangeRequest {
    /// The change.
    pub change: MapChange,
    /// The requester, for the audit log.
    pub requester: String,
    /// A reason for overriding the safety checks that allow it.
    pub force: Option<String>,
    /// Apply the change only if the map has this version.
    pub version: Option<u64>,
    /// Plan the change without storing it.
    pub dry_run: bool,
    /// For a joining node, the highest cluster version that its build supports.
    pub max_cluster_version: u32,
}

/// A node's build.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct NodeVersion {
    /// The node.
    pub node: NodeId,
    /// Its build name and the highest cluster version that it supports, or `None` if it is unreachable.
    pub build: Option<(String, u32)>,
}

/// Why a change failed.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum ChangeError {
    /// The planner or a safety check refused it.
    #[error("{0}")]
    Refused(ChangeRejection),
    /// There is no map yet, or shard 0 has no reachable leader.
    #[error("{0}")]
    Unavailable(String),
    /// The change may have been stored. Check the map before retrying.
    #[error("the outcome is unknown: {0}")]
    Unknown(String),
}

impl Host {
    /// The gRPC service for other nodes' reconcilers. Mount it next to `raft_service`.
    #[must_use]
    pub fn moves_service(&self) -> MovesServer<MovesService> {
        let handle = Arc::new(HostHandle(Arc::downgrade(&self.inner)));
        MovesServer::new(MovesService {
            handler: handle.clone(),
            admission: handle,
        })
    }

    pub(super) fn move_client(&self) -> MoveClient {
        MoveClient {
            me: self.node(),
            handler: Arc::new(super::repair::OperatorHandle(HostHandle(Arc::downgrade(&self.inner)))),
            peers: self.inner.context.peers.clone(),
        }
    }

    /// What blocks each shard move. Empty unless this node leads shard 0.
    #[must_use]
    pub fn move_blockers(&self) -> BTreeMap<ShardId, String> {
        self.inner.move_blockers.borrow().clone()
    }

    /// Plans a change and, unless it is a dry run, stores it. Returns what was planned.
    ///
    /// # Errors
    /// See `ChangeError`.
    #[erased::boxed]
    pub async fn apply_change(&self, request: ChangeRequest) -> Result<Plan, ChangeError> {
        let deadline = Instant::now() + CHANGE_TIMEOUT;
        let mut maps = self.map();
        let mut hint = None;
        loop {
            let map = maps.borrow_and_update().clone();
            if map.epoch == 0 {
                return Err(ChangeError::Unavailable("this node has no map yet".into()));
            }
            if let Some(base) = request.version
                && base != map.rebalance.version
            {
                let current = map.rebalance.version;
                return Err(ChangeError::Refused(ChangeRejection::StalePlan { base, current }));
            }
            let rules = self.inner.options.moves.rules;
            let now_ms = wall_ms();
            migration::check_change(&map, &request.change).map_err(ChangeError::Refused)?;
            let is_done = matches!(request.change, MapChange::Upgrade(to) if to <= map.cluster_version());
            if !is_done {
                self.check_builds(&map, &request).await.map_err(ChangeError::Refused)?;
            }
            let planned =
                plan(&map, &request.change, rules, now_ms, request.force.as_deref()).map_err(ChangeError::Refused)?;
            self.check_address(&request).map_err(ChangeError::Refused)?;
            self.check_join(&map, &request).await.map_err(ChangeError::Refused)?;
            self.check_stop(&map, &request).await.map_err(ChangeError::Refused)?;
            // Shards that were restored over HTTP must open with a promotion, which looks for a running source.
            if request.change == MapChange::Mode(placement::ModeChange::StartFresh) && self.has_user_data() {
                return Err(ChangeError::Refused(ChangeRejection::WrongMode(
                    placement::ClusterMode::Restoring,
                )));
            }
            if is_done {
                let map = ClusterMap::clone(&map);
                return Ok(Plan { map, ..planned });
            }
            if request.dry_run {
                return Ok(planned);
            }
            let mut next = planned.map.clone();
            let audit_entry = audit_entry(&request, now_ms, next.rebalance.version);
            next.rebalance.append_audit(audit_entry.clone());
            match self.store_map(hint.take(), planned.base, next).await {
                Ok(()) => {
                    log_audit_entry(&audit_entry);
                    if request.change == MapChange::Mode(placement::ModeChange::Resume) && request.force.is_some() {
                        self.waive_rollback_check();
                    }
                    let stored = maps.wait_for(|map| map.rebalance.version > planned.base);
                    let _ = tokio::time::timeout(deadline.saturating_duration_since(Instant::now()), stored).await;
                    return Ok(planned);
                }
                Err(StoreMapError::Unknown(reason)) => return Err(ChangeError::Unknown(reason)),
                Err(StoreMapError::NotLeader(other)) => hint = other,
                Err(StoreMapError::Stale) => {}
            }
            if Instant::now() >= deadline {
                return Err(ChangeError::Unavailable(
                    "shard 0 has no reachable leader; `rushroom admin status` shows why, and the remedy".into(),
                ));
            }
            // Wait for a newer map or a new leader.
            let _ = tokio::time::timeout(RETRY_DELAY, maps.changed()).await;
        }
    }

    /// Queries the build of every node that is neither lost nor decommissioned.
    #[erased::boxed]
    pub async fn node_versions(&self) -> Vec<NodeVersion> {
        let map = self.map().borrow().clone();
        let gone = |node: &NodeId| matches!(map.node_state(*node), NodeState::Lost | NodeState::Decommissioned);
        let nodes = map.nodes.keys().copied().filter(|node| !gone(node));
        let reports = self.move_client().poll_all(nodes).await.into_iter();
        let version = |(node, report): (NodeId, Option<NodeReport>)| NodeVersion {
            node,
            build: report.map(|report| (report.build, report.max_cluster_version)),
        };
        reports.map(version).collect()
    }

    /// Checks that every build involved supports the required cluster version. A node may be downgraded after this
    /// check; it then stops itself when it learns of the new version.
    async fn check_builds(&self, map: &placement::ClusterMap, request: &ChangeRequest) -> Result<(), ChangeRejection> {
        let too_old = |node, newest, wanted| ChangeRejection::BuildTooOld { node, newest, wanted };
        match &request.change {
            MapChange::Join(node) | MapChange::Rejoin { node, .. }
                if request.max_cluster_version.max(1) < map.cluster_version() =>
            {
                Err(too_old(
                    node.id,
                    request.max_cluster_version.max(1),
                    map.cluster_version(),
                ))
            }
            MapChange::Upgrade(to) => {
                for NodeVersion { node, build } in self.node_versions().await {
                    let (_, newest) = build.ok_or(ChangeRejection::Unreachable(node))?;
                    if newest < *to {
                        return Err(too_old(node, newest, *to));
                    }
                }
                Ok(())
            }
            _ => Ok(()),
        }
    }

    /// Refuses a second join of a running node. It would get a new meta replica id, and no further map under its old one.
    async fn check_join(&self, map: &placement::ClusterMap, request: &ChangeRequest) -> Result<(), ChangeRejection> {
        let MapChange::Join(node) = &request.change else {
            return Ok(());
        };
        if map.nodes.contains_key(&node.id) && self.move_client().poll(node.id).await.is_some() {
            return Err(ChangeRejection::NodeIdInUse(node.id));
        }
        Ok(())
    }

    /// Refuses to give a running node the address of another process, such as its clone.
    fn check_address(&self, request: &ChangeRequest) -> Result<(), ChangeRejection> {
        let MapChange::Address(node) = &request.change else {
            return Ok(());
        };
        match self.inner.context.peers.stated_address(node.id) {
            Some(address) if address != node.grpc => Err(ChangeRejection::NodeIdInUse(node.id)),
            _ => Ok(()),
        }
    }

    /// Checks that a node can be stopped safely. `force` overrides the check.
    async fn check_stop(&self, map: &ClusterMap, request: &ChangeRequest) -> Result<(), ChangeRejection> {
        match (&request.change, &request.force) {
            (MapChange::Restart(node), None) => {
                let farthest_ms = self.round_trips().into_values().map(RoundTrip::allowance_ms).max();
                let limits = self.inner.options.moves.at_distance(farthest_ms.unwrap_or(0));
                let reports = self.move_client().poll_reachable(map.nodes.keys().copied()).await;
                check_safe_to_stop(map, &observe(map, &reports), &limits, *node)
            }
            _ => Ok(()),
        }
    }

    async fn store_map(
        &self,
        hint: Option<NodeId>,
        expected: u64,
        map: placement::ClusterMap,
    ) -> Result<(), StoreMapError> {
        let local = self.inner.replica(ShardId::META);
        let leader = local.and_then(|local| local.group.leadership().borrow().leader);
        let Some(node) = hint.or(leader) else {
            return Err(StoreMapError::NotLeader(None));
        };
        self.move_client().store_map(node, expected, map).await
    }

    /// Checks with the leader that a leadership transfer would not be disruptive.
    ///
    /// # Errors
    /// If it would be, or the leader is unreachable.
    #[erased::boxed]
    pub async fn check_leader_transfer(&self, shard: ShardId, leader: NodeId) -> Result<(), ChangeRejection> {
        let report = self
            .move_client()
            .poll(leader)
            .await
            .ok_or(ChangeRejection::Unreachable(leader))?;
        match report.led.get(&shard) {
            Some(led) => check_safe_to_transfer(shard, &led.facts, &self.inner.options.moves),
            None => Err(ChangeRejection::WouldLoseQuorum(
                shard,
                "it has no reachable leader".into(),
            )),
        }
    }

    /// Transfers a shard's leadership from `leader` to `to`, or to any eligible node.
    ///
    /// # Errors
    /// The reason why the transfer failed.
    #[erased::boxed]
    pub async fn transfer_leadership(
        &self,
        shard: ShardId,
        leader: NodeId,
        to: Option<NodeId>,
    ) -> Result<(), GroupOpError> {
        self.move_client()
            .execute(leader, shard, GroupOp::TransferLeadership(to), None)
            .await
    }
}

/// Writes to the audit log. The map keeps only the latest entries, so the nodes' logs are the full record.
fn log_audit_entry(audit_entry: &AuditEntry) {
    let AuditEntry {
        actor,
        description,
        force_reason: reason,
        version,
        ..
    } = audit_entry;
    let forced = reason.as_deref().unwrap_or_default();
    tracing::info!(target: "rushroom::audit", who = actor, what = description, forced, version, "cluster change applied");
}

fn audit_entry(request: &ChangeRequest, at_ms: u64, version: u64) -> AuditEntry {
    let truncate = |text: &str| text.chars().take(TEXT_MAX).collect::<String>();
    AuditEntry {
        at_ms,
        actor: truncate(&request.requester),
        description: truncate(&request.change.to_string()),
        force_reason: request.force.as_deref().map(truncate),
        version,
    }
}
