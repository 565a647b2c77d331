//! Tax from the rate table: 10% on a price of 1,000, on a shipping fee of 3,000, and on the commission.

use super::{immediate_policy, site_with};
use crate::payments::site::CardSite;
use auction::Rights;
use fake_stripe::Card;
use reqwest::Method;
use router_testkit::{
    harness::TestUser,
    shop::{Shop, address},
};
use serde_json::{Value, json};

fn settings(postal_prefix: &str) -> Value {
    let rate = json!({"country": "KR", "postal_prefix": postal_prefix, "rate_ppm": 100_000, "taxes_shipping": true});
    json!({"enabled": true, "inclusive": false, "liability": "site", "source": "table", "rates": [rate],
        "commission_rate_ppm": 100_000})
}

async fn save(shop: &Shop, settings: Value) -> (u16, Value) {
    shop.send(Method::PUT, "admin/site/tax", &shop.staff(Rights::OPERATOR), settings)
        .await
}

#[tokio::test]
async fn a_saved_card_is_charged_with_tax_and_a_refund_returns_its_share() {
    let site = site_with(immediate_policy()).await;
    site.ok(Method::PUT, "admin/site/tax", &site.operator(), settings(""))
        .await;
    site.skip(60_000).await;
    let ann = site.buyer("ann", Card::Success).await;
    site.sell("jar", &ann).await;
    assert_eq!(
        site.get("auctions/jar/sale-terms", &ann).await["tax"],
        json!({"inclusive": false, "liability": "site"})
    );
    let order = site
        .act("jar", &site.seller, json!({"action": "refund_part", "amount": 440}))
        .await;
    assert_eq!(
        order["tax"],
        json!({"status": "calculated", "inclusive": false, "liability": "site", "amount": 400, "refunded": 40,
            "jurisdiction": "KR", "rate_ppm": 100_000})
    );
    assert_eq!([&order["commission"], &order["commission_tax"]], [60, 6]);
    assert_eq!(site.check_books().await, Vec::<String>::new());
    assert_eq!(site.amounts(), [[4_400, 440, 0]]);
    assert_eq!(site.balance("pending").await, 3_600 - 66);
    assert_eq!(site.stored("ledger_balance")[0]["tax_owed"], -366);
}

#[tokio::test]
async fn a_direct_payment_needs_an_address_whose_tax_is_known() {
    let shop = Shop::new().await;
    let mut request = settings("06");
    request["rates"][0]["region"] = json!("SEOUL");
    assert_eq!(save(&shop, request).await.0, 200);
    shop.skip(60_000).await;
    let ann = shop.edge.member("ann");
    shop.sell("jar", &ann).await;
    assert_eq!(shop.get("orders/jar/quote", &ann).await["plus_tax"], true);
    let mut unlisted = address();
    unlisted["postal_code"] = json!("04524");
    let (status, problem) = shop
        .send(Method::PUT, "orders/jar/checkout", &ann, json!({"address": unlisted}))
        .await;
    assert_eq!(status, 422, "{problem}");
    assert_eq!(shop.get("orders/jar", &ann).await["tax"]["status"], "address_refused");
    let mut listed = address();
    listed["region"] = json!("Seoul");
    let order = shop
        .ok(Method::PUT, "orders/jar/checkout", &ann, json!({"address": listed}))
        .await;
    assert_eq!(order["amount_due"], 4_400);
    let order = shop.act("jar", &shop.seller, "confirm_payment", "paid").await;
    assert_eq!(order["total"], 4_400);
}

#[tokio::test]
async fn a_liable_seller_charges_tax_until_they_declare_themselves_private() {
    let shop = Shop::new().await.with_registered_seller();
    shop.save_seller_settings().await;
    let mut request = settings("");
    request["liability"] = json!("seller");
    assert_eq!(save(&shop, request).await.0, 200);
    shop.skip(60_000).await;
    let ann = shop.edge.member("ann");
    shop.sell("cup", &ann).await;
    assert_eq!(shop.check_out("cup", &ann).await["amount_due"], 4_400);
    shop.declare_private_seller().await;
    shop.sell("jar", &ann).await;
    assert_eq!(shop.check_out("jar", &ann).await["amount_due"], 4_000);
    assert_eq!(
        shop.get("auctions/jar/sale-terms", &ann).await["commission_tax_ppm"],
        100_000
    );
}

