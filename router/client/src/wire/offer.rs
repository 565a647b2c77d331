//! The request body that creates or edits an auction.

use super::{Rush, SoftClose};
use serde::{Deserialize, Serialize};

/// An auction's definition, as submitted by its seller.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct NewAuction {
    /// Auction id. The edge generates one if it is absent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
    /// Single-line title.
    pub title: String,
    /// Free-text description.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
    /// ISO 4217 currency code.
    pub currency: String,
    /// Minimum first bid.
    pub start_price: u64,
    /// Bid increment table, as `[from price, increment]` rows.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub increments: Option<Vec<[u64; 2]>>,
    /// Reserve price, hidden until it is met.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reserve: Option<u64>,
    /// Initial length of the countdown.
    pub duration_ms: u64,
    /// The rush rule, if enabled.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rush: Option<Rush>,
    /// The soft close rule, if enabled.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub soft_close: Option<SoftClose>,
    /// Whether guests may bid.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub guests: Option<bool>,
    /// Whether the countdown pauses while the live stream is down.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pause_without_stream: Option<bool>,
    /// Buy-now price: a bid of this amount wins immediately.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub buy_now: Option<u64>,
    /// Whether bidders need the seller's approval.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub approval: Option<bool>,
}
