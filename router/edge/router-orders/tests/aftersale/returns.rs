//! Withdrawals and returns of lots that were paid directly. A lot costs 1,000, and its shipping 3,000.

use super::{column, deliver};
use auction::Rights;
use reqwest::Method;
use router_testkit::{harness::TestUser, shop::Shop};
use serde_json::{Value, json};

pub(super) async fn set_period(shop: &Shop, days: u64, traders_only: bool) -> u16 {
    let rules = json!({"withdrawal_days": days, "traders_only": traders_only, "send_days": 5, "transit_days": 4,
        "refund_days": 3, "strikes_cancellations": false});
    let operator = shop.staff(Rights::OPERATOR);
    shop.send(Method::PUT, "admin/site/returns", &operator, rules).await.0
}

async fn act(shop: &Shop, lot: &str, who: &TestUser, request: Value) -> Value {
    shop.post(&format!("orders/{lot}/actions"), who, request).await
}

#[tokio::test]
async fn the_right_is_frozen_with_each_lot() {
    let shop = Shop::new().await.with_registered_seller();
    shop.save_seller_settings().await;
    let ann = &shop.edge.member("ann");
    assert_eq!(set_period(&shop, 91, false).await, 422);
    set_period(&shop, 7, true).await;
    shop.sell("undeclared", ann).await;
    assert_eq!(shop.get("orders/undeclared", ann).await["withdrawal_days"], 7);
    shop.declare_private_seller().await;
    for (lot, days, traders_only) in [("on", 7, false), ("private", 7, true), ("off", 0, false)] {
        assert_eq!(set_period(&shop, days, traders_only).await, 200);
        shop.sell(lot, ann).await;
        shop.pay(lot, ann).await;
    }
    for lot in ["private", "off"] {
        assert!(
            !shop
                .get(&format!("orders/{lot}"), ann)
                .await
                .to_string()
                .contains("withdraw")
        );
        assert_eq!(
            act(&shop, lot, ann, json!({"action": "withdraw"})).await["code"],
            "wrong_phase"
        );
    }
    assert_eq!(shop.get("auctions/on/sale-terms", ann).await["withdrawal_days"], 7);
    assert_eq!(shop.get("orders/on", ann).await["withdrawal_quote"]["refund"], 4_000);
    let foreign = json!({"action": "withdraw", "lots": ["off"]});
    assert_eq!(act(&shop, "on", ann, foreign).await["code"], "invalid");
    let order = act(&shop, "on", ann, json!({"action": "withdraw"})).await;
    assert_eq!(order["state"], "refund_due");
    assert_eq!(order["withdrawal"]["stage"], "canceled");
}

#[tokio::test]
async fn a_silent_sellers_refund_becomes_due_and_then_goes_to_the_staff() {
    let shop = Shop::new().await;
    let ann = &shop.edge.member("ann");
    set_period(&shop, 7, false).await;
    deliver(&shop, "jar", ann).await;
    let order = act(&shop, "jar", ann, json!({"action": "withdraw"})).await;
    assert_eq!(order["state"], "delivered", "a return does not change the state");
    let ship = |number: &str| json!({"action": "ship_return", "carrier": "Post", "tracking_number": number});
    assert_eq!(act(&shop, "jar", ann, ship("")).await["code"], "invalid");
    assert_eq!(
        act(&shop, "jar", ann, ship("R1")).await["withdrawal"]["stage"],
        "shipped"
    );
    for (days, state) in [(4, "delivered"), (3, "refund_due"), (3, "disputed")] {
        shop.skip_days(days).await;
        assert_eq!(shop.get("orders/jar", ann).await["state"], state);
    }
    let kinds = column(&shop.get("me/activity", ann).await, "kind");
    assert!(kinds.to_string().contains("withdrawal_receipt"), "{kinds}");
    let order = act(&shop, "jar", &shop.seller, json!({"action": "confirm_refund"})).await;
    assert_eq!(order["state"], "refunded");
    assert_eq!(order["cancel_reason"], "buyer");
    assert_eq!(
        shop.balances().await,
        json!({"sales": -1_000, "shipping": -3_000, "refunds": 4_000})
    );
}

#[tokio::test]
async fn a_queued_lot_shows_the_period_to_pre_bidders() {
    let shop = Shop::new().await.with_registered_seller();
    set_period(&shop, 7, false).await;
    shop.edge.draft(&shop.seller, "jar").await;
    let show = shop.post("shows", &shop.seller, json!({"title": "Tea"})).await;
    let lots = format!("shows/{}/lots", show["id"].as_str().unwrap());
    shop.ok(Method::POST, &lots, &shop.seller, json!({"auction": "jar"}))
        .await;
    let lot = shop.get(&format!("{lots}/jar"), &shop.edge.member("ann")).await;
    assert_eq!(lot["withdrawal_days"], 7);
}

#[tokio::test]
async fn a_lot_withdrawn_before_shipping_can_be_rated_only_if_the_seller_was_late() {
    let shop = Shop::new().await;
    let ann = &shop.edge.member("ann");
    let rate = async |lot: &str| {
        let path = format!("orders/{lot}/rating");
        let rating = json!({"stars": 1, "comment": "Bad"});
        shop.send(Method::PUT, &path, ann, rating).await.0
    };
    set_period(&shop, 7, false).await;
    for lot in ["refunded", "unrefunded", "late"] {
        shop.sell(lot, ann).await;
        shop.pay(lot, ann).await;
    }
    for lot in ["refunded", "unrefunded"] {
        let order = act(&shop, lot, ann, json!({"action": "withdraw"})).await;
        assert_eq!(order["state"], "refund_due");
        assert_eq!(rate(lot).await, 409);
    }
    let order = act(&shop, "refunded", &shop.seller, json!({"action": "confirm_refund"})).await;
    assert_eq!(order["state"], "refunded");
    shop.skip_days(15).await;
    let order = act(&shop, "late", ann, json!({"action": "withdraw"})).await;
    assert_eq!(order["state"], "refund_due");
    for (lot, status) in [("refunded", 409), ("unrefunded", 200), ("late", 200)] {
        assert_eq!(rate(lot).await, status, "{lot}");
    }
}
