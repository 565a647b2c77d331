//! Exposure limits. The fees of a lot's charge are estimated at 400, and those of its chargeback at 1,000.

use super::{immediate_policy, site_with};
use crate::payments::site::OldSite;
use crate::payments::site::{CardSite, DAY_MS, MINUTE_MS};
use auction::Currency;
use commerce::balance_policy::{BalancePolicy, CurrencyLimits};
use fake_stripe::{Card, DisputeStatus};
use reqwest::Method;
use router_testkit::{
    harness::{TestUser, item, wait_for_records},
    shop::address,
};
use serde_json::{Value, json};

fn policy(change: fn(&mut CurrencyLimits)) -> BalancePolicy {
    let mut policy = BalancePolicy {
        risk_window_ms: DAY_MS,
        fee_estimate_bps: 1_000,
        ..immediate_policy()
    };
    let limits = policy.limits_mut(Currency(*b"KRW"));
    limits.charge_fee_estimate = 0;
    limits.dispute_fee_estimate = 1_000;
    change(limits);
    policy
}

async fn exposure(site: &CardSite, user: &TestUser) -> Value {
    let path = format!("admin/users/{}/exposures", user.id);
    site.get(&path, &site.operator()).await["items"][0].take()
}

async fn set_limit(site: &CardSite, user: &TestUser, role: &str, limit: Option<u64>) {
    let path = format!("admin/users/{}/exposure-limit", user.id);
    let review = json!({"role": role, "currency": "KRW", "limit": limit, "reason": "Known to us"});
    site.ok(Method::PUT, &path, &site.operator(), review).await;
    site.settle().await;
}

async fn waiting_reviews(site: &CardSite) -> Value {
    site.get("admin/queues", &site.operator()).await["exposures"].take()
}

/// What the sales have left at the processor.
fn provider_balance(site: &CardSite) -> i64 {
    site.stripe.books().balance["krw"] - site.own_funds
}

/// Six lots close together while no charge can finish. Returns the holds that their orders show.
async fn sell_six_at_once(site: &CardSite, buyer: &TestUser) -> Vec<Value> {
    let lots = ["jar", "cup", "pot", "mug", "urn", "pan"];
    for lot in lots {
        site.edge.live(&site.seller, lot).await;
        assert_eq!(site.edge.bid(lot, buyer, "k", 1_000).await.0, 200);
    }
    site.set_outage(true);
    site.edge.fake.advance(60_000);
    site.settle().await;
    let mut holds = Vec::new();
    for lot in lots {
        let hold = site.order(lot).await["payment_hold"].take();
        assert_eq!(site.get(&format!("orders/{lot}"), buyer).await["payment_hold"], hold);
        holds.extend(Some(hold).filter(Value::is_string));
    }
    site.set_outage(false);
    site.skip(10 * MINUTE_MS).await;
    holds
}

#[tokio::test]
async fn simultaneous_charges_stop_at_either_limit_and_resume_after_a_review() {
    let for_seller = policy(|it| {
        it.seller_base = 1_400;
        it.fee_allowance = 2_800;
    });
    let for_buyer = policy(|it| it.buyer_base = 3 * 5_400);
    for (role, three_charges) in [("seller", for_seller), ("buyer", for_buyer)] {
        let site = site_with(three_charges).await;
        let ann = site.buyer("ann", Card::Success).await;
        let user = if role == "seller" { &site.seller } else { &ann };
        let holds = sell_six_at_once(&site, &ann).await;
        assert_eq!(holds, vec![json!(format!("{role}_limit")); 3]);
        assert_eq!(site.charges().len(), 3);
        assert_eq!(waiting_reviews(&site).await, 1);
        let worst = site.get("admin/exposures?limit=1", &site.operator()).await;
        assert_eq!(worst["items"][0]["user"], user.id);
        assert_eq!(worst["items"][0]["held_charges"], 12_000);

        set_limit(&site, user, role, Some(100_000)).await;
        assert_eq!(site.charges().len(), 6);
        assert_eq!(waiting_reviews(&site).await, 0);
    }
}

