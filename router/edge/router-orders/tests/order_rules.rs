//! What happens when a sale goes wrong: changed terms, stale confirmations, defaults, bans, erasure and an upgrade.

use auction::Rights;
use reqwest::Method;
use router_testkit::{
    harness::{item, send_json, site_options},
    shop::{STREET, Shop, address},
};
use serde_json::{Value, json};

const DAY_MS: u64 = 86_400_000;

#[tokio::test]
async fn shipping_and_commission_are_frozen_when_a_lot_starts() {
    let mut options = site_options();
    options.orders.commission_bps = 1_000;
    let shop = Shop::with(options).await;
    let (seller, ann) = (&shop.seller, &shop.edge.member("ann"));
    shop.edge.live(seller, "jar").await;
    shop.skip(1).await;
    let rate = json!({"currency": "KRW", "fee": 300_000, "additional_fee": 0});
    let settings = json!({"shipping": [rate], "payment_instructions": ""});
    shop.ok(Method::PUT, "me/seller-settings", seller, settings).await;
    let terms = shop.edge.get("/api/v1/auctions/jar/sale-terms").await.1;
    let shown = json!([terms["shipping_fee"], terms["commission_bps"], terms["frozen"]]);
    assert_eq!(shown, json!([3_000, 1_000, true]));
    shop.win("jar", ann).await;
    assert_eq!(shop.check_out("jar", ann).await["amount_due"], 4_000);
    shop.act("jar", seller, "confirm_payment", "paid").await;
    let expected =
        json!({"seller_cash": 4_000, "sales": -1_000, "shipping": -3_000, "commission": 100, "commission_owed": -100});
    assert_eq!(shop.balances().await, expected);
}

#[tokio::test]
async fn a_confirmation_fails_if_the_buyer_has_added_a_lot() {
    let shop = Shop::new().await;
    let (seller, ann) = (&shop.seller, &shop.edge.member("ann"));
    shop.sell_in_show(&[("a", ann), ("b", ann)]).await;
    shop.check_out("a", ann).await;
    let both = json!({"address": address(), "lots": ["b"]});
    shop.ok(Method::PUT, "orders/a/checkout", ann, both).await;
    let confirm = async |amount: Option<u64>| {
        let request = json!({"action": "confirm_payment", "amount": amount});
        shop.post("orders/a/actions", seller, request).await
    };
    assert_eq!(confirm(Some(4_000)).await["code"], "stale");
    assert_eq!(confirm(None).await["code"], "stale");
    assert_eq!(confirm(Some(5_500)).await["state"], "paid");
    assert_eq!(shop.get("orders/b", ann).await["state"], "paid");
}

#[tokio::test]
async fn a_new_deadline_replaces_the_old_one_once_for_each_key() {
    let shop = Shop::new().await;
    let (seller, ann, bob) = (&shop.seller, &shop.edge.member("ann"), &shop.edge.member("bob"));
    shop.sell_over("jar", ann, bob).await;
    let is_offered = |order: Value| {
        let actions = order["available_actions"].as_array().unwrap();
        actions.contains(&json!("set_deadline"))
    };
    assert!(is_offered(shop.get("orders/jar", seller).await));
    assert!(!is_offered(shop.get("orders/jar", ann).await));
    let set_deadline = async |hours: u32, key: &str| {
        let request = shop.edge.request(Method::POST, "orders/jar/actions", seller);
        let body = json!({"action": "set_deadline", "hours": hours});
        send_json(request.header("idempotency-key", key).json(&body)).await.1
    };
    for hours in [0, 721, u32::MAX] {
        assert_eq!(set_deadline(hours, "invalid").await["code"], "invalid", "{hours}");
    }

    let due_ms = set_deadline(72, "first").await["due_ms"].take();
    shop.skip_days(2).await;
    assert_eq!(set_deadline(72, "first").await["due_ms"], due_ms);
    assert_eq!(shop.get("orders/jar", ann).await["state"], "awaiting_checkout");
    shop.skip(DAY_MS + 60_000).await;
    assert_eq!(shop.get("orders/jar", ann).await["cancel_reason"], "expired");
    assert_eq!(set_deadline(72, "second").await["code"], "wrong_phase");
}

