//! Each ledger's sales by hour, and the index of the ledgers that have sales or a balance.
//!
//! The commit of a ledger entry also adds it to the seller's totals for that hour, so a report reads one record per
//! active hour instead of every entry. Hours let the reader choose the time zone in which a day starts. The `index` is
//! in the sellers' shard, so a restore rewinds it with their ledgers.

pub mod index;
pub mod report;

use super::records::{LedgerEntry, sortable};
use auction::Id;
use commerce_core::{
    context::{Operation, Transaction},
    order_keys,
    records::{Erasure, Export, Page, RecordKind, Retention},
    registry::Registry,
};
use commerce_types::error::Result;
use order_model::ledger::{Account, Balances};
use serde::{Deserialize, Serialize};
use std::ops::AddAssign;

/// The span of one `SalesTotals` record.
pub const HOUR_MS: u64 = 3_600_000;

pub(super) fn register(registry: &mut Registry) {
    registry.kind::<SalesTotals>();
    registry.kind::<index::LedgerKey>().operation::<IndexLedger>();
}

/// What ledger entries add up to, in minor units. As a record, it covers one hour, and is named by `hour_name`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SalesTotals {
    /// What buyers paid, with shipping and tax. A win counts only once it is paid.
    pub paid: i128,
    /// What buyers were granted back.
    pub refunds: i128,
    /// The operator's share, less that of the refunded sales.
    pub commission: i128,
}

impl RecordKind for SalesTotals {
    const KIND: &'static str = "ledger_hour";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("sums of the ledger's entries");
    const ERASURE: Erasure = Erasure::Keep("a financial record without personal data");
    const RETENTION: Retention = Retention::Permanent;
}

impl SalesTotals {
    fn of(postings: &Balances) -> SalesTotals {
        let billed = -postings.of(Account::Sales) - postings.of(Account::Shipping) - postings.of(Account::TaxCollected);
        SalesTotals {
            paid: billed - postings.of(Account::Receivable),
            refunds: postings.of(Account::Refunds),
            commission: postings.of(Account::Commission),
        }
    }
}

impl AddAssign for SalesTotals {
    fn add_assign(&mut self, other: SalesTotals) {
        self.paid += other.paid;
        self.refunds += other.refunds;
        self.commission += other.commission;
    }
}

/// The name of a ledger's totals for the hour that begins at `start_ms`. Names sort by time.
pub fn hour_name(currency: &str, start_ms: u64) -> String {
    format!("{currency}.{}", sortable(start_ms))
}

/// Adds the postings of a ledger entry to the totals of the hour that contains `at_ms`.
pub(super) async fn add_entry(tx: &mut Transaction<'_>, currency: &str, at_ms: u64, postings: &Balances) -> Result<()> {
    let mut totals = SalesTotals::of(postings);
    if totals == SalesTotals::default() {
        return Ok(());
    }
    let name = hour_name(currency, at_ms - at_ms % HOUR_MS);
    if let Some(earlier) = tx.get::<SalesTotals>(&name).await? {
        totals += earlier;
    } else {
        let shard = order_keys::index_of(tx.context(), tx.partition())?;
        index::add_week(tx, &shard, currency, at_ms)?;
    }
    tx.put(&name, &totals).await
}

/// Indexes a ledger of a release before 0.5.0.
#[derive(Serialize, Deserialize)]
pub struct IndexLedger {
    /// The seller.
    pub seller: Id,
    /// The ledger's currency.
    pub currency: String,
}

#[erased::boxed]
impl Operation for IndexLedger {
    const NAME: &'static str = "ledger.index";
    type Output = ();

    fn partition(&self) -> &Id {
        &self.seller
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        let shard = order_keys::index_of(tx.context(), &self.seller)?;
        let currency = self.currency.as_str();
        let balances = tx.get::<Balances>(currency).await?.unwrap_or_default();
        let last = tx.list::<LedgerEntry>(Page::last(1)).await?.pop();
        let last_ms = last.map_or(0, |entry| entry.value.at_ms);
        index::track_balances(tx, &shard, currency, &Balances::default(), &balances, last_ms)?;
        let prefix = format!("{currency}.");
        let mut after = prefix.clone();
        loop {
            let page = Page {
                after: Some(&after),
                ..Page::first(1)
            };
            let hour = tx.list::<SalesTotals>(page).await?.pop();
            let Some(at_ms) = hour.and_then(|hour| hour.name.strip_prefix(&prefix)?.parse::<u64>().ok()) else {
                return Ok(());
            };
            index::add_week(tx, &shard, currency, at_ms)?;
            after = hour_name(currency, (at_ms + 1).next_multiple_of(index::WEEK_MS) - 1);
        }
    }
}
