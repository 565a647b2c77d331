//! Records of the marketplace workload and of backups.
//!
//! Their clients repeat each request until its outcome is known, so these records hold results and no invocations.

use super::Nanos;
use serde::{Deserialize, Serialize};

/// A proxy bid that was accepted.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ProxyBid {
    /// Auction id.
    pub a: String,
    /// The bidder.
    pub bidder: String,
    /// The hidden maximum.
    pub max: u64,
    /// The version that the bid created.
    pub seq: u64,
}

/// The outcome of a closed lot.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Sale {
    /// Auction id.
    pub a: String,
    /// The winner, or empty.
    pub winner: String,
    /// The final price.
    pub price: u64,
}

/// A show as its seller read it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ShowState {
    /// Show id.
    pub show: String,
    /// The lots in the order in which the seller queued them.
    pub queued: Vec<String>,
    /// The number of lots that the seller has started, counting repeated requests once.
    pub requested: usize,
    /// The lots that the show reports as started, in order.
    pub started: Vec<String>,
    /// The number of those that have not closed.
    pub running: usize,
}

/// An order as one of its parties read it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct OrderState {
    /// Time just after it was read.
    pub t: Nanos,
    /// Auction id.
    pub a: String,
    /// The number of steps acknowledged so far, as an index into [`ORDER_STATUSES`].
    pub steps: usize,
    /// The order's status.
    pub status: String,
    /// The buyer.
    pub buyer: String,
    /// The price, without shipping.
    pub amount: u64,
}

/// The statuses of an order that is paid directly and delivered, in order.
pub const ORDER_STATUSES: [&str; 6] = [
    "awaiting_checkout",
    "awaiting_payment",
    "payment_reported",
    "paid",
    "shipped",
    "delivered",
];

/// A backup of all shards that reported success, and what a new cluster held after restoring it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct RestoredBackup {
    /// Time just before the backup began.
    pub t: Nanos,
    /// The backup's name.
    pub name: String,
    /// Why the restore failed, if it did.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// Each restored auction: (id, its last version in the backup, the hash of that version).
    pub auctions: Vec<(String, u64, String)>,
    /// Each restored order: (auction id, status).
    pub orders: Vec<(String, String)>,
}
