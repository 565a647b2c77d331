//! The `cluster.v1.Admin` gRPC service, which every shard node serves to operators.
//!
//! `tls::authz` has already authorized the call by the role in the client certificate. The audit log records that
//! certificate's identity next to the name that the caller claims. Without TLS it has only the claimed name. A node
//! certificate may request only the node's own join or address change. The edge authorizes admin requests over HTTP.

use super::convert::encode_overview;
use super::node_admin::{NodeAdmin, TransferOptions, apply_change};
use super::rejection::{self, RejectionCode};
use futures_util::stream::{self, BoxStream, StreamExt as _};
use placement::{NodeId, ShardId};
use proto::cluster::v1::{self as pb, admin_server::Admin};
use raft_store::{
    BackupFile, IncomingBackup, RecoveryError, RecoveryOutcome, RecoveryPlan, RestoreSource, codec::ProtoCodec as _,
};
use rushroom_metrics as metrics;
use rushroom_tls::{Caller, Identity};
use std::{sync::Arc, time::Duration};
use tonic::{Request, Response, Status};

/// Poll interval of `Watch`. An unchanged overview is not sent again.
const WATCH_INTERVAL: Duration = Duration::from_millis(200);

/// Bytes of backup data per message.
pub(crate) const BACKUP_CHUNK_BYTES: usize = 1 << 20;

/// Implements `cluster.v1.Admin`.
pub struct AdminService(pub Arc<NodeAdmin>);

/// Runs a restore or unsafe recovery on this node. It has its own task, so it completes even if the caller disconnects.
pub(crate) fn spawn_restore(
    host: raft_store::Host,
    shard: ShardId,
    plan: RecoveryPlan,
    who: String,
    force: Option<String>,
) -> tokio::task::JoinHandle<Result<RecoveryOutcome, RecoveryError>> {
    tokio::spawn(async move {
        let done = host
            .execute_recovery(shard, plan, &who, force_reason(force.as_deref()))
            .await;
        match &done {
            Ok(new) => tracing::warn!(
                shard = shard.0,
                who,
                replica = new.replica.0,
                index = new.index,
                "shard recreated by a restore or unsafe recovery"
            ),
            Err(error) => tracing::warn!(shard = shard.0, who, %error, "restore or unsafe recovery failed"),
        }
        metrics::admin_change(if done.is_ok() { "founded" } else { "refused" }.into(), true);
        done
    })
}

pub(crate) fn disk_error(error: std::io::Error) -> RecoveryError {
    RecoveryError::Disk(error.to_string())
}

/// The `--force` reason, unless it is blank.
pub(crate) fn force_reason(force: Option<&str>) -> Option<&str> {
    force.filter(|why| !why.trim().is_empty())
}

pub(super) fn caller<T>(request: &Request<T>) -> Option<Identity> {
    let caller = request.extensions().get::<Caller>();
    caller.and_then(|caller| caller.identity.clone())
}

/// The name for the audit log: the certificate's identity, plus the claimed name if that differs.
pub(super) fn audit_name(caller: Option<&Identity>, claimed: &str) -> String {
    match caller {
        None => claimed.to_owned(),
        Some(identity) => {
            let verified = identity.to_string();
            if claimed.is_empty() || claimed == verified || verified.ends_with(&format!(" {claimed}")) {
                verified
            } else {
                format!("{verified} (as {claimed})")
            }
        }
    }
}

/// Authorizes a change request and returns the caller's name for the audit log.
fn authorize_change(caller: Option<&Identity>, request: &pb::ChangeRequest) -> Result<String, Status> {
    if let Some(Identity::Node(node)) = caller {
        use pb::change_request::Change::{Address, Join};
        let own = matches!(&request.change, Some(Join(who) | Address(who)) if who.id == *node);
        if !own {
            rushroom_metrics::unauthorized_call();
            let why = format!("node {node} may request only its own join or address change");
            return Err(Status::permission_denied(
                RejectionCode::NotAllowed.because(why).to_string(),
            ));
        }
    }
    Ok(audit_name(caller, &request.who))
}

/// Reads a restore or recovery request from the stream: the header, then the whole backup if there is one.
async fn read_restore_request(
    host: &raft_store::Host,
    mut chunks: tonic::Streaming<pb::RestoreChunk>,
) -> Result<(pb::RestoreHeader, RestoreSource), Status> {
    let bad = |what: &str| Status::invalid_argument(RejectionCode::Invalid.because(what).to_string());
    let Some(pb::restore_chunk::Part::Head(head)) = chunks.message().await?.and_then(|chunk| chunk.part) else {
        return Err(bad("the first message must be the header"));
    };
    let Some(size) = head.size else {
        let source = if head.drop_unreadable {
            RestoreSource::PartialSurvivor
        } else {
            RestoreSource::Survivor
        };
        return Ok((head, source));
    };
    if head.fence_only {
        return Err(bad("a request that only fences the shard takes no backup"));
    }
    let unstored = |error| Status::resource_exhausted(disk_error(error).to_string());
    let mut body = IncomingBackup::new(host.scratch_dir(), size).map_err(unstored)?;
    while let Some(chunk) = chunks.message().await? {
        let Some(pb::restore_chunk::Part::Data(data)) = chunk.part else {
            return Err(bad("the backup stream has a second header"));
        };
        body.append(data).await.map_err(unstored)?;
        if body.size() > size {
            return Err(bad("the backup is longer than its header declares"));
        }
    }
    if body.size() != size {
        return Err(bad("the backup stream ended early"));
    }
    let backup = BackupFile::from_file(body.into_file()).map_err(unstored)?;
    Ok((head, RestoreSource::Backup(backup)))
}

