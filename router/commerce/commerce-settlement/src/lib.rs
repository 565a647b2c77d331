//! The stored order and its money: the commit that writes an order with its ledger entry, and the jobs that charge the
//! buyer and pay the seller. The requests that create and change orders are in `commerce-orders`.
//!
//! ```text
//!   effects        deadlines, retention and the buyer's index of purchases
//!   reviews        the staff's list of exposures, and the charges that wait for a limit
//!   sellers        a seller's unfinished orders
//!   provider       charges, payouts, refunds and chargebacks
//!   operations     how a job reads and changes an order
//!   store          writes a transition of `order-model` with its history, ledger entry and jobs
//!   related        the records that change with an order
//!   outcomes       what an order adds to its buyer's record
//!   activities     what an order's events add to its parties' inboxes
//!   debts          when refunds are advanced, and the records that collect a seller's debt
//!   balances       a seller's ledger, debt, holds and exposure
//!   sales_totals   each ledger's sales by hour, for the site's report
//!   guests         guests that an account has claimed
//!   jobs           the payloads that `store` schedules
//! ```
//!
//! A commit schedules jobs, and their handlers commit again. The payloads (`Job`) are therefore below `store`, in
//! `jobs` and `related`, and the handlers (`RunJob`) are above it, in `effects`, `provider` and `commerce-orders`.

pub mod activities;
pub mod balances;
pub mod debts;
pub mod effects;
pub mod exclusions;
pub mod guests;
pub mod jobs;
pub mod operations;
pub mod outcomes;
pub mod provider;
pub mod records;
pub mod related;
pub mod reviews;
pub mod sales_totals;
pub mod sellers;
pub mod store;
mod webhook_events;

pub use balances::risk;
pub use related::keys::key_names;
pub use webhook_events::{first_api_status, holder, order_number, webhook_data};

use activities::parcels::SyncInbox;
use commerce_core::registry::Registry;

/// Registers this feature's record kinds, operations and jobs.
pub fn register(registry: &mut Registry) {
    registry.job::<SyncInbox>().operation::<SyncInbox>();
    balances::register(registry);
    debts::register(registry);
    effects::register(registry);
    guests::register(registry);
    operations::register(registry);
    outcomes::register(registry);
    provider::register(registry);
    records::register(registry);
    related::register(registry);
    reviews::register(registry);
    sales_totals::register(registry);
}
