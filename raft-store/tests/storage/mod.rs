//! Compaction, snapshots, the cold store, erasure and startup from damaged files on real hosts.

pub(crate) mod bad_sector;
pub(crate) mod block_transfer;
pub(crate) mod cold;
mod damage;
pub(crate) mod frames;
mod lost_log;
pub(crate) mod memory;
pub(crate) mod prefetch;
pub(crate) mod records;
pub(crate) mod rollback;
pub(crate) mod snapshots;
pub(crate) mod stale_log;
mod stalling_proxy;
