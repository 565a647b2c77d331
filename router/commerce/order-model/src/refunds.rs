//! Partial refunds. The buyer keeps the lot, and the line keeps its state.

use super::{Draft, EventKind, LineState, Order, PaymentMethod, Role, TransferKind, transfers, wrong_state};
use auction::Money;
use commerce_types::error::{Error, Result};

/// Partial refunds of one lot through the provider. It bounds the order's size.
const MAX_PARTIAL_REFUNDS: usize = 10;

/// Takes the amount from the line's own payment first, so that what is left of it always covers the commission.
pub(super) fn refund_part(draft: &mut Draft<'_>, line: usize, amount: Money) -> Result<()> {
    check_refundable(draft, line, amount)?;
    let mut missing = amount;
    for position in 0..draft.order.lines[line].funding.len() {
        let funding = draft.order.lines[line].funding[position];
        let share = missing.min(funding.remainder());
        let is_external = draft.order.payments[funding.payment].method == PaymentMethod::External;
        if share > 0 && is_external && draft.actor.role != Role::Operator {
            return Err(Error::Forbidden(
                "the operator received this payment, and makes its refunds".into(),
            ));
        }
        refund_share(&mut draft.order, line, position, share);
        missing -= share;
    }
    draft.record_amount(EventKind::PartlyRefunded, line, amount);
    Ok(())
}

fn check_refundable(draft: &Draft<'_>, line: usize, amount: Money) -> Result<()> {
    let (order, own) = (&draft.order, &draft.order.lines[line]);
    if !own.undisputed_state().is_paid() || (own.state == LineState::Disputed && draft.actor.role != Role::Operator) {
        return Err(wrong_state(own));
    }
    check_no_chargeback(order, line)?;
    let left = own.total() - own.refunded();
    if !(1..left).contains(&amount) {
        let why = format!("must be above 0 and below {left}; to return all of it, refund the lot in full");
        return Err(Error::invalid("amount", why));
    }
    let refunds = order
        .transfers
        .iter()
        .filter(|made| (made.kind, made.line) == (TransferKind::Refund, line));
    if refunds.count() >= MAX_PARTIAL_REFUNDS {
        return Err(Error::Limit(format!(
            "a lot has at most {MAX_PARTIAL_REFUNDS} partial refunds"
        )));
    }
    Ok(())
}

pub(super) fn check_no_chargeback(order: &Order, line: usize) -> Result<()> {
    if order.has_open_chargeback(line) {
        return Err(Error::WrongState(
            "the buyer's bank must decide the chargeback first".into(),
        ));
    }
    Ok(())
}

fn refund_share(order: &mut Order, line: usize, position: usize, amount: Money) {
    let own = &mut order.lines[line];
    let commission = own.commission();
    own.funding[position].refunded += amount;
    let (payment, returned_commission) = (own.funding[position].payment, commission - own.commission());
    transfers::add_refund(order, line, payment, amount, returned_commission);
}

/// A payment can have passed its base fee on to a lot of another payment. If the bank reverses it, that lot loses only
/// the fee.
pub(super) fn write_off_base_fees(draft: &mut Draft<'_>, payment: usize) {
    for at in draft.order.lines_where(|line| line.undisputed_state().is_paid()) {
        let funding = &draft.order.lines[at].funding;
        let Some(position) = funding
            .iter()
            .position(|part| part.payment == payment && part.remainder() > 0)
        else {
            continue;
        };
        let amount = funding[position].remainder();
        refund_share(&mut draft.order, at, position, amount);
        draft.record_amount(EventKind::PartlyRefunded, at, amount);
    }
}
