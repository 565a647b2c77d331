//! The results of auction commands: events for all viewers, and a verdict for the sender.
//!
//! `S` is the type of the fields with a fixed set of values. The server uses `&'static str`, so that they need no
//! allocation per bid.

use serde::{Deserialize, Serialize};

/// One hash-chained change to an auction.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema), schema(bound = ""))]
pub struct Event<S = String> {
    /// Sequence number, which is the auction's version after the event.
    #[serde(default)]
    pub seq: u64,
    /// The event type: `open`, `bid`, `raise`, `pause`, `resume`, `extend`, `held` (clock stall), `close`, `stream`
    /// or `remove` (the previous leader's bids were removed).
    #[serde(default)]
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub ty: S,
    /// Shard time of the event.
    #[serde(default)]
    pub ct: u64,
    /// The deadline after the event.
    #[serde(default)]
    pub ends_at: u64,
    /// The user whose command caused it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub actor: Option<String>,
    /// That command's idempotency key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
    /// Visible price after the event.
    #[serde(default)]
    pub price: u64,
    /// Leading bidder after the event.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub leader: Option<String>,
    /// The event's hash.
    #[serde(default)]
    pub h: String,
    /// The digest of the event's details that its hash covers. Bids have none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub digest: Option<String>,
    /// In an `open`, the seller.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub seller: Option<String>,
    /// The commitment to the hidden reserve (in an `open`) or to a maximum bid.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub seal: Option<String>,
    /// A bid's amount.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub amount: Option<u64>,
    /// Time that a bid cut.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cut_ms: Option<u64>,
    /// Time that a bid added.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub extended_ms: Option<u64>,
    /// In a `pause`, the time left.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub left_ms: Option<u64>,
    /// When a pause ends automatically.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub until: Option<u64>,
    /// Length in ms of the pause before a `resume`, an extension or a clock stall, or the time that a `remove` added.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dms: Option<u64>,
    /// In a `close`, the outcome.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<String>))]
    pub outcome: Option<S>,
    /// In a `stream`, the origin node.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node: Option<u64>,
    /// In a `stream`, the stream id.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stream: Option<String>,
}

/// The final response to a command.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema), schema(bound = ""))]
pub struct Verdict<S = String> {
    /// Whether the command was accepted.
    #[serde(default)]
    pub ok: bool,
    /// The error code, if it was rejected.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<String>))]
    pub code: Option<S>,
    /// The auction version that the command created, or was rejected at.
    #[serde(default)]
    pub seq: u64,
    /// Price at that version.
    #[serde(default)]
    pub price: u64,
    /// Minimum next bid at that version.
    #[serde(default)]
    pub min_next_bid: u64,
    /// Leading bidder at that version.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub leader: Option<String>,
    /// Phase at that version.
    #[serde(default)]
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub phase: S,
    /// Shard time at which the command was decided.
    #[serde(default)]
    pub ct: u64,
    /// Deadline at that version.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ends_at: Option<u64>,
    /// Hash at that version.
    #[serde(default)]
    pub h: String,
    /// Whether this is the stored verdict of an earlier attempt with the same key.
    #[serde(default)]
    pub dup: bool,
}
