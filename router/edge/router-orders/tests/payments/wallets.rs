//! Saved addresses and cards.

use super::site::{CardSite, MINUTE_MS, SITE_URL};
use fake_stripe::Card;
use reqwest::Method;
use router_testkit::shop::{STREET, Shop, address};
use serde_json::{Value, json};

impl CardSite {
    /// The id of the card in the only wallet.
    pub(super) fn stored_card(&self) -> Option<String> {
        self.stored("wallet")[0]["card"]["id"].as_str().map(String::from)
    }

    async fn is_attached(&self, card: &str) -> bool {
        let method = self
            .call_stripe(Method::GET, &format!("payment_methods/{card}"), "")
            .await;
        method["customer"].is_string()
    }

    /// Saves a card on a page, and returns its id.
    async fn submit_card(&self, url: &str) -> String {
        self.stripe.submit_page(url, Card::Success).unwrap();
        let session = format!("checkout/sessions/{}", url.rsplit('/').next().unwrap());
        let session = self.call_stripe(Method::GET, &session, "").await;
        let intent = format!("setup_intents/{}", session["setup_intent"].as_str().unwrap());
        let intent = self.call_stripe(Method::GET, &intent, "").await;
        intent["payment_method"].as_str().unwrap().into()
    }
}

#[tokio::test]
async fn a_setup_finishes_through_a_read_a_webhook_or_its_job() {
    for trigger in ["read", "webhook", "job"] {
        let site = CardSite::new().await;
        let ann = site.edge.member("ann");
        let page = site.card_page(&ann).await;
        assert_eq!(site.get("me/wallet", &ann).await, json!({"etag": "none"}));
        let back = site.stripe.submit_page(&page, Card::Success).unwrap();
        assert_eq!(back, format!("{SITE_URL}/wallet?from=show"));
        assert_eq!(site.stored_card(), None);
        match trigger {
            "read" => {
                let card = json!({"brand": "visa", "last4": "4242"});
                assert_eq!(site.get("me/wallet", &ann).await, json!({"card": card, "etag": "none"}));
            }
            "webhook" => site.deliver_webhooks().await,
            _ => site.skip(MINUTE_MS).await,
        }
        assert!(site.stored_card().is_some(), "{trigger}");
    }
}

#[tokio::test]
async fn an_old_page_neither_replaces_a_newer_card_nor_restores_a_removed_one() {
    let site = CardSite::new().await;
    let ann = site.edge.member("ann");
    let (old_page, new_page) = (site.card_page(&ann).await, site.card_page(&ann).await);
    let new = site.submit_card(&new_page).await;
    let webhooks = site.stripe.take_webhooks();
    site.get("me/wallet", &ann).await;
    let old = site.submit_card(&old_page).await;
    site.deliver_webhooks().await;
    for _ in 0..2 {
        site.skip(10 * MINUTE_MS).await;
    }
    assert_eq!(site.stored_card().as_ref(), Some(&new));
    assert_eq!(
        (site.is_attached(&old).await, site.is_attached(&new).await),
        (false, true)
    );

    let late_page = site.card_page(&ann).await;
    assert_eq!(
        site.ok(Method::DELETE, "me/wallet/card", &ann, json!({})).await,
        json!({"etag": "none"})
    );
    let late = site.submit_card(&late_page).await;
    for webhook in &webhooks {
        assert_eq!(site.deliver(webhook).await, 204);
    }
    site.deliver_webhooks().await;
    for _ in 0..2 {
        site.skip(10 * MINUTE_MS).await;
    }
    assert_eq!(site.get("me/wallet", &ann).await, json!({"etag": "none"}));
    assert_eq!(
        (site.is_attached(&new).await, site.is_attached(&late).await),
        (false, false)
    );
}

#[tokio::test]
async fn neither_removing_the_card_nor_erasure_escapes_a_charge() {
    let site = CardSite::established().await;
    let ann = site.buyer("ann", Card::Success).await;
    let card = site.stored_card().unwrap();
    site.set_outage(true);
    site.sell("jar", &ann).await;
    site.ok(Method::DELETE, "me/wallet/card", &ann, json!({})).await;
    site.skip(60 * MINUTE_MS).await;
    let (status, refusal) = site.send(Method::DELETE, "me", &ann, json!({})).await;
    assert!(
        status == 409 && refusal["detail"].as_str().unwrap().contains("charge"),
        "{refusal}"
    );
    site.set_outage(false);
    // A detach that had not waited would be retried now, together with the charge.
    site.skip(MINUTE_MS).await;
    assert_eq!(site.order("jar").await["state"], "paid");
    assert!(site.is_attached(&card).await);
    site.skip(10 * MINUTE_MS).await;
    assert!(!site.is_attached(&card).await);
}

