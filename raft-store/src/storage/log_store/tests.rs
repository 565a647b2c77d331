//! Runs openraft's storage test suite on our log and state machine, and checks what survives a reopen.

use super::{LogStore, RecoveredLog, SkippedWrite, replay::LogReplay};
use crate::{
    config::RaftOptions,
    state::machine::StateMachine,
    storage::{
        cold::ColdStore,
        snapshot::SnapshotFile,
        wal::{self, Wal},
    },
    types::{LeaderId, LogEntry, LogId, LogPayload, TypeConfig, Vote},
};
use auction::RejectionLimits;
use openraft::{
    RaftLogReader, StorageError,
    storage::{IOFlushed, RaftLogStorage},
    testing::log::{StoreBuilder, Suite},
    type_config::TypeConfigExt,
    vote::RaftLeaderId,
};
use std::{collections::HashMap, path::Path};

const GROUP: u32 = 4;
const REPLICA: u64 = 7;

/// Closes and deletes the test's WAL on drop.
struct WalGuard {
    wal: Wal,
    _dir: tempfile::TempDir,
}

impl Drop for WalGuard {
    fn drop(&mut self) {
        self.wal.close();
    }
}

fn recover(dir: &Path) -> (Wal, HashMap<u32, RecoveredLog>) {
    let mut replay = LogReplay::default();
    let mut visit = |group, kind, payload| replay.visit(group, kind, payload);
    let options = wal::WalOptions {
        segment_bytes: 64 * 1024,
        preallocate: false,
        ..wal::WalOptions::default()
    };
    let wal = Wal::open(dir, options, &mut visit).unwrap();
    (wal, replay.finish().unwrap())
}

async fn reopen(dir: &Path, replica: u64) -> LogStore {
    let (wal, mut found) = recover(dir);
    LogStore::open(GROUP, replica, wal, found.remove(&GROUP), &RaftOptions::default())
        .await
        .unwrap()
}

struct Builder;

impl StoreBuilder<TypeConfig, LogStore, StateMachine, WalGuard> for Builder {
    async fn build(&self) -> Result<(WalGuard, LogStore, StateMachine), StorageError<TypeConfig>> {
        let dir = tempfile::tempdir().unwrap();
        let (wal, _) = recover(dir.path());
        let log = LogStore::open(GROUP, 0, wal.clone(), None, &RaftOptions::default())
            .await
            .unwrap();
        let snapshot_dir = crate::storage::snapshot::SnapshotDir {
            disk: disk::AnyDisk::Os,
            dir: dir.path().to_owned(),
        };
        let file = SnapshotFile::new(&snapshot_dir, GROUP);
        let machine = StateMachine::open(log.clone(), file, RejectionLimits::default(), ColdStore::empty()).unwrap();
        Ok((WalGuard { wal, _dir: dir }, log, machine))
    }
}

#[test]
fn openraft_storage_suite_passes() {
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build()
        .unwrap();
    runtime.block_on(Suite::test_all(Builder)).unwrap();
}

pub(super) fn log_id(term: u64, index: u64) -> LogId {
    LogId {
        leader_id: LeaderId::new(term, 1),
        index,
    }
}

pub(super) async fn append(log: &mut LogStore, term: u64, indexes: std::ops::Range<u64>) {
    let entries: Vec<LogEntry> = indexes
        .map(|index| LogEntry {
            log_id: log_id(term, index),
            payload: LogPayload::Blank,
        })
        .collect();
    let (tx, rx) = TypeConfig::oneshot();
    log.append(entries, IOFlushed::signal(tx)).await.unwrap();
    rx.await.unwrap().unwrap();
}

thread_local! {
    /// The write that logs on this thread skip, as an injected bug.
    pub(super) static SKIPPED: std::cell::Cell<Option<SkippedWrite>> = const { std::cell::Cell::new(None) };
}

/// The state of a log after reopening.
#[derive(PartialEq, Debug)]
struct ReopenedLog {
    vote: Option<Vote>,
    committed: Option<LogId>,
    purged: Option<LogId>,
    last: Option<LogId>,
    entries: Vec<LogId>,
}

