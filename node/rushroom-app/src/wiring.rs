//! Builds the components that a node's roles need, and connects them.
//!
//! Every node has an `Edge`, because it also runs the jobs of the shards that the node leads (push notifications,
//! orders, item media) and serves the health endpoints. Only the `edge` role exposes its API.

use super::RunningNode;
use super::cluster::open_membership;
use super::consensus_runtime;
use super::grpc_server::{self, PeerServices};
use super::options::{banned_words, edge_options, grpc_limits, media_options, order_options, webhooks};
use super::payment_provider::ProviderClient;
use super::services::{OptionalServices, scratch_dir};
use admission::Controller;
use anyhow::{Context as _, Result};
use egress::{Effect, Egress};
use erased::JoinSetExt as _;
use placement::{NodeId, ShardId};
use raft_store::{Connector, Host};
use router::chat::{ChatLimits, ChatRegistry};
use router::ports::Admin;
use router::{Edge, Ports, WebApp};
use rushroom_admin::handover::{HandoverTask, LocalStores};
use rushroom_admin::{ActivityMonitor, Forwarder, NodeAdmin, StatelessAdmin};
use rushroom_config::Config;
use rushroom_observability::backup::BackupMonitor;
use rushroom_rpc::adapters::{
    ChatAdapter, HostBackend, LeaderCache, MapAdapter, NoReplicas, RecordingAdapter, SessionRouter, ShardAdapter,
    StreamAdapter, aac,
};
use rushroom_rpc::grpc::{
    AdminBackend, ClockEstimates, EstimateOptions, PING_INTERVAL, PeerDirectory, PeerMediaService, PeerPool,
    SfuBackend, ShardBackend,
};
use rushroom_rpc::roster::{Attachment, LocalMember, Membership, RosterHub};
use rushroom_rpc::server::{self, ServerOptions};
use rushroom_storage::backup::BackupLocation;
use rushroom_storage::media_backup::Collection;
use rushroom_tasks::archiver::Archiver;
use rushroom_tasks::media_backup::MediaBackup;
use rushroom_tasks::migration::{MigrationStatus, Migrator};
use rushroom_tasks::run_state;
use rushroom_tasks::settings_monitor::SettingsMonitor;
use rushroom_tasks::stream_sync::{StreamChecks, StreamSync};
use rushroom_tasks::voter_waits::VoterWaitMonitor;
use rushroom_tasks::{edge_distance, join, load_report, local_clocks, recording_retention, relay_peers, stream_reaper};
use rushroom_tls as tls;
use rushroom_tls::{Certificates, Tls};
use sfu::Media;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::runtime::Handle;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tonic::service::RoutesBuilder;

/// Capacity of the stream event channel. When it is full, the media plane waits.
const STREAM_EVENTS_MAX: usize = 256;
/// The ping interval of a node that needs the shard nodes' liveness, but not their clocks.
const LIVENESS_PING_INTERVAL: Duration = Duration::from_secs(1);

/// The components that nodes of all roles have, and from which the rest are built.
struct Parts<'a> {
    admission: Controller,
    web_app: WebApp,
    config: &'a Config,
    tls: Option<Tls>,
    own: LocalMember,
    shards: ShardAdapter,
    media: Option<Media>,
    services: OptionalServices,
    chats: ChatAdapter,
    settings: Arc<SettingsMonitor>,
    migration: Arc<MigrationStatus>,
    activity: Arc<ActivityMonitor>,
    backup_location: Option<BackupLocation>,
}

