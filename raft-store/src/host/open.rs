//! Host startup: locks the data directory, recovers the WAL, and opens shard 0 and the shards assigned to this node.
//!
//! ```text
//!   DIR/lock             held while the host lives
//!   DIR/node             this node's id, so that no other node opens the directory
//!   DIR/log-begun        marks that a WAL was created, so that a lost WAL is detected
//!   DIR/disk-id, roster  see `bootstrap`
//!   DIR/wal/             see `wal`
//!   DIR/snapshots/       see `snapshot`
//!   DIR/cold/            see `cold`
//! ```

use super::{
    Host, Inner, OpenError, Seat,
    admission::{self, AdmissionState},
    care,
    seats::{Own, shut_hurt, take_seats},
};
use crate::{
    bootstrap::{self, DiskState},
    clock::{
        compare,
        fleet::Fleet,
        office,
        proposer::{Proposer, Wall},
    },
    cold::{self, ColdDir, pager},
    fitness::Fitness,
    group::{Ground, Group, NotOpened},
    janitor,
    log_store::Found,
    meta, mover,
    moves::Crew,
    options::Options,
    peers::Peers,
    port::Log,
    pulse::{self, Pulse},
    server::Groups,
    snapshot::SnapshotDir,
    state_machine::blocking,
    types::Home,
    versions::{self, Agreed},
    wal::{self, Visit, Wal, WalError, disk::AnyDisk},
    world::World,
};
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

pub(super) async fn open(options: Options, world: World) -> Result<Host, OpenError> {
    check(&options)?;
    let (lock, wal, found) = match &world.disk {
        AnyDisk::Os => {
            let options = options.clone();
            let opened = spawn_blocking(move || open_disk(&options)).await;
            let (lock, wal, found) = opened.map_err(|error| OpenError::Raft(error.to_string()))??;
            (Some(lock), wal, found)
        }
        #[cfg(feature = "sim")]
        AnyDisk::Sim(disk) => {
            let open = |visit: &mut Visit<'_>| Wal::open_as_task(disk.clone(), &options.dir, options.wal, visit);
            let (wal, found) = recover(open)?;
            (None, wal, found)
        }
    };
    let (snapshots, cold) = places(&options, &world);
    let admission = disk_state(&options, &snapshots.disk, &found).await?;
    let peers = Arc::new(Peers::new(options.raft.clone(), options.dial.clone()));
    peers.set_addresses(options.founders.iter().map(|node| (node.id, node.grpc.clone())));
    let failed = watch::channel(None).0;
    let ground = Ground {
        wal,
        peers,
        snapshots,
        cold,
        low_water: options.wal.low_water_bytes,
        raft: options.raft.clone(),
        limits: options.limits,
        agreed: Arc::new(Agreed::new(failed.clone())),
        failed,
        began: tokio::time::Instant::now(),
        led: watch::channel(0).0,
        woken: watch::channel(0).0,
        hurt: watch::channel(0).0,
    };
    let service = Groups::default();
    let fitness = Arc::new(Fitness::default());
    // Quiescing nodes send heartbeats at half rate. A peer's clock is ignored only after six of those are missed.
    let six = u64::try_from(options.raft.heartbeat.as_millis())
        .unwrap_or(u64::MAX)
        .saturating_mul(12);
    let compare = compare::Options {
        silent_ms: options.compare.silent_ms.max(six),
        ..options.compare
    };
    let fleet = Fleet::new(options.time.clone(), compare, fitness.clone());
    let pulse = Pulse::new(options.node, &ground, service.clone(), fleet);
    let inner = Arc::new(Inner {
        options,
        ground,
        admission: Mutex::new(AdmissionState::new(admission)),
        found: Mutex::new(found),
        seats: RwLock::default(),
        seats_version: AtomicU64::new(0),
        service,
        pulse: Arc::new(pulse),
        fitness,
        map: watch::channel(Arc::new(ClusterMap::default())).0,
        seated: AtomicU64::new(u64::MAX),
        waits: watch::channel(BTreeMap::new()).0,
        tasks: Mutex::new(JoinSet::new()),
        meta_tasks: Mutex::new(JoinSet::new()),
        refounding: tokio::sync::Mutex::new(()),
        _lock: lock,
    });
    start(&inner).await?;
    Ok(Host { inner })
}

