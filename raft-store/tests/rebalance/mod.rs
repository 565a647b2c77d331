//! Replica moves and repairs between real hosts.

pub(crate) mod busy_shard;
pub(crate) mod moves;
