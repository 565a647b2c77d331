//! A whole show, from saved cards to payouts.

use super::site::{CardSite, clean_report};
use fake_stripe::{Card, DisputeStatus};
use serde_json::json;

#[tokio::test]
async fn a_show_from_saved_cards_to_payouts_refunds_and_a_chargeback() {
    let site = CardSite::established().await;
    let (ann, bob) = (
        site.buyer("ann", Card::Success).await,
        site.buyer("bob", Card::Declined).await,
    );
    let show = site.show(&["jar", "cup", "pot"]).await;
    for (lot, buyer) in [("jar", &ann), ("cup", &ann), ("pot", &bob)] {
        site.post(&format!("{show}/next"), &site.seller, json!({})).await;
        site.win(lot, buyer).await;
        site.settle().await;
    }
    let cup = site.order("cup").await;
    assert!(
        cup["state"] == "paid" && cup["lots"].as_array().unwrap().len() == 2,
        "{cup}"
    );
    assert_eq!(site.amounts(), [[4_000, 0, 0], [1_500, 0, 0]]);

    let declined = site.get("orders/pot", &bob).await;
    assert_eq!(declined["charge"], json!({"status": "failed", "reason": "declined"}));
    let retry = json!({"action": "pay", "method": "saved_card"});
    assert_eq!(site.try_act("pot", &bob, retry).await, 402);
    let page = site.payment_page("pot", &bob).await;
    site.stripe.submit_page(&page, Card::Success).unwrap();
    site.deliver_webhooks().await;
    assert_eq!(site.order("pot").await["state"], "paid");

    site.ship_and_confirm("jar", &ann).await;
    site.settle().await;
    assert_eq!(site.amounts(), [[4_000, 0, 3_900], [1_500, 0, 1_400], [4_000, 0, 0]]);
    site.act("jar", &site.seller, json!({"action": "refund_part", "amount": 500}))
        .await;
    site.settle().await;
    assert_eq!(site.amounts()[0], [4_000, 500, 3_450]);

    let disputed = site.charges()[2].payment_intent.clone();
    for (status, shown) in [(DisputeStatus::NeedsResponse, "open"), (DisputeStatus::Lost, "lost")] {
        site.stripe.set_dispute(&disputed, status).unwrap();
        site.deliver_webhooks().await;
        site.settle().await;
        assert_eq!(site.order("pot").await["chargeback"], shown);
        assert_eq!(site.reconcile(0).await, clean_report(3, 1));
    }
    assert_eq!(site.amounts()[2], [4_000, 0, 0]);
}
