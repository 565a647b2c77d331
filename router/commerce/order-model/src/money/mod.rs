//! What follows from an order's state for its money. No I/O.

pub mod batches;
mod bill;
mod booked;
mod debt_payment;
pub mod exposure;
mod flow;
pub(crate) mod invariants;
pub mod ledger;
mod ledger_v1;
mod marked;
pub mod outlook;
mod receipt;
mod schedule;
mod tax;

pub use booked::BookedAmounts;
pub use debt_payment::DebtPaymentTotals;
pub use flow::Flow;
pub use receipt::Receipt;
