//! Accounts, chat moderation, orders, item media and records. They use the Raft log but bypass the shard's clock.

use super::{Host, read_barrier};
use crate::{
    error::ReadError,
    group::{Group, shard_upgrade},
    state::{
        lookup::AuctionLocation,
        records::{self, PendingQuery},
        replicated_log::ProposeError,
    },
    storage::run_blocking,
    types::{ApplyResponse, Payload},
};
use auction::{AuctionId, BidderList, Id, Reason, Standing};
use futures_util::stream::BoxStream;
use marketplace::{
    account::{AccountCommand, AccountError, AccountOp, AccountResult, PushChangesByShard, PushCursors},
    item_media::{self, JobFilter, MediaJob},
    moderation::{self, ChatModeration, ModerationResult},
    order::{self, OrderResult},
    record::{DueJobs, KeyScan, Record, RecordQuery, RecordReply, RecordRequest, ScanKey},
    topic::Topic,
};
use placement::ShardId;
use std::sync::Arc;
use tokio::sync::watch;

/// The longest kind and name of a record. A tree refuses much longer keys, so such a record would fail every merge.
const RECORD_KEY_BYTES_MAX: usize = 4096;

/// The current term, if this replica leads and has applied all entries of earlier terms.
fn leader_term(group: &Group) -> Result<u64, ReadError> {
    let leadership = group.current_leadership();
    if !leadership.leading {
        return Err(ReadError::NotLeader {
            hint: leadership.leader,
        });
    }
    Ok(leadership.term)
}

/// The order of a sale that no command has touched, if the outbox marker means that none ever will.
async fn final_order(group: &Group, auction: &AuctionId) -> Result<Option<Arc<order::Order>>, ReadError> {
    let frozen_sale = {
        let state = group.replica.state.read();
        state
            .shard
            .sale(auction)
            .filter(|_| marketplace::outbox::is_enabled(&state.records))
    };
    let Some(sale) = frozen_sale else { return Ok(None) };
    let is_untouched = group.replica.stored_order(auction).await?.is_none();
    Ok(is_untouched.then(|| Arc::new(order::Order::from_sale(sale))))
}

impl Host {
    /// Executes an account command on `shard`, or returns its refusal. Safe to retry after a lost response.
    ///
    /// # Errors
    /// If this node is not the leader, or there is no quorum.
    #[erased::boxed]
    pub async fn execute_account_op(
        &self,
        shard: ShardId,
        account: Id,
        op: AccountOp,
    ) -> Result<AccountResult, ReadError> {
        if op == AccountOp::Read {
            let local = self.inner.replica(shard).ok_or(ReadError::NoLocalReplica)?;
            let group = &local.group;
            read_barrier(group).await?;
            return Ok(group.replica.account(&account).await?.ok_or(AccountError::NotFound));
        }
        let command = AccountCommand {
            account,
            now_ms: self.wall_ms(),
            op,
        };
        match self.commit_payload(shard, Payload::Account(command)).await? {
            ApplyResponse::Account(result) => Ok(result),
            _ => Err(ReadError::Unavailable),
        }
    }

