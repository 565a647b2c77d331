//! Orders: payment and delivery after a sale.

use super::{Api, ApiError, to_value};
use serde::{Deserialize, Serialize};

/// The order of a sold auction.
#[derive(Clone, PartialEq, Eq, Debug, Default, Deserialize)]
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
    pub due_ms: Option<u64>,
    /// Number of bidders left for second-chance offers. Sent to the seller only.
    pub next: Option<u64>,
}

/// An action on an order.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
#[serde(tag = "step", rename_all = "snake_case")]
pub enum OrderStep {
    /// The buyer pays. The amount is held until the seller has delivered.
    Pay {
        /// The payment provider's id of the payment method.
        method: String,
    },
    /// The buyer declines the purchase.
    Decline,
    /// The seller sets the payment deadline.
    Due {
        /// Hours until the deadline, from 1 to 720.
        hours: u32,
    },
    /// The seller offers the item to the next bidder, at that bidder's highest bid.
    Offer,
    /// The seller ends an offer that was not paid in time.
    End,
    /// The seller has delivered, and the payment is paid out.
    Settle,
    /// The seller cannot deliver, and the payment is returned.
    Release,
}

impl Api {
    /// Reads an auction's order. Available to its buyer and seller.
    ///
    /// # Errors
    /// See [`ApiError`].
    pub async fn order(&self, id: &str) -> Result<Order, ApiError> {
        self.get(&format!("/api/v1/auctions/{id}/order")).await
    }

    /// Advances an order, for example by paying or settling it.
    ///
    /// # Errors
    /// See [`ApiError`].
    pub async fn take_order(&self, id: &str, step: &OrderStep) -> Result<Order, ApiError> {
        let path = format!("/api/v1/auctions/{id}/order");
        self.post(&path, to_value(step)?, None).await
    }
}
