//! Black-box tests of the `rushroom` binary, mostly on a three-process cluster (`common`). `tidy` holds the
//! repository's structural checks.
//!
//! All files form one test binary, so shared code is compiled and linked once. `cargo test -p node NAME::` runs one
//! file.

#![allow(clippy::unwrap_used, clippy::expect_used)]

mod admin;
mod admin_http;
mod alone;
mod archive;
mod authority;
mod backup;
mod bad_input;
mod busy_shard;
mod cluster_backup;
mod common;
mod commons;
mod disk;
mod docs;
mod drain;
mod five_nodes;
mod goods;
mod lost_disk;
mod ops;
mod orders;
mod orphans;
mod readiness;
mod recordings;
mod recover;
mod refusals;
mod restart;
mod secrets;
mod services;
mod settings;
mod signin;
mod tidy;
mod tls;
mod trace;
mod verify;
mod wal;