    /// Watches a topic on the local replica. The stream yields at once and after each change, and ends with the replica.
    ///
    /// # Errors
    /// If this node has no replica of the shard.
    pub fn watch(&self, shard: ShardId, topic: Topic) -> Result<BoxStream<'static, ()>, ReadError> {
        let local = self.inner.replica(shard).ok_or(ReadError::NoLocalReplica)?;
        Ok(local.group.replica.watchers.watch(topic))
    }

    /// The push subscribers that have changed since `after`, for every shard that this node leads. A shard is omitted
    /// while its subscribers are being loaded, which the first call starts.
    #[must_use]
    pub fn push_changes(&self, after: &PushCursors) -> PushChangesByShard {
        let mut all = PushChangesByShard::new();
        for local in self.inner.replicas() {
            let replica = &local.group.replica;
            let Ok(term) = leader_term(&local.group) else {
                replica.state.read().accounts.unload_subscribers();
                continue;
            };
            let shard = local.group.shard.0;
            let read = replica.state.read().accounts.push_changes(term, after.get(&shard));
            all.extend(replica.ready_or_load(read).map(|changes| (shard, changes)));
        }
        all
    }

    /// Local read of a room's chat moderation settings. `None` if the auction is unknown, or cold, which ends its chat.
    #[must_use]
    pub fn chat_moderation(&self, shard: ShardId, auction: &AuctionId) -> Option<Arc<ChatModeration>> {
        let local = self.inner.replica(shard)?;
        let state = local.group.replica.state.read();
        Some(state.moderation.get(auction, state.shard.seller_in_memory(auction)?))
    }

    /// Why `chat_moderation` has found nothing: `NotFound` if the replica has no such auction, and otherwise `Closed`.
    #[erased::boxed]
    pub async fn chat_refusal(&self, shard: ShardId, auction: &AuctionId) -> Reason {
        let Some(local) = self.inner.replica(shard) else {
            return Reason::NotFound;
        };
        match local.group.replica.locate(auction, |_| None::<()>).await {
            Ok(AuctionLocation::Absent) => Reason::NotFound,
            _ => Reason::Closed,
        }
    }

    /// Local read of whether `bidder` is banned from an auction.
    #[must_use]
    pub fn is_banned(&self, shard: ShardId, auction: &AuctionId, bidder: &Id) -> bool {
        let local = self.inner.replica(shard);
        local.is_some_and(|local| local.group.replica.state.read().shard.is_banned(auction, bidder))
    }

    /// Executes a chat moderation action.
    ///
    /// # Errors
    /// As for `execute_account_op`.
    #[erased::boxed]
    pub async fn moderate_chat(
        &self,
        shard: ShardId,
        command: moderation::ModerationCommand,
    ) -> Result<ModerationResult, ReadError> {
        let now_ms = self.wall_ms();
        let command = moderation::ModerationCommand { now_ms, ..command };
        match self.commit_payload(shard, Payload::Moderation(command)).await? {
            ApplyResponse::Moderation(result) => Ok(result),
            _ => Err(ReadError::Unavailable),
        }
    }

    /// Returns a sale's order after applying `command`. Without one, this is a linearizable read.
    ///
    /// # Errors
    /// As for `execute_account_op`. An inner `NotFound` means that the auction did not sell.
    #[erased::boxed]
    pub async fn execute_order_command(
        &self,
        shard: ShardId,
        auction: &AuctionId,
        command: Option<order::OrderCommand>,
    ) -> Result<OrderResult, ReadError> {
        let Some(command) = command else {
            let local = self.inner.replica(shard).ok_or(ReadError::NoLocalReplica)?;
            if let Some(order) = final_order(&local.group, auction).await? {
                return Ok(Ok(order));
            }
            read_barrier(&local.group).await?;
            let order = local.group.replica.order(auction).await?;
            return Ok(order.ok_or(Reason::NotFound));
        };
        // An entry that needs a corrupt cold record would stall the replica, which may be the only one.
        if let Some(group) = self.group(shard).filter(|group| group.current_leadership().leading)
            && matches!(group.replica.order(auction).await, Err(ReadError::Corrupt))
        {
            return Err(ReadError::Corrupt);
        }
        let now_ms = self.wall_ms();
        let command = order::OrderCommand { now_ms, ..command };
        match self.commit_payload(shard, Payload::Order(command)).await? {
            ApplyResponse::Order(result) => Ok(result),
            _ => Err(ReadError::Unavailable),
        }
    }

    /// Orders with an outstanding payment operation, in the shards that this node leads.
    #[must_use]
    pub fn orders_awaiting_payment_op(&self) -> Vec<(AuctionId, Arc<order::Order>)> {
        let mut all = Vec::new();
        for local in self
            .inner
            .replicas()
            .iter()
            .filter(|local| local.group.current_leadership().leading)
        {
            all.extend(local.group.replica.state.read().orders.uncleared());
        }
        all
    }

    /// Returns an item's media after applying `command`. Without one, this is a local read.
    ///
    /// # Errors
    /// As for `execute_account_op`. An inner `NotFound` means that the item has no media, or
    /// that its list was dropped after the close.
    #[erased::boxed]
    pub async fn execute_media_command(
        &self,
        shard: ShardId,
        auction: &AuctionId,
        command: Option<item_media::MediaCommand>,
    ) -> Result<item_media::MediaResult, ReadError> {
        let Some(command) = command else {
            let local = self.inner.replica(shard).ok_or(ReadError::NoLocalReplica)?;
            let state = local.group.replica.state.read();
            let items = state.item_media.get(auction).map(|gallery| gallery.items.clone());
            // Only a closed auction's list is ever dropped. An open one must not be looked up in the media store, whose
            // manifest may be from a history that a restore has discarded.
            let is_open = state
                .shard
                .seller(auction, auction::rules::phase::Access::ItemMedia)
                .is_some();
            return Ok(items.or_else(|| is_open.then(Default::default)).ok_or(Reason::NotFound));
        };
        let now_ms = self.wall_ms();
        let command = item_media::MediaCommand { now_ms, ..command };
        match self.commit_payload(shard, Payload::ItemMedia(command)).await? {
            ApplyResponse::ItemMedia(result) => Ok(result),
            _ => Err(ReadError::Unavailable),
        }
    }

    /// Local read of a shard's galleries. Empty if this node has no replica of it.
    #[must_use]
    pub fn galleries(&self, shard: ShardId) -> Vec<(AuctionId, item_media::Gallery)> {
        let Some(local) = self.inner.replica(shard) else {
            return Vec::new();
        };
        let state = local.group.replica.state.read();
        let galleries = state.item_media.iter();
        galleries.map(|(id, gallery)| (id.clone(), gallery.clone())).collect()
    }

    /// Local read of the media processing jobs that a worker can claim.
    #[must_use]
    pub fn claimable_media_jobs(&self) -> Vec<MediaJob> {
        let now_ms = self.wall_ms();
        let mut claimable = Vec::new();
        for local in self.inner.serving_replicas() {
            claimable.extend(
                local
                    .group
                    .replica
                    .state
                    .read()
                    .item_media
                    .jobs(&JobFilter::Claimable, now_ms),
            );
        }
        claimable
    }

    /// The first `limit` media processing jobs that match the filter, in the shards that this node leads.
    #[must_use]
    pub fn media_jobs(&self, filter: &JobFilter, limit: usize) -> Vec<MediaJob> {
        let (now_ms, locals) = (self.wall_ms(), self.inner.replicas());
        let mut jobs = Vec::new();
        for local in locals.iter().filter(|local| local.group.current_leadership().leading) {
            jobs.extend(local.group.replica.state.read().item_media.jobs(filter, now_ms));
        }
        item_media::first_page(jobs, limit)
    }

    /// Executes a query or a commit on a shard's records.
    ///
    /// # Errors
    /// As for `execute_account_op`.
    #[erased::boxed]
    pub async fn execute_record_request(
        &self,
        shard: ShardId,
        request: RecordRequest,
    ) -> Result<RecordReply, ReadError> {
        match request {
            RecordRequest::Query(query) => {
                let local = self.inner.replica(shard).ok_or(ReadError::NoLocalReplica)?;
                read_barrier(&local.group).await?;
                self.ensure_outbox(&local.group).await?;
                self.query_records(&local.group, query).await
            }
            RecordRequest::LeaderQuery(query) => {
                let local = self.inner.replica(shard).ok_or(ReadError::NoLocalReplica)?;
                leader_term(&local.group)?;
                self.ensure_outbox(&local.group).await?;
                self.query_records(&local.group, query).await
            }
            RecordRequest::Commit(commit) => {
                let key_bytes = commit
                    .writes
                    .iter()
                    .map(|write| write.kind.len() + write.name.len())
                    .max();
                if key_bytes > Some(RECORD_KEY_BYTES_MAX) {
                    tracing::warn!(key_bytes, "commit rejected: a record's kind and name exceed 4 KiB");
                    return Err(ReadError::Unavailable);
                }
                let applied = self.commit_payload(shard, Payload::Records(commit));
                let ApplyResponse::Records { committed } = applied.await? else {
                    return Err(ReadError::Unavailable);
                };
                Ok(RecordReply {
                    committed,
                    ..RecordReply::default()
                })
            }
        }
    }

    async fn query_records(&self, group: &Group, query: RecordQuery) -> Result<RecordReply, ReadError> {
        let mut pending = PendingQuery::begin(&group.replica.state.read(), query);
        if let Some(reply) = pending.read_cached() {
            return Ok(reply);
        }
        let reply = run_blocking(move || pending.read()).await;
        reply.map_err(|error| group.replica.read_failed(&error))
    }

    /// Reads a page of the keys of a shard that this node leads.
    ///
    /// # Errors
    /// If this node does not lead the shard, or cannot read its records.
    #[erased::boxed]
    pub async fn scan_keys(&self, shard: ShardId, scan: KeyScan) -> Result<Vec<ScanKey>, ReadError> {
        let local = self.inner.replica(shard).ok_or(ReadError::NoLocalReplica)?;
        leader_term(&local.group)?;
        let finish = records::scan_keys(&local.group.replica.state.read(), scan);
        run_blocking(finish)
            .await
            .map_err(|error| local.group.replica.read_failed(&error))
    }

    /// The records of one kind in the shards that this node leads and can read. Unless the kind is resident, this
    /// blocks the thread on disk reads.
    #[must_use]
    pub fn led_records(&self, kind: &str) -> Vec<Record> {
        let mut all = Vec::new();
        let locals = self.inner.replicas();
        for local in locals.iter().filter(|local| local.group.current_leadership().leading) {
            let list = records::list_kind(&local.group.replica.state.read(), kind);
            match list() {
                Ok(records) => all.extend(records),
                Err(error) => local.group.replica.report_damage(&error),
            }
        }
        all
    }

    /// Local read of the jobs that are due at `now_ms` in the shards that this node leads, up to `limit` per shard and
    /// queue.
    #[must_use]
    pub fn due_jobs(&self, now_ms: u64, limit: usize) -> DueJobs {
        let (mut all, locals) = (DueJobs::default(), self.inner.replicas());
        let rollback = self.inner.map.borrow().rollback;
        for local in locals.iter().filter(|local| local.group.current_leadership().leading) {
            let state = local.group.replica.state.read();
            // A shard that had no leader during the pause may still lack its restore record.
            if rollback.is_some_and(|rollback| rollback.is_due(state.feed_epoch)) {
                continue;
            }
            let due = state.records.due_jobs(now_ms, limit);
            all.jobs.extend(due.jobs);
            all.next_due_ms = all.next_due_ms.into_iter().chain(due.next_due_ms).min();
        }
        all
    }

    /// A counter that increments when a job is written or deleted in a shard that this node leads, and when leadership
    /// changes. `due_jobs` reflects the change by then.
    #[must_use]
    pub fn job_changes(&self) -> watch::Receiver<u64> {
        self.inner.context.job_changes.subscribe()
    }

    /// Linearizable read of a bidder's position in an auction.
    ///
    /// # Errors
    /// If this node is not the leader, or there is no quorum.
    #[erased::boxed]
    pub async fn standing(&self, shard: ShardId, auction: &AuctionId, bidder: &Id) -> Result<Standing, ReadError> {
        let local = self.inner.replica(shard).ok_or(ReadError::NoLocalReplica)?;
        read_barrier(&local.group).await?;
        let replica = &local.group.replica;
        let mut standing = replica.state.read().shard.standing(auction, bidder);
        if standing == Standing::default() {
            // An unreadable record must not fail a bidder's query. The seller's edge notices the missing reserve.
            standing.reserve = replica.cold_reserve(auction, bidder).await.ok().flatten();
        }
        Ok(standing)
    }

    /// An auction's bidders after version `after`, from the leader's state and without a quorum read.
    ///
    /// # Errors
    /// If this node is not the leader.
    pub fn bidder_list(&self, shard: ShardId, auction: &AuctionId, after: u64) -> Result<BidderList, ReadError> {
        let local = self.inner.replica(shard).ok_or(ReadError::NoLocalReplica)?;
        leader_term(&local.group)?;
        Ok(local.group.replica.state.read().shard.bidder_list(auction, after))
    }

    /// Linearizable read of the unclosed auctions in which a bidder leads or has a pre-bid.
    ///
    /// # Errors
    /// If this node is not the leader, or there is no quorum.
    #[erased::boxed]
    pub async fn active_bids(&self, shard: ShardId, bidder: &Id) -> Result<Vec<AuctionId>, ReadError> {
        let local = self.inner.replica(shard).ok_or(ReadError::NoLocalReplica)?;
        read_barrier(&local.group).await?;
        Ok(local.group.replica.state.read().shard.active_bids(bidder))
    }

    /// Cluster wall time: the median of the nodes' clocks.
    #[must_use]
    pub fn wall_ms(&self) -> u64 {
        self.inner.liveness.cluster_time().wall().ms
    }

    /// Commits a payload that bypasses the shard's clock. This node must be the leader.
    async fn commit_payload(&self, shard: ShardId, payload: Payload) -> Result<ApplyResponse, ReadError> {
        let local = self.inner.replica(shard).ok_or(ReadError::NoLocalReplica)?;
        let term = leader_term(&local.group)?;
        self.ensure_outbox(&local.group).await?;
        let logged = local.group.write_batched(term, payload).await;
        logged.map_err(|error| match error {
            ProposeError::NotLeader { .. } => ReadError::NotLeader { hint: None },
            ProposeError::Unknown => ReadError::Unavailable,
        })
    }

    /// A request can overtake the task that upgrades a new or restored shard.
    async fn ensure_outbox(&self, group: &Arc<Group>) -> Result<(), ReadError> {
        if group.shard == ShardId::META || shard_upgrade::has_outbox(group) {
            return Ok(());
        }
        let map = self.inner.map.borrow().clone();
        match Box::pin(shard_upgrade::ensure_outbox(group, &map)).await {
            true => Ok(()),
            false => Err(ReadError::NotLeader { hint: None }),
        }
    }
}
