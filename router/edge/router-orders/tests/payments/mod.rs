//! Card payments, with real clients against stand-ins. `scenarios` runs with each processor, and the rest with Stripe.

mod balance;
mod bidders;
mod charges;
mod dishonest;
mod fees;
mod flow;
mod holds;
mod listing;
mod outside;
mod payouts;
mod reconciliation;
mod restores;
mod scenarios;
mod sellers;
mod site;
mod wallets;
mod webhooks;
