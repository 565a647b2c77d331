//! The admin API and the audit log.

#![allow(clippy::unwrap_used, clippy::expect_used)]

mod admin;
mod audit;
