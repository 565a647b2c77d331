//! The node side of backup, restore and unsafe recovery. The protobuf and JSON messages call a backup an "image".
//!
//! The gRPC and HTTP APIs share their checks, audit entries and error codes. A node backs up only shards that it leads,
//! and otherwise names the leader. It restores a shard only onto itself. Requests are never forwarded, because a backup
//! includes hidden maximum bids and node certificates are not authorized to request one.
//!
//! For a cluster backup, the contacted node picks one time and has all nodes capture their replicas as of it
//! (`Host::arm_captures`). Any replica with a capture can then serve its shard.

use super::grpc::{force_reason, spawn_restore};
use super::{NodeAdmin, json as admin_json};
use crate::metrics;
use futures_util::future::join_all;
use futures_util::stream::{BoxStream, StreamExt as _};
use marketplace::outbox::OUTBOX_VERSION;
use placement::{NodeId, ShardId};
use proto::cluster::v1::{self as pb, update_captures_request::Action};
use raft_store::{BackupError, ReadError, RecoveryError, RecoveryPlan, RestoreSource};
use router::ports::{AdminProgress, RestoreRequest, ShardBackup};
use serde_json::{Value, json};
use std::time::Duration;
use tokio::sync::mpsc;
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

fn refused(code: &str, why: String, may_be_forced: bool) -> pb::Rejection {
    pb::Rejection {
        code: code.to_owned(),
        why,
        may_be_forced,
    }
}

/// Converts a restore or recovery error to a rejection.
fn restore_refusal(error: &RecoveryError) -> pb::Rejection {
    let forceable = match error {
        RecoveryError::NotEmpty(_) => true,
        RecoveryError::MapChange {
            what: raft_store::ChangeError::Refused(refusal),
        } => refusal.may_be_forced(),
        _ => false,
    };
    refused(error.code(), error.to_string(), forceable)
}

fn refusal_json(error: &RecoveryError, replicas: Value) -> Value {
    let mut value = admin_json::refusal_json(&restore_refusal(error));
    value["left"] = replicas;
    if let RecoveryError::Unreadable(lost) = error {
        value["lost"] = admin_json::lost(lost);
    }
    value
}

/// The recovery plan as JSON: the backup or surviving replicas, and the auctions that would be lost.
fn plan_json(shard: ShardId, node: NodeId, plan: &RecoveryPlan, replicas: Value) -> Value {
    let image = plan.backup.as_ref();
    let image =
        image.map(|summary| json!({"index": summary.index, "auctions": summary.auctions, "events": summary.events}));
    let mut about = json!({"step": "weighed", "shard": shard.0, "node": node.0, "image": image, "left": replicas});
    if !plan.lost.is_empty() {
        about["lost"] = admin_json::lost(&plan.lost);
    }
    about
}

impl NodeAdmin {
    /// The cluster version and each node's build.
    pub(crate) async fn versions(&self) -> pb::VersionsReply {
        let nodes = self.host.node_versions().await.into_iter().map(|one| {
            let (build, newest) = one.build.clone().unwrap_or_default();
            pb::NodeVersion {
                node: one.node.0,
                answers: one.build.is_some(),
                build,
                newest,
            }
        });
        pb::VersionsReply {
            cluster_version: self.host.map().borrow().cluster_version(),
            nodes: nodes.collect(),
        }
    }

    /// Begins a cluster backup, and returns its time once that has passed on every live node.
    pub(crate) async fn begin_backup(&self) -> Result<u64, Status> {
        // Older builds put no timestamps on their log entries.
        if self.map.borrow().cluster_version() < OUTBOX_VERSION {
            return Err(Status::invalid_argument(format!(
                "[needs_version] a consistent backup needs cluster version {OUTBOX_VERSION}; run `admin cluster upgrade`"
            )));
        }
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
        let live = map.nodes.keys().copied().filter(|node| self.peers.is_alive(*node));
        let live: Vec<NodeId> = live.collect();
        let results = join_all(live.iter().copied().map(update)).await;
        let mut results = live.iter().zip(results);
        results.try_for_each(|(node, result)| result.map_err(|why| format!("node {}: {why}", node.0)))
    }

