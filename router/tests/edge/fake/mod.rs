//! An in-memory cluster of three nodes around a real `auction::Shard`. Tests advance its clock and inject faults
//! explicitly: a node down, a scripted reply, a cut feed.

pub(crate) mod accounts;
pub(crate) mod map;
pub(crate) mod media;
mod streams;

use crate::fake::{accounts::FakeAccounts, map::NODES};
use async_trait::async_trait;
use auction::{
    Action, Actor, AuctionId, AuctionView, Command, Event, FeedItem, FeedPosition, Id, LeaderEpoch, Reason, Reply,
    Rights, Shard, ShardEntry, ShardTime, TimedCommand, Verdict,
    rules::phase::Access,
    shard::{ApplyResult, RejectionLimits},
};
use futures_util::{StreamExt, stream, stream::BoxStream};
use marketplace::{
    account::{Account, AccountOp, AccountResult},
    item_media::{self, JobFilter, MediaJob},
    order::{self, Order, OrderResult, Orders},
};
use parking_lot::Mutex;
use placement::{ClusterMap, NodeId, ShardId};
use router::{
    chat::{ChatLimits, ChatRegistry, SenderRules},
    ports::{
        Admin, AdminChange, AdminProgress, ChatMessage, Chats, ClockEstimate, ClusterMapSource, Freshness, PortError,
        RestoreRequest, ShardBackup, Shards,
    },
};
use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
};
use tokio::sync::{mpsc, watch};
use tokio_stream::wrappers::UnboundedReceiverStream;

struct Inner {
    shard: Shard,
    orders: Orders,
    now: ShardTime,
    leader: u64,
    /// Overrides the leader that `Shards::leader` reports.
    reported_leader: Option<u64>,
    down: BTreeSet<u64>,
    epoch: u64,
    /// Replies to return instead of verdicts. `true` applies the command first, as if the response were lost.
    scripted: VecDeque<(Reply, bool)>,
    received: Vec<(u64, Option<Id>)>,
    /// The `first_sent` of each command received.
    sent: Vec<Option<u64>>,
    followers: BTreeMap<AuctionId, Vec<(u64, mpsc::UnboundedSender<FeedItem>)>>,
    /// Feeds from these nodes stay open but deliver nothing.
    mute: BTreeSet<u64>,
    clock_stalled: bool,
    chat_epoch: u64,
    stopped: Vec<u64>,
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
pub(crate) struct Fake {
    inner: Arc<Mutex<Inner>>,
    map: watch::Sender<Arc<ClusterMap>>,
    clock_changes: watch::Sender<u64>,
    chats: ChatRegistry,
    slow: Arc<tokio::sync::Mutex<()>>,
    /// The cursor of each request for closed auctions.
    closed_page_requests: watch::Sender<Vec<Option<AuctionId>>>,
    /// Requests for closed auctions with this cursor block.
    blocked_cursor: watch::Sender<Option<AuctionId>>,
    pub(crate) accounts: Arc<FakeAccounts>,
    pub(crate) media: Arc<media::FakeMedia>,
}

fn id(text: &str) -> Id {
    Id::parse(text).unwrap()
}

impl Fake {
    pub(crate) fn new() -> Fake {
        let mut shard = Shard::new(RejectionLimits::default());
        shard.raise_rules(auction::RULES_VERSION);
        let office = LeaderEpoch { term: 1, sub_epoch: 0 };
        shard.apply(&ShardEntry {
            epoch: office,
            ..ShardEntry::default()
        });
        let inner = Inner {
            shard,
            orders: Orders::default(),
            now: ShardTime(1_000),
            leader: 2,
            reported_leader: None,
            down: BTreeSet::new(),
            epoch: 7,
            scripted: VecDeque::new(),
            received: Vec::new(),
            sent: Vec::new(),
            followers: BTreeMap::new(),
            mute: BTreeSet::new(),
            clock_stalled: false,
            chat_epoch: 1,
            stopped: Vec::new(),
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
            accounts: Arc::default(),
            media: Arc::default(),
        }
    }

    // Test controls.

    pub(crate) fn script(&self, reply: Reply, after_applying: bool) {
        self.inner.lock().scripted.push_back((reply, after_applying));
    }

