//! The personal data that a user's orders hold, for the account's export.

use super::{
    OrdersState,
    lists::{ListScope, PAGE_MAX},
    render::last_payment,
};
use crate::address::ShippingAddress;
use crate::returns::{self, OrderWithdrawal};
use auction::Id;
use commerce::orders::{guests::party_ids, lists::ListedLine, old_data::checkouts_of};
use router_core::http::problem::Problem;
use serde::Serialize;
use std::collections::BTreeMap;
use utoipa::ToSchema;

/// What a buyer entered for one order.
#[derive(Serialize, ToSchema)]
pub struct CheckoutExport {
    auction: String,
    address: Option<ShippingAddress>,
    payment_note: String,
    carrier: String,
    tracking_number: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    withdrawal: Option<OrderWithdrawal>,
}

fn checkout(row: &ListedLine) -> Option<CheckoutExport> {
    let (parcel, payment) = (row.order.parcel_of(row.line)?, last_payment(&row.order, row.line));
    Some(CheckoutExport {
        auction: String::from(&row.order.lines[row.line].auction),
        address: parcel.address.clone().map(Into::into),
        payment_note: payment.map(|payment| payment.note.clone()).unwrap_or_default(),
        carrier: parcel.carrier.clone(),
        tracking_number: parcel.tracking_number.clone(),
        withdrawal: returns::withdrawal(&row.order, row.line),
    })
}

impl OrdersState {
    /// The checkouts of an account and then of its claimed guests, each sorted by auction and offer.
    #[erased::boxed]
    pub async fn checkouts(&self, account: &Id) -> Result<Vec<CheckoutExport>, Problem> {
        let (buyers, mut rows) = (party_ids(&self.commerce, account).await?, BTreeMap::new());
        for (position, buyer) in buyers.iter().enumerate() {
            for stored in checkouts_of(&self.commerce, buyer).await? {
                let row = CheckoutExport {
                    auction: stored.offer_name.split('.').next().unwrap_or_default().to_owned(),
                    address: stored.address.map(Into::into),
                    payment_note: stored.payment_note,
                    carrier: stored.carrier,
                    tracking_number: stored.tracking_number,
                    withdrawal: None,
                };
                rows.insert((Some(position), stored.offer_name), row);
            }
        }
        let (scope, mut cursor) = (ListScope::Purchases(account.clone()), None::<String>);
        loop {
            let (lines, next) = self.lines(&scope, cursor.as_deref(), PAGE_MAX).await?;
            for listed in &lines {
                let line = &listed.order.lines[listed.line];
                let position = buyers.iter().position(|buyer| *buyer == line.buyer);
                let key = (position, format!("{}.{}", line.auction, line.offer));
                rows.extend(checkout(listed).map(|row| (key, row)));
            }
            cursor = next;
            if cursor.is_none() {
                return Ok(rows.into_values().collect());
            }
        }
    }
}
