//! Adapts `raft_store::Host` to the shard backend trait, and caches the leader of each local shard.

use crate::grpc::{ClockReading, EdgeCensus, ShardBackend};
use crate::roster::Leaders;
use arc_swap::ArcSwap;
use auction::{
    AuctionId, AuctionView, BidderList, Command, Event, FeedItem, FeedPosition, Id, Reason, Reply, ReplyTo, Standing,
    Verdict,
};
use futures_util::stream::BoxStream;
use marketplace::{
    account::{AccountOp, AccountResult, PushChangesByShard, PushCursors},
    item_media::{self, JobFilter, MediaJob},
    moderation::{self, ChatModeration, ModerationResult},
    order::{self, OrderResult},
    record::{DueJobs, KeyScan, Record, RecordReply, RecordRequest, ScanKey},
    topic::Topic,
};
use placement::{NodeId, ShardId};
use raft_store::{Host, ReadConsistency, ReadError, codec::EncodedCommand};
use router_core::ports::{Freshness, PortError, Refusal};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::watch;

/// Minimum interval between refreshes of `LeaderCache`, which coalesces the elections of many shards.
const REFRESH_INTERVAL: Duration = Duration::from_millis(10);

/// Implements `ShardBackend` for the `Host`.
pub struct HostBackend(Host, EdgeCensus);

impl HostBackend {
    pub fn new(host: Host) -> HostBackend {
        HostBackend(host, EdgeCensus::default())
    }
}

fn port_error(error: ReadError) -> PortError {
    match error {
        ReadError::NotFound => PortError::NotFound,
        ReadError::NotLeader { hint } => PortError::NotLeader { hint },
        // The caller should retry at the leader.
        ReadError::NoLocalReplica | ReadError::Behind => PortError::NotLeader { hint: None },
        ReadError::Lost => PortError::Refused(Refusal::Reason(Reason::Lost)),
        ReadError::Corrupt | ReadError::Unavailable => PortError::Refused(Refusal::Other(error.to_string())),
    }
}

#[erased::boxed]
impl ShardBackend for HostBackend {
    async fn submit(&self, shard: ShardId, epoch: u64, command: EncodedCommand) -> Reply {
        self.0.submit(shard, epoch, command).await
    }

    fn send(self: Arc<Self>, shard: ShardId, epoch: u64, command: EncodedCommand, reply_to: ReplyTo) {
        self.0.send(shard, epoch, command, reply_to);
    }

    fn local_verdict(&self, shard: ShardId, command: &Command) -> Option<Verdict> {
        self.0.local_verdict(shard, command)
    }

    fn wake(&self, shard: ShardId) {
        self.0.note_forwarded_command(shard);
    }

    fn note_edge(&self, shard: ShardId, stream: u64) {
        self.1.record(shard, stream, Instant::now());
    }

    async fn final_view(&self, shard: ShardId, auction: &AuctionId) -> Option<AuctionView> {
        self.0.read_final(shard, auction).await
    }

    async fn read(&self, shard: ShardId, auction: &AuctionId, fresh: Freshness) -> Result<AuctionView, PortError> {
        let fresh = match fresh {
            Freshness::Linearizable => ReadConsistency::Linearizable,
            Freshness::AtLeast(seq) => ReadConsistency::AtLeast(seq),
        };
        self.0.read(shard, auction, fresh).await.map_err(port_error)
    }

    async fn list(&self, shard: ShardId) -> Result<Vec<AuctionView>, PortError> {
        self.0.list_unfinished(shard).map_err(port_error)
    }

    async fn closed_ids(
        &self,
        shard: ShardId,
        seller: Option<&Id>,
        after: Option<&AuctionId>,
        limit: usize,
    ) -> Result<Vec<AuctionId>, PortError> {
        self.0
            .list_finished(shard, seller, after, limit)
            .await
            .map_err(port_error)
    }

    async fn events(
        &self,
        shard: ShardId,
        auction: &AuctionId,
        after: u64,
        limit: usize,
    ) -> Result<Vec<Arc<Event>>, PortError> {
        self.0.events(shard, auction, after, limit).await.map_err(port_error)
    }