    pub(crate) fn down(&self, node: u64) {
        let mut inner = self.inner.lock();
        inner.down.insert(node);
        for followers in inner.followers.values_mut() {
            followers.retain(|(n, _)| *n != node);
        }
    }

    pub(crate) fn up(&self, node: u64) {
        self.inner.lock().down.remove(&node);
    }

    pub(crate) fn lead(&self, node: u64) {
        self.inner.lock().leader = node;
    }

    pub(crate) fn replica_here(&self) {
        self.inner.lock().replica_here = true;
    }

    pub(crate) fn set_admission_credit(&self, commands: u32) {
        self.inner.lock().admission_credit = Some(commands);
    }

    /// Blocks all commands until the guard is dropped.
    pub(crate) async fn stall(&self) -> tokio::sync::OwnedMutexGuard<()> {
        self.slow.clone().lock_owned().await
    }

    /// Makes an auction unreadable. `None` restores it.
    pub(crate) fn make_unreadable(&self, auction: Option<&str>) {
        self.inner.lock().unreadable = auction.map(id).into_iter().collect();
    }

    /// Limits a node's replica to events up to `upto`.
    pub(crate) fn lags(&self, node: u64, upto: u64) {
        self.inner.lock().lags.insert(node, upto);
    }

    /// The highest version requested from a replica. A real replica would wait for it.
    pub(crate) fn max_version_read(&self) -> u64 {
        self.inner.lock().max_version_read
    }

    /// Partitions a node, which keeps the auction's current view.
    pub(crate) fn partition(&self, node: u64, auction: &str) {
        let mut inner = self.inner.lock();
        let view = inner.shard.view(&id(auction)).unwrap();
        inner.stale_views.insert((node, id(auction)), view);
        inner.mute.insert(node);
    }

    /// Blocks requests for closed auctions with this cursor, until the next call.
    pub(crate) fn block_closed_page(&self, after: Option<&str>) {
        self.blocked_cursor.send_replace(after.map(id));
    }

    /// Waits for a request for closed auctions with this cursor.
    pub(crate) async fn wait_closed_page(&self, after: &str) {
        let after = Some(id(after));
        let mut asked = self.closed_page_requests.subscribe();
        asked.wait_for(|asked| asked.contains(&after)).await.unwrap();
    }

    /// Counts those requests across all shards.
    pub(crate) fn closed_page_count(&self, after: &str) -> usize {
        let after = Some(id(after));
        self.closed_page_requests
            .borrow()
            .iter()
            .filter(|asked| **asked == after)
            .count()
    }

    /// Number of commands received.
    pub(crate) fn command_count(&self) -> usize {
        self.inner.lock().received.len()
    }

    /// Removes or restores the cluster map.
    pub(crate) fn mapless(&self, mapless: bool) {
        let shards = if mapless { 0 } else { 2 };
        self.map.send_modify(|map| {
            *map = Arc::new(ClusterMap {
                shards,
                ..ClusterMap::clone(map)
            });
        });
    }

    /// Switches to a map with this many shards, none of them on the edge's node.
    pub(crate) fn elsewhere(&self, shards: u32) {
        self.map.send_replace(Arc::new(map::elsewhere(shards)));
    }

    pub(crate) fn report_leader(&self, node: Option<u64>) {
        self.inner.lock().reported_leader = node;
    }

    pub(crate) fn mute(&self, node: u64) {
        self.inner.lock().mute.insert(node);
    }

    pub(crate) fn stall_clock(&self, held: bool) {
        self.inner.lock().clock_stalled = held;
        self.clock_changes.send_modify(|n| *n += 1);
    }

    /// Simulates a restore: starts a new epoch and ends every feed.
    pub(crate) fn restore(&self) {
        let mut inner = self.inner.lock();
        inner.epoch += 1;
        inner.followers.clear();
    }

    /// Ends every feed, as when nodes restart.
    pub(crate) fn cut_feeds(&self) {
        self.inner.lock().followers.clear();
    }

    pub(crate) fn followers(&self, auction: &str) -> Vec<u64> {
        let inner = self.inner.lock();
        inner
            .followers
            .get(&id(auction))
            .map(|all| all.iter().map(|(n, _)| *n).collect())
            .unwrap_or_default()
    }

