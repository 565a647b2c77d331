//! Races between background snapshot builds, snapshot installs and replica shutdown, and yielding during a long replay.

use super::StateMachine;
use crate::{
    config::RaftOptions,
    state::{
        ReplicatedState,
        store::{ReplicaStore, StoreOptions},
    },
    storage::{
        blocks::BlockDir,
        cold::ColdStore,
        log_store::LogStore,
        snapshot::{SnapshotDir, SnapshotFile},
        wal::{self, Wal},
    },
    types::{LeaderId, LogEntry, LogId, LogPayload},
};
use auction::RejectionLimits;
use disk::AnyDisk;
use openraft::{
    RaftSnapshotBuilder,
    storage::{RaftStateMachine, Snapshot},
    vote::RaftLeaderId,
};
use std::io;

const GROUP: u32 = 4;

impl ReplicaStore {
    /// Opens a store whose packs are in a directory beside its snapshot file.
    pub(crate) fn beside(
        file: SnapshotFile,
        limits: RejectionLimits,
        raft: &RaftOptions,
    ) -> io::Result<(ReplicaStore, ReplicatedState)> {
        let SnapshotDir { disk, dir } = file.dir();
        let config = BlockDir::new(disk, dir.join("blocks"), raft).config(1, 1);
        let options = StoreOptions {
            limits,
            merge_bytes: raft.merge_bytes,
            low_water_bytes: 0,
        };
        ReplicaStore::open(file, config, options, |_| Ok(()))
    }
}

impl StateMachine {
    /// Restores the state machine from the group's snapshot file, if there is one.
    pub(crate) fn open(
        log: LogStore,
        file: SnapshotFile,
        limits: RejectionLimits,
        cold: ColdStore,
    ) -> io::Result<StateMachine> {
        let (store, state) = ReplicaStore::beside(file, limits, &RaftOptions::default())?;
        Ok(StateMachine::new(log, store, state, cold))
    }
}

/// A state machine and its directory.
struct Fixture {
    dir: tempfile::TempDir,
    wal: Wal,
    file: SnapshotFile,
    machine: StateMachine,
}

impl Drop for Fixture {
    fn drop(&mut self) {
        self.wal.close();
    }
}

impl Fixture {
    async fn new() -> Fixture {
        let dir = tempfile::tempdir().unwrap();
        let options = wal::WalOptions {
            segment_bytes: 64 * 1024,
            preallocate: false,
            ..wal::WalOptions::default()
        };
        let wal = Wal::open(&dir.path().join("wal"), options, &mut |_, _, _| Ok(())).unwrap();
        let log = LogStore::open(GROUP, 7, wal.clone(), None, &RaftOptions::default()).await;
        let snapshot_dir = SnapshotDir {
            disk: AnyDisk::Os,
            dir: dir.path().to_owned(),
        };
        let file = SnapshotFile::new(&snapshot_dir, GROUP);
        let machine = StateMachine::open(
            log.unwrap(),
            file.clone(),
            RejectionLimits::default(),
            ColdStore::empty(),
        )
        .unwrap();
        Fixture {
            dir,
            wal,
            file,
            machine,
        }
    }

    async fn apply(&mut self, upto: u64) {
        let from = self
            .machine
            .applied_state()
            .await
            .unwrap()
            .0
            .map_or(1, |id| id.index + 1);
        let entries = (from..=upto).map(|index| {
            let log_id = LogId {
                leader_id: LeaderId::new(1, 1),
                index,
            };
            let payload = LogPayload::Blank;
            Ok((LogEntry { log_id, payload }, None))
        });
        self.machine.apply(futures_util::stream::iter(entries)).await.unwrap();
    }

    /// The last index of the snapshot that would be sent to peers, and of the one that a restart would load.
    async fn snapshot_indexes(&mut self) -> (Option<u64>, Option<u64>) {
        let sent = self.machine.get_current_snapshot().await.unwrap();
        let found = self.file.read().unwrap();
        let index = |id: Option<LogId>| id.map(|id| id.index);
        (
            sent.and_then(|snapshot| index(snapshot.meta.last_log_id)),
            found.and_then(|(meta, _)| index(meta.last_log_id)),
        )
    }
}

