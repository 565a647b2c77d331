//! The only code that writes a debt's card payment. Its record, its ledger entry and its claim share one commit.

use super::{DebtPayment, DebtPaymentState, OpenDebtPage};
use crate::{
    balances::{
        self, SellerBook,
        risk::{self, CountedClaim, ExposureKey},
    },
    jobs::payments::wake_seller,
    records::{SellerEntry, SellerEntryKind},
};
use auction::Currency;
use commerce_core::{bidders::history::OrderKey, context::Transaction, records::Page};
use commerce_types::{cards::Chargeback, error::Result};
use order_model::{
    DebtPaymentTotals, Money, Party,
    exposure::{Claim, RiskTerms},
};

/// How many of a seller's latest payments are searched for a chargeback.
const RECENT_PAYMENTS: usize = 100;

impl DebtPayment {
    /// A payment that has repaid nothing yet.
    pub(crate) fn new(tx: &Transaction<'_>, currency: Currency, amount: Money, state: DebtPaymentState) -> DebtPayment {
        DebtPayment {
            provider: tx.context().ports.payments.name().into(),
            currency,
            amount,
            created_ms: tx.now_ms(),
            state,
            surplus: amount,
            surplus_final_ms: Some(0),
            totals: DebtPaymentTotals::default(),
            is_fee_known: false,
            chargeback: None,
        }
    }

    /// The card may be stolen, so the payment lowers the seller's exposure only once it has settled. It is no sale,
    /// and never raises their limit.
    fn claim(&self, terms: RiskTerms) -> Claim {
        let totals = &self.totals;
        let mut at_risk = totals.paid.excess_over(totals.returned + totals.held);
        if !self.is_fee_known {
            at_risk += terms.charge_fee(self.amount);
        }
        let has_unreported_fee = self.chargeback.is_some() && !self.is_fee_known;
        if (totals.returned < self.amount || has_unreported_fee) && totals.dispute_fees.is_zero() {
            at_risk += terms.dispute_fee;
        }
        if totals.paid.is_zero() || self.chargeback == Some(Chargeback::Open) {
            return Claim {
                lasting: at_risk + totals.held,
                ..Claim::default()
            };
        }
        Claim {
            lasting: totals.held,
            expiring: at_risk,
            settles_ms: Some(terms.settles_ms(self.created_ms + DebtPayment::PAGE_LIFETIME_MS)),
            ..Claim::default()
        }
    }
}

/// Whether the seller has disputed a card payment. The sum of the fees does not show that if the provider reports none.
pub(crate) async fn has_chargeback(tx: &mut Transaction<'_>, currency: Currency) -> Result<bool> {
    let book = SellerBook::read(tx, currency).await?;
    if !book.totals.card_payments.dispute_fees.is_zero() {
        return Ok(true);
    }
    let recent = tx.list::<DebtPayment>(Page::last(RECENT_PAYMENTS)).await?;
    let mut payments = recent.iter().map(|stored| &stored.value);
    Ok(payments.any(|own| own.currency == currency && own.chargeback.is_some() && !own.is_fee_known))
}

/// Whether the fees of a card payment keep the seller within their limit.
pub(crate) async fn fits_limit(tx: &mut Transaction<'_>, currency: Currency, amount: Money) -> Result<bool> {
    let terms = risk::risk_terms(tx.context(), currency).unwrap_or_default();
    Ok(terms.cost_of_charge(Party::Seller, amount) <= risk::exposure(tx, currency).await?.charge_room)
}

/// Replaces a payment, or with `None` deletes it.
pub(crate) async fn save(tx: &mut Transaction<'_>, number: usize, after: Option<&DebtPayment>) -> Result<()> {
    let name = DebtPayment::name(number);
    let before = tx.get::<DebtPayment>(&name).await?;
    let Some(currency) = after.or(before.as_ref()).map(|payment| payment.currency) else {
        return Ok(());
    };
    match after {
        Some(payment) => tx.put(&name, payment).await?,
        None => tx.delete::<DebtPayment>(&name).await?,
    }
    let is_open = |payment: &DebtPayment| matches!(payment.state, DebtPaymentState::Open(_));
    if after.is_some_and(is_open) {
        tx.put(currency.as_str(), &OpenDebtPage { number }).await?;
    } else if before.as_ref().is_some_and(is_open) {
        tx.delete::<OpenDebtPage>(currency.as_str()).await?;
    }
    let terms = risk::risk_terms(tx.context(), currency).unwrap_or_default();
    let counted = CountedClaim {
        claim: after.map(|payment| payment.claim(terms)).unwrap_or_default(),
        ..CountedClaim::default()
    };
    // Orders take their ids from the same sequence, so the number names no order's claim.
    let owner = OrderKey {
        seller: tx.partition().clone(),
        order: number as u64,
    };
    let key = ExposureKey::new(tx.partition(), Party::Seller, currency);
    risk::count(tx, &key, owner, &counted).await?;
    if let Some(payment) = after {
        post(tx, &before.map(|known| known.totals).unwrap_or_default(), payment).await?;
    }
    risk::note_change(tx, currency).await
}

async fn post(tx: &mut Transaction<'_>, before: &DebtPaymentTotals, payment: &DebtPayment) -> Result<()> {
    let DebtPaymentState::Paid(hold) = &payment.state else {
        return Ok(());
    };
    let mut book = SellerBook::read(tx, payment.currency).await?;
    book.totals.card_payments.replace(before, &payment.totals);
    let cause = SellerEntry {
        kind: SellerEntryKind::DebtPaid,
        by: None,
        reason: String::new(),
    };
    if balances::save_book(tx, payment.currency, book, cause, vec![hold.clone()]).await? {
        wake_seller(tx)?;
    }
    Ok(())
}
