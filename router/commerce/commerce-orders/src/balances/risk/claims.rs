//! Counts each change of an order in the exposures of its seller and its buyer.

use super::{book::ExposureKey, jobs::SyncBuyerClaim};
use crate::records::sortable;
use auction::Currency;
use commerce_core::{
    bidders::history::OrderKey,
    context::{Context, Transaction},
    records::{Erasure, Export, RecordKind, Retention},
};
use commerce_types::error::Result;
use order_model::{
    FINANCIAL_RECORD, Money, Order, Party, PaymentIndex,
    exposure::{Claim, RiskTerms},
};
use serde::{Deserialize, Serialize};

/// What one order has added to an `ExposureBook`. It makes counting an order idempotent, and lets the policy change.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CountedClaim {
    /// The claim.
    pub claim: Claim,
    /// For a buyer: the pending charges that it includes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub admitted: Vec<PaymentIndex>,
}

impl RecordKind for CountedClaim {
    const KIND: &'static str = "exposure_claim";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("derived from the order");
    const ERASURE: Erasure = FINANCIAL_RECORD;
    const RETENTION: Retention = Retention::Permanent;
}

impl CountedClaim {
    pub(crate) async fn read(tx: &mut Transaction<'_>, name: &str) -> Result<CountedClaim> {
        Ok(tx.get(name).await?.unwrap_or_default())
    }
}

/// An order with a charge that waits for this user's limit. It has the name of its [`CountedClaim`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct HeldOrder {
    /// The order.
    pub order: OrderKey,
}

impl RecordKind for HeldOrder {
    const KIND: &'static str = "held_order";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("an index of the orders");
    const ERASURE: Erasure = FINANCIAL_RECORD;
    const RETENTION: Retention = Retention::Until("the order's charge no longer waits");
}

/// `None` without a policy.
pub(crate) fn risk_terms(cx: &Context, currency: Currency) -> Option<RiskTerms> {
    let policy = cx.balance_policy()?;
    let limits = policy.limits(currency);
    Some(RiskTerms {
        window_ms: policy.risk_window_ms,
        fee_bps: policy.fee_estimate_bps,
        fixed_fee: Money::new(limits.charge_fee_estimate),
        dispute_fee: Money::new(limits.dispute_fee_estimate),
    })
}

/// Replaces an order's claim in the transaction's partition. Returns whether the sums have changed.
pub(crate) async fn count(
    tx: &mut Transaction<'_>,
    key: &ExposureKey,
    order: OrderKey,
    new: &CountedClaim,
) -> Result<bool> {
    let name = key.claim_name(&order.seller, order.order);
    let old = CountedClaim::read(tx, &name).await?;
    if old == *new {
        return Ok(false);
    }
    tx.put(&name, new).await?;
    match (old.claim.held.is_zero(), new.claim.held.is_zero()) {
        (true, false) => tx.put(&name, &HeldOrder { order }).await?,
        (false, true) => tx.delete::<HeldOrder>(&name).await?,
        _ => {}
    }
    let mut book = key.book(tx).await?;
    book.sums.replace(&old.claim, &new.claim, tx.now_ms());
    tx.put(&key.book_name(), &book).await?;
    Ok(old.claim != new.claim)
}

/// Counts an order for its seller, like [`count`].
pub(crate) async fn count_for_seller(tx: &mut Transaction<'_>, order: &Order) -> Result<bool> {
    // The ledger has no provider balance for an order of the first format.
    let is_counted = !order.is_v1() && !order.payments.is_empty();
    let Some(terms) = risk_terms(tx.context(), order.currency).filter(|_| is_counted) else {
        return Ok(false);
    };
    let key = ExposureKey::new(&order.seller, Party::Seller, order.currency);
    let old = CountedClaim::read(tx, &key.claim_name(&order.seller, order.id)).await?;
    let was_settled = old.claim.is_settled(tx.now_ms());
    let new = CountedClaim {
        claim: order.claim(Party::Seller, terms, &order.pending_authorizations(), was_settled),
        admitted: Vec::new(),
    };
    let order_key = OrderKey {
        seller: order.seller.clone(),
        order: order.id,
    };
    count(tx, &key, order_key, &new).await
}

/// Must run before each write of an order, while the transaction still reads the old one. Returns whether the seller's
/// sums have changed, which the caller notes once the ledger agrees with them. With `is_buyer_synced`, another job of
/// this transaction updates the buyer's.
pub(crate) async fn track(tx: &mut Transaction<'_>, order: &Order, is_buyer_synced: bool) -> Result<bool> {
    let Some(terms) = risk_terms(tx.context(), order.currency).filter(|_| !order.payments.is_empty()) else {
        return Ok(false);
    };
    if let Some(before) = tx.get::<Order>(&sortable(order.id)).await? {
        // A new charge is left out, because its admission counts it.
        let admitted = before.pending_authorizations();
        let claim_of = |state: &Order| state.claim(Party::Buyer, terms, &admitted, false);
        if !is_buyer_synced && claim_of(&before) != claim_of(order) {
            tx.schedule(&SyncBuyerClaim::of(order))?;
        }
    }
    count_for_seller(tx, order).await
}
