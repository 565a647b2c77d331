//! Host startup: opens the data directory and shard 0, and starts the tasks that maintain this node's replicas.

mod data_dir;

use super::{
    Host, HostInner, Options,
    admission::{self, AdmissionState},
    confirmation::{self, Confirmations},
    health_monitor, migration, repair,
    replicas::{HostHandle, open_replica, reconcile_replicas, restart_damaged_replicas},
};
use crate::{
    bootstrap::{self, DiskState, meta_shard},
    clock::{cluster_time::ClusterTime, skew},
    error::OpenError,
    group::{
        Group, GroupContext, GroupOpenError, GroupRegistry,
        compaction::{self, scrub::Scrubber},
        pager, participation, shard_upgrade,
    },
    health::NodeHealth,
    liveness::{self, NodeLiveness},
    proposer::rounds::Rounds,
    rebalance::{reconciler, rpc::MoveClient},
    state::cluster_version::{self, ClusterVersion},
    storage::{cold, env::IoEnv, log_store::RecoveredLog, run_blocking},
    transport::{peers::PeerConnections, processes::NodeProcess, runtime},
    types::ReplicaNode,
};
use data_dir::{data_dirs, disk_state, has_started_before, open_wal};
use erased::JoinSetExt as _;
use parking_lot::{Mutex, RwLock};
use placement::{ClusterMap, NodeId, ReplicaId, ShardId};
use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    sync::{
        Arc, Weak,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};
use tokio::{sync::watch, task::JoinSet};

/// How often a replaced replica asks its group again whether it may be deleted.
const RETENTION_POLL_INTERVAL: Duration = Duration::from_millis(250);

pub(super) async fn open(options: Options, env: IoEnv) -> Result<Host, OpenError> {
    validate_options(&options)?;
    let (snapshots, blocks, cold) = data_dirs(&options, &env);
    if let Some(reason) = participation::recorded_divergence(&snapshots.disk, &options.dir) {
        return Err(OpenError::Diverged(reason));
    }
    let (lock, wal, recovered) = open_wal(&options, &env).await?;
    let is_new_directory = recovered.is_empty() && !has_started_before(&options, &snapshots.disk);
    // After an error the caller may move the directory, so nothing must keep writing to it.
    let admission = disk_state(&options, &snapshots.disk, &recovered).await;
    let admission = admission.inspect_err(|_| wal.close())?;
    let failed = watch::channel(None).0;
    let health = Arc::new(NodeHealth::default());
    let cluster_time = ClusterTime::new(options.time.clone(), skew_options(&options), health.clone());
    let peers = peer_connections(&options, cluster_time.incarnation(), failed.clone());
    let backup_progress = crate::group::BackupProgress::new(options.raft.backup_hold, options.starts_unverified);
    let mut empty_map = ClusterMap::default();
    empty_map.run_state.is_unverified = options.starts_unverified;
    empty_map.run_state.is_migrating = migration::has_old_data(&snapshots.disk, &options.dir);
    let context = GroupContext {
        cluster_time: Arc::new(cluster_time),
        backup_progress: Arc::new(backup_progress),
        wal,
        peers,
        snapshots,
        blocks,
        cold,
        low_water_bytes: options.wal.low_water_bytes,
        raft: options.raft.clone(),
        limits: options.limits,
        max_linger: options.max_linger,
        cluster_version: Arc::new(ClusterVersion::new(failed.clone())),
        failed,
        started_at: tokio::time::Instant::now(),
        leadership_changes: watch::channel(0).0,
        job_changes: watch::channel(0).0,
        holds_starts: Arc::default(),
        holds_clocks: watch::channel(false).0,
        wakeups: watch::channel(0).0,
        damage_outcomes: watch::channel(0).0,
    };
    let registry = GroupRegistry::default();
    let liveness = NodeLiveness::new(options.node, &context, registry.clone());
    let inner = Arc::new(HostInner {
        rounds: Arc::new(Rounds::new(options.max_linger, options.saturated_linger)),
        map: watch::channel(Arc::new(empty_map)).0,
        options,
        context,
        admission: Mutex::new(AdmissionState::new(admission)),
        closed_logs: Mutex::new(recovered),
        replicas: RwLock::default(),
        replicas_version: AtomicU64::new(0),
        registry,
        liveness: Arc::new(liveness),
        health,
        confirmations: Arc::new(Confirmations::new(is_new_directory)),
        is_rollback_check_waived: false.into(),
        reconciled_version: AtomicU64::new(u64::MAX),
        move_blockers: watch::channel(BTreeMap::new()).0,
        tasks: Mutex::new(JoinSet::new()),
        meta_tasks: Mutex::new(JoinSet::new()),
        recovery_lock: tokio::sync::Mutex::new(()),
        _lock: lock,
    });
    start_or_halt(Host { inner }).await
}

