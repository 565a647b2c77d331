//! The orders of cluster versions 4 and 5, and their migration.
//!
//! Those versions keep an order's payment state in the auction's shard (`marketplace::order`), and its checkout in a
//! [`Fulfillment`] record of the seller's partition. A shard's outbox marker freezes both. The migration then copies
//! them into an order, and leaves the old record without its personal data.
//!
//! ```text
//!   formats   the old records                     convert   old records -> order lines, without I/O
//!   privacy   their export, erasure and expiry    import    the transaction that migrates a show or a single sale
//!   scan      the jobs that find every sale after an upgrade or a restore
//! ```

mod convert;
mod formats;
pub(super) mod import;
pub mod ledgers;
pub mod privacy;
pub mod scan;

pub use formats::{AddressPointer, Fulfillment};

use commerce_core::registry::Registry;

pub(super) fn register(registry: &mut Registry) {
    registry.kind::<Fulfillment>().kind::<AddressPointer>();
    import::register(registry);
    privacy::register(registry);
    ledgers::register(registry);
    scan::register(registry);
}
