//! Tests of retries, rescans and checkpoints, with a scripted shard and a real embedded archive on a paused clock.

use super::changes::{ChangeFanout, Subscription};
use super::epoch::open_writer;
use super::pass::{Page, Pass, PassError, ShardSource};
use archive::{Archive, AuctionState, AuctionSummary, Checkpoint, INDEX_VERSION, Phase, ShardEpoch, project};
use auction::AuctionId;
use parking_lot::Mutex;
use raft_store::state::feed::EventFeed;
use raft_store::{PendingChanges, ReadError};
use std::collections::{BTreeMap, BTreeSet};
use std::{ops::Range, time::Duration};
use tokio::time::sleep;

const SHARD: u32 = 1;
const AUCTIONS: [&str; 3] = ["cup", "jar", "pot"];
/// Longer than the retry interval and the checkpoint interval.
const RETRY_WAIT: Duration = Duration::from_secs(90);

/// A shard whose cold auctions are `AUCTIONS`.
struct FakeShard {
    feed: EventFeed,
    /// The auctions that cannot be read.
    faults: Mutex<BTreeMap<&'static str, ReadError>>,
    archive: Archive,
    _dir: tempfile::TempDir,
}

#[erased::boxed]
impl ShardSource for FakeShard {
    fn wall_ms(&self) -> u64 {
        1_000
    }

    fn changes(&self) -> Option<Subscription> {
        Some(ChangeFanout::default().subscribe(self.feed.changes()))
    }

    async fn pending(&self, since: Checkpoint) -> Result<PendingChanges, ReadError> {
        let epoch = self.feed.epoch();
        let done = if since.epoch == epoch { since.settled } else { 0 };
        Ok(PendingChanges {
            epoch,
            cold: done..3,
            auctions: Vec::new(),
        })
    }

    async fn cold_ids(&self, numbers: Range<u64>) -> Result<Vec<AuctionId>, ReadError> {
        assert!(numbers.end - numbers.start < 3, "the whole history was listed at once");
        Ok(numbers
            .map(|n| AuctionId::parse(AUCTIONS[n as usize]).unwrap())
            .collect())
    }

    fn position(&self) -> Option<(u64, u64)> {
        Some((self.feed.epoch(), 3))
    }

    async fn page(&self, id: &AuctionId, cached: Option<AuctionSummary>) -> Result<Option<Page>, PassError> {
        if let Some(fault) = self.faults.lock().get(id.as_str()) {
            return Err(fault.clone().into());
        }
        let state = AuctionState {
            auction: id.into(),
            version: 1,
            seq: 1,
            phase: Phase::Closed,
            title: "Tea".into(),
            seller: "sue".into(),
            currency: "KRW".into(),
            price: 100,
            start_ms: None,
            shard_time_ms: 0,
            started_at: Some((1_000, 0)),
            stalled_ms: 0,
            body: "{}".into(),
            bidders: BTreeSet::new(),
            events: Vec::new(),
            order: None,
        };
        Ok(project(cached.as_ref(), state, 1_000).map(|write| Page { write, has_more: false }))
    }
}

