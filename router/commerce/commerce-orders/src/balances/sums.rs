//! The running sums and indexes from which a balance is read, so that no request visits a seller's orders.
//!
//! Each order's contribution is stored beside it. Counting an order replaces that contribution, so it can be repeated,
//! and the same step backfills the orders that an older release has left open.

use crate::{
    jobs::payments::schedule_batch,
    records::{LineRef, OpenOrder, sortable},
};
use auction::{AuctionId, Currency, Id};
use commerce_core::{
    context::{Context, Operation, Transaction},
    jobs::{Job, JobAttempt, JobOutcome, RunJob},
    records::{Erasure, Export, Page, RecordKind, Retention},
    registry::Registry,
};
use commerce_types::error::Result;
use order_model::{
    FINANCIAL_RECORD, LineIndex, Money, Order,
    ledger::Balances,
    outlook::{Bucket, Outlook},
};
use serde::{Deserialize, Serialize};

/// The stuck lots whose refunds are summed. Each adds a read to every change of the seller's balance.
const MAX_STUCK_REFUNDS: usize = 20;

const ORDERS_PER_COMMIT: usize = 20;
const DERIVED: Export = Export::Omitted("derived from the orders");

pub(super) fn register(registry: &mut Registry) {
    registry.kind::<CountedOrder>().kind::<BackfillProgress>();
    registry.kind::<Outlook>().kind::<StuckOrder>().kind::<UnsentLot>();
    registry.operation::<BackfillSums>().job::<BackfillSums>();
}

/// What an order has added to the sums, and the names of its index entries. Named by the order's id.
#[derive(Default, PartialEq, Serialize, Deserialize)]
pub struct CountedOrder {
    /// Its part of the sums.
    pub outlook: Outlook,
    /// Its [`StuckOrder`] records.
    pub stuck: Vec<String>,
    /// Its [`UnsentLot`] records.
    pub unsent: Vec<String>,
}

impl RecordKind for CountedOrder {
    const KIND: &'static str = "counted_order";
    const FORMAT: u32 = 1;
    const EXPORT: Export = DERIVED;
    const ERASURE: Erasure = FINANCIAL_RECORD;
    const RETENTION: Retention = Retention::Until("a change leaves the order without unsent money");
}

/// A lot whose payout or refund needs an operator. As a record, it is named by `since_ms` and its line.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StuckOrder {
    /// The lot.
    pub auction: AuctionId,
    /// The offer's number.
    pub offer: u32,
    /// The lot's title.
    pub title: String,
    /// When a missing confirmation makes it stuck, or 0 if a transfer is.
    #[serde(default)]
    pub since_ms: u64,
}

impl StuckOrder {
    pub(super) fn of(order: &Order, at: LineIndex) -> Option<StuckOrder> {
        let line = &order.lines[at];
        Some(StuckOrder {
            since_ms: if order.has_stuck_transfer(at) {
                0
            } else {
                order.confirm_by_ms(at)?
            },
            auction: line.auction.clone(),
            offer: line.offer,
            title: line.title.clone(),
        })
    }
}

impl RecordKind for StuckOrder {
    const KIND: &'static str = "stuck_lot";
    const FORMAT: u32 = 1;
    const EXPORT: Export = DERIVED;
    const ERASURE: Erasure = FINANCIAL_RECORD;
    const RETENTION: Retention = Retention::Until("the lot no longer needs an operator");
}

/// An undisputed lot that awaits a batch. Named by its currency, the time of its credit and its line.
#[derive(Serialize, Deserialize)]
pub struct UnsentLot {
    pub(crate) at: LineRef,
    pub(crate) credited_ms: u64,
    /// The provider's ids of its charges.
    pub(crate) holds: Vec<String>,
}

impl UnsentLot {
    /// The earliest ones in a currency.
    pub(crate) async fn oldest(tx: &mut Transaction<'_>, currency: Currency, limit: usize) -> Result<Vec<UnsentLot>> {
        let page = Page {
            after: Some(currency.as_str()),
            ..Page::first(limit)
        };
        let listed = tx.list::<UnsentLot>(page).await?.into_iter();
        let own = listed.filter(|lot| lot.name.starts_with(currency.as_str()));
        Ok(own.map(|lot| lot.value).collect())
    }
}

