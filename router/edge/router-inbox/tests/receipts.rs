//! A parcel's amounts in the inbox, the lists, the order's page, the receipt and e-mail.

use crate::smtp_server::{DELAY_MS, SmtpServer};
use auction::Rights;
use reqwest::Method;
use router::Options;
use router_testkit::{
    harness::{TestUser, item, options},
    shop::{Shop, address},
};
use serde_json::{Value, json};

const HOUR_MS: u64 = 3_600_000;

/// The buyer wins lots of 50,000 and 30,000 in one show. With shipping, they cost 83,500.
async fn win_jar_and_cup(shop: &Shop, buyer: &TestUser) {
    let seller = &shop.seller;
    shop.ok(Method::PUT, "me/wallet/address", buyer, address()).await;
    let show = shop
        .ok(Method::POST, "shows", seller, json!({"title": "Pottery"}))
        .await;
    let show = format!("shows/{}", show["id"].as_str().unwrap());
    for (id, price) in [("jar", 50_000), ("cup", 30_000)] {
        let mut lot = item(id);
        lot["title"] = json!(format!("<b>{id}"));
        lot["start_price"] = json!(price);
        shop.ok(Method::POST, "auctions", seller, lot).await;
        shop.ok(Method::POST, &format!("{show}/lots"), seller, json!({"auction": id}))
            .await;
        shop.ok(Method::POST, &format!("{show}/next"), seller, json!({})).await;
        assert_eq!(shop.edge.bid(id, buyer, "k", price).await.0, 200);
        shop.close_all().await;
    }
}

async fn act(shop: &Shop, lot: &str, who: &TestUser, action: Value) {
    shop.ok(Method::POST, &format!("orders/{lot}/actions"), who, action)
        .await;
    shop.skip(0).await;
}

async fn confirm_payment(shop: &Shop) {
    act(
        shop,
        "jar",
        &shop.seller,
        json!({"action": "confirm_payment", "amount": 83_500}),
    )
    .await;
}

/// The buyer has a verified address, and has won both lots.
async fn set_up() -> (SmtpServer, Shop, TestUser) {
    let server = SmtpServer::start("starttls").await;
    let options = Options {
        mail: Some(server.options.clone()),
        public_url: "https://shop.example".into(),
        ..options()
    };
    let shop = Shop::with(options).await.with_registered_seller();
    let rate = json!({"currency": "KRW", "fee": 3_000, "additional_fee": 500});
    let settings = json!({"shipping": [rate], "payment_instructions": "Bank 123"});
    shop.ok(Method::PUT, "me/seller-settings", &shop.seller, settings).await;
    let ann = shop.edge.member("ann");
    shop.ok(
        Method::POST,
        "me/email/address",
        &ann,
        json!({"address": "ann@example.com"}),
    )
    .await;
    let [mail] = server.take();
    let code = json!({"code": mail["plain"].lines().nth(1)});
    shop.ok(Method::POST, "me/email/verification", &ann, code).await;
    win_jar_and_cup(&shop, &ann).await;
    (server, shop, ann)
}

/// The amounts of a user's entries of one kind.
async fn entries(shop: &Shop, who: &TestUser, kind: &str) -> Value {
    let page = shop.get("me/activity", who).await;
    let items = page["items"].as_array().unwrap().iter();
    items
        .filter(|item| item["kind"] == kind)
        .map(|item| item["amount"].clone())
        .collect()
}

/// Checks that every response has the same parcel, and returns `[total, paid, due, disputed, refunded]`.
async fn amounts(shop: &Shop, buyer: &TestUser) -> Value {
    let purchases = shop.get("me/purchases", buyer).await;
    let parcel = &purchases["items"][0]["parcel"];
    assert_eq!(purchases["items"][1]["parcel"], *parcel);
    for who in [buyer, &shop.seller, &shop.staff(Rights::OPERATOR)] {
        for path in ["orders/jar", "orders/cup", "orders/cup/receipt"] {
            assert_eq!(shop.get(path, who).await["parcel"], *parcel, "{path}");
        }
    }
    json!(["total", "paid", "due", "disputed", "refunded"].map(|name| parcel[name].clone()))
}

