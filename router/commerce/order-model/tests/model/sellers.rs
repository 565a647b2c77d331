//! A seller cannot spend the operator's money, and pays the fees.

use super::*;

/// The seller has withdrawn their payout, and then refunded the buyer.
fn refunded_after_withdrawal() -> Shop {
    let mut shop = Shop::paid_out();
    shop.ok(Seller, 0, Action::RefundInFull);
    assert_eq!(shop.refuse(Reversal), [EventKind::ReversalFailed]);
    shop
}

#[test]
fn a_refund_waits_for_the_sellers_money() {
    let shop = refunded_after_withdrawal();
    assert_eq!(shop.order.ready_transfers(), []);
    assert_eq!(shop.money(), [13_000, 12_000, -12_000, 1_000]);
    assert!(shop.order.has_stuck_transfer(LineIndex(0)) && shop.order.is_open());
    assert_eq!((shop.actions(Seller), shop.actions(Buyer)), (vec![], vec![]));
}

#[test]
fn an_advanced_refund_is_the_sellers_debt() {
    let mut shop = refunded_after_withdrawal();
    assert!(shop.act(Seller, 0, Action::AdvanceRefund).is_err());
    shop.ok(Operator, 0, Action::AdvanceRefund);
    assert_eq!(shop.transfer(), [(Refund, 13_000, 0)]);
    assert_eq!(
        (shop.order.is_open(), shop.money()),
        (false, [0, 12_000, -12_000, -12_000])
    );
    shop.ok(Operator, 0, Action::RetryTransfers);
    assert_eq!(
        (shop.transfer(), shop.money()),
        (vec![(Reversal, 13_000, 1_000)], [0; 4])
    );
}

#[test]
fn an_advance_covers_only_the_refund_that_it_was_for() {
    let mut shop = Shop::paid_out();
    shop.ok(Seller, 0, Action::RefundPart { amount: 1_000 });
    shop.refuse(Reversal);
    shop.ok(Operator, 0, Action::AdvanceRefund);
    assert_eq!(shop.transfer(), [(Refund, 1_000, 0)]);
    shop.ok(Seller, 0, Action::RefundInFull);
    shop.refuse(Reversal);
    assert_eq!(shop.transfer(), []);
}

#[test]
fn a_payout_repays_the_debt_and_its_refund_cannot_spend_that_again() {
    let mut shop = Shop::shipped();
    shop.ok(Buyer, 0, Action::ConfirmDelivery);
    assert_eq!(shop.ok(System, 0, release_with_debt(5_000)), [EventKind::DebtRepaid]);
    assert_eq!(shop.transfer(), [(Payout, 8_000, 1_000)]);
    assert_eq!(shop.money(), [0, 7_000, 5_000, 6_000]);
    shop.ok(Seller, 0, Action::RefundInFull);
    assert_eq!(shop.transfer(), [(Reversal, 8_000, 1_000)]);
    assert_eq!(shop.ledger.of(Account::Debt), 0, "the earlier debt is back");
    shop.ok(System, 0, Action::FundRefunds);
    assert_eq!((shop.transfer(), shop.money()), (vec![(Refund, 13_000, 0)], [0; 4]));
}

#[test]
fn only_an_operator_ends_an_operators_dispute() {
    for is_buyers_first in [false, true] {
        let mut shop = Shop::shipped();
        if is_buyers_first {
            shop.ok(Buyer, 0, Action::OpenDispute);
        }
        shop.ok(Operator, 0, Action::OpenDispute);
        let withdraw = Action::ResolveDispute { refund: false };
        assert!(matches!(shop.act(Buyer, 0, withdraw.clone()), Err(Error::Forbidden(_))));
        shop.ok(Operator, 0, withdraw);
    }
}

#[test]
fn a_new_sellers_payout_waits_although_the_buyer_confirms() {
    let deadlines = Some(Deadlines {
        min_payout_delay_ms: 72 * HOUR_MS,
        ..DEADLINES
    });
    let mut shop = Shop::charged(1, SaleTerms { deadlines, ..TERMS });
    shop.ok(Seller, 0, ship("1", None));
    shop.ok(Buyer, 0, Action::ConfirmDelivery);
    assert_eq!(shop.ok(Buyer, 0, Action::ConfirmDelivery), []);
    assert_eq!(
        (shop.transfer(), shop.order.next_payout_ms()),
        (vec![], Some(72 * HOUR_MS))
    );
    shop.ok(Operator, 0, Action::ConfirmDelivery);
    assert_eq!(shop.transfer(), [(Payout, 13_000, 1_000)]);
}

#[test]
fn the_minimum_commission_and_the_processing_fee_come_out_of_the_payout() {
    let terms = SaleTerms {
        min_commission: 1_500.into(),
        processing_bps: 300,
        processing_fixed: 30.into(),
        ..NEW_TERMS
    };
    let mut shop = Shop::charged(2, terms);
    shop.ok(Seller, 0, ship("1", None));
    shop.ok(Buyer, 0, Action::ConfirmDelivery);
    assert_eq!(
        shop.transfer(),
        [(Payout, 13_000, 1_500 + 390 + 30), (Payout, 10_500, 1_500 + 315)]
    );
    shop.ok(Seller, 1, Action::RefundInFull);
    assert_eq!(shop.transfer(), [(Reversal, 10_500, 1_815), (Refund, 10_500, 0)]);
    assert_eq!(
        shop.ledger.of(Account::Debt),
        -315,
        "a refund does not return the processing fee"
    );
}

#[test]
fn the_payout_of_an_order_of_release_0_3_0_repays_a_debt() {
    let mut shop = Shop::stored("delivered");
    assert_eq!(shop.ok(System, 0, release_with_debt(5_000)), [EventKind::DebtRepaid]);
    assert_eq!(shop.transfer(), [(Payout, 8_000, 1_000)]);
}
