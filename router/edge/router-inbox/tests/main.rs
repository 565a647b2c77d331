//! The activity inbox, the staff's badges, and e-mail through real SMTP servers.

#![allow(clippy::unwrap_used, clippy::expect_used)]

mod activity;
mod mail;
mod postfix;
mod postfix_site;
mod receipts;
mod results;
mod smtp_server;
