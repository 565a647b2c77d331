//! Card payments, payouts, partial refunds and chargebacks.

use super::*;

impl Shop {
    fn win_another(&mut self) {
        self.add_lot();
        self.ok(System, self.order.lines.len() - 1, win());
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
                payment: FIRST,
                prepared: prepared(id),
            },
        );
    }
    let fail = |prepared| Action::FinishCharge {
        payment: FIRST,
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
    assert!(shop.actions(Seller).contains(&ActionName::Cancel));
}

#[test]
fn a_lot_with_an_open_page_can_be_quoted_for_another_checkout() {
    let mut shop = Shop::new(1, PaymentMode::Provider);
    shop.ok(Buyer, 0, checkout(&[]));
    let before = shop.order.quote(LineIndex(0), true).unwrap();
    let source = ChargeSource::PaymentPage;
    shop.ok(Buyer, 0, Action::Charge { source, amount: None });
    let closed = shop.order.with_page_closed(LineIndex(0));
    assert_eq!(closed.quote(LineIndex(0), true), Ok(before));
}

#[test]
fn a_seller_cannot_release_their_own_payout() {
    for action in [Action::ConfirmDelivery, Action::Settle] {
        let mut shop = Shop::shipped();
        shop.ok(Seller, 0, action);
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
    assert_eq!(shop.order.ready_transfers(), [TransferIndex(0)]);
    let made = [(Payout, 13_000, 1_000), (Reversal, 3_000, 300), (Refund, 3_000, 0)];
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
    assert_eq!(shop.transfer(), [(Reversal, 3_000, 300), (Refund, 3_000, 0)]);
    assert_eq!(shop.money(), [0, 7_500, 0, 500]);
    for amount in [0, 8_000, u64::MAX] {
        assert!(matches!(
            shop.act(Seller, 0, Action::RefundPart { amount }),
            Err(Error::Invalid { .. })
        ));
    }
    shop.ok(Seller, 0, Action::RefundInFull);
    assert_eq!(shop.transfer(), [(Reversal, 8_000, 500), (Refund, 8_000, 0)]);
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
    shop.observe(&disputed(Chargeback::Open, 13_000));
    assert_eq!((shop.states(), shop.transfer()), (vec![LineState::Disputed], vec![]));
    for action in [
        Action::ResolveDispute { refund: false },
        Action::RefundPart { amount: 1 },
    ] {
        assert!(matches!(shop.act(Operator, 0, action), Err(Error::WrongState(_))));
    }
    shop.observe(&disputed(Chargeback::Won, 13_000));
    shop.observe(&disputed(Chargeback::Open, 13_000));
    assert_eq!(shop.transfer(), [], "a charge can be disputed twice");
    shop.observe(&disputed(Chargeback::Won, 13_000));
    assert_eq!(shop.transfer(), [(Payout, 13_000, 1_000)]);
    shop.observe(&disputed(Chargeback::Lost, 13_000));
    assert_eq!(shop.transfer(), [(Reversal, 13_000, 1_000)]);
    assert_eq!((shop.states(), shop.money()), (vec![LineState::Refunded], [0; 4]));
}

#[test]
fn the_bank_does_not_decide_the_buyers_own_dispute() {
    let mut shop = Shop::shipped();
    shop.ok(Buyer, 0, Action::ConfirmDelivery);
    shop.ok(Buyer, 0, Action::OpenDispute);
    for status in [Chargeback::Open, Chargeback::Won] {
        shop.observe(&disputed(status, 13_000));
    }
    assert_eq!((shop.states(), shop.transfer()), (vec![LineState::Disputed], vec![]));
}

#[test]
fn a_win_does_not_charge_for_a_lot_that_a_restore_has_recreated() {
    let mut shop = Shop::new(1, PaymentMode::Provider);
    shop.order.lines[0].deadline = Deadline::None;
    shop.win_another();
    assert_eq!(shop.order.payments[0].amount, 13_000);
    assert_eq!(shop.states()[0], LineState::AwaitingCheckout);
}

#[test]
fn a_refused_payout_does_not_block_a_refund_of_its_lot() {
    let after_part = vec![(Refund, 2_000, 0), (Payout, 11_000, 800)];
    for (refund, made) in [
        (Action::RefundInFull, vec![(Refund, 13_000, 0)]),
        (Action::RefundPart { amount: 2_000 }, after_part),
    ] {
        let mut shop = Shop::shipped();
        shop.ok(Buyer, 0, Action::ConfirmDelivery);
        shop.ok(System, 0, release());
        let first_key = shop.order.transfer_key(TransferIndex(0));
        shop.refuse(Payout);
        assert_ne!(
            shop.order.transfer_key(TransferIndex(0)),
            first_key,
            "a refusal would be replayed"
        );
        shop.ok(Operator, 0, refund);
        shop.refuse(Payout);
        shop.ok(System, 0, finish(shop.order.ready_transfers()[0]));
        assert_eq!([&made[..1], &shop.transfer()].concat(), made);
        assert_eq!((shop.order.is_open(), shop.ledger.of(Account::Escrow)), (false, 0));
    }
}

#[test]
fn only_an_operator_closes_a_refund_and_only_once_the_provider_has_refused_it() {
    let mut shop = Shop::shipped();
    shop.ok(Seller, 0, Action::RefundInFull);
    assert!(shop.act(Operator, 0, Action::ConfirmRefund).is_err());
    shop.refuse(Refund);
    assert!(shop.act(Seller, 0, Action::ConfirmRefund).is_err());
    assert_eq!(shop.ok(Operator, 0, Action::ConfirmRefund), [EventKind::Refunded]);
    assert_eq!((shop.transfer(), shop.money()), (vec![], [0, 0, 0, 13_000]));
}

#[test]
fn an_operator_records_a_payout_that_the_provider_refuses() {
    let mut shop = Shop::shipped();
    shop.ok(Buyer, 0, Action::ConfirmDelivery);
    shop.ok(System, 0, release());
    assert!(
        !shop.actions(Operator).contains(&ActionName::ConfirmPayout),
        "its call may be in flight"
    );
    shop.refuse(Payout);
    assert!(shop.actions(Operator).contains(&ActionName::RetryTransfers));
    assert_eq!(shop.ok(Operator, 0, Action::ConfirmPayout), [EventKind::PaidOut]);
    assert_eq!((shop.order.is_open(), shop.money()), (false, [0, 12_000, 0, 13_000]));
}

#[test]
fn a_charge_that_the_platform_has_stalled_costs_the_buyer_no_time_and_no_strike() {
    for (waited_ms, is_excused, due_ms) in [(5_000, false, 48 * HOUR_MS), (50 * HOUR_MS, true, 98 * HOUR_MS)] {
        let mut shop = Shop::new(1, PaymentMode::Provider);
        shop.ok(System, 0, win());
        shop.now_ms = waited_ms;
        assert_eq!(shop.act(Operator, 0, Action::Cancel), Err(Error::PaymentPageOpen));
        shop.finish_charge(0, ChargeOutcome::Failed(DeclineReason::Declined));
        assert_eq!(shop.order.lines[0].is_excused, is_excused);
        assert_eq!(shop.order.next_deadline_ms(), Some(due_ms));
    }
}

#[test]
fn a_buyer_is_not_charged_until_the_seller_can_be_paid() {
    let mut shop = Shop::new(1, PaymentMode::Provider);
    shop.order.lines[0].awaits_payout_account = true;
    shop.ok(System, 0, win());
    assert_eq!(shop.order.payments, []);
    let mut never = shop.clone();
    never.now_ms = 48 * HOUR_MS;
    never.ok(System, 0, Action::Expire);
    assert_eq!(
        never.order.lines[0].cancel_reason(),
        Some(CancelReason::SellerUnavailable)
    );

    let Action::CheckOutWin { source, .. } = win() else {
        unreachable!()
    };
    let period_ms = 48 * HOUR_MS;
    shop.now_ms = 47 * HOUR_MS;
    shop.ok(System, 0, Action::ResumePayment { period_ms, source });
    assert_eq!(shop.order.pending_authorizations(), [FIRST]);
    assert_eq!(shop.order.lines[0].deadline, Deadline::Expires(95 * HOUR_MS));
}
