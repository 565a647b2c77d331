//! What banks, the processor's dashboard and restores do to a charge.

use super::*;

pub(super) fn refunded(key: &str, amount: u64, status: RefundStatus) -> ChargeActivity {
    let refund = RefundRecord {
        id: "refund".into(),
        key: key.into(),
        line: String::new(),
        amount,
        status,
    };
    ChargeActivity {
        refunds: vec![refund],
        ..ChargeActivity::default()
    }
}

fn paid(amount: u64, reversed: u64) -> Vec<PayoutRecord> {
    let reversal = ReversalRecord {
        id: "reversal".into(),
        key: String::new(),
        amount: reversed,
    };
    vec![PayoutRecord {
        id: "made-0".into(),
        line: "lot0.1".into(),
        amount,
        reversals: Vec::from_iter((reversed > 0).then_some(reversal)),
    }]
}

#[test]
fn the_ledger_follows_an_open_chargeback_and_the_fees() {
    let mut shop = Shop::paid_out();
    let mut activity = disputed(Chargeback::Open, 13_000);
    (activity.fee, activity.disputes[0].fee) = (Some(400), 1_500);
    shop.observe(&activity);
    assert_eq!(shop.money(), [0, 12_000, -13_000, -13_900]);
    (activity.disputes[0].status, activity.disputes[0].withdrawn) = (Chargeback::Won, 0);
    shop.observe(&activity);
    assert_eq!(
        (shop.money(), shop.ledger.of(Account::ProviderFees)),
        ([0, 12_000, 0, -900], 1_900)
    );
}

#[test]
fn a_partial_chargeback_takes_only_its_amount() {
    let mut shop = Shop::paid_out();
    shop.observe(&disputed(Chargeback::Open, 700));
    shop.observe(&disputed(Chargeback::Lost, 700));
    assert_eq!(shop.transfer(), [(Reversal, 700, 70)]);
    assert_eq!(
        (shop.states(), shop.money()),
        (vec![LineState::Delivered], [0, 11_370, 0, 930])
    );
}

#[test]
fn a_chargeback_after_a_full_refund_is_the_sellers_debt() {
    let mut shop = Shop::shipped();
    shop.ok(Seller, 0, Action::RefundInFull);
    shop.transfer();
    shop.observe(&disputed(Chargeback::Lost, 13_000));
    assert_eq!(shop.money(), [0, 0, -13_000, -13_000]);
}

#[test]
fn an_inquiry_holds_the_payout_and_allows_a_refund() {
    let mut shop = Shop::shipped();
    let mut inquiry = disputed(Chargeback::Open, 0);
    inquiry.disputes[0].is_refundable = true;
    shop.observe(&inquiry);
    shop.ok(Buyer, 0, Action::ConfirmDelivery);
    assert_eq!(shop.transfer(), []);
    let mut escalated = shop.clone();
    escalated.observe(&disputed(Chargeback::Open, 13_000));
    assert_eq!(escalated.states(), [LineState::Disputed]);
    shop.ok(Seller, 0, Action::RefundInFull);
    assert_eq!(shop.transfer(), [(Refund, 13_000, 0)]);
}

#[test]
fn a_fraud_warning_needs_an_operator_once() {
    let (mut shop, mut activity) = (Shop::shipped(), ChargeActivity::default());
    activity.has_fraud_warning = true;
    assert_eq!(shop.observe(&activity), [EventKind::Disputed]);
    assert!(shop.act(Buyer, 0, Action::ResolveDispute { refund: false }).is_err());
    shop.ok(Operator, 0, Action::ResolveDispute { refund: false });
    assert_eq!(shop.observe(&activity), []);
}

#[test]
fn a_dashboard_refund_is_adopted_and_never_made_again() {
    let mut part = Shop::shipped();
    part.observe(&refunded("", 2_000, RefundStatus::Succeeded));
    part.ok(Buyer, 0, Action::ConfirmDelivery);
    assert_eq!(part.transfer(), [(Payout, 11_000, 800)]);

    let mut whole = Shop::paid_out();
    whole.observe(&refunded("", 13_000, RefundStatus::Succeeded));
    assert_eq!(whole.transfer(), [(Reversal, 13_000, 1_000)]);
    assert_eq!((whole.states(), whole.money()), (vec![LineState::Refunded], [0; 4]));

    let mut crossed = Shop::shipped();
    crossed.ok(Seller, 0, Action::RefundInFull);
    crossed.observe(&refunded("", 2_000, RefundStatus::Succeeded));
    assert_eq!(
        (crossed.transfer(), crossed.money()),
        (vec![(Refund, 11_000, 0)], [0; 4])
    );
}

