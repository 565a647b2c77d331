//! The orders of cluster versions 4 and 5, and their migration.
//!
//! Those versions keep an order's payment state in the auction's shard (`marketplace::order`), and its checkout in a
//! [`Fulfillment`] record of the seller's partition. A shard's outbox marker freezes both. `import` then copies
//! them into an order, and leaves the old record without its personal data.
//!
//! ```text
//!   privacy   the export, erasure and expiry of the old records
//!   scan      the jobs that find every sale after an upgrade or a restore
//!   cut       the job that replaces them after a restore of all shards to one moment
//! ```

pub mod cut;
pub mod ledgers;
pub mod privacy;
pub mod scan;

pub use crate::import::formats::{AddressPointer, Fulfillment};

use commerce_core::registry::Registry;

pub(super) fn register(registry: &mut Registry) {
    registry.kind::<Fulfillment>().kind::<AddressPointer>();
    privacy::register(registry);
    ledgers::register(registry);
    cut::register(registry);
    scan::register(registry);
}
