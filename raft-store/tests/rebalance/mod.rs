//! Replica moves and repairs between real hosts.

mod broken_links;
pub(crate) mod busy_shard;
mod joins;
pub(crate) mod moves;
