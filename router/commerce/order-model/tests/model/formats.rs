//! The orders of release 0.3.0.

use super::*;
use serde_json::{Value, json};

/// A paid-out order that was refunded with the operator's money, as that release stored it.
fn stored() -> Value {
    let transfer = |kind: &str, commission: u64, is_done: bool| json!({"kind": kind, "line": 0, "hold": "hold", "amount": 13_000, "commission": commission, "is_done": is_done});
    json!({
        "id": 1, "seller": "seller", "currency": Currency::parse("KRW").unwrap(), "show": null, "parcels": [],
        "personal_data_ms": null,
        "lines": [{
            "auction": "lot0", "offer": 1, "closing_hash": "", "title": "", "buyer": "ann", "price": 10_000,
            "terms": {"base_fee": 3_000, "additional_fee": 500, "commission_bps": 1_000}, "created_ms": 0,
            "state": "refunded", "cancel_reason": "seller", "shipping_fee": 3_000, "has_base_fee": true,
            "parcel": null, "funding": [{"payment": 0, "amount": 13_000}], "due_ms": 5, "expires": true,
            "is_paid_out": true,
        }],
        "payments": [{
            "method": "provider", "status": "received", "amount": 13_000, "reference": "hold", "reported_ms": null,
            "received_ms": 1,
        }],
        "transfers": [transfer("payout", 1_000, true), transfer("refund", 0, true), transfer("reversal", 1_000, false)],
    })
}

#[test]
fn an_old_order_keeps_its_json_and_its_upgrade_reveals_the_debt() {
    let mut shop = Shop::of(serde_json::from_value(stored()).unwrap());
    assert_eq!(
        (serde_json::to_value(&shop.order).unwrap(), shop.money()),
        (stored(), [0; 4])
    );
    shop.ok(System, 0, Action::Upgrade);
    assert_eq!(shop.money(), [0, 12_000, -12_000, -12_000]);
}

#[test]
fn an_old_order_adopts_a_dashboard_refund_and_closes_a_partial_chargeback() {
    let mut shop = Shop::stored("partly-charged-back");
    let mut activity = disputed(Chargeback::Lost, 700);
    activity.refunds.push(RefundRecord {
        id: "refund".into(),
        key: String::new(),
        line: String::new(),
        amount: 2_000,
        status: RefundStatus::Succeeded,
    });
    assert!(!shop.order.has_recorded(FIRST, &activity));
    assert_eq!(
        (shop.order.explains(FIRST, &activity), shop.states()),
        (false, vec![LineState::Disputed])
    );
    shop.observe(&activity);
    assert_eq!(
        (shop.order.explains(FIRST, &activity), shop.states()),
        (true, vec![LineState::Paid])
    );
    assert_eq!(shop.order.lines[0].refunded(), 2_700);
}
