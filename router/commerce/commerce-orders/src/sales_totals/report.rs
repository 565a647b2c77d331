//! The site's sales by day, currency and seller, summed from the ledgers' hourly totals (`sales_totals`). Each shard's
//! leader sums its own sellers.

use crate::sales_totals::{HOUR_MS, SalesTotals, hour_name, index};
use auction::Id;
use commerce_core::{
    context::{Context, Operation, Transaction},
    order_keys,
    ports::Consistency,
    records::{Page, RecordKind, RecordStore},
    registry::Registry,
};
use commerce_types::error::{Error, Result};
use futures_util::future::try_join_all;
use marketplace::{
    outbox::shard_partition,
    record::{KeyScan, KeySource, ScanKey},
};
use order_model::ledger::Balances;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

const DAY_MS: u64 = 24 * HOUR_MS;
const MAX_DAYS: u32 = 366;
const TOP_SELLERS: usize = 20;
/// A seller has one ledger for each currency.
const LEDGERS_PER_CALL: usize = 100;
const HOURS_PER_READ: usize = 256;

pub(crate) fn register(registry: &mut Registry) {
    registry.operation::<SumLedgers>();
}

/// Consecutive days of 24 hours.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Period {
    from_ms: u64,
    days: u32,
}

impl Period {
    /// `from_ms` is rounded down to an hour. Without it, the last day is the current one in UTC.
    pub fn new(from_ms: Option<u64>, days: u32, now_ms: u64) -> Result<Period> {
        if !(1..=MAX_DAYS).contains(&days) {
            return Err(Error::invalid("days", format!("must be from 1 to {MAX_DAYS}")));
        }
        let from_ms = from_ms.unwrap_or((now_ms - now_ms % DAY_MS).saturating_sub(u64::from(days - 1) * DAY_MS));
        let from_ms = from_ms - from_ms % HOUR_MS;
        Ok(Period { from_ms, days })
    }

    /// The Unix time at which each day starts.
    pub fn day_starts_ms(self) -> impl Iterator<Item = u64> {
        (0..u64::from(self.days)).map(move |day| self.from_ms.saturating_add(day * DAY_MS))
    }

    /// The start of the day that contains a time. `None` outside the period.
    fn day_start_ms(self, at_ms: u64) -> Option<u64> {
        let day = at_ms.checked_sub(self.from_ms)? / DAY_MS;
        (day < u64::from(self.days)).then_some(self.from_ms + day * DAY_MS)
    }
}

/// One seller's part of a report.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SellerReport {
    /// The seller.
    pub seller: Id,
    /// The sums over the period.
    pub totals: SalesTotals,
    /// The current balances.
    pub balances: Balances,
}

/// The sales in one currency.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct CurrencyReport {
    /// By the start of the day. Days without entries are absent.
    pub days: BTreeMap<u64, SalesTotals>,
    /// The sum of all sellers' outstanding balances. The other accounts may lack the sellers without sales.
    pub balances: Balances,
    /// The number of sellers with a payment or a refund in the period.
    pub sellers: u64,
    /// The 20 of them who were paid most, in descending order.
    pub top_sellers: Vec<SellerReport>,
}

impl CurrencyReport {
    fn of_seller(seller: Id, days: BTreeMap<u64, SalesTotals>, balances: Balances) -> CurrencyReport {
        let mut totals = SalesTotals::default();
        for day in days.values() {
            totals += *day;
        }
        let own = (!days.is_empty()).then(|| SellerReport {
            seller,
            totals,
            balances: balances.clone(),
        });
        CurrencyReport {
            days,
            balances,
            sellers: u64::from(own.is_some()),
            top_sellers: Vec::from_iter(own),
        }
    }

    /// Adds a report of other sellers.
    fn merge(&mut self, other: CurrencyReport) {
        for (start_ms, totals) in other.days {
            *self.days.entry(start_ms).or_default() += totals;
        }
        self.balances = other.balances.plus(&self.balances);
        self.sellers += other.sellers;
        self.top_sellers.extend(other.top_sellers);
        self.top_sellers
            .sort_by(|a, b| b.totals.paid.cmp(&a.totals.paid).then_with(|| a.seller.cmp(&b.seller)));
        self.top_sellers.truncate(TOP_SELLERS);
    }
}

/// The sales in each currency that any seller has a ledger in.
pub type SiteReport = BTreeMap<String, CurrencyReport>;

fn merge(report: &mut SiteReport, other: SiteReport) {
    for (currency, part) in other {
        report.entry(currency).or_default().merge(part);
    }
}

/// Sums all ledgers. It fails if a shard is unavailable, instead of returning a total that is too low. The ledgers are
/// not read at one moment.
#[erased::boxed]
pub async fn read(cx: &Context, period: Period) -> Result<SiteReport> {
    let mut reads = Vec::new();
    for shard in 1..=cx.ports.cluster.shard_count() {
        reads.push(read_shard(cx, shard, period));
    }
    let mut report = SiteReport::new();
    for part in try_join_all(reads).await? {
        merge(&mut report, part);
    }
    Ok(report)
}

