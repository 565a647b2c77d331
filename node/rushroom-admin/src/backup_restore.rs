//! The node side of backup, restore and unsafe recovery. The protobuf and JSON messages call a backup an "image".
//!
//! The gRPC and HTTP APIs share their checks, audit entries and error codes. A node backs up only shards that it leads,
//! and otherwise names the leader. It restores a shard only onto itself. Requests are never forwarded, because a backup
//! includes hidden maximum bids and node certificates are not authorized to request one.
//!
//! For a cluster backup, the contacted node picks one time and has all nodes capture their replicas as of it
//! (`Host::arm_captures`). Any replica with a capture can then serve its shard.

use super::grpc::{BACKUP_CHUNK_BYTES, disk_error, force_reason, spawn_restore};
use super::rejection::{self, Rejection, RejectionCode};
use super::{NodeAdmin, responses};
use futures_util::future::join_all;
use futures_util::stream::{self, BoxStream, StreamExt as _};
use placement::{ClusterMap, NodeId, ShardId};
use proto::cluster::v1::{self as pb, update_captures_request::Action};
use raft_store::{BackupError, BackupFile, IncomingBackup, ReadError, RecoveryError, RecoveryPlan, RestoreSource};
use router::ports::{AdminProgress, BackupUploadError, RestoreRequest, ShardBackup, admin_api as api};
use rushroom_metrics as metrics;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, watch};
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;

/// Timeout for a peer's replica status.
const PEER_TIMEOUT: Duration = Duration::from_secs(1);
/// How far ahead the time of a cluster backup is. Every node must be armed by then.
const ARMING_LEAD_MS: u64 = 1_000;
/// Timeout for a peer to update its captures, including the wait for the time of the backup.
const CAPTURE_TIMEOUT: Duration = Duration::from_secs(5);
/// Capacity of a restore's progress channel.
const PROGRESS_CAPACITY: usize = 8;
/// Poll interval for a restore's progress.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The replicas of a shard in an unsafe recovery. `None` in a restore.
type Survivors = Option<Vec<api::ReplicaReport>>;

fn rejected_recovery(error: &RecoveryError, replicas: Survivors) -> api::RejectedRecovery {
    let may_be_forced = match error {
        RecoveryError::NotEmpty(_) => true,
        RecoveryError::MapChange {
            what: raft_store::ChangeError::Refused(refusal),
        } => refusal.may_be_forced(),
        _ => false,
    };
    api::RejectedRecovery {
        refused: Rejection {
            may_be_forced,
            ..Rejection::new(error.code(), error.to_string())
        },
        replicas: Some(replicas),
        lost: match error {
            RecoveryError::Unreadable(lost) => Some(responses::lost(lost)),
            _ => None,
        },
    }
}

/// The backup or surviving replicas, and the auctions that would be lost.
fn describe_plan(shard: ShardId, node: NodeId, plan: &RecoveryPlan, replicas: Survivors) -> api::RecoveryPlan {
    let backup = plan.backup.as_ref().map(|summary| api::BackupSummary {
        index: summary.index,
        auctions: summary.auctions,
        events: summary.events,
    });
    api::RecoveryPlan {
        step: api::RecoveryStep::Planned,
        shard: shard.0,
        node: node.0,
        backup,
        replicas,
        lost: (!plan.lost.is_empty()).then(|| responses::lost(&plan.lost)),
        done: None,
    }
}

impl NodeAdmin {
    /// The cluster version and each node's build.
    #[erased::boxed]
    pub async fn versions(&self) -> pb::VersionsReply {
        let nodes = self.host.node_versions().await.into_iter().map(|one| {
            let (build, max_cluster_version) = one.build.clone().unwrap_or_default();
            pb::NodeVersion {
                node: one.node.0,
                reachable: one.build.is_some(),
                build,
                max_cluster_version,
            }
        });
        pb::VersionsReply {
            cluster_version: self.host.map().borrow().cluster_version(),
            nodes: nodes.collect(),
        }
    }

