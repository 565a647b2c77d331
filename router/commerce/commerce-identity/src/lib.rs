//! Sellers' legal identities. All of a seller's records are in their partition, so a lot's terms and the revision that
//! they name are frozen, and restored, together.
//!
//! ```text
//!   changes    submissions and the staff's decisions    retention   what an erasure keeps, and its deletion
//!   selling    the deadline, and a lot's terms          queue       the staff's list of pending identities
//!   reads      what buyers and the operator see         status      the rules (pure)
//!   volume     a seller's recent sales (pure)           validate    required fields and formats (pure)
//!   counting   keeps that volume, and adds earlier sales to it
//!   numbers    the schemes of registration numbers (pure)
//!   invoices   the operator's commission invoices, which name both parties
//! ```

pub mod changes;
pub mod counting;
pub mod invoices;
mod numbers;
pub mod queue;
mod reads;
pub mod retention;
pub mod selling;
pub mod status;
#[cfg(test)]
mod tests;
pub mod validate;
mod volume;

pub use commerce_types::identity::*;
pub use numbers::is_iban;
pub use reads::{at_sale, on_lot, payee, revision_of, rules, status_of, trader_address};

use commerce_core::registry::Registry;

/// Registers this feature's record kinds, operations and jobs.
pub fn register(registry: &mut Registry) {
    registry.kind::<SellerIdentity>().kind::<status::IdentityStatus>();
    registry.kind::<volume::SalesVolume>();
    changes::register(registry);
    invoices::register(registry);
    queue::register(registry);
    retention::register(registry);
    selling::register(registry);
}
