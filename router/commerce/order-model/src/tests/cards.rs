//! Card payments, payouts, partial refunds and chargebacks.

use super::*;
use Role::{Buyer, Operator, Seller, System};
use TransferKind::{Payout, Refund, Reversal};
use commerce_types::cards::{ChargeOutcome, ChargeRecord, Chargeback, PaymentRef, PreparedCharge};

fn win() -> Action {
    let (customer, card) = ("customer".into(), "card".into());
    Action::CheckOutWin {
        address: address("Main Street 1"),
        source: Some(ChargeSource::SavedCard { customer, card }),
    }
}

fn prepared(id: &str) -> PreparedCharge {
    PreparedCharge {
        id: id.into(),
        url: None,
    }
}

fn chargeback(status: Chargeback) -> Action {
    Action::RecordChargeback { payment: 0, status }
}

impl Shop {
    fn finish_charge(&mut self, payment: usize, outcome: ChargeOutcome) {
        let prepared = prepared("intent");
        let store = Action::StorePreparedCharge {
            payment,
            prepared: prepared.clone(),
        };
        self.ok(System, 0, store);
        let prepared = Some(prepared);
        self.ok(
            System,
            0,
            Action::FinishCharge {
                payment,
                prepared,
                outcome,
            },
        );
    }

    /// One lot, charged and shipped.
    fn shipped() -> Shop {
        let mut shop = Shop::new(1, PaymentMode::Provider);
        shop.ok(System, 0, win());
        shop.finish_charge(0, ChargeOutcome::Paid("hold".into()));
        shop.ok(Seller, 0, ship("1", None));
        shop
    }

    /// Requests the due payouts, makes every ready transfer, and returns the kind, amount and commission of each.
    fn transfer(&mut self) -> Vec<(TransferKind, Money, Money)> {
        self.ok(System, 0, release());
        let mut made = Vec::new();
        while let Some(&transfer) = self.order.ready_transfers().first() {
            let Transfer {
                kind,
                amount,
                commission,
                ..
            } = self.order.transfers[transfer];
            made.push((kind, amount, commission));
            self.ok(System, 0, Action::FinishTransfer { transfer });
        }
        made
    }

    fn win_another(&mut self) {
        let at = self.order.lines.len();
        let line = Line {
            due_ms: Some(48 * HOUR_MS),
            expires: true,
            ..Line::new(lot(at), 1, fixed_id("ann"), 10_000, TERMS)
        };
        self.commit(add_line(&self.order, line, &Actor::system(), 0).unwrap());
        self.ok(System, at, win());
    }
}

#[test]
fn later_wins_join_the_parcel_and_pay_the_additional_fee() {
    let mut shop = Shop::new(0, PaymentMode::Provider);
    shop.win_another();
    shop.win_another();
    shop.finish_charge(0, ChargeOutcome::Failed(DeclineReason::Declined));
    shop.finish_charge(1, ChargeOutcome::Paid("hold".into()));
    shop.win_another();
    let amounts: Vec<Money> = shop.order.payments.iter().map(|payment| payment.amount).collect();
    assert_eq!(
        amounts,
        [13_000, 10_500, 23_500],
        "the third charge also covers the declined lot"
    );
    assert_eq!(shop.order.parcels.len(), 1);
}

#[test]
fn only_the_committed_object_decides_a_charge() {
    let mut shop = Shop::new(1, PaymentMode::Provider);
    shop.ok(System, 0, win());
    for id in ["first", "second"] {
        shop.ok(
            System,
            0,
            Action::StorePreparedCharge {
                payment: 0,
                prepared: prepared(id),
            },
        );
    }
    let fail = |prepared| Action::FinishCharge {
        payment: 0,
        prepared,
        outcome: ChargeOutcome::Failed(DeclineReason::Declined),
    };
    assert_eq!(shop.ok(System, 0, fail(None)), []);
    assert_eq!(shop.ok(System, 0, fail(Some(prepared("second")))), []);
    assert_eq!(
        shop.ok(System, 0, fail(Some(prepared("first")))),
        [EventKind::PaymentDeclined]
    );
}

