//! Pending refunds, a dispute's deadline, and the provider of a payment.

use super::{outside::refunded, *};

const REFUND: TransferIndex = TransferIndex(0);

fn refunding() -> Shop {
    let mut shop = Shop::charged(1, TERMS);
    shop.ok(Seller, 0, Action::RefundInFull);
    shop
}

fn pending(attempt: u32) -> Action {
    Action::RecordPendingRefund {
        transfer: REFUND,
        attempt,
        reason: "insufficient_funds".into(),
    }
}

#[test]
fn a_pending_refund_keeps_its_key_until_the_provider_reports_its_end() {
    for (end, status) in [
        (RefundStatus::Succeeded, TransferStatus::Done),
        (RefundStatus::Failed, TransferStatus::Failed),
    ] {
        let mut shop = refunding();
        shop.refuse(Refund);
        let key = shop.order.transfer_key(REFUND);
        shop.ok(System, 0, pending(1));
        shop.observe(&refunded(&key, 13_000, RefundStatus::Pending));
        assert!(shop.order.transfers[REFUND].is_accepted());
        assert_eq!(shop.order.transfers[REFUND].status, TransferStatus::Pending);
        assert_eq!(shop.order.transfer_key(REFUND), key);

        shop.observe(&refunded(&key, 13_000, end));
        assert_eq!(shop.order.transfers[REFUND].status, status);
        assert!(!shop.order.transfers[REFUND].is_accepted());
    }
}

#[test]
fn a_late_response_does_not_make_the_next_attempt_wait() {
    let mut shop = refunding();
    let key = shop.order.transfer_key(REFUND);
    shop.observe(&refunded(&key, 13_000, RefundStatus::Failed));
    shop.ok(Operator, 0, Action::RetryTransfers);
    shop.ok(System, 0, pending(0));
    assert!(!shop.order.transfers[REFUND].is_accepted());
}

#[test]
fn an_order_stores_a_pending_refund_and_the_details_of_a_dispute() {
    let mut shop = refunding();
    shop.ok(System, 0, pending(0));
    assert!(shop.order.transfers[REFUND].is_accepted());
    let mut detailed = disputed(Chargeback::Open, 13_000);
    detailed.disputes[0].reason = "fraudulent".into();
    detailed.disputes[0].evidence_due_ms = Some(HOUR_MS);
    detailed.disputes[0].has_evidence = true;
    shop.observe(&detailed);
    assert_eq!(shop.order.payments[0].facts.disputes, detailed.disputes);
}

#[test]
fn a_card_payment_without_a_provider_belongs_to_stripe() {
    let mut shop = Shop::shipped();
    shop.observe(&ChargeActivity {
        fee: Some(300),
        ..ChargeActivity::default()
    });
    assert_eq!(shop.order.payments[0].provider_name(), Some("stripe"));
    shop.order.payments[0].provider = "other".into();
    assert_eq!(shop.order.payments[0].provider_name(), Some("other"));
}
