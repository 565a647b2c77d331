//! Sellers' legal identities: when they are required, who sees them, and what an erasure keeps.

use super::{operator, outcome};
use reqwest::Method;
use router::ports::Records as _;
use router_testkit::{shop::Shop, staff::audit_log};
use serde_json::{Value, json};

const DAY_MS: u64 = 86_400_000;
const SETTINGS: &str = "admin/site/identity";
const OWN: &str = "me/seller-identity";
const SUE: &str = "admin/seller-identities/m-sue";
const TAX_NUMBER: &str = "900101-1234567";

pub(super) fn settings(trigger: Value, grace_days: u32) -> Value {
    json!({"sellers": {"require": trigger, "disclose": trigger, "grace_days": grace_days, "needs_verification": true,
        "trader_fields": ["address"], "private_fields": [], "retention_days": 30}})
}

pub(super) async fn shop_with(trigger: Value, grace_days: u32) -> Shop {
    let shop = Shop::new().await.with_registered_seller();
    shop.ok(
        Method::PUT,
        SETTINGS,
        &operator(&shop.edge),
        settings(trigger, grace_days),
    )
    .await;
    shop
}

/// Returns the revision.
pub(super) async fn submit(shop: &Shop, kind: &str, name: &str) -> Value {
    let details = json!({"legal_name": name, "country": "KR", "address": "Icheon"});
    let identity = json!({"kind": kind, "details": details, "tax_number": TAX_NUMBER, "tax_country": "KR"});
    shop.ok(Method::PUT, OWN, &shop.seller, identity).await["latest"]["revision"].take()
}

pub(super) async fn verify(shop: &Shop, revision: Value) -> String {
    let decision = json!({"revision": revision, "verified": true});
    outcome(shop, Method::PUT, SUE, &operator(&shop.edge), decision).await
}

/// Creates a lot, and makes it public.
async fn list_lot(shop: &Shop, id: &str) -> String {
    shop.edge.draft(&shop.seller, id).await;
    let start = json!({"start_at_ms": 9_999_999_999_999_u64});
    outcome(
        shop,
        Method::POST,
        &format!("auctions/{id}/schedule"),
        &shop.seller,
        start,
    )
    .await
}

async fn on_lot(shop: &Shop, id: &str) -> Value {
    shop.get(&format!("auctions/{id}/sale-terms"), &shop.seller).await["seller_identity"].take()
}

pub(super) async fn has_notice(shop: &Shop, kind: &str) -> bool {
    shop.edge.fake.finish_jobs().await;
    let inbox = shop.get("me/activity", &shop.seller).await;
    inbox["items"]
        .as_array()
        .unwrap()
        .iter()
        .any(|item| item["kind"] == kind)
}

#[tokio::test]
async fn identity_settings_are_validated() {
    let shop = Shop::new().await;
    let mistyped = json!({"legal_name": "Kiln", "country": "KR", "register_number": "124-81-00999"});
    for (body, expected) in [
        (json!({"operator": mistyped}), "register_number:"),
        (json!({"register_url": "ftp://example.com"}), "register_url:"),
        (settings(json!({"when": "threshold"}), 0), "require:"),
        (settings(json!({"when": "always"}), 366), "grace_days:"),
    ] {
        let (_, problem) = shop.send(Method::PUT, SETTINGS, &operator(&shop.edge), body).await;
        assert!(problem["detail"].as_str().unwrap().contains(expected), "{problem}");
    }
    assert_eq!(shop.get("site", &shop.seller).await.get("identity"), None);
}

#[tokio::test]
async fn staff_verify_the_revision_that_they_saw() {
    let shop = shop_with(json!({"when": "always"}), 0).await;
    let olga = &operator(&shop.edge);
    let first = submit(&shop, "trader", "Kiln").await;
    let second = submit(&shop, "trader", "Kiln Ltd").await;
    shop.edge.fake.finish_jobs().await;
    assert_eq!(shop.get("admin/queues", olga).await["identities"], 1);
    assert_eq!(
        shop.get("admin/seller-identities", olga).await["items"][0]["latest"]["revision"],
        second
    );
    assert_eq!(verify(&shop, first).await, "stale");
    assert_eq!(list_lot(&shop, "jar").await, "identity_required");
    assert_eq!(verify(&shop, second.clone()).await, "ok");
    assert!(has_notice(&shop, "identity_verified").await);
    assert_eq!(shop.get("admin/queues", olga).await["identities"], 0);
    assert_eq!(list_lot(&shop, "cup").await, "ok");
    let log = audit_log(&shop.edge, "").await;
    assert!(log.contains(&format!(
        "olga: Verified revision {second} of the identity of seller m-sue"
    )));
    assert!(
        log.iter()
            .any(|entry| entry.ends_with("Read the legal identity of seller m-sue"))
    );
}

