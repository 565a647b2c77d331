//! What a seller needs on a site that approves sellers or hosts terms.

use super::{operator, outcome, publish_terms, set};
use reqwest::Method;
use router_testkit::{
    harness::{TestUser, item},
    shop::Shop,
};
use serde_json::{Value, json};

async fn decide(shop: &Shop, user: &TestUser, approved: bool) {
    let path = format!("admin/seller-applications/{}", user.id);
    let decision = json!({"approved": approved, "note": "From the staff"});
    shop.ok(Method::PUT, &path, &operator(&shop.edge), decision).await;
}

async fn listed(shop: &Shop, status: &str) -> Vec<Value> {
    let path = format!("admin/seller-applications?status={status}");
    let page = shop.get(&path, &operator(&shop.edge)).await;
    let items = page["items"].as_array().unwrap().iter();
    items.map(|item| item["user"].clone()).collect()
}

async fn post(shop: &Shop, path: &str, who: &TestUser, body: Value) -> String {
    outcome(shop, Method::POST, path, who, body).await
}

#[tokio::test]
async fn an_applicant_can_list_once_approved() {
    let shop = Shop::new().await;
    let (ann, path, message) = (
        &shop.edge.seller("ann"),
        "me/seller-application",
        json!({"message": "Pottery"}),
    );
    assert_eq!(
        shop.send(Method::PUT, path, ann, message.clone()).await.0,
        409,
        "selling is open"
    );
    set(&shop, json!({"selling": "approval"})).await;
    for _ in 0..2 {
        assert_eq!(
            shop.ok(Method::PUT, path, ann, message.clone()).await["may_sell"],
            false
        );
    }
    assert_eq!(listed(&shop, "pending").await, ["m-ann"]);
    assert_eq!(post(&shop, "auctions", ann, item("jar")).await, "seller_not_approved");

    decide(&shop, ann, false).await;
    assert_eq!(shop.get(path, ann).await["application"]["note"], "From the staff");
    shop.ok(Method::PUT, path, ann, message.clone()).await;
    decide(&shop, ann, true).await;
    assert_eq!(
        shop.ok(Method::PUT, path, ann, message).await["may_sell"],
        true,
        "a late repeat"
    );
    assert_eq!(listed(&shop, "approved").await, ["m-ann"]);
    assert!(listed(&shop, "pending").await.is_empty() && listed(&shop, "rejected").await.is_empty());
    shop.edge.live(ann, "jar").await;
}

#[tokio::test]
async fn a_revoked_seller_starts_nothing_but_can_cancel() {
    let shop = Shop::new().await;
    let ann = &shop.edge.seller("ann");
    decide(&shop, ann, true).await;
    set(&shop, json!({"selling": "approval"})).await;
    shop.edge.live(ann, "jar").await;
    shop.edge.draft(ann, "cup").await;
    let show = shop.ok(Method::POST, "shows", ann, json!({"title": "Tea"})).await;
    let show = show["id"].as_str().unwrap();

    decide(&shop, ann, false).await;
    for (path, body) in [
        ("auctions".to_owned(), item("pot")),
        ("auctions/cup/start".into(), json!({})),
        (
            "auctions/cup/schedule".into(),
            json!({"start_at_ms": 9_999_999_999_999_u64}),
        ),
        ("shows".into(), json!({"title": "Tea"})),
        (format!("shows/{show}/next"), json!({})),
        (format!("shows/{show}/lots/jar/relist"), json!({})),
    ] {
        assert_eq!(post(&shop, &path, ann, body).await, "seller_not_approved", "{path}");
    }
    assert_eq!(
        post(&shop, "auctions/jar/cancel", ann, json!({"reason": "broken"})).await,
        "ok"
    );
}

#[tokio::test]
async fn new_terms_stop_listing_until_they_are_accepted_but_not_a_waiting_lot() {
    let shop = Shop::new().await;
    let ann = &shop.edge.seller("ann");
    shop.edge.draft(ann, "jar").await;
    let first = publish_terms(&shop, "제1조").await;
    let version = publish_terms(&shop, "제2조").await;
    assert_eq!(post(&shop, "auctions", ann, item("cup")).await, "consent_required");
    assert_eq!(post(&shop, "auctions/jar/start", ann, json!({})).await, "ok");
    let pending = json!([{"document": "terms", "version": version}]);
    assert_eq!(shop.get("me/consents", ann).await["pending"], pending);

    assert_eq!(post(&shop, "me/consents", ann, json!({"terms": first})).await, "stale");
    let given = shop
        .ok(Method::POST, "me/consents", ann, json!({"terms": version}))
        .await;
    assert_eq!(
        (&given["accepted"][0]["version"], &given["pending"]),
        (&json!(version), &json!([]))
    );
    shop.edge.fake.skip_wall_time(1_000);
    shop.ok(Method::POST, "me/consents", ann, json!({"terms": version}))
        .await;
    assert_eq!(
        shop.get("admin/users/m-ann/consents", &operator(&shop.edge)).await,
        given
    );
    shop.edge.draft(ann, "cup").await;
}

#[tokio::test]
async fn consent_and_the_application_are_exported_and_erased() {
    let shop = Shop::new().await;
    let (ann, version) = (&shop.edge.seller("ann"), publish_terms(&shop, "제1조").await);
    set(&shop, json!({"selling": "approval"})).await;
    shop.ok(Method::POST, "me/consents", ann, json!({"terms": version}))
        .await;
    shop.ok(Method::PUT, "me/seller-application", ann, json!({"message": "Pottery"}))
        .await;
    let export = shop.get("me/export", ann).await;
    assert_eq!(export["consents"][0]["version"], version);
    assert_eq!(export["seller_application"]["message"], "Pottery");

    shop.ok(Method::DELETE, "me", ann, json!({})).await;
    assert!(listed(&shop, "pending").await.is_empty());
    let consents = shop.get("admin/users/m-ann/consents", &operator(&shop.edge)).await;
    assert_eq!(consents["accepted"], json!([]));
}
