//! One seller's statement: first its sums, and then its entries.

use super::walk::{ENTRIES_PER_CALL, LedgerWalk, sequence_of};
use auction::{AuctionId, Id};
use commerce_core::{
    context::{Operation, Transaction},
    ports::Consistency,
    records::Page,
};
use commerce_orders::records::{LedgerEntry, sortable};
use commerce_types::error::Result;
use order_model::Order;
use serde::{Deserialize, Serialize};
use std::ops::Range;

/// Starts or continues the walk through a seller's ledger.
#[derive(Serialize, Deserialize)]
pub struct SumLedger {
    /// The seller.
    pub seller: Id,
    /// Unix times.
    pub period_ms: Range<u64>,
    /// The previous call's result.
    pub walk: Option<LedgerWalk>,
}

#[erased::boxed]
impl Operation for SumLedger {
    const NAME: &'static str = "statement.sum_ledger";
    const IS_READ_ONLY: bool = true;
    type Output = LedgerWalk;

    fn partition(&self) -> &Id {
        &self.seller
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<LedgerWalk> {
        let records = tx.context().records.with_consistency(Consistency::Leader);
        let mut walk = match self.walk.clone() {
            Some(walk) => walk,
            None => LedgerWalk::start(&records, &self.seller, self.period_ms.end).await?,
        };
        let mut budget = ENTRIES_PER_CALL;
        walk.advance(&records, &self.seller, &self.period_ms, &mut budget)
            .await?;
        Ok(walk)
    }
}

/// A lot that an entry concerns.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Lot {
    /// Its auction.
    pub auction: AuctionId,
    /// The offer's number.
    pub offer: u32,
    /// Its title.
    pub title: String,
}

/// A ledger entry, with what its order says about it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct StatementEntry {
    /// Its position in the ledger.
    pub sequence: u64,
    /// The entry.
    pub entry: LedgerEntry,
    /// The lots of `entry`.
    pub lots: Vec<Lot>,
}

/// Reads the first entries of a range, oldest first.
#[derive(Serialize, Deserialize)]
pub struct ListEntries {
    /// The seller.
    pub seller: Id,
    /// Sequence numbers.
    pub entries: Range<u64>,
    /// The most entries to return.
    pub limit: usize,
}

async fn lots_of(tx: &mut Transaction<'_>, entry: &LedgerEntry) -> Result<Vec<Lot>> {
    if entry.lots.is_empty() {
        return Ok(Vec::new());
    }
    let order = tx.get::<Order>(&sortable(entry.order)).await?;
    let lines = order.iter().flat_map(|order| &order.lines);
    let lots = lines.filter(|line| entry.lots.contains(&line.auction)).map(|line| Lot {
        auction: line.auction.clone(),
        offer: line.offer,
        title: line.title.clone(),
    });
    Ok(lots.collect())
}

#[erased::boxed]
impl Operation for ListEntries {
    const NAME: &'static str = "statement.list_entries";
    const IS_READ_ONLY: bool = true;
    type Output = Vec<StatementEntry>;

    fn partition(&self) -> &Id {
        &self.seller
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<Vec<StatementEntry>> {
        let after = sortable(self.entries.start.saturating_sub(1));
        let page = Page {
            after: Some(&after),
            ..Page::first(self.limit)
        };
        let mut listed = Vec::new();
        for stored in tx.list::<LedgerEntry>(page).await? {
            let (sequence, entry) = (sequence_of(&stored.name)?, stored.value);
            if self.entries.contains(&sequence) {
                let lots = lots_of(tx, &entry).await?;
                listed.push(StatementEntry { sequence, entry, lots });
            }
        }
        Ok(listed)
    }
}
