//! What surrounds a sale: shows, orders, the ledger, payments, webhooks and erasure. See `docs/design/commerce.md`.
//!
//! Each layer uses only those below it:
//!
//! ```text
//!   service                                      dispatches forwarded operations, and starts the job runner
//!   check                                        audits and repairs the invariants that span partitions
//!   lifecycle, accounts                          pass what happens to auctions and accounts on to the features
//!   reconcile                                    compares the orders with the card processor
//!   processor                                    card setups, seller onboarding and events of a card processor
//!   orders, shows, announcements, webhooks       the features
//!   wallet, payout_accounts                      what orders need to charge a buyer and to pay a seller
//!   site                                         the operator's settings, consent, and approval of sellers
//!   bidders                                      paid orders, strikes for unpaid wins, and bans of guests
//!   upload_quota                                 the bytes that each seller has uploaded
//!   follows, seller_status                       records that several features read
//!   registry                                     the table of operations, jobs and record kinds
//!   jobs                                         the `Job` trait and the runner
//!   context                                      the `Operation` trait and its transactions
//!   records                                      typed, versioned records
//!   ports, options, error, ids, metrics          what the crate needs from its host
//! ```

pub mod accounts;
pub mod address;
pub mod announcements;
pub mod bidders;
pub mod check;
pub mod context;
pub mod error;
pub mod follows;
pub mod ids;
pub mod jobs;
mod lifecycle;
pub mod metrics;
pub mod options;
pub mod orders;
pub mod payout_accounts;
pub mod ports;
pub mod processor;
pub mod reconcile;
pub mod records;
pub mod registry;
mod seller_status;
mod service;
pub mod shows;
pub mod site;
#[cfg(test)]
mod testing;
pub mod upload_quota;
pub mod wallet;
pub mod webhooks;

pub use context::{Context, Operation, Transaction};
pub use error::{Error, Result};
pub use options::Options;
pub use service::Commerce;