#[tokio::test]
async fn a_delayed_repeat_does_not_reach_the_next_offer() {
    let shop = Shop::new().await;
    let (seller, ann, bob) = (&shop.seller, &shop.edge.member("ann"), &shop.edge.member("bob"));
    shop.sell_over("jar", ann, bob).await;
    let cancel = async || {
        let request = shop.edge.http.post(shop.edge.url("/api/v1/orders/jar/actions"));
        let request = request.bearer_auth(&seller.token).header("idempotency-key", "k");
        send_json(request.json(&json!({"action": "cancel"}))).await.1["offer"].clone()
    };
    assert_eq!(cancel().await, 1);
    shop.ok(Method::POST, "orders/jar/offers", seller, json!({"offer": 2}))
        .await;
    assert_eq!(cancel().await, 1);
    assert_eq!(shop.get("orders/jar", bob).await["state"], "awaiting_checkout");
}

#[tokio::test]
async fn of_two_conflicting_actions_one_fails() {
    let shop = Shop::new().await;
    let (seller, ann) = (&shop.seller, &shop.edge.member("ann"));
    for round in 0..10 {
        let lot = format!("lot{round}");
        shop.sell(&lot, ann).await;
        shop.check_out(&lot, ann).await;
        let path = format!("orders/{lot}/actions");
        let send = |who, action| shop.send(Method::POST, &path, who, json!({"action": action}));
        let (cancel, report) = tokio::join!(send(seller, "cancel"), send(ann, "report_payment"));
        assert_eq!(cancel.0 + report.0, 200 + 409, "{cancel:?} {report:?}");
    }
}

#[tokio::test]
async fn a_second_chance_offer_keeps_the_paid_order() {
    let shop = Shop::new().await;
    let (seller, ann, bob) = (&shop.seller, &shop.edge.member("ann"), &shop.edge.member("bob"));
    shop.sell_over("jar", ann, bob).await;
    shop.check_out("jar", ann).await;
    shop.act("jar", seller, "confirm_payment", "paid").await;
    shop.act("jar", seller, "cancel", "refund_due").await;
    assert_eq!(shop.get("orders/jar/offers/next", seller).await["amount"], 1_000);
    for _ in 0..2 {
        let offer = shop.post("orders/jar/offers", seller, json!({"offer": 2})).await;
        assert_eq!(
            json!([offer["offer"], offer["buyer"]["name"]]),
            json!([2, "bob"]),
            "{offer}"
        );
    }
    shop.edge.fake.finish_jobs().await;
    let first = &shop.get("me/purchases", ann).await["items"][0];
    assert!(first["state"] == "refund_due" && first["paid_ms"].is_u64(), "{first}");
    assert_eq!(shop.get("me/sales", seller).await["items"].as_array().unwrap().len(), 2);
    assert_eq!(
        shop.send(Method::GET, "orders/jar?offer=1", bob, json!({})).await.0,
        404
    );
    assert_eq!(shop.balances().await["refunds_owed"], -4_100);

    let late = json!({"reference": "from the first buyer"});
    let operator = shop.staff(Rights::OPERATOR);
    assert_eq!(
        shop.post("admin/orders/jar/mark-paid", &operator, late).await["code"],
        "stale"
    );
    let refunded = shop.post(
        "orders/jar/actions?offer=1",
        seller,
        json!({"action": "confirm_refund"}),
    );
    assert_eq!(refunded.await["state"], "refunded");
    let history = shop.get("orders/jar/history", ann).await;
    let events: Vec<_> = history["items"]
        .as_array()
        .unwrap()
        .iter()
        .map(|item| &item["event"])
        .collect();
    assert_eq!(
        json!(events),
        json!(["created", "checked_out", "paid", "canceled", "refunded"])
    );
}