#[tokio::test]
async fn invalid_tax_settings_name_their_field() {
    let shop = Shop::new().await;
    let rate = settings("")["rates"][0].clone();
    for (pointer, value, field) in [
        ("/rates/0/country", json!("UK"), "rates[0].country:"),
        ("/rates/0/rate_ppm", json!(1_000_001), "rates[0].rate_ppm:"),
        ("/rates", json!([rate, rate]), "rates[1]:"),
        ("/source", json!("provider"), "source:"),
    ] {
        let mut request = settings("");
        *request.pointer_mut(pointer).unwrap() = value;
        let (status, problem) = save(&shop, request).await;
        assert!(
            status == 422 && problem["detail"].as_str().unwrap().starts_with(field),
            "{problem}"
        );
    }
}

/// Sells `jar` and `cup` at these rates, and delivers them in one parcel that can be returned.
async fn deliver_pair(rates_ppm: [u32; 2], taxes_shipping: bool) -> (CardSite, TestUser) {
    let site = site_with(immediate_policy()).await;
    let returns = json!({"withdrawal_days": 7, "traders_only": false, "send_days": 5, "transit_days": 4,
        "refund_days": 3, "strikes_cancellations": false});
    site.ok(Method::PUT, "admin/site/returns", &site.operator(), returns)
        .await;
    let ann = site.buyer("ann", Card::Success).await;
    let show = site.show(&["jar", "cup"]).await;
    for (lot, rate_ppm) in ["jar", "cup"].into_iter().zip(rates_ppm) {
        let mut tax = settings("");
        tax["rates"] = json!([{"country": "KR", "rate_ppm": rate_ppm, "taxes_shipping": taxes_shipping}]);
        site.ok(Method::PUT, "admin/site/tax", &site.operator(), tax).await;
        site.skip(60_000).await;
        site.post(&format!("{show}/next"), &site.seller, json!({})).await;
        site.win(lot, &ann).await;
        site.settle().await;
    }
    site.ship_and_confirm("jar", &ann).await;
    (site, ann)
}

async fn return_lot(site: &CardSite, lot: &str, buyer: &TestUser) {
    site.act(lot, buyer, json!({"action": "withdraw"})).await;
    site.act(lot, &site.seller, json!({"action": "accept_return"})).await;
}

/// The net sales that the ledger gives the tax report for a rate.
fn net_sales(site: &CardSite, rate_ppm: u32) -> i64 {
    let entries = site.stored("ledger_entry");
    let rows = entries.iter().filter_map(|entry| entry["tax"].as_array()).flatten();
    rows.filter(|row| row["kind"] == "site_sale" && row["rate_ppm"] == rate_ppm)
        .map(|row| row["taxable"].as_i64().unwrap())
        .sum()
}

#[tokio::test]
async fn a_parcel_that_is_returned_lot_by_lot_leaves_nothing_in_the_tax_report() {
    let rates_ppm = [100_000, 200_000];
    let (site, ann) = deliver_pair(rates_ppm, true).await;
    assert_eq!(rates_ppm.map(|rate_ppm| net_sales(&site, rate_ppm)), [4_000, 1_500]);
    for lot in ["jar", "cup"] {
        return_lot(&site, lot, &ann).await;
    }
    assert_eq!(rates_ppm.map(|rate_ppm| net_sales(&site, rate_ppm)), [0, 0]);
}

#[tokio::test]
async fn an_untaxed_base_fee_stays_untaxed_on_a_partly_refunded_lot() {
    let (site, ann) = deliver_pair([100_000; 2], false).await;
    site.act("cup", &site.seller, json!({"action": "refund_part", "amount": 160}))
        .await;
    return_lot(&site, "jar", &ann).await;
    assert_eq!([net_sales(&site, 100_000), net_sales(&site, 0)], [900, 2_950]);
    return_lot(&site, "cup", &ann).await;
    assert_eq!([net_sales(&site, 100_000), net_sales(&site, 0)], [0, 0]);
}

