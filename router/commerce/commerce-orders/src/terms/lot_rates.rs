//! The rate table that is frozen with a lot's terms, and how it reaches the lot's orders.

use commerce_core::{
    context::Transaction,
    records::{Erasure, Export, RecordKind, Retention},
};
use commerce_types::{
    error::Result,
    shipping::{Fees, RateTable},
};
use order_model::{Line, Order};
use serde::{Deserialize, Serialize};

/// Distinct tables after which a buyer's further wins start another order, which bounds an order's size.
pub(crate) const MAX_TABLES_PER_ORDER: usize = 8;
/// How long a room may still show the fees to a bidder's previous address: longer than an access token lasts by default.
const STALE_ADDRESS_MS: u64 = 15 * 60_000;

/// Named after the lot, and written once. Only a lot whose terms say so has one.
#[derive(Serialize, Deserialize)]
pub(crate) struct LotRates {
    pub(crate) rates: RateTable,
    /// The time of the lot's first pre-bid, or else of its opening.
    pub(crate) bids_from_ms: u64,
}

impl RecordKind for LotRates {
    const KIND: &'static str = "lot_rates";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("public, and served with each lot");
    const ERASURE: Erasure = Erasure::Keep("part of a public auction");
    const RETENTION: Retention = Retention::Permanent;
}

impl LotRates {
    pub(crate) async fn of(tx: &mut Transaction<'_>, line: &Line) -> Result<Option<LotRates>> {
        if !line.terms.has_rate_table {
            return Ok(None);
        }
        tx.get(line.auction.as_str()).await
    }

    /// Whether a winner who last moved at `moved_ms` may have bid on lower fees than `fees`.
    pub(crate) fn may_surprise(&self, fees: Fees, moved_ms: Option<u64>) -> bool {
        moved_ms.is_some_and(|at_ms| at_ms + STALE_ADDRESS_MS > self.bids_from_ms) && self.rates.has_fees_below(fees)
    }
}

/// Copies a lot's table into the order that `line` is about to join.
pub(crate) async fn attach(tx: &mut Transaction<'_>, order: &mut Order, line: &mut Line) -> Result<()> {
    if let Some(frozen) = LotRates::of(tx, line).await? {
        order.attach_rates(line, frozen.rates);
    }
    Ok(())
}
