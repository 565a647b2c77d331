//! The edge serves the built web app.

#![allow(clippy::unwrap_used, clippy::expect_used)]

mod manifest;
