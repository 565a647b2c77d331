//! The `shard.v1.Commerce` gRPC service: runs the operations that edges forward to this node's shards.

use async_trait::async_trait;
use placement::{NodeId, ShardId};
use proto::shard::v1::{self as pb, commerce_server::Commerce};
use router::{
    Edge,
    ports::{PortError, ShardClocks},
};
use rushroom_rpc::grpc::to_status;
use std::sync::Arc;
use tonic::{Request, Response, Status};

pub(crate) struct CommerceService {
    pub(crate) me: NodeId,
    pub(crate) leaders: Arc<dyn ShardClocks>,
    pub(crate) edge: Edge,
}

#[async_trait]
impl Commerce for CommerceService {
    async fn run_operation(
        &self,
        request: Request<pb::OperationRequest>,
    ) -> Result<Response<pb::OperationReply>, Status> {
        let pb::OperationRequest { shard, operation } = request.into_inner();
        let hint = self.leaders.leader(ShardId(shard));
        if hint != Some(self.me) {
            return Err(to_status(PortError::NotLeader { hint }));
        }
        let result = self.edge.run_operation(&operation).await;
        Ok(Response::new(pb::OperationReply { result }))
    }
}
