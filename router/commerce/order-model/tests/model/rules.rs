//! One test for each rule that protects money or personal data.

use super::*;
use LineState::{AwaitingCheckout, Canceled, Delivered, Paid, PaymentReported, RefundDue, Refunded, Shipped};

fn mark_paid(reference: &str, amount: u64) -> Action {
    Action::MarkPaid {
        reference: reference.into(),
        amount: Some(amount),
    }
}

#[test]
fn a_confirmation_covers_only_the_payment_that_the_seller_saw() {
    let mut shop = Shop::new(2, PaymentMode::Direct);
    shop.ok(Buyer, 0, checkout(&[]));
    shop.ok(Buyer, 0, report());
    shop.ok(Buyer, 1, checkout(&[0]));
    shop.ok(Buyer, 1, report());
    shop.ok(Seller, 0, confirm(None));
    assert_eq!(shop.states(), [Paid, PaymentReported]);
    assert_eq!(shop.ledger.of(Account::SellerCash), 13_000);
}

#[test]
fn a_confirmation_fails_if_the_amount_has_risen() {
    let mut shop = Shop::new(2, PaymentMode::Direct);
    shop.ok(Buyer, 0, checkout(&[]));
    shop.ok(Buyer, 0, checkout(&[1]));
    for amount in [Some(13_000), None] {
        assert!(matches!(shop.act(Seller, 0, confirm(amount)), Err(Error::Stale(_))));
    }
    shop.ok(Seller, 0, confirm(23_500));
    assert_eq!(shop.states(), [Paid, Paid]);
}

#[test]
fn a_checkout_with_the_total_of_a_parcel_but_no_lots_is_told_to_name_them() {
    let mut shop = Shop::new(2, PaymentMode::Direct);
    let with_total = |others: &[usize]| Action::Checkout {
        address: address("Main Street 1"),
        lots: others.iter().copied().map(lot).collect(),
        total: Some(23_500),
        guest_name: String::new(),
    };
    let refusal = shop.act(Buyer, 0, with_total(&[])).unwrap_err();
    assert!(
        matches!(&refusal, Error::Stale(why) if why.contains("`lots`")),
        "{refusal}"
    );
    shop.ok(Buyer, 0, with_total(&[0, 1]));
}

#[test]
fn an_external_payment_includes_shipping_and_is_accepted_once() {
    let mut shop = Shop::new(1, PaymentMode::Direct);
    assert!(matches!(
        shop.act(Operator, 0, mark_paid("tx-1", 10_000)),
        Err(Error::Stale(_))
    ));
    assert_eq!(shop.ok(Operator, 0, mark_paid("tx-1", 13_000)), [EventKind::Paid]);
    assert_eq!(shop.ok(Operator, 0, mark_paid("tx-1", 13_000)), []);
    for second in [mark_paid("tx-2", 13_000), mark_paid("tx-1", 999)] {
        assert!(matches!(shop.act(Operator, 0, second), Err(Error::WrongState(_))));
    }
    shop.ok(Buyer, 0, checkout(&[]));
    assert_eq!((shop.states(), shop.order.lines[0].total().get()), (vec![Paid], 13_000));
}

#[test]
fn a_delayed_repeat_does_not_reject_the_next_report() {
    let mut shop = Shop::new(1, PaymentMode::Direct);
    shop.ok(Buyer, 0, checkout(&[]));
    shop.ok(Buyer, 0, report());
    let reject = Request {
        id: Some("request-1".into()),
        ..shop.request(Seller, 0, Action::RejectPayment)
    };
    shop.commit(apply(&shop.order, &reject).unwrap());
    shop.ok(Buyer, 0, report());
    assert_eq!(apply(&shop.order, &reject).unwrap().order, shop.order);
}

#[test]
fn unpaid_lots_expire_unless_a_payment_is_reported() {
    let mut shop = Shop::new(2, PaymentMode::Direct);
    shop.ok(Buyer, 0, checkout(&[]));
    shop.ok(Buyer, 0, report());
    assert_eq!(shop.ok(System, 0, Action::Expire), []);
    shop.now_ms = 48 * HOUR_MS;
    shop.ok(System, 0, Action::Expire);
    assert_eq!(shop.states(), [PaymentReported, Canceled]);
    assert!(
        shop.act(Seller, 0, Action::Cancel).is_err(),
        "the report needs an answer"
    );
    shop.ok(Seller, 0, Action::RejectPayment);
    assert_eq!(shop.order.next_deadline_ms(), Some(49 * HOUR_MS));
}

#[test]
fn each_parcel_has_its_own_tracking_and_delivery() {
    let mut shop = Shop::paid(2);
    shop.ok(Seller, 0, ship("first", Some(&[])));
    shop.ok(Seller, 1, ship("second", None));
    shop.ok(Seller, 0, ship("corrected", None));
    let tracking = [0, 1].map(|line| shop.order.parcel_of(LineIndex(line)).unwrap().tracking_number.clone());
    assert_eq!(tracking, ["corrected", "second"]);
    shop.ok(Buyer, 0, Action::ConfirmDelivery);
    assert_eq!(shop.states(), [Delivered, Shipped]);
}