    /// Begins a cluster backup, and returns its time once that has passed on every live node.
    #[erased::boxed]
    pub async fn begin_backup(&self) -> Result<u64, Status> {
        let at_ms = self.host.timestamp_us() / 1_000 + ARMING_LEAD_MS;
        for action in [Action::Arm, Action::Renew] {
            if let Err(why) = self.update_all_captures(at_ms, action).await {
                // A node that misses this frees its captures when their lease ends.
                let _ = self.update_all_captures(at_ms, Action::Release).await;
                return Err(Status::unavailable(why));
            }
        }
        Ok(at_ms)
    }

    /// Runs `update_captures` on all live shard nodes. The error names the first one that failed.
    pub(crate) async fn update_all_captures(&self, at_ms: u64, action: Action) -> Result<(), String> {
        let map = self.map.borrow().clone();
        let request = pb::UpdateCapturesRequest {
            at_ms,
            action: action.into(),
            all_nodes: false,
        };
        let update = |node: NodeId| async move {
            if node == self.shards.me {
                return self.update_captures(at_ms, action).await;
            }
            let peer = self.peers.get(node).map_err(|error| error.to_string())?;
            let updated = tokio::time::timeout(CAPTURE_TIMEOUT, peer.update_captures(request)).await;
            updated.unwrap_or_else(|_| Err("it did not respond".into()))
        };
        let live = map.nodes.keys().copied().filter(|node| self.is_alive(*node));
        let live: Vec<NodeId> = live.collect();
        let results = join_all(live.iter().copied().map(update)).await;
        let mut results = live.iter().zip(results);
        results.try_for_each(|(node, result)| result.map_err(|why| format!("node {}: {why}", node.0)))
    }

    /// Arms, renews or releases the captures of this node's replicas.
    #[erased::boxed]
    pub async fn update_captures(&self, at_ms: u64, action: Action) -> Result<(), String> {
        match action {
            Action::Arm => self.host.arm_captures(at_ms).map_err(|error| error.to_string())?,
            Action::Renew => self.host.renew_captures(at_ms).await,
            Action::Release => self.host.release_captures(at_ms),
        }
        Ok(())
    }

    /// Backs up a shard that this node leads, or has captured as of `at_ms`. A dry run returns only the header and
    /// writes no audit entry.
    #[erased::boxed]
    pub async fn backup(
        &self,
        request: pb::BackupRequest,
        who: &str,
    ) -> Result<(pb::BackupHeader, Option<BackupFile>), Rejection> {
        let (shard, at_ms, dry_run) = (ShardId(request.shard), request.at_ms, request.dry_run);
        let map = self.map.borrow().clone();
        if !map.placement.contains_key(&shard) {
            let unknown = placement::ChangeRejection::UnknownShard(shard);
            return Err(rejection::from_placement(&unknown));
        }
        if !dry_run {
            self.audit_backup(who)
                .await
                .map_err(|why| RejectionCode::Unavailable.because(why.to_string()))?;
        }
        let backup = match at_ms {
            Some(at_ms) => self.host.backup_as_of(shard, at_ms).await,
            None => self.host.backup(shard).await.map(Some),
        };
        let (summary, mut body) = match backup {
            Ok(Some(image)) => image,
            Ok(None) => {
                let why = format!(
                    "this replica of shard {} has not kept its state at the time of the backup; start a new backup",
                    shard.0
                );
                return Err(RejectionCode::NotCaptured.because(why));
            }
            Err(BackupError::Read(ReadError::NoLocalReplica | ReadError::NotLeader { .. })) => {
                let leader = self.leader(shard).await.filter(|node| *node != self.shards.me);
                let who = leader.map_or("unknown".to_owned(), |node| format!("node {}", node.0));
                let why = format!("this node does not lead shard {}; its leader is {who}", shard.0);
                return Err(RejectionCode::NotLeader.because(why));
            }
            Err(error @ (BackupError::Read(_) | BackupError::Disk(_))) => {
                return Err(RejectionCode::Unavailable.because(error.to_string()));
            }
            Err(error @ BackupError::Invalid(_)) => return Err(RejectionCode::InvalidBackup.because(error.to_string())),
        };
        if !request.accepts_zstd {
            let plain = body.uncompressed().await;
            body = plain.map_err(|error| RejectionCode::Unavailable.because(error.to_string()))?;
        }
        let head = pb::BackupHeader {
            shard: shard.0,
            index: summary.index,
            top: summary.top,
            auctions: summary.auctions,
            events: summary.events,
            digest: summary.digest.to_vec().into(),
            size: body.size(),
            shards: map.shards,
        };
        if dry_run {
            return Ok((head, None));
        }
        let (shard, index, bytes) = (shard.0, summary.index, body.size());
        tracing::info!(shard, index, bytes, who, "serving a shard backup");
        Ok((head, Some(body)))
    }

