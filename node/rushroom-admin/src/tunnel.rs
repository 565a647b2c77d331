//! The `cluster.v1.Tunnel` gRPC service: relays an admin client's connection to another node, like HTTP CONNECT.
//!
//! ```text
//!   rushroom admin ==== TLS, Tunnel.Open ====> this node ---- TCP ----> a member's gRPC port
//!                  ---------------- the client's own TLS session ----->
//! ```
//!
//! This node sees only ciphertext, and the member authorizes the client's certificate itself. A node certificate
//! therefore needs no admin rights, and a tunnel grants none. Only the addresses of members can be reached.
//!
//! Each direction holds one chunk at a time, so HTTP/2 and TCP flow control apply end to end.

use futures_util::stream::{BoxStream, StreamExt as _};
use placement::{ClusterMap, NodeId, NodeState, roster::Roster};
use proto::cluster::v1::{TunnelReply, TunnelRequest, tunnel_request::Part, tunnel_server::Tunnel};
use rushroom_rpc::grpc::{PeerDirectory, PeerPool};
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::AsyncWriteExt as _;
use tokio::net::{TcpStream, tcp::OwnedWriteHalf};
use tokio::sync::Semaphore;
use tokio::time::timeout;
use tokio_util::{io::ReaderStream, task::AbortOnDropHandle};
use tonic::{Request, Response, Status, Streaming};

/// Maximum concurrent tunnels through one node.
const MAX_TUNNELS: usize = 64;
/// Maximum bytes of data per response message.
const CHUNK_BYTES: usize = 64 << 10;
/// Timeout for the first message, and for each connection attempt.
const OPEN_TIMEOUT: Duration = Duration::from_secs(3);
/// How many shard nodes are tried for a client that accepts any.
const MAX_CANDIDATES: usize = 3;

/// Implements `cluster.v1.Tunnel`.
pub struct TunnelService {
    me: NodeId,
    /// This node's gRPC listener. Behind NAT, a node may not be able to reach its own advertised address.
    listener: SocketAddr,
    directory: PeerDirectory,
    peers: Arc<PeerPool>,
    permits: Arc<Semaphore>,
}

impl TunnelService {
    pub fn new(me: NodeId, listener: SocketAddr, directory: PeerDirectory, peers: Arc<PeerPool>) -> Self {
        TunnelService {
            me,
            listener,
            directory,
            peers,
            permits: Arc::new(Semaphore::new(MAX_TUNNELS)),
        }
    }

    /// The members to try for a tunnel's first message, in order.
    fn targets(&self, first: Option<Part>) -> Result<Vec<(NodeId, String)>, Status> {
        let map = self.directory.map.borrow().clone();
        let roster = self.directory.roster.borrow().clone();
        match first {
            Some(Part::Address(address)) => match member_at(&address, &map, &roster) {
                Some(node) => Ok(vec![(node, address)]),
                None => Err(Status::not_found("no member of the cluster has this gRPC address")),
            },
            Some(Part::AnyShardNode(_)) => Ok(shard_nodes(&map, |node| self.peers.is_alive(node))),
            Some(Part::Data(_)) | None => Err(Status::invalid_argument("the first message must name the target")),
        }
    }

    /// Connects to the first of `targets` that accepts.
    async fn connect(&self, targets: Vec<(NodeId, String)>) -> Result<TcpStream, Status> {
        let mut why = String::from("it has not received the cluster map yet");
        for (node, mut address) in targets {
            if node == self.me {
                address = self.listener.to_string();
            }
            let connected = timeout(OPEN_TIMEOUT, TcpStream::connect(&address)).await;
            let connected = connected.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()));
            match connected.and_then(|stream| stream.set_nodelay(true).map(|()| stream)) {
                Ok(stream) => return Ok(stream),
                Err(error) => why = format!("connecting to node {}: {error}", node.0),
            }
        }
        Err(Status::unavailable(why))
    }
}

