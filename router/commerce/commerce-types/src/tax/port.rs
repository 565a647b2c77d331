//! The port that calculates tax, and keeps a tax service's records of what was paid and refunded.

use super::amounts::LotTax;
use crate::{address::Address, error::Error};
use auction::{Currency, Money};
use serde::{Deserialize, Serialize};

/// The result of a call to the port.
pub type TaxResult<T> = Result<T, TaxError>;

/// Why a call failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TaxError {
    /// The buyer must give another address. No fault of the operator's account is reported like this.
    #[error("the tax for this address cannot be determined")]
    Address,
    /// The site's rates lack the address's region, or the buyer has misspelt it.
    #[error("the site has no tax rate for this region")]
    UnlistedRegion,
    /// The call will fail until an operator acts. The reason holds no secret and no personal data.
    #[error("the tax service refused the request: {0}")]
    Refused(String),
    /// The call may or may not have taken effect.
    #[error("the tax service is unavailable")]
    Unavailable,
}

impl From<TaxError> for Error {
    fn from(error: TaxError) -> Error {
        Error::Unavailable(error.to_string())
    }
}

/// One lot to be taxed. Amounts are in ISO 4217 minor units.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QuoteItem {
    /// Unique in the request.
    pub reference: String,
    /// The price.
    pub price: Money,
    /// Its share of the shipping fee.
    pub shipping_fee: Money,
    /// Whether both include the tax.
    pub is_inclusive: bool,
    /// The id of its show's category, or empty.
    pub category: String,
    /// The service's product tax code for that category. Empty for the service's default.
    pub tax_code: String,
}

/// The lots of one payment.
#[derive(Clone, Debug)]
pub struct QuoteRequest<'a> {
    /// The currency.
    pub currency: Currency,
    /// Where the lots go.
    pub address: &'a Address,
    /// From 1 to 100 lots.
    pub items: &'a [QuoteItem],
}

/// The tax for one payment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TaxQuote {
    /// The service's id, which [`Tax::record`] must accept for 60 days. Empty if there is nothing to record.
    pub id: String,
    /// One for each item, in the same order. No tax exceeds the amount that it is on.
    pub lots: Vec<LotTax>,
}

/// An amount and its tax, in ISO 4217 minor units.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TaxedAmount {
    /// The amount without tax, also where prices include it.
    pub net: Money,
    /// The tax.
    pub tax: Money,
}

/// A payment that has been received.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TaxedPayment {
    /// Names the payment at the service, also after a restore.
    pub reference: String,
    /// The payment provider's id of the money. `None` if it was paid outside the provider.
    pub hold: Option<String>,
    /// [`TaxQuote::id`].
    pub quote: String,
    /// The currency.
    pub currency: Currency,
    /// The ids of the first entries, for a service that cannot search by reference. A crash or a restore loses some.
    pub known_entries: Vec<String>,
}

/// What an entry does.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TaxEntryKind {
    /// It records the payment.
    Sale,
    /// It records a refund or a lost chargeback.
    Reversal,
    /// It cancels the reversal with this id.
    Undo(String),
}

/// One of the service's records of a payment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TaxEntry {
    /// The service's id.
    pub id: String,
    /// What it does.
    pub kind: TaxEntryKind,
    /// Its amounts, without a sign.
    pub amount: TaxedAmount,
}

/// A correction of a recorded payment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reversal {
    /// The buyer has got back exactly this much more. The implementation divides it among the lots.
    Refund(TaxedAmount),
    /// The reversal with this id no longer applies, as after a bank's late decision for the seller.
    Undo(String),
}

/// Calculates and records tax. Every call may be repeated, also by two nodes at once.
///
/// A payment's entries are numbered from 0, which is the sale. **At most one entry is ever made under each number.** A
/// call for a number that is taken returns that entry, or fails. An implementation whose quotes have no id needs only
/// `quote`.
#[erased::boxed]
pub trait Tax: Send + Sync {
    /// Calculates the tax without recording anything.
    async fn quote(&self, request: &QuoteRequest<'_>) -> TaxResult<TaxQuote>;

    /// Records that a quote has been paid.
    async fn record(&self, _payment: &TaxedPayment) -> TaxResult<TaxEntry> {
        Err(keeps_no_records())
    }

    /// Makes the entry that follows `entries`, which is what `look_up` has returned.
    async fn reverse(
        &self,
        _payment: &TaxedPayment,
        _entries: &[TaxEntry],
        _reversal: &Reversal,
    ) -> TaxResult<TaxEntry> {
        Err(keeps_no_records())
    }

    /// A payment's entries in the order of their numbers. Empty if it has not been recorded.
    /// It may finish a call to `reverse` whose outcome is unknown.
    async fn look_up(&self, _payment: &TaxedPayment) -> TaxResult<Vec<TaxEntry>> {
        Ok(Vec::new())
    }
}

fn keeps_no_records() -> TaxError {
    TaxError::Refused("it keeps no records".into())
}
