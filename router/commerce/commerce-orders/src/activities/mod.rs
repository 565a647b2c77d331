//! What an order's events add to the inboxes of its buyer and its seller.
//!
//! The seller's inbox is in the order's partition, and the buyer's win travels with the job that lists the purchase.

pub(crate) mod parcels;

pub use parcels::remind_to_pay;

use crate::records::sortable;
use commerce_core::{
    context::{Context, Transaction},
    inbox::{self, Activity, ActivityKind as Kind, Area, OrderLink},
    registry::Registry,
};
use commerce_types::error::Result;
use order_model::{Event, EventKind, Line, LineIndex, LineState, Money, Order, ReturnStage, Role};

pub(super) fn register(registry: &mut Registry) {
    registry.job::<parcels::SyncInbox>().operation::<parcels::SyncInbox>();
}

/// An activity about one line, for the buyer.
fn about(kind: Kind, order: &Order, line: &Line, at_ms: u64) -> Activity {
    // These have one entry for the whole order, so a buyer's ten wins do not give the seller ten.
    let is_per_order = matches!(kind, Kind::Message | Kind::PaymentReceived | Kind::PaymentReported);
    // Each failure covers all that is due by then, so two entries would ask for the same lots twice.
    let is_failure = matches!(kind, Kind::PaymentDeclined | Kind::PaymentRejected);
    let lot = if is_per_order || is_failure {
        String::new()
    } else {
        line.key()
    };
    Activity {
        order: Some(OrderLink {
            seller: order.seller.clone(),
            id: order.id,
            auction: line.auction.clone(),
            offer: line.offer,
            more_lots: 0,
        }),
        ..Activity::new(kind, format!("{}.{}.{lot}", order.seller, order.id), at_ms).titled(&line.title)
    }
}

/// Whether a line is unpaid, and nothing keeps its buyer from paying.
fn awaits_payment(line: &Line) -> bool {
    line.state().is_unpaid()
        && !line.awaits_payout_account
        && line.earlier_charge.is_none()
        && line.limit_hold.is_none()
}

/// Whether the buyer must start the payment themselves.
fn needs_buyer(line: &Line) -> bool {
    awaits_payment(line) && line.payment().is_none() && !line.tax.charges_when_quoted
}

/// What is due on the bills of these lines, less reported transfers. `None` while a fee or a tax is unknown.
fn amount_due(order: &Order, lines: &[LineIndex]) -> Option<u64> {
    if lines.iter().any(|at| order.lines[*at].tax.waiting_since_ms.is_some()) {
        return None;
    }
    let mut bills = order.bills();
    bills.retain(|(first, _)| order.billed_with(*first).iter().any(|at| lines.contains(at)));
    let due: Option<u64> = bills.iter().map(|(_, bill)| bill.shipping_fee.map(|_| bill.due)).sum();
    let billed = bills.iter().flat_map(|(first, _)| order.billed_with(*first));
    let reported = billed.filter(|at| order.lines[*at].state() == LineState::PaymentReported);
    Some(due? - reported.map(|at| order.lines[at].total().get()).sum::<u64>())
}

/// Tells the buyer of a new line.
pub(crate) fn of_new_line(order: &Order, at: LineIndex) -> Activity {
    let line = &order.lines[at];
    let kind = match line.offer {
        1 if needs_buyer(line) => Kind::PaymentDue,
        1 => Kind::Won,
        _ => Kind::Offered,
    };
    Activity {
        amount: Some((line.total().get(), order.currency)),
        ..about(kind, order, line, line.created_ms)
    }
}