#[tokio::test]
async fn the_payment_that_reaches_the_threshold_starts_the_grace_period() {
    let shop = shop_with(json!({"when": "threshold", "sales": 2}), 1).await;
    let ann = &shop.edge.member("ann");
    for (lot, standing) in [("jar", "optional"), ("cup", "due")] {
        shop.sell(lot, ann).await;
        shop.check_out(lot, ann).await;
        shop.act(lot, &shop.seller, "confirm_payment", "paid").await;
        assert_eq!(shop.get(OWN, &shop.seller).await["standing"], standing);
    }
    assert!(has_notice(&shop, "identity_required").await);
    assert_eq!(list_lot(&shop, "pot").await, "ok");
    shop.skip(DAY_MS).await;
    assert!(has_notice(&shop, "identity_overdue").await);
    assert_eq!(
        shop.post("auctions/pot/start", &shop.seller, json!({})).await["code"],
        "identity_required"
    );
    shop.act("jar", &shop.seller, "ship", "shipped").await;
    submit(&shop, "trader", "Kiln").await;
    assert_eq!(on_lot(&shop, "pot").await["details"]["legal_name"], "Kiln");
}

#[tokio::test]
async fn a_sale_keeps_its_identity_and_shows_nothing_private() {
    let shop = shop_with(json!({"when": "always"}), 0).await;
    let ann = &shop.edge.member("ann");
    for (lot, kind, name) in [("jar", "trader", "Kiln"), ("cup", "private", "Sue Park")] {
        assert_eq!(verify(&shop, submit(&shop, kind, name).await).await, "ok");
        shop.sell(lot, ann).await;
    }
    let order = shop.get("orders/jar", ann).await;
    assert_eq!(order["seller_identity"]["details"]["legal_name"], "Kiln");
    assert_eq!(order["seller_identity"], on_lot(&shop, "jar").await);
    assert!(!order.to_string().contains(TAX_NUMBER));
    let private = json!({"kind": "private", "verified": true});
    assert_eq!(on_lot(&shop, "cup").await, private);
    assert_eq!(shop.get("orders/cup", ann).await["seller_identity"], private);

    let higher = settings(json!({"when": "threshold", "sales": 9}), 0);
    shop.ok(Method::PUT, SETTINGS, &operator(&shop.edge), higher).await;
    assert_eq!(verify(&shop, submit(&shop, "trader", "Kiln").await).await, "ok");
    shop.edge.live(&shop.seller, "pot").await;
    assert_eq!(on_lot(&shop, "pot").await, json!({"kind": "trader", "verified": true}));
}

#[tokio::test]
async fn an_erased_identity_leaves_the_lot_and_is_deleted_after_the_retention_period() {
    let shop = shop_with(json!({"when": "always"}), 9).await;
    let olga = &operator(&shop.edge);
    submit(&shop, "trader", "Kiln").await;
    shop.edge.live(&shop.seller, "jar").await;
    shop.edge.fake.finish_jobs().await;
    shop.close_all().await;
    assert!(
        shop.get("me/export", &shop.seller)
            .await
            .to_string()
            .contains(TAX_NUMBER)
    );
    assert_eq!(shop.get(OWN, &shop.seller).await["retention_days"], 30);
    shop.ok(Method::DELETE, "me", &shop.seller, json!({})).await;
    let terms = shop.get("auctions/jar/sale-terms", olga).await;
    assert_eq!(terms["seller_identity"], json!({"kind": "trader", "verified": false}));

    shop.skip(29 * DAY_MS).await;
    assert_eq!(
        shop.get(SUE, olga).await["retained"]["identity"]["tax_number"],
        TAX_NUMBER
    );
    assert!(shop.edge.fake.led_records("queued_identity").is_empty());
    shop.skip(DAY_MS).await;
    assert!(shop.edge.fake.led_records("seller_identity").is_empty());
    assert_eq!(shop.get(SUE, olga).await["retained_until_ms"], Value::Null);
}