#[test]
fn the_base_fee_moves_when_its_lot_is_cancelled() {
    let mut unpaid = Shop::new(2, PaymentMode::Direct);
    unpaid.ok(Buyer, 0, checkout(&[1]));
    unpaid.ok(Buyer, 0, Action::Cancel);
    assert_eq!(unpaid.states(), [Canceled, AwaitingCheckout]);
    assert_eq!(unpaid.order.amount_due(LineIndex(1)), 13_000);

    let mut paid = Shop::paid(2);
    paid.ok(Seller, 0, Action::Cancel);
    assert_eq!(paid.states(), [RefundDue, Paid]);
    assert_eq!(paid.order.lines[1].total(), 13_000);
    assert_eq!(paid.ledger.of(Account::RefundsOwed), -10_500);
    paid.ok(Seller, 0, Action::ConfirmRefund);
    assert_eq!(paid.ledger.of(Account::SellerCash), 13_000);
}

#[test]
fn an_address_can_be_corrected_until_the_parcel_ships() {
    let mut shop = Shop::paid(1);
    let address = address("Main Street 11");
    let correct = Action::CorrectAddress { address };
    assert_eq!(shop.ok(Buyer, 0, correct.clone()), [EventKind::AddressChanged]);
    shop.ok(Seller, 0, ship("1", None));
    assert!(shop.act(Buyer, 0, correct).is_err());
}

#[test]
fn the_provider_pays_out_and_refunds_each_lot_from_one_hold() {
    let mut shop = Shop::new(2, PaymentMode::Provider);
    shop.ok(Buyer, 0, checkout(&[1]));
    let (method, amount) = ("card".into(), Some(23_500));
    shop.ok(Buyer, 0, Action::Pay { method, amount });
    shop.now_ms = 48 * HOUR_MS;
    assert_eq!(
        shop.ok(System, 0, Action::Expire),
        [],
        "the provider may be holding the money"
    );
    assert!(shop.act(Seller, 1, Action::Cancel).is_err());
    let result = Authorization::Held("hold".into());
    shop.ok(System, 0, Action::FinishAuthorization { payment: FIRST, result });
    shop.ok(Seller, 1, Action::Cancel);
    shop.ok(Seller, 0, Action::Settle);
    shop.now_ms += shop.order.lines[0].terms.payout_delay_ms;
    shop.ok(System, 0, release());
    let transfers = shop
        .order
        .transfers
        .iter()
        .map(|made| (made.kind, made.amount.get(), made.commission.get()));
    let expected = [(TransferKind::Refund, 10_500, 0), (TransferKind::Payout, 13_000, 1_000)];
    assert_eq!(transfers.collect::<Vec<_>>(), expected);
    for transfer in 0..2 {
        shop.ok(System, 0, finish(TransferIndex(transfer)));
    }
    assert_eq!(shop.states(), [Delivered, Refunded]);
    let expected = [
        (Account::SellerCash, 12_000),
        (Account::Sales, -20_000),
        (Account::Shipping, -3_500),
        (Account::Commission, 1_000),
        (Account::Refunds, 10_500),
    ];
    assert_eq!(shop.balances(), expected);
}

#[test]
fn a_transfer_that_crossed_with_the_deadline_can_be_refunded() {
    let mut shop = Shop::new(1, PaymentMode::Direct);
    shop.ok(Buyer, 0, checkout(&[]));
    shop.now_ms = 48 * HOUR_MS;
    shop.ok(System, 0, Action::Expire);
    shop.ok(Buyer, 0, Action::OpenDispute);
    let decide = Action::ResolveDispute { refund: true };
    assert!(matches!(shop.act(Buyer, 0, decide.clone()), Err(Error::Forbidden(_))));
    shop.ok(Operator, 0, decide);
    assert_eq!(
        (shop.states(), shop.ledger.of(Account::RefundsOwed)),
        (vec![RefundDue], -13_000)
    );
}

#[test]
fn erasure_waits_until_a_paid_lot_has_shipped() {
    let mut shop = Shop::paid(1);
    shop.ok(System, 0, Action::ErasePersonalData { is_deferrable: true });
    assert!(shop.order.parcels[0].address.is_some());
    shop.ok(Seller, 0, ship("6889", None));
    let json = serde_json::to_string(&shop.order).unwrap();
    assert!(!json.contains("Main Street") && !json.contains("6889"), "{json}");

    shop.now_ms = HOUR_MS;
    shop.ok(Seller, 0, ship("entered later", None));
    assert_eq!(shop.order.personal_data_ms, Some(HOUR_MS), "it expires too");
}

#[test]
fn the_seller_sees_a_base_fee_that_nobody_has_paid() {
    let mut shop = Shop::new(2, PaymentMode::Direct);
    shop.ok(Buyer, 0, checkout(&[]));
    shop.ok(Buyer, 0, report());
    shop.ok(Buyer, 1, checkout(&[0]));
    shop.ok(Seller, 1, confirm(None));
    assert_eq!(shop.order.unpaid_base_fee(LineIndex(1)), 0);
    shop.ok(Seller, 0, Action::RejectPayment);
    shop.ok(Buyer, 0, Action::Cancel);
    assert_eq!(shop.order.unpaid_base_fee(LineIndex(1)), 2_500);
}
