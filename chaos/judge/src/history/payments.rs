//! Records of the card payment workload: what its clients were told, and both sides' books at the end of the run.
//!
//! No two sales have the same total. A charge is therefore matched to its sale by its amount, and not by anything that
//! the product has told the provider.

use super::Postings;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The workload's terms, and what it must exercise.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct CardPlan {
    /// The operator's share of each price, in hundredths of a percent.
    pub commission_bps: i64,
    /// The minimum number of sales.
    pub sales: u64,
    /// The minimum number of kills that took effect.
    pub kills: u64,
    /// The provider's faults that must each happen.
    pub faults: Vec<String>,
}

/// A sale, with the actions that were acknowledged to its parties.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct CardSale {
    /// Auction id.
    pub a: String,
    /// The seller.
    pub seller: String,
    /// The price, without shipping.
    pub price: i64,
    /// The price with shipping.
    pub total: i64,
    /// The partial refunds.
    pub refunds: Vec<i64>,
    /// The seller cancelled it or refunded it in full.
    pub ended: bool,
    /// A disaster struck before it had finished, and it was taken up again. This replaces its earlier record.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub interrupted: bool,
}

/// A row of a seller's final list of orders.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct CardOrder {
    /// Auction id.
    pub a: String,
    /// The order's state.
    pub state: String,
    /// The price with shipping.
    pub total: i64,
    /// The sum of its partial refunds.
    pub refunded: i64,
    /// The payout, if the order shows it as paid.
    pub paid_out: Option<i64>,
    /// `open`, `won` or `lost`.
    pub chargeback: Option<String>,
}

/// A seller's final ledger.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct CardLedger {
    /// The seller.
    pub seller: String,
    /// Every entry.
    pub entries: Vec<Postings>,
    /// The balances, without the accounts at zero.
    pub balances: Postings,
}

/// A successful charge in the provider's final books.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ProviderCharge {
    /// The provider's id.
    pub id: String,
    /// The amount charged.
    pub amount: i64,
    /// Its refunds.
    pub refunds: Vec<i64>,
    /// The transfers that it paid for.
    pub transfers: Vec<ProviderTransfer>,
    /// `open`, `won` or `lost`.
    pub chargeback: Option<String>,
}

/// A payout in the provider's books.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ProviderTransfer {
    /// The seller who owns the account that received it.
    pub to: String,
    /// The amount transferred.
    pub amount: i64,
    /// Its reversals.
    pub reversals: Vec<i64>,
}

/// The last record of the workload, which shows that the books before it are complete.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ProviderFaults {
    /// How often each of the provider's faults happened.
    pub counts: BTreeMap<String, u64>,
}