    /// Like `backup`, but for the HTTP API. A `not_leader` error includes the leader's URL.
    pub(crate) async fn backup_for_http(
        &self,
        shard: ShardId,
        who: &str,
        dry_run: bool,
    ) -> Result<ShardBackup, Rejection> {
        let request = pb::BackupRequest {
            shard: shard.0,
            dry_run,
            ..pb::BackupRequest::default()
        };
        match self.backup(request, who).await {
            Ok((head, body)) => Ok(ShardBackup {
                metadata: responses::backup_metadata(&head),
                body: body.map(|body| body.chunks(BACKUP_CHUNK_BYTES)),
            }),
            Err(mut why) => {
                if RejectionCode::NotLeader.matches(&why) {
                    let map = self.map.borrow().clone();
                    let leader = self.leader(shard).await.and_then(|node| map.nodes.get(&node).cloned());
                    why.leader = Some(leader.map(|node| api::LeaderAddress {
                        node: node.id.0,
                        http: node.http,
                    }));
                }
                Err(why)
            }
        }
    }

    /// Stores a backup that is uploaded over HTTP.
    pub(crate) async fn store_upload(
        &self,
        mut chunks: BoxStream<'_, bytes::Bytes>,
    ) -> Result<Arc<std::fs::File>, BackupUploadError> {
        let failed = |error: std::io::Error| match error.kind() {
            std::io::ErrorKind::StorageFull => BackupUploadError::TooLarge(error.to_string()),
            _ => BackupUploadError::Rejected(rejected_recovery(&disk_error(error), None).refused),
        };
        let mut backup = IncomingBackup::new(self.host.scratch_dir(), 0).map_err(failed)?;
        while let Some(chunk) = chunks.next().await {
            backup.append(chunk).await.map_err(failed)?;
        }
        Ok(backup.into_file())
    }

