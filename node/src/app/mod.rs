//! The lifecycle of a node: builds its components from the configuration, serves, and shuts down gracefully.
//!
//! ```text
//!   start: bind ports -> Host (disk, shards) -> Media -> gRPC (raft, shards, chat, relay, cluster) -> Edge (HTTP)
//!   stop:  Edge closes WebSockets (4503) -> Host transfers leaderships -> media clients move -> Media -> gRPC
//! ```
//!
//! Ports are bound first, so that a port conflict fails before anything has started. The edge starts last and stops
//! first, so that clients only reach a fully working node. Shutdown takes at most `node.drain_ms`.

mod departed;
mod http;
mod listen;
mod options;
pub(crate) mod permissions;

use self::departed::DepartedNodes;
use self::http::HttpListeners;
use self::listen::{listen, raise_open_file_limit};
use self::options::{banned_words, edge_options, grpc_limits, host_options, media_options, payments};
use crate::adapters::{
    ChatAdapter, HostBackend, LeaderCache, MapAdapter, RecordingAdapter, SessionRouter, ShardAdapter, StreamAdapter,
};
use crate::admin::{AdminService, NodeAdmin};
use crate::config::{Config, secrets};
use crate::grpc::{
    ChatsService, ClockEstimates, ClusterService, GrpcLimits, Metered, PeerMediaService, PeerPool, ShardBackend,
    ShardsService,
};
use crate::metrics;
use crate::observability::exit_status::{ExitMarker, exit_error};
use crate::observability::health;
use crate::roster::{self, LocalMember};
use crate::storage::location;
use crate::tasks::archiver::{Archiver, archive_audit_log};
use crate::tasks::readiness::Readiness;
use crate::tasks::settings_monitor::SettingsMonitor;
use crate::tasks::stream_sync::StreamSync;
use crate::tasks::{join, load_report, local_clocks, recording_retention, relay_peers, stream_reaper};
use crate::tls::{self, AuthzLayer, Incoming, Tls};
use anyhow::{Context as _, Result};
use archive::{Archive, Outbox};
use placement::{ClusterMap, NodeId};
use proto::cluster::v1::admin_server::AdminServer;
use proto::cluster::v1::cluster_server::ClusterServer;
use proto::shard::v1::chats_server::ChatsServer;
use proto::shard::v1::peer_media_server::PeerMediaServer;
use proto::shard::v1::shards_server::ShardsServer;
use raft_store::{Connector, Host, OpenError};
use router::chat::{ChatLimits, ChatRegistry};
use router::{Edge, Ports, RedisState};
use sfu::Media;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::net::TcpListener;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::JoinSet;
use tower::layer::util::{Identity as NoLayer, Stack};

/// Capacity of the stream event channel. When it is full, the media plane waits.
const STREAM_EVENTS_MAX: usize = 256;
/// How long a draining node keeps serving viewers, so that they can connect to another node first.
const VIEWER_GRACE: Duration = Duration::from_secs(1);
/// The same for publishers. It is longer because cutting one off takes the stream down for all viewers and may pause
/// the auction. More would not help: three seconds after its last heartbeat, the other nodes reap this node's streams.
const PUBLISHER_GRACE: Duration = Duration::from_secs(3);
/// The part of `node.drain_ms` that waiting for publishers leaves for the media shutdown, which finishes the recordings.
const MEDIA_SHUTDOWN_RESERVE: Duration = Duration::from_secs(1);
/// HTTP/2 stream window of the gRPC server.
const STREAM_WINDOW_BYTES: u32 = 1 << 20;

/// The gRPC server behind its authorization layer.
type GrpcRouter = tonic::transport::server::Router<Stack<AuthzLayer, NoLayer>>;

/// The components of a running node.
struct RunningNode {
    host: Host,
    media: Media,
    edge: Edge,
    settings: Arc<SettingsMonitor>,
    grpc_stop: oneshot::Sender<()>,
    /// Background tasks, aborted when the node is dropped.
    tasks: JoinSet<()>,
}

