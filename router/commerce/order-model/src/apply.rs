//! The model's entry points.

use crate::{
    action::{Action, ActionName, Actor, EventKind, PaymentMode},
    draft::Draft,
    rules::{
        activity, cancellation,
        cards::{self, blocking},
        checkout, deadlines, delivery,
        disputes::{self, complaints},
        payment, privacy, refunds, restores, returns, tax, transfers,
    },
    state::{Line, LineIndex, MAX_LINES, Money, Order},
    transition::{self, Transition},
};
use commerce_types::{
    cards::ChargeSource,
    error::{Error, Result},
};
use strum::VariantArray;

/// Request ids that an order remembers.
const REMEMBERED_REQUESTS: usize = 32;

/// An action with everything that its outcome depends on, apart from the order.
#[derive(Clone, Debug)]
pub struct Request {
    /// Who acts.
    pub actor: Actor,
    /// The line that the request names.
    pub line: LineIndex,
    /// What to do.
    pub action: Action,
    /// Identifies the request across retries. A repeat changes nothing, whatever has happened in between.
    pub id: Option<String>,
    /// How buyers pay on this site.
    pub mode: PaymentMode,
    /// Unix time.
    pub now_ms: u64,
}

/// Adds a lot that has just been won or offered.
pub fn add_line(order: &Order, line: Line, actor: &Actor, now_ms: u64) -> Result<Transition> {
    if order.lines.len() >= MAX_LINES {
        return Err(Error::Limit(format!("an order has at most {MAX_LINES} lots")));
    }
    let draft = Draft::new(order.clone(), actor, PaymentMode::Direct, now_ms);
    transition::run(order, draft, |draft| {
        draft.order.lines.push(line);
        draft.record(EventKind::Created, &[LineIndex(order.lines.len())]);
        Ok(())
    })
}

/// Replaces an order with one that extends it by lines from a release before 0.3.0, in any state.
pub fn import(before: &Order, imported: Order, now_ms: u64) -> Result<Transition> {
    let actor = Actor::system();
    let added = imported.line_indexes().skip(before.lines.len());
    let draft = Draft::new(imported, &actor, PaymentMode::Direct, now_ms);
    transition::run(before, draft, |draft| {
        checkout::reset_parcels_without_base_fee(draft);
        // Those releases derived this reset when they read an order, so it is not published.
        draft.events.clear();
        draft.record(EventKind::Migrated, &Vec::from_iter(added));
        Ok(())
    })
}

/// Applies an action. An action whose effect the order already shows succeeds without a change.
pub fn apply(order: &Order, request: &Request) -> Result<Transition> {
    let Request {
        actor, line, action, ..
    } = request;
    if line.0 >= order.lines.len() {
        return Err(Error::NotFound("the order has no such lot".into()));
    }
    if !action.name().is_for(actor.role) {
        return Err(Error::Forbidden("this action is for the other party".into()));
    }
    let draft = Draft::new(order.clone(), actor, request.mode, request.now_ms);
    let mut changed = transition::run(order, draft, |draft| {
        if request.id.as_ref().is_some_and(|id| order.requests.contains(id)) {
            return Ok(());
        }
        if is_blocked_by_charge(draft, *line, action) {
            return Err(Error::PaymentPageOpen);
        }
        dispatch(draft, *line, action)
    })?;
    if let Some(id) = request.id.as_ref().filter(|_| !changed.events.is_empty()) {
        let requests = &mut changed.order.requests;
        requests.push(id.clone());
        requests.drain(..requests.len().saturating_sub(REMEMBERED_REQUESTS));
    }
    Ok(changed)
}

/// Whether an action must wait until its [`Order::blocking_charges`] are closed.
fn is_blocked_by_charge(draft: &Draft<'_>, line: LineIndex, action: &Action) -> bool {
    let order = &draft.order;
    if order.blocking_charges(line, draft.actor.role, action.name()).is_empty() {
        return false;
    }
    match action {
        Action::Charge { source, .. } => {
            *source != ChargeSource::PaymentPage && succeeds_once_closed(draft, line, action)
        }
        Action::Checkout { .. }
        | Action::MarkPaid { .. }
        | Action::Cancel
        | Action::Abandon
        | Action::Decline
        | Action::EndOverdue => succeeds_once_closed(draft, line, action),
        // The open page of another lot leaves out the base fee.
        _ => action.name() == ActionName::Withdraw && refunds_base_fee(draft, line, action),
    }
}

fn succeeds_once_closed(draft: &Draft<'_>, line: LineIndex, action: &Action) -> bool {
    let mut closed = draft.clone();
    blocking::assume_closed(&mut closed, line, draft.actor.role);
    dispatch(&mut closed, line, action).is_ok()
}

fn refunds_base_fee(draft: &Draft<'_>, line: LineIndex, action: &Action) -> bool {
    let mut after = draft.clone();
    let is_accepted = dispatch(&mut after, line, action).is_ok();
    is_accepted && draft.order.has_base_fee_in_parcel(line) && !after.order.has_base_fee_in_parcel(line)
}

