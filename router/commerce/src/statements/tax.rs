//! The sums of one seller's ledger that tax reports need. An entry is in the same period as in a statement.

use super::walk::{ENTRIES_PER_CALL, LedgerWalk, READ_GROWTH, READ_MAX, sequence_of};
use auction::Id;
use commerce_core::{
    context::{Context, Operation, Transaction},
    ports::Consistency,
    records::Page,
};
use commerce_orders::records::{LedgerEntry, sortable};
use commerce_types::{error::Result, tax::TaxPosting};
use order_model::ledger::Account;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// What a seller's sales brought in, in minor units.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Proceeds {
    /// The number of lots that were paid.
    pub sales: u64,
    /// What buyers paid, with shipping and tax.
    pub gross: i128,
    /// Refunds and lost chargebacks.
    pub refunds: i128,
    /// Commission, and processing and dispute fees.
    pub fees: i128,
    /// The tax that the site withheld.
    pub taxes: i128,
}

impl Proceeds {
    /// What is left for the seller.
    #[must_use]
    pub fn consideration(&self) -> i128 {
        self.gross - self.refunds - self.fees - self.taxes
    }

    fn add_entry(&mut self, entry: &LedgerEntry) {
        let sum = |accounts: &[Account]| -> i128 { accounts.iter().map(|one| entry.postings.of(*one)).sum() };
        let paid = -sum(&[
            Account::Sales,
            Account::Shipping,
            Account::TaxCollected,
            Account::Receivable,
        ]);
        if paid > 0 {
            self.sales += entry.lots.len() as u64;
        }
        self.gross += paid;
        self.refunds += sum(&[Account::Refunds, Account::Chargebacks]);
        self.fees += sum(&[Account::Commission, Account::Fees]);
        self.taxes += entry.postings.of(Account::TaxWithheld);
    }
}

/// Tax by kind, jurisdiction and rate, in minor units.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TaxSums {
    /// Sorted by those three.
    pub rows: Vec<TaxPosting>,
    /// The change of `Account::TaxOwed`, which is posted independently of the rows.
    pub owed: i128,
}

impl TaxSums {
    /// Adds an entry's or another ledger's sums.
    pub fn include(&mut self, postings: &[TaxPosting], owed: i128) {
        self.owed += owed;
        for posting in postings {
            let key = (posting.kind, &posting.jurisdiction, posting.rate_ppm);
            match self
                .rows
                .binary_search_by(|row| (row.kind, &row.jurisdiction, row.rate_ppm).cmp(&key))
            {
                Ok(at) => self.rows[at].absorb(posting),
                Err(at) => self.rows.insert(at, posting.clone()),
            }
        }
    }
}

/// Consecutive periods of a ledger in one currency.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct TaxFigures {
    /// One for each period.
    pub proceeds: Vec<Proceeds>,
    /// Of all periods together.
    pub tax: TaxSums,
}

/// How far one ledger has been summed, newest entry first. Every call needs the same ascending Unix times as bounds.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct TaxProgress {
    /// The sequence number of the oldest entry that has been visited.
    oldest: Option<u64>,
    /// The earliest time among those entries.
    earliest_ms: Option<u64>,
    /// Whether the sums are complete.
    pub is_done: bool,
    /// The sums so far.
    pub currencies: BTreeMap<String, TaxFigures>,
}

/// Reads a bounded number of entries.
#[derive(Serialize, Deserialize)]
pub(super) struct TaxWalk {
    seller: Id,
    bounds_ms: Vec<u64>,
    progress: TaxProgress,
}

impl TaxProgress {
    /// Adds a bounded number of entries to the periods between the bounds.
    #[erased::boxed]
    pub async fn advance(&mut self, cx: &Context, seller: &Id, bounds_ms: &[u64]) -> Result<()> {
        let walk = TaxWalk {
            seller: seller.clone(),
            bounds_ms: bounds_ms.to_vec(),
            progress: self.clone(),
        };
        *self = cx.call(&walk).await?;
        Ok(())
    }

    /// Whether one that a client has sent back has only proceeds, and none that could overflow.
    #[must_use]
    pub fn is_resumable(&self) -> bool {
        let is_small = |one: &Proceeds| {
            let sums = [one.gross, one.refunds, one.fees, one.taxes];
            u32::try_from(one.sales).is_ok() && sums.iter().all(|sum| sum.unsigned_abs() < (1 << 96))
        };
        self.currencies
            .values()
            .all(|figures| figures.tax == TaxSums::default() && figures.proceeds.iter().all(is_small))
    }

    fn visit(&mut self, entry: &LedgerEntry, bounds_ms: &[u64]) {
        let at_ms = entry.at_ms.min(self.earliest_ms.unwrap_or(u64::MAX));
        self.earliest_ms = Some(at_ms);
        let periods = bounds_ms.len().saturating_sub(1);
        let begun = bounds_ms.partition_point(|bound_ms| *bound_ms <= at_ms);
        self.is_done = begun == 0;
        let Some(period) = begun.checked_sub(1).filter(|at| *at < periods) else {
            return;
        };
        let figures = self.currencies.entry(entry.currency.as_str().into()).or_default();
        figures.proceeds.resize(periods, Proceeds::default());
        figures.proceeds[period].add_entry(entry);
        figures.tax.include(&entry.tax, -entry.postings.of(Account::TaxOwed));
    }
}

#[erased::boxed]
impl Operation for TaxWalk {
    const NAME: &'static str = "statement.sum_tax";
    const IS_READ_ONLY: bool = true;
    type Output = TaxProgress;

    fn partition(&self) -> &Id {
        &self.seller
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<TaxProgress> {
        let records = tx.context().records.with_consistency(Consistency::Leader);
        let end_ms = self.bounds_ms.last().copied().unwrap_or(0);
        let mut oldest = match self.progress.oldest {
            Some(oldest) => oldest,
            None => LedgerWalk::start(&records, &self.seller, end_ms).await?.oldest,
        };
        let mut walk = self.progress.clone();
        let mut limit = 1;
        let mut read = 0;
        while !walk.is_done && read < ENTRIES_PER_CALL {
            let after = sortable(oldest);
            let page = Page {
                after: Some(&after),
                ..Page::last(limit)
            };
            let entries = records.list::<LedgerEntry>(&self.seller, page).await?;
            for entry in &entries {
                oldest = sequence_of(&entry.name)?;
                walk.visit(&entry.value, &self.bounds_ms);
            }
            if entries.len() < limit {
                walk.is_done = true;
            }
            read += limit;
            limit = (limit * READ_GROWTH).min(READ_MAX);
        }
        walk.oldest = Some(oldest);
        Ok(walk)
    }
}
