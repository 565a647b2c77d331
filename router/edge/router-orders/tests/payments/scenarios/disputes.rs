//! Chargebacks of partly refunded payments, and of payments of a debt.

use super::{market::Market, setup::Setup};
use crate::payments::site::{DAY_MS, MINUTE_MS};
use commerce::ports::cards::Chargeback;
use reqwest::Method;
use serde_json::json;

scenarios! {
    a_chargeback_after_a_partial_refund_holds_the_payout_until_it_is_won,
    a_seller_who_has_charged_back_a_debts_payment_cannot_pay_by_card_again,
}

scenarios! {
    [portone]:
    a_chargeback_ends_although_the_operator_has_refunded_during_it,
}

scenarios! {
    [portone_without_webhook_log]:
    staff_decide_a_chargeback_that_the_processor_no_longer_shows,
}

async fn a_chargeback_after_a_partial_refund_holds_the_payout_until_it_is_won(setup: Setup) {
    let market = Market::with_paid_jar(setup).await;
    market.refund_part("jar", 200).await;
    market.settle().await;
    market.ship_and_confirm("jar", &market.seller).await;
    market
        .processor
        .set_chargeback(&market.first_charge(), Chargeback::Open);
    market.skip(61 * MINUTE_MS).await;
    market.expect_state("jar", "disputed").await;
    market.skip(8 * DAY_MS).await;
    market.expect_books(&[[4_000, 200]], 0).await;
    market.charge_back(Chargeback::Won).await;
    let earnings = 3_720 - market.processor.records().dispute_fees;
    market.expect_books(&[[4_000, 200]], earnings).await;
}

async fn market_with_a_refund_during_a_chargeback(setup: Setup) -> Market {
    let market = Market::with_paid_jar(setup).await;
    market.ship_and_confirm("jar", &market.seller).await;
    market.charge_back(Chargeback::Open).await;
    market.processor.refund_in_dashboard(market.first_charge(), 200);
    market.deliver_webhooks().await;
    market.skip(8 * DAY_MS).await;
    market.expect_books(&[[4_000, 200]], 0).await;
    market
}

async fn a_chargeback_ends_although_the_operator_has_refunded_during_it(setup: Setup) {
    let market = Box::pin(market_with_a_refund_during_a_chargeback(setup)).await;
    market.expect_state("jar", "disputed").await;
    market.charge_back(Chargeback::Won).await;
    market.expect_books(&[[4_000, 200]], 3_720).await;
}

async fn staff_decide_a_chargeback_that_the_processor_no_longer_shows(setup: Setup) {
    let market = Box::pin(market_with_a_refund_during_a_chargeback(setup)).await;
    market
        .act("jar", &market.operator(), json!({"action": "release_payout"}))
        .await;
    market.expect_books(&[[4_000, 200]], 3_720).await;
}

async fn a_seller_who_has_charged_back_a_debts_payment_cannot_pay_by_card_again(setup: Setup) {
    let market = Market::with_debt(setup).await;
    let page = market.open_debt_page().await;
    assert!(market.pay_on(&page, &market.seller).await);
    market.deliver_webhooks().await;
    let charge = market.processor.records().charges.remove(1).id;
    for status in [Chargeback::Open, Chargeback::Lost] {
        market.processor.set_chargeback(&charge, status);
        market.deliver_webhooks().await;
    }
    let request = json!({"currency": "KRW", "return_path": "/studio"});
    let (status, refusal) = market
        .send(Method::POST, "me/debt-payment", &market.seller, request)
        .await;
    assert_eq!(status, 409, "{refusal}");
    assert_eq!(refusal["cause"], "debt_by_staff");
    assert!(
        refusal["detail"].as_str().unwrap().contains("charged back"),
        "{refusal}"
    );
}