impl RecordKind for UnsentLot {
    const KIND: &'static str = "unsent_lot";
    const FORMAT: u32 = 1;
    const EXPORT: Export = DERIVED;
    const ERASURE: Erasure = FINANCIAL_RECORD;
    const RETENTION: Retention = Retention::Until("a batch covers the lot");
}

/// In the seller's partition, with an empty name.
#[derive(Default, Serialize, Deserialize)]
struct BackfillProgress {
    after: Option<String>,
    is_complete: bool,
}

impl RecordKind for BackfillProgress {
    const KIND: &'static str = "outlook_backfill";
    const FORMAT: u32 = 1;
    const EXPORT: Export = DERIVED;
    const ERASURE: Erasure = FINANCIAL_RECORD;
    const RETENTION: Retention = Retention::Permanent;
}

/// Whether the sums include every order. They always include the lots that are paid from the balance.
pub(super) async fn is_complete(tx: &mut Transaction<'_>) -> Result<bool> {
    Ok(tx.get::<BackfillProgress>("").await?.is_some_and(|own| own.is_complete))
}

pub(super) async fn outlook(tx: &mut Transaction<'_>, currency: Currency) -> Result<Outlook> {
    Ok(tx.get(currency.as_str()).await?.unwrap_or_default())
}

/// The unfinished refunds of the first lots with a stuck transfer. It lacks those that this transaction has indexed.
pub(super) async fn stuck_refunds(tx: &mut Transaction<'_>, currency: Currency) -> Result<Money> {
    let mut sum = Money::ZERO;
    for lot in tx.list::<StuckOrder>(Page::first(MAX_STUCK_REFUNDS)).await? {
        if let [_, name, line] = lot.name.split('.').collect::<Vec<_>>()[..]
            && lot.value.since_ms == 0
            && let Ok(line) = line.parse().map(LineIndex)
            && let Some(order) = tx.get::<Order>(name).await?
            && order.currency == currency
            && order.has_stuck_transfer(line)
        {
            for flow in order.flows(line) {
                sum += flow.granted.excess_over(flow.returned());
            }
        }
    }
    Ok(sum)
}

/// Must follow each write of an order, and each time at which one of its payouts becomes due.
pub(crate) async fn count_order(tx: &mut Transaction<'_>, order: &Order) -> Result<()> {
    if !is_counted(tx, order).await? {
        return Ok(());
    }
    let name = sortable(order.id);
    let before = tx.get::<CountedOrder>(&name).await?.unwrap_or_default();
    let after = index_lines(tx, order).await?;
    if before == after {
        return Ok(());
    }
    let mut sum = outlook(tx, order.currency).await?;
    sum.replace(&before.outlook, &after.outlook, tx.now_ms());
    tx.put(order.currency.as_str(), &sum).await?;
    let is_freed = after.outlook.of(Bucket::Withheld) < before.outlook.of(Bucket::Withheld);
    if is_freed || after.unsent.iter().any(|lot| !before.unsent.contains(lot)) {
        schedule_batch(tx, order.currency)?;
    }
    if before.stuck != after.stuck {
        // A transaction cannot list its own writes, so the backfill job updates the staff's list after the commit.
        let seller = order.seller.clone();
        tx.schedule(&BackfillSums { seller })?;
    }
    replace_counted(tx, &name, &before, &after).await
}

/// Repairs an order's contribution and index entries. It leaves the sum to a recount, because a damaged contribution
/// does not show what the sum includes, and a sum that is too high marks unpaid lots as paid out.
pub(super) async fn reindex_order(tx: &mut Transaction<'_>, order: &Order) -> Result<()> {
    if !is_counted(tx, order).await? {
        return Ok(());
    }
    let name = sortable(order.id);
    let before = tx.get::<CountedOrder>(&name).await?.unwrap_or_default();
    let after = index_lines(tx, order).await?;
    replace_counted(tx, &name, &before, &after).await
}

