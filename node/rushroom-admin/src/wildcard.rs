//! Keeps unreachable wildcard addresses such as `0.0.0.0:8081` out of the cluster map, where they would block moves.
//!
//! Dialing a wildcard address reaches the caller's own machine. That works when all nodes share a machine, so the address
//! is refused only if it does not lead to the node from here.

use placement::{ClusterMap, MapChange, NodeId};
use rushroom_config::is_wildcard;
use std::time::Duration;
use tokio::{net::TcpStream, time::timeout};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);

/// Why node `me` must refuse `change`, if it must. A joining node binds its gRPC port before it sends the request.
pub(super) async fn refusal(change: &MapChange, map: &ClusterMap, me: NodeId) -> Option<String> {
    let (MapChange::Join(node) | MapChange::Address(node)) = change else {
        return None;
    };
    if node.id == me || !is_wildcard(&node.grpc) {
        return None;
    }
    let port = |address: &str| address.rsplit(':').next().map(str::to_owned);
    let is_own_port = map
        .nodes
        .get(&me)
        .is_some_and(|own| port(&own.grpc) == port(&node.grpc));
    if !is_own_port
        && matches!(
            timeout(CONNECT_TIMEOUT, TcpStream::connect(&node.grpc)).await,
            Ok(Ok(_))
        )
    {
        return None;
    }
    Some(format!(
        "node {} cannot reach node {} at {}; set grpc.advertise (for an initial member, `grpc=` in cluster.initial_members) to a \
         routable HOST:PORT",
        me.0, node.id.0, node.grpc
    ))
}
