//! The fee rules that apply to a lot.

use super::{CurrencyFees, FeeRules, current};
use crate::context::Context;
use auction::{Currency, Money};
use commerce_types::error::Result;

/// The rules for a lot that opens at `at_ms`.
#[erased::boxed]
pub async fn fee_rules(cx: &Context, at_ms: u64) -> Result<FeeRules> {
    Ok(current(cx).await?.fees_at(at_ms).clone())
}

impl FeeRules {
    /// The amounts for a currency, if it is listed.
    #[must_use]
    pub fn of(&self, currency: Currency) -> Option<&CurrencyFees> {
        self.currencies.iter().find(|fees| fees.currency == currency)
    }

    /// What a buyer pays of a seller's shipping fee.
    #[must_use]
    pub fn cap_shipping(&self, currency: Currency, fee: Money) -> Money {
        let cap = self.of(currency).and_then(|fees| fees.max_shipping);
        cap.map_or(fee, |cap| fee.min(cap))
    }
}