/// Builds and wires all components, and starts all of them except the HTTP listeners.
pub(super) async fn build(
    config: &Config,
    grpc: TcpListener,
    certificates: Certificates,
    web_app: WebApp,
    backup_location: Option<BackupLocation>,
) -> Result<RunningNode> {
    let (tls, own) = (certificates.cluster.clone(), LocalMember::new(config.roster_entry()));
    let consensus = consensus_runtime::start(config.node_roles)?;
    let (membership, dial) = open_membership(config, &own, tls.as_ref(), &consensus).await?;
    let (shards, mut tasks) = (shard_adapter(config, &membership, dial), JoinSet::new());
    let (map, host, peers) = (membership.map(), membership.host().cloned(), shards.peers.clone());
    let media_backup = MediaBackup::start(config, backup_location.as_ref(), map, host, peers, &mut tasks)?;
    let mirror = media_backup.mirror(Collection::Recordings);
    let egress = Egress::following(membership.map());
    let recordings = RecordingAdapter::open(config, shards.peers.clone(), mirror, &egress)?;
    let (media, events) = start_media(config, tls.clone(), &membership, &shards, &recordings, &mut tasks).await?;
    let forwarder = match &membership {
        Membership::Shard(..) => None,
        Membership::Stateless(attachment) => Some(forwarder(attachment, &shards)),
    };
    let services = OptionalServices::open(config, forwarder, media_backup.mirror(Collection::Items), &egress)?;
    watch_stripe_account(&services, egress, &mut tasks);
    let (host, peers, roster) = (membership.host().cloned(), shards.peers.clone(), membership.roster());
    let admission = start_admission(host.clone(), &mut tasks);
    let activity = ActivityMonitor::new(shards.me, host, media.clone(), peers, roster, admission.clone());
    let parts = Parts {
        activity,
        admission,
        backup_location,
        chats: chat_adapter(config, &shards, &services, &membership),
        settings: SettingsMonitor::new(config, membership.map(), shards.peers.clone(), services.archive.clone()),
        migration: Arc::default(),
        config,
        tls,
        own,
        shards,
        media,
        services,
        web_app,
    };
    let mut routes = RoutesBuilder::default();
    let (admin, status, backup) = match &membership {
        Membership::Shard(host, hub) => parts.start_shard_role(host, hub, &media_backup, &mut routes, &mut tasks),
        Membership::Stateless(attachment) => parts.start_stateless(attachment, &mut tasks),
    };
    let peer_media = parts.peer_media(&recordings);
    grpc_server::add_common_services(&mut routes, parts.shards.me, status, peer_media, parts.media.as_ref());
    let ports = parts.ports(&membership, recordings, admin);
    let edge = Edge::new(edge_options(config)?, order_options(config), ports);
    grpc_server::add_media_files_service(&mut routes, media_backup.clone());
    grpc_server::add_renewal_service(&mut routes, certificates, membership.map());
    parts.attach_edge(&edge, &membership, events, &mut routes, &mut tasks);
    grpc_server::add_tunnel_service(&mut routes, &parts.shards, &membership, grpc.local_addr()?);
    let grpc_stop = server::serve(routes, grpc, parts.server_options(consensus)).context("serving gRPC")?;
    Ok(RunningNode {
        membership,
        own: parts.own,
        media: parts.media,
        edge,
        outbox: parts.services.outbox,
        payments: parts.services.payments,
        settings: parts.settings,
        migration: parts.migration,
        backup,
        media_backup,
        grpc_stop,
        tasks,
    })
}

fn watch_stripe_account(services: &OptionalServices, egress: Egress, tasks: &mut JoinSet<()>) {
    if let ProviderClient::Stripe(stripe) = services.payments.clone() {
        let watch_account = move || stripe.clone().watch_account();
        tasks.spawn_boxed(async move { egress.while_allowed(Effect::PaymentRead, watch_account).await });
    }
}

/// The admin backend, as the edge and as the `Cluster` gRPC service see it, and a shard node's backup monitor.
type AdminPorts = (Arc<dyn Admin>, Arc<dyn AdminBackend>, Option<BackupMonitor>);

