//! Opens the data directory: locks it, checks its owner and version, and recovers the WAL.
//!
//! ```text
//!   DIR/lock             held while the host lives
//!   DIR/node             this node's id, so that no other node opens the directory
//!   DIR/log-begun        marks that a WAL was created, so that a lost WAL is detected
//!   DIR/disk-id, roster  see `bootstrap`
//!   DIR/diverged         see `group::participation`
//!   DIR/wal-marks        see `host::confirmation::rollback`
//!   DIR/wal/             see `wal`
//!   DIR/snapshots/       see `snapshot`
//!   DIR/blocks/          see `blocks`
//!   DIR/cold/            see `cold`
//! ```

use crate::{
    bootstrap::{self, DiskState},
    error::OpenError,
    host::Options,
    metrics::DamageKind,
    state::cluster_version,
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
};
use disk::{AnyDisk, replace_file};
use erased::spawn_blocking;
use placement::{NodeId, ShardId};
use std::{
    collections::HashMap,
    fs::{File, TryLockError},
    io,
    path::Path,
};

const OWNER_FILE: &str = "node";

/// Counts damage that keeps the data directory from opening.
fn corrupt(kind: DamageKind, cause: String) -> OpenError {
    kind.count_found();
    OpenError::Corrupt(cause)
}

/// The directories for snapshots, packs and cold auctions.
pub(super) fn data_dirs(options: &Options, env: &IoEnv) -> (SnapshotDir, BlockDir, ColdDir) {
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
pub(super) async fn disk_state(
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
        return Err(corrupt(
            DamageKind::Wal,
            "the WAL is older than this node's membership".into(),
        ));
    }
    let is_member = meta_replica.is_some();
    if !is_member && recovered.values().any(|group| !group.is_unowned()) {
        return Err(corrupt(
            DamageKind::Wal,
            "the WAL has no replica of the meta shard".into(),
        ));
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

/// Such a directory may be a snapshot from before its first replica, even if it has no log.
pub(super) fn has_started_before(options: &Options, disk: &AnyDisk) -> bool {
    options.has_joined_before || bootstrap::has_disk_id(disk, &options.dir)
}

/// Locks the data directory, unless the disk is simulated, and recovers the WAL.
pub(super) async fn open_wal(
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
    if let Some(damage) = [OWNER_FILE, "format"]
        .iter()
        .find_map(|name| state_file_damage(&dir.join(name)))
    {
        return Err(corrupt(DamageKind::StateFile, damage));
    }
    claim_directory(dir, options.node)?;
    cluster_version::check_data_dir(&AnyDisk::Os, dir).map_err(|error| match error {
        cluster_version::DataDirError::Io(source) => io("reading")(source),
        newer @ (cluster_version::DataDirError::Newer(_) | cluster_version::DataDirError::Unparsable(_)) => {
            OpenError::NewerVersion(newer.to_string())
        }
    })?;
    let wal_marker = dir.join("log-begun");
    if wal_marker.exists() && !wal::exists(&dir.join("wal")) {
        // With an empty log the replicas would open as if they had never voted.
        return Err(corrupt(
            DamageKind::Wal,
            format!("the WAL of {} is gone", dir.display()),
        ));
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
        WalError::Corrupt { .. } | WalError::Missing { .. } => corrupt(DamageKind::Wal, error.to_string()),
    })?;
    let recovered = replay.finish().inspect_err(|_| wal.close());
    Ok((
        wal,
        recovered.map_err(|error| corrupt(DamageKind::Wal, error.to_string()))?,
    ))
}

/// Records this node's id in the data directory, or checks the id that is already there.
fn claim_directory(dir: &Path, node: NodeId) -> Result<(), OpenError> {
    let path = dir.join(OWNER_FILE);
    let io = |source| OpenError::Io {
        what: path.display().to_string(),
        source,
    };
    let claim = || replace_file(&AnyDisk::Os, dir, OWNER_FILE, format!("{}\n", node.0).as_bytes()).map_err(io);
    let owner = match std::fs::read_to_string(&path) {
        Ok(owner) => owner,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return claim(),
        Err(error) => return Err(io(error)),
    };
    match owner.trim() {
        "" if wal::exists(&dir.join("wal")) => {
            Err(corrupt(DamageKind::StateFile, format!("{} is empty", path.display())))
        }
        // Releases up to 0.4.0 leave an empty file if their first start is interrupted.
        "" => claim(),
        owner if owner == node.0.to_string() => Ok(()),
        owner => Err(OpenError::Options(format!(
            "the data directory belongs to node {}",
            owner.escape_debug()
        ))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_empty_owner_file_is_claimed_only_before_there_is_a_wal() {
        let dir = tempfile::tempdir().unwrap();
        let dir = dir.path();
        File::create(dir.join(OWNER_FILE)).unwrap();
        claim_directory(dir, NodeId(1)).unwrap();
        assert!(matches!(claim_directory(dir, NodeId(2)), Err(OpenError::Options(_))));

        let (wal, _) = recover_wal(|visit| Wal::open(&dir.join("wal"), wal::WalOptions::default(), visit)).unwrap();
        wal.close();
        claim_directory(dir, NodeId(1)).unwrap();
        File::create(dir.join(OWNER_FILE)).unwrap();
        assert!(matches!(claim_directory(dir, NodeId(1)), Err(OpenError::Corrupt(_))));
    }
}
