//! A replica's orders of cluster versions 4 and 5. Later orders are records.

use super::paged_map::{Lookup, Overlay, PagedMap, PinnedEntry, TreeValue, corrupt, parse_key, stored_digest};
use crate::codec::ProtoCodec;
use auction::{AuctionId, Sale};
use block_tree::{Table, Transaction, View};
use bytes::Bytes;
use marketplace::order::{Order, OrderCommand, OrderResult};
use proto::log::v1 as log_pb;
use std::{collections::BTreeMap, io, mem, sync::Arc};

/// A `log.v1.Order` for each auction id.
pub(crate) const ORDERS: Table = Table {
    name: "orders",
    digest: Some(stored_digest::<Order>),
};

const RUNNER_UP_BYTES: usize = 64;

impl TreeValue for Order {
    const TABLE: Table = ORDERS;

    fn encode(&self, auction: &AuctionId) -> Bytes {
        (auction.clone(), self.clone()).to_bytes()
    }

    fn decode(encoded: Bytes) -> io::Result<(AuctionId, Order)> {
        ProtoCodec::from_bytes(encoded).map_err(corrupt)
    }

    fn entry_digest(&self, auction: &AuctionId) -> [u8; 32] {
        self.digest(auction)
    }

    fn memory_bytes(&self) -> usize {
        size_of::<Order>() + self.hold.len() + self.runners_up.len() * RUNNER_UP_BYTES
    }
}

/// A shard's orders that have received at least one command.
#[derive(Clone, Debug, Default)]
pub(crate) struct PagedOrders {
    all: PagedMap<Order>,
    /// These also stay in memory and in the head, because they are polled every few seconds.
    uncleared: BTreeMap<AuctionId, Arc<Order>>,
    /// No order has changed later. It spares the archiver a scan at every start.
    last_change_ms: u64,
}

impl PagedOrders {
    /// A table that has all of `orders` in its overlay.
    pub(crate) fn from_snapshot(orders: Vec<(AuctionId, Order)>) -> PagedOrders {
        let mut table = PagedOrders::default();
        for (auction, order) in orders {
            let order = Arc::new(order);
            table.index(&auction, &order);
            table.all.update(&auction, |stored| *stored = Some(order));
        }
        table
    }

    /// Takes the fields that `write_head` wrote.
    pub(crate) fn from_head(head: &mut log_pb::State, trees: &View) -> io::Result<PagedOrders> {
        let mut table = PagedOrders::default();
        let mut overlay = Overlay::new();
        for order in mem::take(&mut head.orders) {
            let (auction, order) = <(AuctionId, Order)>::from_proto(order).map_err(corrupt)?;
            let order = Arc::new(order);
            table.index(&auction, &order);
            overlay.insert(auction, Some(order));
        }
        for auction in mem::take(&mut head.merged_orders) {
            overlay.remove(&parse_key(auction.as_bytes())?);
        }
        table.all = PagedMap::open(overlay, &head.order_sum, trees)?;
        table.last_change_ms = head.orders_changed_ms;
        Ok(table)
    }

    pub(crate) fn write_head(&self, head: &mut log_pb::State) {
        let encode = |auction: &AuctionId, order: &Order| (auction.clone(), order.clone()).to_proto();
        for (auction, order) in self.all.overlay() {
            head.orders.extend(order.as_deref().map(|order| encode(auction, order)));
        }
        for (auction, order) in &self.uncleared {
            if !self.all.overlay().contains_key(auction) {
                head.orders.push(encode(auction, order));
                head.merged_orders.push(auction.as_str().into());
            }
        }
        head.order_sum = self.digest().into_iter().collect();
        head.orders_changed_ms = self.last_change_ms;
    }

    fn index(&mut self, auction: &AuctionId, order: &Arc<Order>) {
        self.last_change_ms = self.last_change_ms.max(order.changed_ms);
        if order.uncleared {
            self.uncleared.insert(auction.clone(), order.clone());
        } else {
            self.uncleared.remove(auction);
        }
    }

