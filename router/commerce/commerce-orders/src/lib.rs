//! Orders: from the close of an auction to delivery or a refund. Everything is in the seller's partition, except for the
//! buyer's index of purchases.
//!
//! Requests, and the jobs that create orders:
//!
//! ```text
//!   handover   closed auction -> a line of an order         actions    what buyers, sellers and operators do
//!   close      what a closed auction hands over             access     who may see an order, and in which role
//!   offers     second-chance offers                         terms      seller settings, frozen when a lot opens
//!   lists      sales, purchases, history and the ledger     erasure    erases a buyer's purchases
//!   parcels    a seller's parcels, and a show's recap       aftersale  messages, disputes and ratings
//!   staff      the staff's changes of a seller's balance    pages      payment pages as the usual way to pay
//!   tax        quotes, and a tax service's records          bank       payouts by bank file
//!   restores   hands every sale over again after a restore  old_data   the hook that `migration` installs
//!   migration  the data of older releases                   lost_jobs  the missing jobs of orders and balances
//! ```
//!
//! Below them, the stored order and its money:
//!
//! ```text
//!   effects        deadlines, retention and the buyer's index of purchases
//!   reviews        the staff's list of exposures, and the charges that wait for a limit
//!   sellers        a seller's unfinished orders, and their sales volume
//!   provider       charges, payouts, refunds and chargebacks
//!   store          writes a transition of `order-model` with its history, ledger entry and jobs
//!   related        the records that change with an order
//!   outcomes       what an order adds to its buyer's record
//!   activities     what an order's events add to its parties' inboxes
//!   debts          when refunds are advanced, and the records that collect a seller's debt
//!   balances       a seller's ledger, debt, holds and exposure
//!   sales_totals   each ledger's sales by hour, and the site's report
//!   guests         guests that an account has claimed
//!   jobs           the payloads that `store` schedules
//! ```
//!
//! A commit schedules jobs, and their handlers commit again. The payloads (`Job`) are therefore below `store`, in
//! `jobs` and `related`, and the handlers (`RunJob`) are above it. `store` writes an order without checking who asks,
//! so it is private.

mod access;
pub mod actions;
pub mod activities;
pub mod aftersale;
pub mod balances;
pub mod bank;
pub mod close;
pub mod debts;
pub mod effects;
pub mod erasure;
mod exclusions;
pub mod guests;
pub mod handover;
mod jobs;
pub mod lists;
pub mod lost_jobs;
pub mod migration;
pub mod offers;
pub mod old_data;
pub mod outcomes;
pub mod pages;
pub mod parcels;
pub mod provider;
pub mod records;
mod related;
pub mod restores;
pub mod reviews;
pub mod sales_totals;
pub mod sellers;
pub mod staff;
mod store;
mod tax;
pub mod terms;
mod webhook_events;

pub use access::{Caller, OrderRef, OrderView};
pub use balances::risk;
pub use jobs::tax::FileTax;
pub use order_model as model;
pub use related::keys::key_names;
pub use sales_totals::report as sales_report;
pub use webhook_events::{holder, order_number};

use commerce_core::registry::Registry;
use store::operations;
use terms::lot_rates;

/// Registers this feature's record kinds, operations and jobs.
pub fn register(registry: &mut Registry) {
    actions::register(registry);
    activities::register(registry);
    aftersale::register(registry);
    balances::register(registry);
    bank::register(registry);
    debts::register(registry);
    effects::register(registry);
    erasure::register(registry);
    guests::register(registry);
    handover::register(registry);
    lists::register(registry);
    lost_jobs::register(registry);
    migration::register(registry);
    offers::register(registry);
    operations::register(registry);
    outcomes::register(registry);
    pages::register(registry);
    parcels::register(registry);
    provider::register(registry);
    records::register(registry);
    related::register(registry);
    restores::register(registry);
    reviews::register(registry);
    sales_report::register(registry);
    sales_totals::register(registry);
    sellers::volume::register(registry);
    staff::register(registry);
    tax::register(registry);
    terms::register(registry);
}
