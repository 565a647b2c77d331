//! Integration tests of the SFU: several nodes in one process, with real sockets and WebRTC peers.
//!
//! All files form one binary, so that `support` is compiled and linked once. `cargo test -p sfu NAME::` runs one file.

#![allow(clippy::unwrap_used, clippy::expect_used)]

mod capture;
mod cascade;
mod doors;
mod hop;
mod insider;
mod layers;
mod one_node;
mod peers;
mod record;
mod relay;
mod rubbish;
mod support;
mod weather;
