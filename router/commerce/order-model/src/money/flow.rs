//! Where the money is that the payment provider has received for a line.
//!
//! Everything else derives from these sums: the transfers that are missing, whether a refund may be made, the ledger
//! and the seller's debt.

use crate::state::{LineIndex, LineState, Money, Order, PaymentIndex, TransferKind, TransferStatus};

/// The movements of the part of one hold that covers one line.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Flow {
    /// The line.
    pub line: LineIndex,
    /// The payment.
    pub payment: PaymentIndex,
    /// What the buyer paid.
    pub amount: Money,
    /// What the buyer has been granted back.
    pub granted: Money,
    /// The commission on what is left.
    pub commission: Money,
    /// The tax that the site owes on what is left, and on that commission.
    pub tax: Money,
    /// The part of the processing fee that what is left can pay.
    pub processing_fee: Money,
    /// `Funding::advance`.
    pub advance: Money,
    /// `Funding::is_withheld`.
    pub is_withheld: bool,
    /// Refunds that the provider has made.
    pub refunded: Money,
    /// Refunds that a chargeback or an outside refund has made unnecessary.
    pub covered: Money,
    /// Refunds that an operator has made by hand.
    pub refunded_by_hand: Money,
    /// Refunds that are unfinished.
    pub refunding: Money,
    /// What the provider has paid the seller.
    pub paid: Money,
    /// What an operator has paid the seller by hand.
    pub paid_by_hand: Money,
    /// What unfinished payouts will pay the seller.
    pub paying: Money,
    /// What was credited to the seller's balance instead.
    pub repaid: Money,
    /// What has been taken back from the seller.
    pub reversed: Money,
    /// What unfinished reversals ask for.
    pub reversing: Money,
}

impl Flow {
    /// What the seller should end up with.
    #[must_use]
    pub fn entitlement(&self) -> Money {
        self.amount - self.granted - self.fees()
    }

    /// What the operator keeps, including the tax that they owe.
    #[must_use]
    pub fn fees(&self) -> Money {
        self.commission + self.processing_fee + self.tax
    }

    /// What has gone to the seller in any way, before reversals.
    #[must_use]
    pub fn credited(&self) -> Money {
        self.paid + self.paid_by_hand + self.repaid
    }

    /// What the seller has beyond their entitlement.
    #[must_use]
    pub fn debt(&self) -> Money {
        self.credited().excess_over(self.entitlement() + self.reversed)
    }

    /// Whether its refunds can be made without money that the operator has not agreed to advance.
    #[must_use]
    pub fn is_funded(&self) -> bool {
        self.debt() <= self.advance && !self.is_withheld
    }

    /// What the buyer has got back.
    #[must_use]
    pub fn returned(&self) -> Money {
        self.refunded + self.covered + self.refunded_by_hand
    }

    fn add(&mut self, kind: TransferKind, status: TransferStatus, net: Money) {
        use TransferKind::{Payout, Refund, Repayment, Reversal};
        use TransferStatus::{ByHand, Done, Skipped};
        let sum = match (kind, status) {
            (Refund, Done) => &mut self.refunded,
            (Refund, Skipped) => &mut self.covered,
            (Refund, ByHand) => &mut self.refunded_by_hand,
            (Refund, _) if status.is_unfinished() => &mut self.refunding,
            (Payout, Done) => &mut self.paid,
            (Payout, ByHand) => &mut self.paid_by_hand,
            (Payout, _) if status.is_unfinished() => &mut self.paying,
            (Repayment, _) => &mut self.repaid,
            (Reversal, Done) => &mut self.reversed,
            (Reversal, _) if status.is_unfinished() => &mut self.reversing,
            _ => return,
        };
        *sum += net;
    }
}

impl Order {
    /// One flow for each of a line's payments that the provider has received.
    #[must_use]
    pub fn flows(&self, at: LineIndex) -> Vec<Flow> {
        let positions = 0..self.lines[at].funding.len();
        positions.filter_map(|position| self.flow(at, position)).collect()
    }

    /// The flows of one payment.
    #[must_use]
    pub fn flows_of_payment(&self, payment: PaymentIndex) -> Vec<Flow> {
        let flow_of = |at: LineIndex| {
            let position = self.lines[at].funding.iter().position(|part| part.payment == payment)?;
            self.flow(at, position)
        };
        self.line_indexes().filter_map(flow_of).collect()
    }

    fn flow(&self, at: LineIndex, position: usize) -> Option<Flow> {
        let line = &self.lines[at];
        let funding = self.lines[at].funding[position];
        let hold = self.payments[funding.payment].hold()?;
        let is_ended = line.undisputed_state().is_ended();
        let mut flow = Flow {
            line: at,
            payment: funding.payment,
            amount: funding.amount,
            granted: if is_ended { funding.amount } else { funding.refunded },
            tax: line.site_tax(&funding),
            advance: funding.advance,
            is_withheld: funding.is_withheld,
            ..Flow::default()
        };
        if position == 0 && !is_ended {
            flow.commission = line.commission();
            flow.processing_fee = line
                .processing_fee
                .min(funding.remainder() - flow.commission - flow.tax);
        }
        let mut has_payout = false;
        for made in self.transfers.iter().filter(|made| made.line == at) {
            has_payout |= made.kind == TransferKind::Payout;
            if made.hold == hold {
                flow.add(made.kind, made.status, made.net());
            }
        }
        // Releases before 0.3.0 paid out or refunded whole holds, and stored no transfer.
        if line.is_paid_out() && !has_payout && line.earning.is_none() {
            flow.paid = flow.amount;
        }
        if line.undisputed_state() == LineState::Refunded {
            flow.refunded += flow.amount.excess_over(flow.returned() + flow.refunding);
        }
        Some(flow)
    }
}
