//! The unpaid wins whose charge has failed. Their buyer cannot bid until each is paid or has ended.

use crate::{
    bidders::{history::OrderKey, restrictions},
    context::Transaction,
    records::{Erasure, Export, RecordKind, Retention},
    registry::Registry,
};
use auction::AuctionId;
use commerce_types::error::Result;
use serde::{Deserialize, Serialize};

/// Only pre-bids and lots that were already running can add a win after the first.
const MAX_WINS: usize = 200;

pub(super) fn register(registry: &mut Registry) {
    registry.kind::<FailedCharges>();
}

/// A win whose card was declined, or whose winner had no card although the lot required one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailedCharge {
    /// The order.
    pub order: OrderKey,
    /// The lot.
    pub auction: AuctionId,
    /// No card has failed, but the charge waits for the buyer's exposure limit.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_held: bool,
}

/// In an account's partition, with an empty name.
#[derive(Default, Serialize, Deserialize)]
pub struct FailedCharges {
    /// Oldest first.
    pub wins: Vec<FailedCharge>,
}

impl RecordKind for FailedCharges {
    const KIND: &'static str = "bidder_failed_charges";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Section("bidding");
    const ERASURE: Erasure = Erasure::Keep("erasing an account and signing in again must not allow further bids");
    const RETENTION: Retention = Retention::Until("each win is paid or has ended");
}

impl FailedCharges {
    /// Reads those of the transaction's partition.
    pub async fn read(tx: &mut Transaction<'_>) -> Result<FailedCharges> {
        Ok(tx.get("").await?.unwrap_or_default())
    }

    /// Adds or removes a win, and reports the change to the edges.
    pub async fn set(mut self, tx: &mut Transaction<'_>, win: FailedCharge, is_listed: bool) -> Result<()> {
        if self.wins.contains(&win) == is_listed {
            return Ok(());
        }
        if self.wins.is_empty() {
            super::reviews::schedule_after_grace(tx);
        }
        self.wins.retain(|other| *other != win);
        self.wins.extend(is_listed.then_some(win));
        self.wins.truncate(MAX_WINS);
        restrictions::publish(tx)?;
        if self.wins.is_empty() {
            tx.delete::<FailedCharges>("").await
        } else {
            tx.put("", &self).await
        }
    }
}
