//! The lifecycle of a node: builds its components from the configuration, serves, and shuts down gracefully.
//!
//! ```text
//!   start: bind ports -> Host (disk, shards) -> Media -> gRPC (raft, shards, chat, relay, cluster) -> Edge (HTTP)
//!   stop:  Edge closes WebSockets (4503) -> Host transfers leaderships -> media clients move -> Media -> gRPC
//! ```
//!
//! Ports are bound first, so that a port conflict fails before anything has started. The edge starts last and stops
//! first, so that clients only reach a fully working node. Shutdown takes at most `node.drain_ms`. A node
//! skips the components of the roles that it lacks. The optional gateway is a client of the edge, and stops before it.

#![allow(missing_docs, reason = "items are public only for the other crates of the node")]

mod cluster;
mod consensus_runtime;
mod departed;
mod drain;
pub mod gateway_role;
mod grpc_server;
mod http;
pub mod limits;
mod listen;
mod options;
mod payment_provider;
pub mod permissions;
mod reload;
mod services;
mod signals;
mod wiring;

pub use cluster::has_peers;
pub use listen::raise_open_file_limit;
pub use options::{mail_options, order_options, providers, stripe_settings};
pub use reload::ConfigSource;
pub use signals::survive_hangup;

use self::gateway_role::NodeGateway;
use self::http::HttpListeners;
use self::listen::listen;
use self::payment_provider::ProviderClient;
use self::reload::{ReloadTargets, Reloader};
use self::signals::ShutdownSignal;
use anyhow::{Context as _, Result};
use archive::Outbox;
use erased::JoinSetExt as _;
use raft_store::Host;
use router::{Edge, WebApp};
use rushroom_config::{Config, secrets};
use rushroom_metrics as metrics;
use rushroom_metrics::Exporter;
use rushroom_observability::backup::BackupMonitor;
use rushroom_observability::exit_status::{ExitMarker, exit_error};
use rushroom_observability::health;
use rushroom_observability::log_queue::LogQueue;
use rushroom_rpc::roster::{LocalMember, Membership};
use rushroom_tasks::join::peer_releases;
use rushroom_tasks::media_backup::MediaBackup;
use rushroom_tasks::migration::MigrationStatus;
use rushroom_tasks::readiness::Readiness;
use rushroom_tasks::settings_monitor::SettingsMonitor;
use rushroom_tls::Certificates;
use sfu::Media;
use std::sync::Arc;
use std::time::Duration;
use tempfile::TempDir;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::oneshot;
use tokio::task::JoinSet;

/// The components of a running node.
struct RunningNode {
    membership: Membership,
    own: LocalMember,
    media: Option<Media>,
    edge: Edge,
    outbox: Outbox,
    payments: ProviderClient,
    settings: Arc<SettingsMonitor>,
    migration: Arc<MigrationStatus>,
    /// Absent on a stateless node.
    backup: Option<BackupMonitor>,
    media_backup: MediaBackup,
    grpc_stop: oneshot::Sender<()>,
    /// Background tasks, aborted when the node is dropped.
    tasks: JoinSet<()>,
}

