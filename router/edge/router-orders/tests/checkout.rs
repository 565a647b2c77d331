//! Checkout, direct payment, shipping, combined lots, order lists, and who can see an address.

use auction::Rights;
use reqwest::Method;
use router_testkit::{
    harness::TestUser,
    shop::{STREET, Shop, address},
};
use serde_json::{Value, json};
use std::io::{self, Cursor};

#[tokio::test]
async fn a_direct_payment_is_paid_only_once_the_seller_confirms_it() {
    let shop = Shop::new().await;
    let (seller, ann) = (&shop.seller, &shop.edge.guest("bidder").await);
    shop.sell("jar", ann).await;
    shop.act("jar", ann, "report_payment", "wrong_phase").await;
    assert_eq!(shop.get("orders/jar/quote", ann).await["total"], 4_000);
    let outdated = json!({"address": address(), "total": 1_000});
    assert_eq!(
        shop.send(Method::PUT, "orders/jar/checkout", ann, outdated).await.1["code"],
        "stale"
    );
    let order = shop.check_out("jar", ann).await;
    assert_eq!(order["amount_due"], 4_000);
    assert_eq!(order["payment_instructions"], "Bank 123-456");
    assert_eq!(
        order["available_actions"],
        json!(["checkout", "report_payment", "cancel"])
    );
    for (who, action, expected, state) in [
        (ann, "pay", "wrong_phase", "awaiting_payment"),
        (ann, "report_payment", "payment_reported", "payment_reported"),
        (ann, "confirm_payment", "auth", "payment_reported"),
        (seller, "ship", "wrong_phase", "payment_reported"),
        (seller, "reject_payment", "awaiting_payment", "awaiting_payment"),
        (ann, "report_payment", "payment_reported", "payment_reported"),
        (seller, "confirm_payment", "paid", "paid"),
        (seller, "confirm_payment", "paid", "paid"),
        (ann, "cancel", "wrong_phase", "paid"),
        (seller, "ship", "shipped", "shipped"),
        (ann, "confirm_delivery", "delivered", "delivered"),
    ] {
        shop.act("jar", who, action, expected).await;
        let order = shop.get("orders/jar", ann).await;
        assert_eq!([&order["state"], &order["lots"][0]["state"]], [state; 2], "{action}");
    }
    assert_eq!(shop.get("orders/jar", ann).await["tracking_number"], "6889-1234");
}

#[tokio::test]
async fn lots_of_one_show_ship_together() {
    let shop = Shop::new().await;
    let (seller, ann, bob) = (&shop.seller, &shop.edge.member("ann"), &shop.edge.member("bob"));
    shop.sell_in_show(&[("a", ann), ("b", bob), ("c", ann), ("d", ann)])
        .await;
    shop.sell("alone", ann).await;
    assert_eq!(shop.get("orders/a/quote", ann).await["total"], 7_000);
    assert_eq!(shop.get("orders/a/quote?combine=false", ann).await["total"], 4_000);
    let checkout = |lots: &[&str]| json!({"address": address(), "lots": lots});
    for other in ["b", "alone"] {
        assert_eq!(
            shop.send(Method::PUT, "orders/a/checkout", ann, checkout(&[other]))
                .await
                .0,
            422
        );
    }

    // Canceling the lot with the base fee does not leave the others with cheap shipping.
    shop.ok(Method::PUT, "orders/a/checkout", ann, checkout(&["c", "d"]))
        .await;
    shop.act("a", ann, "cancel", "canceled").await;
    shop.act("c", ann, "report_payment", "wrong_phase").await;
    assert_eq!(shop.check_out("c", ann).await["amount_due"], 4_000);
    shop.act("c", seller, "confirm_payment", "paid").await;

    // Another lot joins the paid shipment, but cannot redirect it.
    let quote = shop.get("orders/d/quote", ann).await;
    assert_eq!(
        (&quote["total"], &quote["address_locked"]),
        (&json!(1_500), &json!(true))
    );
    let mut elsewhere = checkout(&["c"]);
    elsewhere["address"]["line1"] = json!("Another street");
    assert_eq!(shop.send(Method::PUT, "orders/d/checkout", ann, elsewhere).await.0, 422);
    shop.ok(Method::PUT, "orders/d/checkout", ann, checkout(&["c"])).await;
    shop.act("d", seller, "confirm_payment", "paid").await;
    shop.act("c", seller, "ship", "shipped").await;
    assert_eq!(shop.get("orders/d", ann).await["state"], "shipped");
}

