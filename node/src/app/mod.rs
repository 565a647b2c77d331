//! The lifecycle of a node: builds its components from the configuration, serves, and shuts down gracefully.
//!
//! ```text
//!   start: bind ports -> Host (disk, shards) -> Media -> gRPC (raft, shards, chat, relay, cluster) -> Edge (HTTP)
//!   stop:  Edge closes WebSockets (4503) -> Host transfers leaderships -> media clients move -> Media -> gRPC
//! ```
//!
//! Ports are bound first, so that a port conflict fails before anything has started. The edge starts last and stops
//! first, so that clients only reach a fully working node. Shutdown takes at most `node.drain_ms`.

pub(crate) mod departed;
pub(crate) mod listen;
pub(crate) mod permissions;

use crate::adapters::{
    self, Archiver, ChatAdapter, HostBackend, LeaderCache, MapAdapter, NodeAdmin, RecordingAdapter, ShardAdapter,
    StreamAdapter,
};
use crate::admin::AdminService;
use crate::app::departed::DepartedNodes;
use crate::app::listen::{listen, raise_open_file_limit};
use crate::config::{Config, PaymentsProvider, parse_operators, split_list};
use crate::grpc::{ChatsService, ClockEstimates, ClusterService, GrpcLimits, PeerPool, ShardBackend, ShardsService};
use crate::observability::exit_status::ExitMarker;
use crate::tasks::readiness::Readiness;
use crate::tasks::settings_monitor::SettingsMonitor;
use crate::tls::{self, AuthzLayer, Incoming, Tls};
use crate::{config::secrets, metrics, observability::health, storage::location};
use anyhow::{Context as _, Result};
use archive::{Archive, Outbox};
use placement::{ClusterMap, NodeId};
use proto::cluster::v1::admin_server::AdminServer;
use proto::cluster::v1::cluster_server::ClusterServer;
use proto::shard::v1::chats_server::ChatsServer;
use proto::shard::v1::shards_server::ShardsServer;
use raft_store::{Connector, Host};
use router::chat::{ChatLimits, ChatRegistry};
use router::payments::Payments;
use router::{Edge, LoginProtocol, Ports, ProviderOptions, RedisState, SecretString};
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
/// The same for publishers. It is longer because cutting one off takes the stream down for all viewers and may pause the auction.
/// More would not help: three seconds after its last heartbeat, the other nodes declare this node's streams down (`crate::tasks::stream_reaper`).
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
    let http = listen("http.listen", config.http_listen, config.listen_backlog)?;
    let grpc = listen("grpc.listen", config.grpc_listen, config.listen_backlog)?;
    let pid = std::process::id();
    tracing::info!(node = config.node_id, pid, http = %http.local_addr()?, grpc = %grpc.local_addr()?, "starting");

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
    let serving = tokio::spawn({
        let (edge, extra) = (node.edge.clone(), health::routes(state, measure, recorder));
        async move { edge.serve(http, extra).await }
    });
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
    failed.map_or(Ok(()), |why| {
        Err(crate::observability::exit_status::exit_error(&why, host.disk_failed()))
    })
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
fn on_leader_change(chats: ChatAdapter, clocks: Arc<ClockEstimates>) -> impl Fn() + Send {
    move || {
        chats.close_unled();
        clocks.notify_leader_change();
    }
}