async fn is_counted(tx: &mut Transaction<'_>, order: &Order) -> Result<bool> {
    if order.transfers.is_empty()
        && order.payments.iter().all(|payment| payment.hold().is_none())
        && !order.has_marked_payment()
    {
        return Ok(false);
    }
    // An order of an older format is left to the backfill until that has begun.
    Ok(order.is_v3() || tx.get::<BackfillProgress>("").await?.is_some())
}

/// Stores a contribution, and deletes the index entries that it no longer has.
async fn replace_counted(
    tx: &mut Transaction<'_>,
    name: &str,
    before: &CountedOrder,
    after: &CountedOrder,
) -> Result<()> {
    for gone in &before.stuck {
        if !after.stuck.contains(gone) {
            tx.delete::<StuckOrder>(gone).await?;
        }
    }
    for gone in &before.unsent {
        if !after.unsent.contains(gone) {
            tx.delete::<UnsentLot>(gone).await?;
        }
    }
    match *after == CountedOrder::default() {
        true => tx.delete::<CountedOrder>(name).await,
        false => tx.put(name, after).await,
    }
}

/// Writes an order's index entries, and returns its contribution.
async fn index_lines(tx: &mut Transaction<'_>, order: &Order) -> Result<CountedOrder> {
    let mut counted = CountedOrder {
        outlook: Outlook::of_order(order, tx.now_ms()),
        ..CountedOrder::default()
    };
    for line in order.line_indexes() {
        let name_at = |at_ms: u64| format!("{}.{}.{:02}", sortable(at_ms), sortable(order.id), line.0);
        if let Some(stuck) = StuckOrder::of(order, line) {
            let name = name_at(stuck.since_ms);
            tx.put(&name, &stuck).await?;
            counted.stuck.push(name);
        }
        let own = &order.lines[line];
        if let Some(earning) = own
            .earning
            .filter(|_| own.awaits_batch() && !order.is_payout_held(line))
        {
            let name = format!("{}.{}", order.currency.as_str(), name_at(earning.credited_ms));
            let lot = UnsentLot {
                at: LineRef { order: order.id, line },
                credited_ms: earning.credited_ms,
                holds: own
                    .funding
                    .iter()
                    .filter_map(|part| order.payments[part.payment].hold())
                    .map(String::from)
                    .collect(),
            };
            tx.put(&name, &lot).await?;
            counted.unsent.push(name);
        }
    }
    Ok(counted)
}

/// Counts the next page of a seller's open orders: an operation, and the job that repeats it until none is left.
#[derive(Serialize, Deserialize)]
pub(super) struct BackfillSums {
    pub(super) seller: Id,
}

#[erased::boxed]
impl Operation for BackfillSums {
    const NAME: &'static str = "balance.backfill";
    type Output = ();

    fn partition(&self) -> &Id {
        &self.seller
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        let progress = tx.get::<BackfillProgress>("").await?.unwrap_or_default();
        // Release 0.5.0 did not list overpaid commission, and such a seller may have no job that would.
        for ledger in tx.list::<Balances>(Page::first(super::MAX_CURRENCIES)).await? {
            if let Some(currency) = Currency::parse(&ledger.name) {
                super::waits::note(tx, currency).await?;
            }
        }
        if progress.is_complete {
            return Ok(());
        }
        let page = Page {
            after: progress.after.as_deref(),
            ..Page::first(ORDERS_PER_COMMIT)
        };
        let open = tx.list::<OpenOrder>(page).await?;
        let after = open.get(ORDERS_PER_COMMIT - 1).map(|entry| entry.name.clone());
        let is_complete = after.is_none();
        tx.put("", &BackfillProgress { after, is_complete }).await?;
        for entry in &open {
            if let Some(order) = tx.get::<Order>(&entry.name).await? {
                count_order(tx, &order).await?;
            }
        }
        if is_complete { Ok(()) } else { tx.schedule(self) }
    }
}

impl Job for BackfillSums {
    const TYPE: &'static str = "balance.backfill";

    fn queue(&self) -> String {
        "ledgers".into()
    }
}

#[erased::boxed]
impl RunJob for BackfillSums {
    async fn run(&self, cx: &Context, _: JobAttempt<'_>) -> Result<JobOutcome> {
        cx.call(self).await.map(|()| JobOutcome::Done)
    }
}