#[tokio::test]
async fn selling_and_cancelling_costs_the_operator_at_most_the_limit() {
    let site = site_with(policy(|it| {
        it.seller_base = 1_000;
        it.fee_allowance = 600;
    }))
    .await;
    let ann = site.buyer("ann", Card::Success).await;
    for lot in ["jar", "cup", "pot", "mug"] {
        site.sell(lot, &ann).await;
        site.act(lot, &site.seller, json!({"action": "cancel"})).await;
        site.skip(MINUTE_MS).await;
        site.deliver_webhooks().await;
    }
    let loss = -provider_balance(&site);
    assert!((201..=1_600).contains(&loss), "{loss}");
    assert!(site.charges().len() < 4);
    site.skip(2 * DAY_MS).await;
    assert_eq!(exposure(&site, &site.seller).await["amount"], loss);
    site.sell("urn", &ann).await;
    assert_eq!(site.order("urn").await["payment_hold"], "seller_limit");
}

#[tokio::test]
async fn a_small_settled_sale_does_not_release_a_large_payout() {
    let site = site_with(policy(|it| it.seller_base = 10_000)).await;
    let ann = site.buyer("ann", Card::Success).await;
    site.sell("jar", &ann).await;
    site.ship_and_confirm("jar", &ann).await;
    site.settle().await;
    assert_eq!(exposure(&site, &site.seller).await["limit"], 10_000);
    site.skip(2 * DAY_MS).await;

    let mut dear = item("urn");
    dear["start_price"] = json!(497_000);
    site.post("auctions", &site.seller, dear).await;
    site.post("auctions/urn/start", &site.seller, json!({})).await;
    assert_eq!(site.edge.bid("urn", &ann, "k", 497_000).await.0, 200);
    site.edge.fake.advance(60_000);
    site.settle().await;
    site.ship_and_confirm("urn", &ann).await;
    site.check_books().await;
    let waiting = exposure(&site, &site.seller).await;
    assert_eq!(waiting["limit"], 14_000);
    assert_eq!(waiting["held_payouts"], 450_300, "the fees alone exceed the limit");
    assert_eq!(waiting_reviews(&site).await, 1);

    set_limit(&site, &site.seller, "seller", Some(100_000)).await;
    let loss_after_chargeback = 500_000 + 1_000 - provider_balance(&site);
    assert_eq!(
        loss_after_chargeback, 101_000,
        "the dispute fee is within the allowance"
    );
    assert_eq!(exposure(&site, &site.seller).await["amount"], 101_000);

    site.skip(2 * DAY_MS).await;
    site.settle().await;
    assert_eq!(site.order("urn").await["payout"]["status"], "paid");
    assert_eq!(waiting_reviews(&site).await, 0);
}

#[tokio::test]
async fn a_held_sale_resumes_when_room_appears_or_ends_without_a_strike() {
    let site = site_with(policy(|it| it.buyer_base = 6_000)).await;
    let ann = site.buyer("ann", Card::Success).await;
    for lot in ["jar", "cup", "pot"] {
        site.sell(lot, &ann).await;
    }
    site.act("jar", &site.seller, json!({"action": "cancel"})).await;
    site.settle().await;
    site.skip(DAY_MS + 30 * MINUTE_MS).await;
    site.settle().await;
    assert_eq!(site.order("cup").await["state"], "paid");
    assert_eq!(site.order("pot").await["payment_hold"], "buyer_limit");

    site.skip(3 * DAY_MS).await;
    assert_eq!(site.order("pot").await["cancel_reason"], "expired");
    assert_eq!(site.get("me/bidding", &ann).await["strikes"], json!([]));
    assert_eq!(site.charges().len(), 2);
    assert_eq!(waiting_reviews(&site).await, 0);
}

#[tokio::test]
async fn a_payment_page_opens_only_within_the_limit() {
    let site = site_with(policy(|it| it.buyer_base = 5_399)).await;
    let bob = site.edge.member("bob");
    site.ok(Method::PUT, "me/wallet/address", &bob, address()).await;
    site.sell("jar", &bob).await;
    for _ in 0..2 {
        let pay = json!({"action": "pay", "method": "page"});
        let (status, problem) = site.send(Method::POST, "orders/jar/actions", &bob, pay).await;
        assert_eq!(status, 409);
        assert!(problem.to_string().contains("buyer's limit"), "{problem}");
    }
    site.settle().await;
    set_limit(&site, &bob, "buyer", Some(5_400)).await;
    let page = site.payment_page("jar", &bob).await;
    site.stripe.submit_page(&page, Card::Success).unwrap();
    site.deliver_webhooks().await;
    assert_eq!(site.order("jar").await["state"], "paid");
    set_limit(&site, &bob, "buyer", None).await;
    assert_eq!(exposure(&site, &bob).await["limit"], 5_399);
}

