//! The audit log: staff actions, changes of the cluster map, and reads of other users' personal data.
//!
//! From cluster version 6 its entries are records in the auction shards, so they are replicated and backed up. Below
//! that they go to the archive. See `docs/operations/security.md`.

mod copy;
mod entry;
mod log;
mod store;

pub(crate) use entry::AuditKind;
pub(crate) use log::{AuditLog, PendingEntry, PersonalData};

use crate::records::AuditRecord;
use commerce::registry::Registry;

pub(crate) fn register_kinds(registry: &mut Registry) {
    registry.kind::<AuditRecord>().kind::<store::ImportedBatch>();
}

/// How an entry names an order: its auction, and the number of a second-chance offer.
pub(crate) fn order_label(auction: &str, offer: u32) -> String {
    match offer {
        ..=1 => auction.into(),
        _ => format!("{auction}#{offer}"),
    }
}