    pub(crate) fn new_chat_epoch(&self) {
        self.inner.lock().chat_epoch += 1;
        self.chats.retain(|_| false);
    }

    pub(crate) fn targets(&self) -> Vec<u64> {
        self.inner.lock().received.iter().map(|(n, _)| *n).collect()
    }

    /// The `first_sent` of each command received.
    pub(crate) fn sent(&self) -> Vec<Option<u64>> {
        self.inner.lock().sent.clone()
    }

    pub(crate) fn stopped(&self) -> Vec<u64> {
        self.inner.lock().stopped.clone()
    }

    pub(crate) fn now(&self) -> u64 {
        self.inner.lock().now.0
    }

    /// Advances the clock and fires due timers.
    pub(crate) fn advance(&self, ms: u64) {
        let mut inner = self.inner.lock();
        inner.now = inner.now.plus(ms);
        inner.apply(Vec::new());
    }

    /// Applies a command directly, as if it came through another edge.
    pub(crate) fn act(&self, auction: &str, who: &str, action: Action) -> auction::Verdict {
        let mut inner = self.inner.lock();
        let rights = Rights::BIDDER
            .and(Rights::SELLER)
            .and(Rights::MEMBER)
            .and(Rights::OPERATOR);
        let n = inner.shard.next_entry_seq();
        let actor = Actor { id: id(who), rights };
        inner.apply_command(Command {
            auction: id(auction),
            actor,
            id: Some(id(&format!("auto-{n}"))),
            first_sent: None,
            action,
        })
    }

    pub(crate) fn view(&self, auction: &str) -> Option<AuctionView> {
        self.inner.lock().shard.view(&id(auction))
    }
}

impl Inner {
    fn apply(&mut self, commands: Vec<TimedCommand>) -> Vec<auction::Verdict> {
        let entry = ShardEntry {
            epoch: self.shard.epoch(),
            seq: self.shard.next_entry_seq(),
            at: self.now,
            commands,
            ..ShardEntry::default()
        };
        let ApplyResult::Applied(done) = self.shard.apply(&entry) else {
            panic!("the fake's entries follow each other")
        };
        for event in done.events {
            let auction = event.auction.clone();
            self.publish(&auction, FeedItem::Event(event));
        }
        for auction in done.changed {
            if let Some(view) = self.shard.view(&auction) {
                self.publish(&auction, FeedItem::Changed(Box::new(view)));
            }
        }
        done.verdicts
    }

