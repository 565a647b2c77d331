//! The `data` of each webhook. It has user ids, but no address, name or note.

use serde::{Deserialize, Serialize};

/// Every type of webhook whose data is an [`OrderEventData`], and when it is sent.
#[rustfmt::skip]
pub const ORDER_EVENT_TYPES: &[(&str, &str)] = &[
    ("order.canceled", "A sale ended, paid or not."),
    ("order.chargeback_closed", "The buyer's bank decided a chargeback."),
    ("order.chargeback_opened", "The buyer's bank opened a chargeback."),
    ("order.checked_out", "The buyer checked out."),
    ("order.created", "A lot was won or offered."),
    ("order.delivered", "The lot was delivered."),
    ("order.dispute_resolved", "A dispute ended."),
    ("order.disputed", "A dispute was opened."),
    ("order.paid", "The lot was paid."),
    ("order.paid_out", "The seller was paid."),
    ("order.partly_refunded", "Part of the lot's total was refunded."),
    ("order.payment_declined", "The payment provider declined a payment."),
    ("order.payment_rejected", "The report of a direct payment was rejected."),
    ("order.payment_reported", "The buyer reported a direct payment."),
    ("order.refunded", "The money was returned to the buyer."),
    ("order.return_closed", "A return ended, and the sale stands."),
    ("order.return_contested", "A dispute will decide a return."),
    ("order.return_received", "A return arrived, or its transit time passed."),
    ("order.return_shipped", "The buyer sent the lot back, or corrected its tracking."),
    ("order.shipped", "The lot was shipped."),
    ("order.updated", "The address, deadline or tracking changed, or a new checkout is needed."),
    ("order.withdrawn", "The buyer withdrew from the sale of a paid lot."),
];

/// The data of an `auction.started` webhook.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct AuctionStartedData {
    /// The auction's id.
    pub auction: String,
    /// The auction's title.
    pub title: String,
    /// The seller's id.
    pub seller: String,
    /// The ISO 4217 currency code.
    pub currency: String,
}

/// The data of an `auction.closed` webhook.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct AuctionClosedData {
    /// The auction's id.
    pub auction: String,
    /// The auction's title.
    pub title: String,
    /// The seller's id.
    pub seller: String,
    /// The ISO 4217 currency code.
    pub currency: String,
    /// How the auction ended.
    pub outcome: String,
    /// The winner's id, if it sold.
    #[cfg_attr(feature = "openapi", schema(required = true))]
    pub winner: Option<String>,
    /// The final price in minor units, if it sold.
    #[cfg_attr(feature = "openapi", schema(required = true))]
    pub price: Option<u64>,
}

/// The data of an order's webhook: one lot, after the event. Amounts are in minor units.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct OrderEventData {
    /// The auction's id.
    pub auction: String,
    /// The order number that people quote.
    pub number: String,
    /// 1 for the winner, and one more for each second-chance offer.
    pub offer: u32,
    /// The order's state. Absent from events that release 0.2.0 queued.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(schema_with = crate::order::state_schema))]
    pub state: Option<String>,
    /// The seller's id.
    pub seller: String,
    /// The buyer's id.
    pub buyer: String,
    /// The ISO 4217 currency code.
    pub currency: String,
    /// The lot's price.
    pub amount: u64,
    /// The lot's share of the shipping fee.
    pub shipping_fee: u64,
    /// The price and the shipping fee.
    pub total: u64,
    /// The refunded part of the total. Absent from events that release 0.2.0 queued.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub refunded: Option<u64>,
    /// The amount to pay, including the lots that are paid together with this one. Absent until their tax is known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub amount_due: Option<u64>,
    /// The auctions that share the lot's parcel, sorted. Empty before checkout.
    pub combined: Vec<String>,
    /// Orders the events of one `auction` and `offer`. It needs up to 53 bits. Absent from events that release 0.2.0 queued.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sequence: Option<u64>,
    /// Who received the payment, and so owes its payout or refund: `seller` (paid directly), `provider` (Rushroom pays
    /// out and refunds) or `operator` (recorded with `mark-paid`). Absent until it is paid.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub held_by: Option<String>,
}

/// Every type of webhook whose data is a [`PayoutEventData`], and when it is sent.
#[rustfmt::skip]
pub const PAYOUT_EVENT_TYPES: &[(&str, &str)] = &[
    ("payout.accepted", "The provider accepted a payout of a seller's balance, and will finish it later."),
    ("payout.failed", "A payout failed, and its money returned to the seller's balance."),
    ("payout.paid", "A payout of a seller's balance was made."),
    ("payout.reversed", "A payout was reversed at the provider, in whole or in part."),
];

/// The data of a payout's webhook: one batch, after the event. Amounts are in minor units.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct PayoutEventData {
    /// The payout's id.
    pub id: String,
    /// The seller's id.
    pub seller: String,
    /// The ISO 4217 currency code.
    pub currency: String,
    /// The amount, before reversals.
    pub amount: u64,
    /// The part of it that has been reversed.
    pub reversed: u64,
    /// `accepted`, `paid`, `failed` or `by_hand`.
    pub status: String,
    /// Orders the events of one payout. It needs up to 53 bits.
    pub sequence: u64,
}
