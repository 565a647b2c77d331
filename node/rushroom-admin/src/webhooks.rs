//! The `cluster.v1.Webhooks` gRPC service. `tls::authz` has already authorized each call.

use super::grpc::{audit_name, caller};
use proto::cluster::v1::{self as pb, webhooks_server};
use router::ports::admin_api::{FailedWebhook, WebhookReplay, WebhookReplayPage};
use router::{FailedWebhooks, FailedWebhooksError};
use std::sync::Arc;
use tonic::{Request, Response, Status};

pub struct WebhooksService(pub Arc<FailedWebhooks>);

fn to_status(error: FailedWebhooksError) -> Status {
    Status::failed_precondition(error.to_string())
}

fn encode(item: FailedWebhook) -> pb::FailedWebhook {
    pb::FailedWebhook {
        event: item.event,
        event_type: item.event_type,
        auction: item.auction,
        endpoint: item.endpoint,
        error: item.error,
        failed_ms: item.failed_ms,
        retry_ms: item.retry_ms,
    }
}

#[erased::boxed]
impl webhooks_server::Webhooks for WebhooksService {
    async fn list_failed(
        &self,
        request: Request<pb::ListFailedWebhooksRequest>,
    ) -> Result<Response<pb::ListFailedWebhooksReply>, Status> {
        let cursor = request.into_inner().cursor;
        let page = self.0.list(cursor.as_deref()).await.map_err(to_status)?;
        Ok(Response::new(pb::ListFailedWebhooksReply {
            items: page.items.into_iter().map(encode).collect(),
            endpoints: page.endpoints,
            next: page.next,
        }))
    }

    async fn replay(
        &self,
        request: Request<pb::ReplayWebhooksRequest>,
    ) -> Result<Response<pb::ReplayWebhooksReply>, Status> {
        let who = audit_name(caller(&request).as_ref(), &request.get_ref().who);
        let request = request.into_inner();
        let replay = WebhookReplay {
            event: request.event,
            endpoint: request.endpoint,
            to: request.to,
            cursor: request.cursor,
        };
        let WebhookReplayPage { queued, skipped, next } = self.0.replay(&who, &replay).await.map_err(to_status)?;
        Ok(Response::new(pb::ReplayWebhooksReply { queued, skipped, next }))
    }
}
