//! The `cluster.v1.ApiTokens` gRPC service. `tls::authz` has already authorized each call.

use super::grpc::{audit_name, caller};
use proto::cluster::v1::{self as pb, api_tokens_server};
use router::{ApiTokenError, ApiTokenInfo, ApiTokens, NewApiToken};
use std::sync::Arc;
use tonic::{Request, Response, Status};

pub struct TokenService(pub Arc<ApiTokens>);

fn to_status(error: ApiTokenError) -> Status {
    Status::failed_precondition(error.to_string())
}

fn encode(info: ApiTokenInfo) -> pb::ApiToken {
    pb::ApiToken {
        name: info.name,
        scopes: info.scopes,
        created_by: info.created_by,
        created_ms: info.created_ms,
        expires_ms: info.expires_ms,
    }
}

#[erased::boxed]
impl api_tokens_server::ApiTokens for TokenService {
    async fn create(&self, request: Request<pb::CreateTokenRequest>) -> Result<Response<pb::CreateTokenReply>, Status> {
        let who = audit_name(caller(&request).as_ref(), &request.get_ref().who);
        let request = request.into_inner();
        let wanted = NewApiToken {
            name: request.name,
            scopes: request.scopes,
            expires_in_s: request.expires_in_s,
        };
        let (token, info) = self.0.create(&who, wanted).await.map_err(to_status)?;
        let info = Some(encode(info));
        Ok(Response::new(pb::CreateTokenReply { token, info }))
    }

    async fn list(&self, _: Request<pb::ListTokensRequest>) -> Result<Response<pb::ListTokensReply>, Status> {
        let tokens = self.0.list().await.map_err(to_status)?;
        let tokens = tokens.into_iter().map(encode).collect();
        Ok(Response::new(pb::ListTokensReply { tokens }))
    }

    async fn revoke(&self, request: Request<pb::RevokeTokenRequest>) -> Result<Response<pb::RevokeTokenReply>, Status> {
        let who = audit_name(caller(&request).as_ref(), &request.get_ref().who);
        let name = request.into_inner().name;
        self.0.revoke(&who, &name).await.map_err(to_status)?;
        Ok(Response::new(pb::RevokeTokenReply {}))
    }
}
