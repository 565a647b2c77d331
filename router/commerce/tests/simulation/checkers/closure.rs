//! Every order ends: by its deadlines, or through the actions that its page offers an operator.

use crate::world::State;
use commerce::orders::model::{
    LineState, Order, PaymentStatus, PayoutState, TransferKind,
    TransferStatus::{Failed, Pending, Refused},
};

pub(super) fn check(state: &State, orders: &[Order], found: &mut Vec<String>) {
    if !state.is_wound_down {
        return;
    }
    for order in orders {
        for line in &order.lines {
            let is_held = (line.funding.iter()).any(|part| order.payments[part.payment].hold().is_some());
            let is_finished = match line.state() {
                LineState::Delivered => !is_held || line.payout == PayoutState::Made,
                LineState::Canceled | LineState::Refunded => true,
                _ => false,
            };
            if !is_finished {
                found.push(format!(
                    "{} never ended: {:?}, {:?}",
                    line.auction, line.progress, line.payout
                ));
            }
        }
        // A reversal that has failed has become the seller's debt.
        let unfinished = order.transfers.iter().filter(|made| {
            matches!(made.status, Pending | Refused) || (made.status == Failed && made.kind != TransferKind::Reversal)
        });
        found.extend(unfinished.map(|made| format!("order {} never finished {made:?}", order.id)));
        let pending = order
            .payments
            .iter()
            .filter(|payment| payment.status() == PaymentStatus::Pending);
        found.extend(pending.map(|payment| format!("order {} never finished {payment:?}", order.id)));
    }
    let open = state.of_kind("open_order");
    found.extend(open.map(|entry| format!("order {} of {} is listed as open", entry.name, entry.partition)));
}