impl Parts<'_> {
    /// Starts the tasks and adds the gRPC services that need local replicas.
    fn start_shard_role(
        &self,
        host: &Host,
        hub: &Arc<RosterHub>,
        files: &MediaBackup,
        routes: &mut RoutesBuilder,
        tasks: &mut JoinSet<()>,
    ) -> AdminPorts {
        let (config, shards, archive) = (self.config, &self.shards, &self.services.archive);
        tasks.spawn_boxed(hub.clone().run(self.own.clone(), shards.peers.clone()));
        tasks.spawn_boxed(shards.leaders.clone().run(host.clone(), self.on_leader_change()));
        tasks.spawn_boxed(edge_distance::run(shards.me, host.clone(), hub.roster()));
        tasks.spawn_boxed(local_clocks::run(
            shards.me,
            shards.local.clone(),
            shards.clocks.clone(),
        ));
        tasks.spawn_boxed(self.chats.clone().evict_idle(config.chat_cache_bytes as usize));
        tasks.spawn_boxed(stream_reaper::run(host.clone(), shards.clone(), self.media.clone()));
        tasks.spawn_boxed(Archiver::new(shards.me, host.clone(), archive.clone(), self.admission.clone()).run());
        if let Some(own) = config.own_member() {
            tasks.spawn_boxed(join::update_address(own, self.tls.clone(), host.clone()));
        }
        if let Some(location) = self.backup_location.clone() {
            tasks.spawn_boxed(run_state::check_backup_location(host.clone(), location));
        }
        let backup = BackupMonitor {
            status: rushroom_tasks::backup::start(config, self.backup_location.clone(), host, tasks),
            host: host.clone(),
            interval_ms: config.backup_interval_ms,
        };
        let voter_waits = VoterWaitMonitor::new(config, host.clone());
        tasks.spawn_boxed(voter_waits.clone().run());
        let admin = Arc::new(NodeAdmin {
            voter_waits,
            migration: self.migration.clone(),
            backup: backup.clone(),
            hub: hub.clone(),
            demo: config.demo_enabled,
            demo_control_dir: config.demo_control_dir.clone(),
            host: host.clone(),
            media: self.media.clone(),
            shards: shards.clone(),
            map: host.map(),
            roster: hub.roster(),
            peers: shards.peers.clone(),
            settings: self.settings.clone(),
            activity: self.activity.clone(),
            stores: self.start_handover(host, hub, files, tasks),
        });
        let services = PeerServices {
            hub: hub.clone(),
            chats: self.chats.clone(),
            admin: admin.clone(),
        };
        grpc_server::add_shard_services(routes, config, services);
        (admin.clone(), admin, Some(backup))
    }

    /// Starts the task that acts when this node is decommissioned, and returns the stores that it would hand over.
    fn start_handover(
        &self,
        host: &Host,
        hub: &Arc<RosterHub>,
        files: &MediaBackup,
        tasks: &mut JoinSet<()>,
    ) -> LocalStores {
        let stores = LocalStores {
            files: files.clone(),
            archive: self.services.archive.clone(),
        };
        let task = HandoverTask {
            host: host.clone(),
            shards: self.shards.clone(),
            roster: hub.roster(),
            stores: stores.clone(),
            outbox: self.services.outbox.clone(),
            uploads: self.services.item_media.clone(),
            media: self.media.clone(),
            settings: self.settings.clone(),
        };
        tasks.spawn_boxed(task.run());
        stores
    }

    fn start_stateless(&self, attachment: &Arc<Attachment>, tasks: &mut JoinSet<()>) -> AdminPorts {
        tasks.spawn_boxed(attachment.clone().run(self.shards.peers.clone()));
        let leaders = self.shards.leaders.clone();
        tasks.spawn_boxed(leaders.follow(attachment.leaders(), self.on_leader_change()));
        let admin = Arc::new(StatelessAdmin {
            demo: self.config.demo_enabled,
            forwarder: forwarder(attachment, &self.shards),
            media: self.media.clone(),
            settings: self.settings.clone(),
            activity: self.activity.clone(),
        });
        (admin.clone(), admin, None)
    }

    /// Starts the tasks and adds the gRPC services that need the edge.
    fn attach_edge(
        &self,
        edge: &Edge,
        membership: &Membership,
        stream_events: mpsc::Receiver<sfu::StreamEvent>,
        routes: &mut RoutesBuilder,
        tasks: &mut JoinSet<()>,
    ) {
        grpc_server::add_operator_services(routes, self.activity.clone(), edge);
        if let Membership::Shard(host, hub) = membership {
            tasks.spawn_boxed(self.migrator(host, hub, edge).run());
            tasks.spawn_boxed(edge.copy_audit_entries(membership.map()));
            grpc_server::add_commerce_service(routes, &self.shards, edge.clone());
        }
        if let Some(media) = self.media.clone() {
            let streams = StreamSync::new(media, self.shards.clone(), membership.map());
            let resume_edge = edge.clone();
            let video_edge = edge.clone();
            let checks = StreamChecks {
                may_resume: Arc::new(move |auction, age| resume_edge.may_resume_stream(auction, age)),
                requires_video: Arc::new(move |room| video_edge.requires_video(room)),
            };
            tasks.spawn_boxed(streams.clone().submit_events(stream_events, checks));
            tasks.spawn_boxed(streams.follow_origins());
        }
        tasks.spawn_boxed(self.activity.clone().run(edge.clone()));
        tasks.spawn_boxed(self.report_load(edge));
        tasks.spawn_boxed(run_state::report(membership.map()));
    }

    fn migrator(&self, host: &Host, hub: &Arc<RosterHub>, edge: &Edge) -> Migrator {
        let edge = edge.clone();
        Migrator {
            host: host.clone(),
            hub: hub.clone(),
            status: self.migration.clone(),
            migrate_data: Box::new(move || Box::pin(migrate_data(edge.clone()))),
        }
    }

    fn server_options(&self, consensus: Handle) -> ServerOptions {
        ServerOptions {
            node: self.shards.me,
            tls: self.tls.clone(),
            consensus,
            admission: self.admission.clone(),
        }
    }

    fn peer_media(&self, recordings: &RecordingAdapter) -> PeerMediaService {
        let local_streams = |media: Media| -> Arc<dyn SfuBackend> { Arc::new(StreamAdapter { media }) };
        PeerMediaService {
            streams: self.media.clone().map(local_streams),
            recordings: recordings.store.clone(),
        }
    }

    fn report_load(&self, edge: &Edge) -> impl Future<Output = ()> + Send + use<> {
        let (own, peers) = (self.own.clone(), self.shards.peers.clone());
        let edge = edge.clone();
        let socket_load: load_report::SocketLoad = Box::new(move || edge.socket_load());
        let socket_load = self.config.node_roles.edge.then_some(socket_load);
        load_report::run(own, peers, socket_load, self.media.clone())
    }

    /// The callback for a leader change: closes the chats that this node no longer leads, and notifies clock subscribers.
    fn on_leader_change(&self) -> impl Fn(&[ShardId]) + Send + use<> {
        let (chats, clocks) = (self.chats.clone(), self.shards.clocks.clone());
        move |shards| {
            chats.close_unled();
            clocks.notify(shards);
        }
    }

    fn ports(&self, membership: &Membership, recordings: RecordingAdapter, admin: Arc<dyn Admin>) -> Ports {
        let (me, map, roster) = (self.shards.me, membership.map(), membership.roster());
        let (peers, reserve_percent) = (self.shards.peers.clone(), self.config.media_webrtc_reserve_percent);
        let sessions = SessionRouter::new(
            me,
            self.media.clone(),
            peers,
            map.clone(),
            roster.clone(),
            reserve_percent,
            self.config.node_dir.join("hls"),
        );
        let shards = Arc::new(self.shards.clone());
        Ports {
            admission: self.admission.clone(),
            redis: self.services.redis.clone(),
            archive: Some(self.services.archive.clone()),
            journal: self.services.outbox.clone(),
            media_store: self.services.item_media.clone(),
            payments: self.services.payments.port(),
            webhooks: webhooks(self.config),
            auctions: shards.clone(),
            accounts: shards.clone(),
            orders: shards.clone(),
            records: shards.clone(),
            media_jobs: shards.clone(),
            clocks: shards,
            map: Arc::new(MapAdapter { me, map, roster }),
            chats: Arc::new(self.chats.clone()),
            streams: Arc::new(sessions),
            recordings: Arc::new(recordings),
            web_app: self.web_app,
            admin,
        }
    }
}