fn peer_connections(
    options: &Options,
    incarnation: u64,
    failed: watch::Sender<Option<String>>,
) -> Arc<PeerConnections> {
    let peers = PeerConnections::new(options.raft.clone(), options.connector.clone());
    peers.set_addresses(options.initial_members.iter().map(|node| (node.id, node.grpc.clone())));
    let process = NodeProcess {
        node: options.node,
        incarnation,
        address: options.address.clone().or_else(|| peers.address_of(options.node)),
    };
    Arc::new(peers.for_process(process, failed))
}

async fn start_or_halt(host: Host) -> Result<Host, OpenError> {
    let started = start(&host.inner).await;
    if started.is_err() {
        host.halt().await;
    }
    started.map(|()| host)
}

fn skew_options(options: &Options) -> skew::SkewOptions {
    // Quiescing nodes send heartbeats at half rate. A peer's clock is ignored only after six of those are missed.
    let min_sample_expiry_ms = u64::try_from(options.raft.heartbeat.as_millis())
        .unwrap_or(u64::MAX)
        .saturating_mul(12);
    skew::SkewOptions {
        sample_expiry_ms: options.skew.sample_expiry_ms.max(min_sample_expiry_ms),
        ..options.skew
    }
}

fn validate_options(options: &Options) -> Result<(), OpenError> {
    let bad = |what: &str| Err(OpenError::Options(what.to_owned()));
    let initial_members: std::collections::BTreeSet<NodeId> =
        options.initial_members.iter().map(|node| node.id).collect();
    if options.shards == 0 {
        return bad("shards must be at least 1");
    }
    if !(1..=cluster_version::MAX_CLUSTER_VERSION).contains(&options.initial_cluster_version) {
        return bad("this build does not support the initial cluster version");
    }
    if initial_members.len() != options.initial_members.len() {
        return bad("the list of initial members contains a node twice");
    }
    if initial_members.len() > meta_shard::VOTERS_MAX {
        return bad("a cluster has at most 7 initial members; let further nodes join after it has started");
    }
    Ok(())
}

/// Deletes the snapshots, packs and cold files of replicas that no longer exist in the WAL.
async fn remove_orphaned_files(inner: &HostInner) -> Result<(), OpenError> {
    let is_owned = |recovered: &(&u32, &RecoveredLog)| !recovered.1.is_unowned();
    let in_use: BTreeSet<u32> = inner
        .closed_logs
        .lock()
        .iter()
        .filter(is_owned)
        .map(|recovered| *recovered.0)
        .collect();
    let cold_dir = inner.context.cold.clone();
    let blocks = inner.context.blocks.clone();
    let snapshots = inner.context.snapshots.clone();
    let swept = run_blocking(move || {
        snapshots.remove_orphans(|group| in_use.contains(&group))?;
        blocks.remove_packs(|group, _| !in_use.contains(&group))?;
        cold::remove_orphans(&cold_dir.disk, &cold_dir.dir, |group| in_use.contains(&group))
    });
    let files = swept.await.map_err(|source| OpenError::Io {
        what: format!("deleting orphaned files in {}", inner.options.dir.display()),
        source,
    })?;
    if files > 0 {
        tracing::info!(files, "deleted the cold files of removed replicas");
    }
    Ok(())
}

/// Must run before any replica opens.
async fn start_scrubber(inner: &Arc<HostInner>) -> Result<(), OpenError> {
    let snapshots = inner.context.snapshots.clone();
    let removed = run_blocking(move || snapshots.remove_temporary_files()).await;
    removed.map_err(|source| OpenError::Io {
        what: format!("deleting temporary files in {}", inner.context.snapshots.dir.display()),
        source,
    })?;
    let recovered = inner.closed_logs.lock().keys().copied().collect();
    let weak = Arc::downgrade(inner);
    let scrubber = Scrubber {
        wal: inner.context.wal.clone(),
        disk: inner.context.snapshots.disk.clone(),
        wal_dir: inner.options.dir.join("wal"),
        within: inner.options.raft.erase_within,
        groups: move || weak.upgrade().map_or_else(Vec::new, |inner| groups(&inner)),
    };
    inner.tasks.lock().spawn_boxed(scrubber.run(recovered));
    Ok(())
}

