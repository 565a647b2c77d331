//! How a problem ends without a decision: the seller refunds or offers a part, the buyer leaves a seller who cannot
//! ship, or an operator stops waiting for a bank's inquiry.

use super::end_dispute;
use crate::{
    action::{EventKind, Role},
    draft::{Draft, wrong_state},
    rules::{
        cancellation::{self, end_paid, end_unpaid},
        refunds::{check_no_chargeback, refund_part},
        returns,
    },
    state::{CancelReason, DisputeOpener, LineIndex, LineState, Money, Order, ReturnStage},
};
use commerce_types::error::{Error, Result};

impl Order {
    /// Whether this role can have a paid lot refunded, given that its seller will not ship it.
    #[must_use]
    pub fn can_abandon(&self, line: LineIndex, role: Role) -> bool {
        let own = &self.lines[line];
        let may_decide = role == Role::Operator || own.progress.dispute != Some(DisputeOpener::Staff);
        own.undisputed_state() == LineState::Paid && may_decide && check_no_chargeback(self, line).is_ok()
    }
}

/// Ends a sale that its seller cannot complete.
pub(crate) fn abandon(draft: &mut Draft<'_>, line: LineIndex) -> Result<()> {
    if draft.order.lines[line].is_payable() {
        end_unpaid(draft, &[line], CancelReason::SellerUnavailable);
    } else if draft.order.can_abandon(line, draft.actor.role) {
        end_dispute(draft, line);
        end_paid(draft, line, CancelReason::SellerUnavailable);
    } else if !draft.order.lines[line].state().is_ended() {
        return Err(cancellation::not_cancellable(&draft.order.lines[line]));
    }
    Ok(())
}

/// Fails unless the line has a dispute that is the parties' to settle.
pub(crate) fn check_negotiable(order: &Order, line: LineIndex) -> Result<()> {
    check_no_chargeback(order, line)?;
    let own = &order.lines[line];
    match own.progress.dispute {
        Some(DisputeOpener::Party) if own.undisputed_state().is_paid() && !own.is_replaced => Ok(()),
        Some(_) => Err(Error::WrongState("an operator must decide this dispute".into())),
        None => Err(wrong_state(own)),
    }
}

/// Refunds a lot in full, which also settles a complaint about it.
pub(crate) fn refund_in_full(draft: &mut Draft<'_>, line: LineIndex) -> Result<()> {
    if draft.actor.role == Role::Seller && check_negotiable(&draft.order, line).is_ok() {
        end_dispute(draft, line);
    }
    cancellation::refund_in_full(draft, line)
}

fn settle_for(draft: &mut Draft<'_>, line: LineIndex, amount: Money) -> Result<()> {
    check_negotiable(&draft.order, line)?;
    end_dispute(draft, line);
    returns::decide(draft, line, ReturnStage::Settled);
    refund_part(draft, line, amount)
}

/// Makes or replaces an offer, if the buyer could accept it.
pub(crate) fn offer_refund(draft: &mut Draft<'_>, line: LineIndex, amount: Money) -> Result<()> {
    settle_for(&mut draft.clone(), line, amount)?;
    if draft.order.lines[line].refund_offer.replace(amount) != Some(amount) {
        draft.record_amount(EventKind::RefundOffered, line, amount);
    }
    Ok(())
}

pub(crate) fn accept_refund(draft: &mut Draft<'_>, line: LineIndex, seen: Option<u64>) -> Result<()> {
    let Some(offered) = draft.order.lines[line].refund_offer else {
        return Err(Error::WrongState("the seller has no open offer".into()));
    };
    if seen.is_some_and(|amount| offered != amount) {
        return Err(Error::Stale(format!("amount: the seller now offers {offered}")));
    }
    settle_for(draft, line, offered)
}

/// The dispute stays open, for another offer or for an operator.
pub(crate) fn decline_refund(draft: &mut Draft<'_>, line: LineIndex) -> Result<()> {
    check_negotiable(&draft.order, line)?;
    if let Some(amount) = draft.order.lines[line].refund_offer.take() {
        draft.record_amount(EventKind::RefundOfferDeclined, line, amount);
    }
    Ok(())
}

/// Lets a payout go ahead during an inquiry. If that becomes a chargeback, it holds the payout again.
pub(crate) fn release_payout(draft: &mut Draft<'_>, line: LineIndex) -> Result<()> {
    check_no_chargeback(&draft.order, line)?;
    let own = &draft.order.lines[line];
    if own.is_inquiry_waived {
        return Ok(());
    }
    // After a batch, the inquiry still withholds the lot's reserve.
    let has_nothing_held = own.is_paid_out() && own.earning.is_none();
    if !draft.order.has_open_chargeback(line) || !own.state().is_paid() || has_nothing_held {
        return Err(Error::WrongState("the payout is not held by an inquiry alone".into()));
    }
    draft.order.lines[line].is_inquiry_waived = true;
    draft.record(EventKind::PayoutReleased, &[line]);
    Ok(())
}
