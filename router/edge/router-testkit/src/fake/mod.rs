//! An in-memory cluster of three nodes around a real `auction::Shard`. Tests advance its clock and inject faults
//! explicitly: a node down, a scripted reply, a cut feed.

pub mod accounts;
mod admin;
pub mod archives;
pub mod map;
pub mod media;
pub mod recordings;
mod records;
mod shards;
mod streams;
mod traffic;

pub use records::Backup;

use accounts::FakeAccounts;
use auction::{
    Action, Actor, AuctionId, AuctionView, Command, FeedItem, Id, LeaderEpoch, Reply, Rights, Shard, ShardEntry,
    ShardTime, TimedCommand, shard::RejectionLimits,
};
use commerce_core::testing::MemoryShard;
use futures_util::stream::BoxStream;
use map::NODES;
use parking_lot::Mutex;
use placement::{ClusterMap, NodeId};
use router::{
    chat::{ChatLimits, ChatRegistry, SenderRules},
    ports::{ChatMessage, Chats, ClusterMapSource, PortError},
};
use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
    time::UNIX_EPOCH,
};
use tokio::sync::{mpsc, watch};

struct Inner {
    /// Both shards in one. Their accounts are in [`Fake::accounts`].
    shard: MemoryShard,
    record_reads: usize,
    /// Whether the edge's node leads the shards for background work.
    leads_records: bool,
    auction_watches: BTreeMap<AuctionId, watch::Sender<()>>,
    /// Off by default, so that tests which count requests see only their own.
    runs_jobs: bool,
    job_changes: watch::Sender<u64>,
    /// How far the cluster's wall clock is ahead of the machine's.
    skipped_ms: u64,
    now: ShardTime,
    leader: u64,
    /// Overrides the leader that `ShardClocks::leader` reports.
    reported_leader: Option<u64>,
    down: BTreeSet<u64>,
    epoch: u64,
    /// The epoch of each node's cluster map, if the node compares it with a command's.
    map_epochs: BTreeMap<u64, u64>,
    /// Replies to return instead of verdicts. `true` applies the command first, as if the response were lost.
    scripted: VecDeque<(Reply, bool)>,
    received: Vec<(u64, Option<Id>)>,
    /// The `first_sent` of each command received.
    sent: Vec<Option<u64>>,
    encode_count: usize,
    followers: BTreeMap<AuctionId, Vec<(u64, mpsc::UnboundedSender<FeedItem>)>>,
    /// Feeds from these nodes stay open but deliver nothing.
    mute: BTreeSet<u64>,
    clock_stalled: bool,
    chat_epoch: u64,
    stopped: Vec<u64>,
    admin_requests: admin::AdminRequests,
    /// The edge's node has a local replica.
    replica_here: bool,
    /// The leader's admission credit.
    admission_credit: Option<u32>,
    /// Auctions that no replica can read.
    unreadable: BTreeSet<AuctionId>,
    /// The last event that each lagging replica has.
    lags: BTreeMap<u64, u64>,
    /// The highest version requested from any replica.
    max_version_read: u64,
    /// Stale views held by partitioned nodes.
    stale_views: BTreeMap<(u64, AuctionId), AuctionView>,
}

#[derive(Clone)]
pub struct Fake {
    inner: Arc<Mutex<Inner>>,
    map: watch::Sender<Arc<ClusterMap>>,
    clock_changes: watch::Sender<u64>,
    chats: ChatRegistry,
    slow: Arc<tokio::sync::Mutex<()>>,
    /// The cursor of each request for closed auctions.
    closed_page_requests: watch::Sender<Vec<Option<AuctionId>>>,
    /// Requests for closed auctions with this cursor block.
    blocked_cursor: watch::Sender<Option<AuctionId>>,
    /// While true, reads of an auction block.
    blocks_reads: watch::Sender<bool>,
    /// Queries of this partition's records block.
    blocked_partition: watch::Sender<Option<Id>>,
    /// Reads of auctions, lists and media so far.
    reads: watch::Sender<usize>,
    /// Wakes every watch after any media, order, account or record command.
    topics: watch::Sender<()>,
    pub traffic: Arc<traffic::Traffic>,
    pub accounts: Arc<FakeAccounts>,
    pub media: Arc<media::FakeMedia>,
    pub sfu: Arc<streams::FakeSfu>,
}