async fn reopened(dir: &Path) -> ReopenedLog {
    let mut log = reopen(dir, REPLICA).await;
    let state = log.get_log_state().await.unwrap();
    let entries = log.try_get_log_entries(0..100).await.unwrap();
    let reopened = ReopenedLog {
        vote: log.read_vote().await.unwrap(),
        committed: log.read_committed().await.unwrap(),
        purged: state.last_purged_log_id,
        last: state.last_log_id,
        entries: entries.iter().map(|entry| entry.log_id).collect(),
    };
    log.wal.close();
    reopened
}

/// Writes a vote and ten entries, then replaces the last four with three from a new leader.
async fn vote_append_and_truncate(dir: &Path) {
    let mut log = reopen(dir, REPLICA).await;
    log.save_vote(&Vote::new(2, 9)).await.unwrap();
    log.save_vote(&Vote::new_committed(3, 1)).await.unwrap();
    append(&mut log, 1, 0..10).await;
    log.truncate_after(Some(log_id(1, 5))).await.unwrap();
    append(&mut log, 3, 6..9).await;
    log.purge(log_id(1, 2)).await.unwrap();
    log.save_committed(Some(log_id(3, 7))).await.unwrap();
    log.wal.close();
}

fn expected_log() -> ReopenedLog {
    ReopenedLog {
        vote: Some(Vote::new_committed(3, 1)),
        committed: Some(log_id(3, 7)),
        purged: Some(log_id(1, 2)),
        last: Some(log_id(3, 8)),
        entries: [(1, 3), (1, 4), (1, 5), (3, 6), (3, 7), (3, 8)]
            .map(|(term, index)| log_id(term, index))
            .to_vec(),
    }
}

#[tokio::test]
async fn vote_and_entries_survive_a_reopen() {
    let dir = tempfile::tempdir().unwrap();
    vote_append_and_truncate(dir.path()).await;
    assert_eq!(reopened(dir.path()).await, expected_log());
}

/// Shows that the previous test detects a skipped write. Simulations rarely expose a skipped truncation: the new
/// entries must end before the old ones did, and the process must crash before more arrive.
#[tokio::test]
async fn skipped_writes_are_detected() {
    for (skipped, without) in [
        (
            SkippedWrite::Vote,
            ReopenedLog {
                vote: None,
                ..expected_log()
            },
        ),
        (
            SkippedWrite::Truncate,
            ReopenedLog {
                // The old leader's last entry reappears and is even treated as committed.
                last: Some(log_id(1, 9)),
                committed: Some(log_id(1, 9)),
                entries: [expected_log().entries, vec![log_id(1, 9)]].concat(),
                ..expected_log()
            },
        ),
    ] {
        let dir = tempfile::tempdir().unwrap();
        SKIPPED.set(Some(skipped));
        vote_append_and_truncate(dir.path()).await;
        SKIPPED.set(None);
        assert_eq!(reopened(dir.path()).await, without, "{skipped:?}");
    }
}

/// A granted vote is written at once, and a committed vote only with the leader's first entries.
#[tokio::test]
async fn committed_vote_is_deferred_to_the_next_append() {
    let dir = tempfile::tempdir().unwrap();
    let (given, elected) = (Vote::new(4, 2), Vote::new_committed(4, 2));
    for (entries, found) in [(false, given), (true, elected)] {
        let mut log = reopen(dir.path(), REPLICA).await;
        log.save_vote(&given).await.unwrap();
        log.save_vote(&elected).await.unwrap();
        assert_eq!(log.read_vote().await.unwrap(), Some(elected));
        if entries {
            append(&mut log, 4, 0..1).await;
        }
        log.wal.close();
        let mut log = reopen(dir.path(), REPLICA).await;
        assert_eq!(log.read_vote().await.unwrap(), Some(found), "entries: {entries}");
        log.wal.close();
    }
}

