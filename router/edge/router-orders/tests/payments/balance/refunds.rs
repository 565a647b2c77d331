//! Refunds of money that the seller has already been paid.

use super::{immediate_policy, site_with};
use crate::payments::site::{CardSite, DAY_MS, MINUTE_MS, OldSite};
use auction::Currency;
use commerce::balance_policy::BalancePolicy;
use fake_stripe::{Action, Card, Faults};
use futures_util::future::join_all;
use reqwest::Method;
use router_testkit::harness::{TestUser, wait_for_records};
use serde_json::json;

pub(super) fn policy_with_advance(refund_advance: u64) -> BalancePolicy {
    let mut policy = immediate_policy();
    policy.limits_mut(Currency::parse("KRW").unwrap()).refund_advance = refund_advance;
    policy
}

pub(super) async fn sell_and_deliver(site: &CardSite, lot: &str, buyer: &TestUser) {
    site.sell(lot, buyer).await;
    site.ship_and_confirm(lot, buyer).await;
    site.settle().await;
}

pub(super) fn refunded(site: &CardSite) -> u64 {
    site.amounts().iter().map(|[_, refunded, _]| refunded).sum()
}

/// What the seller's account at the processor has.
pub(super) fn account_balance(site: &CardSite) -> i64 {
    let accounts = site.stripe.books().connected_balances;
    accounts.values().filter_map(|balances| balances.get("krw")).sum()
}

fn withdraw(site: &CardSite) {
    let account = site.stripe.books().connected_balances.into_keys().next().unwrap();
    site.stripe.perform(Action::Withdraw { account }).unwrap();
}

/// The processor lets a reversal overdraw an account.
async fn site_before_upgrade() -> OldSite {
    let site = OldSite::new().await.funded();
    site.stripe.change_account(|it| it.connected_reserves = true);
    site
}

#[tokio::test]
async fn the_reserve_pays_for_a_refund_at_once() {
    let site = site_with(BalancePolicy {
        reserve_bps: 2_000,
        ..policy_with_advance(0)
    })
    .await;
    let ann = site.buyer("ann", Card::Success).await;
    sell_and_deliver(&site, "jar", &ann).await;
    site.act("jar", &site.seller, json!({"action": "refund_part", "amount": 500}))
        .await;
    assert_eq!(site.check_books().await, [""; 0]);
    assert_eq!(refunded(&site), 500);
    assert_eq!(site.balance("owed").await, 0);
}

#[tokio::test]
async fn only_staff_refund_a_settled_sale_beyond_the_sellers_limit() {
    let mut policy = policy_with_advance(0);
    policy.risk_window_ms = DAY_MS;
    let limits = policy.limits_mut(Currency::parse("KRW").unwrap());
    limits.seller_base = 6_000;
    limits.seller_max = 6_000;
    limits.fee_allowance = 0;
    limits.charge_fee_estimate = 0;
    limits.dispute_fee_estimate = 0;
    let site = site_with(policy).await;
    let ann = site.buyer("ann", Card::Success).await;
    for lot in ["jar", "cup"] {
        sell_and_deliver(&site, lot, &ann).await;
        site.skip(3 * DAY_MS).await;
    }
    assert_eq!(account_balance(&site), 7_800);
    let refund = json!({"action": "refund"});
    site.act("jar", &site.seller, refund.clone()).await;
    assert_eq!(site.try_act("cup", &site.seller, refund.clone()).await, 409);
    assert_eq!(site.order("cup").await["state"], "delivered");
    site.act("cup", &site.operator(), refund).await;
    site.skip(2 * DAY_MS).await;
    assert_eq!(refunded(&site), 8_000);
}

#[tokio::test]
async fn simultaneous_refunds_do_not_overdraw_the_sellers_account() {
    let site = site_before_upgrade().await;
    let ann = site.buyer("ann", Card::Success).await;
    let lots = ["jar", "cup", "vase", "bowl"];
    for lot in &lots[..3] {
        sell_and_deliver(&site, lot, &ann).await;
    }
    withdraw(&site);
    sell_and_deliver(&site, lots[3], &ann).await;
    let site = site.upgrade(policy_with_advance(0)).await;

    site.stripe.set_faults(Faults {
        slow: 1.0,
        slow_ms: 20,
        ..Faults::default()
    });
    site.gate.set_open(false);
    join_all(lots.map(|lot| site.act(lot, &site.seller, json!({"action": "refund"})))).await;
    site.gate.set_open(true);
    site.settle().await;
    site.stripe.set_faults(Faults::default());
    assert_eq!(account_balance(&site), 0);
    assert_eq!(refunded(&site), 4_000);
    assert_eq!(site.balance("owed").await, 3 * 3_900);

    site.skip(2 * DAY_MS).await;
    assert_eq!(refunded(&site), 4 * 4_000);
    assert_eq!(site.check_books().await, [""; 0]);
}

#[tokio::test]
async fn a_refund_that_stalled_before_the_upgrade_gets_a_deadline() {
    let site = site_before_upgrade().await;
    let ann = site.buyer("ann", Card::Success).await;
    sell_and_deliver(&site, "jar", &ann).await;
    withdraw(&site);
    site.act("jar", &site.seller, json!({"action": "refund"})).await;
    assert_eq!(site.check_books().await, ["stuck"]);
    let site = site.upgrade(policy_with_advance(0)).await;
    site.skip(DAY_MS / 4).await;
    assert!(site.order("jar").await["refund_by_ms"].is_u64());
    site.skip(2 * DAY_MS).await;
    assert_eq!(refunded(&site), 4_000);
}

