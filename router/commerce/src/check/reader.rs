//! The reads that several invariants share.

use auction::{AuctionId, AuctionView, Id};
use commerce_core::{
    context::Context,
    ports::Consistency,
    records::{RecordKind, RecordStore},
    seller_status::SellerStatus,
};
use commerce_orders::records::{Sale, sortable};
use commerce_types::{error::Result, ids::is_registered};
use marketplace::account::{Account, AccountOp};
use order_model::{Line, Order};
use std::sync::Arc;

/// Whether a line's buyer gets, or has got, the lot.
pub(super) fn is_live(line: &Line) -> bool {
    !line.undisputed_state().is_ended() && !line.is_replaced
}

pub(super) struct Reader<'a> {
    pub(super) cx: &'a Context,
    pub(super) records: RecordStore,
}

impl<'a> Reader<'a> {
    pub(super) fn linearizable(cx: &'a Context) -> Reader<'a> {
        let records = cx.records.clone();
        Reader { cx, records }
    }

    /// Reads records from their leaders' replicas. That is enough to find a suspect, but not to confirm one.
    pub(super) fn without_quorum(cx: &'a Context) -> Reader<'a> {
        let records = cx.records.with_consistency(Consistency::Leader);
        Reader { cx, records }
    }

    pub(super) async fn get<T: RecordKind>(&self, partition: &Id, name: &str) -> Result<Option<T>> {
        Ok(self.records.get(partition, name).await?.map(|stored| stored.value))
    }

    pub(super) async fn order(&self, seller: &Id, order: u64) -> Result<Option<Order>> {
        self.get(seller, &sortable(order)).await
    }

    /// Always linearizable, because a follower that is catching up after a restore lacks auctions.
    pub(super) async fn auction(&self, id: &AuctionId) -> Result<Option<AuctionView>> {
        self.cx.ports.cluster.auction(id, Consistency::Linearizable).await
    }

    /// Ignores an auction that another seller has created under the id of a lost one.
    pub(super) async fn auction_of(&self, seller: &Id, id: &AuctionId) -> Result<Option<AuctionView>> {
        Ok(self.auction(id).await?.filter(|view| view.definition.seller == *seller))
    }

    /// When a user's account was last erased.
    pub(super) async fn erased_ms(&self, user: &Id) -> Result<Option<u64>> {
        let status = self.get::<SellerStatus>(user, "").await?;
        Ok(status.and_then(|status| status.erased_ms))
    }

    pub(super) async fn user(&self, id: &Id) -> Result<User> {
        let mut account = None;
        if is_registered(id) {
            account = self.cx.ports.cluster.account(id, AccountOp::Read).await?.ok();
        }
        Ok(User {
            is_banned: account.as_ref().is_some_and(|account| account.ban_reason.is_some()),
            account: account.filter(|account| !account.issuer.is_empty()),
            erased_ms: self.erased_ms(id).await?,
        })
    }

    /// Whether an auction's current offer is paid or being paid, so that a new close of the auction would refund it.
    pub(super) async fn holds_payment(&self, seller: &Id, auction: &AuctionId) -> Result<bool> {
        let sale = self.get::<Sale>(seller, auction.as_str()).await?;
        let Some(at) = sale.and_then(|sale| sale.offers.last().map(|offer| offer.at)) else {
            return Ok(false);
        };
        let order = self.order(seller, at.order).await?;
        let line = order.as_ref().and_then(|order| order.lines.get(at.line.0));
        Ok(line.is_some_and(|line| is_live(line) && !line.is_payable()))
    }
}

pub(super) struct User {
    /// `None` for a guest, and after an erasure until the user signs in again.
    pub(super) account: Option<Arc<Account>>,
    pub(super) erased_ms: Option<u64>,
    is_banned: bool,
}

impl User {
    /// Why the user may not sell.
    pub(super) fn why_inactive(&self) -> Option<&'static str> {
        let is_erased = self.account.is_none() && self.erased_ms.is_some();
        self.is_banned.then_some("banned").or(is_erased.then_some("erased"))
    }

    /// Whether an erasure covers something that dates from this time.
    pub(super) fn is_erased_since(&self, at_ms: u64) -> bool {
        self.erased_ms.is_some_and(|erased_ms| at_ms <= erased_ms)
    }
}
