//! Adds the gRPC services of the node's roles.

use super::options::grpc_limits;
use placement::{ClusterMap, NodeId};
use proto::cluster::v1::activity_server::ActivityServer;
use proto::cluster::v1::admin_server::AdminServer;
use proto::cluster::v1::api_tokens_server::ApiTokensServer;
use proto::cluster::v1::certificates_server::CertificatesServer;
use proto::cluster::v1::cluster_server::ClusterServer;
use proto::cluster::v1::consistency_server::ConsistencyServer;
use proto::cluster::v1::forwarding_server::ForwardingServer;
use proto::cluster::v1::handover_server::HandoverServer;
use proto::cluster::v1::media_files_server::MediaFilesServer;
use proto::cluster::v1::payments_server::PaymentsServer;
use proto::cluster::v1::roster_server::RosterServer;
use proto::cluster::v1::tunnel_server::TunnelServer;
use proto::cluster::v1::webhooks_server::WebhooksServer;
use router::Edge;
use rushroom_admin::handover::HandoverService;
use rushroom_admin::{
    ActivityMonitor, ActivityService, AdminService, ConsistencyService, ForwardingService, MEDIA_MESSAGE_BYTES_MAX,
    MediaFilesService, NodeAdmin, PaymentsService, TokenService, TunnelService, WebhooksService,
};
use rushroom_config::Config;
use rushroom_rpc::adapters::{ChatAdapter, ShardAdapter};
use rushroom_rpc::grpc::{AdminBackend, ClusterService, CommerceService, PeerDirectory, PeerMediaService};
use rushroom_rpc::roster::{Membership, RosterHub, RosterService};
use rushroom_rpc::server;
use rushroom_tasks::media_backup::MediaBackup;
use rushroom_tls::{Certificates, RenewalService};
use sfu::Media;
use std::net::SocketAddr;
use std::sync::Arc;
use tokio::sync::watch;
use tonic::service::RoutesBuilder;

/// The backends of a shard node's services.
pub(super) struct PeerServices {
    pub(super) hub: Arc<RosterHub>,
    pub(super) chats: ChatAdapter,
    pub(super) admin: Arc<NodeAdmin>,
}

pub(super) fn add_shard_services(routes: &mut RoutesBuilder, config: &Config, services: PeerServices) {
    let PeerServices { hub, chats, admin } = services;
    let forwarding = ForwardingService {
        admin: admin.clone(),
        allows_changes: config.admin_http || config.demo_enabled,
        archive: chats.archive.clone(),
    };
    server::add_shard_services(routes, &admin.host, chats, grpc_limits(config));
    let handover = HandoverServer::new(HandoverService::new(admin.stores.clone(), admin.map.clone()));
    routes
        .add_service(handover.max_decoding_message_size(MEDIA_MESSAGE_BYTES_MAX))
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
    server::add_media_services(routes, peer_media, media);
}

/// Adds a shard node's service that needs its edge.
pub(super) fn add_commerce_service(routes: &mut RoutesBuilder, shards: &ShardAdapter, edge: Edge) {
    let service = CommerceService {
        me: shards.me,
        leaders: Arc::new(shards.clone()),
        run: Arc::new(move |operation| edge.run_operation(operation)),
    };
    server::add_commerce_service(routes, service, &shards.peers);
}

/// Adds the operators' services that need no local replica.
pub(super) fn add_operator_services(routes: &mut RoutesBuilder, activity: Arc<ActivityMonitor>, edge: &Edge) {
    routes.add_service(ApiTokensServer::new(TokenService(edge.api_tokens())));
    routes.add_service(WebhooksServer::new(WebhooksService(edge.failed_webhooks())));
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
