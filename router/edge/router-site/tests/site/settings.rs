//! Validation and replication of the settings, and their effect on lots.

use super::{operator, outcome, publish_terms, set, try_set};
use reqwest::Method;
use router::{ExternalUrls, Options};
use router_testkit::wait::wait_until;
use router_testkit::{
    harness::{TestEdge, item, options},
    shop::Shop,
    staff::audit_log,
};
use serde_json::json;

#[tokio::test]
async fn invalid_settings_name_their_field_and_change_nothing() {
    let shop = Shop::new().await;
    let before = shop.edge.get("/api/v1/site").await.1;
    let category = |id: &str, name: &str| json!({"id": id, "name": name, "name_ko": ""});
    for (changes, field) in [
        (json!({"name": " "}), "name"),
        (json!({"name": "x".repeat(41)}), "name"),
        (json!({"accent": "red"}), "accent"),
        (json!({"accent": "#00ff00;"}), "accent"),
        (json!({"commission_bps": 5_001}), "commission_bps"),
        (json!({"currencies": ["KRW", "DEM"]}), "currencies[1]"),
        (json!({"currencies": ["KRW", "KRW"]}), "currencies[1]"),
        (json!({"categories": [category("Art", "Art")]}), "categories[0].id"),
        (
            json!({"categories": [category("a", "A"), category("a", "B")]}),
            "categories[1].id",
        ),
        (json!({"categories": [category("a", "")]}), "categories[0].name"),
    ] {
        let (status, problem) = try_set(&shop, changes).await;
        let named = problem["detail"].as_str().unwrap().split(':').next();
        assert_eq!((status, named), (422, Some(field)), "{problem}");
    }
    assert_eq!(shop.edge.get("/api/v1/site").await.1, before);
}

#[tokio::test]
async fn a_refusal_names_the_bound_and_the_field_of_a_wrong_type() {
    let shop = Shop::new().await;
    for (changes, expected) in [
        (json!({"name": " "}), json!(["name", 1, null])),
        (json!({"commission_bps": 5_001}), json!(["commission_bps", null, 5_000])),
        (json!({"currencies": vec!["KRW"; 31]}), json!(["currencies", null, 30])),
        (json!({"currencies": ["KRW", 7]}), json!(["currencies[1]", null, null])),
    ] {
        let (_, problem) = try_set(&shop, changes).await;
        assert_eq!(
            json!([problem["field"], problem["minimum"], problem["limit"]]),
            expected
        );
    }
}

#[tokio::test]
async fn a_change_is_replicated_and_audited_and_an_outdated_one_is_refused() {
    let shop = Shop::new().await;
    set(&shop, json!({"name": "Kiln", "commission_bps": 800})).await;
    let (status, problem) = try_set(&shop, json!({"revision": 0, "name": "Other"})).await;
    assert_eq!((status, &problem["code"]), (409, &json!("stale")));

    let other = TestEdge::over(shop.edge.fake.clone(), options(), |ports| ports).await;
    assert_eq!(other.get("/api/v1/site").await.1["name"], "Kiln");
    assert_eq!(other.get("/api/v1/payments").await.1["commission_bps"], 800);
    let log = audit_log(&shop.edge, "").await;
    assert_eq!(
        log,
        [
            r#"olga: Saved the site settings [name: "Kiln" → "Other"] (refused)"#,
            r#"olga: Saved the site settings [commission_bps: null → 800; name: "Rushroom" → "Kiln"]"#
        ]
    );
}

#[tokio::test]
async fn another_edge_polls_a_change_and_keeps_it_while_the_shards_are_down() {
    let (shop, mut polling) = (Shop::new().await, options());
    polling.intervals.site_poll_ms = 10;
    let other = TestEdge::over(shop.edge.fake.clone(), polling, |ports| ports).await;
    assert_eq!(other.get("/api/v1/site").await.1["name"], "Rushroom");

    set(&shop, json!({"name": "Kiln"})).await;
    wait_until("the site is renamed", async || {
        other.get("/api/v1/site").await.1["name"] == "Kiln"
    })
    .await;

    (1..=3).for_each(|node| shop.edge.fake.down(node));
    assert_eq!(other.get("/api/v1/site").await.1["name"], "Kiln");
}

#[tokio::test]
async fn a_lot_keeps_the_commission_with_which_it_opened() {
    let shop = Shop::new().await;
    shop.edge.live(&shop.seller, "jar").await;
    shop.edge.fake.finish_jobs().await;
    shop.edge.draft(&shop.seller, "cup").await;
    set(&shop, json!({"commission_bps": 800})).await;
    for (lot, bps) in [("jar", 0), ("cup", 800)] {
        let terms = shop.get(&format!("auctions/{lot}/sale-terms"), &shop.seller).await;
        assert_eq!(terms["commission_bps"], bps, "{lot}");
    }
}

#[tokio::test]
async fn only_a_new_lot_needs_one_of_the_sites_currencies() {
    let shop = Shop::new().await;
    shop.edge.draft(&shop.seller, "jar").await;
    set(&shop, json!({"currencies": ["USD", "EUR"]})).await;
    let (status, problem) = shop.send(Method::POST, "auctions", &shop.seller, item("cup")).await;
    assert_eq!(status, 422);
    assert_eq!(problem["detail"], "currency: this site accepts only USD, EUR");

    let mut edit = item("jar");
    (edit["version"], edit["title"]) = (json!(1), json!("A jar"));
    assert_eq!(
        outcome(&shop, Method::PUT, "auctions/jar", &shop.seller, edit).await,
        "ok"
    );
}

#[tokio::test]
async fn a_hosted_document_replaces_the_configured_link_and_keeps_its_versions() {
    let options = Options {
        public_url: "https://kiln.example".into(),
        urls: ExternalUrls {
            terms: "https://legal.example/terms".into(),
            ..ExternalUrls::default()
        },
        ..options()
    };
    let shop = Shop::with(options).await;
    let (edge, path) = (&shop.edge, "admin/site/documents/terms");
    // The longest text is several times the size limit of other requests.
    let (long, first) = ("가".repeat(60_000), publish_terms(&shop, "제1조").await);
    publish_terms(&shop, &long).await;
    let too_long = json!({"ko": format!("{long}나")});
    assert_eq!(
        outcome(&shop, Method::PUT, path, &operator(edge), too_long).await,
        "invalid"
    );
    assert_eq!(
        edge.get("/api/v1/site").await.1["terms_url"],
        "https://kiln.example/terms"
    );
    assert_eq!(edge.get("/api/v1/site/documents/terms").await.1["ko"], long);

    let site = shop.ok(Method::DELETE, path, &operator(edge), json!({})).await;
    assert_eq!(site["terms_url"], "https://legal.example/terms");
    assert_eq!(edge.get("/api/v1/site/documents/terms").await.0, 404);
    let earlier = format!("/api/v1/site/documents/terms?version={first}");
    assert_eq!(edge.get(&earlier).await.1["ko"], "제1조");
}
