//! The shards as `commerce` sees them, through the edge's routing and retries.

mod held_jobs;

use auction::{AuctionId, AuctionView, Command, Event, Id, Reason, Verdict};
use bytes::Bytes;
use commerce::{
    Error, Result,
    ports::{Cluster, Consistency, EncodeRequest},
};
use held_jobs::is_held;
use marketplace::{
    account::{AccountOp, AccountResult},
    moderation::{ModerationCommand, ModerationResult},
    order::OrderResult,
    outbox::queue_and_type,
    record::{DueJobs, KeyScan, Record, RecordCommit, RecordQuery, RecordReply, RecordRequest, ScanKey},
};
use placement::{ClusterMap, ShardId};
use router_core::{
    metrics,
    ports::{Accounts, ChatCommand, Chats, Freshness, Orders, Records},
    routing::{RouteError, ShardRouter, account_effect},
};
use std::sync::Arc;
use tokio::sync::watch;

pub(crate) struct RoutedCluster {
    pub(crate) routes: Arc<ShardRouter>,
    pub(crate) records: Arc<dyn Records>,
    pub(crate) orders: Arc<dyn Orders>,
    pub(crate) accounts: Arc<dyn Accounts>,
    pub(crate) chats: Arc<dyn Chats>,
}

fn to_error(error: RouteError) -> Error {
    match error {
        RouteError::Timeout => Error::Timeout,
        RouteError::Unavailable => {
            Error::Unavailable("a shard has no reachable leader, or cannot read its data".into())
        }
        RouteError::DiskFull => Error::DiskFull,
        RouteError::NotFound => Error::rejected(Reason::NotFound),
        RouteError::Lost => Error::rejected(Reason::Lost),
    }
}

/// A node that has lost writes stays unverified until its map has the rollback, so the two cases leave no gap.
fn rollback_horizon_ms(map: &ClusterMap, now_ms: u64) -> u64 {
    let found_ms = map.rollback.map_or(0, |rollback| rollback.epoch);
    if map.run_state.is_unverified {
        found_ms.max(now_ms)
    } else {
        found_ms
    }
}

impl RoutedCluster {
    /// A shard's own partition is stored in that shard, whatever its id hashes to.
    fn shard_of(&self, partition: &Id) -> ShardId {
        let own = marketplace::outbox::shard_of_partition(partition);
        own.map_or_else(|| self.routes.shard_of(partition), ShardId)
    }

    async fn record_request(&self, shard: ShardId, request: RecordRequest) -> Result<RecordReply> {
        let call = |node| self.records.record_request(node, shard, request.clone());
        let has_effect: fn(&RecordReply) -> bool = |reply| reply.committed;
        let has_effect = matches!(request, RecordRequest::Commit(_)).then_some(has_effect);
        self.routes.call_leader(shard, has_effect, call).await.map_err(to_error)
    }
}

#[erased::boxed]
impl Cluster for RoutedCluster {
    fn version(&self) -> u32 {
        self.routes.map().cluster_version()
    }

    fn now_ms(&self) -> u64 {
        self.records.wall_ms()
    }

    fn is_live(&self) -> bool {
        let map = self.routes.map();
        map.run_state.mode == placement::ClusterMode::Live && !map.run_state.holds_jobs()
    }

    fn rollback_horizon_ms(&self) -> u64 {
        rollback_horizon_ms(&self.routes.map(), self.now_ms())
    }

    async fn query(&self, query: RecordQuery, consistency: Consistency) -> Result<RecordReply> {
        let shard = self.shard_of(&query.partition);
        let request = match consistency {
            Consistency::Linearizable => RecordRequest::Query(query),
            Consistency::Leader => RecordRequest::LeaderQuery(query),
        };
        let reply = self.record_request(shard, request).await?;
        metrics::records_read(reply.records.len());
        Ok(reply)
    }

    async fn account_with_records(
        &self,
        account: &Id,
        queries: &[RecordQuery],
    ) -> Result<(AccountResult, Vec<RecordReply>)> {
        let shard = self.shard_of(account);
        // All reads go to one node, so that the account's quorum round covers the records too.
        let call = |node| async move {
            let found = self
                .accounts
                .account_command(node, shard, account, AccountOp::Read)
                .await?;
            let mut replies = Vec::new();
            for query in queries {
                let request = RecordRequest::LeaderQuery(query.clone());
                replies.push(self.records.record_request(node, shard, request).await?);
            }
            Ok((found, replies))
        };
        self.routes.read_at_leader(shard, call).await.map_err(to_error)
    }

    async fn commit(&self, commit: RecordCommit) -> Result<bool> {
        let shard = self.shard_of(&commit.partition);
        let reply = self.record_request(shard, RecordRequest::Commit(commit)).await?;
        Ok(reply.committed)
    }

    async fn forward(&self, partition: &Id, encode: &EncodeRequest<'_>) -> Result<Option<Bytes>> {
        let shard = self.shard_of(partition);
        let call = |node| {
            // This node only confirms that it leads, for which it needs no request.
            let request = if node == self.routes.me() {
                Bytes::new()
            } else {
                encode()
            };
            self.records.forward_operation(node, shard, request)
        };
        // Without a response, this node leads and has yet to run the operation.
        let response = self.routes.call_leader(shard, Some(Option::is_some), call);
        response.await.map_err(to_error)
    }

