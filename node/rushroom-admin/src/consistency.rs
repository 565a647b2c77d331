//! The `cluster.v1.Consistency` gRPC service. `tls::authz` has already authorized each call.

use super::grpc::{audit_name, caller};
use proto::cluster::v1::{self as pb, consistency_server};
use router::{ConsistencyCheck, ConsistencyError, ConsistencyPage, ConsistencyViolation};
use std::sync::Arc;
use tonic::{Request, Response, Status};

pub struct ConsistencyService(pub Arc<ConsistencyCheck>);

fn to_status(error: ConsistencyError) -> Status {
    if error.is_transient() {
        Status::unavailable(error.to_string())
    } else {
        Status::failed_precondition(error.to_string())
    }
}

fn encode(page: ConsistencyPage, skips_history: bool) -> Response<pb::ConsistencyReply> {
    let encode = |violation: ConsistencyViolation| pb::ConsistencyViolation {
        code: violation.code,
        object: violation.object,
        description: violation.description,
        outcome: violation.outcome.as_str().to_owned(),
        action: violation.action,
    };
    Response::new(pb::ConsistencyReply {
        checked: page.checked,
        in_flight: page.in_flight,
        violations: page.violations.into_iter().map(encode).collect(),
        is_waiting: page.is_waiting,
        next: page.next,
        skips_history,
    })
}

#[erased::boxed]
impl consistency_server::Consistency for ConsistencyService {
    async fn check(&self, request: Request<pb::ConsistencyRequest>) -> Result<Response<pb::ConsistencyReply>, Status> {
        let page = self.0.page(request.get_ref().cursor.as_deref(), None).await;
        page.map(|page| encode(page, false)).map_err(to_status)
    }

    async fn repair(&self, request: Request<pb::ConsistencyRequest>) -> Result<Response<pb::ConsistencyReply>, Status> {
        let who = audit_name(caller(&request).as_ref(), &request.get_ref().who);
        let cursor = request.get_ref().cursor.as_deref();
        if request.get_ref().may_skip_history {
            let (page, skips_history) = self.0.page_after_restore(cursor, &who).await.map_err(to_status)?;
            return Ok(encode(page, skips_history));
        }
        let page = self.0.page(cursor, Some(&who)).await;
        page.map(|page| encode(page, false)).map_err(to_status)
    }
}