/// Runs a node until SIGTERM, SIGINT or a fatal error. Watches `file` for new secrets, and reloads them with `read`.
pub(crate) async fn run(
    config: Config,
    file: Option<PathBuf>,
    read: impl Fn() -> Result<Config> + Send + Sync + 'static,
) -> Result<()> {
    let mut stop = ShutdownSignal::listen()?;
    for warning in config.warnings() {
        tracing::warn!("{warning}");
    }
    permissions::set_node_umask(&config);
    raise_open_file_limit();
    let recorder = metrics::install(config.node_id)?;
    crate::limits::report(&config);
    let http = HttpListeners::bind(&config)?;
    let grpc = listen("grpc.listen", config.grpc_listen, config.listen_backlog)?;
    let pid = std::process::id();
    tracing::info!(node = config.node_id, pid, http = %http.public.local_addr()?, grpc = %grpc.local_addr()?, "starting");

    let mut node = build(&config, grpc).await?;
    // Only now, because `build` has locked the data directory.
    let (exit_marker, last_exit) = ExitMarker::begin(&config.node_dir);
    metrics::last_exit(last_exit);
    permissions::restrict_data_directory(&config);
    let (edge, settings) = (node.edge.clone(), node.settings.clone());
    settings.set_secrets(&secrets::load(&config)?);
    node.tasks.spawn(settings.clone().run(node.host.clone()));
    let replace_secrets = move |secrets: &[router::Secret]| {
        edge.replace_secrets(secrets);
        settings.set_secrets(secrets);
    };
    node.tasks
        .spawn(secrets::watch_for_changes(replace_secrets, config.clone(), file, read));
    let upkeep = recorder.clone();
    node.tasks.spawn(async move {
        // Histograms keep raw samples until they are rendered. Upkeep bounds their memory when nothing scrapes them.
        let mut every = tokio::time::interval(Duration::from_secs(5));
        loop {
            every.tick().await;
            upkeep.run_upkeep();
        }
    });
    let readiness = Readiness::new(node.host.clone(), node.edge.clone(), node.settings.clone());
    node.tasks.spawn(readiness.clone().sample());
    let state = Arc::new(move || readiness.state());
    let host = node.host.clone();
    let measure = Arc::new(move || host.update_gauges());
    let health = health::routes(state, measure, recorder);
    let serving = http.serve(node.edge.clone(), health, &mut node.tasks);
    tracing::info!(node = config.node_id, "serving");

    let failed = tokio::select! {
        () = stop.received() => None,
        why = node.host.failed() => Some(why),
    };
    let limit = Duration::from_millis(config.node_drain_ms);
    let host = node.host.clone();
    let drained = tokio::time::timeout(limit, drain(node, limit)).await;
    tracing::info!(in_time = drained.is_ok(), "stopped");
    serving.abort();
    exit_marker.end(failed.as_deref());
    failed.map_or(Ok(()), |why| Err(exit_error(&why, host.disk_failed())))
}

/// Optional services: the node keeps running auctions while they are unavailable.
struct OptionalServices {
    /// Ephemeral state that nodes share through Redis.
    redis: RedisState,
    /// The archive for search and history.
    archive: Archive,
    /// The outbox for chat and audit records on their way to the archive.
    outbox: Outbox,
    /// The store for item media.
    item_media: goods::MediaStore,
}

impl OptionalServices {
    fn open(config: &Config) -> Result<OptionalServices> {
        let redis = match config.redis_url.as_str() {
            "" => RedisState::default(),
            url => RedisState::open(url).map_err(|why| anyhow::anyhow!("redis.url: {why}"))?,
        };
        let archive = match config.archive_url.as_str() {
            "" => Archive::embedded_with_cache(&config.node_dir.join("archive"), config.archive_cache_bytes as usize),
            url => Archive::cql_with_cache(url, config.archive_cql_cache_bytes as usize),
        };
        let dir = std::path::absolute(&config.node_dir).context("node.dir")?;
        let own = dir.join("items");
        let item_media = match config.items_store.as_str() {
            "" => location::open_item_media(&format!("file://{}", own.display()), false, config.items_free_bytes),
            url => location::open_item_media(url, true, config.items_free_bytes),
        };
        let archive = archive.context("opening the archive (archive.url)")?;
        let notes = config.node_dir.join("notes");
        let outbox = Outbox::start(archive.clone(), &notes, config.archive_backlog as usize);
        Ok(OptionalServices {
            item_media: item_media
                .context("opening items.store")?
                .with_scratch_dir(&dir.join("workshop"))
                .context("node.dir")?,
            redis,
            outbox: outbox.with_context(|| notes.display().to_string())?,
            archive,
        })
    }
}

