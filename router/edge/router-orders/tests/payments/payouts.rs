//! Payouts, refunds and chargebacks of a lot that cost 1,000, with 3,000 for shipping and a commission of 100.

use super::site::{CardSite, DAY_MS, MINUTE_MS};
use crate::previous_release::forward;
use fake_stripe::{DisputeStatus, Fault};
use serde_json::json;

/// The processor keeps it even if the chargeback is won, and the seller bears it.
const DISPUTE_FEE: u64 = 1_500;

#[tokio::test]
async fn a_delivery_that_only_the_seller_confirms_waits_for_the_buyer_or_a_week() {
    for is_confirmed_by_buyer in [true, false] {
        let (site, ann) = CardSite::with_paid_jar().await;
        assert_eq!(site.order("jar").await["payout"]["status"], "awaiting_delivery");
        site.ship_and_confirm("jar", &site.seller).await;
        site.act("jar", &site.seller, json!({"action": "confirm_delivery"}))
            .await;
        site.skip(7 * DAY_MS - 10 * MINUTE_MS).await;
        site.expect_settled([4_000, 0, 0]).await;
        assert_eq!(site.order("jar").await["payout"]["status"], "scheduled");

        if is_confirmed_by_buyer {
            site.act("jar", &ann, json!({"action": "confirm_delivery"})).await;
        } else {
            site.skip(10 * MINUTE_MS).await;
        }
        site.expect_settled([4_000, 0, 3_900]).await;
        assert_eq!(
            site.order("jar").await["payout"],
            json!({"status": "paid", "amount": 3_900})
        );
    }
}

#[tokio::test]
async fn a_seller_cannot_release_the_payout_of_an_unshipped_lot() {
    let (site, ann) = CardSite::with_paid_jar().await;
    let claim = json!({"action": "confirm_delivery"});
    assert_eq!(site.try_act("jar", &site.seller, claim).await, 409);
    // The previous release accepts that claim.
    forward(&site.edge, &site.seller, "jar", &site.seller, json!("settle")).await;
    site.skip(8 * DAY_MS).await;
    site.expect_settled([4_000, 0, 0]).await;
    assert_eq!(site.order("jar").await["payout"]["hold"], "unconfirmed");
    site.act("jar", &ann, json!({"action": "confirm_delivery"})).await;
    site.expect_settled([4_000, 0, 3_900]).await;
}

#[tokio::test]
async fn the_seller_cannot_end_a_dispute_that_holds_the_payout() {
    let (site, ann) = CardSite::with_paid_jar().await;
    site.ship_and_confirm("jar", &site.seller).await;
    site.act("jar", &ann, json!({"action": "open_dispute"})).await;
    let resolve = json!({"action": "resolve_dispute", "refund": false});
    assert_eq!(site.try_act("jar", &site.seller, resolve).await, 403);
    site.skip(8 * DAY_MS).await;
    site.expect_settled([4_000, 0, 0]).await;
    assert_eq!(site.order("jar").await["payout"]["status"], "held");
}

#[tokio::test]
async fn refunds_before_the_payout_reduce_it_and_later_ones_reverse_it() {
    let (site, ann) = CardSite::with_paid_jar().await;
    let part = |amount: u64| json!({"action": "refund_part", "amount": amount});
    assert_eq!(site.try_act("jar", &ann, part(200)).await, 403);
    assert_eq!(site.try_act("jar", &site.seller, part(4_000)).await, 422);
    site.act("jar", &site.seller, part(200)).await;
    site.expect_settled([4_000, 200, 0]).await;
    site.ship_and_confirm("jar", &ann).await;
    site.expect_settled([4_000, 200, 3_720]).await;
    site.act("jar", &site.seller, part(200)).await;
    site.expect_settled([4_000, 400, 3_540]).await;
    site.act("jar", &site.seller, json!({"action": "refund"})).await;
    site.expect_settled([4_000, 4_000, 0]).await;
    assert_eq!(site.order("jar").await["state"], "refunded");
}

#[tokio::test]
async fn a_transfer_whose_response_is_lost_is_not_repeated_after_its_key_expires() {
    let (site, ann) = CardSite::with_paid_jar().await;
    let fail_once_and_retry = async |path: &str, action| {
        site.stripe.inject(Fault::LoseResponse, path);
        site.act("jar", if path == "/v1/transfers" { &ann } else { &site.seller }, action)
            .await;
        site.settle().await;
        site.stripe.expire_keys();
        site.skip(MINUTE_MS).await;
    };
    let ship = json!({"action": "ship", "carrier": "CJ", "tracking_number": "1"});
    site.act("jar", &site.seller, ship).await;
    fail_once_and_retry("/v1/transfers", json!({"action": "confirm_delivery"})).await;
    for path in ["/v1/refunds", "/reversals"] {
        fail_once_and_retry(path, json!({"action": "refund_part", "amount": 200})).await;
    }
    assert_eq!(site.stripe.books().faults["lose_response"], 3);
    site.expect_settled([4_000, 400, 3_540]).await;
}

#[tokio::test]
async fn a_refund_does_not_strand_a_payout_that_has_failed() {
    let (site, ann) = CardSite::with_paid_jar().await;
    site.stripe.inject(Fault::ErrorWithoutEffect, "/v1/transfers");
    site.ship_and_confirm("jar", &ann).await;
    site.act("jar", &site.seller, json!({"action": "refund_part", "amount": 200}))
        .await;
    site.settle().await;
    site.stripe.expire_keys();
    site.skip(MINUTE_MS).await;
    site.expect_settled([4_000, 200, 3_720]).await;
}

#[tokio::test]
async fn a_chargeback_holds_the_payout_until_it_is_won() {
    let (site, _) = CardSite::with_paid_jar().await;
    site.ship_and_confirm("jar", &site.seller).await;
    site.charge_back(DisputeStatus::NeedsResponse).await;
    let part = json!({"action": "refund_part", "amount": 200});
    assert_eq!(site.try_act("jar", &site.seller, part).await, 409);
    site.skip(8 * DAY_MS).await;
    site.expect_settled([4_000, 0, 0]).await;
    site.charge_back(DisputeStatus::Won).await;
    site.expect_settled([4_000, 0, 3_900 - DISPUTE_FEE]).await;
}

#[tokio::test]
async fn a_chargeback_whose_webhook_is_lost_still_stops_the_payout() {
    let (site, ann) = CardSite::with_paid_jar().await;
    let charge = site.charges()[0].payment_intent.clone();
    site.stripe.set_dispute(&charge, DisputeStatus::NeedsResponse).unwrap();
    site.ship_and_confirm("jar", &ann).await;
    site.settle().await;
    assert_eq!(site.amounts(), [[4_000, 0, 0]]);
    let order = site.order("jar").await;
    assert_eq!([&order["chargeback"], &order["payout"]["status"]], ["open", "held"]);
    site.charge_back(DisputeStatus::Won).await;
    site.expect_settled([4_000, 0, 3_900 - DISPUTE_FEE]).await;
}

#[tokio::test]
async fn a_lost_chargeback_takes_the_payout_back() {
    let (site, ann) = CardSite::with_paid_jar().await;
    site.ship_and_confirm("jar", &ann).await;
    site.expect_settled([4_000, 0, 3_900]).await;
    site.charge_back(DisputeStatus::NeedsResponse).await;
    site.charge_back(DisputeStatus::Lost).await;
    site.expect_settled([4_000, 0, 0]).await;
    let order = site.order("jar").await;
    assert!(order["state"] == "refunded" && order["chargeback"] == "lost", "{order}");
}