async fn states(shop: &Shop) -> Value {
    let page = shop.get("orders/jar", &shop.staff(Rights::OPERATOR)).await;
    let lots = page["parcel_lots"].as_array().unwrap();
    lots.iter().map(|lot| lot["state"].clone()).collect()
}

fn assert_has(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "{part}: {text}");
    }
}

#[tokio::test]
async fn a_parcel_has_the_same_amounts_everywhere() {
    let (server, shop, ann) = set_up().await;
    assert_eq!(amounts(&shop, &ann).await, json!([83_500, 0, 83_500, 0, 0]));
    assert_eq!(entries(&shop, &ann, "payment_due").await, json!([83_500]));
    shop.skip(DELAY_MS).await;
    let [request] = server.take();
    assert_has(&request["plain"], &["₩83,500"]);
    assert_eq!(request["plain"].matches('₩').count(), 1);

    confirm_payment(&shop).await;
    assert_eq!(amounts(&shop, &ann).await, json!([83_500, 83_500, 0, 0, 0]));
    assert_eq!(entries(&shop, &ann, "payment_due").await, json!([]));
    assert_eq!(entries(&shop, &ann, "won").await, json!([83_500]));
    shop.skip(HOUR_MS).await;
    assert_eq!(entries(&shop, &ann, "receipt").await, json!([83_500]));
    // Reading a receipt does not cancel its e-mail.
    shop.post("me/activity/read", &ann, json!({"up_to": 100})).await;
    shop.skip(DELAY_MS).await;
    let [receipt] = server.take();
    assert_has(
        &receipt["plain"],
        &["Seller: sue", "jar: ₩50,000", "cup: ₩30,000", "Shipping: ₩3,500"],
    );
    assert_has(
        &receipt["plain"],
        &["Total: ₩83,500", "Transfer to the seller: ₩83,500"],
    );
    assert_has(
        &receipt["html"],
        &[
            "https://shop.example/item-media/cup/cover?format=jpg",
            "/receipts/jar?offer=1",
        ],
    );
    assert!(!receipt["html"].contains("<b>"));

    shop.act("jar", &shop.seller, "ship", "shipped").await;
    shop.skip(0).await;
    shop.skip(HOUR_MS).await;
    let [shipped] = server.take();
    assert_has(&shipped["plain"], &["Seller: sue", "CJ대한통운", "6889-1234"]);
    assert!(!shipped["plain"].contains("Your receipt"));

    let problem = json!({"reason": "damaged", "description": "Chipped"});
    shop.ok(Method::POST, "orders/cup/problems", &ann, problem).await;
    shop.skip(0).await;
    let staff = shop.staff(Rights::OPERATOR);
    assert_eq!(states(&shop).await, json!(["shipped", "disputed"]));
    assert_eq!(amounts(&shop, &ann).await, json!([83_500, 83_500, 0, 33_000, 0]));
    assert_eq!(shop.get("admin/disputes", &staff).await["items"][0]["amount"], 33_000);
    act(
        &shop,
        "cup",
        &staff,
        json!({"action": "resolve_dispute", "refund": true}),
    )
    .await;
    assert_eq!(amounts(&shop, &ann).await, json!([83_500, 83_500, 0, 0, 33_000]));
}

