//! A seller pays a debt by card, and cannot escape it by erasing their account.

use super::{
    refunds::{account_balance, policy_with_advance, sell_and_deliver},
    site_with,
};
use crate::payments::site::{CardSite, DAY_MS, MINUTE_MS};
use commerce::balance_policy::BalancePolicy;
use fake_stripe::{Card, DisputeStatus};
use reqwest::Method;
use serde_json::{Value, json};

/// The seller was paid 3,900 and has refunded that sale. The refund waits.
async fn site_with_debt() -> CardSite {
    let site = site_with(policy_with_advance(0)).await;
    let ann = site.buyer("ann", Card::Success).await;
    sell_and_deliver(&site, "jar", &ann).await;
    site.act("jar", &site.seller, json!({"action": "refund"})).await;
    site.deliver_webhooks().await;
    assert_eq!(site.balance("owed").await, 3_900);
    site
}

async fn request_page(site: &CardSite, currency: &str, return_path: &str) -> (u16, Value) {
    let request = json!({"currency": currency, "return_path": return_path});
    site.send(Method::POST, "me/debt-payment", &site.seller, request).await
}

async fn open_page(site: &CardSite) -> String {
    let (status, page) = request_page(site, "KRW", "/studio").await;
    assert_eq!(status, 200, "{page}");
    page["url"].as_str().unwrap().into()
}

async fn pay(site: &CardSite, page: &str) {
    site.stripe.submit_page(page, Card::Success).unwrap();
    site.deliver_webhooks().await;
}

async fn pay_outside(site: &CardSite, amount: u64) {
    let path = format!("admin/users/{}/balance/actions", site.seller.id);
    let action = json!({"action": "debt_paid", "currency": "KRW", "amount": amount, "reason": "Bank transfer"});
    site.post(&path, &site.operator(), action).await;
}

async fn assert_erasure_refused(site: &CardSite, cause: &str) {
    let (status, refusal) = site.send(Method::DELETE, "me", &site.seller, json!({})).await;
    assert_eq!(status, 409, "{refusal}");
    assert_eq!(refusal["cause"], cause, "{refusal}");
    assert_eq!(site.stored("payout_account").len(), 1);
}

#[tokio::test]
async fn a_debt_is_paid_once_and_frees_its_refund_even_without_a_webhook() {
    let site = site_with_debt().await;
    assert_eq!(request_page(&site, "won!", "/").await.0, 422);
    assert_eq!(request_page(&site, "KRW", "studio").await.0, 422);
    let (first, second) = tokio::join!(open_page(&site), open_page(&site));
    assert_eq!(first, second);
    site.stripe.submit_page(&first, Card::Success).unwrap();
    site.skip(MINUTE_MS).await;
    assert_eq!(site.amounts(), [[4_000, 4_000, 0], [3_900, 0, 0]]);

    site.deliver_webhooks().await;
    assert_eq!(request_page(&site, "KRW", "/").await.0, 409);
    assert_eq!(site.check_books().await, [""; 0]);
    assert_eq!(site.balance("owed").await, 0);
    assert_eq!(account_balance(&site), 3_900);
}

#[tokio::test]
async fn what_exceeds_the_debt_goes_back_to_the_card_and_is_never_paid_out() {
    let site = site_with_debt().await;
    let outdated = open_page(&site).await;
    pay_outside(&site, 900).await;
    let page = open_page(&site).await;
    assert!(site.stripe.submit_page(&outdated, Card::Success).is_err());
    pay_outside(&site, 1_000).await;
    pay(&site, &page).await;
    assert_eq!(site.check_books().await, [""; 0]);
    assert_eq!(site.amounts()[1], [3_000, 1_000, 0]);
    assert_eq!(site.balance("owed").await, 0);
    assert_eq!(account_balance(&site), 3_900);
}

#[tokio::test]
async fn a_chargeback_brings_the_debt_back_and_ends_card_payments() {
    let site = site_with_debt().await;
    pay(&site, &open_page(&site).await).await;
    let charge = site.charges().remove(1).payment_intent;
    for status in [DisputeStatus::NeedsResponse, DisputeStatus::Lost] {
        site.stripe.set_dispute(&charge, status).unwrap();
        site.deliver_webhooks().await;
        assert_eq!(site.check_books().await, [""; 0]);
        assert!(site.balance("owed").await.as_u64().unwrap() > 3_900, "with the fee");
    }
    assert_eq!(request_page(&site, "KRW", "/").await.0, 409);
}

#[tokio::test]
async fn an_erasure_waits_for_a_debt_and_until_its_payment_has_settled() {
    let site = site_with_debt().await;
    site.skip(130 * DAY_MS).await;
    assert_erasure_refused(&site, "erase_debt").await;
    pay(&site, &open_page(&site).await).await;
    assert_erasure_refused(&site, "erase_unsettled").await;
    site.skip(130 * DAY_MS).await;
    site.ok(Method::DELETE, "me", &site.seller, json!({})).await;
}

#[tokio::test]
async fn an_erasure_waits_until_the_reserve_is_paid_out() {
    let site = site_with(BalancePolicy {
        reserve_bps: 1_000,
        ..policy_with_advance(0)
    })
    .await;
    let ann = site.buyer("ann", Card::Success).await;
    sell_and_deliver(&site, "jar", &ann).await;
    assert_erasure_refused(&site, "erase_balance").await;
    site.skip(130 * DAY_MS).await;
    assert_eq!(account_balance(&site), 3_900);
    site.ok(Method::DELETE, "me", &site.seller, json!({})).await;
}

#[tokio::test]
async fn a_paid_seller_is_erased_at_once_and_a_later_chargeback_still_leads_to_their_account() {
    let site = site_with(policy_with_advance(0)).await;
    let ann = site.buyer("ann", Card::Success).await;
    sell_and_deliver(&site, "jar", &ann).await;
    site.ok(Method::DELETE, "me", &site.seller, json!({})).await;
    site.charge_back(DisputeStatus::NeedsResponse).await;
    let seller = &site.seller.id;
    let balance = site.get(&format!("balance?seller={seller}"), &site.operator()).await;
    assert_eq!(
        balance["currencies"][0]["owed"],
        4_000 + site.charges()[0].disputes[0].fee
    );
    let payouts = site.get(&format!("payouts?seller={seller}"), &site.operator()).await;
    assert_eq!(
        payouts["items"][0]["reference"],
        site.stripe.books().balance_transfers[0].movement.id
    );
}

#[tokio::test]
async fn a_forwarded_operation_is_refused_with_its_cause() {
    let site = CardSite::new().await;
    let request = json!({"name": "debt.quote", "input": [site.seller.id, "KRW"], "accepts_causes": true});
    let response = site.edge.edge.run_operation(request.to_string().into()).await;
    let explained = json!({"error": {"wrong_state": "there is no debt in KRW"}, "cause": "no_debt", "limit": null});
    assert_eq!(
        serde_json::from_slice::<Value>(&response).unwrap(),
        json!({"Err": {"explained": explained}})
    );
}
