//! Converts the sales that cluster versions 4 and 5 stored into lines of an order. No I/O.
//!
//! A migrated order has no commission. An offer that a second-chance offer had replaced cannot be migrated, because
//! those versions overwrote it.

use super::formats::Fulfillment;
use marketplace::order::{Order as StoredOrder, OrderStatus as Stage};
use order_model::{
    Deadline, Funding, Line, LineIndex, LineState, Money, Order, Parcel, Payment, PaymentMethod, PaymentState,
    PaymentStatus, PayoutState, Progress, Stage as LineStage, Transfer, TransferKind,
};
use std::sync::Arc;

/// The current offer of a sold auction.
pub(super) struct StoredSale {
    /// The line as a new sale would have it.
    pub(super) line: Line,
    pub(super) order: Arc<StoredOrder>,
    pub(super) fulfillment: Fulfillment,
}

impl StoredSale {
    fn state(&self) -> LineState {
        let is_confirmed = self.fulfillment.paid_ms.is_some();
        match self.fulfillment.status(&self.order) {
            // The provider refunds a hold by itself. Nothing recorded whether a seller returned a direct payment.
            LineState::Canceled if !self.order.hold.is_empty() => LineState::Refunded,
            LineState::Canceled if is_confirmed => LineState::RefundDue,
            // A confirmation was two writes, and the request failed between them.
            LineState::AwaitingCheckout | LineState::AwaitingPayment | LineState::PaymentReported if is_confirmed => {
                LineState::Paid
            }
            state => state,
        }
    }

    fn parcel(&self) -> Option<Parcel> {
        let stored = &self.fulfillment;
        stored.checkout_ms.or(stored.shipped_ms).map(|_| Parcel {
            address: stored.address.clone(),
            checkout_ms: stored.checkout_ms,
            carrier: stored.carrier.clone(),
            tracking_number: stored.tracking_number.clone(),
            shipped_ms: stored.shipped_ms,
        })
    }

    /// Whether the two lots are in one parcel. Each lot had its own copy of the shipment.
    fn ships_with(&self, other: &StoredSale) -> bool {
        let comparable = |sale: &StoredSale| {
            sale.parcel().map(|parcel| Parcel {
                checkout_ms: None,
                ..parcel
            })
        };
        let combined = &self.fulfillment.combined;
        !combined.is_empty() && *combined == other.fulfillment.combined && comparable(self) == comparable(other)
    }

    /// The lot's payment, with an amount of 0.
    fn payment(&self) -> Option<Payment> {
        let (stored, state) = (&self.fulfillment, self.state());
        let status = match state {
            LineState::PaymentReported => PaymentStatus::Pending,
            state if state.is_paid() || matches!(state, LineState::RefundDue | LineState::Refunded) => {
                PaymentStatus::Received
            }
            // A report that was rejected, or whose order was cancelled.
            _ if stored.reported_ms.is_some() || !stored.payment_note.is_empty() => PaymentStatus::Failed,
            _ => return None,
        };
        let method = match self.order.hold.is_empty() {
            true => PaymentMethod::Direct,
            false => PaymentMethod::Provider,
        };
        let last_change_ms = (state == LineState::Paid).then_some(self.order.changed_ms);
        let pending = Payment::pending(method, Money::ZERO);
        Some(Payment {
            state: match status {
                PaymentStatus::Pending => pending.state.clone(),
                PaymentStatus::Received => PaymentState::Received(self.order.hold.clone()),
                PaymentStatus::Failed => PaymentState::Failed,
            },
            note: stored.payment_note.clone(),
            reported_ms: stored.reported_ms,
            received_ms: stored.paid_ms.or(last_change_ms),
            is_pay_step: status == PaymentStatus::Pending && self.order.status == Stage::Paid,
            ..pending
        })
    }

    fn personal_data_ms(&self) -> Option<u64> {
        let stored = &self.fulfillment;
        let since_ms = stored.checkout_ms.or(stored.reported_ms).or(stored.shipped_ms);
        since_ms.filter(|_| *stored != stored.clone().redacted())
    }
}

/// Appends one buyer's sales to an order.
///
/// A payout or refund that was still pending counts as made, because `payouts` retries it until it is.
pub(super) fn append(order: &mut Order, sales: &[StoredSale]) {
    let first = order.lines.len();
    for (position, sale) in sales.iter().enumerate() {
        let (stored, state) = (&sale.fulfillment, sale.state());
        let companion = sales[..position].iter().position(|earlier| earlier.ships_with(sale));
        let shared_parcel = companion.and_then(|earlier| order.lines[first + earlier].parcel);
        let parcel = shared_parcel.or_else(|| Some(order.add_parcel(sale.parcel()?)));
        let (at, is_paid_out) = (
            LineIndex(first + position),
            state == LineState::Delivered && !sale.order.hold.is_empty(),
        );
        order.lines.push(Line {
            progress: Progress {
                stage: LineStage::of(state, None).unwrap_or(LineStage::AwaitingCheckout),
                dispute: None,
            },
            parcel,
            shipping_fee: Money::new(stored.shipping_fee),
            has_base_fee: stored.has_base_fee,
            deadline: sale.order.due_ms.map_or(Deadline::None, Deadline::Advisory),
            changed_ms: sale.order.changed_ms,
            delivered_ms: (state == LineState::Delivered).then_some(sale.order.changed_ms),
            payout: if is_paid_out {
                PayoutState::Made
            } else {
                PayoutState::Idle
            },
            ..sale.line.clone()
        });
        add_payment(order, at, sale);
        if state.is_unpaid() && stored.is_fee_final {
            let key = Fulfillment::name(&sale.line.auction, sale.line.offer);
            order
                .transfers
                .push(Transfer::new(TransferKind::Void, at, &key, Money::ZERO));
        }
        if !stored.guest_name.is_empty() {
            order.guest_name.clone_from(&stored.guest_name);
        }
        order.personal_data_ms = order.personal_data_ms.max(sale.personal_data_ms());
    }
}

