//! Receipts. One belongs to its charges, whose times and amounts never change, so only its refunds can grow.
//!
//! A show charges for each win, so charges in quick succession share a receipt. It is issued once none can join it.

use crate::state::{LineIndex, LineState, Order, PaymentIndex, PaymentMethod, PaymentStatus};
use commerce_types::bill::{Bill, BillCharge, timing::PendingCharges};

/// What some charges have paid for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Receipt {
    /// At least one line, in the order in which they were won.
    pub lines: Vec<LineIndex>,
    /// Their amounts, as they were charged.
    pub bill: Bill,
    /// The charges, oldest first.
    pub charges: Vec<BillCharge>,
    /// When it is issued.
    pub timing: PendingCharges,
}

impl Order {
    fn has_shipped_between(&self, from_ms: u64, to_ms: u64) -> bool {
        let mut times = self.parcels.iter().filter_map(|parcel| parcel.shipped_ms);
        times.any(|shipped_ms| (from_ms..=to_ms).contains(&shipped_ms))
    }

    /// Every receipt, oldest first.
    #[must_use]
    pub fn receipts(&self) -> Vec<Receipt> {
        let mut received = self.payments_where(|payment| payment.status() == PaymentStatus::Received);
        received.retain(|at| self.lines.iter().any(|line| line.payment() == Some(*at)));
        received.sort_by_key(|at| self.payments[*at].received_ms);
        let mut groups: Vec<(PendingCharges, Vec<PaymentIndex>)> = Vec::new();
        for at in received {
            let at_ms = self.payments[at].received_ms.unwrap_or(0);
            match groups.last_mut() {
                Some((timing, payments))
                    if timing.admits(at_ms) && !self.has_shipped_between(timing.first_ms, at_ms) =>
                {
                    timing.last_ms = at_ms;
                    payments.push(at);
                }
                _ => groups.push((PendingCharges::new(at_ms, self.show.is_some()), vec![at])),
            }
        }
        let receipt = |(timing, payments): (PendingCharges, Vec<PaymentIndex>)| self.receipt_for(&payments, timing);
        groups.into_iter().map(receipt).collect()
    }

    /// The receipt of a line, or else that of a paid lot in its parcel.
    #[must_use]
    pub fn receipt_of(&self, line: LineIndex) -> Option<Receipt> {
        let receipts = self.receipts();
        let mut candidates = std::iter::once(line).chain(self.billed_with(line));
        candidates.find_map(|at| receipts.iter().find(|receipt| receipt.lines.contains(&at)).cloned())
    }

    /// A refunded lot's shipping fee can move to another lot, with its tax. The sums over a payment stay the same.
    fn receipt_for(&self, payments: &[PaymentIndex], mut timing: PendingCharges) -> Receipt {
        let lines = self.lines_where(|line| line.payment().is_some_and(|at| payments.contains(&at)));
        let mut bill = Bill {
            subtotal: lines.iter().map(|at| self.lines[*at].price.get()).sum(),
            ..Bill::default()
        };
        for line in &self.lines {
            for part in line.funding.iter().filter(|part| payments.contains(&part.payment)) {
                let added_tax = line.if_added(part.tax);
                let is_ended = line.undisputed_state().is_ended();
                bill.total += part.amount.get();
                bill.added_tax += added_tax.get();
                bill.included_tax += (part.tax - added_tax).get();
                bill.refunded += if is_ended { part.amount } else { part.refunded }.get();
                if line.state() == LineState::Disputed {
                    bill.disputed += part.remainder().get();
                }
            }
        }
        bill.paid = bill.total;
        bill.shipping_fee = Some(bill.total.saturating_sub(bill.subtotal + bill.added_tax));
        timing.can_grow &= !self.has_shipped_between(timing.first_ms, u64::MAX);
        let payments = payments.iter().map(|at| &self.payments[*at]);
        timing.awaits_card = payments
            .clone()
            .any(|own| own.hold().is_some() && own.facts.revision == 0);
        let charges = payments.map(|payment| BillCharge {
            at_ms: payment.received_ms,
            amount: payment.amount.get(),
            is_direct: payment.method == PaymentMethod::Direct,
            card: payment.facts.card.clone(),
        });
        Receipt {
            lines,
            bill,
            charges: charges.collect(),
            timing,
        }
    }
}
