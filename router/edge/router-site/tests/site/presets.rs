//! Presets, and the owner's checklist.

use super::{operator, outcome, publish_terms, set};
use reqwest::Method;
use router_testkit::{shop::Shop, staff::audit_log};
use serde_json::{Value, json};

const PRESET: &str = "admin/site/preset";

async fn apply(shop: &Shop, request: Value) -> Value {
    shop.ok(Method::POST, PRESET, &operator(&shop.edge), request).await
}

async fn section(shop: &Shop, name: &str) -> Value {
    shop.get(&format!("admin/site/{name}"), &operator(&shop.edge)).await
}

async fn edit(shop: &Shop, name: &str, field: &str, value: Value) {
    let mut body = section(shop, name).await;
    body[field] = value;
    shop.ok(Method::PUT, &format!("admin/site/{name}"), &operator(&shop.edge), body)
        .await;
}

async fn step(shop: &Shop, topic: &str) -> Value {
    let checklist = section(shop, "checklist").await;
    checklist["steps"]
        .as_array()
        .unwrap()
        .iter()
        .find(|step| step["topic"] == topic)
        .unwrap()
        .clone()
}

fn rate(country: &str, region: &str) -> Value {
    json!({"country": country, "region": region, "rate_ppm": 50_000, "taxes_shipping": false})
}

#[tokio::test]
async fn a_preset_saves_what_its_preview_showed_and_keeps_the_operators_details() {
    let shop = Shop::new().await;
    edit(
        &shop,
        "identity",
        "operator",
        json!({"legal_name": "Kiln", "country": "KR"}),
    )
    .await;
    edit(&shop, "shipping", "excluded_countries", json!(["AQ"])).await;
    edit(&shop, "tax", "rates", json!([rate("KR", "")])).await;
    let rates = section(&shop, "tax").await["rates"].take();
    let preview = apply(&shop, json!({"preset": "kr", "dry_run": true})).await;
    assert_eq!(section(&shop, "tax").await["enabled"], false);

    let request = json!({"preset": "kr", "revision": preview["revision"]});
    let applied = apply(&shop, request.clone()).await;
    let log = audit_log(&shop.edge, "").await;
    assert_eq!(
        log.iter().filter(|entry| entry.contains("the preset")).count(),
        1,
        "{log:?}"
    );
    let retried = apply(&shop, request).await;
    assert_eq!(retried["revision"], applied["revision"]);
    assert_eq!(retried["before"], preview["after"]);
    assert_eq!(section(&shop, "identity").await["operator"]["legal_name"], "Kiln");
    assert_eq!(section(&shop, "shipping").await["excluded_countries"], json!(["AQ"]));
    assert_eq!(section(&shop, "tax").await["rates"], rates);
}

#[tokio::test]
async fn an_outdated_preview_changes_nothing() {
    let shop = Shop::new().await;
    let request = json!({"preset": "us", "dry_run": true});
    let preview = apply(&shop, request.clone()).await;
    set(&shop, json!({"name": "Kiln"})).await;
    let outdated = json!({"preset": "us", "revision": preview["revision"]});
    assert_eq!(
        outcome(&shop, Method::POST, PRESET, &operator(&shop.edge), outdated).await,
        "stale"
    );
    assert_eq!(apply(&shop, request).await["before"], preview["before"]);
}

#[tokio::test]
async fn a_preset_needs_one_of_its_countries() {
    let shop = Shop::new().await;
    for (request, expected) in [
        (json!({"preset": "uk"}), "preset:"),
        (json!({"preset": "eu"}), "country:"),
        (json!({"preset": "eu", "country": "CH"}), "country:"),
    ] {
        let (_, problem) = shop.send(Method::POST, PRESET, &operator(&shop.edge), request).await;
        assert!(problem["detail"].as_str().unwrap().contains(expected), "{problem}");
    }
}

#[tokio::test]
async fn each_sections_own_endpoint_accepts_every_preset() {
    let shop = Shop::new().await;
    for preset in section(&shop, "checklist").await["presets"].as_array().unwrap() {
        apply(
            &shop,
            json!({"preset": preset["id"], "country": preset["countries"][0]}),
        )
        .await;
        for name in ["identity", "returns", "shipping", "tax"] {
            let body = section(&shop, name).await;
            let path = format!("admin/site/{name}");
            assert_eq!(
                shop.ok(Method::PUT, &path, &operator(&shop.edge), body.clone()).await,
                body
            );
        }
    }
}

#[tokio::test]
async fn the_checklist_asks_for_a_commission_and_accepts_zero() {
    let mut options = router_testkit::harness::site_options();
    options.orders.commission_bps = 0;
    let shop = Shop::with(options).await;
    assert_eq!(step(&shop, "commission").await["status"], "missing");
    set(&shop, json!({"commission_bps": 0})).await;
    assert_eq!(step(&shop, "commission").await["status"], "done");
}

#[tokio::test]
async fn the_checklist_follows_the_settings() {
    let shop = Shop::new().await;
    for topic in ["preset", "business", "email", "terms", "privacy"] {
        assert_eq!(step(&shop, topic).await["status"], "missing", "{topic}");
    }
    assert_eq!(step(&shop, "payments").await["status"], "review");
    apply(&shop, json!({"preset": "kr"})).await;
    publish_terms(&shop, "Be kind").await;
    for topic in ["preset", "terms"] {
        assert_eq!(step(&shop, topic).await["status"], "done", "{topic}");
    }
    let details = json!({"legal_name": "Kiln", "country": "KR", "representative": "Kim", "address": "Icheon",
        "phone": "031-555-0100", "email": "kiln@example.com", "register_number": "123-45-67891"});
    edit(&shop, "identity", "operator", details).await;
    edit(&shop, "identity", "footer_note", json!("Hosted by Kiln")).await;
    assert_eq!(
        step(&shop, "business").await["missing"],
        json!(["permit_number", "register_url"])
    );
    for (topic, name, field, value) in [
        ("sellers", "identity", "sellers", Value::Null),
        ("returns", "returns", "withdrawal_days", json!(6)),
        ("dispatch", "returns", "ship_days", Value::Null),
        ("shipping", "shipping", "enabled", json!(false)),
        ("commission_tax", "tax", "commission_rate_ppm", json!(0)),
        ("tax", "tax", "enabled", json!(false)),
    ] {
        assert_eq!(step(&shop, topic).await["status"], "done", "{topic}");
        edit(&shop, name, field, value).await;
        assert_eq!(step(&shop, topic).await["status"], "missing", "{topic}");
    }
}

#[tokio::test]
async fn the_checklist_names_the_places_without_a_tax_rate() {
    let shop = Shop::new().await;
    apply(&shop, json!({"preset": "us"})).await;
    assert_eq!(step(&shop, "tax").await["missing"], json!(["US"]));
    edit(&shop, "tax", "rates", json!([rate("US", "AK")])).await;
    assert_eq!(step(&shop, "tax").await["missing"][0], "US-AL");
    edit(&shop, "tax", "rates", json!([rate("US", ""), rate("AT", "")])).await;
    assert_eq!(step(&shop, "tax").await["status"], "done");

    apply(&shop, json!({"preset": "eu", "country": "AT"})).await;
    edit(&shop, "shipping", "excluded_countries", json!(["BE"])).await;
    let missing = step(&shop, "tax").await["missing"].take();
    assert_eq!(missing[0], "BG");
    assert_eq!(missing.as_array().unwrap().len(), 25);
}
