//! Benchmarks of the memory, disk and CPU that shards use for state without traffic.

pub(super) mod closed_auctions;
pub(super) mod idle;
pub(super) mod memory;
