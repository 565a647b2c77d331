//! The archiver's view of local replicas: change notifications, and the auctions to catch up on.

use super::{Host, ReadError};
use crate::feed::Changes;
use auction::{AuctionId, order::Order};
use placement::ShardId;
use std::{collections::HashSet, sync::Arc};

/// Upper bound on wall-clock skew between leaders, whose clocks timestamp order changes.
const CLOCKS_MS: u64 = 60_000;

/// Auctions that may have changed since the archiver's last position.
#[derive(Debug, PartialEq, Eq)]
pub struct Unseen {
    /// The shard's feed epoch. A position from another epoch is invalid.
    pub epoch: u64,
    /// The current number of cold auctions. A caller that has processed `auctions` has processed all of them.
    pub settled: u64,
    /// Auctions that can still change, and those that became final or whose order changed since that position.
    pub auctions: Vec<AuctionId>,
}

impl Host {
    /// Subscribes to changes of a shard's auctions. Returns `None` if this node has no replica.
    #[must_use]
    pub fn changes(&self, shard: ShardId) -> Option<Arc<Changes>> {
        let seat = self.inner.seat(shard)?;
        Some(seat.group.replica.feed.changes())
    }

    /// The local replica's feed epoch and number of cold auctions.
    #[must_use]
    pub fn settled_so_far(&self, shard: ShardId) -> Option<(u64, u64)> {
        let seat = self.inner.seat(shard)?;
        let replica = &seat.group.replica;
        let settled = replica.state.read().shard.cold().count;
        Some((replica.feed.epoch(), settled))
    }

    /// Local read of an auction's order. Returns `None` if the auction did not sell.
    ///
    /// # Errors
    /// If this node has no replica, or the auction is unreadable.
    pub async fn order_here(&self, shard: ShardId, auction: &AuctionId) -> Result<Option<Arc<Order>>, ReadError> {
        let seat = self.inner.seat(shard).ok_or(ReadError::NotHere)?;
        seat.group.replica.order(auction).await
    }

    /// The auctions to catch up on for a caller that has processed the first `settled` cold auctions of feed epoch
    /// `epoch`, and all orders as of wall time `at_ms`.
    ///
    /// # Errors
    /// If this node has no replica of the shard.
    pub fn unseen(&self, shard: ShardId, epoch: u64, settled: u64, at_ms: u64) -> Result<Unseen, ReadError> {
        let seat = self.inner.seat(shard).ok_or(ReadError::NotHere)?;
        let replica = &seat.group.replica;
        let now = replica.feed.epoch();
        // After an epoch change, start from the beginning.
        let (settled, at_ms) = if now == epoch { (settled, at_ms) } else { (0, 0) };
        let (mut auctions, count) = {
            let state = replica.state.read();
            let here = state.shard.going_on().map(|view| view.id);
            let over = state.shard.over(None, usize::MAX);
            let since = at_ms.saturating_sub(CLOCKS_MS);
            let dealt = state.orders.iter().filter(|(_, order)| order.changed_ms >= since);
            let dealt = dealt.map(|(auction, _)| auction.clone());
            (
                here.chain(over).chain(dealt).collect::<Vec<_>>(),
                state.shard.cold().count,
            )
        };
        // In the order in which they became final.
        let mut cold = replica.cold.ids(None, usize::MAX, count);
        cold.retain(|(_, number)| *number >= settled);
        cold.sort_unstable_by_key(|(_, number)| *number);
        auctions.splice(0..0, cold.into_iter().map(|(id, _)| id));
        // An auction with an order can be listed twice.
        let mut named = HashSet::new();
        auctions.retain(|auction| named.insert(auction.clone()));
        Ok(Unseen {
            epoch: now,
            settled: count,
            auctions,
        })
    }
}