async fn migrate_data(edge: Edge) -> Option<String> {
    match edge.advance_migration().await {
        Ok(progress) if progress.is_complete() => None,
        Ok(progress) => Some(format!(
            "{}; {} of {} shards are done",
            progress.step, progress.migrated_shards, progress.shards
        )),
        Err(error) => Some(format!("that needs a leader for every shard ({error})")),
    }
}

fn start_admission(host: Option<Host>, tasks: &mut JoinSet<()>) -> Controller {
    // The sampler sets the slots within milliseconds, before anything is served.
    let admission = Controller::new(1);
    let consensus_lag = move || host.as_ref().map_or(Duration::ZERO, Host::scheduler_lag);
    tasks.spawn_boxed(admission.clone().run(Box::new(consensus_lag)));
    admission
}

fn shard_adapter(config: &Config, membership: &Membership, dial: Connector) -> ShardAdapter {
    let (me, roles, limits) = (NodeId(config.node_id), config.node_roles, grpc_limits(config));
    let local: Arc<dyn ShardBackend> = match membership.host() {
        Some(host) => Arc::new(HostBackend::new(host.clone())),
        None => Arc::new(NoReplicas),
    };
    // Of the media plane, only the recorder reads shard clocks.
    let ping_interval = if roles.shard || roles.edge || config.media_record {
        PING_INTERVAL
    } else {
        LIVENESS_PING_INTERVAL
    };
    let directory = PeerDirectory {
        map: membership.map(),
        roster: membership.roster(),
    };
    let clocks = Arc::new(ClockEstimates::new(EstimateOptions {
        stale_after: limits.clock_stale_after,
        adapt_staleness: !config.is_set("clock.max_lead_ms"),
        credit_window_ms: config.proposer_queue_ms,
    }));
    let hybrid_clock = membership.host().map(Host::hybrid_clock).unwrap_or_default();
    ShardAdapter {
        me,
        local,
        peers: PeerPool::start(me, limits, dial, clocks.clone(), hybrid_clock, ping_interval, directory),
        clocks,
        leaders: LeaderCache::default(),
    }
}