#[erased::boxed]
impl Admin for AdminService {
    type ImageStream = BoxStream<'static, Result<pb::BackupChunk, Status>>;
    type WatchStream = BoxStream<'static, Result<pb::OverviewReply, Status>>;

    async fn overview(&self, request: Request<pb::OverviewRequest>) -> Result<Response<pb::OverviewReply>, Status> {
        let local_only = request.into_inner().local_only;
        Ok(Response::new(encode_overview(&self.0.overview(local_only).await)))
    }

    async fn watch(&self, _: Request<pb::OverviewRequest>) -> Result<Response<Self::WatchStream>, Status> {
        let seen: Option<pb::OverviewReply> = None;
        let updates = stream::unfold((self.0.clone(), seen), |(port, seen)| async move {
            loop {
                let now = encode_overview(&port.overview(false).await);
                if seen.as_ref() != Some(&now) {
                    return Some((Ok(now.clone()), (port, Some(now))));
                }
                tokio::time::sleep(WATCH_INTERVAL).await;
            }
        });
        Ok(Response::new(updates.boxed()))
    }

    async fn change(&self, request: Request<pb::ChangeRequest>) -> Result<Response<pb::ChangeReply>, Status> {
        let caller = caller(&request);
        let mut request = request.into_inner();
        request.who = authorize_change(caller.as_ref(), &request)?;
        Ok(Response::new(apply_change(&self.0, request).await))
    }

    async fn stop_waiting(
        &self,
        request: Request<pb::StopWaitingRequest>,
    ) -> Result<Response<pb::StopWaitingReply>, Status> {
        let caller = caller(&request);
        let mut request = request.into_inner();
        request.who = audit_name(caller.as_ref(), &request.who);
        Ok(Response::new(self.0.stop_waiting_everywhere(&request).await))
    }

    /// The calling shard node has authenticated the operator.
    async fn local_stop_waiting(
        &self,
        request: Request<pb::StopWaitingRequest>,
    ) -> Result<Response<pb::StopWaitingReply>, Status> {
        Ok(Response::new(self.0.stop_waiting_locally(request.get_ref()).await))
    }

    async fn versions(&self, _: Request<pb::VersionsRequest>) -> Result<Response<pb::VersionsReply>, Status> {
        Ok(Response::new(self.0.versions().await))
    }

    async fn begin_backup(&self, _: Request<pb::BeginBackupRequest>) -> Result<Response<pb::BeginBackupReply>, Status> {
        let at_ms = self.0.begin_backup().await?;
        Ok(Response::new(pb::BeginBackupReply { at_ms }))
    }

    async fn update_captures(
        &self,
        request: Request<pb::UpdateCapturesRequest>,
    ) -> Result<Response<pb::UpdateCapturesReply>, Status> {
        let request = request.into_inner();
        let updated = if request.all_nodes {
            self.0.update_all_captures(request.at_ms, request.action()).await
        } else {
            self.0.update_captures(request.at_ms, request.action()).await
        };
        updated.map_err(Status::unavailable)?;
        Ok(Response::new(pb::UpdateCapturesReply {}))
    }

    async fn image(&self, request: Request<pb::BackupRequest>) -> Result<Response<Self::ImageStream>, Status> {
        let who = audit_name(caller(&request).as_ref(), "");
        let backup = self.0.backup(request.into_inner(), &who);
        let (head, body) = backup.await.map_err(|why| {
            if RejectionCode::Unavailable.matches(&why) || RejectionCode::InvalidBackup.matches(&why) {
                Status::unavailable(why.to_string())
            } else {
                Status::failed_precondition(why.to_string())
            }
        })?;
        let head = pb::backup_chunk::Part::Head(head);
        let data = stream::iter(body).flat_map(|body| body.chunks(BACKUP_CHUNK_BYTES));
        let parts = stream::iter([Ok(head)]).chain(data.map(|data| data.map(pb::backup_chunk::Part::Data)));
        let chunks = parts.map(|part| match part {
            Ok(part) => Ok(pb::BackupChunk { part: Some(part) }),
            Err(error) => Err(Status::unavailable(disk_error(error).to_string())),
        });
        Ok(Response::new(chunks.boxed()))
    }

