//! Plans and commits changes of the cluster map.

use super::NodeAdmin;
use crate::convert::{decode_change, encode_plan};
use crate::rejection::{self, Rejection, RejectionCode};
use placement::MapChange;
use proto::cluster::v1 as pb;
use raft_store::ChangeRequest;
use rushroom_metrics as metrics;

/// Plans and commits a cluster change. A rejection is part of the reply, not a gRPC error.
pub(crate) async fn apply_change(admin: &NodeAdmin, request: pb::ChangeRequest) -> pb::ChangeReply {
    let (dry_run, forced) = (request.dry_run, request.force.is_some());
    let reply = match submit_change(admin, request).await {
        Ok(reply) => reply,
        Err(why) => pb::ChangeReply {
            refused: Some(rejection::encode(why)),
            ..pb::ChangeReply::default()
        },
    };
    let outcome = match &reply.refused {
        Some(refused) => refused.code.clone(),
        None if dry_run => "shown".into(),
        None => "done".into(),
    };
    metrics::admin_change(outcome, forced);
    reply
}

async fn submit_change(admin: &NodeAdmin, request: pb::ChangeRequest) -> Result<pb::ChangeReply, Rejection> {
    let Some(change) = request.change else {
        return Err(RejectionCode::Invalid.because("the request names no change"));
    };
    let change = decode_change(change, &request.who).map_err(|bad| RejectionCode::Invalid.because(bad.to_string()))?;
    if let MapChange::Upgrade(to) = change
        && let Err(why) = admin.hub.check_upgrade(to)
    {
        return Err(rejection::from_placement(&why));
    }
    let host = &admin.host;
    let map = host.map().borrow().clone();
    if let Some(why) = crate::wildcard::refusal(&change, &map, host.node()).await {
        return Err(RejectionCode::Invalid.because(why));
    }
    let change_request = ChangeRequest {
        change,
        requester: request.who,
        force: request.force,
        version: request.version,
        dry_run: request.dry_run,
        max_cluster_version: request.max_cluster_version,
    };
    if let MapChange::Decommission(node) = change_request.change {
        return Box::pin(admin.decommission(node, change_request)).await;
    }
    let applied = host.apply_change(change_request).await;
    let plan = applied.map_err(|error| rejection::from_change_error(&error))?;
    Ok(encode_plan(&plan))
}
