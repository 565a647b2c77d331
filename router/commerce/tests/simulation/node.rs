//! One incarnation of a node, as the `Cluster` port: latency and faults around every request to a shard.

use crate::world::{SHARDS, World, current_request, shard_of, sleep_ms};
use auction::{AuctionId, AuctionView, Command, Event, Id, Verdict};
use bytes::Bytes;
use commerce::{
    Error, Result,
    ports::{Cluster, Consistency, EncodeRequest},
};
use commerce_core::testing::MemoryShard;
use marketplace::{
    account::{AccountOp, AccountResult},
    order::OrderResult,
    record::{DueJobs, KeyScan, Record, RecordCommit, RecordQuery, RecordReply, RecordWrite, ScanKey},
};
use std::sync::Arc;
use tokio::sync::watch;

/// The longest that a message stays in the network after its sender has given up.
const MAX_LATENESS_MS: u64 = 2_000;
const TIMEOUT_MS: u64 = 300;

pub(crate) struct Node {
    pub(crate) world: Arc<World>,
    index: usize,
    incarnation: u64,
}

impl Node {
    pub(crate) fn new(world: Arc<World>, index: usize, incarnation: u64) -> Node {
        Node {
            world,
            index,
            incarnation,
        }
    }

    /// A point at which the node can crash. There is one before each request, and one after its response.
    pub(crate) async fn crash_point(&self) {
        let is_alive = || self.world.state().nodes[self.index].incarnation == self.incarnation;
        if is_alive() && self.world.fault("crash", 400) {
            self.world.restart(self.index);
        }
        if !is_alive() {
            std::future::pending::<()>().await;
        }
    }

    async fn hop(&self) {
        let delay_ms = match self.world.fault("delay", 60) {
            true => self.world.random(100..=800),
            false => self.world.random(self.world.config.hop_ms.clone()),
        };
        sleep_ms(delay_ms).await;
    }

    /// Reads the replica of a shard that this node believes it leads.
    fn read_led<T>(&self, shard: usize, read: impl FnOnce(&MemoryShard) -> T) -> Option<T> {
        let shard = &self.world.state().shards[shard];
        match &shard.deposed {
            Some((node, stale)) if *node == self.index => Some(read(stale)),
            _ => (shard.leader == self.index).then(|| read(&shard.replica)),
        }
    }

    /// Sends a message, lets `serve` handle it, and receives the response. Either can be lost.
    async fn exchange<T>(&self, is_remote: bool, serve: impl Future<Output = Result<T>>) -> Result<T> {
        self.crash_point().await;
        if self.world.fault("lost request", 60) {
            return time_out().await;
        }
        if is_remote {
            self.hop().await;
        }
        let response = serve.await;
        if self.world.fault("lost response", 40) {
            return time_out().await;
        }
        if is_remote {
            self.hop().await;
        }
        self.crash_point().await;
        response
    }

    /// A request that the leader answers after a round trip to its quorum.
    async fn with_quorum<T>(&self, shard: usize, serve: impl FnOnce() -> T) -> Result<T> {
        if self.world.state().shards[shard].is_down {
            return time_out().await;
        }
        let is_remote = self.world.state().shards[shard].leader != self.index;
        let replicated = async {
            self.hop().await;
            let response = serve();
            self.hop().await;
            Ok(response)
        };
        self.exchange(is_remote, replicated).await
    }

    async fn read<T>(&self, shard: usize, consistency: Consistency, read: impl Fn(&MemoryShard) -> T) -> Result<T> {
        let current = || read(&self.world.state().shards[shard].replica);
        if consistency == Consistency::Linearizable {
            return self.with_quorum(shard, current).await;
        }
        self.crash_point().await;
        match self.read_led(shard, &read) {
            Some(local) => Ok(local),
            None => self.exchange(true, async { Ok(current()) }).await,
        }
    }

