//! Reconciliation: compares the orders and ledgers with the card processor's records. It moves no money.
//!
//! It first walks the processor's charges and compares each with its order. It then walks the sellers, checks that each
//! received payment has a charge and its tax entries, and compares each ledger with its orders. All progress is in a
//! [`Cursor`] of bounded size, so any node can continue.

mod advice;
mod compare;
mod debt_payments;
mod ledger_scan;
mod lost_charges;
mod payouts;
mod tax;
#[cfg(test)]
mod tests;

pub use advice::{Advice, AdvisedLot};
pub use compare::{Finding, FindingKind};

use crate::{check::sellers_after, processor::require_charges};
use auction::Id;
use commerce_core::{context::Context, registry::Registry};
use commerce_orders::provider::{LocateCharge, LocatedCharge, LostChargeState, scanned_epoch};
use commerce_types::{
    cards::ChargeRecord,
    error::{Error, Result},
};
use compare::{compare_account, compare_charge, compare_payment};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use ledger_scan::{ACCOUNTS, ScanOrders, ScanProgress};
use serde::{Deserialize, Serialize};

/// They are in the cursor, which must fit in a URL.
const SELLERS_PER_STEP: usize = 64;
/// Low enough to leave most of the processor's rate limit to live charges.
const MAX_CONCURRENT_CHECKS: usize = 4;
/// How often a charge is read again because its order changed meanwhile.
const MAX_REREADS: usize = 4;

pub(crate) fn register(registry: &mut Registry) {
    registry.operation::<ScanOrders>();
}

/// Where a reconciliation continues. The default is its start.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Cursor(Position);

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Position {
    /// The processor's cursor.
    Charges(Option<String>),
    Sellers(SellerWalk),
}

impl Default for Cursor {
    fn default() -> Cursor {
        Cursor(Position::Charges(None))
    }
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct SellerWalk {
    finished_shards: u32,
    /// The last seller that was read in the next shard.
    after: Option<Id>,
    /// The sellers that remain to be scanned, from the last.
    sellers: Vec<Id>,
    progress: ScanProgress,
}

/// The results of some steps.
#[derive(Clone, Debug, Default)]
pub struct Report {
    /// The number of the processor's charges that were compared with their orders.
    pub charges: u64,
    /// The number of the orders' payments that were looked up at the processor.
    pub payments: u64,
    /// The number of sellers whose ledgers were compared with their orders.
    pub ledgers: u64,
    /// The number of the charges that a restore had lost, and that an order has adopted.
    pub adopted: u64,
    /// The differences, and the calls in flight.
    pub findings: Vec<Finding>,
}

/// Does a bounded amount of work, and adds its results to `report`. Returns `None` after the last step. Charges before
/// the Unix time `since_ms` are left out, but ledgers are always compared in full.
#[erased::boxed]
pub async fn step(cx: &Context, since_ms: u64, cursor: Cursor, report: &mut Report) -> Result<Option<Cursor>> {
    let cards = require_charges(cx)?;
    if cx.ports.cluster.shard_count() == 0 {
        return Err(Error::Unavailable("this node has no cluster map yet".into()));
    }
    let next = match cursor.0 {
        Position::Charges(cursor) => {
            let page = cards.list_charges(since_ms, cursor.as_deref()).await?;
            report.charges += page.charges.len() as u64;
            let checks: Vec<_> = page.charges.into_iter().map(|one| check_charge(cx, one)).collect();
            let checked: Vec<CheckedCharge> = stream::iter(checks)
                .buffered(MAX_CONCURRENT_CHECKS)
                .try_collect()
                .await?;
            for charge in checked {
                report.adopted += u64::from(charge.is_adopted);
                report.findings.extend(charge.findings);
            }
            match page.next {
                Some(next) => Position::Charges(Some(next)),
                None => Position::Sellers(SellerWalk::default()),
            }
        }
        Position::Sellers(mut walk) => {
            match walk.sellers.last().cloned() {
                Some(seller) => walk.scan(cx, seller, since_ms, report).await?,
                None if walk.finished_shards < cx.ports.cluster.shard_count() => walk.find_sellers(cx).await?,
                None => return Ok(None),
            }
            Position::Sellers(walk)
        }
    };
    Ok(Some(Cursor(next)))
}

struct CheckedCharge {
    findings: Vec<Finding>,
    /// A restore had lost it, and an order has it again.
    is_adopted: bool,
}

async fn compare_located(cx: &Context, charge: &ChargeRecord, located: &LocatedCharge) -> Result<CheckedCharge> {
    let order = located.order.as_ref();
    let is_recorded = order.is_some_and(|order| order.payment_with_hold(&charge.hold).is_some());
    let mut findings = match located.lost.as_ref().filter(|_| !is_recorded) {
        None => compare_charge(charge, order, cx.now_ms()),
        Some(lost) if lost.state == LostChargeState::InReview => {
            let why = format!("{} is being compared with its order after a restore", charge.hold);
            return Err(Error::Unavailable(why));
        }
        Some(lost) => {
            let mut found =
                Vec::from_iter(lost_charges::explain(cx, charge, &lost.lots, located.held_order.clone()).await?);
            // Otherwise an order may still adopt the charge with its tax.
            if found.iter().all(|finding| finding.advice != Advice::Wait) {
                found.extend(tax::check_lost(cx, charge, &lost.lots).await?);
            }
            found
        }
    };
    if !require_charges(cx)?.reports_fees() {
        findings.retain(|finding| finding.kind != FindingKind::Fee);
    }
    let is_adopted = is_recorded && located.lost.is_some();
    Ok(CheckedCharge { findings, is_adopted })
}

/// A call can finish between the reads of a charge and of its order. A difference therefore counts only if the order was
/// the same before and after the charge was read. After a restore, it fails until the jobs have settled the charge.
async fn check_charge(cx: &Context, mut charge: ChargeRecord) -> Result<CheckedCharge> {
    scanned_epoch(cx, &charge.payment.seller).await?;
    if charge.payment.is_for_debt()
        && let Some(findings) = debt_payments::check(cx, &charge).await?
    {
        return Ok(CheckedCharge {
            findings,
            is_adopted: false,
        });
    }
    let mut earlier = None;
    for _ in 0..MAX_REREADS {
        let located = cx.call(&LocateCharge(charge.payment.clone())).await?;
        let checked = compare_located(cx, &charge, &located).await?;
        if checked.findings.iter().all(|finding| finding.is_in_flight) || earlier.as_ref() == Some(&located) {
            return Ok(checked);
        }
        earlier = Some(located);
        charge = require_charges(cx)?.charge(&charge.hold).await?.unwrap_or(charge);
    }
    Err(Error::Unavailable(format!(
        "the order of {} keeps changing",
        charge.hold
    )))
}

impl SellerWalk {
    async fn find_sellers(&mut self, cx: &Context) -> Result<()> {
        self.sellers = sellers_after(cx, self.finished_shards + 1, self.after.clone()).await?;
        self.sellers.truncate(SELLERS_PER_STEP);
        self.after = self.sellers.last().cloned();
        self.finished_shards += u32::from(self.after.is_none());
        Ok(())
    }

