//! Refunds that the operator's own payment system reports.

use auction::Rights;
use reqwest::Method;
use router_testkit::{
    harness::TestUser,
    shop::{STREET, Shop},
};
use serde_json::{Value, json};

/// Sells a lot for 4,000 with shipping, and marks it as paid.
async fn sell_and_mark_paid(shop: &Shop, lot: &str, buyer: &TestUser) {
    shop.sell(lot, buyer).await;
    shop.check_out(lot, buyer).await;
    let (path, operator) = (format!("admin/orders/{lot}/mark-paid"), shop.staff(Rights::OPERATOR));
    shop.ok(Method::POST, &path, &operator, json!({"reference": lot})).await;
}

/// Returns the order's state and its partial refunds, or the error's code.
async fn refund(shop: &Shop, lot: &str, reference: &str, amount: u64) -> Value {
    let (path, operator) = (
        format!("admin/orders/{lot}/mark-refunded"),
        shop.staff(Rights::OPERATOR),
    );
    let request = json!({"reference": reference, "amount": amount});
    let order = shop.post(&path, &operator, request).await;
    assert!(!order.to_string().contains(STREET), "{order}");
    let outcome = || json!([order["state"], order["refunded"].as_u64().unwrap_or(0)]);
    order.get("code").cloned().unwrap_or_else(outcome)
}

#[tokio::test]
async fn each_refund_is_recorded_once_and_the_last_one_ends_the_order() {
    let shop = Shop::new().await;
    sell_and_mark_paid(&shop, "jar", &shop.edge.member("ann")).await;
    for (reference, amount, expected) in [
        ("r1", 500, json!(["paid", 500])),
        ("r1", 500, json!(["paid", 500])),
        ("r1", 600, json!("stale")),
        ("r2", 3_501, json!("stale")),
        ("r2", 0, json!("invalid")),
        ("", 1, json!("invalid")),
    ] {
        assert_eq!(refund(&shop, "jar", reference, amount).await, expected, "{amount}");
    }
    for (reference, amount) in [("r2", 3_500), ("r2", 3_500), ("r1", 500)] {
        assert_eq!(refund(&shop, "jar", reference, amount).await[0], "refunded");
    }
    assert_eq!(refund(&shop, "jar", "r3", 1).await, "wrong_phase");
    let settled = json!({"sales": -1_000, "shipping": -3_000, "refunds": 4_000});
    assert_eq!(shop.balances().await, settled, "nothing is held or owed");
}

#[tokio::test]
async fn a_full_refund_ends_a_cancelled_or_disputed_order_but_no_direct_payment() {
    let shop = Shop::new().await;
    let ann = &shop.edge.member("ann");
    for (lot, who, action) in [("a", &shop.seller, "cancel"), ("b", ann, "open_dispute")] {
        sell_and_mark_paid(&shop, lot, ann).await;
        let path = format!("orders/{lot}/actions");
        shop.ok(Method::POST, &path, who, json!({"action": action})).await;
    }
    assert_eq!(refund(&shop, "a", "r", 3_999).await, "stale");
    for lot in ["a", "b"] {
        assert_eq!(refund(&shop, lot, "r", 4_000).await[0], "refunded");
    }
    shop.sell("direct", ann).await;
    assert_eq!(refund(&shop, "direct", "r", 1_000).await, "wrong_phase");
    shop.pay("direct", ann).await;
    assert_eq!(refund(&shop, "direct", "r", 4_000).await, "wrong_phase");
    assert_eq!(refund(&shop, "none", "r", 1).await, "not_found");
}
