//! A node's metrics. Like every crate's, they are declared in `metrics.rs`.

#![allow(missing_docs, reason = "items are public only for the other crates of the node")]

mod metrics;

pub use self::metrics::*;