    fn due_jobs(&self, now_ms: u64, limit: usize) -> DueJobs {
        let mut due = self.records.due_jobs(now_ms, limit);
        // Read after the jobs, so that the map is at least as new as the replicas that they come from.
        let map = self.routes.map();
        // Only the map tells where a job's records are, and which queues are held.
        if map.shards == 0 {
            return DueJobs::default();
        }
        due.jobs
            .retain(|job| !is_held(&map.run_state, queue_and_type(&job.name).0));
        due
    }

    fn job_changes(&self) -> watch::Receiver<u64> {
        self.records.job_changes()
    }

    fn led_records(&self, kind: &str) -> Vec<Record> {
        self.records.led_records(kind)
    }

    async fn seller_of(&self, auction: &AuctionId) -> Result<Option<Id>> {
        let view = self.auction(auction, Consistency::Leader).await?;
        Ok(view.map(|view| view.definition.seller))
    }

    fn shard_count(&self) -> u32 {
        self.routes.map().shards
    }

    fn shard_number(&self, partition: &Id) -> u32 {
        self.shard_of(partition).0
    }

    async fn closed_auctions(&self, shard: u32, after: Option<&AuctionId>, limit: usize) -> Result<Vec<AuctionId>> {
        let shard = ShardId(shard);
        let call = |node| self.routes.auctions.closed_ids(node, shard, None, after, limit);
        self.routes.read_at_leader(shard, call).await.map_err(to_error)
    }

    async fn unclosed_auctions(&self, shard: u32) -> Result<Vec<AuctionView>> {
        let shard = ShardId(shard);
        let call = |node| self.routes.auctions.list(node, shard);
        self.routes.read_at_leader(shard, call).await.map_err(to_error)
    }

    async fn active_bids(&self, shard: u32, bidder: &Id) -> Result<Vec<AuctionId>> {
        let shard = ShardId(shard);
        let call = |node| self.routes.auctions.active_bids(node, shard, bidder);
        self.routes.read_at_leader(shard, call).await.map_err(to_error)
    }

    async fn scan_keys(&self, shard: u32, scan: KeyScan) -> Result<Vec<ScanKey>> {
        let keys = self.records.scan_keys(ShardId(shard), scan).await;
        keys.map_err(|error| Error::Unavailable(format!("cannot scan shard {shard}: {error}")))
    }

    async fn stored_order(&self, auction: &AuctionId) -> Result<OrderResult> {
        let shard = self.routes.shard_of(auction);
        let call = |node| self.orders.order_command(node, shard, auction, None);
        self.routes.read_at_leader(shard, call).await.map_err(to_error)
    }

    async fn auction(&self, auction: &AuctionId, consistency: Consistency) -> Result<Option<AuctionView>> {
        let freshness = match consistency {
            Consistency::Linearizable => Freshness::Linearizable,
            // The nearest replica, which is the leader's own inside an operation of the same shard.
            Consistency::Leader => Freshness::AtLeast(0),
        };
        match self.routes.read(auction, freshness).await {
            Err(RouteError::NotFound | RouteError::Lost) => Ok(None),
            view => view.map(Some).map_err(to_error),
        }
    }

    async fn pre_bidders(&self, auction: &AuctionId) -> Result<Vec<Id>> {
        let (shard, auctions) = (self.routes.shard_of(auction), &self.routes.auctions);
        let call = |node| async move {
            // The list is a local read. Any standing is a quorum read, which brings that node up to date first.
            auctions.standing(node, shard, auction, auction).await?;
            auctions.bidder_list(node, shard, auction, 0).await
        };
        let list = self.routes.read_at_leader(shard, call).await;
        Ok(list.map_err(to_error)?.bidders)
    }

    async fn hidden_bid(&self, auction: &AuctionId, bidder: &Id) -> Result<Option<auction::Money>> {
        match self.routes.standing(auction, bidder).await {
            Err(RouteError::NotFound | RouteError::Lost) => Ok(None),
            own => own.map(|own| own.max_bid.or(own.pre_bid)).map_err(to_error),
        }
    }

    async fn events(&self, auction: &AuctionId, after: u64, limit: usize, at_least: u64) -> Result<Vec<Arc<Event>>> {
        self.routes
            .events(auction, after, limit, at_least)
            .await
            .map_err(to_error)
    }

    async fn submit(&self, command: Command) -> Result<Verdict> {
        self.routes.submit(command).await.map_err(to_error)
    }

    async fn moderate_chat(&self, command: ModerationCommand) -> Result<ModerationResult> {
        let shard = self.routes.shard_of(&command.auction);
        let call = |node| self.chats.moderate(node, ChatCommand::Settings(command.clone()));
        self.routes.at_leader(shard, call).await.map_err(to_error)
    }

    async fn account(&self, account: &Id, op: AccountOp) -> Result<AccountResult> {
        let shard = self.routes.shard_of(account);
        let call = |node| self.accounts.account_command(node, shard, account, op.clone());
        let response = self.routes.call_leader(shard, account_effect(&op), call);
        response.await.map_err(to_error)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use placement::SiteRollback;

    #[test]
    fn the_rollback_horizon_is_the_present_until_the_check_has_ended() {
        for (is_unverified, epoch, expected_ms) in [
            (false, None, 0),
            (true, None, 90),
            (false, Some(50), 50),
            (true, Some(50), 90),
        ] {
            let mut map = ClusterMap {
                rollback: epoch.map(|epoch| SiteRollback { epoch, cutoff_ms: 0 }),
                ..ClusterMap::default()
            };
            map.run_state.is_unverified = is_unverified;
            assert_eq!(rollback_horizon_ms(&map, 90), expected_ms);
        }
    }
}
