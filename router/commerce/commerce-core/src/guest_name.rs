//! The name that a guest has chosen. It is a record, because an id stays in auctions' histories and cannot be erased.

use crate::records::{Erasure, Export, RecordKind, RecordStore, Retention};
use auction::Id;
use commerce_types::error::Result;
use serde::{Deserialize, Serialize};

/// In a guest's partition, from cluster version 9. The id of an earlier guest contains the name instead.
#[derive(Serialize, Deserialize)]
pub struct GuestName {
    /// The display name.
    pub name: String,
}

impl RecordKind for GuestName {
    const KIND: &'static str = "guest_name";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("it is public under the claimed guest's id");
    const ERASURE: Erasure = Erasure::Delete;
    const RETENTION: Retention = Retention::UntilDeleted;
}

/// A guest's stored name.
#[erased::boxed]
pub async fn read(records: &RecordStore, guest: &Id) -> Result<Option<String>> {
    let stored = records.get::<GuestName>(guest, "").await?;
    Ok(stored.map(|stored| stored.value.name))
}

/// Stores a guest's name, unless it has one.
#[erased::boxed]
pub async fn store(records: &RecordStore, guest: &Id, name: &str) -> Result<()> {
    let record = GuestName { name: name.into() };
    records.put_if(guest, "", &record, 0).await.map(drop)
}
