//! Orders: payment and delivery after a sale.

use serde::{Deserialize, Deserializer, Serialize};

/// The order of a sold auction.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(default)]
pub struct Order {
    /// Auction id.
    pub auction: String,
    /// The seller's user id.
    pub seller: String,
    /// The buyer to whom the item is, or was last, offered.
    pub to: String,
    /// Price in minor units.
    pub amount: u64,
    /// ISO 4217 currency code.
    pub currency: String,
    /// `open` (awaiting payment), `held` (paid, awaiting delivery), `settled` or `free` (no buyer).
    pub stage: String,
    /// Offer number: 1 for the winner, then one more for each second-chance offer.
    pub offer: u32,
    /// Payment deadline in Unix milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub due_ms: Option<u64>,
    /// Number of bidders left for second-chance offers. Hidden from the buyer.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next: Option<u64>,
}

/// An action on an order.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(tag = "step", rename_all = "snake_case", deny_unknown_fields)]
pub enum OrderAction {
    /// The buyer pays. The amount is held until the seller has delivered.
    Pay {
        /// The payment provider's id of the payment method.
        #[serde(default)]
        method: String,
    },
    /// The buyer declines the purchase.
    #[serde(deserialize_with = "no_fields")]
    Decline,
    /// The seller sets the payment deadline.
    Due {
        /// Hours until the deadline, from 1 to 720.
        #[cfg_attr(feature = "openapi", schema(minimum = 1, maximum = 720))]
        hours: u32,
    },
    /// The seller offers the item to the next bidder, at the price that this bidder would have paid without the earlier
    /// buyers.
    #[serde(deserialize_with = "no_fields")]
    Offer,
    /// The seller ends an offer that was not paid in time.
    #[serde(deserialize_with = "no_fields")]
    End,
    /// The seller has delivered, and the payment is paid out.
    #[serde(deserialize_with = "no_fields")]
    Settle,
    /// The seller cannot deliver, and the payment is returned.
    #[serde(deserialize_with = "no_fields")]
    Release,
}

/// Rejects any field. serde does not apply `deny_unknown_fields` to the unit variants of an internally tagged enum.
fn no_fields<'de, D: Deserializer<'de>>(deserializer: D) -> Result<(), D::Error> {
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields)]
    struct NoFields {}
    NoFields::deserialize(deserializer).map(|_| ())
}