impl FakeShard {
    fn new(faults: impl IntoIterator<Item = (&'static str, ReadError)>) -> FakeShard {
        let dir = tempfile::tempdir().unwrap();
        FakeShard {
            feed: EventFeed::new(1),
            faults: Mutex::new(faults.into_iter().collect()),
            archive: Archive::embedded(dir.path()).unwrap(),
            _dir: dir,
        }
    }

    async fn pass(&self) -> PassError {
        Pass::new(SHARD, self, &self.archive, admission::Controller::new(1))
            .run(|| ())
            .await
            .unwrap_err()
    }

    /// Runs a new pass for as long as `script` takes. The paused clock advances only while the pass is idle.
    async fn run_during(&self, script: impl Future<Output = ()>) {
        tokio::select! {
            end = self.pass() => panic!("the pass ended: {end:?}"),
            () = script => {}
        }
    }

    /// The archived auctions, the stored skipped ids, and the number of auctions that the checkpoint covers.
    async fn stored(&self) -> (String, String, u64) {
        let rows = self.archive.list("closed", None, 9).await.unwrap();
        let ids: Vec<&str> = rows.iter().map(|row| &*row.auction).collect();
        let skipped = self.archive.records("skipped/1", None, 1).await.unwrap().pop();
        let settled = self.archive.checkpoint(SHARD).await.unwrap().settled;
        (
            ids.join(" "),
            skipped.map_or_else(String::new, |record| record.body),
            settled,
        )
    }

    async fn check(&self, archived: &str, skipped: &str, settled: u64) {
        assert_eq!(self.stored().await, (archived.to_owned(), skipped.to_owned(), settled));
    }
}

#[tokio::test(start_paused = true)]
async fn a_corrupt_auction_is_retried_and_a_lost_one_is_not() {
    let shard = FakeShard::new([("cup", ReadError::Corrupt), ("jar", ReadError::Lost)]);
    let script = async {
        sleep(RETRY_WAIT).await;
        shard.check("pot", "cup", 3).await;
        shard.faults.lock().clear();
        sleep(RETRY_WAIT).await;
        shard.check("cup pot", "", 3).await;
    };
    shard.run_during(script).await;
}

#[tokio::test(start_paused = true)]
async fn the_next_pass_retries_what_was_skipped_before_the_checkpoint() {
    let shard = FakeShard::new([("jar", ReadError::Corrupt)]);
    shard.run_during(sleep(Duration::from_secs(1))).await;
    shard.check("cup pot", "jar", 3).await;
    shard.faults.lock().clear();
    shard.run_during(sleep(Duration::from_secs(1))).await;
    shard.check("cup jar pot", "", 3).await;
}

#[tokio::test(start_paused = true)]
async fn an_outage_ends_the_pass_without_a_checkpoint() {
    let shard = FakeShard::new([("jar", ReadError::Unavailable)]);
    assert!(matches!(shard.pass().await, PassError::Failed(_)));
    shard.check("", "", 0).await;
}

#[tokio::test(start_paused = true)]
async fn another_epoch_or_index_version_causes_a_rescan() {
    for (index_version, epoch, archived) in [
        (INDEX_VERSION, 1, "pot"),
        (INDEX_VERSION, 7, "cup jar pot"),
        (0, 1, "cup jar pot"),
    ] {
        let shard = FakeShard::new([]);
        let stored = Checkpoint {
            index_version,
            epoch,
            settled: 2,
            at_ms: 500,
        };
        shard.archive.set_checkpoint(SHARD, stored).await.unwrap();
        shard.run_during(sleep(Duration::from_secs(1))).await;
        shard.check(archived, "", 3).await;
        let checkpoint = shard.archive.checkpoint(SHARD).await.unwrap();
        assert_eq!((checkpoint.index_version, checkpoint.epoch), (INDEX_VERSION, 1));
    }
}

#[tokio::test(start_paused = true)]
async fn a_restored_shard_is_rebuilt() {
    let replica = |epoch| ShardEpoch {
        shard: SHARD,
        shard_count: 1,
        epoch,
    };
    let mut shard = FakeShard::new([]);
    shard.run_during(sleep(Duration::from_secs(1))).await;
    shard.feed = EventFeed::new(7);
    shard.faults.lock().insert("jar", ReadError::NotFound);
    shard.check("cup jar pot", "", 3).await;
    shard.archive = open_writer(&shard.archive, replica(7)).await.unwrap().unwrap();
    shard.run_during(sleep(Duration::from_secs(1))).await;
    shard.check("cup pot", "", 3).await;
    let deposed = open_writer(&shard.archive, replica(1)).await.unwrap();
    assert!(deposed.is_none());
}

#[tokio::test(start_paused = true)]
async fn a_snapshot_install_restarts_the_pass() {
    let shard = FakeShard::new([]);
    let install = async {
        sleep(Duration::from_secs(1)).await;
        shard.feed.reset(2);
    };
    let (end, ()) = tokio::join!(shard.pass(), install);
    assert!(matches!(end, PassError::Replaced), "{end:?}");
}
