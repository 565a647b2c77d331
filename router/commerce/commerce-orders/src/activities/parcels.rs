//! Keeps a buyer's inbox in step with an order's bills: one entry for all of its wins, and one for each receipt.
//!
//! [`sync`] derives both from the current order, so it may run late, twice or out of order. It usually runs in a
//! commit that a win or a payment causes anyway.

use super::{about, amount_due, awaits_payment, needs_buyer, waiting_lines};
use crate::{
    jobs::orders::IndexPurchase,
    records::{LineRef, Purchase, sortable},
};
use auction::Id;
use commerce_core::{
    context::{Context, Operation, Transaction},
    guest_owner::{GuestOwner, OWNER_RECORD},
    inbox::{self, Activity, ActivityKind as Kind, InboxEntry},
    jobs::{Job, JobAttempt, JobOutcome, RunJob},
    seller_status::SellerStatus,
};
use commerce_types::{cards::DeclineReason, error::Result, ids::is_guest};
use order_model::{LineIndex, LineState, Order};
use serde::{Deserialize, Serialize};

/// An older charge gets no notice, because the inbox may have dropped the one that it had.
const MAX_RECEIPT_AGE_MS: u64 = 3 * 86_400_000;

fn of_lots(kind: Kind, order: &Order, at: LineIndex, lots: usize, amount: Option<u64>) -> Activity {
    let mut activity = about(kind, order, &order.lines[at], 0);
    activity.amount = amount.map(|amount| (amount, order.currency));
    if let Some(link) = &mut activity.order {
        link.more_lots = lots - 1;
    }
    activity
}

/// The lots that wait for their buyer, also on a page that is open or was left. A decline has a task of its own.
fn lines_to_pay(order: &Order) -> Vec<LineIndex> {
    order.lines_where(|line| {
        let is_on_page = awaits_payment(line) && line.payment().is_some_and(|at| order.payments[at].is_on_page());
        (needs_buyer(line) || is_on_page) && matches!(line.decline_reason, None | Some(DeclineReason::Abandoned))
    })
}

/// Makes the entry of an order's unpaid wins news again, as of a Unix time.
pub fn remind_to_pay(tx: &mut Transaction<'_>, order: &Order, at_ms: u64) -> Result<()> {
    match lines_to_pay(order).last().map(|at| &order.lines[*at]) {
        Some(line) if line.offer == 1 => tx.schedule(&SyncInbox::new(&line.buyer, order, Some(at_ms))),
        _ => Ok(()),
    }
}

/// What the buyer must pay, or else their latest wins. Once those are paid, no refund or shipment changes it.
fn wins(order: &Order) -> Option<Activity> {
    let unpaid = lines_to_pay(order);
    let kept = order.lines_where(|line| line.state() != LineState::Canceled);
    let latest = kept.last().copied().or(order.line_indexes().next_back())?;
    let (lines, bill) = match order.receipt_of(latest).filter(|own| own.lines.contains(&latest)) {
        Some(receipt) => (receipt.lines, receipt.bill),
        None => (order.billed_with(latest), order.bill(latest)),
    };
    let has_tax = order.lines[latest].tax.waiting_since_ms.is_none();
    let total = bill.shipping_fee.filter(|_| has_tax).map(|_| bill.total);
    let won = of_lots(Kind::Won, order, latest, lines.len(), total);
    let due = |at: &LineIndex| of_lots(Kind::PaymentDue, order, *at, unpaid.len(), amount_due(order, &unpaid));
    Some(Activity {
        id: Activity::new(Kind::Won, format!("{}.{}", order.seller, order.id), 0).id,
        ..unpaid.last().map_or(won, due)
    })
}

/// Updates the inbox entry for the wins, without notifying the buyer again.
async fn amend(tx: &mut Transaction<'_>, mut entry: InboxEntry, activity: Activity) -> Result<()> {
    let at_ms = entry.activity.at_ms;
    entry.activity = Activity { at_ms, ..activity };
    tx.put(&entry.activity.id, &entry).await
}

/// Runs in the buyer's partition, with an order that this transaction has read. `news_ms` is the time of a win, or of
/// a new deadline, that makes the entry unread.
pub(crate) async fn sync(tx: &mut Transaction<'_>, order: &Order, news_ms: Option<u64>) -> Result<()> {
    let Some(wins) = wins(order).filter(|_| order.is_v3()) else {
        return Ok(());
    };
    // The order was read after the head, which is always rewritten, so an older read cannot commit later.
    tx.force_commit();
    if is_guest(tx.partition())
        && let Some(owner) = tx.get::<GuestOwner>(OWNER_RECORD).await?
    {
        return tx.schedule(&SyncInbox::new(&owner.account, order, news_ms));
    }
    let entry = tx.get::<InboxEntry>(&wins.id).await?;
    let known_ms = entry.as_ref().map(|entry| entry.activity.at_ms);
    if let Some(at_ms) = news_ms.filter(|_| news_ms > known_ms) {
        inbox::add(tx, &Activity { at_ms, ..wins }).await?;
    } else if let Some(entry) = entry {
        amend(tx, entry, wins).await?;
    }
    send_receipts(tx, order).await
}

