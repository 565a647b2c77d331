//! The summary of an order.

use serde::{Deserialize, Serialize};

/// The summary of a sold auction's order. `/api/v1/orders/{id}` has the whole order.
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
    /// The order's state, such as `awaiting_payment` or `paid`.
    #[cfg_attr(feature = "openapi", schema(schema_with = state_schema))]
    pub state: String,
    /// Offer number: 1 for the winner, then one more for each second-chance offer.
    pub offer: u32,
    /// Payment deadline in Unix milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub due_ms: Option<u64>,
    /// Number of bidders left for second-chance offers. Hidden from the buyer.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next: Option<u64>,
}

/// The server defines the enum of states. This crate holds a state as a string, so that a client can read a new one.
#[cfg(feature = "openapi")]
pub(crate) fn state_schema() -> utoipa::openapi::Ref {
    utoipa::openapi::Ref::from_schema_name("OrderState")
}