#[tokio::test]
async fn a_guests_order_follows_them_into_an_account_and_is_erased_with_it() {
    let shop = Shop::new().await;
    let (guest, ann, bob) = (
        &shop.edge.guest("bidder").await,
        &shop.edge.member("ann"),
        &shop.edge.member("bob"),
    );
    shop.sell("jar", guest).await;
    shop.archive_sale("jar", "Moon jar", guest, 1).await;
    shop.check_out("jar", guest).await;
    let claim = async |who: &TestUser, token: &str| {
        shop.send(Method::POST, "me/guests", who, json!({"token": token}))
            .await
            .0
    };
    assert_eq!(claim(ann, &guest.id).await, 422);
    assert_eq!(claim(ann, &bob.token).await, 422);
    assert_eq!(claim(ann, &guest.token).await, 204);
    assert_eq!(claim(ann, &guest.token).await, 204);
    assert_eq!(claim(bob, &guest.token).await, 409);
    assert_eq!(shop.get("me/purchases", ann).await["items"][0]["auction"], "jar");
    shop.act("jar", ann, "report_payment", "payment_reported").await;

    for who in [ann, &shop.seller, &shop.staff(Rights::OPERATOR)] {
        assert_eq!(shop.get("orders/jar", who).await["address"], address());
    }
    for who in [guest, bob, &shop.staff(Rights::AUDITOR)] {
        assert_eq!(shop.send(Method::GET, "orders/jar", who, json!({})).await.0, 404);
    }
    for path in ["auctions/jar", "auctions/jar/events", "auctions/jar/export", "orders"] {
        assert!(
            !shop.get(path, &shop.seller).await.to_string().contains(STREET),
            "{path}"
        );
    }
    let audited = shop.get("admin/orders", &shop.staff(Rights::AUDITOR)).await;
    assert_eq!(audited["items"][0]["state"], "payment_reported");
    assert_eq!(audited["items"][0]["address"], Value::Null);
    assert_eq!(shop.get("me/export", ann).await["checkouts"][0]["address"], address());
    shop.ok(Method::DELETE, "me", ann, json!({})).await;
    shop.act("jar", &shop.seller, "confirm_payment", "paid").await;
    assert_eq!(
        shop.get("orders/jar", &shop.seller).await["address"],
        address(),
        "it has yet to ship"
    );
    shop.act("jar", &shop.seller, "ship", "shipped").await;
    let order = shop.get("orders/jar", &shop.seller).await;
    assert_eq!((&order["address"], &order["total"]), (&Value::Null, &json!(4_000)));
}

#[tokio::test]
async fn sales_are_paged_and_exported_as_csv() {
    let shop = Shop::new().await;
    let (seller, ann) = (&shop.seller, &shop.edge.member("ann"));
    for (minute, (id, title)) in (1..).zip([("jar", "달항아리"), ("pot", "=1+1")]) {
        shop.sell_and_archive(id, title, ann, minute).await;
    }
    shop.check_out("jar", ann).await;
    let first = shop.get("me/sales?limit=1", seller).await;
    assert_eq!(first["items"][0]["buyer"]["name"], "ann");
    let path = format!("me/sales?limit=1&cursor={}", first["next"].as_str().unwrap());
    let last = shop.get(&path, seller).await;
    assert_eq!(
        (&last["items"][0]["auction"], &last["next"]),
        (&json!("jar"), &Value::Null)
    );
    assert_eq!(shop.get("me/sales", ann).await["items"], json!([]));
    assert_eq!(shop.send(Method::GET, "admin/orders", seller, json!({})).await.0, 403);

    let csv = String::from_utf8(shop.export("csv").await).unwrap();
    let lines: Vec<&str> = csv.split_terminator("\r\n").collect();
    assert!(
        lines.len() == 3 && lines[0].starts_with("\u{feff}order_number,"),
        "{csv}"
    );
    assert!(lines.iter().all(|line| line.split(',').count() == 34), "{csv}");
    assert!(lines[1].contains(",'=1+1,"), "{csv}");
    let row = "Z,awaiting_payment,달항아리,ann,KRW,1000,3000,4000,김민지,";
    assert!(lines[2].contains(row), "{csv}");
}

