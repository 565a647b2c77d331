//! A seller's parcels, their shipping list, and the recap of a show.

use super::column;
use reqwest::Method;
use router::ports::Records as _;
use router_testkit::{
    harness::{TestUser, item},
    shop::{STREET, Shop, address},
};
use serde_json::{Value, json};
use std::io::{self, Cursor};

/// Each parcel as `[[lot, …], paid, unpaid]`.
async fn rows(shop: &Shop, query: &str) -> Value {
    let page = shop.get(&format!("me/parcels{query}"), &shop.seller).await;
    let row = |parcel: &Value| {
        let lots = column(&json!({"items": parcel["lots"]}), "auction");
        json!([lots, parcel["paid"], parcel["unpaid"]])
    };
    page["items"].as_array().unwrap().iter().map(row).collect()
}

async fn newest_reference(shop: &Shop) -> Value {
    shop.get("me/parcels", &shop.seller).await["items"][0]["reference"].clone()
}

async fn check_out_with(shop: &Shop, lot: &str, others: &[&str], buyer: &TestUser) {
    let checkout = json!({"address": address(), "lots": others});
    shop.ok(Method::PUT, &format!("orders/{lot}/checkout"), buyer, checkout)
        .await;
}

async fn only_show(shop: &Shop) -> String {
    let shows = shop.get("shows", &shop.seller).await;
    shows["items"][0]["id"].as_str().unwrap().to_owned()
}

fn is_audited(shop: &Shop, what: &str) -> bool {
    let entries = shop.edge.fake.led_records("audit_entry");
    entries
        .iter()
        .any(|entry| String::from_utf8_lossy(&entry.value).contains(what))
}

#[tokio::test]
async fn lots_that_ship_together_are_one_row_with_paid_and_unpaid_totals() {
    let shop = Shop::new().await;
    let (seller, ann, bob) = (&shop.seller, &shop.edge.member("ann"), &shop.edge.member("bob"));
    shop.sell_in_show(&[("a", ann), ("b", ann), ("c", ann), ("d", bob)])
        .await;
    assert_eq!(
        rows(&shop, "").await,
        json!([[["d"], 0, 1_000], [["a", "b", "c"], 0, 3_000]])
    );

    check_out_with(&shop, "a", &["b"], ann).await;
    shop.act("a", seller, "confirm_payment", "paid").await;
    check_out_with(&shop, "c", &["a", "b"], ann).await;
    shop.act("d", bob, "cancel", "canceled").await;
    assert_eq!(rows(&shop, "").await, json!([[["a", "b", "c"], 5_500, 1_500]]));
    // Confirming the payment has recorded the read of `a` already.
    assert!(is_audited(&shop, "Read the addresses of orders b, c"));

    let show = only_show(&shop).await;
    let expected = json!([[["d"], 0, 0], [["a", "b", "c"], 5_500, 1_500]]);
    assert_eq!(rows(&shop, &format!("?show={show}")).await, expected);
    let recap = shop.get(&format!("shows/{show}/recap"), seller).await;
    assert_eq!(
        recap["totals"],
        json!([{"currency": "KRW", "paid": 5_500, "unpaid": 1_500}])
    );
    let counts = json!([recap["buyers"], recap["parcels"], recap["parcels_to_ship"]]);
    assert_eq!(counts, json!([1, 1, 1]));
    assert!(!recap.to_string().contains(STREET));
}

#[tokio::test]
async fn a_reference_changes_with_the_contents_or_the_address_but_not_by_shipping() {
    let shop = Shop::new().await;
    let (seller, ann) = (&shop.seller, &shop.edge.member("ann"));
    shop.sell_in_show(&[("a", ann), ("b", ann)]).await;
    shop.pay("a", ann).await;
    let alone = newest_reference(&shop).await;
    let order = shop.get("orders/a", seller).await;
    assert!(alone.as_str().unwrap().starts_with(order["number"].as_str().unwrap()));

    check_out_with(&shop, "b", &["a"], ann).await;
    assert_eq!(newest_reference(&shop).await, alone, "an unpaid lot is not packed");
    shop.act("b", seller, "confirm_payment", "paid").await;
    let together = newest_reference(&shop).await;
    assert_ne!(together, alone);

    let mut moved = address();
    moved["line2"] = json!("Unit 2");
    let correction = json!({"action": "correct_address", "address": moved});
    shop.ok(Method::POST, "orders/a/actions", ann, correction).await;
    let corrected = newest_reference(&shop).await;
    assert_ne!(corrected, together);
    shop.act("a", seller, "ship", "shipped").await;
    assert_eq!(newest_reference(&shop).await, corrected);
}

