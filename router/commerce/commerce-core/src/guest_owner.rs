//! The claim of a guest by an account, which orders and inboxes follow. `commerce_orders::guests` writes it.

use crate::records::{Erasure, Export, RecordKind, Retention};
use auction::Id;
use serde::{Deserialize, Serialize};

/// The name of a guest's [`GuestOwner`] record.
pub const OWNER_RECORD: &str = "owner";

/// In a guest's partition: the account that claimed it.
#[derive(Serialize, Deserialize)]
pub struct GuestOwner {
    /// The account that has claimed the guest.
    pub account: Id,
}

impl RecordKind for GuestOwner {
    const KIND: &'static str = "guest_owner";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("the account's claimed guests say the same");
    const ERASURE: Erasure = Erasure::Keep("it keeps the guest's token locked out, and holds only an id");
    const RETENTION: Retention = Retention::Permanent;
}