/// Graceful shutdown. The caller cancels it after `limit`.
async fn drain(node: RunningNode, limit: Duration) {
    let began = Instant::now();
    let log_step = |step: &str| tracing::info!(drain_ms = began.elapsed().as_millis() as u64, "drain: {step}");
    tracing::info!("draining");
    node.media.begin_drain();
    node.edge.shutdown().await;
    log_step("WebSockets closed");
    node.host.shutdown().await;
    log_step("shard replicas stopped");
    let available = limit.saturating_sub(began.elapsed() + MEDIA_SHUTDOWN_RESERVE);
    tokio::join!(
        node.media.wait_until_empty(VIEWER_GRACE),
        node.media.wait_for_publishers(PUBLISHER_GRACE.min(available)),
    );
    log_step("closing the remaining media sessions");
    node.media.shutdown().await;
    let _ = node.grpc_stop.send(());
}

/// The callback for a leader change: closes the chats that this node no longer leads, and notifies clock subscribers.
fn on_leader_change(chats: ChatAdapter, clocks: Arc<ClockEstimates>) -> impl Fn(&[placement::ShardId]) + Send {
    move |shards| {
        chats.close_unled();
        clocks.notify(shards);
    }
}

/// Builds and wires all components, and starts all of them except the edge's listener.
async fn build(config: &Config, grpc: TcpListener) -> Result<RunningNode> {
    let (me, limits) = (NodeId(config.node_id), grpc_limits(config));
    let tls = open_tls(config)?;
    let (host, dial) = open_host(config, tls.as_ref()).await?;
    let map = host.map();
    let own = LocalMember::new(config.roster_entry());
    let (roster_tx, roster) = watch::channel(Arc::default());
    let local: Arc<dyn ShardBackend> = Arc::new(HostBackend::new(host.clone()));
    let clocks = Arc::new(ClockEstimates::new(limits.clock_stale_after));
    let peers = PeerPool::start(me, limits, dial, clocks.clone(), map.clone());
    let shards = ShardAdapter {
        me,
        local: local.clone(),
        peers: peers.clone(),
        clocks: clocks.clone(),
        leaders: LeaderCache::default(),
    };

    let (events, stream_events) = mpsc::channel(STREAM_EVENTS_MAX);
    let (relay_peers_tx, relay_peers) = watch::channel(Vec::new());
    let recordings = RecordingAdapter::open(config, peers.clone())?;
    let record = recordings.recorder_options(config, &shards, &map);
    let media = open_media(media_options(config, record), relay_peers, events, tls.clone()).await?;
    let streams = StreamSync::new(media.clone(), shards.clone(), map.clone());
    let services = OptionalServices::open(config)?;
    let chats = chats(config, &shards, &services, map.clone());
    let admin = node_admin(config, &host, &media, &shards);
    let settings = admin.settings.clone();

    let mut tasks = JoinSet::new();
    tasks.spawn(roster::run(own.clone(), map.clone(), roster_tx));
    let changed = on_leader_change(chats.clone(), clocks.clone());
    tasks.spawn(shards.leaders.clone().run(host.clone(), changed));
    tasks.spawn(local_clocks::run(me, local.clone(), clocks));
    tasks.spawn(relay_peers::run(roster.clone(), peers, relay_peers_tx));
    tasks.spawn(streams.clone().submit_events(stream_events));
    tasks.spawn(streams.follow_origins());
    tasks.spawn(chats.clone().evict_idle(config.chat_cache_bytes as usize));
    tasks.spawn(stream_reaper::run(host.clone(), shards.clone(), Some(media.clone())));
    tasks.spawn(Archiver::new(me, host.clone(), services.archive.clone()).run());
    tasks.spawn(archive_audit_log(map.clone(), services.outbox.clone()));

    let (sessions, peer_media) = media_routing(&media, &recordings, &shards, roster.clone());
    let server = grpc_server(&host, &media, local, &chats, admin.clone(), limits, me).add_service(peer_media);
    spawn_maintenance(config, tls.clone(), &recordings, &shards, &map, &mut tasks);
    let grpc_stop = serve_grpc(server, Incoming::new(grpc, tls));
    let shards = Arc::new(shards);
    let ports = Ports {
        redis: services.redis,
        archive: Some(services.archive),
        journal: services.outbox,
        media_store: Some(services.item_media),
        payments: payments(config),
        auctions: shards.clone(),
        accounts: shards.clone(),
        orders: shards.clone(),
        media_jobs: shards.clone(),
        clocks: shards,
        map: Arc::new(MapAdapter { me, map, roster }),
        chats: Arc::new(chats),
        streams: Arc::new(sessions),
        recordings: Arc::new(recordings),
        admin,
    };
    let edge = Edge::new(edge_options(config)?, ports);
    tasks.spawn(load_report::run(own, Some(edge.clone()), Some(media.clone())));
    Ok(RunningNode {
        host,
        media,
        edge,
        settings,
        grpc_stop,
        tasks,
    })
}