#[tokio::test]
async fn a_queued_lot_shows_the_identity_to_pre_bidders() {
    let shop = shop_with(json!({"when": "always"}), 9).await;
    submit(&shop, "trader", "Kiln").await;
    shop.edge.draft(&shop.seller, "jar").await;
    let show = shop.post("shows", &shop.seller, json!({"title": "Tea"})).await;
    let lots = format!("shows/{}/lots", show["id"].as_str().unwrap());
    shop.ok(Method::POST, &lots, &shop.seller, json!({"auction": "jar"}))
        .await;
    let lot = shop.get(&format!("{lots}/jar"), &shop.edge.member("ann")).await;
    assert_eq!(lot["seller_identity"]["details"]["legal_name"], "Kiln");
}

async fn sell_paid(shop: &Shop, lot: &str) {
    let ann = &shop.edge.member("ann");
    shop.sell(lot, ann).await;
    shop.check_out(lot, ann).await;
    shop.act(lot, &shop.seller, "confirm_payment", "paid").await;
    shop.skip(1_000).await;
}

#[tokio::test]
async fn sales_count_once_even_if_the_rules_were_off() {
    let shop = Shop::new().await.with_registered_seller();
    let on = settings(json!({"when": "threshold", "sales": 5}), 1);
    let off = json!({});
    for (lot, rules, standing) in [
        ("jar", &off, "optional"),
        ("cup", &on, "optional"),
        ("pot", &off, "optional"),
        ("mug", &on, "optional"),
        ("urn", &on, "due"),
    ] {
        shop.ok(Method::PUT, SETTINGS, &operator(&shop.edge), rules.clone())
            .await;
        sell_paid(&shop, lot).await;
        assert_eq!(shop.get(OWN, &shop.seller).await["standing"], standing, "{lot}");
    }
}

#[tokio::test]
async fn a_private_seller_must_become_a_trader_at_the_disclosure_threshold() {
    let shop = shop_with(json!({"when": "threshold", "sales": 1}), 1).await;
    assert_eq!(verify(&shop, submit(&shop, "private", "Sue Park").await).await, "ok");
    sell_paid(&shop, "jar").await;
    assert_eq!(shop.get(OWN, &shop.seller).await["needs_trader"], true);
    assert_eq!(list_lot(&shop, "cup").await, "ok");
    assert_eq!(on_lot(&shop, "cup").await, json!({"kind": "private", "verified": true}));
    shop.skip(DAY_MS).await;
    assert_eq!(list_lot(&shop, "pot").await, "identity_required");
    let revision = submit(&shop, "trader", "Kiln").await;
    assert_eq!(on_lot(&shop, "cup").await["details"]["legal_name"], "Kiln");
    assert_eq!(verify(&shop, revision).await, "ok");
    assert_eq!(list_lot(&shop, "mug").await, "ok");
}

#[tokio::test]
async fn rejected_details_leave_a_lot_that_has_frozen_them() {
    let shop = shop_with(json!({"when": "always"}), 9).await;
    let revision = submit(&shop, "trader", "Somebody Else").await;
    shop.edge.live(&shop.seller, "jar").await;
    shop.edge.fake.finish_jobs().await;
    let rejection = json!({"revision": revision, "verified": false});
    shop.ok(Method::PUT, SUE, &operator(&shop.edge), rejection).await;
    submit(&shop, "trader", "Kiln").await;
    assert_eq!(on_lot(&shop, "jar").await, json!({"kind": "trader", "verified": false}));
}

#[tokio::test]
async fn invisible_characters_neither_fill_a_field_nor_reverse_a_name() {
    let shop = shop_with(json!({"when": "always"}), 0).await;
    for (name, address) in [("\u{3164}", "Icheon"), ("Kiln", "\u{200b}")] {
        let identity = json!({"kind": "trader", "details": {"legal_name": name, "country": "KR", "address": address}});
        assert_eq!(
            outcome(&shop, Method::PUT, OWN, &shop.seller, identity).await,
            "invalid"
        );
    }
    submit(&shop, "trader", "Ki\u{202e}ln").await;
    let own = shop.get(OWN, &shop.seller).await;
    assert_eq!(own["latest"]["identity"]["details"]["legal_name"], "Kiln");
}