/// The directories for snapshots and cold auctions.
fn places(options: &Options, world: &World) -> (SnapshotDir, ColdDir) {
    let disk = world.disk.prompt();
    let snapshots = SnapshotDir {
        disk: disk.clone(),
        dir: options.dir.join("snapshots"),
    };
    let cold = ColdDir {
        disk,
        dir: options.dir.join("cold"),
    };
    (snapshots, cold)
}

/// Reports whether the directory belongs to a cluster member.
async fn disk_state(options: &Options, disk: &AnyDisk, found: &HashMap<u32, Found>) -> Result<DiskState, OpenError> {
    let meta = found.get(&ShardId::META.0);
    let born = meta.and_then(Found::born);
    if born.zip(options.joined).is_some_and(|(born, joined)| born < joined.0) {
        return Err(OpenError::Damaged(
            "the WAL is older than this node's membership".into(),
        ));
    }
    let is_member = born.is_some();
    if !is_member && found.values().any(|group| !group.is_nobodys()) {
        return Err(OpenError::Damaged("the WAL has no replica of the meta shard".into()));
    }
    let is_member = is_member || options.joined.is_some();
    let (disk, dir) = (disk.clone(), options.dir.clone());
    let state = blocking(move || match is_member {
        true => bootstrap::load_roster(&disk, &dir).map(DiskState::Member),
        false => bootstrap::load_or_create_disk_id(&disk, &dir).map(DiskState::Empty),
    });
    state.await.map_err(|source| OpenError::Io {
        what: format!("reading the bootstrap state in {}", options.dir.display()),
        source,
    })
}

fn check(options: &Options) -> Result<(), OpenError> {
    let bad = |what: &str| Err(OpenError::Options(what.to_owned()));
    let founders: std::collections::BTreeSet<NodeId> = options.founders.iter().map(|node| node.id).collect();
    if options.shards == 0 {
        return bad("shards must be at least 1");
    }
    if founders.len() != options.founders.len() {
        return bad("a founder is named twice");
    }
    if founders.len() > meta::VOTERS_MAX {
        return bad("more founders than keep the cluster map");
    }
    Ok(())
}

fn open_disk(options: &Options) -> Result<(File, Wal, HashMap<u32, Found>), OpenError> {
    let dir = &options.dir;
    let io = |what: &str| {
        let what = format!("{what} {}", dir.display());
        move |source| OpenError::Io { what, source }
    };
    std::fs::create_dir_all(dir.join("snapshots")).map_err(io("making"))?;
    let lock = File::create(dir.join("lock")).map_err(io("locking"))?;
    match lock.try_lock() {
        Ok(()) => {}
        Err(TryLockError::WouldBlock) => return Err(OpenError::InUse(dir.display().to_string())),
        Err(TryLockError::Error(source)) => return Err(io("locking")(source)),
    }
    own(&dir.join("node"), options.node)?;
    versions::check_folder(&AnyDisk::Os, dir)
        .map_err(io("reading"))?
        .map_err(OpenError::Newer)?;
    let begun = dir.join("log-begun");
    if begun.exists() && !wal::exists(&dir.join("wal")) {
        // With an empty log the replicas would open as if they had never voted.
        return Err(OpenError::Damaged(format!("the WAL of {} is gone", dir.display())));
    }
    let (wal, found) = recover(|visit| Wal::open(&dir.join("wal"), options.wal, visit))?;
    if !begun.exists() {
        let made = File::create(&begun).and_then(|file| file.sync_all());
        made.and_then(|()| File::open(dir)?.sync_all()).map_err(io("marking"))?;
    }
    Ok((lock, wal, found))
}

