//! A seller's ledger balances and reputation equal the sums over their orders and ratings, and their balance has
//! its payout job.
//!
//! A large seller takes several steps. Whatever changes a sum also rewrites its total, so the pages describe one moment
//! if the totals have the same versions before the first page and after the last.

use super::{
    suspect::{Remedy, Suspect},
    violation::Code,
};
use auction::Id;
use commerce_core::{
    context::Context,
    records::{Page, RecordKind, Stored, contention},
};
use commerce_orders::{
    aftersale::ratings::{OrderRating, Reputation},
    balances::SellerBook,
    lost_jobs,
    provider::release_payouts,
};
use commerce_types::error::{Error, Result};
use marketplace::record::ScanKey;
use order_model::{
    Order,
    ledger::{Account, Balances, position},
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

const RECORDS_PER_STEP: usize = 500;
/// More currencies than exist.
const MAX_CURRENCIES: usize = 500;

/// Amounts by currency and account, without zeros.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Ledger(BTreeMap<String, BTreeMap<Account, i128>>);

impl Ledger {
    /// Saturates, because a client can forge a cursor.
    fn add(&mut self, currency: &str, balances: &Balances) {
        let accounts = self.0.entry(currency.into()).or_default();
        for (account, amount) in balances.iter() {
            let sum = accounts.entry(account).or_default();
            *sum = sum.saturating_add(amount);
        }
        accounts.retain(|_, amount| *amount != 0);
        self.0.retain(|_, accounts| !accounts.is_empty());
    }

    fn to_json(&self) -> String {
        serde_json::to_string(self).unwrap_or_default()
    }
}

/// What a seller's partition stores.
struct StoredTotals {
    ledger: Ledger,
    reputation: Option<Stored<Reputation>>,
    /// The newest version among the records.
    version: u64,
}

impl StoredTotals {
    async fn read(cx: &Context, seller: &Id) -> Result<StoredTotals> {
        let (balances, reputation) = tokio::try_join!(
            cx.records.list::<Balances>(seller, Page::first(MAX_CURRENCIES)),
            cx.records.get::<Reputation>(seller, "")
        )?;
        let (mut ledger, mut version) = (Ledger::default(), reputation.as_ref().map_or(0, |own| own.version));
        for stored in balances {
            ledger.add(&stored.name, &stored.value);
            version = version.max(stored.version);
        }
        Ok(StoredTotals {
            ledger,
            reputation,
            version,
        })
    }
}

/// How far the records of one kind have been read.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Walk {
    after: Option<String>,
    pub(super) is_done: bool,
}

impl Walk {
    pub(super) async fn next_page<T: RecordKind>(&mut self, cx: &Context, seller: &Id) -> Result<Vec<Stored<T>>> {
        if self.is_done {
            return Ok(Vec::new());
        }
        let page = Page {
            after: self.after.as_deref(),
            ..Page::first(RECORDS_PER_STEP)
        };
        let records = cx.records.list::<T>(seller, page).await?;
        self.after = records.last().map(|stored| stored.name.clone());
        self.is_done = records.len() < RECORDS_PER_STEP;
        Ok(records)
    }
}

/// The sums over a seller's records so far.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Tally {
    seller: Id,
    /// The version of the totals before the first page.
    version: Option<u64>,
    orders: Walk,
    ratings: Walk,
    ledger: Ledger,
    /// Paid lots, ratings and stars.
    reputation: [u64; 3],
}

pub(super) enum Progress<'a, T> {
    Partial(T),
    /// The totals changed while they were summed.
    Changed,
    Complete(Vec<Suspect<'a>>),
}

impl Tally {
    /// Takes the keys of ledger balances, in order.
    pub(super) fn of_sellers(mut keys: Vec<ScanKey>) -> Vec<Tally> {
        keys.dedup_by(|a, b| a.0 == b.0);
        let start = |(seller, _): ScanKey| Tally {
            seller,
            version: None,
            orders: Walk::default(),
            ratings: Walk::default(),
            ledger: Ledger::default(),
            reputation: [0; 3],
        };
        keys.into_iter().map(start).collect()
    }

