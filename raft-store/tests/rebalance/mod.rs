//! Replica moves and repairs between real hosts.

pub(crate) mod busy_shard;
mod joins;
pub(crate) mod moves;