/// openraft builds a snapshot in a separate task, and installs a received one without waiting for that task.
#[tokio::test]
async fn late_build_does_not_replace_a_newer_installed_snapshot() {
    let (mut local, mut remote) = (Fixture::new().await, Fixture::new().await);
    local.apply(3).await;
    let mut late = local.machine.get_snapshot_builder().await;
    remote.apply(9).await;
    let newer = remote.machine.get_snapshot_builder().await.build_snapshot().await;
    let Snapshot { meta, snapshot } = newer.unwrap();
    local.machine.install_snapshot(&meta, snapshot).await.unwrap();
    assert_eq!(local.snapshot_indexes().await, (Some(9), Some(9)));
    let built = late.build_snapshot().await.unwrap();
    assert_eq!(
        local.snapshot_indexes().await,
        (Some(9), Some(9)),
        "the log is already purged up to 9"
    );
    assert_eq!(
        built.meta.last_log_id.map(|id| id.index),
        Some(9),
        "the builder returns the newer snapshot"
    );
    local.apply(12).await;
    local
        .machine
        .get_snapshot_builder()
        .await
        .build_snapshot()
        .await
        .unwrap();
    assert_eq!(
        local.snapshot_indexes().await,
        (Some(12), Some(12)),
        "later builds replace it"
    );
}

/// On shutdown, openraft does not wait for an install in progress either.
#[tokio::test]
async fn install_fails_after_the_replica_stopped() {
    let (mut local, mut remote) = (Fixture::new().await, Fixture::new().await);
    remote.apply(9).await;
    let sent = remote.machine.get_snapshot_builder().await.build_snapshot().await;
    let Snapshot { meta, snapshot } = sent.unwrap();
    local.file.close();
    assert!(local.machine.install_snapshot(&meta, snapshot).await.is_err());
    assert_eq!(local.snapshot_indexes().await, (None, None));
}

/// A stopped replica must not write its snapshot, because the file name belongs to its replacement.
#[tokio::test]
async fn build_writes_nothing_after_the_replica_stopped() {
    let mut local = Fixture::new().await;
    local.apply(3).await;
    let mut late = local.machine.get_snapshot_builder().await;
    local.file.close();
    assert!(late.build_snapshot().await.is_err());
    let names = std::fs::read_dir(local.dir.path()).unwrap().flatten();
    let files = names.filter(|name| name.path().is_file()).count();
    assert_eq!((local.snapshot_indexes().await, files), ((None, None), 0));
}

/// At startup a node replays the log since its last snapshot, which can take seconds.
#[tokio::test]
async fn long_replay_yields_to_other_tasks() {
    let mut local = Fixture::new().await;
    let (yields, count) = tokio::sync::watch::channel(0_u32);
    let other = tokio::spawn(async move {
        loop {
            yields.send_modify(|yields| *yields += 1);
            tokio::task::yield_now().await;
        }
    });
    local.apply(10 * super::COMMANDS_PER_YIELD as u64).await;
    assert!(*count.borrow() >= 9, "{} yields", *count.borrow());
    other.abort();
}

#[tokio::test]
async fn repeated_reads_of_a_corrupt_block_log_one_line() {
    let fixture = Fixture::new().await;
    let path = fixture.dir.path().join("log");
    let log = std::fs::File::create(&path).unwrap();
    let error = io::Error::new(io::ErrorKind::InvalidData, "a flipped bit");
    tracing::subscriber::with_default(tracing_subscriber::fmt().with_writer(log).finish(), || {
        for _ in 0..100 {
            fixture.machine.replica.report_damage(&error);
        }
    });
    let logged = std::fs::read_to_string(&path).unwrap();
    assert_eq!(logged.matches("a flipped bit").count(), 1, "{logged}");
}