    async fn refound(
        &self,
        request: Request<tonic::Streaming<pb::RestoreChunk>>,
    ) -> Result<Response<pb::RestoreReply>, Status> {
        let caller = caller(&request);
        let (head, source) = read_restore_request(&self.0.host, request.into_inner()).await?;
        let who = audit_name(caller.as_ref(), &head.who);
        let (host, shard) = (self.0.host.clone(), ShardId(head.shard));
        if head.fence_only {
            return Ok(Response::new(fence(&host, &head, &who).await));
        }
        let plan = host
            .plan_recovery(shard, &source, force_reason(head.force.as_deref()))
            .await;
        // Free the uploaded file: `plan` holds everything that the restore needs.
        drop(source);
        let done = match plan {
            Ok(plan) if head.dry_run => {
                metrics::admin_change("shown".into(), head.force.is_some());
                return Ok(Response::new(dry_run_reply(&plan)));
            }
            Ok(plan) => spawn_restore(host, shard, plan.in_cut(head.cut), who, head.force)
                .await
                .map_err(|error| Status::internal(error.to_string()))?,
            Err(error) => {
                metrics::admin_change("refused".into(), true);
                Err(error)
            }
        };
        Ok(Response::new(match done {
            Ok(new) => pb::RestoreReply {
                refused: String::new(),
                replica: new.replica.0,
                index: new.index,
                top: new.top,
                auctions: new.auctions,
                epoch: new.epoch,
                lost: (!new.lost.is_empty()).then(|| new.lost.to_proto()),
            },
            Err(error) => pb::RestoreReply {
                refused: error.to_string(),
                ..pb::RestoreReply::default()
            },
        }))
    }

    async fn transfer(&self, request: Request<pb::TransferRequest>) -> Result<Response<pb::TransferReply>, Status> {
        let caller = caller(&request);
        let mut request = request.into_inner();
        request.who = audit_name(caller.as_ref(), &request.who);
        let (shard, to) = (ShardId(request.shard), request.to.map(NodeId));
        let options = TransferOptions {
            who: &request.who,
            force: request.force,
            dry_run: request.dry_run,
            for_ms: request.for_ms,
        };
        let done = self.0.transfer(shard, to, options).await;
        Ok(Response::new(match done {
            Ok(leader) => pb::TransferReply {
                refused: None,
                leader: leader.0,
            },
            Err(error) => pb::TransferReply {
                refused: Some(rejection::encode(rejection::from_change_error(&error))),
                leader: 0,
            },
        }))
    }
}

/// Takes a shard offline for a restore that follows.
async fn fence(host: &raft_store::Host, head: &pb::RestoreHeader, who: &str) -> pb::RestoreReply {
    let (shard, reason) = (ShardId(head.shard), force_reason(head.force.as_deref()));
    let fenced = host.fence_for_restore(shard, who, reason, head.dry_run).await;
    let outcome = match fenced {
        Ok(()) if head.dry_run => "shown",
        Ok(()) => "done",
        Err(_) => "refused",
    };
    metrics::admin_change(outcome.into(), reason.is_some());
    pb::RestoreReply {
        refused: fenced.err().map(|error| error.to_string()).unwrap_or_default(),
        ..pb::RestoreReply::default()
    }
}

/// The reply to a dry run of a restore or unsafe recovery.
fn dry_run_reply(plan: &RecoveryPlan) -> pb::RestoreReply {
    let image = plan.backup.as_ref();
    pb::RestoreReply {
        index: image.map_or(0, |summary| summary.index),
        auctions: image.map_or(0, |summary| summary.auctions),
        lost: (!plan.lost.is_empty()).then(|| plan.lost.to_proto()),
        ..pb::RestoreReply::default()
    }
}

#[cfg(test)]
mod tests {
    use super::{Identity, audit_name, authorize_change, pb};
    use pb::change_request::Change;

    #[test]
    fn audit_name_prefers_the_certificate_identity() {
        let alice = Identity::Operator("alice".into());
        // (certificate identity, claimed name, name in the audit log)
        let table = [
            (None, "bob", "bob"),
            (Some(&alice), "", "operator alice"),
            (Some(&alice), "alice", "operator alice"),
            (Some(&alice), "bob", "operator alice (as bob)"),
        ];
        for (caller, claims, kept) in table {
            assert_eq!(audit_name(caller, claims), kept);
        }
    }

    #[test]
    fn a_node_may_change_only_its_own_entry() {
        let node = |id| proto::log::v1::Node {
            id,
            ..Default::default()
        };
        let join = |id| Change::Join(node(id));
        let four = Identity::Node(4);
        let alice = Identity::Operator("alice".into());
        let table = [
            (&four, join(4), true),
            (&four, join(5), false),
            (&four, Change::Address(node(4)), true),
            (&four, Change::Address(node(5)), false),
            (&four, Change::Drain(4), false),
            (&alice, join(5), true),
            (&alice, Change::Drain(4), true),
        ];
        for (who, change, allowed) in table {
            let request = pb::ChangeRequest {
                change: Some(change.clone()),
                ..Default::default()
            };
            assert_eq!(
                authorize_change(Some(who), &request).is_ok(),
                allowed,
                "{who}: {change:?}"
            );
        }
    }
}