/// The member with this gRPC address. The address of a removed node may belong to an unrelated host by now.
fn member_at(address: &str, map: &ClusterMap, roster: &Roster) -> Option<NodeId> {
    let is_removed = |node| map.node_state(node) == NodeState::Decommissioned && map.shards_on(node).next().is_none();
    let shard_nodes = map.nodes.values().map(|node| (node.id, &node.grpc));
    let stateless = roster.members.values().filter(|member| !member.roles.shard);
    shard_nodes
        .chain(stateless.map(|member| (member.id, &member.grpc)))
        .find(|(node, grpc)| *grpc == address && !is_removed(*node))
        .map(|(node, _)| node)
}

/// A few shard nodes and their addresses, live ones first.
fn shard_nodes(map: &ClusterMap, is_alive: impl Fn(NodeId) -> bool) -> Vec<(NodeId, String)> {
    let mut nodes: Vec<_> = map.nodes.values().map(|node| (node.id, node.grpc.clone())).collect();
    nodes.retain(|(node, _)| map.node_state(*node) != NodeState::Decommissioned);
    nodes.sort_by_cached_key(|(node, _)| !is_alive(*node));
    nodes.truncate(MAX_CANDIDATES);
    nodes
}

/// Writes the client's data to the member. Dropping `socket` then shuts that direction down, which ends the connection.
async fn forward_requests(mut requests: Streaming<TunnelRequest>, mut socket: OwnedWriteHalf) {
    while let Ok(Some(request)) = requests.message().await
        && let Some(Part::Data(data)) = request.part
        && socket.write_all(&data).await.is_ok()
    {}
}

#[erased::boxed]
impl Tunnel for TunnelService {
    type OpenStream = BoxStream<'static, Result<TunnelReply, Status>>;

    async fn open(&self, request: Request<Streaming<TunnelRequest>>) -> Result<Response<Self::OpenStream>, Status> {
        let permit = self.permits.clone().try_acquire_owned();
        let permit = permit.map_err(|_| Status::resource_exhausted(format!("it has {MAX_TUNNELS} open tunnels")))?;
        let mut requests = request.into_inner();
        let first = timeout(OPEN_TIMEOUT, requests.message()).await;
        let first = first.map_err(|_| Status::deadline_exceeded("the tunnel's first message did not arrive"))??;
        let targets = self.targets(first.and_then(|request| request.part))?;
        let (reader, writer) = self.connect(targets).await?.into_split();
        let upload = AbortOnDropHandle::new(erased::spawn(forward_requests(requests, writer)));
        let replies = ReaderStream::with_capacity(reader, CHUNK_BYTES).map(move |chunk| {
            // The response stream owns the tunnel: it is dropped when either side disconnects.
            let _owned = (&permit, &upload);
            let data = chunk.map_err(|error| Status::unavailable(error.to_string()))?;
            Ok(TunnelReply { data })
        });
        Ok(Response::new(replies.boxed()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use placement::roster::Member;

    fn node(id: u64) -> placement::Node {
        rushroom_config::parse_member(&format!(
            "id={id} zone=z region=r grpc=n{id}:8081 http=http://n{id}:8080"
        ))
        .unwrap()
    }

    /// Shard nodes 1 to 5 without replicas, of which node 2 is decommissioned.
    fn map() -> ClusterMap {
        let mut map = ClusterMap::default();
        map.nodes.extend((1..=5).map(|id| (NodeId(id), node(id))));
        map.rebalance.node_states.insert(NodeId(2), NodeState::Decommissioned);
        map
    }

    #[test]
    fn only_the_grpc_addresses_of_current_members_can_be_reached() {
        let (map, mut edge) = (map(), Member::from(&node(1_001)));
        edge.roles.shard = false;
        let roster = Roster::new(&map, [edge]);
        for (address, member) in [
            ("n1:8081", Some(1)),
            ("n1001:8081", Some(1_001)),
            ("n2:8081", None),
            ("n1:8080", None),
            ("n9:8081", None),
            ("", None),
        ] {
            assert_eq!(member_at(address, &map, &roster), member.map(NodeId), "{address}");
        }
    }

    #[test]
    fn live_shard_nodes_are_tried_first() {
        let nodes = shard_nodes(&map(), |node| [2, 5].contains(&node.0));
        assert_eq!(nodes.iter().map(|(node, _)| node.0).collect::<Vec<_>>(), [5, 1, 3]);
    }
}