/// Opens the WAL and collects the recovered state of each group.
fn recover(
    open: impl FnOnce(&mut Visit<'_>) -> Result<Wal, WalError>,
) -> Result<(Wal, HashMap<u32, Found>), OpenError> {
    let mut found: HashMap<u32, Found> = HashMap::new();
    let mut visit = |group, kind, payload| found.entry(group).or_default().take(kind, payload);
    let wal = open(&mut visit).map_err(|error| match error {
        WalError::Io { what, source } => OpenError::Io { what, source },
        damaged @ (WalError::Damaged { .. } | WalError::Missing { .. }) => OpenError::Damaged(damaged.to_string()),
    })?;
    Ok((wal, found))
}

/// Records this node's id in the data directory, or checks the id that is already there.
fn own(path: &Path, node: NodeId) -> Result<(), OpenError> {
    let io = |source| OpenError::Io {
        what: path.display().to_string(),
        source,
    };
    match std::fs::read_to_string(path) {
        Ok(text) if text.trim() == node.0.to_string() => Ok(()),
        Ok(text) => Err(OpenError::Options(format!(
            "the folder belongs to node {}",
            text.trim().escape_debug()
        ))),
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            std::fs::write(path, format!("{}\n", node.0)).map_err(io)?;
            File::open(path).and_then(|file| file.sync_all()).map_err(io)
        }
        Err(error) => Err(io(error)),
    }
}

/// Deletes the cold files of replicas that no longer exist in the WAL.
async fn sweep(inner: &Inner) -> Result<(), OpenError> {
    let here = |found: &(&u32, &Found)| !found.1.is_nobodys();
    let here: BTreeSet<u32> = inner.found.lock().iter().filter(here).map(|found| *found.0).collect();
    let place = inner.ground.cold.clone();
    let swept = blocking(move || cold::sweep(&place.disk, &place.dir, |group| here.contains(&group)));
    let files = swept.await.map_err(|source| OpenError::Io {
        what: format!("sweeping {}", inner.ground.cold.dir.display()),
        source,
    })?;
    if files > 0 {
        tracing::info!(files, "settled auctions of replicas that are no more were cleared");
    }
    Ok(())
}

async fn start(inner: &Arc<Inner>) -> Result<(), OpenError> {
    sweep(inner).await?;
    let options = &inner.options;
    // The WAL takes precedence over the config: the node may have rejoined since.
    let known = inner.born(ShardId::META).or(options.joined);
    match known {
        Some(replica) => start_meta(inner, Some(replica)).await?,
        // A single initial member has no peer to wait for.
        None if options.founders.len() <= 1 => admit_and_start_meta(inner).await?,
        // Peers can only reply once the caller serves gRPC, so this must not block `open`.
        None => {
            let host = inner.clone();
            inner.tasks.lock().spawn(async move {
                if let Err(error) = admit_and_start_meta(&host).await {
                    host.ground.failed.send_replace(Some(error.to_string()));
                }
            });
        }
    }
    let weak = Arc::downgrade(inner);
    let groups = move || weak.upgrade().map_or_else(Vec::new, |inner| groups(&inner));
    let mut tasks = inner.tasks.lock();
    tasks.spawn(janitor::run(inner.ground.wal.clone(), options.raft.clone(), groups));
    let weak = Arc::downgrade(inner);
    let groups = move || weak.upgrade().map_or_else(Vec::new, |inner| self::groups(&inner));
    tasks.spawn(pager::run(options.raft.cold_after, groups));
    let weak = Arc::downgrade(inner);
    tasks.spawn(pulse::run(inner.pulse.clone(), move |seen| {
        let inner = weak.upgrade()?;
        let version = inner.seats_version.load(Ordering::Acquire);
        Some(pulse::Now {
            version,
            seats: (version != seen).then(|| inner.seats()),
            map: inner.map.borrow().clone(),
        })
    }));
    tasks.spawn(care::run(Arc::downgrade(inner)));
    let weak = Arc::downgrade(inner);
    let groups = move || weak.upgrade().map_or_else(Vec::new, |inner| self::groups(&inner));
    let (maps, led) = (inner.map.subscribe(), inner.ground.led.subscribe());
    tasks.spawn(versions::raise_rules(groups, maps, led));
    Ok(())
}

