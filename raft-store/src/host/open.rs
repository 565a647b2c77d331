//! Host startup: locks the data directory, recovers the WAL, and opens shard 0 and the shards assigned to this node.
//!
//! ```text
//!   DIR/lock             held while the host lives
//!   DIR/node             this node's id, so that no other node opens the directory
//!   DIR/log-begun        marks that a WAL was created, so that a lost WAL is detected
//!   DIR/disk-id, roster  see `bootstrap`
//!   DIR/diverged         see `group::participation`
//!   DIR/wal/             see `wal`
//!   DIR/snapshots/       see `snapshot`
//!   DIR/blocks/          see `blocks`
//!   DIR/cold/            see `cold`
//! ```

use super::{
    Host, HostInner, Options,
    admission::{self, AdmissionState},
    confirmation::{self, Confirmations},
    health_monitor, repair,
    replicas::{HostHandle, close_corrupt_replicas, reconcile_replicas},
};
use crate::{
    bootstrap::{self, DiskState, meta_shard},
    clock::{cluster_time::ClusterTime, skew},
    config::loss_allowance,
    error::OpenError,
    group::{
        Group, GroupContext, GroupOpenError, GroupRegistry, LocalReplica,
        compaction::{self, scrub::Scrubber},
        pager, participation, shard_upgrade,
    },
    health::NodeHealth,
    liveness::{self, NodeLiveness},
    proposer::{Proposer, WallClock, leader_state, rounds::Rounds},
    rebalance::{reconciler, rpc::MoveClient},
    state::{
        cluster_version::{self, ClusterVersion},
        replicated_log::ReplicatedLog,
    },
    storage::{
        blocks::BlockDir,
        cold::{self, ColdDir},
        env::IoEnv,
        log_store::{RecoveredLog, replay::LogReplay},
        run_blocking,
        snapshot::SnapshotDir,
        state_file_damage,
        wal::{self, RecordVisitor, Wal, WalError},
    },
    transport::{peers::PeerConnections, processes::NodeProcess, runtime},
    types::ReplicaNode,
};
use disk::AnyDisk;
use erased::JoinSetExt as _;
use parking_lot::{Mutex, RwLock};
use placement::{ClusterMap, NodeId, ReplicaId, ShardId};
use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    fs::{File, TryLockError},
    io,
    path::Path,
    sync::{
        Arc, Weak,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};
use tokio::{
    sync::watch,
    task::{JoinSet, spawn_blocking},
};