/// The time before which an order's charges need no receipt. Release 0.5.0 sent one for each parcel instead.
async fn covered_ms(tx: &mut Transaction<'_>, order: &Order) -> Result<u64> {
    let erased_ms = SellerStatus::read(tx).await?.erased_ms.map_or(0, |at_ms| at_ms + 1);
    let mut covered_ms = erased_ms.max(tx.now_ms().saturating_sub(MAX_RECEIPT_AGE_MS));
    for line in &order.lines {
        let entry = tx.get::<InboxEntry>(&about(Kind::Receipt, order, line, 0).id).await?;
        covered_ms = covered_ms.max(entry.map_or(0, |sent| sent.activity.at_ms));
    }
    Ok(covered_ms)
}

/// A receipt's time is that of its latest charge.
async fn send_receipts(tx: &mut Transaction<'_>, order: &Order) -> Result<()> {
    let mut receipts = order.receipts();
    if !receipts.is_empty() {
        let covered_ms = covered_ms(tx, order).await?;
        receipts.retain(|receipt| receipt.timing.last_ms >= covered_ms);
    }
    for mut receipt in receipts {
        let total = Some(receipt.bill.total);
        let mut notice = of_lots(Kind::Receipt, order, receipt.lines[0], receipt.lines.len(), total);
        notice.at_ms = receipt.timing.last_ms;
        let sent = tx.get::<InboxEntry>(&notice.id).await?;
        if sent.is_some_and(|sent| sent.activity.at_ms >= notice.at_ms) {
            continue;
        }
        receipt.timing.awaits_card &= tx.context().ports.payments.charges().is_some();
        if let Some(due_ms) = receipt.timing.wait_until_ms(tx.now_ms()) {
            return tx.schedule_at(&SyncInbox::new(tx.partition(), order, None), due_ms);
        }
        inbox::add(tx, &notice).await?;
    }
    Ok(())
}

fn has_shipped(order: &Order, at: LineIndex) -> bool {
    order.parcel_of(at).is_some_and(|parcel| parcel.shipped_ms.is_some())
}

/// Schedules a [`sync`] if the change from `old` matters to it, unless the job that lists a new win will run one.
pub(crate) fn track(tx: &mut Transaction<'_>, old: &Order, order: &Order) -> Result<()> {
    let is_tracked = old.lines.len() == order.lines.len();
    let Some(line) = order.line_indexes().next_back().filter(|_| is_tracked) else {
        return Ok(());
    };
    let listing = IndexPurchase {
        buyer: order.lines[line].buyer.clone(),
        name: String::new(),
        purchase: Purchase {
            seller: order.seller.clone(),
            at: LineRef { order: order.id, line },
            added_ms: 0,
        },
        activity: None,
    };
    // Its entry names no amount, and so stays right.
    let is_lone_checkout = line == LineIndex(0)
        && old.lines[line].state() == LineState::AwaitingCheckout
        && order.lines[line].state() == LineState::AwaitingPayment;
    let figures = |order: &Order| {
        let bills = order.bills().into_iter();
        Vec::from_iter(bills.map(|(at, bill)| (bill.total, bill.due, order.show.is_some() && has_shipped(order, at))))
    };
    let reported = |order: &Order| waiting_lines(Kind::PaymentReported, order);
    let is_unchanged = || figures(old) == figures(order) && reported(old) == reported(order);
    if is_lone_checkout || tx.has_scheduled(&listing) || is_unchanged() {
        return Ok(());
    }
    tx.schedule(&SyncInbox::new(&listing.buyer, order, None))
}

/// Reads an order, and runs [`sync`].
#[derive(Serialize, Deserialize)]
pub(crate) struct SyncInbox {
    buyer: Id,
    seller: Id,
    order: u64,
    news_ms: Option<u64>,
}

impl SyncInbox {
    pub(super) fn new(buyer: &Id, order: &Order, news_ms: Option<u64>) -> SyncInbox {
        SyncInbox {
            buyer: buyer.clone(),
            seller: order.seller.clone(),
            order: order.id,
            news_ms,
        }
    }
}

impl Job for SyncInbox {
    const TYPE: &'static str = "order.sync_inbox";

    fn queue(&self) -> String {
        "indexes".into()
    }

    fn key(&self) -> String {
        format!("{}.{}.{}", self.seller, self.order, self.news_ms.unwrap_or(0))
    }
}

#[erased::boxed]
impl RunJob for SyncInbox {
    async fn run(&self, cx: &Context, _: JobAttempt<'_>) -> Result<JobOutcome> {
        cx.call(self).await.map(|()| JobOutcome::Done)
    }
}

#[erased::boxed]
impl Operation for SyncInbox {
    const NAME: &'static str = "order.sync_inbox";
    type Output = ();

    fn partition(&self) -> &Id {
        &self.buyer
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        let order = read(tx.context(), &self.seller, self.order).await?;
        match order {
            Some(order) => sync(tx, &order, self.news_ms).await,
            None => Ok(()),
        }
    }
}

async fn read(cx: &Context, seller: &Id, order: u64) -> Result<Option<Order>> {
    let stored = cx.records.get::<Order>(seller, &sortable(order)).await?;
    Ok(stored.map(|stored| stored.value))
}

/// Tells the buyer of a new line. An offer has an entry of its own, and so does each win in an older format.
pub(crate) async fn add_line(tx: &mut Transaction<'_>, activity: &Activity) -> Result<()> {
    let cx = tx.context();
    if let Some(link) = activity.order.as_ref().filter(|_| activity.kind != Kind::Offered)
        && let Some(order) = read(cx, &link.seller, link.id).await?.filter(Order::is_v3)
    {
        return sync(tx, &order, Some(activity.at_ms)).await;
    }
    inbox::add(tx, activity).await
}