/// What an event is to the buyer and to the seller.
fn kinds(order: &Order, event: &Event, line: &Line) -> (Option<Kind>, Option<Kind>) {
    let both = |kind| (Some(kind), Some(kind));
    let is_called_off = line
        .standing_withdrawal()
        .is_some_and(|own| own.stage == ReturnStage::Canceled);
    match event.kind {
        EventKind::Created if line.awaits_payout_account => (None, Some(Kind::PayoutAccountNeeded)),
        // The host of a show has just watched the lot sell.
        EventKind::Created if line.offer == 1 && order.show.is_none() => (None, Some(Kind::Sold)),
        EventKind::DeadlineChanged if needs_buyer(line) && line.offer == 1 => (Some(Kind::PaymentDue), None),
        EventKind::CheckoutReset if line.tax.is_address_refused || needs_buyer(line) => (Some(Kind::PaymentDue), None),
        EventKind::PaymentHeld => both(Kind::PaymentHeld),
        EventKind::PaymentDeclined => (Some(Kind::PaymentDeclined), None),
        EventKind::PaymentReported => (None, Some(Kind::PaymentReported)),
        EventKind::PaymentRejected => (Some(Kind::PaymentRejected), None),
        EventKind::Paid if event.actor.role == Role::System => (None, Some(Kind::PaymentReceived)),
        EventKind::Paid => (Some(Kind::PaymentConfirmed), Some(Kind::PaymentReceived)),
        EventKind::AddressChanged => (None, Some(Kind::AddressChanged)),
        EventKind::Shipped => (Some(Kind::Shipped), None),
        EventKind::Delivered => (Some(Kind::Delivered), None),
        // A batch has one entry for all of its lots.
        EventKind::PaidOut if line.earning.is_none() => (None, Some(Kind::PaidOut)),
        EventKind::Refunded | EventKind::PartlyRefunded => (Some(Kind::Refunded), None),
        EventKind::Withdrawn if is_called_off => (Some(Kind::WithdrawalReceipt), Some(Kind::BuyerCanceled)),
        EventKind::Withdrawn => (Some(Kind::WithdrawalReceipt), Some(Kind::ReturnRequested)),
        EventKind::ReturnShipped => (None, Some(Kind::ReturnShipped)),
        EventKind::ReturnReceived => (None, Some(Kind::ReturnArrived)),
        EventKind::ReturnContested => both(Kind::DisputeOpened),
        EventKind::ReturnClosed => both(Kind::ReturnClosed),
        EventKind::Canceled if is_called_off => (None, None),
        EventKind::Canceled => both(Kind::Canceled),
        EventKind::RefundOffered => (Some(Kind::RefundOffered), None),
        EventKind::RefundOfferDeclined => (None, Some(Kind::RefundOfferDeclined)),
        EventKind::Disputed => both(Kind::DisputeOpened),
        EventKind::DisputeResolved => both(Kind::DisputeResolved),
        EventKind::ChargebackOpened => (None, Some(Kind::Chargeback)),
        EventKind::ChargebackClosed => (None, Some(Kind::DisputeResolved)),
        _ => (None, None),
    }
}

/// The lines that wait for a task.
fn waiting_lines(kind: Kind, order: &Order) -> Vec<LineIndex> {
    order.lines_where(|line| match kind {
        Kind::PaymentReceived => line.state() == LineState::Paid,
        Kind::PaymentReported => line.state() == LineState::PaymentReported,
        Kind::PayoutAccountNeeded => line.awaits_payout_account && line.state().is_unpaid(),
        _ => awaits_payment(line),
    })
}

/// `sequence` is the event's number among those of its seller.
fn of_event(kind: Kind, order: &Order, event: &Event, sequence: u64, line: &Line) -> Activity {
    let (lots, amount) = match kind {
        Kind::PaymentReceived | Kind::PaymentReported => {
            let lines = waiting_lines(kind, order);
            let total: Money = lines.iter().map(|at| order.lines[*at].total()).sum();
            (lines.len(), total)
        }
        // The event has the lot's total, which includes the partial refunds that were announced before.
        Kind::Refunded if event.kind == EventKind::Refunded => (1, event.amount.excess_over(line.refunded())),
        _ => (event.lines.len(), event.amount),
    };
    let mut activity = about(kind, order, line, event.at_ms);
    if !activity.is_running() {
        activity.id = Activity::new(kind, format!("{} {sequence}", activity.id), 0).id;
    }
    activity.is_return = kind == Kind::Canceled && line.standing_withdrawal().is_some();
    // The amount of any other event is the lots' total, which would be mistaken for what was paid out or taken back.
    let has_amount = kind.is_task()
        || matches!(
            kind,
            Kind::Sold | Kind::PaymentConfirmed | Kind::Refunded | Kind::RefundOffered | Kind::WithdrawalReceipt
        );
    activity.amount = (has_amount && !amount.is_zero()).then_some((amount.get(), order.currency));
    if let Some(link) = &mut activity.order {
        link.more_lots = lots.saturating_sub(1);
    }
    activity
}

