//! The `cluster.v1.Payments` gRPC service. `tls::authz` has already authorized each call.

use proto::cluster::v1::{self as pb, payments_server};
use router::{Edge, ReconciliationError, ReconciliationFinding};
use tonic::{Request, Response, Status};

pub struct PaymentsService(pub Edge);

fn to_status(error: ReconciliationError) -> Status {
    if error.is_transient {
        Status::unavailable(error.to_string())
    } else {
        Status::failed_precondition(error.to_string())
    }
}

fn encode(findings: Vec<ReconciliationFinding>) -> Vec<pb::ReconcileFinding> {
    let encode = |finding: ReconciliationFinding| pb::ReconcileFinding {
        kind: finding.kind,
        seller: finding.seller,
        order: finding.order,
        charge: finding.charge,
        explanation: finding.explanation,
    };
    findings.into_iter().map(encode).collect()
}

#[erased::boxed]
impl payments_server::Payments for PaymentsService {
    async fn reconcile(&self, request: Request<pb::ReconcileRequest>) -> Result<Response<pb::ReconcileReply>, Status> {
        let pb::ReconcileRequest { since_ms, cursor } = request.into_inner();
        let page = self.0.reconcile_payments(since_ms, cursor.as_deref()).await;
        let page = page.map_err(to_status)?;
        Ok(Response::new(pb::ReconcileReply {
            charges: page.charges,
            payments: page.payments,
            ledgers: page.ledgers,
            differences: encode(page.differences),
            in_flight: encode(page.in_flight),
            next: page.next,
            adopted: page.adopted,
        }))
    }
}
