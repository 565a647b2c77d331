//! The response to a chargeback, whose deadline is after seven days.

use super::{
    super::site::{CardSite, DAY_MS, MINUTE_MS},
    immediate_policy, parse_exported, site_with, site_with_archive,
};
use fake_stripe::{Action, BookedDispute, Card, DisputeStatus, Fault};
use reqwest::Method;
use router_testkit::harness::TestUser;
use serde_json::{Value, json};

/// Returns the buyer too.
async fn disputed_site() -> (CardSite, TestUser) {
    dispute_a_sale(site_with(immediate_policy()).await).await
}

async fn dispute_a_sale(site: CardSite) -> (CardSite, TestUser) {
    let ann = site.buyer("ann", Card::Success).await;
    site.sell("jar", &ann).await;
    site.act(
        "jar",
        &site.seller,
        json!({"action": "ship", "carrier": "CJ", "tracking_number": "6889-1234"}),
    )
    .await;
    site.post("orders/jar/messages", &ann, json!({"text": "It has arrived"}))
        .await;
    site.charge_back(DisputeStatus::NeedsResponse).await;
    (site, ann)
}

fn booked(site: &CardSite) -> BookedDispute {
    site.charges().remove(0).disputes.remove(0)
}

async fn shown(site: &CardSite) -> Value {
    site.get("orders/jar/chargebacks", &site.seller).await["items"][0].take()
}

async fn write(site: &CardSite, who: &TestUser, text: &str) -> u16 {
    let statement = json!({"chargeback": booked(site).id, "text": text});
    site.send(Method::PUT, "orders/jar/chargebacks/statement", who, statement)
        .await
        .0
}

#[tokio::test]
async fn a_statement_does_not_replace_one_that_its_form_never_showed() {
    let (site, _) = disputed_site().await;
    let before = shown(&site).await["etag"].take();
    for (text, status) in [("She signed", 204), ("She signed", 204), ("It arrived", 412)] {
        let request = site
            .edge
            .request(Method::PUT, "orders/jar/chargebacks/statement", &site.seller);
        let request = request.header("if-match", before.as_str().unwrap());
        let response = request
            .json(&json!({"chargeback": booked(&site).id, "text": text}))
            .send()
            .await;
        assert_eq!(response.unwrap().status(), status, "{text}");
    }
    assert_eq!(shown(&site).await["statement"], "She signed");
}

#[tokio::test]
async fn evidence_waits_for_the_statement_and_is_submitted_once_despite_a_lost_response() {
    let (site, ann) = disputed_site().await;
    assert_eq!(shown(&site).await["reason"], "fraudulent");
    site.skip(4 * DAY_MS).await;
    assert_eq!(booked(&site).submissions, 0);
    assert_eq!(write(&site, &ann, "Not mine").await, 403);
    assert_eq!(write(&site, &site.seller, &"a".repeat(4_001)).await, 422);
    assert_eq!(write(&site, &site.seller, "She signed for it").await, 204);

    site.stripe
        .inject(Fault::LoseResponse, &format!("/v1/disputes/{}", booked(&site).id));
    site.skip(2 * DAY_MS).await;
    site.stripe.expire_keys();
    site.skip(MINUTE_MS).await;
    let dispute = booked(&site);
    assert_eq!(dispute.submissions, 1);
    assert!(dispute.evidence.contains_key("shipping_address"));
    let sent = json!(dispute.evidence).to_string();
    for part in [
        "6889-1234",
        "It has arrived",
        "She signed for it",
        "Accepted bids: 1",
        "/auctions/jar/receipt",
    ] {
        assert!(sent.contains(part), "{part}: {sent}");
    }
    assert_eq!(shown(&site).await["has_evidence"], true);
    assert_eq!(write(&site, &site.seller, "One more thing").await, 409);

    site.charge_back(DisputeStatus::Won).await;
    assert!(site.stored("chargeback_statement").is_empty());
}

#[tokio::test]
async fn an_operators_own_response_is_left_alone() {
    let (site, _) = disputed_site().await;
    let path = format!("disputes/{}", booked(&site).id);
    site.call_stripe(Method::POST, &path, "evidence[shipping_carrier]=UPS")
        .await;
    site.skip(6 * DAY_MS).await;
    assert_eq!(json!(booked(&site).evidence), json!({"shipping_carrier": "UPS"}));
    assert_eq!(shown(&site).await["has_evidence"], true);
}

#[tokio::test]
async fn a_buyer_who_has_neither_the_lot_nor_a_refund_is_not_contested() {
    for (is_granted, is_refunded) in [(false, false), (true, false), (true, true)] {
        let site = site_with(immediate_policy()).await;
        let ann = site.buyer("ann", Card::Success).await;
        site.sell("jar", &ann).await;
        site.set_outage(!is_refunded);
        if is_granted {
            site.act("jar", &site.seller, json!({"action": "refund"})).await;
            site.settle().await;
        }
        let payment_intent = site.first_charge();
        site.stripe
            .perform(Action::Chargeback {
                payment_intent,
                amount: 4_000,
            })
            .unwrap();
        site.set_outage(false);
        site.deliver_webhooks().await;
        site.skip(6 * DAY_MS).await;
        assert_eq!(booked(&site).submissions, u64::from(is_refunded), "{is_granted}");
    }
}

#[tokio::test]
async fn only_its_author_exports_a_statement() {
    let dir = tempfile::tempdir().unwrap();
    let (site, ann) = dispute_a_sale(site_with_archive(dir.path()).await).await;
    assert_eq!(write(&site, &site.seller, "She signed for it").await, 204);
    let records = site.get("me/export", &site.seller).await["records"].take();
    assert_eq!(
        parse_exported(&records["chargeback_statement"][0])["text"],
        "She signed for it"
    );
    let of_buyer = site.get("me/export", &ann).await;
    assert!(!of_buyer.to_string().contains("She signed for it"));
}
