//! The charge at the close, and what follows when it fails.

mod form_processor;
mod pages;
mod receipts;

use super::site::{CardSite, DAY_MS, MINUTE_MS, SITE_URL, clean_report};
use fake_stripe::{Card, Fault};
use reqwest::Method;
use serde_json::json;

const FAILING_CARDS: [(Card, &str); 2] = [
    (Card::Declined, "declined"),
    (Card::Authentication, "authentication_required"),
];

#[tokio::test]
async fn a_failed_charge_is_paid_on_a_page_that_only_the_buyer_sees() {
    for (card, reason) in FAILING_CARDS {
        let site = CardSite::established().await;
        let ann = site.buyer("ann", card).await;
        site.sell("jar", &ann).await;
        let order = site.get("orders/jar", &ann).await;
        assert_eq!(order["charge"], json!({"status": "failed", "reason": reason}));

        let page = site.payment_page("jar", &ann).await;
        assert_eq!(site.payment_page("jar", &ann).await, page);
        let seen_by_seller = site.order("jar").await["charge"].clone();
        assert!(
            seen_by_seller["status"] == "page_open" && seen_by_seller["url"].is_null(),
            "{seen_by_seller}"
        );
        let back = site.stripe.submit_page(&page, Card::Authentication).unwrap();
        assert_eq!(back, format!("{SITE_URL}/orders/jar"));
        assert_eq!(site.get("orders/jar", &ann).await["state"], "paid", "without a webhook");
        assert_eq!(site.amounts(), [[4_000, 0, 0]]);
    }
}

#[tokio::test]
async fn the_deadline_cancels_an_unpaid_lot_and_closes_its_page() {
    for (card, reason) in FAILING_CARDS {
        let site = CardSite::established().await;
        let ann = site.buyer("ann", card).await;
        site.sell("jar", &ann).await;
        let order = site.order("jar").await;
        let period_ms = order["due_ms"].as_u64().unwrap() - order["created_ms"].as_u64().unwrap();
        assert_eq!((period_ms + MINUTE_MS) / DAY_MS, 2, "{order}");
        let page = site.payment_page("jar", &ann).await;
        site.skip(2 * DAY_MS - 10 * MINUTE_MS).await;
        assert_eq!(site.order("jar").await["state"], "awaiting_payment", "{reason}");

        site.skip(10 * MINUTE_MS).await;
        site.skip(MINUTE_MS).await;
        assert_eq!(site.order("jar").await["state"], "canceled", "{reason}");
        assert!(site.stripe.submit_page(&page, Card::Success).is_err());
        assert!(site.charges().is_empty());
    }
}

#[tokio::test]
async fn an_unknown_outcome_charges_once_even_after_the_keys_expire() {
    for fault in [Fault::LoseResponse, Fault::ErrorAfterEffect, Fault::ErrorWithoutEffect] {
        for path in ["/v1/payment_intents", "/confirm"] {
            let site = CardSite::established().await;
            let ann = site.buyer("ann", Card::Success).await;
            site.stripe.inject(fault, path);
            site.edge.live(&site.seller, "jar").await;
            site.win("jar", &ann).await;
            site.edge.fake.finish_jobs().await;
            site.stripe.expire_keys();
            site.skip(MINUTE_MS).await;
            site.skip(MINUTE_MS).await;
            assert!(
                !site.stripe.books().faults.is_empty(),
                "{fault:?} at {path} never happened"
            );
            assert_eq!(site.order("jar").await["state"], "paid", "{fault:?} at {path}");
            assert_eq!(site.amounts(), [[4_000, 0, 0]], "{fault:?} at {path}");
        }
    }
}

#[tokio::test]
async fn a_platform_that_cannot_charge_does_not_blame_the_buyer() {
    let site = CardSite::established().await;
    let ann = site.buyer("ann", Card::Success).await;
    site.stripe.change_account(|it| it.charges_enabled = false);
    site.sell("jar", &ann).await;
    site.skip(3 * DAY_MS).await;
    assert_eq!(site.order("jar").await["charge"], json!({"status": "pending"}));
    let standing = site.get("me/bidding", &ann).await;
    assert!(
        standing["strikes"] == json!([]) && standing.get("failed_charges").is_none(),
        "{standing}"
    );
    site.stripe.change_account(|it| it.charges_enabled = true);
    site.skip(10 * MINUTE_MS).await;
    site.expect_settled([4_000, 0, 0]).await;
}

