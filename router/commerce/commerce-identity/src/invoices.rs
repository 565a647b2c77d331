//! The operator's monthly invoices to a seller for the commission.
//!
//! The commit of a ledger entry adds its commission to a draft, and the commit that numbers an invoice removes that
//! draft. So each entry is on exactly one invoice, and a series has no gaps.

use crate::status::{DAY_MS, IdentityStatus};
use auction::{Currency, Id};
use commerce_core::{
    context::{Context, Operation, Transaction},
    jobs::{Job, JobAttempt, JobOutcome, RunJob},
    ports::Consistency,
    records::{Erasure, Export, RecordKind, Retention},
    registry::Registry,
    site,
};
use commerce_types::{
    error::Result,
    identity::BusinessDetails,
    ids::short_hash,
    tax::{TaxKind, TaxPosting},
};
use jiff::{Timestamp, civil::Date, tz::Offset};
use serde::{Deserialize, Serialize};

/// A leader whose clock is behind can still post to a month that has ended.
const ISSUE_DELAY_MS: u64 = 3_600_000;

pub(crate) fn register(registry: &mut Registry) {
    registry.kind::<InvoiceBook>().kind::<Invoice>();
    registry.job::<CloseMonth>().operation::<IssueInvoices>();
}

fn local_ms(unix_ms: u64, utc_offset_minutes: i32) -> u64 {
    unix_ms.saturating_add_signed(i64::from(utc_offset_minutes) * 60_000)
}

fn date_at(local_ms: u64) -> Date {
    let time = Timestamp::from_millisecond(local_ms.cast_signed()).unwrap_or_default();
    Offset::UTC.to_datetime(time).date()
}

/// A month's commission in one currency.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct MonthlyCommission {
    /// Such as `2026-11`.
    pub month: String,
    /// The Unix time at which the next month starts.
    pub end_ms: u64,
    /// The currency.
    pub currency: Currency,
    /// For each kind and rate, one line of charges and one of credits.
    pub lines: Vec<TaxPosting>,
}

impl MonthlyCommission {
    fn empty(currency: Currency, at_ms: u64, utc_offset_minutes: i32) -> MonthlyCommission {
        let local_ms = local_ms(at_ms, utc_offset_minutes);
        let local = date_at(local_ms);
        let days_left = u64::from(local.days_in_month().abs_diff(local.day())) + 1;
        MonthlyCommission {
            month: local.strftime("%Y-%m").to_string(),
            end_ms: at_ms + days_left * DAY_MS - local_ms % DAY_MS,
            currency,
            lines: Vec::new(),
        }
    }

    fn add(&mut self, posting: &TaxPosting) {
        let key = |line: &TaxPosting| (line.taxable < 0, line.kind, line.rate_ppm);
        match self.lines.binary_search_by_key(&key(posting), key) {
            Ok(at) => self.lines[at].absorb(posting),
            Err(at) => self.lines.insert(at, posting.clone()),
        }
    }
}

#[derive(Default, Serialize, Deserialize)]
struct InvoiceBook {
    series: String,
    /// The number of invoices in that series.
    issued: u64,
    drafts: Vec<MonthlyCommission>,
}

impl RecordKind for InvoiceBook {
    const KIND: &'static str = "invoice_book";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("sums of the ledger's entries");
    const ERASURE: Erasure = Erasure::Keep("the last month must still be invoiced");
    const RETENTION: Retention = Retention::Permanent;
}

impl InvoiceBook {
    /// A restore can lose invoices that the seller has seen, so it starts a new series.
    fn next_number(&mut self, seller: &Id, restore_epoch: u64) -> String {
        let series = short_hash(&format!("{seller} {restore_epoch}"), 8).to_ascii_uppercase();
        self.issued = if series == self.series { self.issued + 1 } else { 1 };
        self.series = series;
        format!("{}-{:04}", self.series, self.issued)
    }

    fn schedule(&self, tx: &mut Transaction<'_>) -> Result<()> {
        match self.drafts.iter().map(|draft| draft.end_ms).min() {
            Some(end_ms) => tx.schedule_at(&CloseMonth {}, end_ms + ISSUE_DELAY_MS),
            None => Ok(()),
        }
    }
}

/// Named by its month, a dot and its number. It is never rewritten.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Invoice {
    /// The series, and the position in it.
    pub number: String,
    /// The site's date, as `YYYY-MM-DD`.
    pub issued_on: String,
    /// The operator's details at that time.
    pub issuer: BusinessDetails,
    /// The revision of the seller's identity at that time, if they had one.
    pub identity_revision: Option<u64>,
    /// What it charges and credits.
    pub commission: MonthlyCommission,
}