#[tokio::test]
async fn a_reversal_that_overdraws_the_account_is_a_debt_that_the_seller_pays_once() {
    let site = site_before_upgrade().await;
    let ann = site.buyer("ann", Card::Success).await;
    sell_and_deliver(&site, "jar", &ann).await;
    site.check_books().await;
    let site = site.upgrade(policy_with_advance(0)).await;
    site.set_outage(true);
    site.act("jar", &site.seller, json!({"action": "refund"})).await;
    site.settle().await;
    // The reversal lands just after a bank payout, and its response is lost.
    withdraw(&site);
    let transfer = site.charges()[0].transfers[0].movement.id.clone();
    site.stripe
        .perform(Action::DashboardReversal {
            transfer,
            amount: 3_900,
        })
        .unwrap();
    site.set_outage(false);
    site.skip(10 * MINUTE_MS).await;
    assert_eq!(refunded(&site), 0);
    assert_eq!(site.balance("owed").await, 3_900);
    assert_eq!(site.reconcile(0).await["differences"][0]["kind"], "negative_balance");

    for lot in ["cup", "vase"] {
        sell_and_deliver(&site, lot, &ann).await;
    }
    assert_eq!(refunded(&site), 4_000);
    site.skip(DAY_MS / 4).await;
    assert_eq!(site.check_books().await, [""; 0]);
    assert_eq!(account_balance(&site), 3_900, "two sales, less the refunded one");
}

#[tokio::test]
async fn an_earlier_sale_beyond_the_limit_is_refunded_from_its_payout_and_never_advanced() {
    for is_withdrawn in [false, true] {
        let mut policy = policy_with_advance(5_000);
        policy.risk_window_ms = DAY_MS;
        let limits = policy.limits_mut(Currency::parse("KRW").unwrap());
        limits.seller_base = 1_000;
        limits.seller_max = 1_000;
        let site = site_before_upgrade().await;
        let ann = site.buyer("ann", Card::Success).await;
        sell_and_deliver(&site, "jar", &ann).await;
        let site = site.upgrade(policy).await;
        site.skip(3 * DAY_MS).await;
        if is_withdrawn {
            withdraw(&site);
        }
        site.act("jar", &site.seller, json!({"action": "refund"})).await;
        site.settle().await;
        site.skip(3 * DAY_MS).await;
        if is_withdrawn {
            assert_eq!(site.check_books().await, ["stuck"]);
            assert_eq!(refunded(&site), 0);
            site.act("jar", &site.operator(), json!({"action": "advance_refund"}))
                .await;
        }
        assert_eq!(site.check_books().await, [""; 0]);
        assert_eq!(refunded(&site), 4_000);
    }
}

#[tokio::test]
async fn an_account_that_was_overdrawn_before_the_upgrade_becomes_a_debt() {
    for is_withdrawn in [false, true] {
        let site = site_before_upgrade().await;
        let ann = site.buyer("ann", Card::Success).await;
        for lot in ["jar", "cup"] {
            sell_and_deliver(&site, lot, &ann).await;
        }
        if is_withdrawn {
            withdraw(&site);
        }
        let transfer = site.charges()[0].transfers[0].movement.id.clone();
        site.stripe
            .perform(Action::DashboardReversal {
                transfer,
                amount: 3_900,
            })
            .unwrap();
        site.deliver_webhooks().await;
        site.act("jar", &site.seller, json!({"action": "refund"})).await;
        site.settle().await;
        assert_eq!(refunded(&site), 4_000);
        assert_eq!(site.balance("owed").await, 0);

        let site = site.upgrade(policy_with_advance(0)).await;
        wait_for_records(&site.edge, "exposure_book", 2).await;
        site.settle().await;
        assert_eq!(site.balance("owed").await, if is_withdrawn { 3_900 } else { 0 });
        assert_eq!(site.stored("overdraft").len(), usize::from(is_withdrawn));
    }
}

#[tokio::test]
async fn a_settled_sale_does_not_raise_the_limit_for_its_own_refund() {
    let mut policy = policy_with_advance(0);
    policy.risk_window_ms = DAY_MS;
    policy.limits_mut(Currency::parse("KRW").unwrap()).seller_base = 2_000;
    let site = site_with(policy).await;
    let ann = site.buyer("ann", Card::Success).await;
    sell_and_deliver(&site, "jar", &ann).await;
    site.skip(3 * DAY_MS).await;
    site.settle().await;
    assert_eq!(account_balance(&site), 3_900);
    assert_eq!(
        site.try_act("jar", &site.seller, json!({"action": "refund"})).await,
        409
    );
    site.act("jar", &site.seller, json!({"action": "refund_part", "amount": 2_500}))
        .await;
    site.settle().await;
    site.skip(2 * DAY_MS).await;
    assert_eq!(refunded(&site), 2_500);
}

#[tokio::test]
async fn a_delay_that_ended_before_the_site_had_returns_does_not_end_their_wait() {
    let site = site_with(immediate_policy()).await;
    let rules = json!({"withdrawal_days": 7, "traders_only": false, "send_days": 5, "transit_days": 4,
        "refund_days": 3, "strikes_cancellations": false});
    site.ok(Method::PUT, "admin/site/returns", &site.operator(), rules)
        .await;
    let ann = site.buyer("ann", Card::Success).await;
    sell_and_deliver(&site, "jar", &ann).await;
    assert_eq!(site.balance("pending").await, 3_900);
    assert_eq!(site.get("balance", &site.seller).await["awaits_withdrawals"], true);
    site.decide("end_delay").await;
    sell_and_deliver(&site, "cup", &ann).await;
    assert_eq!(site.balance("pending").await, 3_900);
}