fn add_payment(order: &mut Order, line: LineIndex, sale: &StoredSale) {
    let Some(payment) = sale.payment() else { return };
    // One confirmation covered all reported lots of a shipment.
    let reported = order.parcel_lines(line, |other| other.state() == LineState::PaymentReported);
    let shared = reported.iter().find_map(|other| order.lines[*other].payment());
    let (status, amount) = (payment.status(), order.lines[line].total());
    let at = shared
        .filter(|_| status == PaymentStatus::Pending)
        .unwrap_or_else(|| order.add_payment(payment));
    order.payments[at].amount += amount;
    if status != PaymentStatus::Failed {
        order.lines[line].funding = vec![Funding::new(at, amount)];
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use auction::{Currency, Sale};
    use commerce_types::ids::fixed_id;
    use order_model::{
        Address, SaleTerms,
        ledger::{self, Account},
    };

    fn sale(auction: &'static str, status: Stage, hold: &str, fulfillment: Fulfillment) -> StoredSale {
        let order = StoredOrder::from_sale(Sale {
            seller: fixed_id("sue"),
            buyer: fixed_id("ann"),
            price: 1_000,
            currency: Currency(*b"KRW"),
            runners_up: Vec::new(),
        });
        let hold = hold.to_owned();
        StoredSale {
            line: Line::new(
                fixed_id(auction),
                1,
                fixed_id("ann"),
                Money::new(1_000),
                SaleTerms::default(),
            ),
            order: Arc::new(StoredOrder { status, hold, ..order }),
            fulfillment,
        }
    }

    fn checked_out(shipping_fee: u64) -> Fulfillment {
        Fulfillment {
            checkout_ms: Some(shipping_fee),
            address: Some(Address::default()),
            combined: vec!["a".into(), "b".into()],
            shipping_fee,
            ..Fulfillment::default()
        }
    }

    fn migrated(sales: &[StoredSale]) -> Order {
        let mut order = Order::new(1, fixed_id("sue"), Currency(*b"KRW"), None);
        append(&mut order, sales);
        order
    }

    #[test]
    fn a_payment_survives_in_every_stored_state() {
        let confirmed = Fulfillment {
            paid_ms: Some(7),
            ..checked_out(300)
        };
        // the shard's status | hold | record | state | what the seller and the provider hold
        for (status, hold, record, state, held) in [
            (
                Stage::AwaitingPayment,
                "",
                checked_out(300),
                LineState::AwaitingPayment,
                0,
            ),
            (Stage::AwaitingPayment, "", confirmed.clone(), LineState::Paid, 1_300),
            (Stage::Paid, "", checked_out(300), LineState::PaymentReported, 0),
            (Stage::Paid, "h", checked_out(300), LineState::Paid, 1_300),
            (Stage::Settled, "h", checked_out(300), LineState::Delivered, 1_300),
            (Stage::Lapsed, "", checked_out(300), LineState::Canceled, 0),
            (Stage::Lapsed, "", confirmed, LineState::RefundDue, 1_300),
            (Stage::Lapsed, "h", checked_out(300), LineState::Refunded, 0),
        ] {
            let order = migrated(&[sale("a", status, hold, record)]);
            let balances = ledger::position(&order);
            let cash = balances.of(Account::SellerCash) + balances.of(Account::Escrow);
            assert_eq!((order.lines[0].state(), cash), (state, held), "{status:?} {hold:?}");
            assert!(!order.has_provider_call() && order.next_deadline_ms().is_none());
        }
    }

    #[test]
    fn combined_lots_share_a_parcel_and_a_reported_payment() {
        let reported = |auction, fee| {
            let record = Fulfillment {
                reported_ms: Some(9),
                ..checked_out(fee)
            };
            sale(auction, Stage::AwaitingPayment, "", record)
        };
        let order = migrated(&[reported("a", 300), reported("b", 50)]);
        assert_eq!((order.parcels.len(), order.amount_due(LineIndex(1)).get()), (1, 2_350));
    }

    #[test]
    fn a_hold_that_may_exist_is_released() {
        let record = Fulfillment {
            is_fee_final: true,
            ..checked_out(300)
        };
        let order = migrated(&[sale("a", Stage::AwaitingPayment, "", record)]);
        let transfer = &order.transfers[0];
        assert_eq!((transfer.kind, transfer.hold.as_str()), (TransferKind::Void, "a.1"));
    }
}
