//! The order model: `(order, actor, action) -> (order, events, ledger postings, effects)`. No I/O and no clock.
//!
//! ```text
//!   awaiting_checkout -> awaiting_payment -> payment_reported -> paid -> shipped -> delivered
//!           |                   |                                  |        |
//!           '--> canceled <-----'                                  '--------'--> refund_due -> refunded
//!
//!   disputed: entered from paid, shipped, delivered or canceled; left for the same state or for refund_due
//! ```
//!
//! The rules in the submodules only change the order and name the event. Postings and effects are derived here from the
//! difference between the old and the new order, so no rule can forget them.

mod action;
mod cancellation;
mod cards;
mod checkout;
mod delivery;
pub mod ledger;
mod order;
mod payment;
pub mod pricing;
mod privacy;
mod records;
mod refunds;
mod restores;
#[cfg(test)]
mod tests;
mod transfers;

pub use action::{Action, ActionName, Actor, Authorization, Effect, Event, EventKind, PaymentMode, Role};
pub use checkout::Quote;
pub use order::{
    Address, CancelReason, Charge, EarlierCharge, Funding, Line, LineState, MAX_LINES, Order, Parcel, Payment,
    PaymentMethod, PaymentStatus, SaleTerms, Transfer, TransferKind,
};
pub use records::FINANCIAL_RECORD;
pub use restores::RestoreAction;
pub use transfers::ExpectedCharge;

use auction::Money;
use commerce_types::{
    cards::{ChargeSource, DeclineReason},
    error::{Error, Result},
};
use ledger::Balances;

/// Request ids that an order remembers.
const REMEMBERED_REQUESTS: usize = 32;

/// An action with everything that its outcome depends on, apart from the order.
#[derive(Clone, Debug)]
pub struct Request {
    /// Who acts.
    pub actor: Actor,
    /// The index of the line that the request names.
    pub line: usize,
    /// What to do.
    pub action: Action,
    /// Identifies the request across retries. A repeat changes nothing, whatever has happened in between.
    pub id: Option<String>,
    /// How buyers pay on this site.
    pub mode: PaymentMode,
    /// Unix time.
    pub now_ms: u64,
}

/// The outcome of an action. All of it must be committed together.
#[derive(Clone, Debug)]
pub struct Transition {
    /// The new state.
    pub order: Order,
    /// The additions to the order's history. Empty for a repeat.
    pub events: Vec<Event>,
    /// The ledger entry. Its amounts sum to zero, and it is empty if no money is affected.
    pub postings: Balances,
    /// What must happen outside the order.
    pub effects: Vec<Effect>,
}

/// An order that a rule is changing.
#[derive(Clone)]
struct Draft<'a> {
    order: Order,
    events: Vec<Event>,
    actor: &'a Actor,
    mode: PaymentMode,
    now_ms: u64,
}

impl Draft<'_> {
    fn record(&mut self, kind: EventKind, lines: &[usize]) {
        if !matches!(kind, EventKind::Created | EventKind::Migrated) {
            lines
                .iter()
                .for_each(|at| self.order.lines[*at].changed_ms = self.now_ms);
        }
        let lines = lines.to_vec();
        self.events.push(Event {
            kind,
            amount: lines.iter().map(|line| self.order.lines[*line].total()).sum(),
            lines,
            actor: self.actor.clone(),
            at_ms: self.now_ms,
        });
    }

    /// Records an event about part of a line's money.
    fn record_amount(&mut self, kind: EventKind, line: usize, amount: Money) {
        self.record(kind, &[line]);
        if let Some(event) = self.events.last_mut() {
            event.amount = amount;
        }
    }

    /// Derives everything that follows from the change.
    fn finish(mut self, before: &Order) -> Transition {
        privacy::erase_if_due(&mut self);
        let (order, events) = (self.order, self.events);
        let mut effects = Vec::new();
        if order.next_deadline_ms() != before.next_deadline_ms() {
            effects.push(Effect::SetDeadline(order.next_deadline_ms()));
        }
        if order.next_payout_ms() != before.next_payout_ms() {
            effects.push(Effect::SetPayoutTime(order.next_payout_ms()));
        }
        let has_new = |calls: fn(&Order) -> Vec<usize>| {
            let known = calls(before);
            calls(&order).iter().any(|call| !known.contains(call))
        };
        effects.extend(has_new(Order::pending_authorizations).then_some(Effect::Collect));
        effects.extend(has_new(Order::ready_transfers).then_some(Effect::Transfer));
        if order.personal_data_ms != before.personal_data_ms {
            effects.push(Effect::MoveRetention {
                from_ms: before.personal_data_ms,
                to_ms: order.personal_data_ms,
            });
        }
        effects.extend((before.lines.len()..order.lines.len()).map(Effect::IndexLine));
        effects.extend((0..events.len()).map(Effect::Publish));
        Transition {
            postings: ledger::position(&order).minus(&ledger::position(before)),
            order,
            events,
            effects,
        }
    }
}

