//! Lots and shipping rates that the processor could not charge.

use super::site::CardSite;
use reqwest::Method;
use router_testkit::harness::{TestEdge, item, options};
use serde_json::{Value, json};

fn assert_refused((status, problem): (u16, Value), field: &str, cause: &str) {
    let detail = problem["detail"].as_str().unwrap_or_default();
    let is_explained = detail.starts_with(&format!("{field}: ")) && detail.contains(cause);
    assert!(status == 422 && is_explained, "{field}: {problem}");
}

fn with_fields(mut object: Value, fields: &Value) -> Value {
    object
        .as_object_mut()
        .unwrap()
        .extend(fields.as_object().unwrap().clone());
    object
}

#[tokio::test]
async fn a_lot_must_be_chargeable_when_it_is_created_or_edited() {
    let site = CardSite::new().await;
    let at_limits = json!({"start_price": 50, "buy_now": 99_999_999});
    site.post("auctions", &site.seller, with_fields(item("jar"), &at_limits))
        .await;
    for (fields, field, cause) in [
        (json!({"currency": "KWD"}), "currency", "KWD"),
        (json!({"start_price": 49}), "start_price", "at least 50 KRW"),
        (
            json!({"start_price": 49, "reserve": 5_000}),
            "start_price",
            "at least 50 KRW",
        ),
        (json!({"start_price": 100_000_000}), "start_price", "at most"),
        (json!({"reserve": 100_000_000}), "reserve", "at most"),
        (json!({"buy_now": 100_000_000}), "buy_now", "at most"),
    ] {
        let lot = with_fields(item("cup"), &fields);
        assert_refused(
            site.send(Method::POST, "auctions", &site.seller, lot.clone()).await,
            field,
            cause,
        );
        let edit = with_fields(lot, &json!({"version": 1}));
        assert_refused(
            site.send(Method::PUT, "auctions/jar", &site.seller, edit).await,
            field,
            cause,
        );
    }
}

#[tokio::test]
async fn a_refused_price_names_the_processors_bound() {
    let site = CardSite::new().await;
    for (price, bounds) in [(10, json!([50, null])), (100_000_000, json!([null, 99_999_999]))] {
        let lot = with_fields(item("cup"), &json!({"start_price": price}));
        let (_, problem) = site.send(Method::POST, "auctions", &site.seller, lot).await;
        assert_eq!(json!([problem["minimum"], problem["limit"]]), bounds, "{problem}");
    }
}

#[tokio::test]
async fn a_lot_from_before_the_processor_cannot_be_relisted() {
    let site = CardSite::new().await;
    let earlier = TestEdge::over(site.edge.fake.clone(), options(), |ports| ports).await;
    let cheap = with_fields(item("jar"), &json!({"start_price": 1}));
    assert_eq!(
        earlier
            .call(Method::POST, "/api/v1/auctions", Some(&site.seller), cheap)
            .await
            .0,
        201
    );
    let show = site.show(&[]).await;
    site.post(&format!("{show}/lots"), &site.seller, json!({"auction": "jar"}))
        .await;
    site.post(&format!("{show}/next"), &site.seller, json!({})).await;
    site.edge.fake.advance(60_000);
    site.settle().await;
    let relist = format!("{show}/lots/jar/relist");
    assert_refused(
        site.send(Method::POST, &relist, &site.seller, json!({})).await,
        "start_price",
        "at least",
    );
}

#[tokio::test]
async fn a_shipping_rate_needs_a_supported_currency_but_no_minimum() {
    let site = CardSite::new().await;
    let put = async |currency: &str, fee: u64| {
        let rate = json!({"currency": currency, "fee": fee, "additional_fee": 0});
        let settings = json!({"shipping": [rate], "payment_instructions": ""});
        site.send(Method::PUT, "me/seller-settings", &site.seller, settings)
            .await
    };
    assert_eq!(put("USD", 1).await.0, 200);
    assert_refused(put("KWD", 1_000).await, "shipping.currency", "KWD");
    assert_refused(put("USD", 100_000_000).await, "shipping.fee", "at most");
}