/// Runs a node until SIGTERM, SIGINT or a fatal error. It reloads its secrets from `source`.
#[erased::boxed]
pub async fn run(mut config: Config, source: ConfigSource, log: Arc<LogQueue>, web_app: WebApp) -> Result<()> {
    let (mut stop, hangup) = (ShutdownSignal::listen()?, signal(SignalKind::hangup())?);
    // A reload is compared with this copy, which lacks the temporary `node.dir`.
    let configured = config.clone();
    for warning in config.warnings() {
        tracing::warn!("{warning}");
    }
    permissions::set_node_umask(&config);
    let _temporary = use_temporary_directory(&mut config)?;
    raise_open_file_limit();
    peer_releases::check(&config).await?;
    let exporter = metrics::install(config.node_id)?;
    crate::limits::report(&config);
    let http = HttpListeners::bind(&config)?;
    let grpc = listen("grpc.listen", config.grpc_listen, config.listen_backlog)?;
    let mut gateway = NodeGateway::start(&config).await?;
    let pid = std::process::id();
    tracing::info!(node = config.node_id, pid, http = %http.public.local_addr()?, grpc = %grpc.local_addr()?, "starting");

    let certificates = Certificates {
        cluster: config.open_tls().context("reading tls.*")?,
        https: http.certificate.clone(),
    };
    let backup = config.backup_location()?;
    let mut node = wiring::build(&config, grpc, certificates.clone(), web_app, backup.clone()).await?;
    // Only now, because `build` has locked the data directory.
    let (exit_marker, last_exit) = ExitMarker::begin(&config.node_dir);
    metrics::last_exit(last_exit);
    permissions::restrict_data_directory(&config);
    let secrets = secrets::load(&config)?;
    node.settings.set_secrets(&secrets);
    if let Some(location) = &backup {
        location.set_secret(secrets[0].0);
    }
    let targets = ReloadTargets {
        backup,
        certificates: certificates.clone(),
        edge: node.edge.clone(),
        payments: node.payments.clone(),
        settings: node.settings.clone(),
    };
    node.tasks
        .spawn_boxed(Reloader::new(configured, source, targets).run(hangup));
    let membership = node.membership.clone();
    let health = start_health(&mut node, exporter, certificates, log);
    let mut serving = http.serve(node.edge.clone(), config.node_roles, health, &mut node.tasks)?;
    gateway.attach_edge(node.edge.clone(), &mut node.tasks);
    tracing::info!(node = config.node_id, roles = %config.node_roles, "serving");

    let (failed, former_peer) = tokio::select! {
        () = stop.received() => (None, None),
        why = membership.failed() => (Some(why), None),
        peer = cluster::former_cluster(&membership) => (None, Some(peer)),
    };
    let limit = Duration::from_millis(config.node_drain_ms);
    let drained = tokio::time::timeout(limit, drain::drain(node, gateway, &mut serving, limit)).await;
    tracing::info!(in_time = drained.is_ok(), "stopped");
    serving.abort();
    exit_marker.end(failed.as_deref());
    if let Some((host, peer)) = membership.host().zip(former_peer) {
        return cluster::return_to_former_cluster(&config, host, peer).await;
    }
    match (failed, membership.host()) {
        (None, _) => Ok(()),
        (Some(why), Some(host)) => Err(exit_error(&why, host.disk_failed())),
        (Some(why), None) => Err(anyhow::Error::msg(why)),
    }
}

/// Gives a stateless node without a configured `node.dir` a temporary one, which is deleted when the guard is dropped.
fn use_temporary_directory(config: &mut Config) -> Result<Option<TempDir>> {
    if config.node_roles.shard || config.is_set("node.dir") {
        return Ok(None);
    }
    let dir = TempDir::with_prefix("rushroom-").context("creating a temporary directory; set node.dir instead")?;
    config.node_dir = dir.path().to_owned();
    Ok(Some(dir))
}

/// Starts the tasks behind the health endpoints, and returns their routes.
fn start_health(
    node: &mut RunningNode,
    exporter: Exporter,
    certificates: Certificates,
    log: Arc<LogQueue>,
) -> axum::Router {
    let membership = node.membership.clone();
    node.tasks
        .spawn_boxed(node.settings.clone().run(move || membership.is_connected()));
    let upkeep = exporter.clone();
    node.tasks.spawn_boxed(async move {
        // Histograms keep raw samples until they are rendered. Upkeep bounds their memory when nothing scrapes them.
        let mut every = tokio::time::interval(Duration::from_secs(5));
        loop {
            every.tick().await;
            upkeep.run_upkeep();
        }
    });
    let edge = node.edge.clone();
    let edge_warnings = Box::new(move || edge.warnings());
    let (settings, migration) = (node.settings.clone(), node.migration.clone());
    let readiness = Readiness::new(node.membership.clone(), edge_warnings, settings, migration);
    node.tasks.spawn_boxed(readiness.clone().sample());
    let host = node.membership.host().cloned();
    let (measured, backup) = (certificates.clone(), node.backup.clone());
    let (media_backup, measured_backup) = (node.media_backup.clone(), node.media_backup.clone());
    let measure = move || {
        measured_backup.update_metrics();
        host.iter().for_each(Host::update_gauges);
        backup.iter().for_each(BackupMonitor::update_metrics);
        measured.update_gauges();
        metrics::log_lines_dropped(log.dropped());
    };
    let backup = node.backup.clone();
    let state = move || {
        let mut state = readiness.state();
        state.warnings.extend(certificates.warnings());
        state.warnings.extend(media_backup.warnings());
        state.warnings.extend(backup.as_ref().and_then(BackupMonitor::warning));
        state
    };
    health::routes(Arc::new(state), Arc::new(measure), exporter)
}