fn wrong_state(line: &Line) -> Error {
    Error::WrongState(format!("the order is {}", line.state.as_str().replace('_', " ")))
}

/// Adds a lot that has just been won or offered.
pub fn add_line(order: &Order, line: Line, actor: &Actor, now_ms: u64) -> Result<Transition> {
    if order.lines.len() >= MAX_LINES {
        return Err(Error::Limit(format!("an order has at most {MAX_LINES} lots")));
    }
    let mut draft = Draft {
        order: order.clone(),
        events: Vec::new(),
        actor,
        mode: PaymentMode::Direct,
        now_ms,
    };
    draft.order.lines.push(line);
    draft.record(EventKind::Created, &[order.lines.len()]);
    Ok(draft.finish(order))
}

/// Replaces an order with one that extends it by lines from an older release, in any state.
#[must_use]
pub fn import(before: &Order, imported: Order, now_ms: u64) -> Transition {
    let (actor, added) = (
        Actor::system(),
        (before.lines.len()..imported.lines.len()).collect::<Vec<_>>(),
    );
    let mut draft = Draft {
        order: imported,
        events: Vec::new(),
        actor: &actor,
        mode: PaymentMode::Direct,
        now_ms,
    };
    checkout::reset_parcels_without_base_fee(&mut draft);
    // Those releases derived this reset when they read an order, so it is not published.
    draft.events.clear();
    draft.record(EventKind::Migrated, &added);
    draft.finish(before)
}

/// Applies an action. An action whose effect the order already shows succeeds without a change.
pub fn apply(order: &Order, request: &Request) -> Result<Transition> {
    let Request {
        actor, line, action, ..
    } = request;
    if *line >= order.lines.len() {
        return Err(Error::NotFound("the order has no such lot".into()));
    }
    if !action.name().is_for(actor.role) {
        return Err(Error::Forbidden("this action is for the other party".into()));
    }
    let mut draft = Draft {
        order: order.clone(),
        events: Vec::new(),
        actor,
        mode: request.mode,
        now_ms: request.now_ms,
    };
    if request.id.as_ref().is_none_or(|id| !order.requests.contains(id)) {
        if needs_page_closed(&draft, *line, action) {
            return Err(Error::PaymentPageOpen);
        }
        dispatch(&mut draft, *line, action)?;
    }
    if let Some(id) = request.id.as_ref().filter(|_| !draft.events.is_empty()) {
        let requests = &mut draft.order.requests;
        requests.push(id.clone());
        requests.drain(..requests.len().saturating_sub(REMEMBERED_REQUESTS));
    }
    Ok(draft.finish(order))
}

/// Whether an action would succeed, were it not for a payment page that is open for its line.
fn needs_page_closed(draft: &Draft<'_>, line: usize, action: &Action) -> bool {
    let page = draft.order.lines[line]
        .payment()
        .filter(|at| draft.order.payments[*at].is_on_page());
    let replaces_page = match action {
        Action::Charge { source, .. } => *source != ChargeSource::PaymentPage,
        Action::Checkout { .. } | Action::MarkPaid { .. } | Action::Cancel | Action::Decline | Action::EndOverdue => {
            true
        }
        _ => false,
    };
    page.filter(|_| replaces_page).is_some_and(|page| {
        let mut closed = draft.clone();
        cards::fail(&mut closed, page, DeclineReason::Abandoned);
        dispatch(&mut closed, line, action).is_ok()
    })
}