#[tokio::test]
async fn a_recap_marks_a_disputed_lot() {
    let shop = Shop::new().await;
    let ann = &shop.edge.member("ann");
    shop.sell_in_show(&[("a", ann)]).await;
    shop.pay("a", ann).await;
    shop.act("a", &shop.seller, "ship", "shipped").await;
    shop.act("a", ann, "open_dispute", "disputed").await;
    let show = only_show(&shop).await;
    let recap = shop.get(&format!("shows/{show}/recap"), &shop.seller).await;
    assert_eq!(recap["lots"][0]["status"], "shipped");
    assert_eq!(recap["lots"][0]["disputed"], true);
}

#[tokio::test]
async fn a_recap_follows_a_second_chance_offer() {
    let shop = Shop::new().await;
    let (seller, ann, bob) = (&shop.seller, &shop.edge.member("ann"), &shop.edge.member("bob"));
    shop.ok(Method::POST, "shows", seller, json!({"title": "Pottery"}))
        .await;
    let show = only_show(&shop).await;
    shop.ok(Method::POST, "auctions", seller, item("jar")).await;
    shop.ok(
        Method::POST,
        &format!("shows/{show}/lots"),
        seller,
        json!({"auction": "jar"}),
    )
    .await;
    shop.ok(Method::POST, &format!("shows/{show}/next"), seller, json!({}))
        .await;
    for (who, amount) in [(bob, 1_000), (ann, 1_100)] {
        assert_eq!(shop.edge.bid("jar", who, "k", amount).await.0, 200);
    }
    shop.edge.fake.advance(60_000);
    shop.edge.fake.finish_jobs().await;
    shop.act("jar", ann, "cancel", "canceled").await;
    shop.ok(Method::POST, "orders/jar/offers", seller, json!({"offer": 2}))
        .await;

    let recap = shop.get(&format!("shows/{show}/recap"), seller).await;
    let offer = json!({"auction": "jar", "offer": 2, "buyer": bob.id, "amount": 1_000, "status": "awaiting_checkout"});
    assert_eq!(recap["lots"], json!([offer]));
    assert_eq!(
        recap["totals"],
        json!([{"currency": "KRW", "paid": 0, "unpaid": 1_000}])
    );
    let both = json!([[["jar"], 0, 1_000], [["jar"], 0, 0]]);
    assert_eq!(rows(&shop, &format!("?show={show}")).await, both);
}

#[tokio::test]
async fn a_parcel_that_nobody_confirms_stops_being_current() {
    let shop = Shop::new().await;
    let ann = &shop.edge.member("ann");
    shop.sell("jar", ann).await;
    shop.pay("jar", ann).await;
    shop.act("jar", &shop.seller, "ship", "shipped").await;
    let shipped = json!([[["jar"], 4_000, 0]]);
    assert_eq!(rows(&shop, "").await, shipped);
    shop.skip_days(15).await;
    assert_eq!(rows(&shop, "").await, json!([]));
    assert_eq!(rows(&shop, "?all=true").await, shipped);
}

#[tokio::test]
async fn pages_list_each_parcel_once() {
    let shop = Shop::new().await;
    let ann = &shop.edge.member("ann");
    for number in 0..51 {
        shop.sell(&format!("lot{number}"), ann).await;
    }
    for all in [false, true] {
        let first = shop.get(&format!("me/parcels?all={all}"), &shop.seller).await;
        assert_eq!(first["items"].as_array().unwrap().len(), 50);
        let rest = format!("?all={all}&cursor={}", first["next"].as_str().unwrap());
        assert_eq!(rows(&shop, &rest).await, json!([[["lot0"], 0, 1_000]]));
    }
}

#[tokio::test]
async fn nobody_else_reaches_a_sellers_parcels() {
    let shop = Shop::new().await;
    let ann = &shop.edge.member("ann");
    shop.sell_in_show(&[("a", ann)]).await;
    let show = only_show(&shop).await;
    for (path, expected) in [
        (format!("me/parcels?show={show}"), 403),
        (format!("me/parcels.xlsx?show={show}"), 403),
        (format!("shows/{show}/recap"), 403),
        ("me/parcels?show=a".to_owned(), 404),
        ("me/parcels?cursor=a.b".to_owned(), 400),
    ] {
        assert_eq!(
            shop.send(Method::GET, &path, ann, json!({})).await.0,
            expected,
            "{path}"
        );
    }
    let foreign = shop.get(&format!("me/parcels?cursor={}", shop.seller.id), ann).await;
    assert_eq!(foreign, json!({"items": [], "next": null}));
}

