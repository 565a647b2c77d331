//! A seller's money beyond one order: the ledger, their debt or credit, and whether they may be paid.
//!
//! All of it is in the seller's partition, so it commits together with their orders.

pub mod bank;
pub mod batches;
mod book;
mod checkpoints;
pub(crate) mod credits;
mod funds;
pub mod recount;
pub mod risk;
mod standing;
mod summary;
mod sums;
pub mod waits;

pub use batches::{BatchPage, ListBatches};
pub use book::{CreditPayout, MAX_CURRENCIES, SellerBook, debt, save_book};
pub(crate) use book::{count_marked_earnings, deductible_debt, is_solvent, post};
pub use checkpoints::LedgerCheckpoint;
pub use funds::{Funds, Wait, WaitReason};
pub use standing::{Hold, PayoutBlock, PayoutStanding, deadlines, earning_terms};
pub(crate) use standing::{balance_destination, is_own_account, note_payout, order_destination, payout_destination};
pub use summary::{CurrencyBalance, ReadBalance, SellerBalance, read, summarize};
pub(crate) use sums::count_order;
pub use sums::{CountedOrder, StuckOrder, UnsentLot};

use commerce_core::registry::Registry;

pub(super) fn register(registry: &mut Registry) {
    risk::register(registry);
    registry.kind::<SellerBook>().kind::<PayoutStanding>();
    registry.kind::<LedgerCheckpoint>().operation::<ReadBalance>();
    batches::register(registry);
    recount::register(registry);
    sums::register(registry);
}