fn dispatch(draft: &mut Draft<'_>, line: usize, action: &Action) -> Result<()> {
    match action {
        Action::Checkout {
            address,
            lots,
            total,
            guest_name,
        } => checkout::check_out(draft, line, address, lots, *total, guest_name),
        Action::CorrectAddress { address } => checkout::correct_address(draft, line, address),
        Action::Pay { method, amount } => payment::pay(draft, line, method, *amount),
        Action::Charge { source, amount } => cards::begin(draft, line, source, *amount),
        Action::PayWithoutCheckout { method } => payment::pay_without_checkout(draft, line, method),
        Action::ReportPayment { note, amount } => payment::report(draft, line, note, *amount),
        Action::ConfirmPayment { amount } => payment::confirm(draft, line, *amount),
        Action::MarkPaid { reference, amount } => payment::mark_paid(draft, line, reference, *amount),
        Action::RejectPayment => payment::reject(draft, line),
        Action::FinishAuthorization { payment, result } => payment::finish_authorization(draft, *payment, result),
        Action::Ship {
            carrier,
            tracking_number,
            lots,
        } => delivery::ship(draft, line, carrier, tracking_number, lots),
        Action::ConfirmDelivery => delivery::confirm(draft, line),
        Action::Settle => delivery::settle(draft, line),
        Action::CheckOutWin { address, source } => cards::check_out_win(draft, line, address, source.as_ref()),
        Action::StorePreparedCharge { payment, prepared } => cards::store_prepared(draft, *payment, prepared),
        Action::FinishCharge {
            payment,
            prepared,
            outcome,
        } => cards::finish(draft, *payment, prepared.as_ref(), outcome),
        Action::RecordChargeback { payment, status } => cards::record_chargeback(draft, *payment, *status),
        Action::ReleasePayouts { destination } => {
            transfers::release_payouts(draft, destination);
            Ok(())
        }
        Action::FinishTransfer { transfer } => transfers::finish(draft, *transfer, false),
        Action::RecordRefusal { transfer } => transfers::record_refusal(draft, *transfer),
        Action::CoverByChargeback { transfer } => transfers::finish(draft, *transfer, true),
        Action::Cancel => cancellation::cancel(draft, line),
        Action::Decline => cancellation::cancel_unpaid(draft, line),
        Action::EndOverdue => cancellation::end_overdue(draft, line),
        Action::Refund => cancellation::refund(draft, line),
        Action::RefundInFull => cancellation::refund_in_full(draft, line),
        Action::RefundPart { amount } => refunds::refund_part(draft, line, *amount),
        Action::ConfirmRefund => cancellation::confirm_refund(draft, line),
        Action::SetDeadline { for_ms } => cancellation::set_deadline(draft, line, *for_ms),
        Action::OpenDispute => cancellation::open_dispute(draft, line),
        Action::ResolveDispute { refund } => cancellation::resolve_dispute(draft, line, *refund),
        Action::Expire => {
            cancellation::expire(draft);
            Ok(())
        }
        Action::CancelUnpaid { reason } => cancellation::cancel_all_unpaid(draft, *reason),
        Action::MarkReplaced => {
            draft.order.lines[line].is_replaced = true;
            Ok(())
        }
        Action::Supersede => cancellation::supersede(draft, line),
        Action::AfterRestore(action) => restores::apply(draft, line, action),
        Action::ErasePersonalData { is_deferrable } => {
            privacy::erase(draft, *is_deferrable);
            Ok(())
        }
    }
}

/// The actions that would change a line if `actor` took them now. They are found by trying each one, so the list cannot
/// disagree with the rules. An open payment page hides none, because a request closes it if necessary.
#[must_use]
pub fn available_actions(order: &Order, line: usize, actor: &Actor, mode: PaymentMode, now_ms: u64) -> Vec<ActionName> {
    let mut current = Draft {
        order: order.clone(),
        events: Vec::new(),
        actor,
        mode,
        now_ms,
    };
    if let Some(page) = order.lines[line]
        .payment()
        .filter(|at| order.payments[*at].is_on_page())
    {
        cards::fail(&mut current, page, DeclineReason::Abandoned);
        current.events.clear();
    }
    let changes_order = |action: &Action| {
        let mut draft = current.clone();
        dispatch(&mut draft, line, action).is_ok() && !draft.events.is_empty()
    };
    let examples = Action::examples(current.order.amount_due(line)).into_iter();
    let permitted = examples.filter(|action| action.name().is_for(actor.role));
    permitted.filter(changes_order).map(|action| action.name()).collect()
}