#[tokio::test]
async fn the_shipping_list_has_only_paid_parcels_and_is_audited() {
    let shop = Shop::new().await;
    let ann = &shop.edge.member("ann");
    shop.sell("unpaid", ann).await;
    shop.check_out("unpaid", ann).await;
    shop.sell("jar", ann).await;
    shop.pay("jar", ann).await;
    let reference = newest_reference(&shop).await;

    let request = shop.edge.http.get(shop.edge.url("/api/v1/me/parcels.xlsx"));
    let response = request.bearer_auth(&shop.seller.token).send().await.unwrap();
    let mut workbook = zip::ZipArchive::new(Cursor::new(response.bytes().await.unwrap())).unwrap();
    let sheet = io::read_to_string(workbook.by_name("xl/worksheets/sheet1.xml").unwrap()).unwrap();
    assert_eq!(sheet.matches("<row ").count(), 2, "{sheet}");
    for text in ["tracking_number", reference.as_str().unwrap(), "06236", STREET] {
        assert!(sheet.contains(&format!(">{text}</t>")), "{text}: {sheet}");
    }
    assert!(is_audited(&shop, "Read the addresses in the export parcels.xlsx"));
}

#[tokio::test]
async fn the_shipping_list_loads_no_order_without_a_parcel_to_ship() {
    const UNPAID: usize = 20;
    let shop = Shop::new().await;
    let ann = &shop.edge.member("ann");
    for number in 0..UNPAID {
        let lot = format!("lot{number}");
        shop.sell(&lot, ann).await;
        shop.check_out(&lot, ann).await;
    }
    let reads_of = async |path: &str| {
        let before = shop.edge.fake.record_reads();
        let request = shop.edge.http.get(shop.edge.url(path)).bearer_auth(&shop.seller.token);
        assert_eq!(request.send().await.unwrap().status(), 200);
        shop.edge.fake.record_reads() - before
    };
    assert!(reads_of("/api/v1/me/parcels").await >= UNPAID);
    let reads = reads_of("/api/v1/me/parcels.xlsx").await;
    assert!(reads < UNPAID, "{reads} reads");
}

#[tokio::test]
async fn a_parcel_has_its_lot_numbers_and_each_reported_transfer_once() {
    let shop = Shop::new().await;
    let (seller, ann, bob) = (&shop.seller, &shop.edge.member("ann"), &shop.edge.member("bob"));
    shop.sell_in_show(&[("d", bob), ("a", ann), ("b", ann), ("c", ann)])
        .await;
    for lot in ["a", "c"] {
        check_out_with(&shop, lot, &["a", "b"], ann).await;
        shop.act(lot, ann, "report_payment", "payment_reported").await;
    }
    let parcel = &shop.get("me/parcels", seller).await["items"][0];
    assert_eq!(parcel["show"], only_show(&shop).await);
    assert_eq!(
        column(&json!({"items": parcel["lots"]}), "lot_number"),
        json!([2, 3, 4])
    );
    assert_eq!(shop.get("orders/b", ann).await["lot_number"], 3);

    let transfers = &parcel["reported_payments"];
    assert_eq!(column(&json!({"items": transfers}), "amount"), json!([5_500, 1_500]));
    for transfer in transfers.as_array().unwrap() {
        let path = format!("orders/{}/actions", transfer["auction"].as_str().unwrap());
        let confirm = json!({"action": "confirm_payment", "amount": transfer["amount"]});
        shop.ok(Method::POST, &path, seller, confirm).await;
    }
    assert_eq!(rows(&shop, "").await[0], json!([["a", "b", "c"], 7_000, 0]));
}

#[tokio::test]
async fn a_return_address_outlasts_a_request_without_it() {
    let (shop, path) = (Shop::new().await, "me/seller-settings");
    let without = shop.get(path, &shop.seller).await;
    let mut with = without.clone();
    with["return_address"] = json!(STREET);
    shop.ok(Method::PUT, path, &shop.seller, with).await;
    shop.ok(Method::PUT, path, &shop.seller, without).await;
    assert_eq!(shop.get(path, &shop.seller).await["return_address"], STREET);
}
