//! Which transfers can be made, when, and under which idempotency key.

use crate::state::{
    LineIndex, LineState, Money, Order, Payment, PaymentIndex, Transfer, TransferIndex, TransferKind, TransferStatus,
};
use commerce_types::{activity::ChargeActivity, ids::short_hash};

impl Order {
    /// Whether a dispute or a return keeps a line's payout from being made.
    #[must_use]
    pub fn is_payout_held(&self, line: LineIndex) -> bool {
        let own = &self.lines[line];
        let is_waived = own.is_inquiry_waived && !self.payments_for(line).any(Payment::has_blocking_chargeback);
        own.state() == LineState::Disputed
            || own.open_return().is_some()
            || (self.has_open_chargeback(line) && !is_waived)
    }

    /// When the next payout can be requested. It may be in the past, if the seller cannot receive it.
    #[must_use]
    pub fn next_payout_ms(&self) -> Option<u64> {
        let lines = self.line_indexes().filter(|at| !self.is_payout_held(*at));
        lines.filter_map(|at| self.lines[at].payout.due_ms()).min()
    }

    /// A line's transfers of one kind whose status satisfies `is_selected`.
    pub fn transfers_of(
        &self,
        line: LineIndex,
        kind: TransferKind,
        is_selected: impl Fn(TransferStatus) -> bool,
    ) -> Vec<TransferIndex> {
        self.transfers_where(|made| (made.line, made.kind) == (line, kind) && is_selected(made.status))
    }

    /// Whether a job is calling the provider for one of a line's transfers of this kind.
    #[must_use]
    pub fn has_active(&self, line: LineIndex, kind: TransferKind) -> bool {
        !self.transfers_of(line, kind, TransferStatus::is_active).is_empty()
    }

    /// Whether a line has a refund that waits for money which the seller has been paid.
    #[must_use]
    pub fn has_unfunded_refund(&self, line: LineIndex) -> bool {
        let mut flows = self.flows(line).into_iter();
        flows.any(|flow| !flow.refunding.is_zero() && !flow.is_funded())
    }

    /// Whether a payout is in flight that was requested before one of the line's refunds.
    pub(crate) fn has_outdated_payout(&self, line: LineIndex) -> bool {
        let mut flows = self.flows(line).into_iter();
        flows.any(|flow| !flow.paying.is_zero() && flow.paying + flow.credited() > flow.entitlement())
    }

    /// Whether the money of a requested payout has since gone back to the buyer: through the bank, in the dashboard, or
    /// before a restore. The caller must withdraw it: paying and then reversing it lets the seller take it in between.
    #[must_use]
    pub fn would_payout_overdraw(&self, line: LineIndex) -> bool {
        let mut paying = self.flows(line).into_iter().filter(|flow| !flow.paying.is_zero());
        paying.any(|flow| flow.paying + flow.credited() + flow.returned() > flow.amount + flow.reversed)
    }

    fn is_ready(&self, transfer: &Transfer) -> bool {
        let line = transfer.line;
        match transfer.kind {
            _ if !transfer.status.is_active() => false,
            TransferKind::Void | TransferKind::Repayment => true,
            TransferKind::Payout => !self.is_payout_held(line),
            _ if self.has_outdated_payout(line) => false,
            TransferKind::Reversal => true,
            TransferKind::Refund => {
                let is_blocked = self.payments_for(line).any(|payment| payment.has_blocking_chargeback());
                !is_blocked && !self.has_unfunded_refund(line)
            }
        }
    }

    /// The transfers that can be made now. A refund follows the reversal that pays for it.
    #[must_use]
    pub fn ready_transfers(&self) -> Vec<TransferIndex> {
        self.transfers_where(|transfer| self.is_ready(transfer))
    }

    /// Whether one of a line's transfers cannot finish unless something changes: it was refused, or lacks the money
    /// and has no deadline.
    #[must_use]
    pub fn has_stuck_transfer(&self, line: LineIndex) -> bool {
        let is_stuck = |made: &Transfer| match made.status {
            TransferStatus::Refused => true,
            TransferStatus::Failed => made.kind == TransferKind::Refund,
            _ => false,
        };
        let is_unfunded = || self.needs_funds(line) && self.refund_by_ms(line).is_none();
        self.transfers.iter().any(|made| made.line == line && is_stuck(made)) || is_unfunded()
    }

    /// The idempotency key of a transfer's current attempt.
    ///
    /// A key describes its transfer instead of numbering it, so a restore cannot give it another meaning.
    #[must_use]
    pub fn transfer_key(&self, at: TransferIndex) -> String {
        let own = &self.transfers[at];
        let earlier = self.earlier_like(at).filter(|_| own.kind == TransferKind::Payout);
        self.key_of_attempt(at, own.refusals + earlier.map(|other| other.refusals).sum::<u32>())
    }

    /// The key after this many refusals. A provider replays a refusal for as long as it remembers its key.
    pub(crate) fn key_of_attempt(&self, at: TransferIndex, refusals: u32) -> String {
        let own = &self.transfers[at];
        let details = match own.kind {
            TransferKind::Refund | TransferKind::Reversal => {
                let offset: Money = self.earlier_like(at).map(|other| other.amount).sum();
                format!("{:?} {} {offset} {}", own.kind, own.hold, own.amount)
            }
            _ => format!("{:?} {}", own.kind, own.hold),
        };
        let line = self.lines[own.line].transfer_name();
        let hash = short_hash(&details, 8);
        match refusals {
            0 => format!("{line}.transfer-{hash}"),
            _ => format!("{line}.transfer-{hash}.{refusals}"),
        }
    }

    fn earlier_like(&self, at: TransferIndex) -> impl Iterator<Item = &Transfer> {
        let own = &self.transfers[at];
        let earlier = self.transfers[..at.0].iter();
        earlier.filter(move |other| (other.kind, other.line, &other.hold) == (own.kind, own.line, &own.hold))
    }

    /// Whether the order accounts for all the money that has left a charge. It always does once it has recorded
    /// `activity`.
    #[must_use]
    pub fn explains(&self, payment: PaymentIndex, activity: &ChargeActivity) -> bool {
        let flows = self.flows_of_payment(payment);
        let paid: Money = flows.iter().map(|flow| flow.paid + flow.paying).sum();
        let reversed: Money = flows.iter().map(|flow| flow.reversed).sum();
        let refunded: Money = flows.iter().map(|flow| flow.refunded + flow.refunding).sum();
        activity.paid_out() <= paid.excess_over(reversed).get()
            && activity.refunded() <= (refunded + self.payments[payment].refunded_outside()).get()
    }
}
