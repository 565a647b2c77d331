//! A buyer who keeps a lot cannot get its parcel's base fee back by withdrawing from another.

use super::*;

#[test]
fn a_withdrawal_that_is_never_sent_does_not_refund_the_base_fee() {
    for (role, step) in [(Buyer, send_back("2")), (Seller, alone(ReturnStep::Receive))] {
        let mut shop = delivered(2, Buyer);
        shop.ok(Buyer, 1, withdraw());
        shop.ok(Buyer, 0, withdraw());
        shop.ok(role, 0, step);
        shop.ok(Seller, 0, alone(ReturnStep::Accept));
        assert_eq!(shop.transfer(), [(Refund, 10_500, 0)]);
        shop.ok(Buyer, 1, send_back("3"));
        shop.ok(Seller, 1, alone(ReturnStep::Accept));
        assert_eq!(shop.transfer(), [(Refund, 13_000, 0)]);
    }
}

#[test]
fn a_complaint_about_an_unshipped_lot_does_not_refund_the_base_fee() {
    let mut shop = Shop::charged(2, RETURN_TERMS);
    shop.ok(Buyer, 1, Action::OpenDispute);
    shop.ok(Buyer, 0, withdraw());
    assert_eq!(shop.transfer(), [(Refund, 10_500, 0)]);
    shop.ok(Operator, 1, Action::ResolveDispute { refund: true });
    assert_eq!(shop.transfer(), [(Refund, 13_000, 0)]);
}

#[test]
fn a_complaint_during_a_return_does_not_refund_the_base_fee() {
    for disputed_lot in [0, 1] {
        let mut shop = delivered(2, Buyer);
        shop.ok(Buyer, disputed_lot, Action::OpenDispute);
        shop.ok(Buyer, 0, withdraw());
        shop.ok(Buyer, 0, send_back("2"));
        shop.ok(Seller, 0, alone(ReturnStep::Accept));
        assert_eq!(shop.transfer(), [(Refund, 10_500, 0)]);
    }
}

#[test]
fn a_sellers_offer_stays_acceptable_after_a_withdrawal() {
    let mut shop = delivered(2, Buyer);
    shop.ok(Buyer, 0, Action::OpenDispute);
    shop.ok(Seller, 0, Action::OfferRefund { amount: 12_000 });
    shop.ok(Buyer, 0, withdraw());
    shop.ok(Buyer, 0, Action::AcceptRefund { amount: None });
    assert_eq!(shop.transfer(), [(Refund, 12_000, 0)]);
}

/// The first lot is paid, and a charge for the second, with only the additional fee, is pending.
fn paying_for_a_second_lot(source: ChargeSource) -> Shop {
    let mut shop = Shop::charged(1, RETURN_TERMS);
    shop.add_lot();
    shop.ok(Buyer, 1, checkout(&[0]));
    let amount = Some(10_500);
    shop.ok(Buyer, 1, Action::Charge { source, amount });
    shop
}

#[test]
fn a_page_without_the_base_fee_must_be_closed_before_that_fee_is_refunded() {
    let mut shop = paying_for_a_second_lot(ChargeSource::PaymentPage);
    assert!(shop.actions(Buyer).contains(&ActionName::Withdraw));
    assert_eq!(shop.act(Buyer, 0, withdraw()), Err(Error::PaymentPageOpen));
    let blocking = shop.order.blocking_charges(LineIndex(0), Buyer, ActionName::Withdraw);
    assert_eq!(blocking, [PaymentIndex(1)]);

    let mut paid = shop.clone();
    paid.finish_charge(1, ChargeOutcome::Paid("second".into()));
    paid.ok(Buyer, 0, withdraw());
    assert_eq!(paid.transfer(), [(Refund, 10_500, 0)]);

    shop.finish_charge(1, ChargeOutcome::Failed(DeclineReason::Abandoned));
    shop.ok(Buyer, 0, withdraw());
    assert_eq!(shop.states(), [LineState::RefundDue, LineState::AwaitingCheckout]);
}

#[test]
fn the_seller_sees_a_base_fee_that_was_refunded_during_another_charge() {
    let customer = "customer".into();
    let card = "card".into();
    let mut shop = paying_for_a_second_lot(ChargeSource::SavedCard { customer, card });
    shop.ok(Buyer, 0, withdraw());
    shop.finish_charge(1, ChargeOutcome::Paid("second".into()));
    assert_eq!(shop.order.unpaid_base_fee(LineIndex(1)), 2_500);
}
