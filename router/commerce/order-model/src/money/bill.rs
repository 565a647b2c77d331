//! A parcel's amounts. Every page, notice and e-mail takes them from [`Order::bill`], so they cannot disagree.
//! They follow the parcel when it is split or joined. A receipt does not: see `receipt`.

use crate::state::{Line, LineIndex, LineState, Order, PaymentStatus};
use commerce_types::{bill::Bill, identity::IdentityTerms};
use std::collections::BTreeMap;

fn awaits_checkout(line: &Line) -> bool {
    line.state() == LineState::AwaitingCheckout && line.funding.is_empty()
}

fn was_canceled_unpaid(line: &Line) -> bool {
    line.undisputed_state() == LineState::Canceled
}

impl Line {
    /// For how many days after the delivery the buyer may withdraw. `None` without that right, or once the sale ended.
    #[must_use]
    pub fn withdrawal_days(&self) -> Option<u64> {
        let terms = self.terms.returns.filter(|_| !self.undisputed_state().is_ended())?;
        Some(terms.withdrawal_days())
    }
}

impl Order {
    /// The lines of a line's bill, in the order in which they were won: those of its parcel, or all that await
    /// checkout. A refunded lot stays on the bill that charged for it. One that was cancelled unpaid stands alone.
    #[must_use]
    pub fn billed_with(&self, line: LineIndex) -> Vec<LineIndex> {
        match &self.lines[line] {
            own if was_canceled_unpaid(own) => vec![line],
            own if awaits_checkout(own) => self.lines_where(awaits_checkout),
            _ => self.parcel_lines(line, |other| !was_canceled_unpaid(other)),
        }
    }

    /// The identities under which these lots were sold. A seller can change theirs between two lots.
    #[must_use]
    pub fn identities_of(&self, lines: &[LineIndex]) -> Vec<IdentityTerms> {
        let identities = lines.iter().filter_map(|at| self.lines[*at].terms.identity);
        let by_revision = BTreeMap::from_iter(identities.map(|terms| (terms.revision, terms)));
        by_revision.into_values().collect()
    }

    /// Every bill, with its first line.
    #[must_use]
    pub fn bills(&self) -> Vec<(LineIndex, Bill)> {
        let mut is_billed = vec![false; self.lines.len()];
        let mut bills = Vec::new();
        for first in self.line_indexes() {
            if !is_billed[first.0] {
                self.billed_with(first).iter().for_each(|at| is_billed[at.0] = true);
                bills.push((first, self.bill(first)));
            }
        }
        bills
    }

    /// The amounts of the lines in [`Order::billed_with`].
    #[must_use]
    pub fn bill(&self, line: LineIndex) -> Bill {
        let mut bill = Bill::default();
        for own in self.billed_with(line).into_iter().map(|at| &self.lines[at]) {
            bill.subtotal += own.price.get();
            bill.added_tax += own.added_tax().get();
            bill.included_tax += (own.tax_amount() - own.added_tax()).get();
            bill.total += own.total().get();
            if !awaits_checkout(own) {
                *bill.shipping_fee.get_or_insert(0) += own.shipping_fee.get();
            }
            let booked = own.booked();
            bill.refunded += booked.refunded.get();
            bill.due += booked.due.get();
            if own.state() == LineState::Disputed {
                bill.disputed += own.total().excess_over(own.refunded()).get();
            }
            for funding in &own.funding {
                if self.payments[funding.payment].status() == PaymentStatus::Received {
                    bill.paid += funding.amount.get();
                }
            }
        }
        bill
    }
}