fn dispatch(draft: &mut Draft<'_>, line: LineIndex, action: &Action) -> Result<()> {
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
        Action::Ship {
            carrier,
            tracking_number,
            lots,
        } => delivery::ship(draft, line, carrier, tracking_number, lots),
        Action::ConfirmDelivery => delivery::confirm(draft, line),
        Action::Settle => delivery::settle(draft, line),
        Action::Cancel => cancellation::cancel(draft, line),
        Action::Decline => cancellation::cancel_unpaid(draft, line),
        Action::EndOverdue => deadlines::end_overdue(draft, line),
        Action::Refund => cancellation::refund(draft, line),
        Action::RefundInFull => complaints::refund_in_full(draft, line),
        Action::Abandon => complaints::abandon(draft, line),
        Action::OfferRefund { amount } => complaints::offer_refund(draft, line, Money::new(*amount)),
        Action::AcceptRefund { amount } => complaints::accept_refund(draft, line, *amount),
        Action::DeclineRefund => complaints::decline_refund(draft, line),
        Action::Return { step, lots } => returns::apply(draft, line, step, lots),
        Action::ReleasePayout => complaints::release_payout(draft, line),
        Action::RefundPart { amount } => refunds::refund_part(draft, line, Money::new(*amount)),
        Action::ConfirmRefund => refunds::confirm_refund(draft, line),
        Action::AdvanceRefund => refunds::advance_refund(draft, line),
        Action::ConfirmPayout => transfers::confirm_payout(draft, line),
        Action::RetryTransfers => transfers::retry(draft, line),
        Action::SetDeadline { for_ms } => deadlines::set_deadline(draft, line, *for_ms),
        Action::OpenDispute => disputes::open_dispute(draft, line),
        Action::ResolveDispute { refund } => disputes::resolve_dispute(draft, line, *refund),
        internal => dispatch_internal(draft, line, internal),
    }
}

/// The actions of jobs.
fn dispatch_internal(draft: &mut Draft<'_>, line: LineIndex, action: &Action) -> Result<()> {
    match action {
        Action::FinishAuthorization { payment, result } => payment::finish_authorization(draft, *payment, result)?,
        Action::CheckOutWin { address, source } => cards::check_out_win(draft, line, address, source.as_ref())?,
        Action::StorePreparedCharge { payment, prepared } => cards::store_prepared(draft, *payment, prepared)?,
        Action::HoldCharge { payment, party } => cards::hold(draft, *payment, *party)?,
        Action::ReleaseCharge { period_ms, source } => cards::release(draft, line, *period_ms, source.as_ref())?,
        Action::FinishCharge {
            payment,
            prepared,
            outcome,
        } => cards::finish(draft, *payment, prepared.as_ref(), outcome)?,
        Action::RecordActivity {
            payment,
            revision,
            activity,
        } => activity::record(draft, *payment, *revision, activity)?,
        Action::ReleasePayouts { destination, debt } => transfers::release_payouts(draft, destination, *debt),
        Action::MarkPaidOut => transfers::mark_paid_out(draft, line),
        Action::WithdrawPayout { transfer } => transfers::withdraw_payout(draft, *transfer)?,
        Action::FinishTransfer { transfer, reference } => transfers::finish(draft, *transfer, reference)?,
        Action::RecordPendingRefund {
            transfer,
            attempt,
            reason,
        } => transfers::record_pending(draft, *transfer, *attempt, reason)?,
        Action::RecordRefusal {
            transfer,
            attempt,
            reason,
        } => transfers::record_refusal(draft, *transfer, *attempt, reason)?,
        Action::FundRefunds => refunds::fund_refunds(draft),
        Action::Funding(action) => refunds::funding::apply(draft, line, *action),
        Action::ResumePayment { period_ms, source } => cards::resume(draft, *period_ms, source.as_ref())?,
        Action::Tax(action) => tax::apply(draft, action)?,
        Action::Excuse => deadlines::excuse(draft, line),
        Action::Expire => deadlines::expire(draft),
        Action::CancelUnpaid { reason } => cancellation::cancel_all_unpaid(draft, *reason)?,
        Action::MarkReplaced => draft.order.lines[line].is_replaced = true,
        Action::Supersede => restores::supersede(draft, line)?,
        Action::AfterRestore(action) => restores::apply(draft, line, action)?,
        Action::ErasePersonalData { is_deferrable } => privacy::erase(draft, *is_deferrable),
        Action::Upgrade => {}
        other => {
            return Err(Error::Forbidden(format!(
                "{:?} is not an action of a job",
                other.name()
            )));
        }
    }
    Ok(())
}

/// The actions that would change a line if `actor` took them now. They are found by trying each one, so the list cannot
/// disagree with the rules. An open payment page hides none, because a request closes it if necessary.
#[must_use]
pub fn available_actions(
    order: &Order,
    line: LineIndex,
    actor: &Actor,
    mode: PaymentMode,
    now_ms: u64,
) -> Vec<ActionName> {
    let mut current = Draft::new(order.clone(), actor, mode, now_ms);
    transition::upgrade(order, &mut current);
    blocking::assume_closed(&mut current, line, actor.role);
    current.events.clear();
    let changes_order = |action: &Action| {
        let mut draft = current.clone();
        let is_accepted = dispatch(&mut draft, line, action).is_ok();
        is_accepted && (!draft.events.is_empty() || draft.order.transfers != current.order.transfers)
    };
    let amount_due = current.order.amount_due(line);
    let permitted = ActionName::VARIANTS.iter().filter(|name| name.is_for(actor.role));
    let examples = permitted.filter_map(|name| name.example(amount_due));
    examples.filter(changes_order).map(|action| action.name()).collect()
}
