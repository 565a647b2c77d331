//! The event feed over an in-memory log: no gaps, no duplicates, and a slow subscriber does not delay the others.

use crate::in_memory::fake_log::{FakeLog, bid, definition, id, seller};
use auction::{Action, ApplyResult, Command, FeedItem, FeedPosition, LeaderEpoch, ShardEntry, ShardTime, TimedCommand};
use auction::{AuctionId, FinalizedAuction};
use bytes::Bytes;
use futures_util::{StreamExt, future::BoxFuture, stream::BoxStream};
use parking_lot::RwLock;
use raft_store::{Leadership, Payload, ProposeError, ReadError, ReplicatedLog, ReplicatedState, state::feed};
use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::{Duration, Instant},
};
use tokio::sync::watch;

/// A replica without a proposer. The test applies each entry itself, which fixes the timing of events.
struct Replica {
    log: Arc<FakeLog>,
    n: u64,
    price: u64,
}

impl Replica {
    /// A replica on which `lamp` has started, which is its event 1.
    fn live() -> Self {
        let log = FakeLog::new(Duration::ZERO);
        let mut replica = Replica { log, n: 0, price: 100 };
        let lamp = id("lamp");
        replica.apply(vec![]);
        replica.apply(vec![seller(&lamp, "1", Action::Create(Box::new(definition(10_000))))]);
        replica.apply(vec![seller(&lamp, "2", Action::Start { schedule_version: None })]);
        replica
    }

    fn apply(&mut self, commands: Vec<Command>) {
        let commands = commands
            .into_iter()
            .map(|command| TimedCommand {
                arrived: ShardTime(0),
                command,
            })
            .collect();
        let entry = ShardEntry {
            epoch: LeaderEpoch { term: 1, sub_epoch: 0 },
            seq: self.n,
            commands,
            ..ShardEntry::default()
        };
        self.n += 1;
        let mut state = self.log.state().write();
        let applied = state.shard.apply(&entry);
        let ApplyResult::Applied(done) = applied else {
            panic!("ignored: {entry:?}")
        };
        self.log.feed.publish(&done, &state.shard);
    }

    /// Applies `count` accepted bids, one event each.
    fn bids(&mut self, count: u64) {
        for _ in 0..count {
            self.price += 1;
            let user = if self.price.is_multiple_of(2) { "ann" } else { "bob" };
            self.apply(vec![bid(&id("lamp"), user, &format!("b{}", self.price), self.price)]);
        }
    }

    async fn subscribe(&self, offset: Option<u64>) -> BoxStream<'static, FeedItem> {
        let from = offset.map(|offset| FeedPosition { epoch: 1, offset });
        self.log
            .feed
            .subscribe(self.log.clone(), &id("lamp"), from)
            .await
            .expect("lamp exists")
    }
}

/// The items available without waiting, abbreviated: `s5` is a snapshot at 5, `6` an event and `c` a change.
async fn ready(feed: &mut BoxStream<'static, FeedItem>) -> String {
    let mut words = Vec::new();
    while let Ok(Some(item)) = tokio::time::timeout(Duration::from_millis(1), feed.next()).await {
        words.push(match item {
            FeedItem::Snapshot { position, view } => {
                assert_eq!((position.epoch, position.offset), (1, view.seq));
                format!("s{}", view.seq)
            }
            FeedItem::Event(event) => event.seq.to_string(),
            FeedItem::Changed(_) => "c".into(),
        });
    }
    words.join(" ")
}

