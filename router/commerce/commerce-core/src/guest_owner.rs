//! The claim of a guest by an account, which orders and inboxes follow. `commerce_orders::guests` writes it.
//! It also decides who is a party to a matter, and so may not act in it as staff.

use crate::{
    context::Context,
    ports::Consistency,
    records::{Erasure, Export, Page, RecordKind, Retention},
};
use auction::Id;
use commerce_types::{
    error::{Error, Result},
    ids::{is_guest, is_registered},
};
use serde::{Deserialize, Serialize};

/// The name of a guest's [`GuestOwner`] record.
pub const OWNER_RECORD: &str = "owner";
/// Each claimed guest adds a read to the account's list of purchases.
pub const MAX_GUESTS: usize = 50;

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

/// In an account's partition, named after a guest that it claimed.
#[derive(Clone, Serialize, Deserialize)]
pub struct ClaimedGuest {}

impl RecordKind for ClaimedGuest {
    const KIND: &'static str = "claimed_guest";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Verbatim;
    const ERASURE: Erasure = Erasure::Delete;
    const RETENTION: Retention = Retention::UntilDeleted;
}

/// The ids whose orders belong to a user: an account and its claimed guests, or a guest that is still unclaimed.
#[erased::boxed]
pub async fn party_ids(cx: &Context, user: &Id) -> Result<Vec<Id>> {
    // Every order request waits for this read, and a claim only ever adds access for its owner.
    let records = cx.records.with_consistency(Consistency::Leader);
    if is_guest(user) && records.get::<GuestOwner>(user, OWNER_RECORD).await?.is_some() {
        return Ok(Vec::new());
    }
    let mut ids = vec![user.clone()];
    if is_registered(user) {
        // Concurrent claims can exceed the limit by a few.
        let guests = records.list::<ClaimedGuest>(user, Page::first(2 * MAX_GUESTS)).await?;
        ids.extend(guests.iter().filter_map(|guest| Id::parse(&guest.name)));
    }
    Ok(ids)
}

/// A user's own id, and those of the guests that they have claimed. Unlike [`party_ids`], it includes a claimed guest.
#[erased::boxed]
pub async fn own_ids(cx: &Context, user: &Id) -> Result<Vec<Id>> {
    if is_registered(user) {
        party_ids(cx, user).await
    } else {
        Ok(vec![user.clone()])
    }
}

/// The bidder, followed by every other id of the same person.
#[erased::boxed]
pub async fn same_person(cx: &Context, bidder: &Id) -> Result<Vec<Id>> {
    let mut owner = bidder.clone();
    if is_guest(bidder) {
        let Some(claim) = cx.records.get::<GuestOwner>(bidder, OWNER_RECORD).await? else {
            return Ok(vec![owner]);
        };
        owner = claim.value.account;
    }
    let others = party_ids(cx, &owner).await?.into_iter().filter(|id| id != bidder);
    Ok([bidder.clone()].into_iter().chain(others).collect())
}

/// Refuses a staff action on the order, rating, strikes, limit or balance of `parties` by one of those parties. An
/// account and the guests that it has claimed are one person. Call it inside the operation, not in a handler.
#[erased::boxed]
pub async fn check_not_a_party(cx: &Context, staff: &Id, parties: &[Id]) -> Result<()> {
    check_impartial(&same_person(cx, staff).await?, parties)
}

/// [`check_not_a_party`], for a caller that has already read the staff member's ids.
pub fn check_impartial(staff_ids: &[Id], parties: &[Id]) -> Result<()> {
    if parties.iter().any(|party| staff_ids.contains(party)) {
        return Err(Error::Forbidden(
            "you are a party to this, so another operator must do it".into(),
        ));
    }
    Ok(())
}