    fn publish(&mut self, auction: &AuctionId, item: FeedItem) {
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

#[async_trait]
impl Shards for Fake {
    fn local_verdict(&self, _: ShardId, command: &Command) -> Option<Verdict> {
        let inner = self.inner.lock();
        inner.replica_here.then(|| inner.shard.final_verdict(command))?
    }

    fn admission_credit(&self, _: ShardId) -> Option<u32> {
        self.inner.lock().admission_credit
    }

    async fn submit(&self, node: NodeId, _: ShardId, _: u64, command: Command) -> Reply {
        // `stall` holds this lock to block commands.
        let _slow = self.slow.clone().lock_owned().await;
        let mut inner = self.inner.lock();
        inner.received.push((node.0, command.id.clone()));
        inner.sent.push(command.first_sent.map(|stamp| stamp.0));
        if inner.down.contains(&node.0) {
            return Reply::Unknown;
        }
        if let Some((reply, after)) = inner.scripted.pop_front() {
            // A scripted reply takes time too.
            inner.now = inner.now.plus(1);
            if after {
                inner.apply_command(command);
            }
            return reply;
        }
        if node.0 != inner.leader {
            let hint = inner.hint().map(|n| n.0);
            return Reply::NotLeader { hint, term: 1 };
        }
        Reply::Verdict(inner.apply_command(command))
    }

    async fn read(
        &self,
        node: NodeId,
        _: ShardId,
        auction: &AuctionId,
        fresh: Freshness,
    ) -> Result<AuctionView, PortError> {
        let mut inner = self.inner.lock();
        match fresh {
            Freshness::Linearizable => inner.leads(node)?,
            Freshness::AtLeast(least) => {
                inner.reach(node)?;
                inner.max_version_read = least.max(inner.max_version_read);
            }
        }
        if inner.unreadable.contains(auction) {
            return Err(PortError::Unreachable(node.0));
        }
        if let (Freshness::AtLeast(least), Some(old)) = (fresh, inner.stale_views.get(&(node.0, auction.clone())))
            && old.seq >= least
        {
            return Ok(old.clone());
        }
        inner.shard.view(auction).ok_or(PortError::NotFound)
    }

    async fn account_command(
        &self,
        node: NodeId,
        _: ShardId,
        person: &Id,
        command: AccountOp,
    ) -> Result<AccountResult, PortError> {
        self.inner.lock().leads(node)?;
        Ok(self.accounts.apply(person, command))
    }

    fn push_subscribers(&self) -> Vec<Arc<Account>> {
        self.accounts.push_subscribers()
    }

    fn uncleared_orders(&self) -> Vec<(AuctionId, Arc<Order>)> {
        self.inner.lock().orders.uncleared().collect()
    }

    async fn order_command(
        &self,
        node: NodeId,
        _: ShardId,
        auction: &AuctionId,
        request: Option<order::OrderCommand>,
    ) -> Result<OrderResult, PortError> {
        let mut inner = self.inner.lock();
        inner.leads(node)?;
        let now_ms = inner.now.0;
        let Inner { orders, shard, .. } = &mut *inner;
        if let Some(request) = request {
            let request = order::OrderCommand { now_ms, ..request };
            return Ok(orders.apply(&request, |auction| shard.sale(auction)));
        }
        let known = orders.get(auction).cloned();
        let known = known.or_else(|| shard.sale(auction).map(|sale| Arc::new(Order::from_sale(sale))));
        Ok(known.ok_or(Reason::NotFound))
    }

    async fn media_command(
        &self,
        node: NodeId,
        _: ShardId,
        auction: &AuctionId,
        request: Option<item_media::MediaCommand>,
    ) -> Result<item_media::MediaResult, PortError> {
        let inner = self.inner.lock();
        let Some(request) = request else {
            inner.reach(node)?;
            return Ok(self.media.of(auction));
        };
        inner.leads(node)?;
        Ok(self
            .media
            .apply(request, |auction| inner.shard.seller(auction, Access::ItemMedia)))
    }

    fn pending_jobs(&self) -> Vec<MediaJob> {
        let map = self.map.borrow().clone();
        let is_here = |job: &MediaJob| map.replica_on(map.shard_of(job.auction.as_str()), self.me()).is_some();
        let mut jobs = self.media.jobs(&JobFilter::Claimable, usize::MAX);
        jobs.retain(is_here);
        jobs
    }

    async fn jobs(&self, node: NodeId, sought: &JobFilter, limit: usize) -> Result<Vec<MediaJob>, PortError> {
        self.media.record_query(node.0, sought);
        match self.inner.lock().leads(node) {
            Err(PortError::NotLeader { .. }) => Ok(Vec::new()),
            leads => leads.map(|()| self.media.jobs(sought, limit)),
        }
    }

    async fn list(&self, node: NodeId, shard: ShardId) -> Result<Vec<AuctionView>, PortError> {
        let inner = self.inner.lock();
        inner.reach(node)?;
        let map = self.map.borrow().clone();
        Ok(inner
            .shard
            .unclosed_views()
            .filter(|v| map.shard_of(v.id.as_str()) == shard)
            .collect())
    }

    async fn closed_ids(
        &self,
        node: NodeId,
        shard: ShardId,
        after: Option<&AuctionId>,
        limit: usize,
    ) -> Result<Vec<AuctionId>, PortError> {
        self.closed_page_requests
            .send_modify(|asked| asked.push(after.cloned()));
        let mut held = self.blocked_cursor.subscribe();
        let held = held.wait_for(|held| held.is_none() || held.as_ref() != after).await;
        held.map_err(|_| PortError::Unreachable(node.0))?;
        let inner = self.inner.lock();
        inner.reach(node)?;
        let map = self.map.borrow().clone();
        let over = inner.shard.closed_ids(after, usize::MAX).into_iter();
        Ok(over
            .filter(|id| map.shard_of(id.as_str()) == shard)
            .take(limit)
            .collect())
    }

    async fn follow(
        &self,
        node: NodeId,
        _: ShardId,
        auction: &AuctionId,
        from: Option<FeedPosition>,
    ) -> Result<BoxStream<'static, FeedItem>, PortError> {
        let mut inner = self.inner.lock();
        inner.reach(node)?;
        let old = inner.stale_views.get(&(node.0, auction.clone())).cloned();
        let view = old.or_else(|| inner.shard.view(auction)).ok_or(PortError::NotFound)?;
        let epoch = inner.epoch;
        let first: Vec<FeedItem> = match from {
            Some(from) if from.epoch == epoch && from.offset <= view.seq => {
                let events = inner.shard.events(auction, from.offset, usize::MAX).unwrap_or_default();
                events.iter().cloned().map(FeedItem::Event).collect()
            }
            _ => vec![FeedItem::Snapshot {
                position: FeedPosition {
                    epoch,
                    offset: view.seq,
                },
                view: Box::new(view),
            }],
        };
        let (tx, rx) = mpsc::unbounded_channel();
        inner.followers.entry(auction.clone()).or_default().push((node.0, tx));
        Ok(stream::iter(first).chain(UnboundedReceiverStream::new(rx)).boxed())
    }

    async fn events(
        &self,
        node: NodeId,
        _: ShardId,
        auction: &AuctionId,
        after: u64,
        limit: usize,
    ) -> Result<Vec<Arc<Event>>, PortError> {
        let inner = self.inner.lock();
        inner.reach(node)?;
        let events = inner.shard.events(auction, after, limit).ok_or(PortError::NotFound)?;
        let upto = inner.lags.get(&node.0).copied().unwrap_or(u64::MAX);
        Ok(events.iter().filter(|e| e.seq <= upto).cloned().collect())
    }

    fn clock(&self, _: ShardId) -> Option<ClockEstimate> {
        let inner = self.inner.lock();
        Some(ClockEstimate {
            now: inner.now,
            err_ms: 3,
            stalled: inner.clock_stalled,
            stalls_in_ms: None,
        })
    }

    fn clock_changes(&self) -> watch::Receiver<u64> {
        self.clock_changes.subscribe()
    }

    fn leader(&self, _: ShardId) -> Option<NodeId> {
        let inner = self.inner.lock();
        inner.reported_leader.map(NodeId).or(inner.hint())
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

#[async_trait]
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

#[async_trait]
impl Admin for Fake {
    async fn status(&self) -> serde_json::Value {
        let shards: Vec<_> = (1..=2)
            .map(|s| serde_json::json!({"id": s, "term": 5, "applied": 99}))
            .collect();
        serde_json::json!({"me": 1, "shards": shards})
    }

    async fn versions(&self) -> serde_json::Value {
        serde_json::json!({"cluster_version": 2})
    }

    async fn change(&self, request: AdminChange) -> Result<serde_json::Value, serde_json::Value> {
        Ok(serde_json::json!({"change": format!("{:?}", request.change), "newest": request.max_cluster_version}))
    }

    async fn backup(&self, shard: ShardId, who: &str, dry_run: bool) -> Result<ShardBackup, serde_json::Value> {
        if shard != ShardId(3) {
            return Err(serde_json::json!({"refused": {"code": "not_leader"}}));
        }
        Ok(ShardBackup {
            metadata: serde_json::json!({"shard": 3, "who": who}),
            body: (!dry_run).then(|| bytes::Bytes::from_static(b"all of it")),
        })
    }

    /// Echoes the request, and rejects it without `force`.
    fn restore(&self, request: RestoreRequest) -> BoxStream<'static, AdminProgress> {
        let image = request
            .backup
            .as_ref()
            .map(|image| String::from_utf8_lossy(image).into_owned());
        let response = serde_json::json!({
            "shard": request.shard.0, "who": request.who, "why": request.force, "dry_run": request.dry_run, "image": image,
        });
        let last = match request.force {
            Some(_) => AdminProgress::Done(response),
            None => AdminProgress::Refused(serde_json::json!({"refused": {"code": "gives_up"}})),
        };
        let first = AdminProgress::Running(serde_json::json!({"step": "weighed"}));
        stream::iter([first, last]).boxed()
    }

    async fn stop_node(&self, node: NodeId) -> Result<(), PortError> {
        if !NODES.contains(&node.0) {
            return Err(PortError::NotFound);
        }
        self.inner.lock().stopped.push(node.0);
        Ok(())
    }
}