#[tokio::test]
async fn a_buyer_cannot_have_the_tax_calculated_without_end() {
    let shop = Shop::new().await;
    save(&shop, settings("")).await;
    shop.skip(60_000).await;
    let ann = shop.edge.member("ann");
    shop.sell("jar", &ann).await;
    let mut accepted = 0;
    for number in 0..15 {
        let mut moved = address();
        moved["line1"] = json!(format!("{number} Main Street"));
        let checkout = shop.send(Method::PUT, "orders/jar/checkout", &ann, json!({"address": moved}));
        accepted += usize::from(checkout.await.0 == 200);
    }
    assert_eq!(accepted, 12);
    let payment = json!({"action": "confirm_payment", "amount": 4_400});
    shop.ok(Method::POST, "orders/jar/actions", &shop.seller, payment).await;
}

#[tokio::test]
async fn a_pre_bidder_sees_the_tax_and_a_state_without_a_row_can_pay() {
    let shop = Shop::new().await;
    let mut request = settings("");
    request["rates"][0]["country"] = json!("US");
    request["rates"][0]["region"] = json!("CA");
    save(&shop, request).await;
    shop.skip(60_000).await;
    let ann = shop.edge.member("ann");
    let show = shop.post("shows", &shop.seller, json!({"title": "Pottery"})).await;
    let lots = format!("shows/{}/lots", show["id"].as_str().unwrap());
    shop.post("auctions", &shop.seller, router_testkit::harness::item("cup"))
        .await;
    shop.post(&lots, &shop.seller, json!({"auction": "cup"})).await;
    assert_eq!(shop.get(&format!("{lots}/cup"), &ann).await["tax"]["inclusive"], false);

    shop.sell("jar", &ann).await;
    for (region, due) in [
        ("Montana", json!(4_000)),
        ("Calif.", json!(null)),
        ("california", json!(4_400)),
    ] {
        let address = json!({"name": "Ann", "phone": "415-555-0100", "country": "US", "postal_code": "94103",
            "line1": "1 Main St", "city": "Springfield", "region": region});
        let checkout = shop.send(Method::PUT, "orders/jar/checkout", &ann, json!({"address": address}));
        assert_eq!(checkout.await.1["amount_due"], due, "{region}");
    }
}

#[tokio::test]
async fn a_pre_bid_keeps_the_right_of_withdrawal_and_the_price_without_added_tax() {
    let shop = Shop::new().await;
    let operator = shop.staff(Rights::OPERATOR);
    let returns = |days: u64| {
        json!({"withdrawal_days": days, "traders_only": false, "send_days": 5, "transit_days": 4, "refund_days": 3,
            "strikes_cancellations": false})
    };
    shop.ok(Method::PUT, "admin/site/returns", &operator, returns(14)).await;
    shop.skip(60_000).await;
    let show = shop.post("shows", &shop.seller, json!({"title": "Pottery"})).await;
    let lots = format!("shows/{}/lots", show["id"].as_str().unwrap());
    for lot in ["cup", "jar"] {
        shop.post("auctions", &shop.seller, router_testkit::harness::item(lot))
            .await;
        shop.post(&lots, &shop.seller, json!({"auction": lot})).await;
    }
    let ann = shop.edge.member("ann");
    shop.ok(Method::PUT, "auctions/cup/pre-bid", &ann, json!({"amount": 9_000}))
        .await;
    shop.ok(Method::PUT, "admin/site/returns", &operator, returns(7)).await;
    assert_eq!(save(&shop, settings("")).await.0, 200);
    shop.skip(60_000).await;
    for (lot, is_inclusive, days) in [("cup", true, 14), ("jar", false, 7)] {
        let shown = shop.get(&format!("{lots}/{lot}"), &ann).await;
        let start = auction::Action::Start { schedule_version: None };
        shop.edge.fake.act(lot, &shop.seller.id, start).outcome.unwrap();
        let frozen = shop.get(&format!("auctions/{lot}/sale-terms"), &ann).await;
        for terms in [shown, frozen] {
            assert_eq!(terms["tax"]["inclusive"], is_inclusive, "{terms}");
            assert_eq!(terms["withdrawal_days"], days, "{terms}");
        }
    }
}
