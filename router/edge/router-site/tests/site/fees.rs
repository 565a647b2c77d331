//! The fee rules, and their effect on a lot's terms.

use super::{operator, set, try_set};
use reqwest::Method;
use router::ports::Records as _;
use router_testkit::{shop::Shop, staff::audit_log};
use serde_json::{Value, json};

fn rules(max_shipping: u64) -> Value {
    let won = json!({"currency": "KRW", "min_commission": 200, "processing_fixed": 50, "max_shipping": max_shipping});
    json!({"processing_bps": 290, "currencies": [won]})
}

#[tokio::test]
async fn invalid_rules_name_their_field() {
    let shop = Shop::new().await;
    let with = |currencies: Value| json!({"processing_bps": 0, "currencies": currencies});
    let won = json!({"currency": "KRW"});
    for (fees, field) in [
        (json!({"processing_bps": 2_001, "currencies": []}), "processing_bps"),
        (with(json!([{"currency": "DEM"}])), "currencies[0].currency"),
        (with(json!([won, won])), "currencies[1].currency"),
        (rules(1_000_000_001), "currencies[0].max_shipping"),
    ] {
        let (status, problem) = try_set(&shop, json!({"fees": fees})).await;
        let detail = problem["detail"].as_str().unwrap();
        assert!(
            status == 422 && detail.starts_with(&format!("fees.{field}:")),
            "{problem}"
        );
    }
}

#[tokio::test]
async fn a_higher_shipping_rate_is_accepted_and_capped_and_a_started_lot_keeps_its_terms() {
    let shop = Shop::new().await;
    let seller = &shop.seller;
    set(&shop, json!({"fees": rules(2_000)})).await;
    let log = audit_log(&shop.edge, "").await;
    assert!(log[0].contains(r#""max_shipping":2000"#), "{log:?}");
    assert!(log[0].contains("fees.processing_bps: null → 290"), "{log:?}");
    // A client that does not know the rules keeps them.
    set(&shop, json!({"fees": null, "name": "Kiln"})).await;
    assert_eq!(
        shop.get("admin/site", &operator(&shop.edge)).await["fees"],
        rules(2_000)
    );

    let settings = shop.get("me/seller-settings", seller).await;
    let saved = shop.ok(Method::PUT, "me/seller-settings", seller, settings).await;
    let capped = json!([{"currency": "KRW", "fee": 2_000, "additional_fee": 500}]);
    assert_eq!(
        (&saved["shipping"][0]["fee"], &saved["capped_shipping"]),
        (&json!(3_000), &capped)
    );
    let public = shop.get(&format!("users/{}/shipping", seller.id), seller).await;
    assert_eq!(public["shipping"], capped);

    shop.skip(1_000).await;
    shop.edge.live(seller, "jar").await;
    shop.skip(1_000).await;
    set(&shop, json!({"fees": {"processing_bps": 0, "currencies": []}})).await;
    assert_eq!(
        shop.get("me/seller-settings", seller).await.get("capped_shipping"),
        None
    );
    let expected = json!({"currency": "KRW", "shipping_fee": 2_000, "additional_shipping_fee": 500,
        "commission_bps": 0, "min_commission": 200, "frozen": true});
    let terms = shop.get("auctions/jar/sale-terms", seller).await;
    assert_eq!(terms, expected, "direct payments have no processing fee");
    let ann = &shop.edge.member("ann");
    shop.win("jar", ann).await;
    assert_eq!(shop.check_out("jar", ann).await["amount_due"], 3_000);
}

#[tokio::test]
async fn a_lot_gets_a_commission_that_its_node_has_not_polled_yet() {
    let shop = Shop::new().await;
    set(&shop, json!({"commission_bps": 100})).await;
    let fake = &shop.edge.fake;
    let read = |kind: &str| serde_json::from_slice::<Value>(&fake.led_records(kind)[0].value).unwrap();
    // Another node's edit.
    let mut site = read("site");
    site["revision"] = json!(site["revision"].as_u64().unwrap() + 1);
    site["settings"]["commission_bps"] = json!(900);
    fake.put_record("site", "site-settings", "", &site);
    shop.edge.live(&shop.seller, "jar").await;
    fake.finish_jobs().await;
    assert_eq!(read("sale_terms")["commission_bps"], 900);
}