async fn notify(tx: &mut Transaction<'_>, role: Role, line: &Line, activity: Activity) -> Result<()> {
    if role == Role::Buyer {
        return inbox::emit(tx, &line.buyer, activity);
    }
    let area = Area::Sales;
    inbox::add(tx, &Activity { area, ..activity }).await
}

/// Tells each party of the events that they did not cause themselves, and gives them their receipts and refunds.
pub(crate) async fn record(tx: &mut Transaction<'_>, order: &Order, events: &[Event], sequences: &[u64]) -> Result<()> {
    if events.iter().any(|event| event.kind == EventKind::Migrated) {
        return Ok(());
    }
    for (event, sequence) in events.iter().zip(sequences) {
        let Some(at) = event.lines.last() else { continue };
        let line = &order.lines[*at];
        let (mut for_buyer, for_seller) = kinds(order, event, line);
        if for_buyer == Some(Kind::PaymentDue) {
            tx.schedule(&parcels::SyncInbox::new(&line.buyer, order, Some(event.at_ms)))?;
            for_buyer = None;
        }
        for (role, kind) in [(Role::Buyer, for_buyer), (Role::Seller, for_seller)] {
            let is_told = |kind: &Kind| role != event.actor.role || kind.is_receipt() || *kind == Kind::Refunded;
            if let Some(kind) = kind.filter(is_told) {
                notify(tx, role, line, of_event(kind, order, event, *sequence, line)).await?;
            }
        }
    }
    Ok(())
}

/// Tells a party of a message, without its text. `run` is the number of the message that began its run.
pub async fn record_message(tx: &mut Transaction<'_>, order: &Order, line: &Line, to: Role, run: u32) -> Result<()> {
    let mut activity = about(Kind::Message, order, line, tx.now_ms());
    activity.run = Some(run);
    notify(tx, to, line, activity).await
}

/// Gives a task its current deadline and amount. `None` if it has been done, or its order is gone.
#[erased::boxed]
pub async fn refresh(cx: &Context, activity: Activity) -> Result<Option<Activity>> {
    let is_return = matches!(activity.kind, Kind::WithdrawalReceipt | Kind::ReturnArrived);
    let Some(link) = activity.order.clone().filter(|_| activity.kind.is_task() || is_return) else {
        return Ok(Some(activity));
    };
    let Some(stored) = cx.records.get::<Order>(&link.seller, &sortable(link.id)).await? else {
        return Ok(is_return.then_some(activity));
    };
    let order = stored.value;
    if is_return {
        let open = order.lines_where(|line| line.auction == link.auction && line.open_return().is_some());
        let due_ms = open.first().and_then(|at| order.return_due_ms(*at));
        return Ok(Some(Activity { due_ms, ..activity }));
    }
    let mut waiting = waiting_lines(activity.kind, &order);
    waiting.retain(|at| link.more_lots > 0 || order.lines[*at].auction == link.auction);
    let deadlines = waiting.iter().filter_map(|at| match activity.kind {
        Kind::PaymentReceived => order.ship_by_ms(*at),
        Kind::PaymentReported => None,
        _ => order.lines[*at].deadline.due_ms(),
    });
    let due_ms = deadlines.min();
    let due = amount_due(&order, &waiting).filter(|_| activity.kind == Kind::PaymentDue && order.is_v3());
    let amount = due.map(|due| (due, order.currency)).or(activity.amount);
    Ok((!waiting.is_empty()).then_some(Activity {
        amount,
        due_ms,
        ..activity
    }))
}
