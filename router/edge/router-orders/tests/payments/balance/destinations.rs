//! What a winner pays for shipping when the address changes: before the close, at checkout, and after the payment.

use crate::payments::site::{CardSite, MINUTE_MS};
use auction::Rights;
use fake_stripe::Card;
use reqwest::Method;
use router_testkit::{
    harness::TestUser,
    shop::{Shop, address, jeju_address, korean_shipping, tokyo_address},
};
use serde_json::{Value, json};

async fn card_site() -> CardSite {
    let site = CardSite::new().await;
    site.onboard_seller().await;
    site
}

async fn enable(site: &CardSite) {
    site.ok(Method::PUT, "admin/site/shipping", &site.operator(), korean_shipping())
        .await;
}

/// Turns shipping by destination on, and returns a buyer who already lived on Jeju.
async fn enable_with_islander(site: &CardSite) -> TestUser {
    let ann = site.buyer("ann", Card::Success).await;
    site.ok(Method::PUT, "me/wallet/address", &ann, jeju_address()).await;
    enable(site).await;
    ann
}

fn charged(site: &CardSite) -> Vec<u64> {
    let mut amounts: Vec<u64> = site.charges().iter().map(|charge| charge.amount).collect();
    amounts.sort_unstable();
    amounts
}

#[tokio::test]
async fn a_combined_parcel_pays_the_surcharge_once_and_keeps_it() {
    let site = card_site().await;
    let ann = enable_with_islander(&site).await;
    let show = site.show(&["jar", "cup"]).await;
    for lot in ["jar", "cup"] {
        site.post(&format!("{show}/next"), &site.seller, json!({})).await;
        site.win(lot, &ann).await;
        site.settle().await;
    }
    assert_eq!(charged(&site), [1_500, 7_000]);
    site.act("jar", &site.seller, json!({"action": "cancel"})).await;
    let order = site.stored("order").remove(0);
    assert_eq!(order["lines"][1]["shipping_fee"], 6_000);
    assert_eq!(order["rate_tables"].as_array().unwrap().len(), 1);
}

#[tokio::test]
async fn a_winner_who_moved_after_bidding_checks_out_before_any_charge() {
    for moved_to in [jeju_address(), tokyo_address()] {
        let site = card_site().await;
        enable(&site).await;
        let ann = site.buyer("ann", Card::Success).await;
        site.edge.live(&site.seller, "jar").await;
        assert_eq!(site.edge.bid("jar", &ann, "k", 1_000).await.0, 200);
        site.ok(Method::PUT, "me/wallet/address", &ann, moved_to).await;
        site.edge.fake.advance(60_000);
        site.settle().await;
        assert_eq!(site.order("jar").await["state"], "awaiting_checkout");
        assert_eq!(site.get("me/bidding", &ann).await["failed_charges"], json!(["jar"]));
        site.ok(
            Method::PUT,
            "orders/jar/checkout",
            &ann,
            json!({"address": jeju_address()}),
        )
        .await;
        site.act("jar", &ann, json!({"action": "pay", "method": "saved_card"}))
            .await;
        assert_eq!(charged(&site), [7_000]);
    }
}

#[tokio::test]
async fn only_staff_redirect_a_paid_parcel_to_a_dearer_address() {
    let site = card_site().await;
    enable(&site).await;
    let ann = site.buyer("ann", Card::Success).await;
    site.sell("jar", &ann).await;
    let order = site.get("orders/jar", &ann).await;
    assert!(order.to_string().contains("correct_address"), "{order}");
    let staff = site.operator();
    for (who, to, status) in [
        (&ann, jeju_address(), 422),
        (&staff, tokyo_address(), 422),
        (&staff, jeju_address(), 200),
        (&ann, address(), 200),
    ] {
        assert_eq!(
            site.try_act("jar", who, json!({"action": "correct_address", "address": to}))
                .await,
            status
        );
    }
    assert_eq!(charged(&site), [4_000]);
}

#[tokio::test]
async fn a_restored_sale_adopts_its_surcharge() {
    let site = card_site().await;
    let ann = enable_with_islander(&site).await;
    site.edge.live(&site.seller, "jar").await;
    assert_eq!(site.edge.bid("jar", &ann, "k", 1_000).await.0, 200);
    site.settle().await;
    let backup = site.edge.fake.back_up();
    for is_restored in [false, true] {
        if is_restored {
            site.edge.fake.rewind(&backup);
        }
        site.edge.fake.advance(60_000);
        site.settle().await;
        site.skip(MINUTE_MS).await;
        assert_eq!(site.order("jar").await["state"], "paid");
        assert_eq!(charged(&site), [7_000]);
    }
}

