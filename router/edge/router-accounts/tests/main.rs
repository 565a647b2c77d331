//! Accounts: handles, linked identities, auction lists, data export and push notifications.

#![allow(clippy::unwrap_used, clippy::expect_used)]

mod erased_names;
mod export;
mod guests;
mod handles;
mod identities;
mod login;
mod my_auctions;
mod name_policy;
mod names;
mod providers;
mod push;
mod refresh;
mod summary;