    /// Arms, renews or releases the captures of this node's replicas.
    pub(crate) async fn update_captures(&self, at_ms: u64, action: Action) -> Result<(), String> {
        match action {
            Action::Arm => self.host.arm_captures(at_ms).map_err(|error| error.to_string())?,
            Action::Renew => self.host.renew_captures(at_ms).await,
            Action::Release => self.host.release_captures(at_ms),
        }
        Ok(())
    }

    /// Backs up a shard that this node leads, or has captured as of `at_ms`. A dry run returns only the header and
    /// writes no audit entry.
    pub(crate) async fn backup(
        &self,
        shard: ShardId,
        at_ms: Option<u64>,
        who: &str,
        dry_run: bool,
    ) -> Result<(pb::BackupHeader, bytes::Bytes), pb::Rejection> {
        let map = self.map.borrow().clone();
        if !map.placement.contains_key(&shard) {
            let unknown = placement::ChangeRejection::UnknownShard(shard);
            return Err(refused(unknown.code(), unknown.to_string(), false));
        }
        if !dry_run {
            self.audit_backup(who)
                .await
                .map_err(|why| refused("unavailable", why.message().to_owned(), false))?;
        }
        let backup = match at_ms {
            Some(at_ms) => self.host.backup_as_of(shard, at_ms).await,
            None => self.host.backup(shard).await.map(Some),
        };
        let (summary, body) = match backup {
            Ok(Some(image)) => image,
            Ok(None) => {
                let why = format!(
                    "this replica of shard {} has not kept its state at the time of the backup; start a new backup",
                    shard.0
                );
                return Err(refused("not_captured", why, false));
            }
            Err(BackupError::Read(ReadError::NoLocalReplica | ReadError::NotLeader { .. })) => {
                let leader = self.leader(shard).await.filter(|node| *node != self.shards.me);
                let who = leader.map_or("unknown".to_owned(), |node| format!("node {}", node.0));
                let why = format!("this node does not lead shard {}; its leader is {who}", shard.0);
                return Err(refused("not_leader", why, false));
            }
            Err(error @ BackupError::Read(_)) => return Err(refused("unavailable", error.to_string(), false)),
            Err(error @ BackupError::Invalid(_)) => return Err(refused("image_unsound", error.to_string(), false)),
        };
        let head = pb::BackupHeader {
            shard: shard.0,
            index: summary.index,
            top: summary.top,
            auctions: summary.auctions,
            events: summary.events,
            digest: summary.digest.to_vec().into(),
            size: body.len() as u64,
            shards: map.shards,
        };
        if dry_run {
            return Ok((head, bytes::Bytes::new()));
        }
        let (shard, index, bytes) = (shard.0, summary.index, body.len());
        tracing::info!(shard, index, bytes, who, "serving a shard backup");
        Ok((head, body))
    }

    /// Like `backup`, but with JSON results for the HTTP API. A `not_leader` error includes the leader's URL.
    pub(crate) async fn backup_for_http(&self, shard: ShardId, who: &str, dry_run: bool) -> Result<ShardBackup, Value> {
        match self.backup(shard, None, who, dry_run).await {
            Ok((head, body)) => Ok(ShardBackup {
                metadata: admin_json::backup_header(&head),
                body: (!dry_run).then_some(body),
            }),
            Err(why) => {
                let mut value = admin_json::refusal_json(&why);
                if why.code == "not_leader" {
                    let map = self.map.borrow().clone();
                    let leader = self.leader(shard).await.and_then(|node| map.nodes.get(&node).cloned());
                    value["refused"]["leader"] =
                        json!(leader.map(|node| json!({"node": node.id.0, "http": node.http})));
                }
                Err(value)
            }
        }
    }

