//! Transactions and jobs on the shards' records, and the small features that shows and orders build on.
//!
//! Each layer uses only those below it:
//!
//! ```text
//!   webhooks                     the delivery of webhook events
//!   wallet, payout_accounts      what orders need to charge a buyer and to pay a seller
//!   site                         the operator's settings, consent, and approval of sellers
//!   bidders                      paid orders, strikes for unpaid wins, and bans of guests
//!   seller_moderation            each seller's barred users, banned words and moderators
//!   upload_quota                 the bytes that each seller has uploaded
//!   inbox                        delivers notices to inboxes, devices and e-mail, by each user's preferences
//!   order_keys                   the index of order numbers and tracking numbers
//!   close_time                   when an auction closed
//!   chargeable                   the amounts that the card processor can charge
//!   guest_name, guest_owner      a guest's name, and the account that has claimed the guest
//!   follows, seller_status       records that several features read
//!   registry                     the table of operations, jobs and record kinds
//!   jobs                         the `Job` trait and the runner
//!   context                      the `Operation` trait and its transactions
//!   records                      typed, versioned records
//!   ports, options, metrics      what commerce needs from its host
//!   balance_policy               when sellers are paid, and the limits on exposure
//!   activity                     the notice: whatever a user is told
//! ```

pub mod activity;
pub mod balance_policy;
pub mod bidders;
pub mod chargeable;
pub mod close_time;
pub mod context;
pub mod follows;
pub mod guest_name;
pub mod guest_owner;
pub mod inbox;
pub mod jobs;
pub mod metrics;
pub mod options;
pub mod order_keys;
pub mod payout_accounts;
pub mod ports;
pub mod records;
pub mod registry;
pub mod seller_moderation;
pub mod seller_status;
pub mod site;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
pub mod upload_quota;
pub mod wallet;
pub mod webhooks;