/// Builds and wires all components, and starts all of them except the edge's listener.
async fn build(config: &Config, grpc: TcpListener) -> Result<RunningNode> {
    let (me, limits) = (NodeId(config.node_id), limits(config));
    let tls = open_tls(config)?;
    let departed = DepartedNodes::default();
    let dial = departed.dial(tls.clone());
    let host = open_host(config, tls.as_ref(), dial.clone()).await?;
    let map = host.map();
    departed.follow(map.clone());
    let local: Arc<dyn ShardBackend> = Arc::new(HostBackend(host.clone()));
    let clocks = Arc::new(ClockEstimates::new(limits.clock_stale_after));
    let peers = PeerPool::start(me, limits, dial, clocks.clone(), map.clone());
    let roles = LeaderCache::default();
    let shards = ShardAdapter {
        me,
        local: local.clone(),
        peers: peers.clone(),
        clocks: clocks.clone(),
        leaders: roles.clone(),
    };

    let (events, stream_events) = mpsc::channel(STREAM_EVENTS_MAX);
    let (relay_peers_tx, relay_peers) = watch::channel(Vec::new());
    let recordings = RecordingAdapter::open(config)?;
    let record = recordings.recorder_options(config, &shards, &map);
    let media = open_media(media_options(config, record), relay_peers, events, tls.clone()).await?;
    let streams = StreamAdapter::new(media.clone(), shards.clone(), map.clone());
    let services = OptionalServices::open(config)?;
    let chats = chats(config, &shards, &services, map.clone());
    let admin = admin_port(config, &host, &media, &shards);
    let settings = admin.settings.clone();

    let mut tasks = JoinSet::new();
    tasks.spawn(roles.run(host.clone(), on_leader_change(chats.clone(), clocks.clone())));
    tasks.spawn(adapters::sample_local_clocks(me, local.clone(), clocks));
    tasks.spawn(adapters::sync_relay_peers(map.clone(), peers, relay_peers_tx));
    tasks.spawn(streams.clone().submit_events(stream_events));
    tasks.spawn(streams.clone().follow_origins());
    tasks.spawn(chats.clone().evict_idle(config.chat_cache_bytes as usize));
    tasks.spawn(adapters::run_stream_reaper(host.clone(), streams.clone()));
    tasks.spawn(Archiver::new(me, host.clone(), services.archive.clone()).run());
    tasks.spawn(adapters::archive_audit_log(map.clone(), services.outbox.clone()));

    let server = grpc_server(&host, &media, local, &chats, admin.clone(), limits, me);
    spawn_maintenance(config, tls.clone(), &recordings, &shards, &map, &mut tasks);
    let grpc_stop = serve_grpc(server, Incoming::new(grpc, tls));
    let ports = Ports {
        redis: services.redis,
        archive: Some(services.archive),
        journal: services.outbox,
        media_store: Some(services.item_media),
        payments: payments(config),
        shards: Arc::new(shards),
        map: Arc::new(MapAdapter { me, map }),
        chats: Arc::new(chats),
        streams: Arc::new(streams),
        recordings: Arc::new(recordings),
        admin,
    };
    Ok(RunningNode {
        host,
        media,
        edge: Edge::new(edge_options(config)?, ports),
        settings,
        grpc_stop,
        tasks,
    })
}

