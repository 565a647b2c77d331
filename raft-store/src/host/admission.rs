//! Admits this node to the cluster when its data directory is empty, and serves the same protocol to peers.
//!
//! Until it is admitted, the node runs no replica, so it neither votes nor acknowledges. `bootstrap` makes the
//! decisions.

use super::{ChangeError, ChangeRequest, Host, HostInner, replicas::HostHandle};
use crate::{
    bootstrap::{self, Action, Bootstrap, DiskState},
    config::millis,
    group::AccessError,
    rebalance::rpc::{AdmissionHandler, request_rejoin},
    storage::run_blocking,
    transport::peers::TrafficClass,
};
use futures_util::future::{BoxFuture, join_all};
use placement::{ChangeRejection, MapChange, Node, NodeId, ReplicaId, ShardId};
use proto::cluster::v1 as pb;
use std::{collections::BTreeSet, io, sync::Arc, time::Duration};
use tokio::sync::watch;
use tonic::Status;

/// Pause between polls of the peers. It is short because it delays the first start of a cluster.
const POLL_INTERVAL: Duration = Duration::from_millis(25);
/// Pause after a failed rejoin request.
const REJOIN_BACKOFF: Duration = Duration::from_millis(250);

const READMISSION: &str =
    "the data directory is empty but the cluster exists: waiting for a quorum to readmit this node";

/// This node's progress through the admission protocol.
pub(super) struct AdmissionState {
    disk: DiskState,
    /// The last node that polled this one as a member of its cluster. It may be the only peer that is left, if the
    /// other initial members have been replaced.
    last_caller: Option<NodeId>,
    /// The address from which another cluster last polled this node, if it is a cluster of its own.
    foreign_caller: watch::Sender<Option<String>>,
    /// Why the node is not admitted yet.
    waiting_for: Option<WaitingFor>,
}

/// What a node with an empty data directory is waiting for.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
enum WaitingFor {
    /// The initial members that have not responded.
    #[error(
        "the data directory is empty: waiting for initial members {0:?} to start; a new cluster needs all of them once"
    )]
    InitialMembers(Vec<u64>),
    /// The first request for readmission is in flight.
    #[error("{}", READMISSION)]
    Readmission,
    /// The last request failed at every member, with these errors.
    #[error("{} ({errors})", READMISSION)]
    ReadmissionRetry { errors: String },
}

impl AdmissionState {
    pub(super) fn new(disk: DiskState) -> AdmissionState {
        AdmissionState {
            disk,
            last_caller: None,
            foreign_caller: watch::channel(None).0,
            waiting_for: None,
        }
    }

    pub(super) fn disk(&self) -> &DiskState {
        &self.disk
    }
}

impl Host {
    /// Why this node cannot take part in the cluster that it is configured for, with the remedy.
    #[must_use]
    pub fn admission_problem(&self) -> Option<String> {
        let waiting_for = self.inner.admission.lock().waiting_for.clone();
        waiting_for
            .map(|reason| reason.to_string())
            .or_else(|| self.inner.registry.foreign_cluster())
    }

    /// Resolves with the address of a node whose cluster counts this node as a member, while this node is an unused
    /// cluster of its own. That happens to a cluster's only initial member after it has lost its disk.
    #[erased::boxed]
    pub async fn former_cluster(&self) -> String {
        let mut callers = self.inner.admission.lock().foreign_caller.subscribe();
        // The host owns the sender.
        while callers.changed().await.is_ok() {
            let map = self.inner.map.borrow().clone();
            // A replica that does not lead yet may still be replaying its data.
            let leads = |shard: &ShardId| {
                self.group(*shard)
                    .is_some_and(|group| group.current_leadership().leading)
            };
            let is_replayed = map.epoch > 0 && map.placement.keys().all(leads);
            let caller = callers.borrow_and_update().clone();
            if let Some(caller) = caller.filter(|_| is_replayed && !self.has_user_data()) {
                return caller;
            }
        }
        std::future::pending().await
    }

    /// Whether a local replica has an auction or an account. Records do not count, because a new cluster writes some.
    #[must_use]
    pub fn has_user_data(&self) -> bool {
        self.inner.replicas().iter().any(|local| {
            let state = local.group.replica.state.read();
            state.shard.count().0 > 0 || !state.accounts.is_empty()
        })
    }

    async fn readmit(
        &self,
        node: Node,
        replaces: ReplicaId,
        max_cluster_version: u32,
    ) -> Result<ReplicaId, ChangeError> {
        let id = node.id;
        // A second machine with the same id must not displace a running member.
        if self.move_client().poll(id).await.is_some() {
            return Err(ChangeError::Refused(ChangeRejection::NodeIdInUse(id)));
        }
        let change_request = ChangeRequest {
            change: MapChange::Rejoin { node, replaces },
            requester: format!("node {}", id.0),
            force: None,
            version: None,
            dry_run: false,
            max_cluster_version,
        };
        let replica = self.apply_change(change_request).await?.map.newest_meta_replica(id);
        replica.ok_or(ChangeError::Refused(ChangeRejection::UnknownNode(id)))
    }
}

