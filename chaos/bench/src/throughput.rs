//! Benchmarks of the throughput of bids and sales.

pub(super) mod baselines;
mod bid_floor;
pub(super) mod bids;
pub(super) mod sales;