#[tokio::test]
async fn the_list_is_paged_by_the_share_of_each_limit() {
    let site = site_with(policy(|it| it.buyer_base = 20_000)).await;
    let ann = site.buyer("ann", Card::Success).await;
    let bob = site.buyer("bob", Card::Success).await;
    for (lot, buyer) in [("jar", &ann), ("cup", &bob), ("pot", &bob)] {
        site.sell(lot, buyer).await;
    }
    site.skip(10 * MINUTE_MS).await;
    let mut path = String::from("admin/exposures?limit=1");
    for user in [&bob, &ann, &site.seller] {
        let page = site.get(&path, &site.operator()).await;
        assert_eq!(page["items"][0]["user"], user.id);
        path = format!("admin/exposures?limit=1&cursor={}", page["next"].as_str().unwrap());
    }
    assert_eq!(site.get(&path, &site.operator()).await, json!({"items": []}));
}

#[tokio::test]
async fn a_review_needs_another_operator_and_valid_input() {
    let site = site_with(policy(|_| ())).await;
    site.sell("jar", &site.buyer("ann", Card::Success).await).await;
    let party = site.promote(&site.seller).await;
    let operator = site.operator();
    let path = format!("admin/users/{}/exposure-limit", site.seller.id);
    for (who, currency, limit, status) in [
        (&party, "KRW", 1, 403),
        (&operator, "ABC", 1, 422),
        (&operator, "KRW", u64::MAX, 422),
    ] {
        let review = json!({"role": "seller", "currency": currency, "limit": limit, "reason": "Known to us"});
        assert_eq!(site.send(Method::PUT, &path, who, review).await.0, status);
    }
    assert_eq!(exposure(&site, &site.seller).await["is_staff_limit"], false);
}

#[tokio::test]
async fn sales_from_before_the_upgrade_raise_both_limits() {
    let site = OldSite::new().await;
    let ann = site.buyer("ann", Card::Success).await;
    site.sell("jar", &ann).await;
    site.ship_and_confirm("jar", &ann).await;
    site.check_books().await;
    assert!(site.stored("exposure_book").is_empty());

    let limits = policy(|it| {
        it.seller_base = 2_000;
        it.buyer_base = 2_000;
    });
    let site = site.upgrade(limits).await;
    wait_for_records(&site.edge, "exposure_book", 2).await;
    for user in [&site.seller, &ann] {
        assert_eq!(exposure(&site, user).await["limit"], 6_000);
    }
    site.sell("cup", &ann).await;
    assert_eq!(site.order("cup").await["state"], "paid");
}

#[tokio::test]
async fn a_refund_frees_none_of_the_buyers_limit() {
    let site = site_with(policy(|it| it.buyer_base = 6_000)).await;
    let ann = site.buyer("ann", Card::Success).await;
    site.sell("jar", &ann).await;
    site.act("jar", &site.seller, json!({"action": "cancel"})).await;
    site.settle().await;
    site.sell("cup", &ann).await;
    assert_eq!(site.amounts(), [[4_000, 4_000, 0]]);
    assert_eq!(site.order("cup").await["payment_hold"], "buyer_limit");
}

#[tokio::test]
async fn a_charge_after_a_restore_counts_the_batch_that_was_lost() {
    let site = site_with(policy(|it| {
        it.seller_base = 6_000;
        it.fee_allowance = 0;
    }))
    .await;
    let ann = site.buyer("ann", Card::Success).await;
    site.sell("jar", &ann).await;
    site.edge.live(&site.seller, "cup").await;
    let backup = site.edge.fake.back_up();
    site.ship_and_confirm("jar", &ann).await;
    site.settle().await;
    assert_eq!(site.order("jar").await["payout"]["status"], "paid");

    site.set_outage(true);
    site.edge.fake.rewind(&backup);
    site.win("cup", &ann).await;
    site.settle().await;
    site.set_outage(false);
    // The scan is retried first, and then the charge.
    site.skip(10 * MINUTE_MS).await;
    site.skip(10 * MINUTE_MS).await;
    assert_eq!(site.order("cup").await["payment_hold"], "seller_limit");
    assert_eq!(site.charges().len(), 1);
}

