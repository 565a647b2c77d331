//! Black-box tests of the `rushroom` binary, mostly on a three-process cluster (`common`).
//!
//! All files form one test binary, so shared code is compiled and linked once. `cargo test -p node NAME::` runs one
//! module.

#![allow(clippy::unwrap_used, clippy::expect_used)]

mod admin;
mod auctions;
mod common;
mod docs;
mod media;
mod operations;
mod proxy;
mod recovery;
mod roles;
mod security;
mod shared_cluster;
