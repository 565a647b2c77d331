//! What surrounds a sale: shows, orders, the ledger, payments, webhooks and erasure. See `docs/design/commerce.md`.
//!
//! This crate puts the features together, and re-exports them. Each layer uses only those below it:
//!
//! ```text
//!   service                dispatches forwarded operations, and starts the job runner
//!   check                  audits and repairs the invariants that span partitions
//!   lifecycle, accounts    pass what happens to auctions and accounts on to the features
//!   mail, push             send what waits in an inbox by e-mail, and to devices
//!   order_lookup           finds orders by their numbers
//!   parcel_summary         reads what an e-mail says about a parcel
//!   statements             sum a period of the ledgers
//!   reconcile              compares the orders with the card processor
//!   processor              card setups, seller onboarding and events of a card processor
//!   commerce-orders        orders and their money, on top of `order-model`
//!   commerce-shows         shows and their announcements
//!   commerce-bank          the pure rules of payouts by bank file
//!   commerce-identity      sellers' legal identities
//!   commerce-core          records, transactions, jobs, and the small features
//!   commerce-types         ids, shipping, errors and the ports to payment providers
//! ```

pub mod accounts;
pub mod check;
mod lifecycle;
pub mod mail;
pub mod order_lookup;
mod parcel_summary;
pub mod processor;
mod push;
pub mod reconcile;
mod service;
pub mod statements;

pub use commerce_core::{
    balance_policy, bidders, chargeable, context,
    context::{Context, Operation, Transaction},
    follows, inbox, jobs, metrics, options,
    options::Options,
    payout_accounts, ports, records, registry, seller_moderation, site, upload_quota, wallet, webhooks,
};
pub use commerce_identity as identity;
pub use commerce_orders as orders;
pub use commerce_orders::bank;
pub use commerce_shows as shows;
pub use commerce_shows::announcements;
pub use commerce_types::{
    address, bill, error,
    error::{Error, Result},
    ids, shipping,
};
pub use service::Commerce;