fn id(text: &str) -> Id {
    Id::parse(text).unwrap()
}

impl Fake {
    pub fn new() -> Fake {
        let fake = Fake::without_outbox();
        fake.start_outbox();
        fake
    }

    /// Shards as release 0.2.0 leaves them, for a test to store old data in before [`Fake::start_outbox`].
    pub fn without_outbox() -> Fake {
        let mut shard = Shard::new(RejectionLimits::default());
        let office = LeaderEpoch { term: 1, sub_epoch: 0 };
        shard.apply(&ShardEntry {
            epoch: office,
            ..ShardEntry::default()
        });
        let inner = Inner {
            shard: MemoryShard::new(shard),
            record_reads: 0,
            leads_records: true,
            auction_watches: BTreeMap::new(),
            runs_jobs: false,
            job_changes: watch::Sender::new(0),
            skipped_ms: 0,
            now: ShardTime(1_000),
            leader: 2,
            reported_leader: None,
            down: BTreeSet::new(),
            epoch: 7,
            map_epochs: BTreeMap::new(),
            scripted: VecDeque::new(),
            received: Vec::new(),
            sent: Vec::new(),
            encode_count: 0,
            followers: BTreeMap::new(),
            mute: BTreeSet::new(),
            clock_stalled: false,
            chat_epoch: 1,
            stopped: Vec::new(),
            admin_requests: admin::AdminRequests::default(),
            replica_here: false,
            admission_credit: None,
            unreadable: BTreeSet::new(),
            lags: BTreeMap::new(),
            max_version_read: 0,
            stale_views: BTreeMap::new(),
        };
        Fake {
            inner: Arc::new(Mutex::new(inner)),
            map: watch::channel(Arc::new(map::three_nodes())).0,
            clock_changes: watch::Sender::new(0),
            chats: ChatRegistry::new(ChatLimits::default(), router::RedisState::default()),
            slow: Arc::default(),
            closed_page_requests: watch::Sender::default(),
            blocked_cursor: watch::Sender::default(),
            blocks_reads: watch::Sender::default(),
            blocked_partition: watch::Sender::default(),
            reads: watch::Sender::default(),
            topics: watch::Sender::default(),
            traffic: Arc::default(),
            accounts: Arc::default(),
            media: Arc::default(),
            sfu: Arc::default(),
        }
    }

    fn count_read(&self) {
        self.reads.send_modify(|reads| *reads += 1);
    }

    // Test controls.

    pub fn reads(&self) -> usize {
        *self.reads.borrow()
    }

    pub async fn wait_for_reads(&self, count: usize) {
        self.reads.subscribe().wait_for(|reads| *reads >= count).await.unwrap();
    }

    pub async fn wait_until_unwatched(&self) {
        self.topics.closed().await;
    }

    pub fn script(&self, reply: Reply, after_applying: bool) {
        self.inner.lock().scripted.push_back((reply, after_applying));
    }

    pub fn down(&self, node: u64) {
        let mut inner = self.inner.lock();
        inner.down.insert(node);
        for followers in inner.followers.values_mut() {
            followers.retain(|(n, _)| *n != node);
        }
    }

    pub fn up(&self, node: u64) {
        self.inner.lock().down.remove(&node);
    }

    pub fn lead(&self, node: u64) {
        self.inner.lock().leader = node;
    }

    pub fn replica_here(&self) {
        self.inner.lock().replica_here = true;
    }

    pub fn set_admission_credit(&self, commands: u32) {
        self.inner.lock().admission_credit = Some(commands);
    }

    /// Blocks all commands until the guard is dropped.
    pub async fn stall(&self) -> tokio::sync::OwnedMutexGuard<()> {
        self.slow.clone().lock_owned().await
    }

    pub fn block_reads(&self, blocked: bool) {
        self.blocks_reads.send_replace(blocked);
    }

    /// Makes an auction unreadable. `None` restores it.
    pub fn make_unreadable(&self, auction: Option<&str>) {
        self.inner.lock().unreadable = auction.map(id).into_iter().collect();
    }

