//! Benchmarks of the throughput of bids and sales, from the state machine and the WAL up to a whole cluster.

pub(super) mod auction_count;
pub(super) mod baselines;
mod bid_floor;
pub(super) mod bids;
pub(super) mod hot_auction;
pub(super) mod sales;
pub(super) mod state_machine;
pub(super) mod wal;
