//! A show: one stream, one chat and one audience for a queue of lots.

use crate::{BidderLevel, StreamLocation};
use serde::{Deserialize, Serialize};

/// A show's lifecycle phase.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum ShowPhase {
    /// The lobby is open, but there has been neither video nor a lot.
    Upcoming,
    /// The seller has gone live or started a lot.
    Live,
    /// The show is over.
    Ended,
}

/// A lot's progress in its show.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum LotStatus {
    /// Waiting for its turn.
    Queued,
    /// Waiting, but passed over until it is requeued.
    Skipped,
    /// Chosen as the next lot, and about to open.
    Starting,
    /// Its auction is live or paused.
    Live,
    /// Its auction has closed.
    Closed,
}

/// A show and its lots. The show's id also addresses its stream and its chat.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Show {
    /// Show id.
    pub id: String,
    /// Orders the versions of a show. It never decreases.
    pub version: u64,
    /// The `If-Match` for an edit of the show's details.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub etag: Option<String>,
    /// The `If-Match` for a change of the queue's order or of a label.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub queue_etag: Option<String>,
    /// The seller's user id.
    pub seller: String,
    /// Absent for a guest, whose id contains the name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub seller_name: Option<String>,
    /// Single-line title.
    pub title: String,
    /// Free-text description.
    pub description: String,
    /// The weakest bidder level of a lot that can be added.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bidder_level: Option<BidderLevel>,
    /// The id of one of the site's categories. The operator may since have removed it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub category: Option<String>,
    /// `true` for a private rehearsal, in which nothing is sold. Absent for any other show.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rehearsal: Option<bool>,
    /// The lifecycle phase.
    pub phase: ShowPhase,
    /// The announced start in Unix milliseconds. Nothing starts automatically.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub start_at_ms: Option<u64>,
    /// Creation time in Unix milliseconds.
    pub created_at_ms: u64,
    /// When the show went live, in Unix milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub live_at_ms: Option<u64>,
    /// When the show ended, in Unix milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ended_at_ms: Option<u64>,
    /// The seller's stream.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stream: Option<StreamLocation>,
    /// URL of the show's own first image, or else that of the current, next or first lot.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cover: Option<String>,
    /// The running lot's auction id. `null` before and between lots.
    pub current: Option<String>,
    /// The lot that was started most recently. Send it as `after` to start the next one.
    pub last: Option<String>,
    /// Started lots in the order in which they ran, followed by the queue.
    pub lots: Vec<Lot>,
}

/// An auction in a show.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Lot {
    /// Auction id.
    pub auction: String,
    /// The lot's number in its show, which reordering does not change.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub number: Option<u32>,
    /// The seller's own lot number, such as `1a`. Display it instead of `number`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub label: Option<String>,
    /// The auction's title.
    pub title: String,
    /// URL of the item's first image.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cover: Option<String>,
    /// ISO 4217 currency code.
    pub currency: String,
    /// Minimum first bid.
    pub start_price: u64,
    /// Initial length of the countdown.
    pub duration_ms: u64,
    /// The buy-now price.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub buy_now: Option<u64>,
    /// The lot's progress.
    pub status: LotStatus,
    /// `sold`, `unsold` or `cancelled`, once closed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub outcome: Option<String>,
    /// The winning price.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub price: Option<u64>,
    /// The winner's user id.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub winner: Option<String>,
    /// Absent for a guest.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub winner_name: Option<String>,
    /// The lot that relists this one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub relisted_as: Option<String>,
    /// For a copy or a relisted lot, the auction that has the item's images and videos.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub media_of: Option<String>,
}

/// A show on the home page. Fields that a `Show` also has mean the same.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ShowCard {
    /// Show id.
    pub id: String,
    /// Single-line title.
    pub title: String,
    /// The seller's user id.
    pub seller: String,
    /// Absent for a guest.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub seller_name: Option<String>,
    /// Image URL.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cover: Option<String>,
    /// The id of one of the site's categories.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub category: Option<String>,
    /// The lifecycle phase.
    pub phase: ShowPhase,
    /// The announced start in Unix milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub start_at_ms: Option<u64>,
    /// The seller is streaming.
    pub has_video: bool,
    /// People watching now.
    pub viewers: u64,
    /// Number of lots.
    pub lots: u64,
    /// The running lot's auction id.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub current: Option<String>,
    /// The running lot's title.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub current_title: Option<String>,
    /// The running lot's number.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub current_number: Option<u32>,
    /// The running lot's label.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub current_label: Option<String>,
    /// The first three queued lots of a live show.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub next_lots: Vec<Lot>,
}
