//! A seller's money beyond one order: the ledger, their debt or credit, and whether they may be paid.
//!
//! All of it is in the seller's partition, so it commits together with their orders.

pub mod bank;
pub mod batches;
mod book;
mod checkpoints;
mod funds;
pub mod recount;
pub mod risk;
mod standing;
mod summary;
mod sums;

pub use batches::{BatchPage, ListBatches};
pub use book::{CreditPayout, MAX_CURRENCIES, SellerBook, debt, save_book};
pub(crate) use book::{count_marked_earnings, deductible_debt, is_solvent, post};
pub use checkpoints::LedgerCheckpoint;
pub use funds::{Funds, Wait, WaitReason};
pub use standing::{Hold, PayoutBlock, PayoutStanding, deadlines, earning_terms};
pub(crate) use standing::{balance_destination, note_payout, order_destination, payout_destination};
pub use summary::{CurrencyBalance, ReadBalance, SellerBalance, read, summarize};
pub(crate) use sums::count_order;
pub use sums::{CountedOrder, StuckOrder, UnsentLot};

use commerce_core::{context::Context, registry::Registry};
use commerce_types::{BALANCES_VERSION, EARNINGS_VERSION};
use order_model::OrderFormat;

pub(super) fn register(registry: &mut Registry) {
    risk::register(registry);
    registry.kind::<SellerBook>().kind::<PayoutStanding>();
    registry.kind::<LedgerCheckpoint>().operation::<ReadBalance>();
    batches::register(registry);
    recount::register(registry);
    sums::register(registry);
}

/// Whether the cluster version has seller balances.
#[must_use]
pub fn is_enabled(cx: &Context) -> bool {
    cx.ports.cluster.version() >= BALANCES_VERSION
}

/// Whether the cluster version has earnings and payout batches.
#[must_use]
pub fn has_batches(cx: &Context) -> bool {
    cx.ports.cluster.version() >= EARNINGS_VERSION
}

/// The newest format of orders that every node can write.
#[must_use]
pub fn order_format(cx: &Context) -> OrderFormat {
    if has_batches(cx) {
        OrderFormat::V3
    } else if is_enabled(cx) {
        OrderFormat::V2
    } else {
        OrderFormat::V1
    }
}
