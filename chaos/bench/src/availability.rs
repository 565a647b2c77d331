//! Benchmarks of bidding during leader failure, planned maintenance and dependency outages.

pub(super) mod dependency_outage;
pub(super) mod failover;
pub(super) mod maintenance;