#[tokio::test(start_paused = true)]
async fn feed_resumes_after_the_offset_or_starts_with_a_snapshot() {
    for (from, first, then) in [
        (None, "s3", "4 5"),
        (Some(0), "1 2 3", "4 5"),
        (Some(2), "3", "4 5"),
        (Some(3), "", "4 5"),
        // The subscriber comes from a replica that was further ahead, and gets only the later events.
        (Some(4), "", "5"),
        (Some(9), "", ""),
    ] {
        let mut replica = Replica::live();
        replica.bids(2);
        let mut feed = replica.subscribe(from).await;
        assert_eq!(ready(&mut feed).await, first, "from {from:?}");
        replica.bids(2);
        assert_eq!(ready(&mut feed).await, then, "from {from:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn offset_of_another_epoch_restarts_from_a_snapshot() {
    let replica = Replica::live();
    let from = Some(FeedPosition { epoch: 7, offset: 1 });
    let mut feed = replica
        .log
        .feed
        .subscribe(replica.log.clone(), &id("lamp"), from)
        .await
        .unwrap();
    assert_eq!(ready(&mut feed).await, "s1");
    let none = replica.log.feed.subscribe(replica.log.clone(), &id("none"), None).await;
    assert_eq!(none.err(), Some(ReadError::NotFound));
}

#[tokio::test(start_paused = true)]
async fn slow_subscriber_catches_up_or_restarts() {
    let mut replica = Replica::live();
    let mut slow = replica.subscribe(Some(0)).await;
    let mut quick = replica.subscribe(Some(0)).await;
    let over_the_ring = feed::CHANNEL_CAPACITY as u64 + 50;
    replica.bids(over_the_ring);
    let all = (1..=over_the_ring + 1)
        .map(|seq| seq.to_string())
        .collect::<Vec<_>>()
        .join(" ");
    assert_eq!(ready(&mut quick).await, all);
    replica.bids(feed::MAX_CATCH_UP as u64);
    let newest = over_the_ring + 1 + feed::MAX_CATCH_UP as u64;
    assert_eq!(
        ready(&mut slow).await,
        format!("1 s{newest}"),
        "one event was buffered; the rest exceeds the catch-up limit"
    );
    let next = ready(&mut quick).await;
    assert!(next.starts_with(&format!("{} ", over_the_ring + 2)) && next.ends_with(&newest.to_string()));
    replica.bids(1);
    assert_eq!(ready(&mut slow).await, (newest + 1).to_string());
}

#[tokio::test(start_paused = true)]
async fn an_installed_snapshot_leaves_no_gap() {
    let mut replica = Replica::live();
    let mut feed = replica.subscribe(None).await;
    assert_eq!(ready(&mut feed).await, "s1");
    {
        // Advance the state without publishing, as installing a snapshot does.
        let mut state = replica.log.state().write();
        let mut entry = ShardEntry {
            epoch: LeaderEpoch { term: 1, sub_epoch: 0 },
            seq: replica.n,
            ..ShardEntry::default()
        };
        entry.commands = vec![TimedCommand {
            arrived: ShardTime(0),
            command: bid(&id("lamp"), "ann", "b", 500),
        }];
        state.shard.apply(&entry);
        replica.log.feed.reset(1);
    }
    replica.n += 1;
    assert_eq!(ready(&mut feed).await, "2");
}

#[tokio::test(start_paused = true)]
async fn definition_changes_before_the_start_are_delivered() {
    let mut replica = Replica::live();
    let vase = id("vase");
    replica.apply(vec![seller(&vase, "1", Action::Create(Box::new(definition(10_000))))]);
    let mut feed = replica
        .log
        .feed
        .subscribe(replica.log.clone(), &vase, None)
        .await
        .unwrap();
    replica.apply(vec![seller(&vase, "2", Action::Schedule { start_wall_ms: 5 })]);
    replica.apply(vec![seller(&vase, "3", Action::Start { schedule_version: None })]);
    replica.bids(3);
    assert_eq!(ready(&mut feed).await, "s0 c 1");
}

#[tokio::test(start_paused = true)]
async fn channel_is_removed_with_its_last_subscriber() {
    let replica = Replica::live();
    assert_eq!(replica.log.feed.channel_count(), 0);
    let (one, two) = (replica.subscribe(None).await, replica.subscribe(Some(1)).await);
    assert_eq!(replica.log.feed.channel_count(), 1);
    drop(one);
    assert_eq!(replica.log.feed.channel_count(), 1);
    drop(two);
    assert_eq!(replica.log.feed.channel_count(), 0);
}

/// A log whose auctions are all cold and corrupt. It counts accesses to its state.
struct CorruptColdLog {
    log: Arc<FakeLog>,
    state_accesses: AtomicUsize,
}

impl ReplicatedLog for CorruptColdLog {
    fn propose(
        &self,
        term: u64,
        payload: Payload,
        commands: Vec<Bytes>,
    ) -> BoxFuture<'static, Result<Arc<ApplyResult>, ProposeError>> {
        self.log.propose(term, payload, commands)
    }

    fn state(&self) -> &RwLock<ReplicatedState> {
        self.state_accesses.fetch_add(1, Ordering::Relaxed);
        self.log.state()
    }

    fn leadership(&self) -> watch::Receiver<Leadership> {
        self.log.leadership()
    }

    fn top_received_at(&self) -> Instant {
        self.log.top_received_at()
    }

    fn load_cold(
        &self,
        _auction: &AuctionId,
        _below: u64,
    ) -> BoxFuture<'static, Result<Arc<FinalizedAuction>, ReadError>> {
        assert!(
            self.log.state().try_write().is_some(),
            "the lookup does not hold the lock"
        );
        Box::pin(std::future::ready(Err(ReadError::Corrupt)))
    }
}

/// An entry can briefly load a cold auction into memory, so checking memory and disk under separate locks could miss it
/// in both.
#[tokio::test(start_paused = true)]
async fn lookup_is_atomic_and_corruption_is_not_reported_as_not_found() {
    let replica = Replica::live();
    let away = Arc::new(CorruptColdLog {
        log: replica.log.clone(),
        state_accesses: AtomicUsize::new(0),
    });
    let items = replica.log.feed.subscribe(away.clone(), &id("vase"), None).await;
    assert_eq!(
        (items.err(), away.state_accesses.load(Ordering::Relaxed)),
        (Some(ReadError::Corrupt), 1)
    );
}
