//! A real shard's continuous backup in a temporary directory: restores, damage, encryption and retention.

mod redundancy;

use super::{
    ClusterId, ClusterSurvey, ContinuousStore, LogReader, Origin, OriginReason, UploadLedger, UploadProgress,
    UploadRequest,
};
use crate::backup::encryption::test_keys;
use crate::backup::tests::{bid, host_with_auction};
use crate::backup::{BackupError, BackupStore, first_copy};
use crate::location::SpaceReserve;
use futures_util::TryStreamExt as _;
use object_store::{ObjectStoreExt as _, path::Path};
use placement::ShardId;
use raft_store::Host;
use std::path::PathBuf;
use std::time::Duration;

const SHARD: ShardId = ShardId(1);
const CLUSTER: ClusterId = ClusterId(7);

/// An encrypted backup of six bids, each in a segment of its own, with a full snapshot before the first and a
/// checkpoint before the fourth. It has no second copies, like one of release 0.5.0.
struct Fixture {
    dir: tempfile::TempDir,
    location: BackupStore,
    store: ContinuousStore,
    /// A time just after each bid.
    moments_ms: Vec<u64>,
    /// The file that holds each bid.
    segments: Vec<PathBuf>,
}

/// Stores a segment that is resolved up to `at_ms`, and returns its file name.
async fn ship(host: &Host, store: &ContinuousStore, at_ms: u64) -> String {
    loop {
        let batch = host.collect_log(1 << 20).await;
        if batch.shards[0].position.resolved_ms >= at_ms {
            store.put_segment(host.node(), 1, Duration::ZERO, &batch).await.unwrap();
            host.log_stored(&batch);
            return store.segments(0..=u64::MAX).await.unwrap().pop().unwrap().to_string();
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

async fn put_checkpoint(host: &Host, store: &ContinuousStore) {
    let request = UploadRequest {
        shard: SHARD,
        shards: 1,
        checkpoint: &host.checkpoint(SHARD).await.unwrap(),
        snapshots: &store.snapshots().await.unwrap(),
        anchors: &store.prepare_checkpoints().await.unwrap().unwrap(),
        secret: [7; 32],
        reserve: SpaceReserve::default(),
    };
    store
        .put_checkpoint(&request, &mut UploadProgress::default())
        .await
        .unwrap();
}

impl Fixture {
    async fn new() -> Fixture {
        let (dir, (recipients, identities)) = (tempfile::tempdir().unwrap(), test_keys());
        let host = host_with_auction(dir.path()).await;
        let location = open(&dir).encrypt_to(recipients).decrypt_with(identities);
        let store = location.continuous(CLUSTER);
        let (mut moments_ms, mut segments) = (Vec::new(), Vec::new());
        for n in 0..6 {
            if n == 0 {
                let (taken_ms, backup) = host.timestamped_backup(SHARD).await.unwrap();
                store.put_snapshot(SHARD, 1, taken_ms, &backup).await.unwrap();
            } else if n == 3 {
                put_checkpoint(&host, &store).await;
            }
            bid(&host, n).await;
            let at_ms = host.timestamp_us().div_ceil(1_000);
            let name = ship(&host, &store, at_ms).await;
            moments_ms.push(at_ms);
            segments.push(dir.path().join(format!("backup/continuous/{CLUSTER}/{name}")));
        }
        host.shutdown().await;
        for second in second_copies(&location).await {
            location.store.delete(&second).await.unwrap();
        }
        Fixture {
            dir,
            location,
            store,
            moments_ms,
            segments,
        }
    }

    /// The number of bids after a restore to just after bid `n`.
    async fn restore(&self, store: &ContinuousStore, n: usize) -> Result<usize, BackupError> {
        let mut reader = LogReader::open(store.clone()).await?;
        reader.prepare(&[SHARD], self.moments_ms[n]).await?;
        let replay = reader.state_at(SHARD, self.moments_ms[n]).await?;
        let bids = replay.state.shard.views().next().unwrap().bids;
        replay.finish()?;
        Ok(bids as usize)
    }

    async fn restorable(&self) -> Vec<usize> {
        let mut restorable = Vec::new();
        for n in 0..6 {
            if let Ok(bids) = self.restore(&self.store, n).await {
                assert_eq!(bids, n + 1);
                restorable.push(n);
            }
        }
        restorable
    }

    async fn survey(&self) -> ClusterSurvey {
        self.location.survey_continuous().await.unwrap().remove(0)
    }

    /// The segment that holds bid `n`.
    fn batch(&self, n: usize) -> raft_store::LogBatch {
        let bytes = std::fs::read(&self.segments[n]).unwrap();
        let checked = super::segment::check(bytes.into(), CLUSTER).unwrap();
        super::segment::decode(checked, &self.location.identities).unwrap()
    }

    async fn put(&self, batch: &raft_store::LogBatch) {
        self.store
            .put_segment(placement::NodeId(1), 1, Duration::ZERO, batch)
            .await
            .unwrap();
    }

    /// The problems that `verify` finds, and the bids whose moments it proves.
    async fn verify(&self) -> (Vec<String>, Vec<usize>) {
        let verified = self.survey().await.verify(None).await.unwrap();
        let is_proven = |n: &usize| {
            verified
                .windows
                .iter()
                .any(|window| window.contains(self.moments_ms[*n]))
        };
        let proven = (0..6).filter(is_proven).collect();
        (verified.problems, proven)
    }
}

async fn second_copies(location: &BackupStore) -> Vec<Path> {
    let paths = location.store.list(None).map_ok(|object| object.location);
    let mut paths: Vec<Path> = paths.try_collect().await.unwrap();
    paths.retain(|path| first_copy(path.clone()) != *path);
    paths
}

fn open(dir: &tempfile::TempDir) -> BackupStore {
    BackupStore::open(&format!("file://{}/backup", dir.path().display())).unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_moment_is_restored_exactly_and_only_with_the_key() {
    let fixture = Fixture::new().await;
    assert_eq!(fixture.restorable().await, [0, 1, 2, 3, 4, 5]);
    assert_eq!(fixture.verify().await, (vec![], vec![0, 1, 2, 3, 4, 5]));

    let keyless = open(&fixture.dir).survey_continuous().await.unwrap().remove(0);
    assert!(keyless.encrypted && keyless.windows_with_data(&[SHARD]).len() == 1);
    assert!(fixture.moments_ms.iter().all(|at| keyless.windows[0].contains(*at)));
    assert!(matches!(
        fixture.restore(&keyless.store, 5).await,
        Err(BackupError::Key(_))
    ));
    assert!(matches!(keyless.verify(None).await, Err(BackupError::Key(_))));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_missing_or_corrupt_segment_is_reported_and_costs_only_the_times_that_need_it() {
    let fixture = Fixture::new().await;
    let (file, original) = (&fixture.segments[1], std::fs::read(&fixture.segments[1]).unwrap());
    let flipped = |at: usize| {
        let mut bytes = original.clone();
        bytes[at] ^= 1;
        Some(bytes)
    };
    let truncated = |length: usize| Some(original[..length].to_vec());
    let last = original.len() - 1;
    for damage in [
        flipped(0),
        flipped(20),
        flipped(last),
        truncated(last),
        truncated(0),
        None,
    ] {
        match &damage {
            Some(bytes) => std::fs::write(file, bytes).unwrap(),
            None => std::fs::remove_file(file).unwrap(),
        }
        assert_eq!(fixture.restorable().await, [0, 3, 4, 5]);
        let (problems, proven) = fixture.verify().await;
        assert!(!problems.is_empty());
        assert_eq!(proven, [0, 3, 4, 5]);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_corrupt_snapshot_is_reported_and_the_one_before_it_is_used() {
    let fixture = Fixture::new().await;
    let newest = fixture.store.snapshots().await.unwrap().pop().unwrap();
    let part = format!("backup/continuous/{CLUSTER}/{newest}/part-00000");
    std::fs::write(fixture.dir.path().join(part), "damaged").unwrap();
    assert_eq!(fixture.restorable().await, [0, 1, 2, 3, 4, 5]);
    let (problems, proven) = fixture.verify().await;
    assert!(
        problems.len() == 1 && problems[0].contains("part-00000"),
        "{problems:?}"
    );
    assert_eq!(proven, [0, 1, 2, 3, 4, 5]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_checkpoint_without_its_blocks_is_reported_and_the_snapshot_before_it_is_used() {
    let fixture = Fixture::new().await;
    std::fs::remove_dir_all(fixture.dir.path().join("backup/blocks")).unwrap();
    assert_eq!(fixture.restorable().await, [0, 1, 2, 3, 4, 5]);
    let (problems, _) = fixture.verify().await;
    assert!(problems.len() == 1 && problems[0].contains("blocks/"), "{problems:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn retention_keeps_every_moment_after_its_horizon_and_the_last_snapshot_forever() {
    let fixture = Fixture::new().await;
    fixture.store.expire(fixture.moments_ms[1]).await.unwrap();
    assert_eq!(fixture.restorable().await, [0, 1, 2, 3, 4, 5]);
    for horizon_ms in [fixture.moments_ms[4], u64::MAX] {
        fixture.store.expire(horizon_ms).await.unwrap();
        assert_eq!(fixture.store.snapshot_files().await.unwrap().len(), 1);
        assert_eq!(fixture.restorable().await, [3, 4, 5]);
        assert_eq!(fixture.verify().await, (vec![], vec![3, 4, 5]));
    }

    let old = raft_store::LogBatch {
        collected_ms: fixture.moments_ms[0] - 3_600_000,
        ..raft_store::LogBatch::default()
    };
    fixture
        .store
        .put_segment(placement::NodeId(1), 1, Duration::ZERO, &old)
        .await
        .unwrap();
    let old_segments = async || fixture.store.segments(0..=old.collected_ms).await.unwrap().len();
    assert_eq!(old_segments().await, 1);
    fixture.store.expire(u64::MAX).await.unwrap();
    assert_eq!(old_segments().await, 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_segment_that_follows_another_entry_is_a_fork_and_is_never_replayed() {
    let fixture = Fixture::new().await;
    let mut last = fixture.batch(5);
    assert_eq!(
        last.shards[0].previous_hash,
        fixture.batch(4).shards[0].position.last_hash
    );
    last.shards[0].previous_hash ^= 1;
    fixture.put(&last).await;
    assert_eq!(fixture.restorable().await, [0, 1, 2, 3, 4]);
    let error = fixture.restore(&fixture.store, 5).await.unwrap_err();
    assert!(error.to_string().contains("forks"), "{error}");
    let (problems, proven) = fixture.verify().await;
    assert!(problems.len() == 1 && problems[0].contains("forks"), "{problems:?}");
    assert_eq!(proven, [0, 1, 2, 3, 4]);
}

/// Release 0.3.0 goes on in the same history after its clock has gone back, with its resolved timestamp stuck.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_latest_state_includes_segments_that_are_named_before_its_snapshot() {
    let fixture = Fixture::new().await;
    let mut last = fixture.batch(5);
    std::fs::remove_file(&fixture.segments[5]).unwrap();
    last.collected_ms -= 9 * 3_600_000;
    last.shards[0].position.resolved_ms = fixture.batch(4).shards[0].position.resolved_ms;
    fixture.put(&last).await;
    let survey = fixture.survey().await;
    let (at_ms, mut reader) = (survey.windows[0].until_ms, LogReader::open(survey.store).await.unwrap());
    reader.prepare(&[SHARD], at_ms).await.unwrap();
    let restored = reader.state_at(SHARD, at_ms).await.unwrap();
    assert_eq!(restored.state.shard.views().next().unwrap().bids, 6);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_snapshot_of_any_size_counts_but_one_with_a_missing_part_never_replaces_a_readable_one() {
    let fixture = Fixture::new().await;
    let snapshots = fixture.store.snapshots().await.unwrap();
    let part = format!("backup/continuous/{CLUSTER}/{}/part-00000", snapshots[1]);
    let part = fixture.dir.path().join(part);
    std::fs::File::create(&part).unwrap().set_len(5 << 30).unwrap();
    assert_eq!(fixture.store.usable_snapshots().await.unwrap(), snapshots);
    std::fs::remove_file(part).unwrap();
    assert_eq!(fixture.store.usable_snapshots().await.unwrap(), snapshots[..1]);
    fixture.store.expire(u64::MAX).await.unwrap();
    assert_eq!(fixture.restorable().await, [0, 1, 2, 3, 4, 5]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_process_whose_memory_was_rolled_back_finds_segments_that_it_never_sent() {
    let fixture = Fixture::new().await;
    for (remembered, expected) in [(6, None), (4, Some(OriginReason::Diverged))] {
        let mut ledger = UploadLedger::new(placement::NodeId(1), 0);
        (0..remembered).for_each(|n| ledger.record(fixture.batch(n).collected_ms, true));
        let audit = fixture.store.audit(&ledger, 0, fixture.batch(5).collected_ms);
        assert_eq!(audit.await.unwrap(), expected);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_history_expires_only_if_its_successor_has_all_of_its_writes() {
    let fixture = Fixture::new().await;
    let (successor, end_ms) = (fixture.location.continuous(ClusterId(8)), fixture.batch(5).collected_ms);
    for (reason, parent_session, parent_end_ms, restorable) in [
        (OriginReason::Diverged, 0, end_ms, 6),
        (OriginReason::SecondWriter, 0, end_ms, 6),
        // A copy of the cluster has gone on writing, in the same session or in another.
        (OriginReason::Clock, 0, end_ms - 60_000, 6),
        (OriginReason::Clock, 9, end_ms, 6),
        (OriginReason::Clock, 0, end_ms, 0),
    ] {
        let origin = Origin {
            parent: CLUSTER,
            parent_session,
            parent_end_ms,
            reason,
        };
        successor.put_origin(origin).await.unwrap();
        successor.expire_predecessors().await.unwrap();
        assert_eq!(fixture.restorable().await.len(), restorable, "{origin:?}");
    }
    assert!(fixture.location.survey_continuous().await.unwrap().is_empty());
    assert!(!fixture.dir.path().join("backup/blocks").exists());
}
