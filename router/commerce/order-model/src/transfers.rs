//! The money that leaves the payment provider: payouts to the seller, refunds to the buyer, and reversals of payouts.
//!
//! A transfer is not withdrawn unless the provider has refused it, because its request may be in flight. A payout is
//! therefore created as late as possible, and a later refund adds a reversal.

use super::{Draft, EventKind, Line, LineState, Order, PaymentMethod, Transfer, TransferKind};
use auction::Money;
use commerce_types::{
    cards::{ChargeRecord, Chargeback},
    error::{Error, Result},
};

/// What the provider's records must show for a payment that it has received.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ExpectedCharge {
    /// The amount charged.
    pub amount: Money,
    /// The sum of its refunds.
    pub refunded: Money,
    /// What the seller has received, after commission and reversals.
    pub paid_out: Money,
    /// Its chargeback.
    pub chargeback: Option<Chargeback>,
    /// A transfer is unfinished, so the provider may be ahead of these sums.
    pub has_pending_calls: bool,
}

impl Order {
    /// The index of the payment that has this hold.
    #[must_use]
    pub fn payment_with_hold(&self, hold: &str) -> Option<usize> {
        let mut payments = self.payments.iter();
        payments.position(|payment| payment.method == PaymentMethod::Provider && payment.reference == hold)
    }

    /// Whether some of a line's money did not pass through the payment provider.
    pub(super) fn has_funding_outside_provider(&self, line: usize) -> bool {
        let mut funding = self.lines[line].funding.iter();
        funding.any(|funding| self.payments[funding.payment].method != PaymentMethod::Provider)
    }

    /// Whether a bank has yet to decide about a payment for this line.
    #[must_use]
    pub fn has_open_chargeback(&self, line: usize) -> bool {
        let mut funding = self.lines[line].funding.iter();
        funding.any(|funding| self.payments[funding.payment].chargeback == Some(Chargeback::Open))
    }

    /// Whether a dispute keeps a line's payout from being made.
    #[must_use]
    pub fn is_payout_held(&self, line: usize) -> bool {
        self.lines[line].state == LineState::Disputed || self.has_open_chargeback(line)
    }

    /// When the next payout can be requested. It may be in the past, if the seller has no payout account.
    #[must_use]
    pub fn next_payout_ms(&self) -> Option<u64> {
        let lines = (0..self.lines.len()).filter(|at| !self.is_payout_held(*at));
        lines.filter_map(|at| self.lines[at].payout_due_ms).min()
    }

    /// The indexes of the transfers that can be made now.
    #[must_use]
    pub fn ready_transfers(&self) -> Vec<usize> {
        let is_ready = |at: &usize| {
            let Transfer { kind, line, .. } = self.transfers[*at];
            let mut earlier = self.transfers[..*at].iter();
            let awaits_payout =
                earlier.any(|other| (other.kind, other.line) == (TransferKind::Payout, line) && !other.is_done);
            match kind {
                TransferKind::Void => true,
                TransferKind::Payout => !self.is_payout_held(line),
                // A processor may refuse a payout that exceeds what the refunds have left of its charge.
                TransferKind::Refund => !self.has_open_chargeback(line) && !awaits_payout,
                TransferKind::Reversal => !awaits_payout,
            }
        };
        let pending = (0..self.transfers.len()).filter(|at| !self.transfers[*at].is_done);
        pending.filter(is_ready).collect()
    }

    /// What the provider's records must show for a payment.
    #[must_use]
    pub fn expected_at_provider(&self, payment: usize) -> ExpectedCharge {
        let payment = &self.payments[payment];
        let mut expected = ExpectedCharge {
            amount: payment.amount,
            chargeback: payment.chargeback,
            ..ExpectedCharge::default()
        };
        for transfer in self.transfers.iter().filter(|made| made.hold == payment.reference) {
            let net = transfer.amount - transfer.commission;
            match transfer.kind {
                _ if !transfer.is_done => expected.has_pending_calls = true,
                _ if transfer.is_skipped => {}
                TransferKind::Payout => expected.paid_out += net,
                TransferKind::Reversal => expected.paid_out = expected.paid_out.saturating_sub(net),
                TransferKind::Refund => expected.refunded += transfer.amount,
                TransferKind::Void => {}
            }
        }
        expected
    }

    /// Whether the order's transfers, done or pending, account for all the money that has left a charge. They do not
    /// after a restore has lost one, or after somebody has made one at the provider.
    #[must_use]
    pub fn explains(&self, payment: usize, record: &ChargeRecord) -> bool {
        let mut most = self.expected_at_provider(payment);
        for pending in self
            .transfers
            .iter()
            .filter(|made| made.hold == record.hold && !made.is_done)
        {
            match pending.kind {
                TransferKind::Payout => most.paid_out += pending.amount - pending.commission,
                TransferKind::Refund => most.refunded += pending.amount,
                TransferKind::Reversal | TransferKind::Void => {}
            }
        }
        record.paid_out <= most.paid_out && record.refunded <= most.refunded
    }
}