/// Waits until the empty initial member `me` may start. Returns its fresh meta replica, or `None` to bootstrap.
pub(super) async fn admit(inner: &Arc<HostInner>, me: &Node, disk_id: u64) -> io::Result<Option<ReplicaId>> {
    let initial_members: Vec<NodeId> = inner.options.initial_members.iter().map(|node| node.id).collect();
    let mut protocol = Bootstrap::new(me.id, disk_id, initial_members.clone());
    let client = &Host { inner: inner.clone() }.move_client();
    let (roster, replica) = loop {
        #[cfg(feature = "sim")]
        if crate::testing::is_enabled(crate::testing::Mutant::LostReplicaReused) {
            break ([].into(), None);
        }
        let mut peers: BTreeSet<NodeId> = initial_members.iter().copied().collect();
        peers.extend(inner.admission.lock().last_caller);
        peers.remove(&me.id);
        // A poll that confirms another uses open connections. It times the peers before the first election, for which
        // the heartbeats may be too late.
        let is_confirmation = protocol.awaits_confirmation();
        let poll = |peer| async move {
            let sent_at = tokio::time::Instant::now();
            let state = client.identify(peer).await?;
            if is_confirmation {
                inner.liveness.record_round_trip(peer, millis(sent_at.elapsed()));
            }
            Some((peer, state))
        };
        let replies = join_all(peers.into_iter().map(poll)).await;
        match protocol.decide(&replies.into_iter().flatten().collect()) {
            Action::Bootstrap(roster) => break (roster, None),
            Action::Rejoin(members) => match rejoin(inner, me, &members).await {
                Some(replica) => break ([].into(), Some(replica)),
                None => tokio::time::sleep(REJOIN_BACKOFF).await,
            },
            Action::Wait(silent) if silent.is_empty() => {}
            Action::Wait(silent) => {
                let silent: Vec<u64> = silent.iter().map(|node| node.0).collect();
                report_waiting(inner, WaitingFor::InitialMembers(silent));
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        }
    };
    let (disk, dir, stored) = (
        inner.context.snapshots.disk.clone(),
        inner.options.dir.clone(),
        roster.clone(),
    );
    run_blocking(move || bootstrap::store_roster(&disk, &dir, &stored)).await?;
    let mut admission = inner.admission.lock();
    (admission.disk, admission.waiting_for) = (DiskState::Member(roster), None);
    Ok(replica)
}

/// Tries each member in turn.
async fn rejoin(inner: &HostInner, me: &Node, members: &[NodeId]) -> Option<ReplicaId> {
    let is_retry = matches!(
        inner.admission.lock().waiting_for,
        Some(WaitingFor::ReadmissionRetry { .. })
    );
    if !is_retry {
        report_waiting(inner, WaitingFor::Readmission);
    }
    let mut errors = Vec::new();
    for peer in members {
        let result = match inner.context.peers.channel(*peer, TrafficClass::Control) {
            Ok(channel) => request_rejoin(channel, me).await.map_err(|error| error.to_string()),
            Err(error) => Err(error.to_string()),
        };
        match result {
            Ok(replica) => {
                tracing::warn!(
                    meta_replica = replica.0,
                    "rejoined the cluster with an empty data directory; this node's replicas are being rebuilt"
                );
                return Some(replica);
            }
            Err(error) => errors.push(format!("node {}: {error}", peer.0)),
        }
    }
    let errors = errors.join("; ");
    report_waiting(inner, WaitingFor::ReadmissionRetry { errors });
    None
}

/// Publishes the reason for `/readyz`, and logs it if it is new.
fn report_waiting(inner: &HostInner, reason: WaitingFor) {
    let waiting_for = &mut inner.admission.lock().waiting_for;
    if waiting_for.as_ref() != Some(&reason) {
        tracing::info!("{reason}");
        *waiting_for = Some(reason);
    }
}

impl HostHandle {
    fn host(&self) -> Result<Host, Status> {
        let inner = self
            .0
            .upgrade()
            .ok_or_else(|| Status::unavailable("this node is stopping"))?;
        Ok(Host { inner })
    }
}

impl AdmissionHandler for HostHandle {
    fn identify(&self, caller: NodeId) -> Result<(DiskState, Option<ReplicaId>), Status> {
        let inner = self.host()?.inner;
        let disk = inner.admission.lock().disk.clone();
        let meta_replica = inner.map.borrow().newest_meta_replica(caller);
        Ok((disk, meta_replica))
    }

    fn rejoin(
        &self,
        node: Node,
        replaces: ReplicaId,
        max_cluster_version: u32,
    ) -> BoxFuture<'static, Result<ReplicaId, Status>> {
        let host = self.host();
        Box::pin(async move {
            host?
                .readmit(node, replaces, max_cluster_version)
                .await
                .map_err(|error| match error {
                    ChangeError::Refused(refusal) => {
                        Status::failed_precondition(format!("refused [{}]: {refusal}", refusal.code()))
                    }
                    other => Status::unavailable(other.to_string()),
                })
        })
    }

    fn check_member(&self, request: pb::ObserveRequest) -> Result<(), Status> {
        let inner = self.host()?.inner;
        let is_addressed = NodeId(request.target) == inner.options.node && !request.caller_grpc.is_empty();
        let fence = inner.registry.check_fence();
        let mut admission = inner.admission.lock();
        if matches!(admission.disk, DiskState::Member(_)) {
            if is_addressed && matches!(fence, Err(AccessError::OtherCluster)) {
                admission.foreign_caller.send_replace(Some(request.caller_grpc));
            }
            return Ok(fence?);
        }
        if is_addressed {
            let caller = NodeId(request.caller);
            inner.context.peers.set_addresses([(caller, request.caller_grpc)]);
            admission.last_caller = Some(caller);
        }
        Err(Status::unavailable(
            "this node has an empty data directory and is not admitted yet",
        ))
    }
}