#[tokio::test]
async fn a_checkout_and_a_second_chance_offer_are_priced_for_their_own_address() {
    let shop = Shop::new().await;
    shop.ok(
        Method::PUT,
        "admin/site/shipping",
        &shop.staff(Rights::OPERATOR),
        korean_shipping(),
    )
    .await;
    let ann = shop.edge.member("ann");
    let bob = shop.edge.member("bob");
    shop.sell_over("jar", &ann, &bob).await;
    shop.act("jar", &ann, "report_payment", "wrong_phase").await;
    let pay_step = json!({"pay_without_checkout": {"method": ""}});
    let unaddressed = crate::previous_release::forward(&shop.edge, &shop.seller, "jar", &ann, pay_step).await;
    assert!(unaddressed.to_string().contains("check out first"), "{unaddressed}");
    let jeju_quote = "orders/jar/quote?country=KR&postal_code=63122";
    assert_eq!(shop.get(jeju_quote, &ann).await["total"], 7_100);
    let check_out = |to: Value, total: u64| {
        shop.send(
            Method::PUT,
            "orders/jar/checkout",
            &ann,
            json!({"address": to, "total": total}),
        )
    };
    assert_eq!(check_out(address(), 4_100).await.0, 200);
    assert_eq!(check_out(tokyo_address(), 4_100).await.0, 422);
    assert_eq!(check_out(jeju_address(), 4_100).await.1["code"], "stale");
    assert_eq!(check_out(jeju_address(), 7_100).await.0, 200);
    shop.act("jar", &shop.seller, "cancel", "canceled").await;
    shop.ok(Method::POST, "orders/jar/offers", &shop.seller, json!({"offer": 2}))
        .await;
    assert_eq!(shop.get("orders/jar/quote", &bob).await["shipping_fee"], 3_000);
    assert_eq!(shop.get(jeju_quote, &bob).await["shipping_fee"], 6_000);
}

async fn exclude_korea(site: &CardSite) {
    let settings = json!({"enabled": true, "home_countries": [], "excluded_countries": ["KR"], "surcharges": []});
    site.ok(Method::PUT, "admin/site/shipping", &site.operator(), settings)
        .await;
}

#[tokio::test]
async fn a_new_exclusion_stops_earlier_sales_without_a_charge_or_a_strike() {
    let site = CardSite::new().await;
    let ann = site.buyer("ann", Card::Success).await;
    // Its charge waits for the seller's payout account.
    site.sell("jar", &ann).await;
    site.edge.live(&site.seller, "cup").await;
    assert_eq!(site.edge.bid("cup", &ann, "k", 1_000).await.0, 200);
    site.settle().await;
    exclude_korea(&site).await;
    site.onboard_seller().await;
    site.edge.fake.advance(60_000);
    site.settle().await;
    assert_eq!(site.order("jar").await["state"], "awaiting_payment");
    assert_eq!(site.order("cup").await["state"], "awaiting_checkout");
    assert_eq!(
        site.try_act("jar", &ann, json!({"action": "pay", "method": "saved_card"}))
            .await,
        422
    );
    let checkout = json!({"address": address()});
    assert_eq!(
        site.send(Method::PUT, "orders/cup/checkout", &ann, checkout).await.0,
        422
    );
    for lot in ["jar", "cup"] {
        assert_eq!(site.try_act(lot, &ann, json!({"action": "cancel"})).await, 200);
    }
    site.settle().await;
    assert_eq!(site.get("me/bidding", &ann).await["strikes"], json!([]));
    assert!(charged(&site).is_empty());
}

#[tokio::test]
async fn an_unserved_winner_is_bound_until_the_seller_releases_them() {
    let shop = Shop::new().await;
    shop.ok(
        Method::PUT,
        "admin/site/shipping",
        &shop.staff(Rights::OPERATOR),
        korean_shipping(),
    )
    .await;
    let ann = shop.edge.member("ann");
    let bob = shop.edge.member("bob");
    for (lot, who, strikes) in [("jar", &shop.seller, 0), ("cup", &ann, 1)] {
        shop.sell_over(lot, &ann, &bob).await;
        let abroad = json!({"address": tokyo_address()});
        assert_eq!(
            shop.send(Method::PUT, &format!("orders/{lot}/checkout"), &ann, abroad)
                .await
                .0,
            422
        );
        shop.act(lot, who, "cancel", "canceled").await;
        shop.ok(
            Method::POST,
            &format!("orders/{lot}/offers"),
            &shop.seller,
            json!({"offer": 2}),
        )
        .await;
        shop.edge.fake.finish_jobs().await;
        assert_eq!(
            shop.get("me/bidding", &ann).await["strikes"].as_array().unwrap().len(),
            strikes
        );
    }
}
