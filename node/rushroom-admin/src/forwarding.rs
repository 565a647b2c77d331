//! The `cluster.v1.Forwarding` gRPC service, with which a shard node serves stateless edges (`super::stateless`).
//!
//! An edge has already checked the operator's token. A shard node trusts that check for changes only if it has
//! `admin.http` enabled itself, because the edge could then sign a token and call its HTTP API anyway.

use super::NodeAdmin;
use super::convert::{decode_change, decode_record};
use super::rejection::{Rejection, RejectionCode};
use archive::{Archive, ArchiveError};
use placement::{NodeId, ShardId};
use proto::cluster::v1::{self as pb, admin_call_request::Call, forwarding_server::Forwarding};
use router::ports::admin_api::{RejectedRequest, StopWaitingRequest};
use router::ports::{Admin, AdminChange, AdminTransfer};
use serde_json::{Value, json};
use std::sync::Arc;
use tonic::{Request, Response, Status};

pub struct ForwardingService {
    pub admin: Arc<NodeAdmin>,
    /// Whether this node has the HTTP admin API enabled.
    pub allows_changes: bool,
    pub archive: Archive,
}

impl ForwardingService {
    /// Returns the body of the HTTP response. That of a transfer is only the new leader's id.
    async fn execute(&self, call: Call) -> Result<Value, Rejection> {
        let admin: &dyn Admin = &*self.admin;
        match call {
            Call::Status(_) => admin.status().await.map(|body| json!(body)),
            Call::Overview(_) => admin.overview().await.map(|body| json!(body)),
            Call::Versions(_) => admin.versions().await.map(|body| json!(body)),
            Call::Explain(shard) => admin.explain(ShardId(shard)).await.map(|body| json!(body)),
            Call::Change(_) | Call::Transfer(_) | Call::StopWaiting(_) if !self.allows_changes => {
                let me = self.admin.shards.me.0;
                let why =
                    format!("shard node {me} accepts no changes over HTTP; set admin.http on the shard nodes too");
                Err(RejectionCode::NotAllowed.because(why))
            }
            Call::Change(request) => {
                let change = request
                    .change
                    .ok_or_else(|| RejectionCode::Invalid.because("no change"))?;
                let change = decode_change(change, &request.who)
                    .map_err(|bad| RejectionCode::Invalid.because(bad.to_string()))?;
                let change = AdminChange {
                    change,
                    who: request.who,
                    force: request.force,
                    version: request.version,
                    dry_run: request.dry_run,
                    max_cluster_version: request.max_cluster_version,
                };
                admin.change(change).await.map(|body| json!(body))
            }
            Call::StopWaiting(pb::StopWaitingRequest { nodes, who, force }) => {
                let request = StopWaitingRequest { nodes, force };
                admin.stop_waiting(who, request).await.map(|body| json!(body))
            }
            Call::Transfer(request) => {
                let options = AdminTransfer {
                    who: request.who,
                    force: request.force,
                    dry_run: request.dry_run,
                };
                let (shard, to) = (ShardId(request.shard), request.to.map(NodeId));
                admin.transfer(shard, to, options).await.map(|leader| json!(leader.0))
            }
        }
    }
}

#[erased::boxed]
impl Forwarding for ForwardingService {
    async fn admin_call(&self, request: Request<pb::AdminCallRequest>) -> Result<Response<pb::AdminCallReply>, Status> {
        let call = request.into_inner().call;
        let call = call.ok_or_else(|| Status::invalid_argument("the request names no known call"))?;
        let result = self.execute(call).await;
        Ok(Response::new(pb::AdminCallReply {
            refused: result.is_err(),
            json: result
                .unwrap_or_else(|refused| json!(RejectedRequest { refused }))
                .to_string(),
        }))
    }

    async fn put_records(&self, request: Request<pb::PutRecordsRequest>) -> Result<Response<pb::Empty>, Status> {
        let records = request.into_inner().records.into_iter().map(decode_record);
        match self.archive.put_records(records.collect()).await {
            Ok(()) => Ok(Response::new(pb::Empty {})),
            Err(ArchiveError::Rejected(why)) => Err(Status::invalid_argument(why)),
            Err(ArchiveError::Unavailable(why)) => Err(Status::unavailable(why)),
        }
    }
}
