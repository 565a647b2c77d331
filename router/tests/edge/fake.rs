//! An in-memory cluster of three nodes around a real `auction::Shard`. Tests advance its clock and inject faults
//! explicitly: a node down, a scripted reply, a cut feed.

pub(crate) mod media;
mod streams;

use crate::{
    accounts::Accounts,
    map::{self, NODES},
};
use async_trait::async_trait;
use auction::{
    Action, Actor, AuctionId, AuctionView, Command, Entry, Event, FeedItem, Id, Office, Position, Reason, Reply,
    Rights, Shard, Stamp, Stamped, Verdict,
    goods::{self, Job, Sought},
    order::{self, Order, Ordered, Orders},
    people::{Person, Told, Wish},
    phase::Door,
    shard::{Applied, Limits},
};
use futures_util::{StreamExt, stream, stream::BoxStream};
use parking_lot::Mutex;
use placement::{ClusterMap, NodeId, ShardId};
use router::{
    chat::{ChatLimits, ChatRegistry, Rules},
    ports::{
        Admin, AdminChange, AdminStep, ChatLine, Chats, ClockEstimate, ClusterMapSource, Freshness, PortError,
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
    now: Stamp,
    leader: u64,
    /// Overrides the leader that `Shards::leader` reports.
    reported_leader: Option<u64>,
    down: BTreeSet<u64>,
    epoch: u64,
    /// Replies to return instead of verdicts. `true` applies the command first, as if the response were lost.
    scripted: VecDeque<(Reply, bool)>,
    asked: Vec<(u64, Option<Id>)>,
    /// The `first_sent` of each command received.
    sent: Vec<Option<u64>>,
    followers: BTreeMap<AuctionId, Vec<(u64, mpsc::UnboundedSender<FeedItem>)>>,
    /// Feeds from these nodes stay open but deliver nothing.
    mute: BTreeSet<u64>,
    held: bool,
    chat_epoch: u64,
    stopped: Vec<u64>,
    /// The edge's node has a local replica.
    replica_here: bool,
    /// The leader's admission credit.
    drains: Option<u32>,
    /// Auctions that no replica can read.
    unreadable: BTreeSet<AuctionId>,
    /// The last event that each lagging replica has.
    lags: BTreeMap<u64, u64>,
    /// The highest version requested from any replica.
    max_version_read: u64,
    /// Stale views held by partitioned nodes.
    old: BTreeMap<(u64, AuctionId), AuctionView>,
}

#[derive(Clone)]
pub(crate) struct Fake {
    inner: Arc<Mutex<Inner>>,
    map: watch::Sender<Arc<ClusterMap>>,
    clock_news: watch::Sender<u64>,
    hall: ChatRegistry,
    slow: Arc<tokio::sync::Mutex<()>>,
    /// The cursor of each request for closed auctions.
    closed_page_requests: watch::Sender<Vec<Option<AuctionId>>>,
    /// Requests for closed auctions with this cursor block.
    blocked_cursor: watch::Sender<Option<AuctionId>>,
    pub(crate) accounts: Arc<Accounts>,
    pub(crate) goods: Arc<media::FakeMedia>,
}

fn id(text: &str) -> Id {
    Id::parse(text).unwrap()
}

impl Fake {
    pub(crate) fn new() -> Fake {
        let mut shard = Shard::new(Limits::default());
        shard.raise_rules(auction::RULES_VERSION);
        let office = Office { term: 1, turn: 0 };
        shard.apply(&Entry {
            office,
            ..Entry::default()
        });
        let inner = Inner {
            shard,
            orders: Orders::default(),
            now: Stamp(1_000),
            leader: 2,
            reported_leader: None,
            down: BTreeSet::new(),
            epoch: 7,
            scripted: VecDeque::new(),
            asked: Vec::new(),
            sent: Vec::new(),
            followers: BTreeMap::new(),
            mute: BTreeSet::new(),
            held: false,
            chat_epoch: 1,
            stopped: Vec::new(),
            replica_here: false,
            drains: None,
            unreadable: BTreeSet::new(),
            lags: BTreeMap::new(),
            max_version_read: 0,
            old: BTreeMap::new(),
        };
        Fake {
            inner: Arc::new(Mutex::new(inner)),
            map: watch::channel(Arc::new(map::three_nodes())).0,
            clock_news: watch::Sender::new(0),
            hall: ChatRegistry::new(ChatLimits::default(), router::RedisState::default()),
            slow: Arc::default(),
            closed_page_requests: watch::Sender::default(),
            blocked_cursor: watch::Sender::default(),
            accounts: Arc::default(),
            goods: Arc::default(),
        }
    }

    // Test controls.

    pub(crate) fn script(&self, reply: Reply, after_judging: bool) {
        self.inner.lock().scripted.push_back((reply, after_judging));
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

    pub(crate) fn drains(&self, commands: u32) {
        self.inner.lock().drains = Some(commands);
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
        inner.old.insert((node, id(auction)), view);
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
        self.inner.lock().asked.len()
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

    pub(crate) fn hold(&self, held: bool) {
        self.inner.lock().held = held;
        self.clock_news.send_modify(|n| *n += 1);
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
        self.hall.retain(|_| false);
    }

    pub(crate) fn targets(&self) -> Vec<u64> {
        self.inner.lock().asked.iter().map(|(n, _)| *n).collect()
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
        let n = inner.shard.next_n();
        let actor = Actor { id: id(who), rights };
        inner.judge(Command {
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
    fn apply(&mut self, commands: Vec<Stamped>) -> Vec<auction::Verdict> {
        let entry = Entry {
            office: self.shard.office(),
            n: self.shard.next_n(),
            at: self.now,
            commands,
            ..Entry::default()
        };
        let Applied::Done(done) = self.shard.apply(&entry) else {
            panic!("the fake's entries follow each other")
        };
        for event in done.events {
            let auction = event.auction.clone();
            self.tell(&auction, FeedItem::Event(event));
        }
        for auction in done.changed {
            if let Some(view) = self.shard.view(&auction) {
                self.tell(&auction, FeedItem::Changed(Box::new(view)));
            }
        }
        done.verdicts
    }

    fn tell(&mut self, auction: &AuctionId, item: FeedItem) {
        let mute = &self.mute;
        if let Some(followers) = self.followers.get_mut(auction) {
            followers.retain(|(node, f)| mute.contains(node) || f.send(item.clone()).is_ok());
        }
    }

    fn judge(&mut self, command: Command) -> auction::Verdict {
        self.apply(vec![Stamped {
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
        inner.replica_here.then(|| inner.shard.settled(command))?
    }

    fn admission_credit(&self, _: ShardId) -> Option<u32> {
        self.inner.lock().drains
    }

    async fn submit(&self, node: NodeId, _: ShardId, _: u64, command: Command) -> Reply {
        // `stall` holds this lock to block commands.
        let _slow = self.slow.clone().lock_owned().await;
        let mut inner = self.inner.lock();
        inner.asked.push((node.0, command.id.clone()));
        inner.sent.push(command.first_sent.map(|stamp| stamp.0));
        if inner.down.contains(&node.0) {
            return Reply::Unknown;
        }
        if let Some((reply, after)) = inner.scripted.pop_front() {
            // A scripted reply takes time too.
            inner.now = inner.now.plus(1);
            if after {
                inner.judge(command);
            }
            return reply;
        }
        if node.0 != inner.leader {
            let hint = inner.hint().map(|n| n.0);
            return Reply::NotLeader { hint, term: 1 };
        }
        Reply::Verdict(inner.judge(command))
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
            Freshness::Linear => inner.leads(node)?,
            Freshness::AtLeast(least) => {
                inner.reach(node)?;
                inner.max_version_read = least.max(inner.max_version_read);
            }
        }
        if inner.unreadable.contains(auction) {
            return Err(PortError::Unreachable(node.0));
        }
        if let (Freshness::AtLeast(least), Some(old)) = (fresh, inner.old.get(&(node.0, auction.clone())))
            && old.seq >= least
        {
            return Ok(old.clone());
        }
        inner.shard.view(auction).ok_or(PortError::NotFound)
    }

    async fn account_command(&self, node: NodeId, _: ShardId, person: &Id, command: Wish) -> Result<Told, PortError> {
        self.inner.lock().leads(node)?;
        Ok(self.accounts.apply(person, command))
    }

    fn push_subscribers(&self) -> Vec<Arc<Person>> {
        self.accounts.listening()
    }

    fn uncleared(&self) -> Vec<(AuctionId, Arc<Order>)> {
        self.inner.lock().orders.uncleared().collect()
    }

    async fn order_command(
        &self,
        node: NodeId,
        _: ShardId,
        auction: &AuctionId,
        ask: Option<order::Ask>,
    ) -> Result<Ordered, PortError> {
        let mut inner = self.inner.lock();
        inner.leads(node)?;
        let now_ms = inner.now.0;
        let Inner { orders, shard, .. } = &mut *inner;
        if let Some(ask) = ask {
            let ask = order::Ask { now_ms, ..ask };
            return Ok(orders.apply(&ask, |auction| shard.sale(auction)));
        }
        let known = orders.get(auction).cloned();
        let known = known.or_else(|| shard.sale(auction).map(|sale| Arc::new(Order::of(sale))));
        Ok(known.ok_or(Reason::NotFound))
    }

    async fn goods(
        &self,
        node: NodeId,
        _: ShardId,
        auction: &AuctionId,
        ask: Option<goods::Ask>,
    ) -> Result<goods::Shown, PortError> {
        let inner = self.inner.lock();
        let Some(ask) = ask else {
            inner.reach(node)?;
            return Ok(self.goods.of(auction));
        };
        inner.leads(node)?;
        Ok(self
            .goods
            .apply(ask, |auction| inner.shard.seller(auction, Door::Goods)))
    }

    fn pending_jobs(&self) -> Vec<Job> {
        let map = self.map.borrow().clone();
        let is_here = |job: &Job| map.replica_on(map.shard_of(job.auction.as_str()), self.me()).is_some();
        let mut jobs = self.goods.jobs(&Sought::Free, usize::MAX);
        jobs.retain(is_here);
        jobs
    }

    async fn jobs(&self, node: NodeId, sought: &Sought, limit: usize) -> Result<Vec<Job>, PortError> {
        self.goods.record_query(node.0, sought);
        match self.inner.lock().leads(node) {
            Err(PortError::NotLeader { .. }) => Ok(Vec::new()),
            leads => leads.map(|()| self.goods.jobs(sought, limit)),
        }
    }

    async fn list(&self, node: NodeId, shard: ShardId) -> Result<Vec<AuctionView>, PortError> {
        let inner = self.inner.lock();
        inner.reach(node)?;
        let map = self.map.borrow().clone();
        Ok(inner
            .shard
            .going_on()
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
        let over = inner.shard.over(after, usize::MAX).into_iter();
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
        from: Option<Position>,
    ) -> Result<BoxStream<'static, FeedItem>, PortError> {
        let mut inner = self.inner.lock();
        inner.reach(node)?;
        let old = inner.old.get(&(node.0, auction.clone())).cloned();
        let view = old.or_else(|| inner.shard.view(auction)).ok_or(PortError::NotFound)?;
        let epoch = inner.epoch;
        let first: Vec<FeedItem> = match from {
            Some(from) if from.epoch == epoch && from.offset <= view.seq => {
                let events = inner.shard.events(auction, from.offset, usize::MAX).unwrap_or_default();
                events.iter().cloned().map(FeedItem::Event).collect()
            }
            _ => vec![FeedItem::Snapshot {
                position: Position {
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
            held: inner.held,
            held_in_ms: None,
        })
    }

    fn clock_changes(&self) -> watch::Receiver<u64> {
        self.clock_news.subscribe()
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
    async fn say(&self, node: NodeId, auction: &AuctionId, line: ChatLine) -> Result<ChatLine, PortError> {
        let epoch = {
            let inner = self.inner.lock();
            inner.leads(node)?;
            inner.chat_epoch
        };
        Ok(self.hall.post(auction, epoch, line, &Rules::default())?)
    }

    async fn follow(
        &self,
        node: NodeId,
        auction: &AuctionId,
        after: Option<(u64, u64)>,
    ) -> Result<BoxStream<'static, ChatLine>, PortError> {
        let epoch = {
            let inner = self.inner.lock();
            inner.leads(node)?;
            inner.chat_epoch
        };
        Ok(self.hall.follow(auction, epoch, after, None))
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

    async fn change(&self, ask: AdminChange) -> Result<serde_json::Value, serde_json::Value> {
        Ok(serde_json::json!({"change": format!("{:?}", ask.change), "newest": ask.newest}))
    }

    async fn image(&self, shard: ShardId, who: &str, dry_run: bool) -> Result<ShardBackup, serde_json::Value> {
        if shard != ShardId(3) {
            return Err(serde_json::json!({"refused": {"code": "not_leader"}}));
        }
        Ok(ShardBackup {
            head: serde_json::json!({"shard": 3, "who": who}),
            body: (!dry_run).then(|| bytes::Bytes::from_static(b"all of it")),
        })
    }

    /// Echoes the request, and rejects it without `force`.
    fn restore(&self, ask: RestoreRequest) -> BoxStream<'static, AdminStep> {
        let image = ask
            .image
            .as_ref()
            .map(|image| String::from_utf8_lossy(image).into_owned());
        let response = serde_json::json!({
            "shard": ask.shard.0, "who": ask.who, "why": ask.force, "dry_run": ask.dry_run, "image": image,
        });
        let last = match ask.force {
            Some(_) => AdminStep::Done(response),
            None => AdminStep::Refused(serde_json::json!({"refused": {"code": "gives_up"}})),
        };
        let first = AdminStep::Progress(serde_json::json!({"step": "weighed"}));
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
