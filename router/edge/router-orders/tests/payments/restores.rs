//! Restores, which rewind the orders but not the processor.

use super::site::{CardSite, MINUTE_MS, clean_report};
use fake_stripe::{Card, DisputeStatus};
use reqwest::Method;
use serde_json::json;

#[tokio::test]
async fn a_lot_that_closes_again_adopts_its_charge_and_its_payout() {
    let site = CardSite::established().await;
    let ann = site.buyer("ann", Card::Success).await;
    site.edge.live(&site.seller, "jar").await;
    assert_eq!(site.edge.bid("jar", &ann, "k", 1_000).await.0, 200);
    site.settle().await;
    let backup = site.edge.fake.back_up();
    for is_restored in [false, true] {
        if is_restored {
            site.edge.fake.rewind(&backup);
        }
        site.edge.fake.advance(60_000);
        site.settle().await;
        site.skip(MINUTE_MS).await;
        assert_eq!(site.order("jar").await["state"], "paid");
        site.ship_and_confirm("jar", &ann).await;
        site.settle().await;
        assert_eq!(site.amounts(), [[4_000, 0, 3_900]]);
        assert_eq!(site.reconcile(0).await, clean_report(1, 1));
    }

    // The charge's metadata names an order that no longer exists.
    site.deliver_webhooks().await;
    let hold = site.charges().remove(0).payment_intent;
    site.stripe.set_dispute(&hold, DisputeStatus::NeedsResponse).unwrap();
    site.deliver_webhooks().await;
    assert_eq!(site.order("jar").await["state"], "disputed");
}

#[tokio::test]
async fn a_lost_payment_page_is_adopted_if_it_was_paid_and_closed_otherwise() {
    let site = CardSite::established().await;
    let ann = site.buyer("ann", Card::Declined).await;
    site.sell("jar", &ann).await;
    site.sell("vase", &ann).await;
    let backup = site.edge.fake.back_up();
    let (paid, open) = (
        site.payment_page("jar", &ann).await,
        site.payment_page("vase", &ann).await,
    );
    site.stripe.submit_page(&paid, Card::Success).unwrap();
    site.settle().await;

    site.edge.fake.rewind(&backup);
    site.settle().await;
    assert_eq!(site.order("jar").await["state"], "paid");
    assert!(site.stripe.submit_page(&open, Card::Success).is_err());
    // The same lot, payment index and amount, which must not replay the page that was closed.
    let page = site.payment_page("vase", &ann).await;
    site.stripe.submit_page(&page, Card::Success).unwrap();
    site.deliver_webhooks().await;
    assert_eq!(site.amounts(), [[4_000, 0, 0]; 2]);
    assert_eq!(site.reconcile(0).await, clean_report(2, 1));
}

#[tokio::test]
async fn the_charge_of_a_lost_auction_is_reported_until_it_is_refunded() {
    let site = CardSite::established().await;
    let ann = site.buyer("ann", Card::Success).await;
    site.settle().await;
    let backup = site.edge.fake.back_up();
    site.sell("jar", &ann).await;
    site.edge.fake.rewind(&backup);
    site.sell("vase", &ann).await;
    site.skip(MINUTE_MS).await;

    let charges = site.charges();
    assert_eq!(site.amounts(), [[4_000, 0, 0]; 2]);
    assert_ne!(
        charges[0].metadata["rushroom_order"],
        charges[1].metadata["rushroom_order"]
    );
    let differences = site.reconcile(0).await["differences"].take();
    assert_eq!(differences.as_array().unwrap().len(), 1, "{differences:#}");
    assert_eq!(differences[0]["charge"], charges[0].payment_intent);
    let explanation = differences[0]["explanation"].as_str().unwrap();
    assert!(
        explanation.contains("jar") && explanation.contains("after the restore point"),
        "{explanation}"
    );

    let refund = format!("payment_intent={}", charges[0].payment_intent);
    site.call_stripe(Method::POST, "refunds", &refund).await;
    assert_eq!(site.reconcile(0).await["differences"], json!([]));
}