/// Requests the payouts that are due. The commission comes out of a line's own payment.
pub(super) fn release_payouts(draft: &mut Draft<'_>, destination: &str) {
    let is_due = |line: &Line| line.payout_due_ms.is_some_and(|due_ms| due_ms <= draft.now_ms);
    let mut due = draft.order.lines_where(is_due);
    due.retain(|at| !draft.order.is_payout_held(*at));
    for at in due {
        let order = &mut draft.order;
        order.lines[at].payout_due_ms = None;
        let line = &order.lines[at];
        for (position, funding) in line.funding.iter().enumerate() {
            let payment = &order.payments[funding.payment];
            if payment.method == PaymentMethod::Provider && funding.remainder() > 0 {
                order.transfers.push(Transfer {
                    commission: if position == 0 { line.commission() } else { 0 },
                    destination: destination.into(),
                    ..Transfer::new(TransferKind::Payout, at, &payment.reference, funding.remainder())
                });
            }
        }
    }
}

/// Returns part of a payment to the buyer if the provider holds it. If the seller has been paid, they give that part
/// back, and the operator gives back `commission` of it.
pub(super) fn add_refund(order: &mut Order, line: usize, payment: usize, amount: Money, commission: Money) {
    let payment = &order.payments[payment];
    if payment.method != PaymentMethod::Provider || amount == 0 {
        return;
    }
    let is_own_payout = |other: &Transfer| (other.kind, other.line) == (TransferKind::Payout, line);
    let has_payout = order.lines[line].is_paid_out || order.transfers.iter().any(is_own_payout);
    let transfer = |kind| Transfer::new(kind, line, &payment.reference, amount);
    order.transfers.push(transfer(TransferKind::Refund));
    if has_payout {
        order.transfers.push(Transfer {
            commission,
            ..transfer(TransferKind::Reversal)
        });
    }
}

fn find(order: &mut Order, transfer: usize) -> Result<&mut Transfer> {
    let found = order.transfers.get_mut(transfer);
    found.ok_or_else(|| Error::NotFound("the order has no such transfer".into()))
}

/// A refused payout of a sale that has ended is dropped, so that the buyer's refund need not wait for the seller's
/// account. A refused refund can then be made by hand.
pub(super) fn record_refusal(draft: &mut Draft<'_>, transfer: usize) -> Result<()> {
    let order = &mut draft.order;
    let refused = find(order, transfer)?;
    let (line, hold, kind) = (refused.line, refused.hold.clone(), refused.kind);
    match kind {
        _ if refused.is_done => {}
        TransferKind::Refund => find(order, transfer)?.is_refused = true,
        TransferKind::Payout if order.lines[line].state.is_ended() => {
            let is_to_seller = |other: &Transfer| matches!(other.kind, TransferKind::Payout | TransferKind::Reversal);
            for other in &mut order.transfers {
                if other.line == line && other.hold == hold && is_to_seller(other) {
                    (other.is_done, other.is_skipped) = (true, true);
                }
            }
        }
        _ => {}
    }
    Ok(())
}

pub(super) fn finish(draft: &mut Draft<'_>, transfer: usize, is_skipped: bool) -> Result<()> {
    let order = &mut draft.order;
    let made = find(order, transfer)?;
    if std::mem::replace(&mut made.is_done, true) {
        return Ok(());
    }
    made.is_skipped = is_skipped;
    let (kind, at, amount) = (made.kind, made.line, made.amount);
    let mut transfers = order.transfers.iter();
    let is_last = !transfers.any(|other| (other.kind, other.line) == (kind, at) && !other.is_done);
    // Money from outside the provider is returned by hand, and confirmed with `Action::ConfirmRefund`.
    let is_all_held = !order.has_funding_outside_provider(at);
    let line = &mut order.lines[at];
    match kind {
        TransferKind::Void => draft.record(EventKind::HoldReleased, &[at]),
        TransferKind::Payout if is_last => {
            line.is_paid_out = true;
            draft.record(EventKind::PaidOut, &[at]);
        }
        TransferKind::Payout => {}
        TransferKind::Reversal => draft.record_amount(EventKind::PayoutReversed, at, amount),
        TransferKind::Refund if is_last && is_all_held && line.state == LineState::RefundDue => {
            line.state = LineState::Refunded;
            draft.record(EventKind::Refunded, &[at]);
        }
        TransferKind::Refund => draft.record_amount(EventKind::RefundSent, at, amount),
    }
    Ok(())
}