    /// Runs a restore or unsafe recovery, and streams its progress.
    pub(crate) fn run_restore(&self, request: RestoreRequest) -> BoxStream<'static, AdminProgress> {
        let (steps, value) = mpsc::channel(PROGRESS_CAPACITY);
        let (host, me, map) = (self.host.clone(), self.shards.me, self.map.clone());
        let replicas = self.surviving_replicas(request.shard);
        let RestoreRequest {
            shard,
            who,
            force,
            dry_run,
            backup: image,
            drop_unreadable: give_up_unreadable,
        } = request;
        let local_source = if give_up_unreadable {
            RestoreSource::PartialSurvivor
        } else {
            RestoreSource::Survivor
        };
        let source = image.map_or(local_source, RestoreSource::Backup);
        tokio::spawn(async move {
            // Send errors are ignored, so that the restore continues if the client disconnects.
            let survivors = match source {
                RestoreSource::Survivor | RestoreSource::PartialSurvivor => replicas.await,
                RestoreSource::Backup(_) => Value::Null,
            };
            let refused = |error: &RecoveryError| AdminProgress::Refused(refusal_json(error, survivors.clone()));
            let plan = match host.plan_recovery(shard, &source, force_reason(force.as_deref())).await {
                Ok(plan) => plan,
                Err(error) => {
                    metrics::admin_change("refused".into(), force.is_some());
                    let _ = steps.send(refused(&error)).await;
                    return;
                }
            };
            let about = plan_json(shard, me, &plan, survivors.clone());
            if dry_run {
                metrics::admin_change("shown".into(), force.is_some());
                let mut value = about;
                value["done"] = json!(false);
                let _ = steps.send(AdminProgress::Done(value)).await;
                return;
            }
            let _ = steps.send(AdminProgress::Running(about)).await;
            // Free the uploaded bytes: `plan` holds everything that the restore needs.
            drop(source);
            let mut done = spawn_restore(host, shard, plan, who, force);
            let mut is_fenced = false;
            let done = loop {
                tokio::select! {
                    done = &mut done => break done,
                    () = tokio::time::sleep(POLL_INTERVAL) => {
                        if !is_fenced && map.borrow().is_fenced(shard) {
                            is_fenced = true;
                            let _ = steps.send(AdminProgress::Running(json!({"step": "closed", "shard": shard.0}))).await;
                        }
                    }
                }
            };
            let last = match done {
                Ok(Ok(new)) => AdminProgress::Done(admin_json::restored(shard, me, &new)),
                Ok(Err(error)) => refused(&error),
                Err(error) => refused(&RecoveryError::Unavailable(error.to_string())),
            };
            let _ = steps.send(last).await;
        });
        ReceiverStream::new(value).boxed()
    }

    /// Queries the state of each replica of `shard`, to show which ones survive.
    fn surviving_replicas(&self, shard: ShardId) -> impl Future<Output = Value> + Send + 'static {
        let map = self.map.borrow().clone();
        let (peers, host, me) = (self.peers.clone(), self.host.clone(), self.shards.me);
        async move {
            let rows = map.replicas_of(shard).iter().map(|(node, _)| {
                let (peers, host, http) = (&peers, &host, map.nodes.get(node).map(|known| known.http.clone()));
                async move {
                    let has = if *node == me {
                        Some(local_replica(host, shard))
                    } else {
                        remote_replica(peers, *node, shard).await
                    };
                    let (answers, has) = (has.is_some(), has.flatten());
                    json!({
                        "node": node.0, "http": http, "answers": answers, "role": has.as_ref().map(|has| has.0.clone()),
                        "applied": has.as_ref().map(|has| has.1), "last": has.as_ref().map(|has| has.2),
                    })
                }
            });
            Value::Array(join_all(rows).await)
        }
    }
}

/// The role, applied index and last log index of the local replica, if it is open.
fn local_replica(host: &raft_store::Host, shard: ShardId) -> Option<(String, u64, u64)> {
    let own = host.status().into_iter().find(|status| status.shard == shard)?;
    Some((own.role.as_str().to_string(), own.applied, own.last_log))
}

/// Like `local_replica`, for a peer's replica. The outer `None` means that the peer did not respond.
async fn remote_replica(
    peers: &crate::grpc::PeerPool,
    node: NodeId,
    shard: ShardId,
) -> Option<Option<(String, u64, u64)>> {
    let peer = peers.get(node).ok()?;
    let status = tokio::time::timeout(PEER_TIMEOUT, peer.status()).await.ok()?.ok()?;
    let replica = status.replicas.into_iter().find(|replica| replica.shard == shard.0);
    Some(replica.map(|replica| (replica.role, replica.applied, replica.last)))
}