    pub(super) async fn advance(mut self, cx: &Context) -> Result<Progress<'_, Tally>> {
        match self.add_pages(cx).await {
            Ok(None) => Ok(Progress::Partial(self)),
            Ok(Some(stored)) if self.version != Some(stored.version) => Ok(Progress::Changed),
            Ok(Some(stored)) => {
                let seller = &self.seller;
                let mut suspects = or_unreadable(seller, compare_bank_files(cx, seller).await)?;
                suspects.extend(or_unreadable(seller, payout_jobs(cx, seller).await)?);
                suspects.extend(self.compare(cx, stored));
                Ok(Progress::Complete(suspects))
            }
            Err(error) => or_unreadable(&self.seller, Err(error)).map(Progress::Complete),
        }
    }

    /// Adds a page of orders and one of ratings. After the last ones, it returns the stored totals.
    async fn add_pages(&mut self, cx: &Context) -> Result<Option<StoredTotals>> {
        if self.version.is_none() {
            self.version = Some(StoredTotals::read(cx, &self.seller).await?.version);
        }
        let (orders, rated) = tokio::try_join!(
            self.orders.next_page::<Order>(cx, &self.seller),
            self.ratings.next_page::<OrderRating>(cx, &self.seller)
        )?;
        let [sold, ratings, stars] = &mut self.reputation;
        for order in orders.into_iter().map(|stored| stored.value) {
            self.ledger.add(order.currency.as_str(), &position(&order));
            *sold = sold.saturating_add(order.lines_where(|line| line.undisputed_state().is_paid()).len() as u64);
        }
        for rating in rated.into_iter().filter_map(|stored| stored.value.published) {
            (*ratings, *stars) = (ratings.saturating_add(1), stars.saturating_add(rating.stars.into()));
        }
        if !self.orders.is_done || !self.ratings.is_done {
            return Ok(None);
        }
        // Adjustments and their payouts belong to no order.
        let books = cx.records.list::<SellerBook>(&self.seller, Page::first(MAX_CURRENCIES));
        for book in books.await? {
            self.ledger.add(&book.name, &book.value.totals.position());
        }
        StoredTotals::read(cx, &self.seller).await.map(Some)
    }

    fn compare(self, cx: &Context, stored: StoredTotals) -> Vec<Suspect<'_>> {
        let (object, mut suspects) = (format!("user {}", self.seller), Vec::new());
        if stored.ledger != self.ledger {
            let (balances, sums) = (stored.ledger.to_json(), self.ledger.to_json());
            let description = format!("Their ledger's balances are {balances}, but their orders sum to {sums}.");
            let remedy = Remedy::Manual("Settle with this seller by their orders, or restore their shard.");
            suspects.push(Suspect::new(Code::LedgerMismatch, object.clone(), description, remedy));
        }
        let version = stored.reputation.as_ref().map_or(0, |own| own.version);
        let mut reputation = stored.reputation.map(|own| own.value).unwrap_or_default();
        let counts = [reputation.sold, reputation.ratings, reputation.stars];
        if counts != self.reputation {
            let sums = self.reputation;
            let description = format!("Their sales, ratings and stars are {counts:?}, but their orders have {sums:?}.");
            [reputation.sold, reputation.ratings, reputation.stars] = sums;
            let remedy = Remedy::repair("Recount the reputation.", async move {
                let is_written = cx.records.put_if(&self.seller, "", &reputation, version).await?;
                is_written.then_some(()).ok_or_else(contention)
            });
            suspects.push(Suspect::new(Code::ReputationMismatch, object, description, remedy));
        }
        suspects
    }
}

/// Reports a record that cannot be decoded as a violation, so that the check goes on.
fn or_unreadable<'a>(seller: &Id, result: Result<Vec<Suspect<'a>>>) -> Result<Vec<Suspect<'a>>> {
    match result {
        Err(error @ (Error::Corrupt(_) | Error::NewerFormat(_))) => {
            Ok(vec![Suspect::unreadable(format!("user {seller}"), &error)])
        }
        result => result,
    }
}

async fn payout_jobs<'a>(cx: &'a Context, seller: &Id) -> Result<Vec<Suspect<'a>>> {
    let missing = lost_jobs::find_payouts(cx, seller).await?;
    if missing.is_empty() {
        return Ok(Vec::new());
    }
    let object = format!("user {seller}");
    let description = format!(
        "Their balance waits for jobs that are not scheduled: {}.",
        missing.join(", ")
    );
    let seller = seller.clone();
    let remedy = Remedy::repair("Resume the seller's payouts.", async move {
        release_payouts(cx, &seller).await
    });
    Ok(vec![Suspect::new(Code::JobMissing, object, description, remedy)])
}

/// A ledger that has followed the transfer log to its end agrees with the bank files.
async fn compare_bank_files<'a>(cx: &'a Context, seller: &Id) -> Result<Vec<Suspect<'a>>> {
    let mut suspects = Vec::new();
    if !cx.pays_by_bank_file() {
        return Ok(suspects);
    }
    let object = format!("user {seller}");
    let disagreements = commerce_orders::bank::disagreements(cx, seller).await?;
    for found in disagreements.iter().filter(|found| !found.is_behind) {
        let description = format!(
            "The bank files have sent them {} minor units of {}, but their ledger records {}.",
            found.in_files,
            found.currency.as_str(),
            found.in_ledger
        );
        let remedy = Remedy::Manual("Recover the bank files that a restore has lost, and record their results again.");
        suspects.push(Suspect::new(Code::LedgerMismatch, object.clone(), description, remedy));
    }
    Ok(suspects)
}