async fn start(inner: &Arc<HostInner>) -> Result<(), OpenError> {
    inner.load_given_up_nodes()?;
    remove_orphaned_files(inner).await?;
    start_scrubber(inner).await?;
    confirmation::keep_wal_marks(inner).await;
    let options = &inner.options;
    // The WAL takes precedence over the config: the node may have rejoined since.
    let meta_replica = inner.closed_replica_id(ShardId::META).or(options.joined_replica);
    match options.replacement_meta_replica.or(meta_replica) {
        Some(replica) => start_meta(inner, Some(replica)).await?,
        // A single initial member has no peer to wait for.
        None if options.initial_members.len() <= 1 => admit_and_start_meta(inner).await?,
        // Peers can only reply once the caller serves gRPC, so this must not block `open`.
        None => {
            let host = inner.clone();
            inner.tasks.lock().spawn_boxed(async move {
                if let Err(error) = admit_and_start_meta(&host).await {
                    host.context.failed.send_replace(Some(error.to_string()));
                }
            });
        }
    }
    let weak = Arc::downgrade(inner);
    let groups = move || weak.upgrade().map_or_else(Vec::new, |inner| groups(&inner));
    let mut tasks = inner.tasks.lock();
    tasks.spawn_boxed(compaction::run(inner.context.wal.clone(), options.raft.clone(), groups));
    let weak = Arc::downgrade(inner);
    let groups = move || weak.upgrade().map_or_else(Vec::new, |inner| self::groups(&inner));
    let wal = inner.context.wal.clone();
    tasks.spawn_boxed(compaction::segments::run(
        wal,
        options.wal.segment_bytes,
        groups.clone(),
    ));
    tasks.spawn_boxed(pager::run(options.raft.cold_after, groups));
    let weak = Arc::downgrade(inner);
    tasks.spawn_boxed(liveness::run(inner.liveness.clone(), move |seen| {
        let inner = weak.upgrade()?;
        let version = inner.replicas_version.load(Ordering::Acquire);
        Some(liveness::HostView {
            version,
            replicas: (version != seen).then(|| inner.replicas()),
            map: inner.map.borrow().clone(),
        })
    }));
    tasks.spawn_boxed(confirmation::run(Arc::downgrade(inner), inner.confirmations.clone()));
    tasks.spawn_boxed(health_monitor::run(Arc::downgrade(inner)));
    tasks.spawn_boxed(repair::verifier::Verifier::new(inner).run());
    let weak = Arc::downgrade(inner);
    let groups = move || weak.upgrade().map_or_else(Vec::new, |inner| self::groups(&inner));
    let (maps, leadership_changes) = (inner.map.subscribe(), inner.context.leadership_changes.subscribe());
    tasks.spawn_boxed(shard_upgrade::run(groups, maps, leadership_changes));
    Ok(())
}

async fn admit_and_start_meta(inner: &Arc<HostInner>) -> Result<(), OpenError> {
    let options = &inner.options;
    let me = options.initial_members.iter().find(|node| node.id == options.node);
    let disk = inner.admission.lock().disk().clone();
    let (Some(me), DiskState::Empty(disk_id)) = (me, disk) else {
        return Err(OpenError::Options(
            "this node is not an initial member and has not joined a cluster".into(),
        ));
    };
    let fresh = admission::admit(inner, me, disk_id).await;
    start_meta(inner, fresh.map_err(|source| bootstrap_error(inner, source))?).await
}

/// Opens the meta replica: `replica`, or the one that this node has as an initial member.
async fn start_meta(inner: &Arc<HostInner>, replica: Option<ReplicaId>) -> Result<(), OpenError> {
    let options = &inner.options;
    let mut members = meta_shard::members(&options.initial_members);
    let initial = members.iter().find(|(_, member)| member.node() == options.node);
    let initial = initial.map(|(id, _)| *id);
    let me = replica.map(|replica| replica.0).or(initial);
    let me =
        me.ok_or_else(|| OpenError::Options("this node is not an initial member and has not joined a cluster".into()))?;
    if Some(me) != initial {
        members.clear();
    } else if members.len() == 1 {
        inner.registry.refuse_peers_while_alone();
    }
    open_meta(inner, me, members).await?;
    let (disk, dir) = (inner.context.snapshots.disk.clone(), options.dir.clone());
    let removed = run_blocking(move || bootstrap::remove_disk_id(&disk, &dir)).await;
    removed.map_err(|source| bootstrap_error(inner, source))
}

fn bootstrap_error(inner: &HostInner, source: io::Error) -> OpenError {
    let what = format!("writing the bootstrap state in {}", inner.options.dir.display());
    OpenError::Io { what, source }
}

/// Opens a restored replica of shard 0. An operator's request calls this, from another runtime.
pub(super) async fn reopen_meta(inner: &Arc<HostInner>, me: u64) -> Result<(), OpenError> {
    let opening = Box::pin(open_meta(inner, me, BTreeMap::new()));
    runtime::within(&inner.context.peers.runtime, opening).await
}

