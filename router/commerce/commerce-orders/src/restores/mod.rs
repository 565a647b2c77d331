//! The jobs that make orders agree with their auctions after a restore. The scan also finds an upgrade's old sales.
//!
//! ```text
//!   scan      hands over every sale
//!   cut       replaces the scan after a restore of all shards to one moment
//!   outages   keeps an unavailable shard from counting as a failure of such a job
//! ```

pub mod cut;
pub(crate) mod outages;
pub mod scan;

use auction::Id;
use commerce_core::{context::Context, registry::Registry};
use marketplace::outbox::shard_partition;

pub(super) fn register(registry: &mut Registry) {
    cut::register(registry);
    scan::register(registry);
}

/// Each shard's own partition. Empty while the node has no cluster map.
#[must_use]
pub fn shard_partitions(cx: &Context) -> Vec<Id> {
    let shards = 1..=cx.ports.cluster.shard_count();
    shards.filter_map(shard_partition).collect()
}
