//! The `shard.v1.Commerce` gRPC service: runs the operations that edges forward to this node's shards.

use super::call_stream::{self, Dispatch, ResultStream, handle};
use super::server::to_status;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use placement::{NodeId, ShardId};
use proto::shard::v1::{self as pb, commerce_server::Commerce};
use router_core::ports::{PortError, ShardClocks};
use std::sync::Arc;
use tonic::{Request, Response, Status, Streaming};

#[derive(Clone)]
pub struct CommerceService {
    pub me: NodeId,
    pub leaders: Arc<dyn ShardClocks>,
    /// Runs an encoded operation on this node's edge, and returns its encoded result.
    pub run: Arc<dyn Fn(Bytes) -> BoxFuture<'static, Bytes> + Send + Sync>,
}

impl Dispatch for CommerceService {
    fn dispatch(&self, method: &str, request: Bytes) -> Option<BoxFuture<'_, Result<Bytes, Status>>> {
        (method == "RunOperation").then(|| handle(request, |request| self.run_operation(request)))
    }
}

#[erased::boxed]
impl Commerce for CommerceService {
    type CallsStream = ResultStream;

    async fn calls(&self, request: Request<Streaming<pb::CallBatch>>) -> Result<Response<ResultStream>, Status> {
        Ok(Response::new(call_stream::serve(Arc::new(self.clone()), request)))
    }

    async fn run_operation(
        &self,
        request: Request<pb::OperationRequest>,
    ) -> Result<Response<pb::OperationReply>, Status> {
        let pb::OperationRequest { shard, operation } = request.into_inner();
        let hint = self.leaders.leader(ShardId(shard));
        if hint != Some(self.me) {
            return Err(to_status(PortError::NotLeader { hint }));
        }
        let result = (self.run)(operation).await;
        Ok(Response::new(pb::OperationReply { result }))
    }
}
