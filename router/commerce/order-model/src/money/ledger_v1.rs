//! How release 0.3.0 posts the money that the payment provider holds.
//!
//! Its nodes compute the same positions while they share the records, so this must never change. Raising an order's
//! format posts the difference to the present rules, which migrates the ledger.

use super::ledger::{Account, Balances};
use crate::state::{Funding, LineIndex, LineState, Money, Order, Transfer, TransferKind};

pub(super) fn post_holds(balances: &mut Balances, order: &Order) {
    for at in order.line_indexes() {
        let line = &order.lines[at];
        let holder = match line.is_paid_out() {
            true => Account::SellerCash,
            false => Account::Escrow,
        };
        for funding in &line.funding {
            let Some(hold) = order.payments[funding.payment].hold() else {
                continue;
            };
            balances.post(holder, Account::Receivable, funding.amount);
            balances.post(Account::RefundsOwed, holder, returned(order, at, funding, hold));
            if line.is_paid_out() && line.payment() == Some(funding.payment) && !line.undisputed_state().is_ended() {
                balances.post(Account::CommissionOwed, Account::SellerCash, line.commission());
            }
        }
    }
}

fn returned(order: &Order, at: LineIndex, funding: &Funding, hold: &str) -> Money {
    if order.lines[at].state() == LineState::Refunded {
        return funding.amount;
    }
    let is_returned = |made: &&Transfer| {
        (made.kind, made.line, made.hold.as_str()) == (TransferKind::Refund, at, hold) && !made.status.is_unfinished()
    };
    order.transfers.iter().filter(is_returned).map(|made| made.amount).sum()
}