#[tokio::test]
async fn a_receipt_and_its_notices_stay_when_a_lot_is_refunded_and_the_parcel_splits() {
    let (server, shop, ann) = set_up().await;
    confirm_payment(&shop).await;
    shop.skip(DELAY_MS).await;
    server.take::<0>();
    shop.skip(HOUR_MS).await;
    let mut issued = shop.get("orders/jar/receipt", &ann).await;
    act(&shop, "jar", &shop.seller, json!({"action": "cancel"})).await;
    act(&shop, "cup", &shop.seller, json!({"action": "ship", "carrier": "CJ"})).await;
    issued["parcel"]["refunded"] = shop.get("orders/jar", &ann).await["total"].take();
    for lot in ["jar", "cup"] {
        let receipt = shop.get(&format!("orders/{lot}/receipt"), &ann).await;
        assert_eq!(receipt["parcel"], issued["parcel"]);
        assert_eq!(receipt["charges"], issued["charges"]);
    }
    for kind in ["receipt", "won"] {
        assert_eq!(entries(&shop, &ann, kind).await, json!([83_500]));
    }
    shop.skip(DELAY_MS).await;
    let [mail] = server.take();
    assert_has(&mail["plain"], &["Total: ₩83,500", "Refunds: ₩50,500"]);
}

#[tokio::test]
async fn the_inbox_follows_a_checkout_and_a_cancellation_without_becoming_unread() {
    let shop = Shop::new().await;
    let guest = shop.edge.guest("bidder").await;
    let ann = shop.edge.member("ann");
    shop.sell_in_show(&[("jar", &guest), ("cup", &guest)]).await;
    shop.ok(Method::POST, "me/guests", &ann, json!({"token": guest.token}))
        .await;
    shop.skip(0).await;
    assert_eq!(entries(&shop, &ann, "payment_due").await, json!([null]));
    shop.post("me/activity/read", &ann, json!({"up_to": 100})).await;
    let both = json!({"address": address(), "lots": ["cup"]});
    shop.ok(Method::PUT, "orders/jar/checkout", &ann, both).await;
    shop.skip(0).await;
    assert_eq!(entries(&shop, &ann, "payment_due").await, json!([5_500]));
    act(&shop, "cup", &ann, json!({"action": "cancel"})).await;
    assert_eq!(entries(&shop, &ann, "payment_due").await, json!([4_000]));
    assert_eq!(shop.get("me/activity/unread", &ann).await["purchases"], 0);
}

#[tokio::test]
async fn a_report_disputes_all_of_its_lots_or_none() {
    for (lots, status, state) in [
        (json!(["cup", "jar", "cup"]), 200, "disputed"),
        (json!(["cup", "pot"]), 422, "paid"),
    ] {
        let shop = Shop::new().await;
        let ann = shop.edge.member("ann");
        win_jar_and_cup(&shop, &ann).await;
        confirm_payment(&shop).await;
        let problem = json!({"reason": "damaged", "description": "Crushed", "lots": lots});
        let (actual, message) = shop.send(Method::POST, "orders/jar/problems", &ann, problem).await;
        assert_eq!(actual, status, "{message}");
        assert_eq!(states(&shop).await, json!([state, state]));
        assert_eq!(message["lots"] == json!(["cup"]), status == 200);
    }
}

#[tokio::test]
async fn the_inbox_does_not_ask_for_a_reported_transfer() {
    let shop = Shop::new().await;
    let ann = shop.edge.member("ann");
    let due = async || {
        shop.skip(0).await;
        entries(&shop, &ann, "payment_due").await
    };
    shop.sell("vase", &ann).await;
    shop.check_out("vase", &ann).await;
    shop.act("vase", &ann, "report_payment", "payment_reported").await;
    assert_eq!(due().await, json!([]));
    shop.act("vase", &shop.seller, "reject_payment", "awaiting_payment")
        .await;
    assert_eq!(due().await, json!([4_000]));
    shop.act("vase", &ann, "report_payment", "payment_reported").await;

    shop.sell_in_show(&[("jar", &ann), ("cup", &ann)]).await;
    shop.check_out("jar", &ann).await;
    shop.act("jar", &ann, "report_payment", "payment_reported").await;
    let both = json!({"address": address(), "lots": ["jar"]});
    shop.ok(Method::PUT, "orders/cup/checkout", &ann, both).await;
    assert_eq!(due().await, json!([1_500]));
}