async fn admit_and_start_meta(inner: &Arc<Inner>) -> Result<(), OpenError> {
    let options = &inner.options;
    let me = options.founders.iter().find(|node| node.id == options.node);
    let disk = inner.admission.lock().disk().clone();
    let (Some(me), DiskState::Empty(disk_id)) = (me, disk) else {
        return Err(OpenError::Options("this node is no founder, and has not joined".into()));
    };
    let fresh = admission::admit(inner, me, disk_id).await;
    start_meta(inner, fresh.map_err(|source| bootstrap_error(inner, source))?).await
}

/// Opens the meta replica: `replica`, or the one that this node has as an initial member.
async fn start_meta(inner: &Arc<Inner>, replica: Option<ReplicaId>) -> Result<(), OpenError> {
    let options = &inner.options;
    let mut members = meta::members(&options.founders);
    let initial = members.iter().find(|(_, home)| home.node() == options.node);
    let initial = initial.map(|(id, _)| *id);
    let me = replica.map(|replica| replica.0).or(initial);
    let me = me.ok_or_else(|| OpenError::Options("this node is no founder, and has not joined".into()))?;
    if Some(me) != initial {
        members.clear();
    } else if members.len() == 1 {
        inner.service.refuse_peers_while_alone();
    }
    open_meta(inner, me, members).await?;
    let (disk, dir) = (inner.ground.snapshots.disk.clone(), options.dir.clone());
    let removed = blocking(move || bootstrap::remove_disk_id(&disk, &dir)).await;
    removed.map_err(|source| bootstrap_error(inner, source))
}

fn bootstrap_error(inner: &Inner, source: io::Error) -> OpenError {
    let what = format!("writing the bootstrap state in {}", inner.options.dir.display());
    OpenError::Io { what, source }
}

/// Opens the replica of shard 0 and starts the tasks that depend on it.
pub(super) async fn open_meta(inner: &Arc<Inner>, me: u64, members: BTreeMap<u64, Home>) -> Result<(), OpenError> {
    let options = &inner.options;
    if let Some(why) = inner.hurt(ShardId::META, ReplicaId(me)) {
        return Err(OpenError::Damaged(format!(
            "the WAL has lost records of the meta shard: {why}"
        )));
    }
    let founder = !members.is_empty();
    let meta = seat(inner, ShardId::META, me, members).await.map_err(|why| match why {
        NotOpened::Failed(why) => OpenError::Raft(why),
        NotOpened::Hurt(why, _) => OpenError::Damaged(why),
    })?;
    let crew = Crew {
        me: options.node,
        here: Arc::new(Own(Arc::downgrade(inner))),
        peers: inner.ground.peers.clone(),
    };
    let mut tasks = inner.meta_tasks.lock();
    if founder {
        tasks.spawn(meta::bear(meta.clone(), options.founders.clone(), options.shards));
    }
    let waits = inner.waits.clone();
    tasks.spawn(mover::run(meta.clone(), crew, options.moves, options.pace, waits));
    tasks.spawn(follow_map(Arc::downgrade(inner), meta.replica.map.subscribe()));
    Ok(())
}

fn groups(inner: &Inner) -> Vec<Arc<Group>> {
    inner.seats().iter().map(|seat| seat.group.clone()).collect()
}