#[tokio::test]
async fn an_unpaid_order_expires_and_an_old_address_is_erased() {
    let shop = Shop::new().await;
    let (seller, guest) = (&shop.seller, &shop.edge.guest("bidder").await);
    for lot in ["unpaid", "paid"] {
        shop.sell(lot, guest).await;
        shop.check_out(lot, guest).await;
    }
    shop.act("paid", seller, "confirm_payment", "paid").await;
    shop.skip(DAY_MS).await;
    assert_eq!(shop.get("orders/unpaid", seller).await["state"], "awaiting_payment");
    shop.skip(DAY_MS).await;
    assert_eq!(shop.get("orders/unpaid", seller).await["cancel_reason"], "expired");
    shop.skip(179 * DAY_MS).await;
    assert!(!shop.stores(STREET));

    // A tracking number that is entered afterwards has its own retention period.
    shop.act("paid", seller, "ship", "shipped").await;
    assert!(shop.stores("6889-1234"));
    shop.skip(181 * DAY_MS).await;
    assert!(!shop.stores("6889-1234"));
}

#[tokio::test]
async fn a_seller_cannot_erase_an_account_with_open_sales() {
    let shop = Shop::new().await.with_registered_seller();
    let (seller, ann) = (&shop.seller, &shop.edge.member("ann"));
    let erase = async || shop.send(Method::DELETE, "me", seller, json!({})).await.0;
    shop.edge.live(seller, "jar").await;
    assert_eq!(erase().await, 409);
    shop.win("jar", ann).await;
    shop.check_out("jar", ann).await;
    shop.act("jar", seller, "confirm_payment", "paid").await;
    shop.act("jar", seller, "cancel", "refund_due").await;
    assert_eq!(erase().await, 409, "a refund is due");
    shop.act("jar", seller, "confirm_refund", "refunded").await;
    let show = shop.post("shows", seller, json!({"title": "Pottery"})).await;
    assert_eq!(erase().await, 204);
    let show = shop.get(&format!("shows/{}", show["id"].as_str().unwrap()), ann).await;
    assert_eq!(show["phase"], "ended");
}

#[tokio::test]
async fn a_banned_seller_stops_selling() {
    let shop = Shop::new().await.with_registered_seller();
    let (seller, ann) = (&shop.seller, &shop.edge.member("ann"));
    let settings = json!({"shipping": [], "payment_instructions": "Bank 123-456"});
    shop.ok(Method::PUT, "me/seller-settings", seller, settings).await;
    for lot in ["unpaid", "reported"] {
        shop.sell(lot, ann).await;
        shop.check_out(lot, ann).await;
    }
    shop.act("reported", ann, "report_payment", "payment_reported").await;
    shop.ok(Method::POST, "auctions", seller, item("running")).await;
    shop.ok(Method::POST, "auctions/running/start", seller, json!({})).await;
    let (path, operator) = (format!("admin/users/{}", seller.id), shop.staff(Rights::OPERATOR));
    shop.ok(Method::PUT, &path, &operator, json!({"blocked": "fraud"}))
        .await;
    shop.edge.fake.finish_jobs().await;
    assert_eq!(shop.get("auctions/running", ann).await["outcome"], "cancelled");
    assert_eq!(
        shop.get("orders/unpaid", ann).await["cancel_reason"],
        "seller_unavailable"
    );
    let order = shop.get("orders/reported", ann).await;
    assert_eq!(
        json!([order["seller_active"], order["payment_instructions"]]),
        json!([false, null])
    );
}

#[tokio::test]
async fn a_claimed_guest_can_no_longer_cancel() {
    let shop = Shop::new().await;
    let (guest, ann) = (&shop.edge.guest("bidder").await, &shop.edge.member("ann"));
    shop.sell("jar", guest).await;
    shop.ok(Method::POST, "me/guests", ann, json!({"token": guest.token}))
        .await;
    shop.act("jar", guest, "cancel", "not_sold").await;
    shop.act("jar", ann, "cancel", "canceled").await;
}