#[test]
fn a_dashboard_reversal_pays_for_the_refund_that_was_waiting() {
    let mut shop = Shop::paid_out();
    shop.ok(Seller, 0, Action::RefundInFull);
    shop.refuse(Reversal);
    shop.observe(&ChargeActivity {
        payouts: paid(12_000, 12_000),
        ..ChargeActivity::default()
    });
    assert_eq!((shop.transfer(), shop.money()), (vec![(Refund, 13_000, 0)], [0; 4]));
}

#[test]
fn a_refund_that_fails_at_the_bank_is_due_again() {
    let mut shop = Shop::shipped();
    shop.ok(Seller, 0, Action::RefundInFull);
    let key = shop.order.transfer_key(TransferIndex(0));
    assert_eq!(
        shop.observe(&refunded(&key, 13_000, RefundStatus::Succeeded)),
        [EventKind::Refunded]
    );
    let failed = refunded(&key, 13_000, RefundStatus::Failed);
    assert_eq!(shop.observe(&failed), [EventKind::RefundFailed]);
    assert_eq!((shop.states(), shop.transfer()), (vec![LineState::RefundDue], vec![]));
    assert_eq!(shop.money(), [13_000, 0, 0, 13_000]);
    shop.ok(Operator, 0, Action::RetryTransfers);
    assert_eq!(shop.observe(&failed), []);
    assert_ne!(shop.order.transfer_key(TransferIndex(0)), key);
    assert_eq!(shop.transfer(), [(Refund, 13_000, 0)]);
}

#[test]
fn a_payout_that_a_restore_has_lost_is_neither_repeated_nor_forgotten() {
    let mut shop = Shop::charged(1, TERMS);
    // It had repaid a debt of 2,000.
    shop.observe(&ChargeActivity {
        payouts: paid(10_000, 0),
        ..ChargeActivity::default()
    });
    assert_eq!(shop.money(), [0, 10_000, 2_000, 3_000]);
    let mut refunded = shop.clone();
    refunded.ok(Seller, 0, Action::RefundInFull);
    assert_eq!(refunded.transfer(), [(Reversal, 11_000, 1_000)]);
    shop.ok(Seller, 0, ship("1", None));
    shop.ok(Buyer, 0, Action::ConfirmDelivery);
    assert_eq!((shop.transfer(), shop.order.is_open()), (vec![], false));
}

#[test]
fn an_outdated_read_is_ignored() {
    let mut shop = Shop::shipped();
    shop.observe(&disputed(Chargeback::Lost, 13_000));
    let outdated = Action::RecordActivity {
        payment: FIRST,
        revision: 0,
        activity: ChargeActivity::default(),
    };
    assert_eq!((shop.ok(System, 0, outdated), shop.money()), (vec![], [0; 4]));
}

#[test]
fn a_refund_that_a_restore_has_lost_and_that_then_fails_is_retried_under_a_new_key() {
    let (mut shop, mut lost) = (Shop::shipped(), Shop::shipped());
    lost.ok(Seller, 0, Action::RefundInFull);
    let key = lost.order.transfer_key(TransferIndex(0));
    shop.observe(&refunded(&key, 13_000, RefundStatus::Succeeded));
    let failed = refunded(&key, 13_000, RefundStatus::Failed);
    assert_eq!(shop.observe(&failed), [EventKind::RefundFailed]);
    assert_ne!(shop.order.transfer_key(TransferIndex(0)), key);
}

#[test]
fn refunds_that_a_restore_has_lost_return_to_their_own_lots() {
    let (mut shop, mut activity) = (Shop::charged(3, TERMS), ChargeActivity::default());
    shop.ok(Seller, 0, Action::RefundPart { amount: 700 });
    for (line, amount) in [("lot1.1", 700), ("lot2.1", 900)] {
        let lost = refunded("lost", amount, RefundStatus::Succeeded).refunds.remove(0);
        let (id, line) = (line.into(), line.into());
        activity.refunds.push(RefundRecord { id, line, ..lost });
    }
    shop.observe(&activity);
    assert_eq!(
        [0, 1, 2].map(|at: usize| shop.order.lines[at].refunded().get()),
        [700, 700, 900]
    );
    assert_eq!(shop.transfer(), [(Refund, 700, 0)]);
}

#[test]
fn a_reversal_that_crosses_a_late_win_returns_through_the_balance() {
    let mut shop = Shop::stored("paid-out");
    shop.observe(&disputed(Chargeback::Lost, 13_000));
    let key = shop.order.transfer_key(shop.order.ready_transfers()[0]);
    let mut won = disputed(Chargeback::Won, 0);
    shop.observe(&won);
    won.payouts = paid(12_000, 12_000);
    won.payouts[0].reversals[0].key = key;
    shop.observe(&won);
    assert_eq!(shop.transfer(), []);
    assert_eq!(shop.money(), [0, 0, 12_000, 13_000]);
}
