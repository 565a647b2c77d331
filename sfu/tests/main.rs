//! Integration tests of the SFU: several nodes in one process, with real sockets and WebRTC peers.
//!
//! All files form one binary, so that `support` is compiled and linked once. `cargo test -p sfu NAME::` runs one file.

#![allow(clippy::unwrap_used, clippy::expect_used)]

mod ice;
mod impaired_network;
mod interop;
mod lip_sync;
mod malformed;
mod misbehaving_viewer;
mod one_node;
mod record;
mod relay;
mod relay_failover;
mod simulcast;
mod support;
mod trunk_loss;
mod uplink;
