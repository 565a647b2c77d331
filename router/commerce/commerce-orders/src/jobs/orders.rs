//! The jobs for an order's deadlines, retention and index entries. `effects` runs them.

use crate::records::Purchase;
use auction::Id;
use commerce_core::{context::Context, jobs::Job};
use serde::{Deserialize, Serialize};

/// The queue of the jobs that advance orders.
pub(crate) const ORDER_QUEUE: &str = "orders";
/// The longest wait of the retention job, after which it notices a shorter `orders.address_days`.
const RETENTION_RECHECK_MS: u64 = 86_400_000;

/// Advances the lines of an order whose deadlines have passed.
#[derive(Serialize, Deserialize)]
pub(crate) struct ExpireOrder {
    pub(crate) order: u64,
}

impl Job for ExpireOrder {
    const TYPE: &'static str = "order.expire";

    fn queue(&self) -> String {
        ORDER_QUEUE.into()
    }

    fn key(&self) -> String {
        self.order.to_string()
    }
}

/// Erases the personal data of a seller's orders as their retention periods end.
#[derive(Serialize, Deserialize)]
pub(crate) struct ExpirePersonalData {}

impl ExpirePersonalData {
    pub(crate) fn next_run_ms(cx: &Context, oldest_ms: u64) -> u64 {
        let expires_ms = oldest_ms.saturating_add(cx.options.address_retention_ms);
        expires_ms.min(cx.now_ms() + RETENTION_RECHECK_MS)
    }
}

impl Job for ExpirePersonalData {
    const TYPE: &'static str = "order.expire_personal_data";

    fn queue(&self) -> String {
        "erasure".into()
    }
}

/// Lists a line among its buyer's purchases: a job in the seller's partition, and an operation in the buyer's.
#[derive(Serialize, Deserialize)]
pub struct IndexPurchase {
    /// The buyer, whose partition gets the entry.
    pub buyer: Id,
    /// The entry's record name.
    pub name: String,
    /// The entry.
    pub purchase: Purchase,
    /// The win or the offer, for the buyer's inbox.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub activity: Option<commerce_core::inbox::Activity>,
}

impl Job for IndexPurchase {
    const TYPE: &'static str = "order.index_purchase";

    fn queue(&self) -> String {
        "indexes".into()
    }

    fn key(&self) -> String {
        format!("{}.{}", self.purchase.at.order, self.purchase.at.line)
    }
}

/// Erases an erased user's personal data from their orders, and the orders from their list.
/// `erasure` runs it.
#[derive(Serialize, Deserialize)]
pub struct ErasePurchases {}

impl Job for ErasePurchases {
    const TYPE: &'static str = "order.erase_purchases";

    fn queue(&self) -> String {
        "erasure".into()
    }
}
