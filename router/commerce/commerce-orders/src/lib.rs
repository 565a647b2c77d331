//! Orders: from the close of an auction to delivery or a refund. Everything is in the seller's partition, except for the
//! buyer's index of purchases.
//!
//! ```text
//!   handover   closed auction -> a line of an order         actions   what buyers, sellers and operators do
//!   offers     second-chance offers                         erasure   erases a buyer's purchases
//!   lists      sales, purchases, history and the ledger     terms     seller settings, frozen when a lot opens
//!   close      what a closed auction hands over             migration the orders of older cluster versions
//!   parcels    a seller's parcels, and a show's recap       aftersale messages, disputes and ratings
//!   staff      the staff's changes of a seller's balance    import    the orders of sales whose close wrote no job
//!   tax        quotes, and a tax service's records          pages     payment pages as the usual way to pay
//!   bank       payouts by bank file                         access    who may see an order, and in which role
//!   sales_report   the site's sales, summed from all ledgers
//! ```
//!
//! `commerce-settlement` stores the orders and moves their money. This crate re-exports it, except for the modules that
//! write an order without checking who asks.

mod access;
pub mod actions;
pub mod aftersale;
pub mod bank;
pub mod close;
pub mod erasure;
mod handler;
pub mod handover;
mod import;
pub mod lists;
mod lot_rates;
pub mod migration;
pub mod offers;
pub mod pages;
pub mod parcels;
pub mod sales_report;
mod sales_volume;
pub mod staff;
mod tax;
pub mod terms;

pub use access::{Caller, OrderRef, OrderView};
pub use commerce_settlement::{
    activities, balances, debts, effects, first_api_status, guests, holder, jobs::tax::FileTax, key_names,
    order_number, outcomes, provider, records, reviews, risk, sales_totals, sellers,
};
pub use handler::Handler;
pub use order_model as model;

use commerce_core::registry::Registry;
use commerce_settlement::{jobs, operations, related, store};

/// Registers this feature's record kinds, operations and jobs.
pub fn register(registry: &mut Registry) {
    commerce_settlement::register(registry);
    actions::register(registry);
    aftersale::register(registry);
    bank::register(registry);
    erasure::register(registry);
    handover::register(registry);
    import::register(registry);
    lists::register(registry);
    migration::register(registry);
    offers::register(registry);
    pages::register(registry);
    parcels::register(registry);
    sales_report::register(registry);
    sales_volume::register(registry);
    staff::register(registry);
    tax::register(registry);
    terms::register(registry);
}
