//! The relay gRPC service, through which child relays lease streams from this node. `relay::grpc` is its client.

use super::Media;
use crate::MediaError;
use proto::relay::v1::relay_server::{Relay, RelayServer as Generated};
use proto::relay::v1::{SubscribeReply, SubscribeRequest, UnsubscribeReply, UnsubscribeRequest};
use tonic::{Request, Response, Status};

/// The relay gRPC service, ready to mount.
pub type RelayServer = Generated<RelayService>;

/// Serves other nodes' subscriptions from a `Media`.
pub struct RelayService {
    media: Media,
}

pub(crate) fn server(media: Media) -> RelayServer {
    Generated::new(RelayService { media })
}

/// Request extension with the calling node's id, taken from its TLS certificate. Without it, callers are not checked.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct CallerNode(pub u64);

/// A node may manage only its own leases, because a lease determines where the key and the packets are sent.
fn authorize<T>(request: &Request<T>, node: u64) -> Result<(), Status> {
    match request.extensions().get::<CallerNode>() {
        Some(CallerNode(caller)) if *caller != node => Err(Status::permission_denied(format!(
            "[not_yours] node {caller} may not manage the leases of node {node}"
        ))),
        _ => Ok(()),
    }
}

fn status(error: MediaError) -> Status {
    match error {
        MediaError::NotFound => Status::not_found(error.to_string()),
        MediaError::Busy(_) => Status::resource_exhausted(error.to_string()),
        MediaError::Unavailable(_) => Status::unavailable(error.to_string()),
        _ => Status::invalid_argument(error.to_string()),
    }
}

#[erased::boxed]
impl Relay for RelayService {
    async fn subscribe(&self, request: Request<SubscribeRequest>) -> Result<Response<SubscribeReply>, Status> {
        authorize(&request, request.get_ref().node)?;
        let reply = self.media.subscribe(request.into_inner()).await.map_err(status)?;
        Ok(Response::new(reply))
    }

    async fn unsubscribe(&self, request: Request<UnsubscribeRequest>) -> Result<Response<UnsubscribeReply>, Status> {
        authorize(&request, request.get_ref().node)?;
        self.media.unsubscribe(request.get_ref());
        Ok(Response::new(UnsubscribeReply {}))
    }
}
