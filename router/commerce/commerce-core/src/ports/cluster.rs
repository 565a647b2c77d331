//! The port to the shards. Each call finds the leader of its id's shard and retries until a deadline.

use auction::{AuctionId, AuctionView, Command, Event, Id, Reason, Verdict};
use bytes::Bytes;
use commerce_types::error::Result;
use marketplace::{
    account::{AccountOp, AccountResult},
    moderation::{ModerationCommand, ModerationResult},
    order::OrderResult,
    record::{DueJobs, KeyScan, Record, RecordCommit, RecordQuery, RecordReply, RecordWrite, ScanKey},
};
use std::sync::Arc;
use tokio::sync::watch;

/// The cluster version of this release's formats, as in `raft_store::state::cluster_version`.
pub const RELEASE_CLUSTER_VERSION: u32 = 9;

/// The consistency level of a read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Consistency {
    /// The leader confirms its leadership with a quorum.
    Linearizable,
    /// The leader reads its local replica. A deposed leader can return stale data.
    Leader,
}

/// Encodes an operation for another node.
pub type EncodeRequest<'a> = dyn Fn() -> Bytes + Sync + 'a;

/// The cluster's records, auctions and accounts.
#[erased::boxed]
pub trait Cluster: Send + Sync + 'static {
    /// The cluster version, as this node knows it.
    fn version(&self) -> u32;

    /// Unix time in milliseconds.
    fn now_ms(&self) -> u64;

    /// A Unix time after all writes that a rollback of the site may have lost, or else 0. It covers the time
    /// until a shard has its restore record.
    fn rollback_horizon_ms(&self) -> u64 {
        0
    }

    /// Whether the cluster is the running site: neither a drill, nor paused, nor possibly rolled back.
    fn is_live(&self) -> bool {
        true
    }

    /// A random number from 0 to `max`. It is the crate's only source of randomness, so that a simulation can seed it.
    fn random_up_to(&self, max: u64) -> u64 {
        rand::random_range(0..=max)
    }

    /// Receives a transaction's writes on the task that ran it. Another task may commit them, so this is how a
    /// simulation tells which request they belong to.
    fn observe_transaction(&self, _writes: &[RecordWrite]) {}

    /// Reads records.
    async fn query(&self, query: RecordQuery, consistency: Consistency) -> Result<RecordReply>;

    /// Writes records. Returns `false` if a condition failed, which an earlier attempt of this commit can cause.
    async fn commit(&self, commit: RecordCommit) -> Result<bool>;

    /// Has the leader of the partition's shard pass a request to `Commerce::serve`, and returns the response. `None`
    /// means that this node is the leader, which needs no encoded request. It may be served more than once.
    async fn forward(&self, partition: &Id, encode: &EncodeRequest<'_>) -> Result<Option<Bytes>>;

    /// The due jobs in the shards that this node leads, up to `limit` per shard and queue. A local read.
    fn due_jobs(&self, now_ms: u64, limit: usize) -> DueJobs;

    /// Changes when a job is written in a shard that this node leads, or when the set of those shards changes.
    fn job_changes(&self) -> watch::Receiver<u64>;

    /// The records of one kind in the shards that this node leads. A local read, which blocks unless the kind is
    /// resident. `RecordStore::led` is the async form.
    fn led_records(&self, kind: &str) -> Vec<Record>;

    /// An auction's seller, from any replica that knows the auction.
    async fn seller_of(&self, auction: &AuctionId) -> Result<Option<Id>>;

    /// A linearizable read of a sale's order as releases before 0.3.0 stored it. If no command has touched it, it is
    /// derived from the auction's result.
    async fn stored_order(&self, auction: &AuctionId) -> Result<OrderResult>;

    /// The number of shards, which are numbered from 1.
    fn shard_count(&self) -> u32;

    /// The number of the shard that stores a partition.
    fn shard_number(&self, partition: &Id) -> u32;

    /// Up to `limit` ids of a shard's closed auctions, sorted and starting after `after`, from its leader.
    async fn closed_auctions(&self, shard: u32, after: Option<&AuctionId>, limit: usize) -> Result<Vec<AuctionId>>;

    /// A shard's auctions and stages that have not closed, from its leader's replica.
    async fn unclosed_auctions(&self, shard: u32) -> Result<Vec<AuctionView>>;

    /// A linearizable read of the unclosed auctions in which a bidder leads or has a pre-bid.
    async fn active_bids(&self, shard: u32, bidder: &Id) -> Result<Vec<AuctionId>>;

    /// A page of the keys of a shard that this node leads. A local read.
    async fn scan_keys(&self, shard: u32, scan: KeyScan) -> Result<Vec<ScanKey>>;

    /// Reads an auction. `None` if it does not exist, or a recovery has lost it.
    async fn auction(&self, auction: &AuctionId, consistency: Consistency) -> Result<Option<AuctionView>>;

    /// A linearizable read of the users who have a pre-bid on an auction. Once it has opened, its other bidders are
    /// included.
    async fn pre_bidders(&self, auction: &AuctionId) -> Result<Vec<Id>>;

    /// A linearizable read of a bidder's maximum or pre-bid on an auction.
    async fn hidden_bid(&self, auction: &AuctionId, bidder: &Id) -> Result<Option<auction::Money>>;

    /// Reads up to `limit` events after version `after`, from a replica that has version `at_least`.
    async fn events(&self, auction: &AuctionId, after: u64, limit: usize, at_least: u64) -> Result<Vec<Arc<Event>>>;

    /// Submits a command to an auction. A rejection is returned as a verdict.
    async fn submit(&self, command: Command) -> Result<Verdict>;

    /// Changes the settings of a room's chat. The default is for a cluster without chats.
    async fn moderate_chat(&self, _command: ModerationCommand) -> Result<ModerationResult> {
        Ok(Err(Reason::NotFound))
    }

    /// Runs a command or a query on an account.
    async fn account(&self, account: &Id, op: AccountOp) -> Result<AccountResult>;

    /// Reads an account and then records of its partition, with one quorum round. Best called on that shard's leader.
    async fn account_with_records(
        &self,
        account: &Id,
        queries: &[RecordQuery],
    ) -> Result<(AccountResult, Vec<RecordReply>)> {
        let found = self.account(account, AccountOp::Read).await?;
        let mut replies = Vec::new();
        for query in queries {
            replies.push(self.query(query.clone(), Consistency::Leader).await?);
        }
        Ok((found, replies))
    }
}
