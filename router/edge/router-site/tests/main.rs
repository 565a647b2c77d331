//! The site's settings, and profiles, follows and reports.

#![allow(clippy::unwrap_used, clippy::expect_used)]

mod site;
mod social;
