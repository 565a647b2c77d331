//! Benchmarks of bidding during leader failure and dependency outages.

pub(super) mod dependency_outage;
pub(super) mod failover;
