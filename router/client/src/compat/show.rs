//! The show type of release 0.2.0.
//!
//! Callers may construct or destructure it field by field, so it cannot gain fields. [`ShowDetails`] is the server's
//! own type and has all of them.
//!
//! [`ShowDetails`]: crate::api::ShowDetails

use api::{Lot, ShowPhase, StreamLocation};
use serde::{Deserialize, Serialize};

/// A show and its lots. The show's id also addresses its stream and its chat.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Show {
    /// Show id.
    pub id: String,
    /// Orders the versions of a show. It never decreases.
    pub version: u64,
    /// The seller's user id.
    pub seller: String,
    /// Absent for a guest, whose id contains the name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub seller_name: Option<String>,
    /// Single-line title.
    pub title: String,
    /// Free-text description.
    pub description: String,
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