    /// Runs a restore or unsafe recovery, and streams its progress.
    pub(crate) fn run_restore(&self, request: RestoreRequest) -> BoxStream<'static, AdminProgress> {
        let (steps, progress) = mpsc::channel(PROGRESS_CAPACITY);
        let (host, me, map) = (self.host.clone(), self.shards.me, self.map.clone());
        let replicas = self.surviving_replicas(request.shard);
        let RestoreRequest {
            shard,
            who,
            force,
            dry_run,
            backup,
            drop_unreadable,
        } = request;
        let local_source = if drop_unreadable {
            RestoreSource::PartialSurvivor
        } else {
            RestoreSource::Survivor
        };
        let source = match backup.map(BackupFile::from_file).transpose().map_err(disk_error) {
            Ok(backup) => backup.map_or(local_source, RestoreSource::Backup),
            Err(error) => return stream::iter([AdminProgress::Refused(rejected_recovery(&error, None))]).boxed(),
        };
        erased::spawn(async move {
            // Send errors are ignored, so that the restore continues if the client disconnects.
            let survivors = match source {
                RestoreSource::Survivor | RestoreSource::PartialSurvivor => Some(replicas.await),
                RestoreSource::Backup(_) => None,
            };
            let refused = |error: &RecoveryError| AdminProgress::Refused(rejected_recovery(error, survivors.clone()));
            let plan = match host.plan_recovery(shard, &source, force_reason(force.as_deref())).await {
                Ok(plan) => plan,
                Err(error) => {
                    metrics::admin_change("refused".into(), force.is_some());
                    let _ = steps.send(refused(&error)).await;
                    return;
                }
            };
            let mut planned = describe_plan(shard, me, &plan, survivors.clone());
            if dry_run {
                metrics::admin_change("shown".into(), force.is_some());
                planned.done = Some(false);
                let _ = steps
                    .send(AdminProgress::Done(api::RecoveryResult::Planned(planned)))
                    .await;
                return;
            }
            let _ = steps
                .send(AdminProgress::Running(api::RecoveryProgress::Planned(planned)))
                .await;
            // Free the uploaded file: `plan` holds everything that the restore needs.
            drop(source);
            let mut recovery = spawn_restore(host, shard, plan, who, force);
            let done = tokio::select! {
                done = &mut recovery => done,
                () = report_fence(&map, shard, &steps) => recovery.await,
            };
            let last = match done {
                Ok(Ok(new)) => AdminProgress::Done(api::RecoveryResult::Done(responses::recovered(shard, me, &new))),
                Ok(Err(error)) => refused(&error),
                Err(error) => refused(&RecoveryError::Unavailable(error.to_string())),
            };
            let _ = steps.send(last).await;
        });
        ReceiverStream::new(progress).boxed()
    }

    /// Queries the state of each replica of `shard`, to show which ones survive.
    fn surviving_replicas(&self, shard: ShardId) -> impl Future<Output = Vec<api::ReplicaReport>> + Send + 'static {
        let map = self.map.borrow().clone();
        let (peers, host, me) = (self.peers.clone(), self.host.clone(), self.shards.me);
        async move {
            let rows = map.replicas_of(shard).iter().map(|(node, _)| {
                let (peers, host, http) = (&peers, &host, map.nodes.get(node).map(|known| known.http.clone()));
                async move {
                    let response = if *node == me {
                        Some(local_replica(host, shard))
                    } else {
                        remote_replica(peers, *node, shard).await
                    };
                    let (reachable, log) = (response.is_some(), response.flatten());
                    api::ReplicaReport {
                        node: node.0,
                        http,
                        reachable,
                        applied: log.as_ref().map(|log| log.applied),
                        last_index: log.as_ref().map(|log| log.last_index),
                        role: log.map(|log| log.role),
                    }
                }
            });
            join_all(rows).await
        }
    }
}

/// Sends a progress update once the shard is fenced.
async fn report_fence(map: &watch::Receiver<Arc<ClusterMap>>, shard: ShardId, steps: &mpsc::Sender<AdminProgress>) {
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        if map.borrow().is_fenced(shard) {
            break;
        }
    }
    let (step, shard) = (api::RecoveryStep::Fenced, shard.0);
    let _ = steps
        .send(AdminProgress::Running(api::RecoveryProgress::Step { step, shard }))
        .await;
}

/// The Raft role and log position of an open replica.
struct ReplicaLog {
    role: String,
    applied: u64,
    last_index: u64,
}

fn local_replica(host: &raft_store::Host, shard: ShardId) -> Option<ReplicaLog> {
    let own = host.status().into_iter().find(|status| status.shard == shard)?;
    Some(ReplicaLog {
        role: own.role.as_str().to_string(),
        applied: own.applied,
        last_index: own.last_log,
    })
}

/// The outer `None` means that the peer did not respond.
async fn remote_replica(
    peers: &rushroom_rpc::grpc::PeerPool,
    node: NodeId,
    shard: ShardId,
) -> Option<Option<ReplicaLog>> {
    let peer = peers.get(node).ok()?;
    let status = tokio::time::timeout(PEER_TIMEOUT, peer.status()).await.ok()?.ok()?;
    let replica = status.replicas.into_iter().find(|replica| replica.shard == shard.0);
    Some(replica.map(|replica| ReplicaLog {
        role: replica.role,
        applied: replica.applied,
        last_index: replica.last,
    }))
}