    /// The checksum of all orders. Zero if there are none.
    pub(crate) fn digest(&self) -> [u8; 32] {
        self.all.digest()
    }

    pub(crate) fn lookup(&self, auction: &AuctionId) -> Lookup<Order> {
        self.all.lookup(auction)
    }

    /// Visits all orders, by auction id. Blocks.
    pub(crate) fn for_each(&self, visit: impl FnMut(&AuctionId, &Arc<Order>) -> io::Result<()>) -> io::Result<()> {
        self.all.for_each(visit)
    }

    /// The auctions whose orders have changed at or after `since_ms`. Blocks.
    pub(crate) fn changed_since(&self, since_ms: u64) -> io::Result<Vec<AuctionId>> {
        let mut changed = Vec::new();
        if self.last_change_ms >= since_ms {
            self.for_each(|auction, order| {
                changed.extend((order.changed_ms >= since_ms).then(|| auction.clone()));
                Ok(())
            })?;
        }
        Ok(changed)
    }

    /// The orders whose payout or refund may be pending.
    pub(crate) fn uncleared(&self) -> impl Iterator<Item = (AuctionId, Arc<Order>)> {
        self.uncleared
            .iter()
            .map(|(auction, order)| (auction.clone(), order.clone()))
    }

    /// Whether the order, or its absence, is known without a read.
    pub(crate) fn is_in_memory(&self, auction: &AuctionId) -> bool {
        self.all.is_in_memory(auction)
    }

    /// `false` for an order that is absent or paged out.
    pub(crate) fn is_known_to_exist(&self, auction: &AuctionId) -> bool {
        matches!(self.lookup(auction), Lookup::Known(Some(_)))
    }

    pub(crate) fn pin(&self, auction: &AuctionId) -> PinnedEntry<Order> {
        self.all.pin(auction)
    }

    /// `sale_of` supplies the sale if the order is not stored yet.
    ///
    /// # Panics
    /// If the order is paged out and not pinned.
    pub(crate) fn apply(
        &mut self,
        command: &OrderCommand,
        sale_of: impl Fn(&AuctionId) -> Option<Sale>,
    ) -> OrderResult {
        let order = self.all.update(&command.auction, |stored| {
            let result = command.apply_to(stored.as_deref(), sale_of);
            result.inspect(|order| *stored = Some(order.clone()))
        })?;
        self.index(&command.auction, &order);
        Ok(order)
    }

    /// The estimated memory that a merge would free. Zero if there is nothing to merge.
    pub(crate) fn overlay_bytes(&self) -> u64 {
        self.all.overlay_bytes()
    }

    /// Adds the next order of a full snapshot to the digest, and to the tree of `txn`. Blocks.
    pub(crate) fn bulk_load(&mut self, encoded: Bytes, txn: Option<&mut Transaction>) -> io::Result<()> {
        let (auction, order) = Order::decode(encoded)?;
        self.all.bulk_load(&auction, &order, txn)?;
        self.index(&auction, &Arc::new(order));
        Ok(())
    }

    /// See `PagedMap::changes`.
    pub(crate) fn changes(&self) -> impl Iterator<Item = (Bytes, Option<Bytes>)> {
        self.all.changes()
    }

    /// Writes the overlay to the tree. Blocks.
    pub(crate) fn write_changes(&self, txn: &mut Transaction) -> io::Result<()> {
        self.all.write_changes(txn)
    }

    /// Switches to the tree that the earlier copy `merged` was written to.
    pub(crate) fn finish_merge(&mut self, merged: &PagedOrders, trees: &View) {
        self.all.finish_merge(&merged.all, trees);
    }

    /// Switches to another tree with the same contents, or to that of a bulk load.
    pub(crate) fn set_trees(&mut self, trees: &View) {
        self.all.set_trees(trees);
    }
}
