//! Tests of the public API, mostly on an in-memory disk that injects faults.
#![allow(clippy::unwrap_used)]

mod costs;
mod erasure;
mod faults;
mod fixture;
mod format;
mod imports;
mod lifecycle;
mod model;