fn admin_port(config: &Config, host: &Host, media: &Media, shards: &ShardAdapter) -> Arc<NodeAdmin> {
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

/// The normalized words that are banned in all chats.
fn banned_words(config: &Config) -> Arc<[String]> {
    config
        .chat_banned_words
        .split(',')
        .filter_map(router::chat::word_filter::normalize_word)
        .collect()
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

fn payments(config: &Config) -> Arc<dyn Payments> {
    match config.payments_provider {
        PaymentsProvider::Direct => Arc::new(router::payments::Direct),
        PaymentsProvider::Fake => Arc::new(router::payments::Fake),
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
        tasks.spawn(crate::tasks::join::update_address(own, tls.clone(), map.clone()));
    }
    let reload_interval = Duration::from_millis(config.tls_reload_interval_ms);
    tls.map(|tls| tasks.spawn(tls.watch_files(reload_interval)));
    let recordings = recordings.upkeep(config, shards, map);
    recordings.map(|upkeep| tasks.spawn(upkeep));
}

async fn open_host(config: &Config, tls: Option<&Tls>, dial: Connector) -> Result<Host> {
    let joined = crate::tasks::join::ensure_joined(config, tls).await?;
    let host = Host::open(host_options(config, joined, dial)).await;
    let host = host.map_err(|error| crate::cli::reset::with_remedy(error, config));
    host.context("opening node.dir")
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
    let shards = ShardsServer::new(ShardsService::new(local, limits)).max_decoding_message_size(max);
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
        .add_service(shards)
        .add_service(chats)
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

fn limits(config: &Config) -> GrpcLimits {
    GrpcLimits {
        deadline: Duration::from_millis(config.grpc_deadline_ms),
        message_max: config.grpc_message_max as usize,
        in_flight: config.grpc_in_flight as usize,
        clock_stale_after: Duration::from_millis(config.clock_max_lead_ms),
    }
}

fn host_options(config: &Config, joined: Option<placement::ReplicaId>, dial: Connector) -> raft_store::Options {
    let mut options = raft_store::Options {
        node: NodeId(config.node_id),
        dir: config.node_dir.join("raft"),
        shards: config.cluster_shards,
        initial_members: if joined.is_some() {
            Vec::new()
        } else {
            config.initial_members()
        },
        joined_replica: joined,
        connector: dial,
        ..raft_store::Options::default()
    };
    options.moves.dead_after_ms = config.cluster_dead_after_ms;
    options.moves.quiet_wait_ms = config.cluster_quiet_wait_ms;
    options.wal.segment_bytes = config.log_segment_bytes;
    options.wal.low_water_bytes = config.log_low_water_bytes;
    options.disk_stall.after = Duration::from_millis(config.log_stall_ms);
    options.raft.heartbeat = Duration::from_millis(config.raft_heartbeat_ms);
    options.raft.election_min = Duration::from_millis(config.raft_election_min_ms);
    options.raft.election_max = Duration::from_millis(config.raft_election_max_ms);
    options.raft.snapshot_bytes_per_s = config.raft_snapshot_bytes_per_s;
    options.raft.snapshot_chunk_bytes = config.raft_snapshot_chunk_bytes as usize;
    options.raft.snapshot_bytes = config.raft_snapshot_after_bytes;
    options.raft.snapshot_age = Duration::from_secs(config.raft_snapshot_after_s);
    options.raft.cold_after = Duration::from_millis(config.raft_cold_after_ms);
    options.raft.cold_cache_bytes = config.raft_cold_cache_bytes;
    options.raft.log_memory_bytes = config.raft_log_memory_bytes;
    options.raft.quiesce_after = Duration::from_millis(config.raft_quiesce_after_ms);
    options.clock.max_lead_ms = config.clock_max_lead_ms;
    options.clock.max_step_ms = config.clock_step_ms;
    options.clock.grace_ms = config.clock_grace_ms;
    options.clock.tick_ms = config.clock_tick_ms;
    options.queue.queue_ms = config.proposer_queue_ms;
    options.queue.max_in_flight = config.proposer_max_in_flight as usize;
    options.queue.max_batch = config.proposer_max_batch as usize;
    options.queue.pipeline_depth = config.proposer_pipeline_depth as usize;
    options
}

/// The number of SFU workers, which send to viewers. The default leaves half the cores for media ingest (handshakes,
/// kernel receive, publishers, trunks) and for bids, whose clock must not wait behind video.
fn media_send_threads(wanted: u32, cores: usize) -> usize {
    match wanted {
        0 => (cores / 2).clamp(1, 64),
        wanted => wanted as usize,
    }
}

fn cores() -> usize {
    std::thread::available_parallelism().map_or(1, std::num::NonZero::get)
}

fn media_options(config: &Config, record: Option<sfu::record::RecordingOptions>) -> sfu::Options {
    sfu::Options {
        node: config.node_id,
        region: config.node_region.clone(),
        ip: config.media_ip,
        secondary_ip: config.media_secondary_ip,
        announce: config.media_announce,
        udp_port: config.media_udp_port,
        tcp_port: config.media_tcp.then_some(config.media_tcp_port),
        publisher_port: config.media_publisher_port,
        trunk_port: config.media_trunk_port,
        send_threads: media_send_threads(config.media_send_threads, cores()),
        record,
        ..sfu::Options::default()
    }
}

fn edge_options(config: &Config) -> Result<router::Options> {
    let mut secrets = secrets::load(config)?;
    Ok(router::Options {
        region: config.node_region.clone(),
        demo: config.demo_enabled,
        admin: config.demo_enabled || config.admin_http,
        token_secret: secrets.remove(0),
        previous_token_secrets: secrets,
        proxies: config.http_proxies.clone(),
        origins: split_list(&config.http_origins).map(Into::into).collect(),
        media_cdn_url: config.items_url.clone(),
        signed_url_hours: config.items_signed_url_hours,
        providers: providers(config),
        public_url: config.auth_url.clone(),
        guest_sellers: config.auth_guest_sellers,
        operators: parse_operators(&config.auth_operators).unwrap_or_default(),
        push_services: split_list(&config.push_services).map(Into::into).collect(),
        push_contact: config.push_contact.clone(),
        access_token_ttl_ms: config.auth_token_s * 1_000,
        session_ttl_ms: config.auth_session_days * 86_400_000,
        bids_per_s: config.limits_bids_per_s,
        frames_per_s: config.limits_frames_per_s,
        reads_per_s: config.limits_reads_per_s,
        address_sockets_max: config.limits_address_sockets as usize,
        scheduler_lag_ms: config.limits_scheduler_lag_ms,
        cache_bytes: config.http_cache_bytes as usize,
        ice_servers: router::IceServers {
            urls: config.turn_urls.0.clone(),
            secret: config.turn_secret.clone(),
            ttl_s: config.turn_ttl_s,
        },
        ..router::Options::default()
    })
}

/// The identity providers that have a client id configured.
fn providers(config: &Config) -> Vec<ProviderOptions> {
    let oidc_with_scope = |issuer: &str, scope: &str| LoginProtocol::Oidc {
        issuer: issuer.into(),
        scope: scope.into(),
    };
    let oidc = |issuer| oidc_with_scope(issuer, "openid profile");
    let naver = LoginProtocol::Naver {
        login: "https://nid.naver.com".into(),
        api: "https://openapi.naver.com".into(),
    };
    let table = [
        (
            "google",
            "Google",
            oidc("https://accounts.google.com"),
            &config.auth_google,
            &config.auth_google_secret,
        ),
        (
            "kakao",
            "Kakao",
            oidc_with_scope("https://kauth.kakao.com", "openid profile_nickname"),
            &config.auth_kakao,
            &config.auth_kakao_secret,
        ),
        ("naver", "Naver", naver, &config.auth_naver, &config.auth_naver_secret),
        (
            "oidc",
            &config.auth_oidc_label,
            oidc(&config.auth_oidc_issuer),
            &config.auth_oidc,
            &config.auth_oidc_secret,
        ),
    ];
    let offered = table.into_iter().filter(|(.., client, _)| !client.is_empty());
    let provider =
        |(id, label, protocol, client, secret): (&str, &str, LoginProtocol, &String, &String)| ProviderOptions {
            id: id.into(),
            label: label.into(),
            protocol,
            client_id: client.clone(),
            secret: SecretString(secret.clone()),
        };
    offered.map(provider).collect()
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

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::config::{TomlFile, read};

    #[test]
    fn each_provider_gets_its_endpoints_and_scopes() {
        let settings = "[auth]\ngoogle = 'g1'\ngoogle_secret = 'g2'\nkakao = 'k1'\nkakao_secret = 'k2'\nnaver = 'n1'\nnaver_secret = 'n2'\n\
                        oidc = 'o1'\noidc_secret = 'o2'\noidc_label = 'Ours'\noidc_issuer = 'https://id.example/x'";
        let offered = |settings: &str| -> Vec<String> {
            let config = read(&[&TomlFile::parse("file", settings)]).unwrap();
            let row = |one: ProviderOptions| {
                let asked = match one.protocol {
                    LoginProtocol::Oidc { issuer, scope } => format!("{issuer} for {scope}"),
                    LoginProtocol::Naver { login, api } => format!("{login} and {api}"),
                };
                format!(
                    "{}, {}, {}, {}: {asked}",
                    one.id, one.label, one.client_id, one.secret.0
                )
            };
            providers(&config).into_iter().map(row).collect()
        };
        let all = [
            "google, Google, g1, g2: https://accounts.google.com for openid profile",
            "kakao, Kakao, k1, k2: https://kauth.kakao.com for openid profile_nickname",
            "naver, Naver, n1, n2: https://nid.naver.com and https://openapi.naver.com",
            "oidc, Ours, o1, o2: https://id.example/x for openid profile",
        ];
        assert_eq!(offered(settings), all);
        assert!(offered("").is_empty());
    }

    #[test]
    fn default_send_threads_use_half_the_cores() {
        for (wanted, cores, expect) in [
            (0, 1, 1),
            (0, 2, 1),
            (0, 3, 1),
            (0, 8, 4),
            (0, 512, 64),
            (1, 8, 1),
            (5, 2, 5),
        ] {
            assert_eq!(media_send_threads(wanted, cores), expect, "{wanted} of {cores} cores");
        }
    }
}