#[test]
fn an_open_page_must_be_closed_before_the_sale_ends() {
    let mut shop = Shop::new(1, PaymentMode::Provider);
    shop.ok(Buyer, 0, checkout(&[]));
    shop.ok(
        Buyer,
        0,
        Action::Charge {
            source: ChargeSource::PaymentPage,
            amount: None,
        },
    );
    assert_eq!(shop.act(Seller, 0, Action::Cancel), Err(Error::PaymentPageOpen));
    let early = shop.act(Seller, 0, Action::EndOverdue);
    assert!(
        matches!(early, Err(Error::WrongState(_))),
        "a refused action leaves the page open"
    );
    let seller = shop.request(Seller, 0, Action::Cancel).actor;
    assert!(available_actions(&shop.order, 0, &seller, shop.mode, 0).contains(&ActionName::Cancel));
}

#[test]
fn a_seller_cannot_release_their_own_payout() {
    for action in [Action::ConfirmDelivery, Action::Settle] {
        let mut shop = Shop::shipped();
        shop.ok(Seller, 0, action.clone());
        shop.ok(Seller, 0, Action::ConfirmDelivery);
        assert_eq!((shop.transfer(), shop.order.is_open()), (vec![], true));
        let mut accepted = shop.clone();
        accepted.ok(Buyer, 0, Action::ConfirmDelivery);
        assert_eq!(accepted.transfer(), [(Payout, 13_000, 1_000)]);
        shop.now_ms += TERMS.payout_delay_ms;
        assert_eq!(shop.transfer(), [(Payout, 13_000, 1_000)]);
    }
}

#[test]
fn a_dispute_holds_the_payout_even_after_it_was_requested() {
    for is_requested in [false, true] {
        let mut shop = Shop::shipped();
        shop.ok(Buyer, 0, Action::ConfirmDelivery);
        if is_requested {
            shop.ok(System, 0, release());
        }
        shop.ok(Buyer, 0, Action::OpenDispute);
        assert_eq!(shop.transfer(), []);
        assert!(shop.act(Seller, 0, Action::ResolveDispute { refund: false }).is_err());
        shop.ok(Operator, 0, Action::ResolveDispute { refund: false });
        assert_eq!(shop.transfer(), [(Payout, 13_000, 1_000)]);
    }
}

#[test]
fn a_refund_does_not_overtake_a_requested_payout() {
    let mut shop = Shop::shipped();
    shop.ok(Buyer, 0, Action::ConfirmDelivery);
    shop.ok(System, 0, release());
    shop.ok(Seller, 0, Action::RefundPart { amount: 3_000 });
    assert_eq!(shop.order.ready_transfers(), [0]);
    let made = [(Payout, 13_000, 1_000), (Refund, 3_000, 0), (Reversal, 3_000, 300)];
    assert_eq!(shop.transfer(), made);
}

#[test]
fn partial_refunds_lower_the_payout_or_reverse_part_of_it() {
    let mut shop = Shop::shipped();
    shop.ok(Seller, 0, Action::RefundPart { amount: 2_000 });
    assert_eq!(shop.ledger.of(Account::RefundsOwed), -2_000);
    shop.ok(Buyer, 0, Action::ConfirmDelivery);
    assert_eq!(shop.transfer(), [(Refund, 2_000, 0), (Payout, 11_000, 800)]);
    shop.ok(Seller, 0, Action::RefundPart { amount: 3_000 });
    assert_eq!(shop.transfer(), [(Refund, 3_000, 0), (Reversal, 3_000, 300)]);
    let expected = shop.order.expected_at_provider(0);
    assert_eq!((expected.refunded, expected.paid_out), (5_000, 7_500));
    assert_eq!(
        (shop.ledger.of(Account::SellerCash), shop.ledger.of(Account::Escrow)),
        (7_500, 0)
    );
    for amount in [0, 8_000, Money::MAX] {
        assert!(matches!(
            shop.act(Seller, 0, Action::RefundPart { amount }),
            Err(Error::Invalid { .. })
        ));
    }
    shop.ok(Seller, 0, Action::RefundInFull);
    assert_eq!(shop.transfer(), [(Refund, 8_000, 0), (Reversal, 8_000, 500)]);
    let nothing_left = [
        (Account::Sales, -10_000),
        (Account::Shipping, -3_000),
        (Account::Refunds, 13_000),
    ];
    assert_eq!(shop.balances(), nothing_left);
}

