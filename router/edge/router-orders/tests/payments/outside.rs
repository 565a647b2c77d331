//! What banks and the operator do to a charge of 4,000 at the processor, without the site.

use super::site::CardSite;
use fake_stripe::{Action, DisputeStatus};
use serde_json::json;

impl CardSite {
    async fn open_chargeback(&self, amount: u64) {
        let payment_intent = self.first_charge();
        self.stripe
            .perform(Action::Chargeback { payment_intent, amount })
            .unwrap();
        self.deliver_webhooks().await;
    }
}

#[tokio::test]
async fn an_operator_repeats_or_closes_a_refund_that_the_bank_has_returned() {
    for (action, refunded) in [("retry_transfers", 4_000), ("confirm_refund", 0)] {
        let (site, _) = CardSite::with_paid_jar().await;
        site.act("jar", &site.seller, json!({"action": "refund"})).await;
        site.expect_settled([4_000, 4_000, 0]).await;
        let refund = site.charges()[0].refunds[0].id.clone();
        site.stripe.perform(Action::FailRefund { refund }).unwrap();
        site.deliver_webhooks().await;
        assert_eq!(site.check_books().await, ["stuck"]);
        let order = site.get("orders/jar", &site.operator()).await;
        assert!(
            order["available_actions"].as_array().unwrap().contains(&json!(action)),
            "{order}"
        );
        let wait = site.get("admin/exposures", &site.operator()).await["items"][0]["waits"][0].take();
        assert_eq!(json!([wait["step"], wait["amount"]]), json!(["finish_refund", 4_000]));

        site.act("jar", &site.operator(), json!({"action": action})).await;
        site.expect_settled([4_000, refunded, 0]).await;
        assert_eq!(site.get("admin/queues", &site.operator()).await["exposures"], 0);
        assert_eq!(site.order("jar").await["state"], "refunded");
    }
}

#[tokio::test]
async fn a_chargeback_after_a_full_refund_is_the_sellers_debt_with_its_fee() {
    let (site, _) = CardSite::with_paid_jar().await;
    site.act("jar", &site.seller, json!({"action": "refund"})).await;
    site.expect_settled([4_000, 4_000, 0]).await;
    site.open_chargeback(4_000).await;
    site.expect_settled([4_000, 4_000, 0]).await;
    site.charge_back(DisputeStatus::Lost).await;
    site.expect_settled([4_000, 4_000, 0]).await;
    assert_eq!(site.balance("owed").await, 4_000 + 1_500);
}

#[tokio::test]
async fn an_inquiry_holds_the_payout_but_can_be_refunded() {
    let (site, ann) = CardSite::with_paid_jar().await;
    site.charge_back(DisputeStatus::WarningNeedsResponse).await;
    site.ship_and_confirm("jar", &ann).await;
    site.expect_settled([4_000, 0, 0]).await;
    assert_eq!(site.order("jar").await["is_inquiry"], true);
    site.act("jar", &site.seller, json!({"action": "refund"})).await;
    site.settle().await;
    site.deliver_webhooks().await;
    site.expect_settled([4_000, 4_000, 0]).await;
    assert_eq!(site.balance("owed").await, 0);
}

#[tokio::test]
async fn a_partial_chargeback_reverses_only_its_share_of_the_payout() {
    let (site, ann) = CardSite::with_paid_jar().await;
    site.ship_and_confirm("jar", &ann).await;
    site.expect_settled([4_000, 0, 3_900]).await;
    site.open_chargeback(200).await;
    site.expect_settled([4_000, 0, 3_900]).await;
    site.charge_back(DisputeStatus::Lost).await;
    site.expect_settled([4_000, 0, 3_720]).await;
    let order = site.order("jar").await;
    assert!(order["state"] == "delivered" && order["refunded"] == 200, "{order}");
}