/// Delay per rank before a replica other than the preferred leader initializes a new group itself.
const INITIALIZE_AFTER: Duration = Duration::from_secs(2);
/// How often a replica that waits to initialize its group reads the round trips again.
const INITIALIZE_POLL_INTERVAL: Duration = Duration::from_millis(25);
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
        wakeups: watch::channel(0).0,
        corruptions: watch::channel(0).0,
    };
    let registry = GroupRegistry::default();
    let liveness = NodeLiveness::new(options.node, &context, registry.clone());
    let inner = Arc::new(HostInner {
        rounds: Arc::new(Rounds::new(options.max_linger, options.saturated_linger)),
        map: watch::channel(super::backup::empty_map(options.starts_unverified)).0,
        options,
        context,
        admission: Mutex::new(AdmissionState::new(admission)),
        closed_logs: Mutex::new(recovered),
        replicas: RwLock::default(),
        replicas_version: AtomicU64::new(0),
        registry,
        liveness: Arc::new(liveness),
        health,
        repairs: Arc::default(),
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

/// Such a directory may be a snapshot from before its first replica, even if it has no log.
fn has_started_before(options: &Options, disk: &AnyDisk) -> bool {
    options.has_joined_before || bootstrap::has_disk_id(disk, &options.dir)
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

/// Locks the data directory, unless the disk is simulated, and recovers the WAL.
async fn open_wal(
    options: &Options,
    env: &IoEnv,
) -> Result<(Option<File>, Wal, HashMap<u32, RecoveredLog>), OpenError> {
    match &env.disk {
        AnyDisk::Os => {
            let options = options.clone();
            let opened = spawn_blocking(move || open_disk(&options)).await;
            let (lock, wal, recovered) = opened.map_err(|error| OpenError::Raft(error.to_string()))??;
            Ok((Some(lock), wal, recovered))
        }
        #[cfg(feature = "sim")]
        AnyDisk::Sim(disk) => {
            let dir = options.dir.join("wal");
            let open = |visit: &mut RecordVisitor<'_>| Wal::open_as_task(disk.clone(), &dir, options.wal, visit);
            let (wal, recovered) = recover_wal(open)?;
            Ok((None, wal, recovered))
        }
        #[allow(
            unreachable_patterns,
            reason = "tests of other crates can enable the in-memory disks"
        )]
        _ => Err(OpenError::Raft("a node cannot run on a unit test's disk".into())),
    }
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

/// The directories for snapshots, packs and cold auctions.
fn data_dirs(options: &Options, env: &IoEnv) -> (SnapshotDir, BlockDir, ColdDir) {
    let disk = env.disk.with_immediate_sync();
    let snapshots = SnapshotDir {
        disk: disk.clone(),
        dir: options.dir.join("snapshots"),
    };
    let blocks = BlockDir::new(disk.clone(), options.dir.join("blocks"), &options.raft);
    let cold = ColdDir {
        disk,
        dir: options.dir.join("cold"),
        cache: blocks.cache.clone(),
        merge_after: (options.raft.merge_bytes / cold::MERGE_BYTES_PER_RECORD).max(1),
    };
    (snapshots, blocks, cold)
}

/// Reports whether the directory belongs to a cluster member.
async fn disk_state(
    options: &Options,
    disk: &AnyDisk,
    recovered: &HashMap<u32, RecoveredLog>,
) -> Result<DiskState, OpenError> {
    let meta = recovered.get(&ShardId::META.0);
    let meta_replica = meta.and_then(RecoveredLog::owner);
    if meta_replica
        .zip(options.joined_replica)
        .is_some_and(|(meta_replica, joined)| meta_replica < joined.0)
    {
        return Err(OpenError::Corrupt(
            "the WAL is older than this node's membership".into(),
        ));
    }
    let is_member = meta_replica.is_some();
    if !is_member && recovered.values().any(|group| !group.is_unowned()) {
        return Err(OpenError::Corrupt("the WAL has no replica of the meta shard".into()));
    }
    let is_member = is_member || options.joined_replica.is_some();
    let (disk, dir) = (disk.clone(), options.dir.clone());
    let state = run_blocking(move || match is_member {
        true => bootstrap::load_roster(&disk, &dir).map(DiskState::Member),
        false => bootstrap::load_or_create_disk_id(&disk, &dir).map(DiskState::Empty),
    });
    state.await.map_err(|source| OpenError::Io {
        what: format!("reading the bootstrap state in {}", options.dir.display()),
        source,
    })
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

fn open_disk(options: &Options) -> Result<(File, Wal, HashMap<u32, RecoveredLog>), OpenError> {
    let dir = &options.dir;
    let io = |what: &str| {
        let what = format!("{what} {}", dir.display());
        move |source| OpenError::Io { what, source }
    };
    std::fs::create_dir_all(dir.join("snapshots")).map_err(io("creating"))?;
    let lock = File::create(dir.join("lock")).map_err(io("locking"))?;
    match lock.try_lock() {
        Ok(()) => {}
        Err(TryLockError::WouldBlock) => return Err(OpenError::InUse(dir.display().to_string())),
        Err(TryLockError::Error(source)) => return Err(io("locking")(source)),
    }
    if let Some(damage) = ["node", "format"]
        .iter()
        .find_map(|name| state_file_damage(&dir.join(name)))
    {
        return Err(OpenError::Corrupt(damage));
    }
    claim_directory(&dir.join("node"), options.node)?;
    cluster_version::check_data_dir(&AnyDisk::Os, dir).map_err(|error| match error {
        cluster_version::DataDirError::Io(source) => io("reading")(source),
        newer @ (cluster_version::DataDirError::Newer(_) | cluster_version::DataDirError::Unparsable(_)) => {
            OpenError::NewerVersion(newer.to_string())
        }
    })?;
    let wal_marker = dir.join("log-begun");
    if wal_marker.exists() && !wal::exists(&dir.join("wal")) {
        // With an empty log the replicas would open as if they had never voted.
        return Err(OpenError::Corrupt(format!("the WAL of {} is gone", dir.display())));
    }
    let (wal, recovered) = recover_wal(|visit| Wal::open(&dir.join("wal"), options.wal, visit))?;
    if !wal_marker.exists() {
        let made = File::create(&wal_marker).and_then(|file| file.sync_all());
        made.and_then(|()| File::open(dir)?.sync_all())
            .map_err(io("writing the log-begun marker in"))?;
    }
    Ok((lock, wal, recovered))
}

/// Opens the WAL and collects the recovered state of each group.
fn recover_wal(
    open: impl FnOnce(&mut RecordVisitor<'_>) -> Result<Wal, WalError>,
) -> Result<(Wal, HashMap<u32, RecoveredLog>), OpenError> {
    let mut replay = LogReplay::default();
    let mut visit = |group, kind, payload| replay.visit(group, kind, payload);
    let wal = open(&mut visit).map_err(|error| match error {
        WalError::Io { what, source } => OpenError::Io { what, source },
        corrupt @ (WalError::Corrupt { .. } | WalError::Missing { .. }) => OpenError::Corrupt(corrupt.to_string()),
    })?;
    let recovered = replay.finish().inspect_err(|_| wal.close());
    Ok((wal, recovered.map_err(|error| OpenError::Corrupt(error.to_string()))?))
}

/// Records this node's id in the data directory, or checks the id that is already there.
fn claim_directory(path: &Path, node: NodeId) -> Result<(), OpenError> {
    let io = |source| OpenError::Io {
        what: path.display().to_string(),
        source,
    };
    match std::fs::read_to_string(path) {
        Ok(text) if text.trim() == node.0.to_string() => Ok(()),
        Ok(text) => Err(OpenError::Options(format!(
            "the data directory belongs to node {}",
            text.trim().escape_debug()
        ))),
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            std::fs::write(path, format!("{}\n", node.0)).map_err(io)?;
            File::open(path).and_then(|file| file.sync_all()).map_err(io)
        }
        Err(error) => Err(io(error)),
    }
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
    remove_orphaned_files(inner).await?;
    start_scrubber(inner).await?;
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
    tasks.spawn_boxed(repair::run(Arc::downgrade(inner), inner.repairs.clone()));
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
    let meta = open_replica(inner, ShardId::META, me, members)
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

fn groups(inner: &HostInner) -> Vec<Arc<Group>> {
    inner.replicas().iter().map(|local| local.group.clone()).collect()
}

/// Applies each new cluster map: first the peer addresses, then the replica assignments. Also closes corrupt replicas.
/// Both jobs change the set of open replicas, so they share one task.
async fn follow_map(inner: Weak<HostInner>, mut maps: watch::Receiver<Option<Arc<ClusterMap>>>) {
    let Some(mut corruptions) = inner.upgrade().map(|inner| inner.context.corruptions.subscribe()) else {
        return;
    };
    loop {
        corruptions.mark_unchanged();
        if let Some(inner) = inner.upgrade() {
            close_corrupt_replicas(&inner).await;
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
            let holds_starts = map.run_state.is_paused || !map.run_state.mode.admits_users();
            inner.context.holds_starts.store(holds_starts, Ordering::Release);
            inner
                .context
                .peers
                .set_addresses(map.nodes.values().map(|node| (node.id, node.grpc.clone())));
            // Publish the map first: opening a replica can be slow, and bids for other shards already use the new map.
            if inner.map.borrow().epoch > 0 {
                inner.publish_map(map.clone());
            }
            let reconciled = reconcile_replicas(&inner, &map).await;
            must_retry = reconciled.as_ref().is_ok_and(|retained| !retained.is_empty());
            if let Err(reason) = reconciled {
                tracing::error!(%reason, "failed to match this node's replicas to the cluster map");
                inner
                    .context
                    .failed
                    .send_if_modified(|current| current.replace(reason.to_string()).is_none());
            }
            inner.reconciled_version.store(map.rebalance.version, Ordering::Release);
            inner.publish_map(map);
        }
        let changed = tokio::select! {
            changed = maps.changed() => changed,
            changed = corruptions.changed() => changed,
            () = tokio::time::sleep(RETENTION_POLL_INTERVAL), if must_retry => Ok(()),
        };
        if changed.is_err() {
            return;
        }
    }
}

/// Opens a group, starts its proposer, and registers it with the host and the Raft service.
pub(super) async fn open_replica(
    inner: &Arc<HostInner>,
    shard: ShardId,
    id: u64,
    members: BTreeMap<u64, ReplicaNode>,
) -> Result<Arc<Group>, GroupOpenError> {
    let opening = &inner.confirmations.opening;
    opening.lock().insert(shard, id);
    let recovered = inner.closed_logs.lock().remove(&shard.0);
    let opened = Group::open(&inner.context, shard, id, recovered).await;
    if matches!(opened, Err(GroupOpenError::Corrupt(..))) {
        opening.lock().remove(&shard);
    }
    let group = opened?;
    inner.begin_confirmation(&group, &members);
    let options = leader_state::LeaderOptions {
        clock: inner.options.clock,
        queue: inner.options.queue,
    };
    let log: Arc<dyn ReplicatedLog> = group.clone();
    let liveness = inner.liveness.clone();
    let wall: WallClock = Arc::new(move || liveness.cluster_time().wall());
    let (time, rounds) = (inner.options.time.clone(), inner.rounds.clone());
    let proposer = (shard != ShardId::META).then(|| Proposer::spawn(shard, log, options, time, wall, rounds));
    inner.replicas.write().insert(
        shard,
        Arc::new(LocalReplica {
            group: group.clone(),
            proposer,
        }),
    );
    inner.replicas_version.fetch_add(1, Ordering::Release);
    inner.registry.insert(group.clone());
    opening.lock().remove(&shard);
    // Rendezvous order for an auction shard, node order for shard 0.
    let order: Vec<u64> = match inner.options.node {
        _ if shard == ShardId::META => members.keys().copied().collect(),
        _ => initialization_order(inner, shard, &members),
    };
    let rank = order.iter().position(|member| *member == id).unwrap_or(order.len());
    inner
        .tasks
        .lock()
        .spawn_boxed(initialize_group(group.clone(), members, rank));
    Ok(group)
}

fn initialization_order(inner: &HostInner, shard: ShardId, members: &BTreeMap<u64, ReplicaNode>) -> Vec<u64> {
    let meta = inner.replica(ShardId::META);
    let map = meta.and_then(|local| local.group.replica.map.borrow().clone());
    map.map_or_else(
        || members.keys().copied().collect(),
        |map| map.replicas_of(shard).iter().map(|(_, replica)| replica.0).collect(),
    )
}

/// Initializes a new group's membership. The preferred replica does so at once and becomes leader; the others are a
/// fallback. A replica that joins an existing group has empty `members`, and is added by the leader.
async fn initialize_group(group: Arc<Group>, members: BTreeMap<u64, ReplicaNode>, rank: usize) {
    if members.is_empty() || !group.confirmed().await {
        return;
    }
    let (opened_at, rank) = (tokio::time::Instant::now(), u32::try_from(rank).unwrap_or(u32::MAX));
    tokio::time::sleep(INITIALIZE_AFTER * rank).await;
    // Distant members open their replicas later, and would refuse the vote. The first round trips can be overestimates.
    let is_member = |node| members.values().any(|member| member.node() == node);
    let delay = || loss_allowance(group.peers.round_trips.farthest_ms(is_member));
    while opened_at.elapsed() < INITIALIZE_AFTER * rank + delay() * rank.saturating_add(1) {
        tokio::time::sleep(INITIALIZE_POLL_INTERVAL).await;
    }
    if group.leadership().borrow().leader.is_some() {
        return;
    }
    if let Err(error) = group.initialize(members).await {
        tracing::debug!(shard = group.shard.0, %error, "the group is already initialized");
    }
}
