//! The audit log: staff actions, changes of the cluster map, and reads of other users' personal data.
//!
//! Its entries are records in the auction shards, so they are replicated and backed up.
//! See `docs/operations/security.md`.

#![allow(missing_docs, reason = "items are public only for the other crates of the edge")]

mod copy;
mod entry;
mod log;
mod store;

pub use entry::{AuditKind, AuditRecord};
pub use log::{AuditLog, AuditedAction, PersonalData};

use commerce_core::registry::Registry;
use router_core::audit_text::Sentence;

pub fn register_kinds(registry: &mut Registry) {
    registry.kind::<AuditRecord>().kind::<store::ImportedBatch>();
}

/// Marks the entry of a retry, so that a reader does not count its amount twice.
pub fn note_repeat(what: Sentence, is_repeat: bool) -> Sentence {
    if is_repeat { what.with("effect", "repeat") } else { what }
}

/// How an entry names an order: its auction, and the number of a second-chance offer.
pub fn order_label(auction: &str, offer: u32) -> String {
    match offer {
        ..=1 => auction.into(),
        _ => format!("{auction}#{offer}"),
    }
}