#[tokio::test]
async fn rewrite_preserves_the_log() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = reopen(dir.path(), REPLICA).await;
    append(&mut log, 1, 0..20).await;
    log.rewrite().await.unwrap();
    append(&mut log, 1, 20..22).await;
    log.wal.close();
    let mut log = reopen(dir.path(), REPLICA).await;
    let indexes: Vec<u64> = log
        .try_get_log_entries(..)
        .await
        .unwrap()
        .iter()
        .map(|entry| entry.log_id.index)
        .collect();
    assert_eq!(indexes, (0..22).collect::<Vec<_>>());
    log.wal.close();
}

/// Once its segment is deleted, a vote survives as a copy in the later segments' checkpoints.
#[tokio::test]
async fn vote_survives_deletion_of_its_segment() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = reopen(dir.path(), REPLICA).await;
    let vote = Vote::new(9, 2);
    log.save_vote(&vote).await.unwrap();
    // Write and purge enough for the vote's segment to be deleted.
    for n in 0..40 {
        append(&mut log, 1, n * 100..(n + 1) * 100).await;
        log.purge(log_id(1, n * 100 + 90)).await.unwrap();
    }
    log.wal.close();
    let first = dir.path().join("wal-0000000000000001.seg");
    assert!(!first.exists(), "the first segment should be gone");
    let mut log = reopen(dir.path(), REPLICA).await;
    assert_eq!(log.read_vote().await.unwrap(), Some(vote));
    let state = log.get_log_state().await.unwrap();
    assert_eq!(
        (state.last_purged_log_id, state.last_log_id),
        (Some(log_id(1, 3990)), Some(log_id(1, 3999)))
    );
    log.wal.close();
}

/// A replica with a corrupt record cannot open, whatever else its log holds. A replica with a new id can.
#[tokio::test]
async fn corrupt_replica_stays_offline_and_a_new_id_opens() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = reopen(dir.path(), REPLICA).await;
    append(&mut log, 1, 0..10).await;
    log.wal.close();
    let path = dir.path().join("wal-0000000000000001.seg");
    let mut file = std::fs::read(&path).unwrap();
    // Corrupt one entry in the middle and leave its neighbours intact.
    // Only aligned words are compared: the last byte of a random salt or checksum, followed by zeros, can also read as 4.
    let word = file.chunks_mut(8).find(|word| **word == 4u64.to_le_bytes()).unwrap();
    word[0] ^= 1;
    std::fs::write(&path, file).unwrap();
    let (wal, mut found) = recover(dir.path());
    let found = found.remove(&GROUP).unwrap();
    assert!(found.corruption(REPLICA).is_some() && found.corruption(REPLICA + 1).is_none());
    let there: Vec<u64> = found.entries().map(|entry| entry.log_id.index).collect();
    let gap = (0..10).find(|index| !there.contains(index)).unwrap();
    assert!(gap > 0 && there.last() == Some(&9), "{there:?}");
    assert_eq!(
        found.last_term_and_index(),
        (1, gap - 1),
        "entries after a gap are unusable"
    );
    let refused = LogStore::open(GROUP, REPLICA, wal.clone(), Some(found), &RaftOptions::default()).await;
    assert!(matches!(
        refused,
        Err(super::LogOpenError::Corrupt { replica: REPLICA, .. })
    ));
    wal.close();
    let mut log = reopen(dir.path(), REPLICA + 1).await;
    assert_eq!(log.get_log_state().await.unwrap().last_log_id, None);
    log.wal.close();
}

/// A new replica in an old directory must not inherit the old log or, above all, the old vote.
#[tokio::test]
async fn log_of_another_replica_is_discarded() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = reopen(dir.path(), REPLICA).await;
    log.save_vote(&Vote::new(5, 5)).await.unwrap();
    append(&mut log, 1, 0..3).await;
    log.wal.close();
    for _ in 0..2 {
        let mut log = reopen(dir.path(), REPLICA + 1).await;
        assert_eq!(log.read_vote().await.unwrap(), None);
        assert_eq!(log.get_log_state().await.unwrap().last_log_id, None);
        log.wal.close();
    }
}