    /// Limits a node's replica to events up to `upto`.
    pub fn lags(&self, node: u64, upto: u64) {
        self.inner.lock().lags.insert(node, upto);
    }

    /// The highest version requested from a replica. A real replica would wait for it.
    pub fn max_version_read(&self) -> u64 {
        self.inner.lock().max_version_read
    }

    /// Partitions a node, which keeps the auction's current view.
    pub fn partition(&self, node: u64, auction: &str) {
        let mut inner = self.inner.lock();
        let view = inner.shard.auctions.view(&id(auction)).unwrap();
        inner.stale_views.insert((node, id(auction)), view);
        inner.mute.insert(node);
    }

    /// Blocks requests for closed auctions with this cursor, until the next call.
    pub fn block_closed_page(&self, after: Option<&str>) {
        self.blocked_cursor.send_replace(after.map(id));
    }

    /// Waits for a request for closed auctions with this cursor.
    pub async fn wait_closed_page(&self, after: &str) {
        let after = Some(id(after));
        let mut asked = self.closed_page_requests.subscribe();
        asked.wait_for(|asked| asked.contains(&after)).await.unwrap();
    }

    /// Counts those requests across all shards.
    pub fn closed_page_count(&self, after: &str) -> usize {
        let after = Some(id(after));
        self.closed_page_requests
            .borrow()
            .iter()
            .filter(|asked| **asked == after)
            .count()
    }

    /// Number of calls of `Auctions::encode`.
    pub fn encode_count(&self) -> usize {
        self.inner.lock().encode_count
    }

    /// Number of commands received.
    pub fn command_count(&self) -> usize {
        self.inner.lock().received.len()
    }

    /// Removes or restores the cluster map.
    pub fn mapless(&self, mapless: bool) {
        let shards = if mapless { 0 } else { 2 };
        self.map.send_modify(|map| {
            *map = Arc::new(ClusterMap {
                shards,
                ..ClusterMap::clone(map)
            });
        });
    }

    /// Switches to a map with this many shards, none of them on the edge's node.
    pub fn elsewhere(&self, shards: u32) {
        self.map.send_replace(Arc::new(map::elsewhere(shards)));
    }

    pub fn report_leader(&self, node: Option<u64>) {
        self.inner.lock().reported_leader = node;
    }

    pub fn mute(&self, node: u64) {
        self.inner.lock().mute.insert(node);
    }

    pub fn stall_clock(&self, held: bool) {
        self.inner.lock().clock_stalled = held;
        self.clock_changes.send_modify(|n| *n += 1);
    }

    /// Simulates a restore: starts a new epoch and ends every feed.
    pub fn restore(&self) {
        let mut inner = self.inner.lock();
        inner.epoch += 1;
        inner.followers.clear();
    }

    /// Ends every feed, as when nodes restart.
    pub fn cut_feeds(&self) {
        self.inner.lock().followers.clear();
    }

    pub fn followers(&self, auction: &str) -> Vec<u64> {
        let inner = self.inner.lock();
        inner
            .followers
            .get(&id(auction))
            .map(|all| all.iter().map(|(n, _)| *n).collect())
            .unwrap_or_default()
    }

    pub fn new_chat_epoch(&self) {
        self.inner.lock().chat_epoch += 1;
        self.chats.retain(|_| false);
    }

    pub fn targets(&self) -> Vec<u64> {
        self.inner.lock().received.iter().map(|(n, _)| *n).collect()
    }

    /// The `first_sent` of each command received.
    pub fn sent(&self) -> Vec<Option<u64>> {
        self.inner.lock().sent.clone()
    }

    pub fn stopped(&self) -> Vec<u64> {
        self.inner.lock().stopped.clone()
    }

    pub fn now(&self) -> u64 {
        self.inner.lock().now.0
    }

    /// Advances the clock and fires due timers.
    pub fn advance(&self, ms: u64) {
        let mut inner = self.inner.lock();
        inner.now = inner.now.plus(ms);
        inner.apply(Vec::new());
    }

