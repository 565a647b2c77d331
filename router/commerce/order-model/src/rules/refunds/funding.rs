//! The deadline of a line's refunds, and their wait for the seller's money until then.
//!
//! Whether the site advances a refund depends on the seller's whole balance, so the caller decides that.

use super::fund;
use crate::{
    action::FundingAction,
    draft::Draft,
    money::Flow,
    state::{Funding, LineIndex, Money, Order, TransferKind},
};

impl Order {
    /// The Unix time at which a line's unfinished refunds stop waiting for the seller's money.
    #[must_use]
    pub fn refund_by_ms(&self, line: LineIndex) -> Option<u64> {
        let funding = self.lines[line].funding.iter();
        funding.filter_map(|part| part.refund_by_ms).min()
    }

    /// The earliest deadline of the refunds that still wait.
    #[must_use]
    pub fn next_advance_ms(&self) -> Option<u64> {
        let waiting = self.line_indexes().filter(|at| self.has_unfunded_refund(*at));
        waiting.filter_map(|at| self.refund_by_ms(at)).min()
    }

    /// Whether an unfinished refund lacks its deadline, or a finished one still has it.
    #[must_use]
    pub fn has_outdated_refund_deadline(&self) -> bool {
        let mut refunds = self.transfers.iter().filter(|made| made.kind == TransferKind::Refund);
        let is_decided = |line| self.refund_by_ms(line).is_some() || self.is_refund_beyond_limit(line);
        self.is_v3() && refunds.any(|made| self.owes_refund(made.line) != is_decided(made.line))
    }

    /// See [`Funding::is_beyond_limit`].
    #[must_use]
    pub fn is_refund_beyond_limit(&self, line: LineIndex) -> bool {
        self.lines[line].funding.iter().any(|part| part.is_beyond_limit)
    }

    /// Whether a line's refund waits for money that no reversal is about to recover.
    #[must_use]
    pub fn needs_funds(&self, line: LineIndex) -> bool {
        self.has_unfunded_refund(line) && !self.has_active(line, TransferKind::Reversal)
    }

    /// What the seller has got from a line beyond their entitlement.
    #[must_use]
    pub fn overpayment(&self, line: LineIndex) -> Money {
        self.flows(line).iter().map(Flow::debt).sum()
    }

    fn owes_refund(&self, line: LineIndex) -> bool {
        self.flows(line).iter().any(|flow| !flow.refunding.is_zero())
    }
}

pub(crate) fn apply(draft: &mut Draft<'_>, line: LineIndex, action: FundingAction) {
    let is_waiting = draft.order.has_unfunded_refund(line);
    match action {
        FundingAction::SetDeadlines { due_ms } => set_deadlines(&mut draft.order, due_ms),
        FundingAction::Fund if is_waiting => fund(draft, line),
        FundingAction::Withhold if is_waiting => set_withheld(&mut draft.order.lines[line].funding, true),
        FundingAction::Release => set_withheld(&mut draft.order.lines[line].funding, false),
        FundingAction::Fund | FundingAction::Withhold => {}
    }
}

pub(super) fn set_withheld(funding: &mut [Funding], is_withheld: bool) {
    for part in funding {
        part.is_withheld = is_withheld;
    }
}

/// A further refund or a retry never postpones a deadline.
fn set_deadlines(order: &mut Order, due_ms: u64) {
    for line in order.line_indexes() {
        let is_owed = order.owes_refund(line);
        for part in &mut order.lines[line].funding {
            part.is_beyond_limit &= is_owed;
            part.refund_by_ms = (is_owed && !part.is_beyond_limit).then_some(part.refund_by_ms.unwrap_or(due_ms));
            part.is_withheld &= is_owed;
        }
    }
}