    async fn scan(&mut self, cx: &Context, seller: Id, since_ms: u64, report: &mut Report) -> Result<()> {
        let (cards, progress) = (require_charges(cx)?, std::mem::take(&mut self.progress));
        let scan = ScanOrders {
            seller,
            since_ms,
            progress,
        };
        let mut page = cx.call(&scan).await?;
        let provider = cx.ports.payments.name();
        for payment in page.payments.iter().filter(|payment| !payment.belongs_to(provider)) {
            report.findings.extend(payment.stranded(&scan.seller));
        }
        page.payments.retain(|payment| payment.belongs_to(provider));
        let reads: Vec<_> = page
            .payments
            .iter()
            .map(|payment| cards.charge(&payment.hold))
            .collect();
        let charges: Vec<_> = stream::iter(reads)
            .buffered(MAX_CONCURRENT_CHECKS)
            .try_collect()
            .await?;
        for (payment, charge) in page.payments.iter().zip(&charges) {
            report.payments += 1;
            report
                .findings
                .extend(compare_payment(&scan.seller, payment, charge.as_ref()));
        }
        for filed in &page.filed {
            report
                .findings
                .extend(Box::pin(tax::check(cx, &scan.seller, filed)).await?);
        }
        let Some(ledger) = page.ledger else {
            self.progress = page.progress;
            return Ok(());
        };
        for ((account, balances), sums) in ACCOUNTS.into_iter().zip(&ledger.balances).zip(&page.progress.sums) {
            (report.findings).extend(compare_account(&scan.seller, account, balances, sums));
        }
        report.findings.extend(payouts::check(cx, &scan.seller, &ledger).await?);
        report.ledgers += 1;
        self.sellers.pop();
        Ok(())
    }
}
