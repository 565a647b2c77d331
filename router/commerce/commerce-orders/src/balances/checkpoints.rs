//! A seller's balances before each day's first ledger entry, from which a statement of an earlier period starts.
//!
//! Invariant: no entry that follows a checkpoint is dated before its day. An entry from a leader whose
//! clock is behind therefore deletes the checkpoints of later days.

use crate::records::{LedgerEntry, sortable};
use auction::Id;
use commerce_core::{
    context::Transaction,
    records::{Erasure, Export, Page, RecordKind, RecordStore, Retention},
};
use commerce_types::error::Result;
use order_model::{FINANCIAL_RECORD, ledger::Balances};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

const DAY_MS: u64 = 86_400_000;
/// More than there are currencies, or days that a clock can have run ahead.
const LIST_MAX: usize = 1_000;

/// Named by the last millisecond of its day, in UTC.
#[derive(Serialize, Deserialize)]
pub struct LedgerCheckpoint {
    /// The name of the last entry that it includes.
    pub last_entry: Option<String>,
    /// By currency.
    pub balances: BTreeMap<String, Balances>,
}

impl RecordKind for LedgerCheckpoint {
    const KIND: &'static str = "ledger_checkpoint";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("sums of the ledger's entries");
    const ERASURE: Erasure = FINANCIAL_RECORD;
    const RETENTION: Retention = Retention::Permanent;
}

impl LedgerCheckpoint {
    /// The earliest checkpoint that includes every entry from before `end_ms`.
    #[erased::boxed]
    pub async fn covering(records: &RecordStore, seller: &Id, end_ms: u64) -> Result<Option<LedgerCheckpoint>> {
        let after = sortable(end_ms.div_ceil(DAY_MS).saturating_mul(DAY_MS));
        let page = Page {
            after: Some(&after),
            ..Page::first(1)
        };
        let first = records.list::<LedgerCheckpoint>(seller, page).await?.pop();
        Ok(first.map(|stored| stored.value))
    }
}

/// Must run for each new entry. A checkpoint has the state from before the transaction.
pub(super) async fn track(tx: &mut Transaction<'_>, at_ms: u64) -> Result<()> {
    let day_start_ms = at_ms - at_ms % DAY_MS;
    let name = sortable(day_start_ms + DAY_MS - 1);
    let after = sortable(day_start_ms);
    let page = Page {
        after: Some(&after),
        ..Page::first(LIST_MAX)
    };
    for stored in tx.list::<LedgerCheckpoint>(page).await? {
        if stored.name != name {
            tx.delete::<LedgerCheckpoint>(&stored.name).await?;
        }
    }
    if tx.get::<LedgerCheckpoint>(&name).await?.is_some() {
        return Ok(());
    }
    let mut balances = BTreeMap::new();
    for ledger in tx.list::<Balances>(Page::first(LIST_MAX)).await? {
        balances.insert(ledger.name, ledger.value);
    }
    let last = tx.list::<LedgerEntry>(Page::last(1)).await?.pop();
    let last_entry = last.map(|entry| entry.name);
    tx.put(&name, &LedgerCheckpoint { last_entry, balances }).await
}
