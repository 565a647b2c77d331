//! Scripted scenarios, which replace the random workload and faults.

pub(crate) mod amnesia;
pub(crate) mod bid_cost;
pub(crate) mod distance;
pub(crate) mod hot_auction;
pub(crate) mod idle_power_loss;
pub(crate) mod pre_bids;
mod script;
pub(crate) mod sparse_ticks;
pub(crate) mod store;