async fn read_shard(cx: &Context, shard: u32, period: Period) -> Result<SiteReport> {
    let missing = || Error::NotFound(format!("there is no shard {shard}"));
    let mut sum = SumLedgers {
        partition: shard_partition(shard).ok_or_else(missing)?,
        shard,
        period,
        after: None,
    };
    let mut report = SiteReport::new();
    loop {
        let page = cx.call(&sum).await?;
        merge(&mut report, page.report);
        if page.next.is_none() {
            return Ok(report);
        }
        sum.after = page.next;
    }
}

/// Sums a page of a shard's ledgers at its leader. As an operation, it succeeds only if the shard has a quorum.
#[derive(Serialize, Deserialize)]
struct SumLedgers {
    partition: Id,
    shard: u32,
    period: Period,
    after: Option<ScanKey>,
}

#[derive(Serialize, Deserialize)]
struct SummedPage {
    report: SiteReport,
    next: Option<ScanKey>,
}

#[erased::boxed]
impl Operation for SumLedgers {
    const NAME: &'static str = "ledger.sum_shard";
    const IS_READ_ONLY: bool = true;
    type Output = SummedPage;

    fn partition(&self) -> &Id {
        &self.partition
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<SummedPage> {
        let cx = tx.context();
        let records = cx.records.with_consistency(Consistency::Leader);
        let mut report = SiteReport::new();
        let ledgers = if order_keys::is_shard_complete(cx, self.partition.clone()).await? {
            for currency in index::currencies(&records, &self.partition).await? {
                report.insert(currency, CurrencyReport::default());
            }
            let Period { from_ms, days } = self.period;
            let period_ms = from_ms..from_ms.saturating_add(u64::from(days) * DAY_MS);
            index::ledgers(
                &records,
                &self.partition,
                period_ms,
                self.after.as_ref(),
                LEDGERS_PER_CALL,
            )
            .await?
        } else {
            let scan = KeyScan {
                source: KeySource::Records(Balances::KIND.into()),
                after: self.after.clone(),
                limit: LEDGERS_PER_CALL,
            };
            cx.ports.cluster.scan_keys(self.shard, scan).await?
        };
        let next = ledgers.get(LEDGERS_PER_CALL - 1).cloned();
        for (seller, currency) in ledgers {
            let stored = records.get::<Balances>(&seller, &currency).await?;
            let balances = stored.map(|stored| stored.value).unwrap_or_default();
            let days = read_days(&records, &seller, &currency, self.period).await?;
            let own = CurrencyReport::of_seller(seller, days, balances);
            report.entry(currency).or_default().merge(own);
        }
        Ok(SummedPage { report, next })
    }
}

/// One ledger's totals, by the start of the day.
async fn read_days(
    records: &RecordStore,
    seller: &Id,
    currency: &str,
    period: Period,
) -> Result<BTreeMap<u64, SalesTotals>> {
    let (prefix, mut days) = (format!("{currency}."), BTreeMap::<u64, SalesTotals>::new());
    let mut after = hour_name(currency, period.from_ms.saturating_sub(1));
    loop {
        let page = Page {
            after: Some(&after),
            ..Page::first(HOURS_PER_READ)
        };
        let hours = records.list::<SalesTotals>(seller, page).await?;
        let is_last_page = hours.len() < HOURS_PER_READ;
        for hour in hours {
            let start_ms = hour.name.strip_prefix(&prefix).and_then(|time| time.parse().ok());
            let Some(day) = start_ms.and_then(|start_ms| period.day_start_ms(start_ms)) else {
                return Ok(days);
            };
            *days.entry(day).or_default() += hour.value;
            after = hour.name;
        }
        if is_last_page {
            return Ok(days);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_period_has_whole_days_that_start_on_an_hour() -> Result<()> {
        let seoul = Period::new(Some(15 * HOUR_MS + 59), 2, 0)?;
        assert_eq!(Vec::from_iter(seoul.day_starts_ms()), [15 * HOUR_MS, 39 * HOUR_MS]);
        let days = [14, 15, 38, 39, 62, 63].map(|hour| seoul.day_start_ms(hour * HOUR_MS).map(|ms| ms / HOUR_MS));
        assert_eq!(days, [None, Some(15), Some(15), Some(39), Some(39), None]);

        let recent = Period::new(None, 2, 10 * DAY_MS + 5 * HOUR_MS)?;
        assert_eq!(Vec::from_iter(recent.day_starts_ms()), [9 * DAY_MS, 10 * DAY_MS]);
        assert_eq!(
            Period::new(Some(u64::MAX), 2, 0)?.day_starts_ms().nth(1),
            Some(u64::MAX)
        );
        assert!(Period::new(None, 0, 0).is_err() && Period::new(None, MAX_DAYS + 1, 0).is_err());
        Ok(())
    }
}