#[tokio::test]
async fn a_buyer_is_neither_charged_nor_struck_while_the_seller_cannot_be_paid() {
    for is_onboarded in [true, false] {
        let site = CardSite::new().await;
        let ann = site.buyer("ann", Card::Success).await;
        site.sell("jar", &ann).await;
        site.skip(DAY_MS).await;
        assert_eq!(site.get("orders/jar", &ann).await["payment_hold"], "seller_account");
        assert!(site.charges().is_empty());
        if is_onboarded {
            site.onboard_seller().await;
            site.expect_settled([4_000, 0, 0]).await;
        } else {
            site.skip(2 * DAY_MS).await;
            assert_eq!(site.order("jar").await["cancel_reason"], "seller_unavailable");
            assert_eq!(site.get("me/bidding", &ann).await["strikes"], json!([]));
        }
    }
}

#[tokio::test]
async fn both_pages_work_on_an_account_with_managed_payments() {
    let site = CardSite::established().await;
    site.stripe.change_account(|it| it.managed_payments = true);
    let ann = site.buyer("ann", Card::Declined).await;
    site.sell("jar", &ann).await;
    site.stripe
        .submit_page(&site.payment_page("jar", &ann).await, Card::Success)
        .unwrap();
    site.deliver_webhooks().await;
    site.expect_settled([4_000, 0, 0]).await;
}

/// G11.
#[tokio::test]
async fn a_show_goes_on_while_the_processor_hangs() {
    let site = CardSite::established().await;
    let (ann, bob) = (
        site.buyer("ann", Card::Success).await,
        site.buyer("bob", Card::Success).await,
    );
    let sales = [("jar", &ann), ("cup", &bob), ("pot", &ann)];
    let show = site.show(&sales.map(|(lot, _)| lot)).await;
    site.gate.set_open(false);
    for (lot, buyer) in sales {
        site.post(&format!("{show}/next"), &site.seller, json!({})).await;
        site.win(lot, buyer).await;
        assert_eq!(
            site.get(&format!("orders/{lot}"), buyer).await["charge"]["status"],
            "pending"
        );
        site.edge.fake.skip_wall_time(1_000);
        site.gate.wait_until_holding().await;
    }
    assert!(site.charges().is_empty());

    site.gate.set_open(true);
    site.settle().await;
    site.skip(MINUTE_MS).await;
    for (lot, _) in sales {
        assert_eq!(site.order(lot).await["state"], "paid", "{lot}");
    }
    let charged: u64 = site.charges().iter().map(|charge| charge.amount).sum();
    assert_eq!(charged, 4_000 + 4_000 + 1_500);
    assert_eq!(site.reconcile(0).await, clean_report(3, 1));
}

#[tokio::test]
async fn a_withdrawal_closes_the_page_of_a_lot_that_relies_on_its_base_fee() {
    let site = CardSite::established().await;
    let rules = json!({"withdrawal_days": 7, "traders_only": false, "send_days": 5, "transit_days": 4,
        "refund_days": 3, "strikes_cancellations": false});
    site.ok(Method::PUT, "admin/site/returns", &site.operator(), rules)
        .await;
    let ann = site.buyer("ann", Card::Declined).await;
    let show = site.show(&["jar", "cup"]).await;
    let mut pages = Vec::new();
    for lot in ["jar", "cup"] {
        site.post(&format!("{show}/next"), &site.seller, json!({})).await;
        site.win(lot, &ann).await;
        site.settle().await;
        pages.push(site.payment_page(lot, &ann).await);
        if lot == "jar" {
            site.stripe.submit_page(&pages[0], Card::Success).unwrap();
            site.deliver_webhooks().await;
            site.settle().await;
        }
    }
    assert_eq!(site.get("orders/cup/quote", &ann).await["total"], 1_500);

    site.act("jar", &ann, json!({"action": "withdraw"})).await;
    assert!(site.stripe.submit_page(&pages[1], Card::Success).is_err());
    assert_eq!(site.get("orders/cup/quote", &ann).await["total"], 4_000);
    site.check_books().await;
    assert_eq!(site.amounts(), [[4_000, 4_000, 0]]);
}
