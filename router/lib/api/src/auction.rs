//! An auction and the parts of its terms.

use serde::{Deserialize, Serialize};

/// An auction's definition and current state.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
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
    pub increments: Vec<(u64, u64)>,
    /// Initial length of the countdown.
    pub duration_ms: u64,
    /// The rush rule, if enabled.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rush: Option<Rush>,
    /// The soft close rule, if enabled.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub soft_close: Option<SoftClose>,
    /// Whether guests may bid.
    pub guests: bool,
    /// Who may bid. If absent, only `guests` decides, and neither limits nor strikes apply.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bidder_level: Option<BidderLevel>,
    /// The highest amount that a new bidder may bid without the seller's approval.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub new_bidder_limit: Option<u64>,
    /// Whether the countdown pauses while the live stream is down.
    pub pause_without_stream: bool,
    /// A bid of at least this amount wins immediately, at this price.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub buy_now: Option<u64>,
    /// Whether bidders need the seller's approval.
    pub approval: bool,
    /// The earlier auction that this one relists.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub relist_of: Option<String>,
    /// The show of which this is a lot. Only a linearizable `GET` of the auction reports it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub show: Option<String>,
    /// Version of the auction rules that apply.
    pub rules: u32,
    /// `draft`, `scheduled`, `live`, `paused` or `closed`.
    pub phase: String,
    /// `sold`, `unsold` or `cancelled`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub outcome: Option<String>,
    /// The reason given for the cancellation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cancel_reason: Option<String>,
    /// Sequence number of the latest event, which is the auction's version.
    pub seq: u64,
    /// Visible price.
    pub price: u64,
    /// Minimum next bid.
    pub min_next_bid: u64,
    /// The leading bidder.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub leader: Option<String>,
    /// Number of accepted bids.
    pub bids: u64,
    /// Whether the reserve is met.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reserve_met: Option<bool>,
    /// The reserve price, revealed after the close.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reserve: Option<Reserve>,
    /// The deadline in shard time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ends_at: Option<u64>,
    /// Time left while paused.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub left_ms: Option<u64>,
    /// Scheduled start in Unix milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub start_at_ms: Option<u64>,
    /// Paused by an operator. Only an operator can resume it.
    pub frozen: bool,
    /// Shard time of the latest event.
    pub ct: u64,
    /// Hash of the latest event.
    pub h: String,
    /// The seller's stream.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stream: Option<StreamLocation>,
    /// The shard that stores the auction.
    pub shard: u32,
    /// Shard time when the edge responded.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub now: Option<u64>,
}

impl Auction {
    /// Whether the auction has closed.
    #[must_use]
    pub fn is_closed(&self) -> bool {
        self.phase == "closed"
    }
}

/// Who may bid, weakest first. Each level includes the requirements of those before it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum BidderLevel {
    /// Guests too.
    Anyone,
    /// Signed-in users.
    Account,
    /// Accounts with a saved shipping address.
    Address,
    /// Accounts with a saved address and a saved card.
    Card,
}

impl std::fmt::Display for BidderLevel {
    /// Writes the level's name in JSON and in the configuration.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.serialize(f)
    }
}

/// The rush rule: a raise cuts the time left.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Rush {
    /// Largest cut by one bid, in ppm of the time left.
    #[cfg_attr(feature = "openapi", schema(maximum = 900_000))]
    pub cut_ppm_max: u64,
    /// Cut for a raise of 100%, in ppm of the time left.
    #[cfg_attr(feature = "openapi", schema(maximum = 1_000_000_000))]
    pub cut_per_raise_ppm: u64,
    /// A cut never leaves less time than this.
    #[cfg_attr(feature = "openapi", schema(minimum = 3_000, maximum = 86_400_000))]
    pub floor_ms: u64,
}

/// The soft close rule: a late bid extends the auction.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct SoftClose {
    /// A bid that leaves less than this much time extends the auction.
    #[cfg_attr(feature = "openapi", schema(minimum = 1_000, maximum = 3_600_000))]
    pub window_ms: u64,
    /// Time left after an extension. At least `window_ms`.
    #[cfg_attr(feature = "openapi", schema(minimum = 1_000, maximum = 3_600_000))]
    pub reset_to_ms: u64,
    /// Maximum number of extensions.
    #[cfg_attr(feature = "openapi", schema(minimum = 1, maximum = 10_000))]
    pub extensions_max: u32,
}

/// A revealed reserve price.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Reserve {
    /// The reserve price.
    pub amount: u64,
    /// 64 hex digits. Salt and amount reproduce the commitment (`seal`) in the `open` event.
    pub salt: String,
}

/// Where a seller's live stream is published.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct StreamLocation {
    /// The origin node.
    pub node: u64,
    /// Stream id.
    pub id: String,
}
