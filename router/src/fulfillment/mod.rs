//! The private side of an order: shipping address and fee, payment report and tracking.
//!
//! The shard's [`Order`] decides who buys and whether the money is held. A [`Fulfillment`] record adds the rest, and
//! [`Lot::status`] combines the two. The records are in the seller's partition, so one commit updates all the lots of a
//! shipment. They never reach an auction's events or the archive.

pub(crate) mod address;

use crate::{
    http::problem::Problem,
    record_store::{RecordKind, RecordStore},
    util::ids::base32,
};
use address::ShippingAddress;
use auction::{AuctionId, Money};
use marketplace::order::{Order, OrderStatus as Stage};
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use utoipa::ToSchema;

/// An order's progress.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum OrderStatus {
    AwaitingCheckout,
    AwaitingPayment,
    PaymentReported,
    Paid,
    Shipped,
    Delivered,
    Canceled,
}

/// The checkout and delivery of one offer. The field names are a stored format.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Fulfillment {
    pub(crate) checkout_ms: Option<u64>,
    /// `None` before checkout and after erasure.
    pub(crate) address: Option<ShippingAddress>,
    /// The buyer's display name, if the buyer is a guest.
    pub(crate) guest_name: String,
    /// The auctions that were checked out together, sorted. A lot that has since left has a different list.
    pub(crate) combined: Vec<String>,
    pub(crate) shipping_fee: Money,
    /// Whether this lot carries the shipment's base fee.
    pub(crate) has_base_fee: bool,
    /// The payment provider may hold the total under this offer's idempotency key, so the total must not change.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_fee_final: bool,
    pub(crate) reported_ms: Option<u64>,
    pub(crate) payment_note: String,
    /// When the seller or an operator confirmed the payment.
    pub(crate) paid_ms: Option<u64>,
    pub(crate) carrier: String,
    pub(crate) tracking_number: String,
    pub(crate) shipped_ms: Option<u64>,
}

impl Fulfillment {
    /// The record without the buyer's personal data.
    pub(crate) fn redacted(self) -> Fulfillment {
        Fulfillment {
            address: None,
            guest_name: String::new(),
            payment_note: String::new(),
            tracking_number: String::new(),
            ..self
        }
    }
}

impl RecordKind for Fulfillment {
    const KIND: &'static str = "fulfillment";
}

/// A sold auction's current offer.
#[derive(Clone, Debug)]
pub(crate) struct Lot {
    pub(crate) auction: AuctionId,
    pub(crate) title: String,
    pub(crate) order: Arc<Order>,
    pub(crate) fulfillment: Fulfillment,
    /// The version of the fulfillment record, or 0 if there is none.
    pub(crate) version: u64,
}

impl Lot {
    /// Reads the order's fulfillment record.
    pub(crate) async fn load(
        records: &RecordStore,
        auction: &AuctionId,
        title: &str,
        order: Arc<Order>,
    ) -> Result<Lot, Problem> {
        let mut lot = Lot {
            auction: auction.clone(),
            title: title.to_owned(),
            order,
            fulfillment: Fulfillment::default(),
            version: 0,
        };
        let name = lot.record_name();
        if let Some(stored) = records.get::<Fulfillment>(&lot.order.seller, &name).await? {
            (lot.fulfillment, lot.version) = (stored.value, stored.version);
        }
        Ok(lot)
    }

    /// Each offer has its own record, so a second-chance buyer never sees the previous buyer's address.
    pub(crate) fn record_name(&self) -> String {
        format!("{}.{}", self.auction, self.order.offer)
    }

    /// The order number that people quote, such as `7K3M-9QXA-2B`.
    pub(crate) fn number(&self) -> String {
        let digest = ring::digest::digest(&ring::digest::SHA256, self.record_name().as_bytes());
        let bits = digest.as_ref().iter().take(8);
        let bits = bits.fold(0, |bits, byte| (bits << 8) | u64::from(*byte));
        format!(
            "{}-{}-{}",
            base32(bits, 4),
            base32(bits >> 20, 4),
            base32(bits >> 40, 2)
        )
        .to_ascii_uppercase()
    }

    pub(crate) fn total(&self) -> Money {
        self.order.amount.saturating_add(self.fulfillment.shipping_fee)
    }

    pub(crate) fn status(&self) -> OrderStatus {
        let fulfillment = &self.fulfillment;
        match self.order.status {
            Stage::Lapsed => OrderStatus::Canceled,
            Stage::Settled => OrderStatus::Delivered,
            Stage::Paid if fulfillment.shipped_ms.is_some() => OrderStatus::Shipped,
            Stage::Paid if fulfillment.paid_ms.is_some() || !self.order.hold.is_empty() => OrderStatus::Paid,
            // Without a provider's hold, the `pay` step is only the buyer's claim.
            Stage::Paid => OrderStatus::PaymentReported,
            Stage::AwaitingPayment if fulfillment.reported_ms.is_some() => OrderStatus::PaymentReported,
            Stage::AwaitingPayment if fulfillment.checkout_ms.is_some() => OrderStatus::AwaitingPayment,
            Stage::AwaitingPayment => OrderStatus::AwaitingCheckout,
        }
    }

    /// When the payment was confirmed or authorized, if that is known.
    pub(crate) fn paid_ms(&self) -> Option<u64> {
        match self.status() {
            OrderStatus::Paid => self.fulfillment.paid_ms.or(Some(self.order.changed_ms)),
            OrderStatus::Shipped | OrderStatus::Delivered => self.fulfillment.paid_ms,
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_stored_format_is_stable() -> serde_json::Result<()> {
        let stored = concat!(
            r#"{"checkout_ms":1,"address":{"name":"a","phone":"b","country":"KR","postal_code":"c","line1":"d","#,
            r#""line2":"e","city":"f","region":"g","note":"h"},"guest_name":"i","combined":["j"],"shipping_fee":2,"#,
            r#""has_base_fee":true,"reported_ms":3,"payment_note":"k","paid_ms":4,"carrier":"l","#,
            r#""tracking_number":"m","shipped_ms":5}"#
        );
        let record: Fulfillment = serde_json::from_str(stored)?;
        assert_eq!(serde_json::to_string(&record)?, stored);
        Ok(())
    }
}
