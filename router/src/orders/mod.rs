//! Orders that follow a sale: the buyer and seller API, payments, settlement and receipts.

pub(crate) mod handlers;
pub mod payments;
pub(crate) mod receipt;
pub(crate) mod settlement;
