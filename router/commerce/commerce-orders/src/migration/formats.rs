//! The order records of release 0.2.0. Their field names are a stored format.

use auction::{AuctionId, Money};
use commerce_core::records::{Erasure, Export, RecordKind, Retention};
use marketplace::order::{Order, OrderStatus as Stage};
use order_model::{Address, LineState};
use serde::{Deserialize, Serialize};
use std::ops::Not;

/// The checkout and delivery of one offer, in the seller's partition.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Fulfillment {
    /// When the buyer last checked out.
    pub checkout_ms: Option<u64>,
    /// `None` before checkout and after erasure.
    pub address: Option<Address>,
    /// The buyer's display name, if the buyer is a guest.
    pub guest_name: String,
    /// The auctions that were checked out together, sorted. A lot that has since left has a different list.
    pub combined: Vec<String>,
    /// This lot's share of the shipping fee.
    pub shipping_fee: Money,
    /// Whether this lot carries the shipment's base fee.
    pub has_base_fee: bool,
    /// The payment provider may hold the total under this offer's idempotency key, so the total must not change.
    #[serde(skip_serializing_if = "Not::not")]
    pub is_fee_final: bool,
    /// When the buyer reported a direct payment.
    pub reported_ms: Option<u64>,
    /// The buyer's note on that payment.
    pub payment_note: String,
    /// When the seller or an operator confirmed the payment.
    pub paid_ms: Option<u64>,
    /// The carrier.
    pub carrier: String,
    /// The carrier's tracking number.
    pub tracking_number: String,
    /// When it was first marked as shipped.
    pub shipped_ms: Option<u64>,
    /// An order has taken over the personal data. Since format 2.
    #[serde(skip_serializing_if = "Not::not")]
    pub is_migrated: bool,
}

impl RecordKind for Fulfillment {
    const KIND: &'static str = "fulfillment";
    const FORMAT: u32 = 2;
    const EXPORT: Export = Export::Section("checkouts");
    const ERASURE: Erasure = Erasure::Custom("the buyer's address, note and tracking number");
    const RETENTION: Retention = Retention::Until("`orders.address_days` for personal data; the rest is permanent");

    fn format(&self) -> u32 {
        if self.is_migrated { 2 } else { 1 }
    }
}

impl Fulfillment {
    /// The name of an offer's record, which is also the idempotency key of its authorization.
    #[must_use]
    pub fn name(auction: &AuctionId, offer: u32) -> String {
        format!("{auction}.{offer}")
    }

    /// The record without the buyer's personal data.
    #[must_use]
    pub fn redacted(self) -> Fulfillment {
        Fulfillment {
            address: None,
            guest_name: String::new(),
            payment_note: String::new(),
            tracking_number: String::new(),
            ..self
        }
    }

    /// The status that this record and the shard's order imply.
    #[must_use]
    pub fn status(&self, order: &Order) -> LineState {
        match order.status {
            Stage::Lapsed => LineState::Canceled,
            Stage::Settled => LineState::Delivered,
            Stage::Paid if self.shipped_ms.is_some() => LineState::Shipped,
            Stage::Paid if self.paid_ms.is_some() || !order.hold.is_empty() => LineState::Paid,
            // Without a provider's hold, the `pay` step is only the buyer's claim.
            Stage::Paid => LineState::PaymentReported,
            Stage::AwaitingPayment if self.reported_ms.is_some() => LineState::PaymentReported,
            Stage::AwaitingPayment if self.checkout_ms.is_some() => LineState::AwaitingPayment,
            Stage::AwaitingPayment => LineState::AwaitingCheckout,
        }
    }
}

/// In a buyer's partition: points to the fulfillment record of the same name in the seller's partition.
#[derive(Clone, Serialize, Deserialize)]
pub struct AddressPointer {
    /// The seller's id.
    pub seller: String,
    /// Unix time of the latest checkout.
    #[serde(default)]
    pub checkout_ms: u64,
}

impl RecordKind for AddressPointer {
    const KIND: &'static str = "address_pointer";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("an index of the checkouts");
    const ERASURE: Erasure = Erasure::Custom("deleted once the personal data of its checkout is erased");
    const RETENTION: Retention = Retention::Until("`orders.address_days` after the checkout");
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
