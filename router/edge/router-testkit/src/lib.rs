//! A real edge on a real socket, with the real auction rules behind fake ports. The integration tests of each
//! `router-*` crate run against it.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::new_without_default,
    missing_docs,
    reason = "test support"
)]

pub mod fake;
pub mod harness;
pub mod killable;
pub mod schemas;
#[path = "../../../../.ci/services/service.rs"]
pub mod service;
pub mod shop;
pub mod shows;
pub mod site;
pub mod staff;
pub mod wait;
mod web_app;