#[tokio::test]
async fn only_an_operator_marks_an_order_paid_and_only_for_the_right_amount() {
    let shop = Shop::new().await;
    let (ann, operator) = (&shop.edge.member("ann"), &shop.staff(Rights::OPERATOR));
    shop.sell("jar", ann).await;
    shop.check_out("jar", ann).await;
    let report = json!({"action": "report_payment", "note": "Ann's account"});
    shop.ok(Method::POST, "orders/jar/actions", ann, report).await;
    for (who, payment, expected) in [
        (ann, json!({}), "auth"),
        (&shop.seller, json!({}), "auth"),
        (operator, json!({"amount": 1_000}), "stale"),
        (operator, json!({"offer": 2}), "stale"),
        (operator, json!({"amount": 4_000, "reference": "tx-1"}), "paid"),
        (operator, json!({"amount": 4_000, "reference": "tx-1"}), "paid"),
    ] {
        let (_, body) = shop
            .send(Method::POST, "admin/orders/jar/mark-paid", who, payment)
            .await;
        assert_eq!(body.get("code").unwrap_or(&body["state"]), expected, "{body}");
        assert!(body["address"].is_null() && body["payment_note"].is_null(), "{body}");
    }
    let (_, unknown) = shop
        .send(Method::POST, "admin/orders/none/mark-paid", operator, json!({}))
        .await;
    assert_eq!(unknown["code"], "not_found", "{unknown}");
}

/// 51 sales are one more than a page of the export.
#[tokio::test]
async fn exports_keep_text_that_looks_like_a_date_or_a_number() {
    let shop = Shop::new().await;
    let ann = &shop.edge.member("ann");
    for minute in 1..=51 {
        let id = format!("lot{minute}");
        shop.sell_and_archive(&id, "12E3", ann, minute).await;
    }
    let mut address = address();
    address["line2"] = json!("2/14");
    shop.ok(Method::PUT, "orders/lot1/checkout", ann, json!({"address": address}))
        .await;

    let csv = String::from_utf8(shop.export("csv").await).unwrap();
    assert_eq!(csv.matches(",'12E3,").count(), 51, "{csv}");
    assert!(csv.contains(",'2/14,"), "{csv}");

    let mut workbook = zip::ZipArchive::new(Cursor::new(shop.export("xlsx").await)).unwrap();
    let sheet = io::read_to_string(workbook.by_name("xl/worksheets/sheet1.xml").unwrap()).unwrap();
    let count = |text: &str| sheet.matches(&format!(">{text}</t>")).count();
    assert_eq!(["order_number", "12E3", "2/14", "06236"].map(count), [1, 51, 1, 1]);
    assert!(sheet.contains("<v>4000</v>"), "{sheet}");
}

#[tokio::test]
async fn checkout_accepts_pasted_phone_numbers_and_postal_codes() {
    let shop = Shop::new().await;
    let ann = &shop.edge.member("ann");
    shop.sell("jar", ann).await;
    let pasted: Value = serde_json::from_str(include_str!("fixtures/pasted-addresses.json")).unwrap();
    let phones = pasted["phones"].as_array().unwrap().iter();
    let changes = phones.map(|phone| json!({"phone": phone}));
    for change in changes.chain(pasted["postal_codes"].as_array().unwrap().clone()) {
        let mut address = address();
        (address["city"], address["region"]) = (json!("City"), json!("Region"));
        let fields = address.as_object_mut().unwrap();
        fields.extend(change.as_object().unwrap().clone());
        let order = shop
            .ok(Method::PUT, "orders/jar/checkout", ann, json!({"address": address}))
            .await;
        for field in ["phone", "postal_code"] {
            assert!(order["address"][field].as_str().unwrap().is_ascii(), "{order}");
        }
    }
}
