//! The node's gRPC server, with the services of its roles behind the authorization layer.

use super::options::grpc_limits;
use crate::commerce_server::CommerceService;
use placement::{ClusterMap, NodeId};
use proto::cluster::v1::activity_server::ActivityServer;
use proto::cluster::v1::admin_server::AdminServer;
use proto::cluster::v1::api_tokens_server::ApiTokensServer;
use proto::cluster::v1::certificates_server::CertificatesServer;
use proto::cluster::v1::cluster_server::ClusterServer;
use proto::cluster::v1::consistency_server::ConsistencyServer;
use proto::cluster::v1::forwarding_server::ForwardingServer;
use proto::cluster::v1::media_files_server::MediaFilesServer;
use proto::cluster::v1::payments_server::PaymentsServer;
use proto::cluster::v1::roster_server::RosterServer;
use proto::cluster::v1::tunnel_server::TunnelServer;
use proto::shard::v1::chats_server::ChatsServer;
use proto::shard::v1::commerce_server::CommerceServer;
use proto::shard::v1::peer_media_server::PeerMediaServer;
use proto::shard::v1::shards_server::ShardsServer;
use router::Edge;
use rushroom_admin::{
    ActivityMonitor, ActivityService, AdminService, ConsistencyService, ForwardingService, MEDIA_MESSAGE_BYTES_MAX,
    MediaFilesService, NodeAdmin, PaymentsService, TokenService, TunnelService,
};
use rushroom_config::Config;
use rushroom_rpc::adapters::{ChatAdapter, ShardAdapter};
use rushroom_rpc::grpc::{
    AdminBackend, ChatsService, Clocked, ClusterService, Metered, PeerDirectory, PeerMediaService, ShardsService,
};
use rushroom_rpc::roster::{Membership, RosterHub, RosterService};
use rushroom_tasks::media_backup::MediaBackup;
use rushroom_tls::{AuthzLayer, Certificates, Incoming, RenewalService};
use sfu::Media;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{oneshot, watch};
use tonic::service::RoutesBuilder;

/// HTTP/2 stream window.
const STREAM_WINDOW_BYTES: u32 = 1 << 20;

/// The backends of a shard node's services.
pub(super) struct PeerServices {
    pub(super) hub: Arc<RosterHub>,
    pub(super) chats: ChatAdapter,
    pub(super) admin: Arc<NodeAdmin>,
}

pub(super) fn add_shard_services(routes: &mut RoutesBuilder, config: &Config, services: PeerServices) {
    let (PeerServices { hub, chats, admin }, limits) = (services, grpc_limits(config));
    let (max, clock) = (limits.message_max, admin.host.hybrid_clock());
    let forwarding = ForwardingService {
        admin: admin.clone(),
        allows_changes: config.admin_http || config.demo_enabled,
        archive: chats.archive.clone(),
    };
    let shards = ShardsService::new(chats.local.clone(), limits).with_chats(Arc::new(chats.clone()));
    let shards = ShardsServer::new(shards).max_decoding_message_size(max);
    let chats = ChatsServer::new(ChatsService(Arc::new(chats))).max_decoding_message_size(max);
    routes
        .add_service(admin.host.raft_service())
        .add_service(admin.host.moves_service())
        .add_service(Metered::new(Clocked::server(shards, clock.clone())))
        .add_service(Metered::new(Clocked::server(chats, clock)))
        .add_service(RosterServer::new(RosterService(hub)))
        .add_service(ForwardingServer::new(forwarding))
        .add_service(AdminServer::new(AdminService(admin)));
}

/// Adds the services of every node, and the relay service of an SFU.
pub(super) fn add_common_services(
    routes: &mut RoutesBuilder,
    me: NodeId,
    node: Arc<dyn AdminBackend>,
    peer_media: PeerMediaService,
    media: Option<&Media>,
) {
    routes.add_service(ClusterServer::new(ClusterService { me, node }));
    routes.add_service(PeerMediaServer::new(peer_media));
    if let Some(media) = media {
        routes.add_service(media.relay_service());
    }
}

/// Adds a shard node's service that needs its edge.
pub(super) fn add_commerce_service(routes: &mut RoutesBuilder, service: CommerceService, shards: &ShardAdapter) {
    let clock = shards.peers.hybrid_clock.clone();
    routes.add_service(Clocked::server(CommerceServer::new(service), clock));
}

/// Adds the operators' services that need no local replica.
pub(super) fn add_operator_services(routes: &mut RoutesBuilder, activity: Arc<ActivityMonitor>, edge: &Edge) {
    routes.add_service(ApiTokensServer::new(TokenService(edge.api_tokens())));
    routes.add_service(PaymentsServer::new(PaymentsService(edge.clone())));
    routes.add_service(ConsistencyServer::new(ConsistencyService(edge.consistency_check())));
    routes.add_service(ActivityServer::new(ActivityService(activity)));
}

/// Adds the service through which operators renew this node's certificates.
pub(super) fn add_renewal_service(
    routes: &mut RoutesBuilder,
    certificates: Certificates,
    map: watch::Receiver<Arc<ClusterMap>>,
) {
    routes.add_service(CertificatesServer::new(RenewalService::new(certificates, map)));
}

/// Adds the service through which an admin client reaches the other nodes. `listener` is this node's gRPC socket.
pub(super) fn add_tunnel_service(
    routes: &mut RoutesBuilder,
    shards: &ShardAdapter,
    membership: &Membership,
    listener: SocketAddr,
) {
    let (map, roster) = (membership.map(), membership.roster());
    let service = TunnelService::new(shards.me, listener, PeerDirectory { map, roster }, shards.peers.clone());
    routes.add_service(TunnelServer::new(service));
}

/// Adds the service through which operators back up and restore this node's item media and recordings.
pub(super) fn add_media_files_service(routes: &mut RoutesBuilder, stores: MediaBackup) {
    let service = MediaFilesServer::new(MediaFilesService(stores));
    routes.add_service(service.max_decoding_message_size(MEDIA_MESSAGE_BYTES_MAX));
}

/// Serves gRPC until the sender is used or dropped.
pub(super) fn serve(routes: RoutesBuilder, incoming: Incoming) -> oneshot::Sender<()> {
    let server = tonic::transport::Server::builder()
        .layer(AuthzLayer)
        .initial_connection_window_size(STREAM_WINDOW_BYTES * 4)
        .initial_stream_window_size(STREAM_WINDOW_BYTES)
        // Only frees the resources of vanished clients. Clients detect a dead connection with their own keepalive.
        .http2_keepalive_interval(Some(Duration::from_secs(10)))
        .http2_keepalive_timeout(Some(Duration::from_secs(5)))
        .add_routes(routes.routes());
    let (stop, stopped) = oneshot::channel::<()>();
    tokio::spawn(async move {
        let stopped = async { stopped.await.unwrap_or_default() };
        if let Err(error) = server.serve_with_incoming_shutdown(incoming, stopped).await {
            tracing::error!(%error, "the gRPC server failed");
        }
    });
    stop
}