/// Applies each new cluster map: first the peer addresses, then the replica assignments. Also closes corrupt replicas.
/// Both jobs change the set of open replicas, so they share one task.
async fn follow_map(inner: Weak<Inner>, mut maps: watch::Receiver<Option<Arc<ClusterMap>>>) {
    let Some(mut hurt) = inner.upgrade().map(|inner| inner.ground.hurt.subscribe()) else {
        return;
    };
    loop {
        hurt.mark_unchanged();
        if let Some(inner) = inner.upgrade() {
            shut_hurt(&inner).await;
        }
        let map = maps.borrow_and_update().clone();
        if let Some(map) = map {
            let Some(inner) = inner.upgrade() else { return };
            let version = map.cluster_version();
            let rises = version > inner.ground.agreed.version();
            let (disk, dir) = (inner.ground.snapshots.disk.clone(), inner.options.dir.clone());
            let mark = || blocking(move || versions::mark_folder(&disk, &dir, version));
            if rises && let Err(error) = mark().await {
                let why = format!("marking the folder's version: {error}");
                inner
                    .ground
                    .failed
                    .send_if_modified(|present| present.replace(why).is_none());
                return;
            }
            inner.ground.agreed.take(version);
            inner
                .ground
                .peers
                .set_addresses(map.nodes.values().map(|node| (node.id, node.grpc.clone())));
            // Publish the map first: opening a replica can be slow, and bids for other shards already use the new map.
            if inner.map.borrow().epoch > 0 {
                inner.map.send_replace(map.clone());
            }
            if let Err(why) = take_seats(&inner, &map).await {
                tracing::error!(%why, "a shard of this node can't open");
                inner
                    .ground
                    .failed
                    .send_if_modified(|present| present.replace(why).is_none());
            }
            inner.seated.store(map.steering.version, Ordering::Release);
            inner.map.send_replace(map);
        }
        let changed = tokio::select! {
            changed = maps.changed() => changed,
            changed = hurt.changed() => changed,
        };
        if changed.is_err() {
            return;
        }
    }
}

/// Opens a group, starts its proposer, and registers it with the host and the Raft service.
pub(super) async fn seat(
    inner: &Arc<Inner>,
    shard: ShardId,
    id: u64,
    members: BTreeMap<u64, Home>,
) -> Result<Arc<Group>, NotOpened> {
    let found = inner.found.lock().remove(&shard.0);
    let group = Group::open(&inner.ground, shard, id, found).await?;
    let options = office::Options {
        clock: inner.options.clock,
        lanes: inner.options.lanes,
    };
    let log: Arc<dyn Log> = group.clone();
    let pulse = inner.pulse.clone();
    let wall: Wall = Arc::new(move || pulse.fleet().wall());
    let time = inner.options.time.clone();
    let proposer = (shard != ShardId::META).then(|| Proposer::spawn(shard, log, options, time, wall));
    inner.seats.write().insert(
        shard,
        Arc::new(Seat {
            group: group.clone(),
            proposer,
        }),
    );
    inner.seats_version.fetch_add(1, Ordering::Release);
    inner.service.insert(group.clone());
    // Rendezvous order for an auction shard, node order for shard 0.
    let order: Vec<u64> = match inner.options.node {
        _ if shard == ShardId::META => members.keys().copied().collect(),
        _ => order(inner, shard, &members),
    };
    let rank = order.iter().position(|member| *member == id).unwrap_or(order.len());
    inner.tasks.lock().spawn(give_members(group.clone(), members, rank));
    Ok(group)
}

fn order(inner: &Inner, shard: ShardId, members: &BTreeMap<u64, Home>) -> Vec<u64> {
    let meta = inner.seat(ShardId::META);
    let map = meta.and_then(|seat| seat.group.replica.map.borrow().clone());
    map.map_or_else(
        || members.keys().copied().collect(),
        |map| map.replicas_of(shard).iter().map(|(_, replica)| replica.0).collect(),
    )
}

/// Initializes a new group's membership. The preferred replica does so at once and becomes leader; the others are a
/// fallback. A replica that joins an existing group has empty `members`, and is added by the leader.
async fn give_members(group: Arc<Group>, members: BTreeMap<u64, Home>, rank: usize) {
    if members.is_empty() {
        return;
    }
    tokio::time::sleep(INITIALIZE_AFTER * u32::try_from(rank).unwrap_or(u32::MAX)).await;
    if group.leadership().borrow().leader.is_some() {
        return;
    }
    if let Err(error) = group.initialize(members).await {
        tracing::debug!(shard = group.shard.0, %error, "the group has members already");
    }
}
