//! What follows from a seller's debt: when their buyers are refunded, and whether they may erase their account.
//!
//! `provider::recovery` makes the calls that collect a debt.

mod erasure;
pub(crate) mod funding;
pub(crate) mod payments;
mod records;

pub use erasure::{CheckSettled, check_settled, check_withdrawals};
pub use records::{DebtPayment, DebtPaymentState, Overdraft};
pub(crate) use records::{OpenDebtPage, ReversalSlot};

use commerce_core::registry::Registry;

pub(super) fn register(registry: &mut Registry) {
    registry.kind::<DebtPayment>().kind::<OpenDebtPage>();
    registry.kind::<Overdraft>().kind::<ReversalSlot>();
    registry.operation::<CheckSettled>();
}
