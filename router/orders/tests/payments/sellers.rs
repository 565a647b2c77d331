//! Payout accounts.

use super::site::{CardSite, MINUTE_MS, SITE_URL};
use fake_stripe::Card;
use reqwest::Method;
use serde_json::json;

#[tokio::test]
async fn concurrent_onboardings_complete_the_same_account() {
    let site = CardSite::new().await;
    let status = async || site.get("me/payout-account", &site.seller).await["status"].clone();
    assert_eq!(status().await, "none");
    let request = json!({"country": "ZZ", "return_path": "/"});
    let refused = site.send(Method::POST, "me/payout-account/onboarding", &site.seller, request);
    assert_eq!(refused.await.1["detail"], "country: must be an ISO 3166-1 alpha-2 code");

    let pages = tokio::join!(site.onboarding_page(), site.onboarding_page());
    let id = site.stored("payout_account")[0]["id"].clone();
    assert_eq!(status().await, "incomplete");
    for page in [pages.0, pages.1, site.onboarding_page().await] {
        assert_eq!(
            site.stripe.complete_onboarding(&page).unwrap(),
            format!("{SITE_URL}/studio")
        );
    }
    assert_eq!(status().await, "ready");
    assert_eq!(site.stored("payout_account"), [json!({"id": id, "is_ready": true})]);
    for webhook in site.stripe.take_webhooks() {
        let event: serde_json::Value = serde_json::from_str(&webhook.body).unwrap();
        assert_eq!(
            event["data"]["object"]["id"], id,
            "every link led to the stored account"
        );
    }
}

#[tokio::test]
async fn a_waiting_payout_is_made_once_the_account_is_ready() {
    for trigger in ["read", "webhook", "job"] {
        let site = CardSite::new().await;
        let ann = site.buyer("ann", Card::Success).await;
        site.sell("jar", &ann).await;
        site.ship_and_confirm("jar", &ann).await;
        let page = site.onboarding_page().await;
        site.settle().await;
        assert_eq!(site.order("jar").await["payout"]["status"], "needs_account");
        site.stripe.complete_onboarding(&page).unwrap();
        match trigger {
            "read" => drop(site.get("me/payout-account", &site.seller).await),
            "webhook" => site.deliver_webhooks().await,
            _ => site.skip(MINUTE_MS).await,
        }
        site.settle().await;
        assert_eq!(site.order("jar").await["payout"]["status"], "paid", "{trigger}");
    }
}

#[tokio::test]
async fn an_account_can_stop_being_ready() {
    let site = CardSite::new().await;
    site.onboard_seller().await;
    site.settle().await;
    let webhooks = site.stripe.take_webhooks();
    // The stand-in cannot restrict an account, so the record is pointed at one that was never completed.
    let form = "country=US&capabilities[transfers][requested]=true";
    let restricted = site.call_stripe(Method::POST, "accounts", form).await;
    let record = json!({"id": restricted["id"], "is_ready": true});
    site.edge
        .fake
        .put_record("payout_account", &site.seller.id, "", &record);
    assert_eq!(site.deliver(webhooks.last().unwrap()).await, 204);
    site.settle().await;
    assert_eq!(
        site.get("me/payout-account", &site.seller).await["status"],
        "incomplete"
    );
}
