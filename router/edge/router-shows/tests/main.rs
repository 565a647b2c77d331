//! Shows, search and the public pages.

#![allow(clippy::unwrap_used, clippy::expect_used)]

mod announcements;
mod discovery;
mod public_pages;
mod search;
mod show_growth;
mod shows;