    /// Applies a command directly, as if it came through another edge.
    pub fn act(&self, auction: &str, who: &str, action: Action) -> auction::Verdict {
        let mut inner = self.inner.lock();
        let rights = Rights::BIDDER
            .and(Rights::SELLER)
            .and(Rights::MEMBER)
            .and(Rights::OPERATOR);
        let n = inner.shard.auctions.next_entry_seq();
        let actor = Actor { id: id(who), rights };
        inner.apply_command(Command {
            auction: id(auction),
            actor,
            id: Some(id(&format!("auto-{n}"))),
            first_sent: None,
            action,
        })
    }

    /// Applies a command that only a node may issue.
    pub fn act_as_system(&self, auction: &str, action: Action) -> auction::Verdict {
        self.inner.lock().apply_command(Command {
            auction: id(auction),
            actor: Actor {
                id: id("system"),
                rights: Rights::SYSTEM,
            },
            id: None,
            first_sent: None,
            action,
        })
    }

    pub fn view(&self, auction: &str) -> Option<AuctionView> {
        self.inner.lock().shard.auctions.view(&id(auction))
    }
}

impl Inner {
    fn wall_ms(&self) -> u64 {
        UNIX_EPOCH.elapsed().unwrap().as_millis() as u64 + self.skipped_ms
    }

    fn wake_job_runners(&self) {
        self.job_changes.send_modify(|count| *count += 1);
    }

    fn apply(&mut self, commands: Vec<TimedCommand>) -> Vec<auction::Verdict> {
        let wall_ms = self.runs_jobs.then(|| self.wall_ms());
        let done = self.shard.apply_entry(self.now, wall_ms, commands);
        self.wake_job_runners();
        for event in done.events {
            let auction = event.auction.clone();
            self.publish(&auction, FeedItem::Event(event));
        }
        for auction in done.changed {
            if let Some(view) = self.shard.auctions.view(&auction) {
                self.publish(&auction, FeedItem::Changed(Box::new(view)));
            }
        }
        done.verdicts
    }

    fn publish(&mut self, auction: &AuctionId, item: FeedItem) {
        if let Some(watches) = self.auction_watches.get(auction) {
            watches.send_replace(());
        }
        let mute = &self.mute;
        if let Some(followers) = self.followers.get_mut(auction) {
            followers.retain(|(node, f)| mute.contains(node) || f.send(item.clone()).is_ok());
        }
    }

    fn apply_command(&mut self, command: Command) -> auction::Verdict {
        self.apply(vec![TimedCommand {
            arrived: self.now,
            command,
        }])
        .pop()
        .unwrap()
    }

    fn reach(&self, node: NodeId) -> Result<(), PortError> {
        if self.down.contains(&node.0) {
            Err(PortError::Unreachable(node.0))
        } else {
            Ok(())
        }
    }

    fn hint(&self) -> Option<NodeId> {
        NODES.contains(&self.leader).then_some(NodeId(self.leader))
    }

    fn leads(&self, node: NodeId) -> Result<(), PortError> {
        self.reach(node)?;
        let hint = self.hint();
        if node.0 == self.leader {
            Ok(())
        } else {
            Err(PortError::NotLeader { hint })
        }
    }
}

impl ClusterMapSource for Fake {
    fn map(&self) -> watch::Receiver<Arc<ClusterMap>> {
        self.map.subscribe()
    }

    fn me(&self) -> NodeId {
        NodeId(1)
    }
}

#[erased::boxed]
impl Chats for Fake {
    async fn post(&self, node: NodeId, auction: &AuctionId, line: ChatMessage) -> Result<ChatMessage, PortError> {
        let epoch = {
            let inner = self.inner.lock();
            inner.leads(node)?;
            inner.chat_epoch
        };
        Ok(self.chats.post(auction, epoch, line, &SenderRules::default())?)
    }

    async fn follow(
        &self,
        node: NodeId,
        auction: &AuctionId,
        after: Option<(u64, u64)>,
    ) -> Result<BoxStream<'static, ChatMessage>, PortError> {
        let epoch = {
            let inner = self.inner.lock();
            inner.leads(node)?;
            inner.chat_epoch
        };
        Ok(self.chats.follow(auction, epoch, after, None))
    }
}
