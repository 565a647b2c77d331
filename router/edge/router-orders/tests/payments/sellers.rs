//! Payout accounts.

use super::site::{CardSite, DAY_MS, MINUTE_MS, SITE_URL};
use auction::Rights;
use fake_stripe::{AccountSettings, AccountsApi, Action, Card};
use reqwest::Method;
use router_testkit::{
    harness::{TestUser, item},
    staff::audit_log,
};
use serde_json::{Value, json};

const ONBOARDING: &str = "me/payout-account/onboarding";
const DASHBOARD: &str = "me/payout-account/dashboard";

fn account_id(site: &CardSite) -> String {
    site.stored("payout_account")[0]["id"].as_str().unwrap().into()
}

/// Stripe withdraws the capabilities of the seller's account, and its webhook stays queued.
fn restrict(site: &CardSite) {
    let account = account_id(site);
    site.stripe.perform(Action::Restrict { account }).unwrap();
}

/// A site with a paid order, whose seller is ready.
async fn with_sale() -> (CardSite, TestUser) {
    let site = CardSite::new().await;
    site.onboard_seller().await;
    let ann = site.buyer("ann", Card::Success).await;
    site.sell("jar", &ann).await;
    (site, ann)
}

/// Delivers the order, and lets the delay for new sellers pass.
async fn make_payout_due(site: &CardSite, buyer: &TestUser) {
    site.ship_and_confirm("jar", buyer).await;
    site.skip(8 * DAY_MS).await;
    site.settle().await;
}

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
        let (site, ann) = with_sale().await;
        restrict(&site);
        site.deliver_webhooks().await;
        make_payout_due(&site, &ann).await;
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
    restrict(&site);
    site.deliver_webhooks().await;
    site.settle().await;
    assert_eq!(
        site.get("me/payout-account", &site.seller).await["status"],
        "incomplete"
    );
}

#[tokio::test]
async fn a_newly_opened_stripe_account_takes_a_card_and_a_seller_within_its_limits() {
    let site = CardSite::new().await;
    site.stripe.change_account(|it| *it = AccountSettings::newly_opened());
    site.buyer("ann", Card::Success).await;
    let onboard = async |country: &str, email: Value| {
        let request = json!({"country": country, "email": email, "return_path": "/"});
        site.send(Method::POST, ONBOARDING, &site.seller, request).await
    };
    for (country, email, field) in [
        ("KR", json!("sue@example.com"), "country: "),
        ("US", Value::Null, "email: the payment provider needs it"),
        ("US", json!("sue@example"), "email: must be"),
    ] {
        let (status, problem) = onboard(country, email).await;
        assert!(
            status == 422 && problem["detail"].as_str().unwrap().starts_with(field),
            "{problem}"
        );
    }
    let (_, page) = onboard("DE", json!("sue@example.com")).await;
    assert_eq!(site.send(Method::POST, DASHBOARD, &site.seller, json!({})).await.0, 409);
    site.stripe.complete_onboarding(page["url"].as_str().unwrap()).unwrap();
    assert_eq!(site.get("me/payout-account", &site.seller).await["status"], "ready");
    let link = site.post(DASHBOARD, &site.seller, json!({})).await;
    assert!(link["url"].as_str().unwrap().ends_with(&account_id(&site)));

    let settings = site.get("payments", &site.seller).await;
    let countries = settings["payout_countries"].as_array().unwrap();
    assert!(countries.contains(&json!("DE")) && !countries.contains(&json!("KR")));
    assert_eq!(settings["currencies"], json!(["USD"]));
    let (status, problem) = site.send(Method::POST, "auctions", &site.seller, item("jar")).await;
    assert_eq!(
        (status, &problem["detail"]),
        (422, &json!("currency: this site takes card payments only in USD"))
    );
}

#[tokio::test]
async fn the_platforms_refusal_is_not_blamed_on_the_sellers_country() {
    let site = CardSite::new().await;
    site.stripe.change_account(|it| it.accounts_api = AccountsApi::None);
    let request = json!({"country": "US", "email": "sue@example.com", "return_path": "/"});
    let (status, problem) = site.send(Method::POST, ONBOARDING, &site.seller, request).await;
    assert!(status == 503 && !problem.to_string().contains("country"), "{problem}");
}

#[tokio::test]
async fn after_a_reset_a_refused_payout_goes_to_the_new_account_which_a_retry_does_not_remove() {
    let (site, ann) = with_sale().await;
    site.deliver_webhooks().await;
    let old = account_id(&site);
    restrict(&site);
    make_payout_due(&site, &ann).await;
    assert!(
        site.stripe
            .books()
            .errors
            .contains_key("insufficient_capabilities_for_transfer")
    );

    let operator = site.edge.staff("olga", Rights::OPERATOR);
    let path = format!("admin/users/{}/payout-account", site.seller.id);
    assert_eq!(
        site.get(&path, &operator).await,
        json!({"status": "incomplete", "account": old})
    );
    let reset = async || {
        let request = json!({"account": old, "reason": "Closed by Stripe"});
        site.send(Method::POST, &format!("{path}/reset"), &operator, request)
            .await
            .0
    };
    assert_eq!([reset().await, reset().await], [204; 2]);
    assert_eq!(site.get(&path, &operator).await, json!({"status": "none"}));
    let entry = format!("olga: Reset payout account {old} of seller {}", site.seller.id);
    assert!(audit_log(&site.edge, "").await.contains(&entry));

    site.onboard_seller().await;
    assert_eq!(reset().await, 409);
    site.deliver_webhooks().await;
    site.settle().await;
    let destinations = site.charges().remove(0).transfers.into_iter().map(|it| it.destination);
    assert_eq!(destinations.collect::<Vec<_>>(), [account_id(&site)]);
    assert_ne!(account_id(&site), old);
}

#[tokio::test]
async fn a_refused_payout_is_a_difference_blocks_no_refund_and_can_be_made_by_hand() {
    let (site, ann) = with_sale().await;
    site.deliver_webhooks().await;
    restrict(&site);
    make_payout_due(&site, &ann).await;
    assert_eq!(site.check_books().await, ["stuck"]);
    let payout = site.get("orders/jar", &site.operator()).await["transfers"][0].take();
    assert!(
        payout["status"] == "refused" && payout["reason"].as_str().unwrap().contains("capabilit"),
        "{payout}"
    );
    assert_eq!(site.order("jar").await["transfers"][0].get("reason"), None);

    site.act("jar", &site.seller, json!({"action": "refund_part", "amount": 200}))
        .await;
    site.check_books().await;
    assert_eq!(site.amounts(), [[4_000, 200, 0]]);
    site.act("jar", &site.operator(), json!({"action": "confirm_payout"}))
        .await;
    site.onboard_seller().await;
    site.skip(DAY_MS).await;
    site.expect_settled([4_000, 200, 0]).await;
    assert_eq!(
        site.order("jar").await["payout"],
        json!({"status": "paid", "amount": 3_720})
    );
}