#[tokio::test]
async fn erasure_deletes_the_wallet_and_the_customer() {
    let site = CardSite::new().await;
    let ann = site.buyer("ann", Card::Success).await;
    let card = site.stored_card().unwrap();
    let unfinished = site.card_page(&ann).await;
    site.ok(Method::DELETE, "me", &ann, json!({})).await;
    site.submit_card(&unfinished).await;
    site.skip(10 * MINUTE_MS).await;
    assert_eq!(site.stored("wallet"), Vec::<Value>::new());
    assert!(!site.is_attached(&card).await);
}

#[tokio::test]
async fn an_address_needs_no_processor_and_the_export_shows_the_wallet() {
    let shop = Shop::new().await;
    let ann = shop.edge.member("ann");
    let settings = json!({"provider": "direct", "takes_cards": false, "simulated": false, "commission_bps": 0});
    assert_eq!(shop.edge.get("/api/v1/payments").await.1, settings);
    let setup = shop.send(Method::POST, "me/wallet/card-setup", &ann, json!({"return_path": "/"}));
    assert_eq!(setup.await.0, 409);
    let mut wrong = address();
    wrong["postal_code"] = json!("1");
    let (status, problem) = shop.send(Method::PUT, "me/wallet/address", &ann, wrong).await;
    assert!(
        status == 422 && problem["detail"].as_str().unwrap().starts_with("address.postal_code: "),
        "{problem}"
    );

    let card = json!({"id": "pm_1", "brand": "visa", "last4": "4242"});
    shop.edge
        .fake
        .put_record("wallet", &ann.id, "", &json!({"customer": "cus_1", "card": card}));
    let wallet = shop.ok(Method::PUT, "me/wallet/address", &ann, address()).await;
    assert_eq!(wallet["address"]["line1"], STREET);
    let export = shop.get("me/export", &ann).await;
    assert_eq!(
        (&export["wallet"], &export["payout_account"]),
        (&wallet, &json!({"status": "none"}))
    );
    let rest = shop.ok(Method::DELETE, "me/wallet/address", &ann, json!({})).await;
    assert_eq!(
        rest,
        json!({"card": {"brand": "visa", "last4": "4242"}, "etag": "none"})
    );
}

#[tokio::test]
async fn a_page_returns_only_to_this_site_and_is_rate_limited() {
    let site = CardSite::new().await;
    let setup = async |who, path: &str| {
        let request = json!({"return_path": path});
        site.send(Method::POST, "me/wallet/card-setup", who, request).await
    };
    let (ann, bob) = (site.edge.member("ann"), site.edge.member("bob"));
    let foreign = [
        "",
        "wallet",
        "https://other.example/",
        "//other.example",
        "/\\other.example",
        "@other.example",
    ];
    for path in foreign
        .into_iter()
        .chain(["/.//other.example", "/a b", "/a\r\nb", "/a#b"])
    {
        let (status, problem) = setup(&ann, path).await;
        assert!(
            status == 422 && problem["detail"].as_str().unwrap().starts_with("return_path: "),
            "{path:?}"
        );
    }
    for _ in 0..10 {
        assert_eq!(setup(&ann, "/").await.0, 200);
    }
    assert_eq!((setup(&ann, "/").await.0, setup(&bob, "/").await.0), (429, 200));
}

#[tokio::test]
async fn a_wallet_can_be_read_while_the_processor_is_down() {
    let site = CardSite::new().await;
    let ann = site.buyer("ann", Card::Success).await;
    site.card_page(&ann).await;
    site.set_outage(true);
    assert_eq!(site.get("me/wallet", &ann).await["card"]["last4"], "4242");
    let setup = site.send(Method::POST, "me/wallet/card-setup", &ann, json!({"return_path": "/"}));
    assert_eq!(setup.await.0, 503);
}