#[tokio::test]
async fn reads_for_followers_are_bounded_in_bytes_and_never_empty() {
    let dir = tempfile::tempdir().unwrap();
    let (wal, _) = recover(dir.path());
    let options = RaftOptions {
        append_bytes_max: 300,
        ..RaftOptions::default()
    };
    let mut log = LogStore::open(GROUP, REPLICA, wal, None, &options).await.unwrap();
    append(&mut log, 1, 0..10).await;
    // A blank entry counts as 128 bytes.
    assert_eq!(log.limited_get_log_entries(0, 10).await.unwrap().len(), 2);
    log.append_bytes_max = 1;
    assert_eq!(log.limited_get_log_entries(4, 10).await.unwrap().len(), 1);
    log.wal.close();
}

#[tokio::test]
async fn purge_retains_the_requested_bytes() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = reopen(dir.path(), REPLICA).await;
    append(&mut log, 1, 0..10).await;
    let check = |upto, keep, expected| assert_eq!(log.purgeable_index(upto, keep), expected, "upto {upto} keep {keep}");
    check(9, 0, Some(9));
    check(5, 0, Some(5));
    check(9, 128 * 4, Some(5));
    check(3, 128 * 4, Some(3));
    check(9, 128 * 100, None);
    log.wal.close();
}

/// A snapshot file that is truncated or has any corrupt byte is rejected.
#[tokio::test]
async fn corrupt_snapshot_is_refused_at_every_byte() {
    use openraft::{RaftSnapshotBuilder, storage::RaftStateMachine};
    let (guard, _, mut machine) = Builder.build().await.unwrap();
    assert!(machine.get_current_snapshot().await.unwrap().is_none());
    machine.get_snapshot_builder().await.build_snapshot().await.unwrap();
    let current = machine.get_current_snapshot().await.unwrap().unwrap();
    current.snapshot.unwrap().file.mark_suspect();
    let path = guard._dir.path().join("shard-0004.snap");
    let (disk, dir) = (disk::AnyDisk::Os, guard._dir.path().to_owned());
    let file = SnapshotFile::new(&crate::storage::snapshot::SnapshotDir { disk, dir }, GROUP);
    let whole = std::fs::read(&path).unwrap();
    for at in (0..whole.len()).filter(|at| !(28..32).contains(at)) {
        let mut damaged = whole.clone();
        damaged[at] ^= 1;
        std::fs::write(&path, damaged).unwrap();
        let offered = machine.get_current_snapshot().await;
        assert!(
            !offered.is_ok_and(|offered| offered.unwrap().snapshot.is_some()),
            "byte {at}"
        );
        let at_startup = crate::state::store::ReplicaStore::beside(
            file.clone(),
            RejectionLimits::default(),
            &RaftOptions::default(),
        )
        .map(drop);
        assert_eq!(
            at_startup.unwrap_err().kind(),
            std::io::ErrorKind::InvalidData,
            "byte {at}"
        );
    }
    std::fs::write(&path, &whole[..whole.len() - 1]).unwrap();
    let offered = machine.get_current_snapshot().await.unwrap().unwrap();
    assert!(offered.snapshot.is_none(), "shorter");
}

#[test]
fn unsafe_recovery_leaves_out_a_tail_that_conflicts_with_the_snapshot() {
    // The log as (term, index) | how many entries continue a snapshot that ends at (2, 5)
    for (ids, continuing) in [
        (&[(2, 4), (2, 5), (2, 6), (3, 7)][..], 2),
        (&[(2, 6)], 1),
        (&[(1, 6), (1, 7)], 0),
        (&[(3, 5), (3, 6)], 0),
    ] {
        let mut log = RecoveredLog::default();
        for &(term, index) in ids {
            let (log_id, payload) = (log_id(term, index), LogPayload::Blank);
            log.entries.insert(index, LogEntry { log_id, payload });
        }
        assert_eq!(log.entries_after(Some(log_id(2, 5))).count(), continuing, "{ids:?}");
        assert_eq!(log.entries_after(None).count(), ids.len());
    }
}
