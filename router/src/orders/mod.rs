//! Orders that follow a sale: the endpoints, the payment flow behind them, and settlement.

pub(crate) mod handlers;
pub mod payments;
pub(crate) mod service;
pub(crate) mod settlement;