#[test]
fn only_the_bank_ends_a_chargeback() {
    let mut shop = Shop::shipped();
    shop.ok(Buyer, 0, Action::ConfirmDelivery);
    shop.ok(System, 0, chargeback(Chargeback::Open));
    assert_eq!((shop.states(), shop.transfer()), (vec![LineState::Disputed], vec![]));
    for action in [
        Action::ResolveDispute { refund: false },
        Action::RefundPart { amount: 1 },
    ] {
        assert!(matches!(shop.act(Operator, 0, action), Err(Error::WrongState(_))));
    }
    shop.ok(System, 0, chargeback(Chargeback::Won));
    shop.ok(System, 0, chargeback(Chargeback::Open));
    assert_eq!(shop.transfer(), [], "a charge can be disputed twice");
    shop.ok(System, 0, chargeback(Chargeback::Won));
    assert_eq!(shop.transfer(), [(Payout, 13_000, 1_000)]);
    shop.ok(System, 0, chargeback(Chargeback::Lost));
    shop.ok(System, 0, Action::CoverByChargeback { transfer: 1 });
    assert_eq!(shop.transfer(), [(Reversal, 13_000, 1_000)]);
    let expected = shop.order.expected_at_provider(0);
    assert_eq!(
        (shop.states(), expected.refunded, expected.paid_out),
        (vec![LineState::Refunded], 0, 0)
    );
}

#[test]
fn the_bank_does_not_decide_the_buyers_own_dispute() {
    let mut shop = Shop::shipped();
    shop.ok(Buyer, 0, Action::ConfirmDelivery);
    shop.ok(Buyer, 0, Action::OpenDispute);
    for status in [Chargeback::Open, Chargeback::Won] {
        shop.ok(System, 0, chargeback(status));
    }
    assert_eq!((shop.states(), shop.transfer()), (vec![LineState::Disputed], vec![]));
}

#[test]
fn a_win_does_not_charge_for_a_lot_that_a_restore_has_recreated() {
    let mut shop = Shop::new(1, PaymentMode::Provider);
    shop.order.lines[0].expires = false;
    shop.win_another();
    assert_eq!(shop.order.payments[0].amount, 13_000);
    assert_eq!(shop.states()[0], LineState::AwaitingCheckout);
}

#[test]
fn a_refused_payout_does_not_block_the_refund_of_its_lot() {
    let mut shop = Shop::shipped();
    shop.ok(Buyer, 0, Action::ConfirmDelivery);
    shop.ok(System, 0, release());
    shop.ok(System, 0, Action::RecordRefusal { transfer: 0 });
    assert_eq!(shop.order.ready_transfers(), [0], "the seller is still owed it");
    shop.ok(Operator, 0, Action::RefundInFull);
    shop.ok(System, 0, Action::RecordRefusal { transfer: 0 });
    assert_eq!(shop.transfer(), [(Refund, 13_000, 0)]);
    let expected = shop.order.expected_at_provider(0);
    assert_eq!((expected.refunded, expected.paid_out), (13_000, 0));
    assert!(!shop.order.is_open());
}

#[test]
fn only_an_operator_closes_a_refund_and_only_once_the_provider_has_refused_it() {
    let mut shop = Shop::shipped();
    shop.ok(Buyer, 0, Action::ConfirmDelivery);
    shop.transfer();
    shop.ok(Seller, 0, Action::RefundInFull);
    assert_eq!(shop.order.ready_transfers(), [1, 2], "the reversal does not wait");
    assert!(shop.act(Operator, 0, Action::ConfirmRefund).is_err());
    shop.ok(System, 0, Action::RecordRefusal { transfer: 1 });
    assert!(shop.act(Seller, 0, Action::ConfirmRefund).is_err());
    assert_eq!(shop.ok(Operator, 0, Action::ConfirmRefund), [EventKind::Refunded]);
    assert_eq!(shop.transfer(), [(Reversal, 13_000, 1_000)]);
    assert_eq!(shop.order.expected_at_provider(0).refunded, 0);
}

#[test]
fn an_order_explains_only_its_own_transfers() {
    let mut shop = Shop::shipped();
    shop.ok(Seller, 0, Action::RefundPart { amount: 2_000 });
    let (seller, order, payment) = (shop.order.seller.clone(), 1, 0);
    let untouched = ChargeRecord {
        hold: "hold".into(),
        payment: PaymentRef::new(seller, order, payment),
        currency: shop.order.currency,
        amount: 13_000,
        refunded: 0,
        paid_out: 0,
        chargeback: None,
    };
    for (refunded, paid_out, is_explained) in [(0, 0, true), (2_000, 0, true), (2_001, 0, false), (0, 12_000, false)] {
        let record = ChargeRecord {
            refunded,
            paid_out,
            ..untouched.clone()
        };
        assert_eq!(shop.order.explains(0, &record), is_explained, "{record:?}");
    }
}