impl RecordKind for Invoice {
    const KIND: &'static str = "commission_invoice";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Verbatim;
    const ERASURE: Erasure = Erasure::Keep("a financial record, which only refers to the seller's identity");
    const RETENTION: Retention = Retention::Permanent;
}

/// Must run in the transaction of each ledger entry.
pub async fn accrue(tx: &mut Transaction<'_>, currency: Currency, postings: &[TaxPosting]) -> Result<()> {
    for posting in postings {
        if !matches!(posting.kind, TaxKind::Commission | TaxKind::ReverseCharge) {
            continue;
        }
        // A payment must not wait for the settings' shard.
        let offset_minutes = tx.context().site.get().map_or(0, |site| site.tax.utc_offset_minutes);
        let mut current = MonthlyCommission::empty(currency, tx.now_ms(), offset_minutes);
        let mut book = tx.get::<InvoiceBook>("").await?.unwrap_or_default();
        let found = book
            .drafts
            .iter()
            .position(|draft| draft.month == current.month && draft.currency == currency);
        if let Some(at) = found {
            book.drafts[at].add(posting);
        } else {
            current.add(posting);
            book.drafts.push(current);
            book.schedule(tx)?;
        }
        tx.put("", &book).await?;
    }
    Ok(())
}

#[derive(Serialize, Deserialize)]
struct CloseMonth {}

impl Job for CloseMonth {
    const TYPE: &'static str = "invoice.close_month";

    /// Every seller's job is due at the same moment, and must delay no other work.
    fn queue(&self) -> String {
        "invoices".into()
    }
}

#[erased::boxed]
impl RunJob for CloseMonth {
    async fn run(&self, cx: &Context, attempt: JobAttempt<'_>) -> Result<JobOutcome> {
        let site = site::refresh(cx, Consistency::Leader).await?;
        let Some(issuer) = site.identity.operator.clone() else {
            return Ok(JobOutcome::RunAt(cx.now_ms() + DAY_MS));
        };
        let issue = IssueInvoices {
            seller: attempt.partition.clone(),
            issuer,
            at_ms: cx.now_ms(),
            utc_offset_minutes: site.tax.utc_offset_minutes,
        };
        cx.call(&issue).await.map(|()| JobOutcome::Done)
    }
}

/// Turns the drafts of past months into invoices. Idempotent.
#[derive(Serialize, Deserialize)]
pub struct IssueInvoices {
    /// The seller.
    pub seller: Id,
    /// The operator's details.
    pub issuer: BusinessDetails,
    /// The Unix time of the issue.
    pub at_ms: u64,
    /// How far the site's dates are ahead of UTC.
    pub utc_offset_minutes: i32,
}

#[erased::boxed]
impl Operation for IssueInvoices {
    const NAME: &'static str = "invoice.issue";
    type Output = ();

    fn partition(&self) -> &Id {
        &self.seller
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        let mut book = tx.get::<InvoiceBook>("").await?.unwrap_or_default();
        let status = tx.get::<IdentityStatus>("").await?.unwrap_or_default();
        let restore_epoch = tx.last_restore().await?.map_or(0, |restore| restore.epoch);
        for commission in std::mem::take(&mut book.drafts) {
            if commission.end_ms > self.at_ms {
                book.drafts.push(commission);
                continue;
            }
            let invoice = Invoice {
                number: book.next_number(&self.seller, restore_epoch),
                issued_on: date_at(local_ms(self.at_ms, self.utc_offset_minutes)).to_string(),
                issuer: self.issuer.clone(),
                identity_revision: status.on_file().map(|submission| submission.revision),
                commission,
            };
            tx.append(&format!("{}.{}", invoice.commission.month, invoice.number), &invoice)?;
        }
        book.schedule(tx)?;
        tx.put("", &book).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_month_ends_at_local_midnight() {
        /// 2027-01-01T00:00:00+09:00.
        const NEW_YEAR_MS: u64 = 1_798_729_200_000;
        for (at_ms, month, end_ms) in [
            (NEW_YEAR_MS - 1, "2026-12", NEW_YEAR_MS),
            (NEW_YEAR_MS, "2027-01", NEW_YEAR_MS + 31 * DAY_MS),
        ] {
            let draft = MonthlyCommission::empty(Currency(*b"KRW"), at_ms, 540);
            assert_eq!((draft.month.as_str(), draft.end_ms), (month, end_ms));
        }
    }

    #[test]
    fn a_restore_starts_a_new_series() {
        let seller = Id::parse("sue").unwrap();
        let mut book = InvoiceBook::default();
        let [first, second, restored] = [0, 0, 7].map(|epoch| book.next_number(&seller, epoch));
        assert_eq!(second, first.replace("-0001", "-0002"));
        assert!(restored.ends_with("-0001") && restored != first, "{restored}");
    }
}
