//! Checks of the repository's layout, docs and links. They read the tree, and build no product code.

#![allow(clippy::unwrap_used, clippy::expect_used)]

mod crates;
mod docs;
mod egress;
mod layers;
mod tidy;
