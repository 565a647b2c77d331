//! Keeps a buyer's inbox in step with an order's bills: one entry for all of its wins, and a receipt for each parcel.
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
use commerce_types::{bill::timing::PendingCharges, cards::DeclineReason, error::Result, ids::is_guest};
use order_model::{LineIndex, LineState, Order, Payment};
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

/// What the buyer must pay, or else their latest parcel.
fn wins(order: &Order) -> Option<Activity> {
    let unpaid = lines_to_pay(order);
    let kept = order.lines_where(|line| !line.state().is_ended());
    let latest = kept.last().copied().or(order.line_indexes().next_back())?;
    let bill = order.bill(latest);
    let has_tax = order.lines[latest].tax.waiting_since_ms.is_none();
    let total = bill.shipping_fee.filter(|_| has_tax).map(|_| bill.total);
    let won = of_lots(Kind::Won, order, latest, order.billed_with(latest).len(), total);
    let due = |at: &LineIndex| of_lots(Kind::PaymentDue, order, *at, unpaid.len(), amount_due(order, &unpaid));
    Some(Activity {
        id: Activity::new(Kind::Won, format!("{}.{}", order.seller, order.id), 0).id,
        ..unpaid.last().map_or(won, due)
    })
}

/// Corrects an entry, without making it news again.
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

/// The time up to which an order's charges need no receipt. One that still awaits its e-mail does not count, because
/// it will not show the lots that leave its parcel before then.
async fn covered_ms(tx: &mut Transaction<'_>, order: &Order) -> Result<u64> {
    let erased_ms = SellerStatus::read(tx).await?.erased_ms.unwrap_or(0);
    let mut covered_ms = erased_ms.max(tx.now_ms().saturating_sub(MAX_RECEIPT_AGE_MS));
    for line in &order.lines {
        let entry = tx.get::<InboxEntry>(&about(Kind::Receipt, order, line, 0).id).await?;
        if let Some(sent) = entry.filter(|entry| !entry.awaits_mail) {
            covered_ms = covered_ms.max(sent.activity.at_ms);
        }
    }
    Ok(covered_ms)
}

/// A receipt's time is that of the latest charge that it covers.
async fn send_receipts(tx: &mut Transaction<'_>, order: &Order) -> Result<()> {
    let mut bills = order.bills();
    bills.retain(|(_, bill)| !bill.charges.is_empty());
    if bills.is_empty() {
        return Ok(());
    }
    let covered_ms = covered_ms(tx, order).await?;
    let is_unread = |payment: &Payment| payment.hold().is_some() && payment.facts.revision == 0;
    let mut pending = PendingCharges {
        first_ms: u64::MAX,
        last_ms: 0,
        can_grow: order.show.is_some(),
        awaits_card: tx.context().ports.payments.charges().is_some() && order.payments.iter().any(is_unread),
    };
    let mut receipts = Vec::new();
    for (first, bill) in bills {
        let mut receipt = of_lots(
            Kind::Receipt,
            order,
            first,
            order.billed_with(first).len(),
            Some(bill.paid),
        );
        let entry = tx.get::<InboxEntry>(&receipt.id).await?;
        let since_ms = covered_ms.max(entry.as_ref().map_or(0, |entry| entry.activity.at_ms));
        for charge in &bill.charges {
            if let Some(at_ms) = charge.at_ms.filter(|at_ms| *at_ms > since_ms) {
                pending.first_ms = pending.first_ms.min(at_ms);
                receipt.at_ms = receipt.at_ms.max(at_ms);
            }
        }
        if receipt.at_ms > 0 {
            pending.last_ms = pending.last_ms.max(receipt.at_ms);
            pending.can_grow &= !has_shipped(order, first);
            receipts.push(receipt);
        } else if let Some(entry) = entry {
            amend(tx, entry, receipt).await?;
        }
    }
    if !receipts.is_empty()
        && let Some(due_ms) = pending.wait_until_ms(tx.now_ms())
    {
        return tx.schedule_at(&SyncInbox::new(tx.partition(), order, None), due_ms);
    }
    for receipt in &receipts {
        inbox::add(tx, receipt).await?;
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
