//! The archiver's view of local replicas: change notifications, and the auctions to catch up on.

use super::Host;
use crate::{
    error::ReadError,
    state::{feed::ChangeTracker, machine::AppliedReplica},
    storage::run_blocking,
};
use auction::{AuctionId, Phase};
use marketplace::{account::SellerNames, order::Order};
use placement::ShardId;
use std::{
    collections::{BTreeMap, HashSet},
    ops::Range,
    sync::Arc,
};

/// Upper bound on wall-clock skew between leaders, whose clocks timestamp order changes.
const MAX_CLOCK_SKEW_MS: u64 = 60_000;

/// Auctions that may have changed since the archiver's last position.
#[derive(Debug, PartialEq, Eq)]
pub struct PendingChanges {
    /// The shard's feed epoch. A position from another epoch is invalid.
    pub epoch: u64,
    /// The numbers of the auctions that became cold since that position, for [`Host::cold_ids`]. The range ends at the
    /// current number of cold auctions.
    pub cold: Range<u64>,
    /// The auctions in memory, and earlier cold ones whose order changed since that position.
    pub auctions: Vec<AuctionId>,
}

impl PendingChanges {
    /// Whether there is nothing to catch up on.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.cold.is_empty() && self.auctions.is_empty()
    }
}

/// Those of the first `cold_count` cold auctions whose orders have changed at or after `since_ms`.
async fn changed_cold_orders(
    replica: &AppliedReplica,
    cold_count: u64,
    since_ms: u64,
) -> Result<Vec<AuctionId>, ReadError> {
    if cold_count == 0 {
        return Ok(Vec::new());
    }
    let orders = replica.state.read().orders.clone();
    let changed = run_blocking(move || orders.changed_since(since_ms)).await;
    let mut cold = Vec::new();
    for auction in changed.map_err(|error| replica.read_failed(&error))? {
        if replica.find_cold(&auction, cold_count).await?.is_some() {
            cold.push(auction);
        }
    }
    Ok(cold)
}

impl Host {
    /// Subscribes to changes of a shard's auctions. Returns `None` if this node has no replica.
    #[must_use]
    pub fn changes(&self, shard: ShardId) -> Option<Arc<ChangeTracker>> {
        let local = self.inner.replica(shard)?;
        Some(local.group.replica.feed.changes())
    }

    /// The local replica's feed epoch and number of cold auctions.
    #[must_use]
    pub fn archive_position(&self, shard: ShardId) -> Option<(u64, u64)> {
        let local = self.inner.replica(shard)?;
        let replica = &local.group.replica;
        let cold_count = replica.state.read().shard.cold().count;
        Some((replica.feed.epoch(), cold_count))
    }

    /// Whether an auction is live or paused in the local replica. Much cheaper than a view.
    #[must_use]
    pub fn is_running(&self, shard: ShardId, auction: &AuctionId) -> bool {
        let local = self.inner.replica(shard);
        let phase = local.and_then(|local| local.group.replica.state.read().shard.phase_in_memory(auction));
        matches!(phase, Some(Phase::Live | Phase::Paused))
    }

    /// The sellers' names in each local replica. A replica is omitted while they are being loaded, which the first call
    /// starts.
    #[must_use]
    pub fn seller_names(&self) -> BTreeMap<ShardId, Arc<SellerNames>> {
        let mut names = BTreeMap::new();
        for local in self.inner.serving_replicas() {
            let replica = &local.group.replica;
            let read = replica.state.read().accounts.sellers();
            names.extend(replica.ready_or_load(read).map(|sellers| (local.group.shard, sellers)));
        }
        names
    }

    /// Local read of an auction's order. Returns `None` if the auction did not sell.
    ///
    /// # Errors
    /// If this node has no replica, or the auction is unreadable.
    #[erased::boxed]
    pub async fn local_order(&self, shard: ShardId, auction: &AuctionId) -> Result<Option<Arc<Order>>, ReadError> {
        let local = self.inner.replica(shard).ok_or(ReadError::NoLocalReplica)?;
        local.group.replica.order(auction).await
    }

    /// The auctions to catch up on for a caller that has processed the first `cold_count` cold auctions of feed epoch
    /// `epoch`, and all orders as of wall time `at_ms`.
    ///
    /// # Errors
    /// If this node has no replica of the shard, or cannot read its orders.
    #[erased::boxed]
    pub async fn pending_changes(
        &self,
        shard: ShardId,
        epoch: u64,
        cold_count: u64,
        at_ms: u64,
    ) -> Result<PendingChanges, ReadError> {
        let local = self.inner.replica(shard).ok_or(ReadError::NoLocalReplica)?;
        let replica = &local.group.replica;
        let now = replica.feed.epoch();
        // After an epoch change, start from the beginning.
        let (cold_count, at_ms) = if now == epoch { (cold_count, at_ms) } else { (0, 0) };
        let (cold, mut auctions) = {
            let state = replica.state.read();
            let unfinished = state.shard.unclosed_views().map(|view| view.id);
            let in_memory: Vec<AuctionId> = unfinished.chain(state.shard.closed_ids(None, usize::MAX)).collect();
            (cold_count..state.shard.cold().count, in_memory)
        };
        let since_ms = at_ms.saturating_sub(MAX_CLOCK_SKEW_MS);
        auctions.extend(changed_cold_orders(replica, cold.start.min(cold.end), since_ms).await?);
        // A cold auction that is paged in can be listed twice.
        let mut listed = HashSet::new();
        auctions.retain(|auction| listed.insert(auction.clone()));
        Ok(PendingChanges {
            epoch: now,
            cold,
            auctions,
        })
    }

    /// The cold auctions with these numbers, in the order in which they became final.
    ///
    /// # Errors
    /// If this node has no replica of the shard, or one that lacks some of them.
    #[erased::boxed]
    pub async fn cold_ids(&self, shard: ShardId, numbers: Range<u64>) -> Result<Vec<AuctionId>, ReadError> {
        let local = self.inner.replica(shard).ok_or(ReadError::NoLocalReplica)?;
        let replica = &local.group.replica;
        if numbers.end > replica.state.read().shard.cold().count {
            return Err(ReadError::Unavailable);
        }
        replica.with_cold(move |store| store.ids_numbered(numbers)).await
    }
}