    async fn follow(
        &self,
        shard: ShardId,
        auction: &AuctionId,
        from: Option<FeedPosition>,
    ) -> Result<BoxStream<'static, FeedItem>, PortError> {
        self.0.subscribe(shard, auction, from).await.map_err(port_error)
    }

    fn watch(&self, shard: ShardId, topic: Topic) -> Result<BoxStream<'static, ()>, PortError> {
        self.0.watch(shard, topic).map_err(port_error)
    }

    async fn account_command(&self, shard: ShardId, person: Id, action: AccountOp) -> Result<AccountResult, PortError> {
        self.0
            .execute_account_op(shard, person, action)
            .await
            .map_err(port_error)
    }

    fn push_changes(&self, after: &PushCursors) -> PushChangesByShard {
        self.0.push_changes(after)
    }

    fn uncleared(&self) -> Vec<(AuctionId, Arc<order::Order>)> {
        self.0.orders_awaiting_payment_op()
    }

    async fn order_command(
        &self,
        shard: ShardId,
        auction: &AuctionId,
        command: Option<order::OrderCommand>,
    ) -> Result<OrderResult, PortError> {
        self.0
            .execute_order_command(shard, auction, command)
            .await
            .map_err(port_error)
    }

    async fn record_request(&self, shard: ShardId, request: RecordRequest) -> Result<RecordReply, PortError> {
        self.0.execute_record_request(shard, request).await.map_err(port_error)
    }

    async fn scan_keys(&self, shard: ShardId, scan: KeyScan) -> Result<Vec<ScanKey>, PortError> {
        self.0.scan_keys(shard, scan).await.map_err(port_error)
    }

    fn led_records(&self, kind: &str) -> Vec<Record> {
        self.0.led_records(kind)
    }

    fn due_jobs(&self, now_ms: u64, limit: usize) -> DueJobs {
        self.0.due_jobs(now_ms, limit)
    }

    fn job_changes(&self) -> watch::Receiver<u64> {
        self.0.job_changes()
    }

    async fn standing(&self, shard: ShardId, auction: &AuctionId, bidder: &Id) -> Result<Standing, PortError> {
        self.0.standing(shard, auction, bidder).await.map_err(port_error)
    }

    fn bidder_list(&self, shard: ShardId, auction: &AuctionId, after: u64) -> Result<BidderList, PortError> {
        self.0.bidder_list(shard, auction, after).map_err(port_error)
    }

    async fn active_bids(&self, shard: ShardId, bidder: &Id) -> Result<Vec<AuctionId>, PortError> {
        self.0.active_bids(shard, bidder).await.map_err(port_error)
    }

    fn local_galleries(&self, shard: ShardId) -> Vec<(AuctionId, item_media::Gallery)> {
        self.0.galleries(shard)
    }

    fn pending_jobs(&self) -> Vec<MediaJob> {
        self.0.claimable_media_jobs()
    }

    fn jobs(&self, query: &JobFilter, limit: usize) -> Vec<MediaJob> {
        self.0.media_jobs(query, limit)
    }

    async fn media_command(
        &self,
        shard: ShardId,
        auction: &AuctionId,
        command: Option<item_media::MediaCommand>,
    ) -> Result<item_media::MediaResult, PortError> {
        self.0
            .execute_media_command(shard, auction, command)
            .await
            .map_err(port_error)
    }

    fn moderation_settings(&self, shard: ShardId, auction: &AuctionId) -> Option<Arc<ChatModeration>> {
        self.0.chat_moderation(shard, auction)
    }

    async fn chat_refusal(&self, shard: ShardId, auction: &AuctionId) -> Reason {
        self.0.chat_refusal(shard, auction).await
    }

    fn is_banned(&self, shard: ShardId, auction: &AuctionId, user: &Id) -> bool {
        self.0.is_banned(shard, auction, user)
    }

    async fn moderation_command(
        &self,
        shard: ShardId,
        command: moderation::ModerationCommand,
    ) -> Result<ModerationResult, PortError> {
        self.0.moderate_chat(shard, command).await.map_err(port_error)
    }

    fn wall_ms(&self) -> u64 {
        self.0.wall_ms()
    }

    fn clock_readings(&self) -> Vec<ClockReading> {
        let (readings, now) = (self.0.clock_readings().into_iter(), Instant::now());
        let converted = readings.map(|r| ClockReading {
            shard: r.shard,
            epoch: r.epoch,
            now: r.now,
            last_applied: r.top,
            has_timers: r.has_timers,
            admission_credit: r.credit,
            edges: self.1.edges(r.shard, now),
        });
        converted.collect()
    }

    fn quiesced(&self) -> Option<watch::Receiver<u64>> {
        self.0.wakeups_if_quiesced()
    }
}

/// A lock-free snapshot of each local replica's term and leader, for lookups on the bid path.
#[derive(Clone, Default)]
pub struct LeaderCache(Arc<ArcSwap<BTreeMap<ShardId, Leadership>>>);

/// One replica's view of its shard's leadership.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Leadership {
    /// The replica's current term.
    pub term: u64,
    /// The leader, if the replica knows one.
    pub leader: Option<NodeId>,
}

impl LeaderCache {
    /// The local replica's view, or `None` if the shard has no replica here.
    pub fn get(&self, shard: ShardId) -> Option<Leadership> {
        self.0.load().get(&shard).copied()
    }

    /// Keeps the snapshot up to date, and calls `changed` with the shards whose leader or term has changed.
    pub async fn run(self, host: Host, changed: impl Fn(&[ShardId]) + Send) {
        let mut changes = host.leadership_changes();
        loop {
            changes.borrow_and_update();
            let replicas = host.leaders().into_iter();
            let newest = replicas.map(|(shard, term, leader)| (shard, (term, leader)));
            self.replace(newest.collect(), &changed);
            tokio::time::sleep(REFRESH_INTERVAL).await;
            if changes.changed().await.is_err() {
                return;
            }
        }
    }

    /// Like `run`, on a stateless node, which learns the leaders of all shards from a shard node.
    pub async fn follow(self, mut leaders: watch::Receiver<Leaders>, changed: impl Fn(&[ShardId]) + Send) {
        loop {
            let newest = leaders.borrow_and_update().clone();
            self.replace(newest, &changed);
            if leaders.changed().await.is_err() {
                return;
            }
        }
    }

    fn replace(&self, leaders: Leaders, changed: &impl Fn(&[ShardId])) {
        let entry = |(shard, (term, leader))| (shard, Leadership { term, leader });
        let newest: Arc<BTreeMap<ShardId, Leadership>> = Arc::new(leaders.into_iter().map(entry).collect());
        let old = self.0.swap(newest.clone());
        let dropped = old.keys().filter(|shard| !newest.contains_key(*shard));
        let differing = newest.keys().filter(|shard| old.get(*shard) != newest.get(*shard));
        let shards: Vec<ShardId> = dropped.chain(differing).copied().collect();
        if !shards.is_empty() {
            changed(&shards);
        }
    }
}