/// The edge's access to the media sessions of all nodes, and the service that gives peers access to this node's media.
fn media_routing(
    media: &Media,
    recordings: &RecordingAdapter,
    shards: &ShardAdapter,
    roster: watch::Receiver<Arc<placement::roster::Roster>>,
) -> (SessionRouter, PeerMediaServer<PeerMediaService>) {
    let service = PeerMediaService {
        streams: Some(Arc::new(StreamAdapter { media: media.clone() })),
        recordings: recordings.store.clone(),
    };
    let sessions = SessionRouter::new(shards.me, Some(media.clone()), shards.peers.clone(), roster);
    (sessions, PeerMediaServer::new(service))
}

fn node_admin(config: &Config, host: &Host, media: &Media, shards: &ShardAdapter) -> Arc<NodeAdmin> {
    Arc::new(NodeAdmin {
        demo: config.demo_enabled,
        host: host.clone(),
        media: media.clone(),
        shards: shards.clone(),
        map: host.map(),
        peers: shards.peers.clone(),
        settings: SettingsMonitor::new(config, host, shards.peers.clone()),
    })
}

fn chats(
    config: &Config,
    shards: &ShardAdapter,
    services: &OptionalServices,
    map: watch::Receiver<Arc<ClusterMap>>,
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
        map,
        peers: shards.peers,
    }
}

/// Spawns the maintenance tasks: address update, certificate reload and recording sweep.
fn spawn_maintenance(
    config: &Config,
    tls: Option<Tls>,
    recordings: &RecordingAdapter,
    shards: &ShardAdapter,
    map: &watch::Receiver<Arc<ClusterMap>>,
    tasks: &mut JoinSet<()>,
) {
    if let Some(own) = config.own_member() {
        tasks.spawn(join::update_address(own, tls.clone(), map.clone()));
    }
    let reload_interval = Duration::from_millis(config.tls_reload_interval_ms);
    tls.map(|tls| tasks.spawn(tls.watch_files(reload_interval)));
    if let Some(store) = recordings.store.clone().filter(|_| config.media_record) {
        let days = config.media_record_days;
        tasks.spawn(recording_retention::run(store, days, shards.clone(), map.clone()));
    }
}

/// Joins the cluster if necessary, and opens the local replicas. Also returns the connector for reaching peers.
async fn open_host(config: &Config, tls: Option<&Tls>) -> Result<(Host, Connector)> {
    let departed = DepartedNodes::default();
    let dial = departed.dial(tls.cloned());
    let joined = join::ensure_joined(config, tls).await?;
    let host = Host::open(host_options(config, joined, dial.clone())).await;
    let host = host.map_err(|error| with_remedy(error, config));
    let host = host.context("opening node.dir")?;
    departed.follow(host.map());
    Ok((host, dial))
}