fn forwarder(attachment: &Arc<Attachment>, shards: &ShardAdapter) -> Forwarder {
    Forwarder {
        attachment: attachment.clone(),
        shards: shards.clone(),
    }
}

fn chat_adapter(
    config: &Config,
    shards: &ShardAdapter,
    services: &OptionalServices,
    membership: &Membership,
) -> ChatAdapter {
    let shards = shards.clone();
    ChatAdapter {
        me: shards.me,
        registry: ChatRegistry::new(ChatLimits::default(), services.redis.clone()),
        archive: services.archive.clone(),
        outbox: services.outbox.clone(),
        banned_words: banned_words(config),
        local: shards.local,
        leaders: shards.leaders,
        map: membership.map(),
        peers: shards.peers,
    }
}

/// Starts the media plane and its tasks, if this node has the `sfu` role.
async fn start_media(
    config: &Config,
    tls: Option<Tls>,
    membership: &Membership,
    shards: &ShardAdapter,
    recordings: &RecordingAdapter,
    tasks: &mut JoinSet<()>,
) -> Result<(Option<Media>, mpsc::Receiver<sfu::StreamEvent>)> {
    let (events, stream_events) = mpsc::channel(STREAM_EVENTS_MAX);
    if !config.node_roles.sfu {
        return Ok((None, stream_events));
    }
    let (relay_peers_tx, relay_peers) = watch::channel(Vec::new());
    let map = membership.map();
    let mut options = media_options(config, recordings.recorder_options(config, shards, &map)).await?;
    options.hls.aac = Box::pin(aac::detect(&scratch_dir(config)?)).await;
    let control =
        sfu::TonicControl::with_dialer(move |node, endpoint| tls::channel(tls.as_ref(), Some(node), endpoint));
    let media = Media::start(options, relay_peers, events, Arc::new(control)).await;
    let media = media.context("starting the media plane")?;
    tasks.spawn_boxed(relay_peers::run(
        membership.roster(),
        shards.peers.clone(),
        relay_peers_tx,
    ));
    if let Some(store) = recordings.store.clone().filter(|_| config.media_record) {
        tasks.spawn_boxed(recording_retention::run(
            store,
            config.node_dir.clone(),
            config.media_record_days,
            shards.clone(),
            map,
        ));
    }
    Ok((Some(media), stream_events))
}
