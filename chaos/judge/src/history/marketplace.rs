//! Records of the marketplace workload and of backups.
//!
//! Their clients repeat each request until its outcome is known, so these records hold results and no invocations.

use super::Nanos;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// A proxy bid or a pre-bid that was accepted.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ProxyBid {
    /// Auction id.
    pub a: String,
    /// The bidder.
    pub bidder: String,
    /// The hidden maximum. 0 withdraws a pre-bid.
    pub max: u64,
    /// The version that the bid created. 0 for a pre-bid: a lot's pre-bids are recorded in the order placed.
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
    /// The rules version that the lot opened with.
    pub rules: u32,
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
    /// Whether a cancellation has been acknowledged.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub canceled: bool,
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

/// The response to an action on a parcel. All requests for one event of a parcel have the same idempotency key.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct OrderAction {
    /// The auction ids of the parcel.
    pub lots: Vec<String>,
    /// The event that the action causes: its webhook's type without `order.`.
    pub event: String,
    /// Whether it was acknowledged. Otherwise it was refused.
    pub ok: bool,
    /// The code of a refusal.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub code: Option<String>,
    /// The client first abandoned an attempt that was in flight.
    pub hung_up: bool,
    /// A conflicting action was sent at the same time.
    pub raced: bool,
}

/// A parcel of several lots, as one response showed it. The reads of a parcel do not overlap.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ParcelState {
    /// The auction ids that the buyer checks out together.
    pub lots: Vec<String>,
    /// The status of each lot in the response.
    pub statuses: Vec<String>,
}

/// A delivery of an order's webhook.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct OrderWebhook {
    /// The `webhook-id`, which a repeated delivery keeps.
    pub id: String,
    /// Auction id.
    pub a: String,
    /// The type without `order.`.
    pub event: String,
}

/// An amount for each ledger account. Debits are positive.
pub type Postings = BTreeMap<String, i64>;

/// A seller's sales, orders and ledger at the end of a run.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct SellerBooks {
    /// The seller's auctions that closed with a winner.
    pub sales: Vec<Sale>,
    /// The seller's list of orders.
    pub orders: Vec<BookedOrder>,
    /// Every entry of the ledger.
    pub entries: Vec<Postings>,
    /// The ledger's balances, without the accounts at zero.
    pub balances: Postings,
}

/// A row of a seller's list of orders.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct BookedOrder {
    /// Auction id.
    pub a: String,
    /// The buyer.
    pub buyer: String,
    /// The order's status.
    pub status: String,
    /// The price, without shipping.
    pub amount: i64,
    /// The lot's share of the shipping fee.
    pub shipping_fee: i64,
    /// The operator's share of the price.
    pub commission: i64,
}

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
