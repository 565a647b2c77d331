//! What each seller and each buyer could cost the operator, and the limit on that. See `docs/operations/balances.md`.
//!
//! Whatever raises a user's exposure checks the limit in the same commit, in that user's partition. Concurrent requests
//! and a slow provider therefore cannot exceed it.

mod book;
mod buyers;
mod claims;
mod jobs;

pub(crate) use book::is_stopped_by_staff;
pub use book::{Exposure, ExposureBook, ExposureKey, Listing};
pub(crate) use buyers::admit_for_buyer;
pub use claims::{CountedClaim, HeldOrder};
pub(crate) use claims::{count, count_for_seller, risk_terms, track};
pub(crate) use jobs::ReviewExposure;
pub use jobs::SyncBuyerClaim;

use super::MAX_CURRENCIES;
use auction::Currency;
use commerce_core::{context::Transaction, records::Page, registry::Registry};
use commerce_types::error::{Error, Result};
use order_model::{LineIndex, Money, Order, Party, exposure::RiskTerms, ledger::Balances};

pub(super) fn register(registry: &mut Registry) {
    buyers::register(registry);
    registry.kind::<ExposureBook>();
    registry.kind::<CountedClaim>().kind::<HeldOrder>();
}

fn seller_key(tx: &Transaction<'_>, currency: Currency) -> ExposureKey {
    ExposureKey::new(tx.partition(), Party::Seller, currency)
}

/// The exposure of the transaction's seller. Without a policy it has no limit.
pub async fn exposure(tx: &mut Transaction<'_>, currency: Currency) -> Result<Exposure> {
    let key = seller_key(tx, currency);
    key.exposure(tx).await
}

/// What a batch may pay the transaction's seller now.
pub async fn payout_allowance(tx: &mut Transaction<'_>, currency: Currency) -> Result<Money> {
    Ok(exposure(tx, currency).await?.room)
}

/// Whether the seller stays within their limit if the site advances this much for a line, before the refund is saved.
/// The refund of an unsettled sale is already part of their exposure.
pub async fn refund_fits(tx: &mut Transaction<'_>, order: &Order, _: LineIndex, amount: Money) -> Result<bool> {
    let key = seller_key(tx, order.currency);
    let counted = CountedClaim::read(tx, &key.claim_name(&order.seller, order.id)).await?;
    let mut claim = counted.claim;
    // Right after an upgrade, an earlier order has not been counted yet.
    if !order.has_limits() {
        claim = order.claim(Party::Seller, RiskTerms::default(), &[], claim.is_settled(tx.now_ms()));
    }
    if !claim.is_settled(tx.now_ms()) {
        return Ok(true);
    }
    let restore_epoch = tx.last_restore().await?.map_or(0, |restore| restore.epoch);
    if order.has_limits() && key.book(tx).await?.adopted_epoch < restore_epoch {
        let why = "the seller's payouts are being read after a restore; retry, or ask the staff to make the refund";
        return Err(Error::Unavailable(why.into()));
    }
    let before = key.exposure(tx).await?;
    // The refund also leaves the settled volume, and so lowers an automatic limit.
    let limit_after = match tx.context().balance_policy().filter(|_| !before.is_staff_limit) {
        Some(policy) => key.automatic_limit(policy, before.settled_volume.excess_over(amount)),
        None => before.limit,
    };
    Ok(amount + before.limit.excess_over(limit_after) <= before.room)
}

/// Follows a change of the seller's ledger: updates the staff's list, and resumes the charges that now fit.
pub async fn note_change(tx: &mut Transaction<'_>, currency: Currency) -> Result<()> {
    let key = seller_key(tx, currency);
    key.note_change(tx).await
}

/// [`note_change`] in each of the seller's currencies, after staff have stopped or released their payouts.
pub async fn note_decision(tx: &mut Transaction<'_>) -> Result<()> {
    for ledger in tx.list::<Balances>(Page::first(MAX_CURRENCIES)).await? {
        if let Some(currency) = Currency::parse(&ledger.name) {
            note_change(tx, currency).await?;
        }
    }
    Ok(())
}
