//! An in-memory cluster for unit tests: one shard, virtual time, and faults at chosen commits.

mod shard;

pub use shard::MemoryShard;

use crate::{
    activity::Activity,
    context::Context,
    options::Options,
    ports::{
        Cluster, Consistency, DeliveryResult, EncodeRequest, Endpoint, Notifier, Ports, RELEASE_CLUSTER_VERSION,
        WebhookSender,
    },
};
use auction::{AuctionId, AuctionView, Command, Event, Id, Verdict};
use bytes::Bytes;
use commerce_types::{
    error::{Error, Result},
    payments::Direct,
};
use marketplace::{
    account::{AccountCommand, AccountOp, AccountResult},
    order::OrderResult,
    record::{DueJobs, KeyScan, Record, RecordCommit, RecordQuery, RecordReply, ScanKey},
};
use parking_lot::Mutex;
use std::sync::Arc;
use tokio::{sync::watch, time::Instant};

/// The Unix time at which each test starts.
pub const START_MS: u64 = 1_800_000_000_000;

/// What goes wrong with a commit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CommitFault {
    /// It is not applied, and the caller times out.
    Lost,
    /// It is applied, and the caller times out.
    ResponseLost,
    /// It is applied, and the caller sees the result of a second attempt.
    Repeated,
}

#[derive(Default)]
struct MemoryState {
    shard: MemoryShard,
    /// `None` is this release's.
    version: Option<u32>,
    requests: u64,
    pushed: Vec<Id>,
    /// The number of commits that succeed before the fault.
    fault: Option<(u64, CommitFault)>,
}

/// One shard that holds every partition.
pub struct MemoryCluster {
    state: Mutex<MemoryState>,
    job_changes: watch::Sender<u64>,
    started: Instant,
}

impl MemoryCluster {
    /// An empty cluster.
    pub fn new() -> Arc<MemoryCluster> {
        Arc::new(MemoryCluster {
            state: Mutex::default(),
            job_changes: watch::Sender::new(0),
            started: Instant::now(),
        })
    }

    /// A new node, which believes that it leads every shard.
    pub fn context(self: &Arc<Self>) -> Arc<Context> {
        let ports = Ports {
            cluster: self.clone(),
            payments: Arc::new(Direct),
            webhooks: self.clone(),
            notifier: self.clone(),
        };
        Arc::new(Context::new(Options::default(), ports, Vec::new(), Vec::new(), None))
    }

    /// Replaces the cluster version.
    pub fn set_version(&self, version: u32) {
        self.state.lock().version = Some(version);
    }

    /// Injects `fault` into the commit that follows the next `after` ones.
    pub fn fail_commit(&self, after: u64, fault: CommitFault) {
        self.state.lock().fault = Some((after, fault));
    }

    /// The number of requests to the shards so far.
    pub fn requests(&self) -> u64 {
        self.state.lock().requests
    }

    /// The recipient of each push message so far.
    pub fn pushed(&self) -> Vec<Id> {
        self.state.lock().pushed.clone()
    }

    /// All records of a kind, in every partition.
    pub fn records(&self, kind: &str) -> Vec<Record> {
        self.state.lock().shard.records.of_kind(kind).cloned().collect()
    }

    fn request<T>(&self, serve: impl FnOnce(&mut MemoryState) -> T) -> T {
        let mut state = self.state.lock();
        state.requests += 1;
        serve(&mut state)
    }
}

#[erased::boxed]
impl Cluster for MemoryCluster {
    fn version(&self) -> u32 {
        self.state.lock().version.unwrap_or(RELEASE_CLUSTER_VERSION)
    }

    fn now_ms(&self) -> u64 {
        START_MS + self.started.elapsed().as_millis() as u64
    }

    async fn query(&self, query: RecordQuery, _: Consistency) -> Result<RecordReply> {
        Ok(self.request(|state| state.shard.records.query(&query)))
    }

    async fn commit(&self, commit: RecordCommit) -> Result<bool> {
        let result = self.request(|state| {
            let fault = state.fault.take_if(|(after, _)| *after == 0).map(|(_, fault)| fault);
            state.fault = state.fault.map(|(after, fault)| (after - 1, fault));
            let is_applied = fault != Some(CommitFault::Lost) && state.shard.commit(&commit);
            match fault {
                None => Ok(is_applied),
                Some(CommitFault::Lost | CommitFault::ResponseLost) => Err(Error::Timeout),
                Some(CommitFault::Repeated) => Ok(state.shard.commit(&commit)),
            }
        });
        self.job_changes.send_modify(|count| *count += 1);
        result
    }

    async fn forward(&self, _: &Id, _: &EncodeRequest<'_>) -> Result<Option<Bytes>> {
        Ok(None)
    }

    fn due_jobs(&self, now_ms: u64, limit: usize) -> DueJobs {
        self.state.lock().shard.records.due_jobs(now_ms, limit)
    }

    fn job_changes(&self) -> watch::Receiver<u64> {
        self.job_changes.subscribe()
    }

    async fn seller_of(&self, _: &AuctionId) -> Result<Option<Id>> {
        Ok(None)
    }

    fn led_records(&self, kind: &str) -> Vec<Record> {
        self.records(kind)
    }

    fn shard_count(&self) -> u32 {
        1
    }

    fn shard_number(&self, _: &Id) -> u32 {
        1
    }

    async fn closed_auctions(&self, _: u32, _: Option<&AuctionId>, _: usize) -> Result<Vec<AuctionId>> {
        Ok(Vec::new())
    }

    async fn unclosed_auctions(&self, _: u32) -> Result<Vec<AuctionView>> {
        Ok(Vec::new())
    }

    async fn active_bids(&self, _: u32, _: &Id) -> Result<Vec<AuctionId>> {
        Ok(Vec::new())
    }

    async fn scan_keys(&self, _: u32, scan: KeyScan) -> Result<Vec<ScanKey>> {
        Ok(self.state.lock().shard.scan_keys(&scan))
    }

    async fn stored_order(&self, auction: &AuctionId) -> Result<OrderResult> {
        Ok(self.state.lock().shard.stored_order(auction))
    }

    async fn auction(&self, _: &AuctionId, _: Consistency) -> Result<Option<AuctionView>> {
        Ok(None)
    }

    async fn pre_bidders(&self, _: &AuctionId) -> Result<Vec<Id>> {
        Ok(Vec::new())
    }

    async fn hidden_bid(&self, _: &AuctionId, _: &Id) -> Result<Option<auction::Money>> {
        Ok(None)
    }

    async fn events(&self, _: &AuctionId, _: u64, _: usize, _: u64) -> Result<Vec<Arc<Event>>> {
        Ok(Vec::new())
    }

    async fn submit(&self, _: Command) -> Result<Verdict> {
        Err(Error::Unavailable("the in-memory cluster has no auctions".into()))
    }

    async fn account(&self, account: &Id, op: AccountOp) -> Result<AccountResult> {
        let (account, now_ms) = (account.clone(), self.now_ms());
        Ok(self.request(|state| state.shard.account(&AccountCommand { account, now_ms, op })))
    }
}

#[erased::boxed]
impl WebhookSender for MemoryCluster {
    fn endpoints(&self) -> Vec<Endpoint> {
        Vec::new()
    }

    async fn send(&self, _: &str, _: &str, _: &str) -> DeliveryResult {
        DeliveryResult::Accepted
    }
}

#[erased::boxed]
impl Notifier for MemoryCluster {
    async fn notify(&self, user: &Id, _: &Activity) -> Result<()> {
        self.state.lock().pushed.push(user.clone());
        Ok(())
    }
}