/// Adds the remedy to an error that means that the node's own Raft data is unusable.
fn with_remedy(error: OpenError, config: &Config) -> anyhow::Error {
    let remedy = match error {
        OpenError::Corrupt(_) | OpenError::Raft(_) if has_peers(config) => {
            "To rebuild this node from the other replicas, run `rushroom node reset` with its config and start it again"
        }
        OpenError::Corrupt(_) => "The config names no other node to rebuild this one from: restore a backup",
        _ => return error.into(),
    };
    anyhow::anyhow!("{error}. {remedy}")
}

/// Whether the config names another node, from which this one could be rebuilt.
pub(crate) fn has_peers(config: &Config) -> bool {
    !config.cluster_join.is_empty() || config.initial_members().len() > 1
}

async fn open_media(
    options: sfu::Options,
    peers: watch::Receiver<Vec<sfu::Peer>>,
    events: mpsc::Sender<sfu::StreamEvent>,
    tls: Option<Tls>,
) -> Result<Media> {
    let started = Media::start(options, peers, events, Arc::new(relay_control(tls))).await;
    started.context("starting the media plane")
}

/// Serves gRPC until the sender is used or dropped.
fn serve_grpc(server: GrpcRouter, incoming: Incoming) -> oneshot::Sender<()> {
    let (stop, stopped) = oneshot::channel::<()>();
    tokio::spawn(async move {
        let stopped = async { stopped.await.unwrap_or_default() };
        if let Err(error) = server.serve_with_incoming_shutdown(incoming, stopped).await {
            tracing::error!(%error, "the gRPC server failed");
        }
    });
    stop
}

fn grpc_server(
    host: &Host,
    media: &Media,
    local: Arc<dyn ShardBackend>,
    chats: &ChatAdapter,
    admin: Arc<NodeAdmin>,
    limits: GrpcLimits,
    me: NodeId,
) -> GrpcRouter {
    let max = limits.message_max;
    let shards = ShardsService::new(local, limits).with_chats(Arc::new(chats.clone()));
    let shards = ShardsServer::new(shards).max_decoding_message_size(max);
    let chats = ChatsServer::new(ChatsService(Arc::new(chats.clone()))).max_decoding_message_size(max);
    let operators = AdminServer::new(AdminService(admin.clone()));
    let cluster = ClusterServer::new(ClusterService { me, node: admin });
    tonic::transport::Server::builder()
        .layer(AuthzLayer)
        .initial_connection_window_size(STREAM_WINDOW_BYTES * 4)
        .initial_stream_window_size(STREAM_WINDOW_BYTES)
        // Only frees the resources of vanished clients. Clients detect a dead connection with their own keepalive.
        .http2_keepalive_interval(Some(Duration::from_secs(10)))
        .http2_keepalive_timeout(Some(Duration::from_secs(5)))
        .add_service(host.raft_service())
        .add_service(host.moves_service())
        .add_service(Metered::new(shards))
        .add_service(Metered::new(chats))
        .add_service(cluster)
        .add_service(operators)
        .add_service(media.relay_service())
}

/// Loads the node's certificates if TLS is configured. Invalid files abort startup.
fn open_tls(config: &Config) -> Result<Option<Tls>> {
    if config.tls_cert.is_empty() {
        return Ok(None);
    }
    let [ca, cert, key] = [&config.tls_ca, &config.tls_cert, &config.tls_key].map(PathBuf::from);
    Ok(Some(
        Tls::open(ca, cert, key, Some(config.node_id)).context("reading tls.*")?,
    ))
}

fn relay_control(tls: Option<Tls>) -> sfu::TonicControl {
    sfu::TonicControl::with_dialer(move |node, endpoint| tls::channel(tls.as_ref(), Some(node), endpoint))
}

/// Listens for SIGTERM and SIGINT. It is created before the first port is bound.
struct ShutdownSignal {
    term: Signal,
    int: Signal,
}

impl ShutdownSignal {
    fn listen() -> Result<ShutdownSignal> {
        Ok(ShutdownSignal {
            term: signal(SignalKind::terminate())?,
            int: signal(SignalKind::interrupt())?,
        })
    }

    async fn received(&mut self) {
        tokio::select! { _ = self.term.recv() => {}, _ = self.int.recv() => {} }
    }
}
