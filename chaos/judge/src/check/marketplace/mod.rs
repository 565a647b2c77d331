//! Checkers of the features around an auction: backups, proxy bids, shows, orders, payments and disasters.

pub(super) mod c15_backups;
pub(super) mod c16_proxy_bids;
pub(super) mod c17_shows;
pub(super) mod c18_orders;
pub(super) mod c20_order_guarantees;
pub(super) mod c21_payments;
pub(super) mod c22_disaster;
pub(super) mod rollback;
#[cfg(test)]
mod tests;