    /// Delivers a message whose sender no longer waits for it.
    fn deliver_late(&self, deliver: impl FnOnce(&Arc<World>) + Send + 'static) {
        let (world, restores) = (self.world.clone(), self.world.state().restores.len());
        tokio::spawn(async move {
            sleep_ms(world.random(1..=MAX_LATENESS_MS)).await;
            // A restored cluster gets no message that was sent to the lost one.
            if world.state().restores.len() == restores {
                deliver(&world);
            }
        });
    }
}

async fn time_out<T>() -> Result<T> {
    sleep_ms(TIMEOUT_MS).await;
    Err(Error::Timeout)
}

/// Has a shard's leader serve a forwarded operation. A deposed leader can still receive one.
fn serve(world: &World, shard: usize, client: Option<usize>, request: Bytes) -> tokio::task::JoinHandle<Bytes> {
    let (leader, deposed) = {
        let shard = &world.state().shards[shard];
        (shard.leader, shard.deposed.as_ref().map(|(node, _)| *node))
    };
    let deposed = deposed.filter(|_| world.fault("forwarded to a deposed leader", 2));
    world.spawn_on(deposed.unwrap_or(leader), client, |commerce| async move {
        commerce.serve(&request).await
    })
}

#[erased::boxed]
impl Cluster for Node {
    fn version(&self) -> u32 {
        commerce::ports::RELEASE_CLUSTER_VERSION
    }

    fn now_ms(&self) -> u64 {
        self.world.now_ms()
    }

    fn is_live(&self) -> bool {
        !self.world.state().is_unverified
    }

    fn rollback_horizon_ms(&self) -> u64 {
        let is_unverified = self.world.state().is_unverified;
        if is_unverified { self.world.now_ms() } else { 0 }
    }

    fn random_up_to(&self, max: u64) -> u64 {
        self.world.random(0..=max)
    }

    fn observe_transaction(&self, writes: &[RecordWrite]) {
        self.world.state().groups.note_author(writes, current_request());
    }

    async fn query(&self, query: RecordQuery, consistency: Consistency) -> Result<RecordReply> {
        let read = |replica: &MemoryShard| replica.records.query(&query);
        self.read(shard_of(&query.partition), consistency, read).await
    }

    async fn commit(&self, commit: RecordCommit) -> Result<bool> {
        let (shard, client) = (shard_of(&commit.partition), current_request());
        if self.world.fault("late commit", 60) {
            self.deliver_late(move |world| _ = world.commit(commit, client));
            return time_out().await;
        }
        let apply = || self.world.commit(commit.clone(), client);
        if self.world.fault("repeated commit", 30) {
            self.with_quorum(shard, apply).await?;
        }
        self.with_quorum(shard, apply).await
    }

    async fn forward(&self, partition: &Id, encode: &EncodeRequest<'_>) -> Result<Option<Bytes>> {
        let (shard, client) = (shard_of(partition), current_request());
        if self.read_led(shard, |_| ()).is_some() {
            return Ok(None);
        }
        let request = encode();
        if self.world.fault("repeated operation", 15) {
            if let Some(index) = client {
                self.world.state().requests[index].is_repeated = true;
            }
            let request = request.clone();
            self.deliver_late(move |world| drop(serve(world, shard, client, request)));
        }
        let served = async { self.world.join(serve(&self.world, shard, client, request)).await };
        self.exchange(true, served).await.map(Some)
    }

    fn due_jobs(&self, now_ms: u64, limit: usize) -> DueJobs {
        let mut all = DueJobs::default();
        if self.world.state().has_stopped_jobs {
            return all;
        }
        let read = |replica: &MemoryShard| replica.records.due_jobs(now_ms, limit);
        for due in (0..SHARDS).filter_map(|shard| self.read_led(shard, read)) {
            all.jobs.extend(due.jobs);
            all.next_due_ms = all.next_due_ms.into_iter().chain(due.next_due_ms).min();
        }
        all
    }

