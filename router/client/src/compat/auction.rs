//! The auction types of release 0.1.0.
//!
//! Callers may construct or destructure them field by field, so they cannot gain fields. [`AuctionDetails`] is the
//! server's own type and has all of them.
//!
//! [`AuctionDetails`]: crate::wire::AuctionDetails

use api::{Rush, SoftClose, StreamLocation};
use serde::{Deserialize, Serialize};

/// An auction's definition and current state.
#[derive(Clone, PartialEq, Eq, Debug, Default, Deserialize)]
#[serde(default)]
pub struct Auction {
    /// Auction id.
    pub id: String,
    /// Version of the definition.
    pub version: u32,
    /// The seller's user id.
    pub seller: String,
    /// Single-line title.
    pub title: String,
    /// Free-text description.
    pub description: String,
    /// ISO 4217 currency code.
    pub currency: String,
    /// Minimum first bid.
    pub start_price: u64,
    /// Bid increment table, as `[from price, increment]` rows.
    pub increments: Vec<[u64; 2]>,
    /// Initial length of the countdown.
    pub duration_ms: u64,
    /// The rush rule, if enabled.
    pub rush: Option<Rush>,
    /// The soft close rule, if enabled.
    pub soft_close: Option<SoftClose>,
    /// Whether guests may bid.
    pub guests: bool,
    /// Whether the countdown pauses while the live stream is down.
    pub pause_without_stream: bool,
    /// `draft`, `scheduled`, `live`, `paused` or `closed`.
    pub phase: String,
    /// `sold`, `unsold` or `cancelled`.
    pub outcome: Option<String>,
    /// Sequence number of the latest event, which is the auction's version.
    pub seq: u64,
    /// Visible price.
    pub price: u64,
    /// Minimum next bid.
    pub least: u64,
    /// The leading bidder.
    pub leader: Option<String>,
    /// Number of accepted bids.
    pub bids: u64,
    /// Whether the reserve is met.
    pub reserve_met: Option<bool>,
    /// The deadline in shard time.
    pub ends_at: Option<u64>,
    /// Time left while paused.
    pub left_ms: Option<u64>,
    /// Scheduled start in Unix milliseconds.
    pub start_at_ms: Option<u64>,
    /// Shard time of the latest event.
    pub ct: u64,
    /// Hash of the latest event.
    pub h: String,
    /// The seller's stream.
    pub stream: Option<StreamLocation>,
    /// The shard that stores the auction.
    pub shard: u32,
    /// Shard time when the edge responded.
    pub now: Option<u64>,
}

impl Auction {
    /// Whether the auction has closed.
    #[must_use]
    pub fn is_closed(&self) -> bool {
        self.phase == "closed"
    }
}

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