#[tokio::test]
async fn a_hold_notifies_both_parties_and_stops_the_buyer_only_while_it_lasts() {
    let site = site_with(policy(|it| it.buyer_base = 1)).await;
    let ann = site.buyer("ann", Card::Success).await;
    site.sell("jar", &ann).await;
    for user in [&ann, &site.seller] {
        let inbox = site.get("me/activity", user).await;
        let entries = inbox["items"].as_array().unwrap();
        assert!(entries.iter().any(|entry| entry["kind"] == "payment_held"), "{inbox}");
    }
    assert_eq!(site.get("me/bidding", &ann).await["failed_charges"], json!(["jar"]));

    set_limit(&site, &ann, "buyer", Some(100_000)).await;
    assert_eq!(site.get("me/bidding", &ann).await.get("failed_charges"), None);
    site.ship_and_confirm("jar", &ann).await;
    site.charge_back(DisputeStatus::NeedsResponse).await;
    site.charge_back(DisputeStatus::Lost).await;
    site.settle().await;
    assert_eq!(
        site.get("me/bidding", &ann).await["strikes"].as_array().unwrap().len(),
        1
    );
}

#[tokio::test]
async fn dispute_fees_use_the_allowance_first_and_staff_are_warned_before_a_charge_waits() {
    let site = site_with(policy(|it| {
        it.seller_base = 4_500;
        it.fee_allowance = 3_000;
    }))
    .await;
    let ann = site.buyer("ann", Card::Success).await;
    site.sell("jar", &ann).await;
    assert_eq!(waiting_reviews(&site).await, 0);
    site.ship_and_confirm("jar", &ann).await;
    site.settle().await;
    assert_eq!(site.order("jar").await["payout"]["status"], "paid");
    assert_eq!(exposure(&site, &site.seller).await["held_payouts"], 0);
    assert_eq!(waiting_reviews(&site).await, 1);
    site.sell("cup", &ann).await;
    assert_eq!(site.order("cup").await["state"], "paid");

    for (decision, reviews) in [("hold", 0), ("release", 1)] {
        site.decide(decision).await;
        site.settle().await;
        assert_eq!(waiting_reviews(&site).await, reviews);
    }
}

#[tokio::test]
async fn an_operator_cannot_refund_their_own_settled_sale_beyond_their_limit() {
    let site = site_with(policy(|_| ())).await;
    let ann = site.buyer("ann", Card::Success).await;
    site.sell("jar", &ann).await;
    site.ship_and_confirm("jar", &ann).await;
    site.settle().await;
    site.skip(2 * DAY_MS).await;
    set_limit(&site, &site.seller, "seller", Some(1_000)).await;
    site.act("jar", &site.operator(), json!({"action": "open_dispute"}))
        .await;
    let owner = site.promote(&site.seller).await;
    for (who, status) in [(&owner, 409), (&site.operator(), 200)] {
        let decision = json!({"action": "resolve_dispute", "refund": true});
        assert_eq!(site.try_act("jar", who, decision).await, status);
    }
}

#[tokio::test]
async fn a_declined_card_stops_its_buyer_again_after_a_hold() {
    let site = site_with(policy(|_| ())).await;
    let bob = site.buyer("bob", Card::Declined).await;
    site.sell("jar", &bob).await;
    set_limit(&site, &bob, "buyer", Some(1)).await;
    let pay = json!({"action": "pay", "method": "page"});
    assert_eq!(site.try_act("jar", &bob, pay).await, 409);
    site.settle().await;
    set_limit(&site, &bob, "buyer", None).await;
    assert_eq!(site.order("jar").await["payment_hold"], Value::Null);
    assert_eq!(site.get("me/bidding", &bob).await["failed_charges"], json!(["jar"]));
}
