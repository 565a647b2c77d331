//! Finds the personal data that a user's orders hold, for the account's export and erasure.

use super::{
    guests::{ClaimedGuest, party_ids},
    settings::SellerSettings,
};
use crate::{
    fulfillment::{Fulfillment, Lot, address::ShippingAddress},
    http::problem::Problem,
    record_store::{Page, RecordKind, RecordStore, Stored, Write},
};
use auction::Id;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

const PAGE_SIZE: usize = 500;

/// In a buyer's partition: points to the fulfillment record of the same name in the seller's partition.
#[derive(Serialize, Deserialize)]
pub(super) struct AddressPointer {
    pub(super) seller: String,
    /// Unix time of the latest checkout.
    #[serde(default)]
    pub(super) checkout_ms: u64,
}

impl RecordKind for AddressPointer {
    const KIND: &'static str = "address_pointer";
}

/// Indexes a lot under its buyer. Must succeed before an address is stored, so that erasure finds every address.
pub(super) async fn index_address(records: &RecordStore, lot: &Lot, checkout_ms: u64) -> Result<(), Problem> {
    let seller = String::from(&lot.order.seller);
    let name = lot.record_name();
    records
        .put(&lot.order.buyer, &name, &AddressPointer { seller, checkout_ms })
        .await
}

/// The fulfillment records of a buyer's checkouts.
async fn checkouts_of(records: &RecordStore, buyer: &Id) -> Result<Vec<Stored<Fulfillment>>, Problem> {
    let (mut found, mut after) = (Vec::new(), None::<String>);
    loop {
        let page = Page {
            after: after.as_deref(),
            ..Page::first(PAGE_SIZE)
        };
        let pointers = records.list::<AddressPointer>(buyer, page).await?;
        for pointer in &pointers {
            if let Some(seller) = Id::parse(&pointer.value.seller) {
                found.extend(records.get::<Fulfillment>(&seller, &pointer.name).await?);
            }
        }
        if pointers.len() < PAGE_SIZE {
            return Ok(found);
        }
        after = pointers.last().map(|pointer| pointer.name.clone());
    }
}

/// What a buyer entered for one order.
#[derive(Serialize, ToSchema)]
pub(crate) struct CheckoutExport {
    auction: String,
    address: Option<ShippingAddress>,
    payment_note: String,
    carrier: String,
    tracking_number: String,
}

/// The checkouts of an account and of its claimed guests.
pub(crate) async fn export(records: &RecordStore, account: &Id) -> Result<Vec<CheckoutExport>, Problem> {
    let mut rows = Vec::new();
    for buyer in party_ids(records, account).await? {
        for Stored { name, value, .. } in checkouts_of(records, &buyer).await? {
            rows.push(CheckoutExport {
                auction: name.split('.').next().unwrap_or_default().to_owned(),
                address: value.address,
                payment_note: value.payment_note,
                carrier: value.carrier,
                tracking_number: value.tracking_number,
            });
        }
    }
    Ok(rows)
}

/// Erases the addresses, notes, tracking numbers and seller settings of an account and of its claimed guests. Each
/// pointer is deleted after its target, so an interrupted erasure continues where it stopped.
pub(crate) async fn erase(records: &RecordStore, account: &Id) -> Result<(), Problem> {
    let redact = |stored: Option<Fulfillment>| Ok(stored.unwrap_or_default().redacted());
    for id in party_ids(records, account).await? {
        loop {
            let pointers = records.list::<AddressPointer>(&id, Page::first(16)).await?;
            if pointers.is_empty() {
                break;
            }
            let mut deletes = Vec::new();
            for pointer in &pointers {
                if let Some(seller) = Id::parse(&pointer.value.seller) {
                    records.update(&seller, &pointer.name, redact).await?;
                }
                deletes.push(Write::delete::<AddressPointer>(&pointer.name));
            }
            records.commit(&id, deletes).await?;
        }
        records.clear::<SellerSettings>(&id).await?;
    }
    records.clear::<ClaimedGuest>(account).await
}