/// Opens the replica of shard 0 and starts the tasks that depend on it.
async fn open_meta(inner: &Arc<HostInner>, me: u64, members: BTreeMap<u64, ReplicaNode>) -> Result<(), OpenError> {
    let options = &inner.options;
    if let Some(reason) = inner.wal_corruption(ShardId::META, ReplicaId(me)) {
        return Err(OpenError::Corrupt(format!(
            "the WAL has lost records of the meta shard: {reason}"
        )));
    }
    let is_initial_member = !members.is_empty();
    let meta = open_replica(inner, ShardId::META, me, members, false)
        .await
        .map_err(|error| match error {
            GroupOpenError::Fatal(reason) => OpenError::Raft(reason),
            GroupOpenError::Corrupt(reason, _) => OpenError::Corrupt(reason),
        })?;
    let client = MoveClient {
        me: options.node,
        handler: Arc::new(HostHandle(Arc::downgrade(inner))),
        peers: inner.context.peers.clone(),
    };
    let mut tasks = inner.meta_tasks.lock();
    if is_initial_member {
        tasks.spawn_boxed(meta_shard::store_initial_map(
            meta.clone(),
            options.initial_members.clone(),
            options.shards,
            options.initial_cluster_version,
            options.initial_mode,
        ));
    }
    let blockers = inner.move_blockers.clone();
    tasks.spawn_boxed(reconciler::run(
        meta.clone(),
        client,
        options.moves,
        options.reconcile_intervals,
        options.move_breakpoint.clone(),
        blockers,
    ));
    tasks.spawn_boxed(follow_map(Arc::downgrade(inner), meta.replica.map.subscribe()));
    Ok(())
}

/// The groups that the maintenance tasks work on. A stalled one only has its log rewritten, to release the WAL.
fn groups(inner: &HostInner) -> Vec<Arc<Group>> {
    if !inner.may_write_snapshots() {
        return Vec::new();
    }
    inner.replicas().iter().map(|local| local.group.clone()).collect()
}

/// Applies each new cluster map: first the peer addresses, then the replica assignments. Also restarts damaged replicas.
/// Both jobs change the set of open replicas, so they share one task.
async fn follow_map(inner: Weak<HostInner>, mut maps: watch::Receiver<Option<Arc<ClusterMap>>>) {
    let Some(mut damage_outcomes) = inner.upgrade().map(|inner| inner.context.damage_outcomes.subscribe()) else {
        return;
    };
    loop {
        damage_outcomes.mark_unchanged();
        if let Some(inner) = inner.upgrade() {
            restart_damaged_replicas(&inner).await;
        }
        let mut must_retry = false;
        let map = maps.borrow_and_update().clone();
        if let Some(map) = map {
            let Some(inner) = inner.upgrade() else { return };
            let version = map.cluster_version();
            let is_upgrade = version > inner.context.cluster_version.current();
            let (disk, dir) = (inner.context.snapshots.disk.clone(), inner.options.dir.clone());
            let mark = || run_blocking(move || cluster_version::mark_data_dir(&disk, &dir, version));
            if is_upgrade && let Err(error) = mark().await {
                let reason = format!("recording the cluster version in the data directory: {error}");
                inner
                    .context
                    .failed
                    .send_if_modified(|current| current.replace(reason).is_none());
                return;
            }
            inner.context.cluster_version.adopt(version);
            inner
                .context
                .peers
                .set_addresses(map.nodes.values().map(|node| (node.id, node.grpc.clone())));
            if migration::is_waiting(&map) {
                inner.publish_map(migration::mark_if_waiting(map));
            } else {
                must_retry = apply_map(&inner, map).await;
            }
        }
        let changed = tokio::select! {
            changed = maps.changed() => changed,
            changed = damage_outcomes.changed() => changed,
            () = tokio::time::sleep(RETENTION_POLL_INTERVAL), if must_retry => Ok(()),
        };
        if changed.is_err() {
            return;
        }
    }
}

/// Publishes a map, and opens and removes replicas to match it. Returns whether that must be repeated.
async fn apply_map(inner: &Arc<HostInner>, map: Arc<ClusterMap>) -> bool {
    let (context, state) = (&inner.context, &map.run_state);
    let holds_starts = state.is_paused || !state.admits_users();
    context.holds_starts.store(holds_starts, Ordering::Release);
    context
        .holds_clocks
        .send_if_modified(|holds| std::mem::replace(holds, state.is_migrating) != state.is_migrating);
    // Publish the map first: opening a replica can be slow, and bids for other shards already use the new map. The
    // first one that this node serves waits for its replicas, so that no task takes them for missing.
    if !migration::is_waiting(&inner.map.borrow()) {
        inner.publish_map(map.clone());
    }
    let reconciled = reconcile_replicas(inner, &map).await;
    if let Err(reason) = &reconciled {
        tracing::error!(%reason, "failed to match this node's replicas to the cluster map");
        context
            .failed
            .send_if_modified(|current| current.replace(reason.to_string()).is_none());
    }
    inner.reconciled_version.store(map.rebalance.version, Ordering::Release);
    inner.publish_map(map);
    reconciled.is_ok_and(|retained| !retained.is_empty())
}