    fn job_changes(&self) -> watch::Receiver<u64> {
        self.world.state().nodes[self.index].job_changes.subscribe()
    }

    fn led_records(&self, kind: &str) -> Vec<Record> {
        let read = |replica: &MemoryShard| Vec::from_iter(replica.records.of_kind(kind).cloned());
        let led = (0..SHARDS).filter_map(|shard| self.read_led(shard, read));
        led.flatten().collect()
    }

    async fn seller_of(&self, auction: &AuctionId) -> Result<Option<Id>> {
        let view = self.auction(auction, Consistency::Leader).await?;
        Ok(view.map(|view| view.definition.seller))
    }

    async fn stored_order(&self, auction: &AuctionId) -> Result<OrderResult> {
        let read = |replica: &MemoryShard| replica.stored_order(auction);
        self.read(shard_of(auction), Consistency::Linearizable, read).await
    }

    fn shard_count(&self) -> u32 {
        SHARDS as u32
    }

    fn shard_number(&self, partition: &Id) -> u32 {
        shard_of(partition) as u32 + 1
    }

    async fn closed_auctions(&self, shard: u32, after: Option<&AuctionId>, limit: usize) -> Result<Vec<AuctionId>> {
        let read = |replica: &MemoryShard| replica.auctions.closed_ids(after, limit);
        self.read(shard as usize - 1, Consistency::Leader, read).await
    }

    async fn unclosed_auctions(&self, shard: u32) -> Result<Vec<AuctionView>> {
        let read = |replica: &MemoryShard| replica.auctions.unclosed_views().collect();
        self.read(shard as usize - 1, Consistency::Leader, read).await
    }

    async fn active_bids(&self, shard: u32, bidder: &Id) -> Result<Vec<AuctionId>> {
        let read = |replica: &MemoryShard| replica.auctions.active_bids(bidder);
        self.read(shard as usize - 1, Consistency::Linearizable, read).await
    }

    async fn scan_keys(&self, shard: u32, scan: KeyScan) -> Result<Vec<ScanKey>> {
        let read = |replica: &MemoryShard| replica.scan_keys(&scan);
        self.read_led(shard as usize - 1, read).ok_or(Error::Timeout)
    }

    async fn auction(&self, auction: &AuctionId, consistency: Consistency) -> Result<Option<AuctionView>> {
        let read = |replica: &MemoryShard| replica.view(auction);
        self.read(shard_of(auction), consistency, read).await
    }

    async fn pre_bidders(&self, auction: &AuctionId) -> Result<Vec<Id>> {
        let read = |replica: &MemoryShard| replica.auctions.bidder_list(auction, 0).bidders;
        self.read(shard_of(auction), Consistency::Linearizable, read).await
    }

    async fn hidden_bid(&self, auction: &AuctionId, bidder: &Id) -> Result<Option<auction::Money>> {
        let read = |replica: &MemoryShard| replica.auctions.standing(auction, bidder);
        let own = self.read(shard_of(auction), Consistency::Linearizable, read).await?;
        Ok(own.max_bid.or(own.pre_bid))
    }

    async fn events(&self, auction: &AuctionId, after: u64, limit: usize, _: u64) -> Result<Vec<Arc<Event>>> {
        let read = async {
            let mut state = self.world.state();
            let events = state.replica(auction).auctions.events(auction, after, limit);
            Ok(events.unwrap_or_default().to_vec())
        };
        self.exchange(true, read).await
    }

    async fn submit(&self, command: Command) -> Result<Verdict> {
        let shard = shard_of(&command.auction);
        let apply = || self.world.apply_entry(shard, Some(command)).unwrap();
        self.with_quorum(shard, apply).await
    }

    async fn account(&self, account: &Id, op: AccountOp) -> Result<AccountResult> {
        let apply = || self.world.account(account, op);
        self.with_quorum(shard_of(account), apply).await
    }
}
