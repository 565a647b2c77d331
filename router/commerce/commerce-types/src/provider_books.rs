//! The port that reads the operator's balance at the provider, for the site's statement.

use crate::{
    cards::ProviderResult,
    platform::{BalanceEntry, ListingPage},
};
use auction::Currency;
use std::ops::Range;

/// Reads the provider's books. Every call may be repeated, also by two nodes at once.
#[erased::boxed]
pub trait ProviderBooks: Send + Sync + 'static {
    /// The operator's balance in each currency, including what is not available yet.
    async fn balance(&self) -> ProviderResult<Vec<(Currency, i64)>>;

    /// Lists the changes of that balance within a range of Unix times.
    async fn balance_entries(
        &self,
        period_ms: Range<u64>,
        cursor: Option<&str>,
    ) -> ProviderResult<ListingPage<BalanceEntry>>;
}
