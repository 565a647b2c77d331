//! Earnings, the rolling reserve, and the batches that pay a balance.

use super::{immediate_policy, parse_exported, site_with, site_with_archive, unfunded_site_with};
use crate::payments::site::{CardSite, DAY_MS, MINUTE_MS, OldSite, connect_to_stripe};
use auction::{Currency, Id};
use commerce::balance_policy::BalancePolicy;
use commerce::ports::{Payments as _, payouts::PayoutRequest};
use fake_stripe::{Action, Card, DisputeStatus, Fault};
use reqwest::Method;
use router::ports::Records as _;
use router_testkit::harness::TestUser;
use serde_json::{Value, json};

struct Market {
    site: CardSite,
    ann: TestUser,
}

impl Market {
    /// An undelivered lot pays for the processor's fees and the staff's credits.
    async fn on(site: CardSite) -> Market {
        let ann = site.buyer("ann", Card::Success).await;
        site.sell("spare", &ann).await;
        Market { site, ann }
    }

    /// `jar` has been sent, and `vase` is credited and waits for the next day's batch.
    async fn between_batches() -> Market {
        let policy = BalancePolicy {
            batch_interval_ms: DAY_MS,
            ..immediate_policy()
        };
        let market = Market::on(site_with(policy).await).await;
        market.deliver("jar").await;
        market.deliver("vase").await;
        assert_eq!(market.sent(), [3_900]);
        market
    }

    async fn deliver(&self, lot: &str) {
        self.site.sell(lot, &self.ann).await;
        self.site.ship_and_confirm(lot, &self.ann).await;
        self.site.settle().await;
    }

    /// The amounts of the processor's transfers, before reversals.
    fn sent(&self) -> Vec<u64> {
        let transfers = self.site.stripe.books().balance_transfers;
        transfers.iter().map(|made| made.movement.amount).collect()
    }

    /// The part of the balance that waits for this reason, or null.
    async fn waiting(&self, reason: &str) -> Value {
        let parts = self.site.balance("upcoming").await;
        let found = parts.as_array().unwrap().iter().find(|part| part["wait"] == reason);
        found.cloned().unwrap_or_default()
    }

    async fn payout(&self, lot: &str) -> Value {
        self.site.order(lot).await["payout"].take()
    }

    async fn change(&self, action: &str, amount: i64) -> u16 {
        let path = format!("admin/users/{}/balance/actions", self.site.seller.id);
        let body = json!({"action": action, "currency": "KRW", "amount": amount, "reason": "Ticket 7"});
        let response = self.site.send(Method::POST, &path, &self.site.operator(), body).await;
        self.site.settle().await;
        response.0
    }

    /// Credits the seller, and sends the amount under the key of release 0.4.0 before any batch can.
    async fn credit_before_batches(&self, amount: u64) {
        let site = &self.site;
        site.edge.fake.lead_records(false);
        let path = format!("admin/users/{}/balance/actions", site.seller.id);
        let body = json!({"action": "adjust", "currency": "KRW", "amount": amount, "reason": "Ticket 7"});
        site.post(&path, &site.operator(), body).await;
        let account = site.stored("payout_account").remove(0);
        let request = PayoutRequest {
            seller: &Id::parse(&site.seller.id).unwrap(),
            key: &format!("credit.{}.KRW.0.{amount}.0", site.seller.id),
            amount,
            currency: Currency(*b"KRW"),
            destination: account["id"].as_str().unwrap(),
        };
        let provider = connect_to_stripe(site.stripe.url().into());
        provider.payouts().unwrap().send(&request).await.unwrap();
        site.edge.fake.lead_records(true);
        site.settle().await;
    }

    async fn reverse_first(&self, amount: u64) {
        let transfer = self.site.stripe.books().balance_transfers.remove(0).movement.id;
        self.site
            .stripe
            .perform(Action::DashboardReversal { transfer, amount })
            .unwrap();
        self.site.deliver_webhooks().await;
    }

    async fn set_block(&self, reason: &str) {
        let path = format!("admin/users/{}", self.site.seller.id);
        self.site
            .ok(Method::PUT, &path, &self.site.operator(), json!({"blocked": reason}))
            .await;
    }

    async fn expect_clean_books(&self) {
        assert_eq!(self.site.check_books().await, [""; 0]);
    }
}

#[tokio::test]
async fn earnings_wait_for_their_period_and_their_reserve_follows_later() {
    let policy = BalancePolicy {
        availability_ms: 2 * DAY_MS,
        reserve_bps: 1_000,
        reserve_ms: 3 * DAY_MS,
        ..immediate_policy()
    };
    let market = Market::on(site_with(policy).await).await;
    market.deliver("jar").await;
    assert_eq!(market.waiting("delivery").await["amount"], 3_900);
    assert_eq!(market.waiting("period").await["amount"], 3_900);
    assert_eq!(market.payout("jar").await["wait"], "period");
    market.site.skip(2 * DAY_MS - 10 * MINUTE_MS).await;
    assert!(market.sent().is_empty());

    market.site.skip(10 * MINUTE_MS).await;
    assert_eq!(market.sent(), [3_510]);
    let payout = market.payout("jar").await;
    assert!(payout["status"] == "paid" && payout["reserve"] == 390, "{payout}");
    let reserve = json!({"amount": 390, "wait": "reserve", "until_ms": payout["reserve_until_ms"]});
    assert_eq!(market.waiting("reserve").await, reserve);

    market.site.skip(3 * DAY_MS + 60 * MINUTE_MS).await;
    assert_eq!(market.sent(), [3_510, 390]);
    assert_eq!(market.payout("jar").await, json!({"status": "paid", "amount": 3_900}));
    market.expect_clean_books().await;
}

#[tokio::test]
async fn one_batch_pays_a_days_lots_and_the_list_has_pages() {
    let market = Market::between_batches().await;
    let site = &market.site;
    market.deliver("cup").await;
    let payout = market.payout("cup").await;
    assert_eq!(payout["status"], "scheduled");
    let next = json!({"amount": 7_800, "wait": "next_batch", "until_ms": payout["due_ms"]});
    assert_eq!(market.waiting("next_batch").await, next);
    site.skip(DAY_MS).await;
    assert_eq!(market.sent(), [3_900, 7_800]);
    assert_eq!(market.payout("vase").await["status"], "paid");
    assert_eq!(market.payout("cup").await["status"], "paid");
    let entries = site.stored("inbox_entry");
    assert_eq!(
        entries
            .iter()
            .filter(|entry| entry["activity"]["kind"] == "paid_out")
            .count(),
        2
    );

    let first = site.get("payouts?limit=1", &site.seller).await;
    assert!(
        first["items"][0]["amount"] == 7_800 && first["items"][0]["status"] == "paid",
        "{first}"
    );
    let path = format!("payouts?limit=1&cursor={}", first["next"].as_str().unwrap());
    let last = site.get(&path, &site.seller).await;
    assert!(last["items"][0]["amount"] == 3_900 && last["next"].is_null(), "{last}");
    let foreign = format!("payouts?seller={}", site.seller.id);
    for (path, status) in [("payouts?cursor=x", 400), (foreign.as_str(), 403)] {
        assert_eq!(site.send(Method::GET, path, &market.ann, json!({})).await.0, status);
    }
}

#[tokio::test]
async fn holds_bans_disputes_and_fraud_warnings_stop_credited_money() {
    for cause in ["hold", "ban", "dispute", "warning"] {
        let market = Market::between_batches().await;
        let site = &market.site;
        match cause {
            "hold" => site.decide("hold").await,
            "ban" => market.set_block("fraud").await,
            "dispute" => drop(site.act("vase", &market.ann, json!({"action": "open_dispute"})).await),
            _ => {
                let payment_intent = site.charges().pop().unwrap().payment_intent;
                site.stripe.perform(Action::FraudWarning { payment_intent }).unwrap();
                site.deliver_webhooks().await;
            }
        }
        site.skip(2 * DAY_MS).await;
        assert_eq!(market.sent(), [3_900], "{cause}");
        assert_eq!(
            site.get("orders/vase", &site.operator()).await["payout"]["status"],
            "held",
            "{cause}"
        );
        let resolve = json!({"action": "resolve_dispute", "refund": false});
        match cause {
            "hold" | "ban" => site.decide("release").await,
            _ => drop(site.act("vase", &site.operator(), resolve).await),
        }
        site.settle().await;
        assert_eq!(market.sent(), [3_900; 2], "{cause}");
    }
}

#[tokio::test]
async fn a_reversed_credit_is_cancelled_whichever_release_has_sent_it() {
    for is_from_old_release in [true, false] {
        let market = Market::on(unfunded_site_with(immediate_policy()).await).await;
        if is_from_old_release {
            market.credit_before_batches(900).await;
        } else {
            assert_eq!(market.change("adjust", 900).await, 200);
        }
        market.reverse_first(900).await;
        market.expect_clean_books().await;
        assert_eq!(market.change("adjust", 10).await, 200);
        assert_eq!(market.sent(), [900, 10]);
        assert_eq!(market.site.balance("owed").await, 0);
        market.expect_clean_books().await;
    }
}

#[tokio::test]
async fn a_sellers_export_has_their_batches_and_balances() {
    let dir = tempfile::tempdir().unwrap();
    let market = Market::on(site_with_archive(dir.path()).await).await;
    market.deliver("jar").await;
    let records = market.site.get("me/export", &market.site.seller).await["records"].take();
    assert_eq!(parse_exported(&records["payout_batch"][0])["amount"], 3_900);
    for kind in ["ledger_balance", "exposure_book"] {
        assert_eq!(records[kind].as_array().map(Vec::len), Some(1), "{kind}");
    }
    assert!(records.get("payout_batch_link").is_none());
}

/// Selects a time zone in which the month does not end during the test.
async fn current_statement_path(site: &CardSite) -> String {
    let end_ms = site.get("statement", &site.seller).await["period"]["to_ms"].as_u64();
    let ends_soon = end_ms.unwrap() < site.edge.fake.wall_ms() + 60 * MINUTE_MS;
    format!("statement?utc_offset_minutes={}", if ends_soon { -120 } else { 0 })
}

#[tokio::test]
async fn reversed_earnings_wait_until_staff_pay_or_release_them() {
    let market = Market::on(unfunded_site_with(immediate_policy()).await).await;
    let site = &market.site;
    let statement_path = current_statement_path(site).await;
    market.deliver("jar").await;
    market.reverse_first(3_900).await;
    market.deliver("vase").await;
    assert_eq!(market.sent(), [3_900]);
    assert_eq!(market.waiting("returned").await["amount"], 7_800);
    assert_eq!(market.change("paid_by_hand", 7_801).await, 422);
    assert_eq!(market.change("paid_by_hand", 800).await, 200);
    for lot in ["jar", "vase"] {
        assert_eq!(market.payout(lot).await["wait"], "returned", "{lot}");
    }
    site.decide("release").await;
    site.settle().await;
    assert_eq!(market.sent(), [3_900, 7_000]);
    assert_eq!(market.payout("jar").await["status"], "paid");
    assert_eq!(market.payout("vase").await["status"], "paid");
    let statement = site.get(&statement_path, &site.seller).await;
    assert_eq!(statement["summary"][0]["totals"]["payouts"], -7_800, "{statement}");
    assert_eq!(statement["summary"][0]["closing_balance"], 3_900);
    market.expect_clean_books().await;
}

#[tokio::test]
async fn neither_a_lost_response_nor_a_restore_sends_a_batch_twice() {
    let market = Market::between_batches().await;
    let site = &market.site;
    let backup = site.edge.fake.back_up();
    site.stripe.inject(Fault::LoseResponse, "/v1/transfers");
    site.skip(DAY_MS).await;
    assert_eq!(site.stripe.books().faults["lose_response"], 1);
    for is_restored in [false, true] {
        site.stripe.expire_keys();
        if is_restored {
            site.edge.fake.rewind(&backup);
        }
        site.settle().await;
        site.skip(DAY_MS).await;
        assert_eq!(market.sent(), [3_900; 2]);
        assert_eq!(market.payout("vase").await["status"], "paid");
        market.expect_clean_books().await;
    }
}

#[tokio::test]
async fn orders_from_before_the_upgrade_are_backfilled_and_keep_their_own_payouts() {
    let site = OldSite::new().await;
    let ann = site.buyer("ann", Card::Success).await;
    site.sell("spare", &ann).await;
    site.skip(MINUTE_MS).await;
    let before = site.balance("upcoming").await;
    let site = site.upgrade(immediate_policy()).await;
    assert!(site.stored("payout_outlook").is_empty());
    assert_eq!(site.balance("upcoming").await, before);
    assert_eq!(site.stored("outlook_backfill")[0]["is_complete"], true);
    assert_eq!(site.balance("upcoming").await, before);
    site.ship_and_confirm("spare", &ann).await;
    site.expect_settled([4_000, 0, 3_900]).await;
    assert_eq!(site.balance("upcoming").await, json!([]));
}

#[tokio::test]
async fn a_backfill_of_several_pages_counts_each_order_once() {
    let site = OldSite::new().await;
    let ann = site.buyer("ann", Card::Success).await;
    for number in 0..=20 {
        site.sell(&format!("lot{number}"), &ann).await;
    }
    let site = site.upgrade(immediate_policy()).await;
    site.balance("pending").await;
    site.act("lot20", &site.seller, json!({"action": "refund"})).await;
    site.settle().await;
    assert_eq!(site.stored("outlook_backfill")[0]["is_complete"], true);
    assert_eq!(site.balance("pending").await, 20 * 3_900);
}

#[tokio::test]
async fn a_dispute_or_a_warning_without_its_webhook_keeps_its_lot_out_of_the_batch() {
    for dispute in [
        Some(DisputeStatus::NeedsResponse),
        Some(DisputeStatus::WarningNeedsResponse),
        None,
    ] {
        let policy = BalancePolicy {
            batch_interval_ms: 20 * MINUTE_MS,
            ..immediate_policy()
        };
        let market = Market::on(site_with(policy).await).await;
        let site = &market.site;
        market.deliver("jar").await;
        market.deliver("vase").await;
        site.skip(MINUTE_MS).await;
        let payment_intent = site.charges().pop().unwrap().payment_intent;
        match dispute {
            Some(status) => site.stripe.set_dispute(&payment_intent, status).unwrap(),
            None => drop(site.stripe.perform(Action::FraudWarning { payment_intent }).unwrap()),
        }
        site.skip(20 * MINUTE_MS).await;
        assert_eq!(market.sent(), [3_900], "{dispute:?}");
        assert_eq!(market.payout("vase").await["wait"], "dispute");
    }
}

#[tokio::test]
async fn the_sweep_finds_a_reversed_batch_without_its_webhook() {
    let market = Market::on(unfunded_site_with(immediate_policy()).await).await;
    let site = &market.site;
    market.deliver("jar").await;
    let transfer = site.stripe.books().balance_transfers.remove(0).movement.id;
    site.stripe
        .perform(Action::DashboardReversal { transfer, amount: 900 })
        .unwrap();
    site.skip(61 * MINUTE_MS).await;
    assert_eq!(market.waiting("returned").await["amount"], 900);
}

/// The processor's fee exceeds the commission, and the operator has added no funds.
async fn short_of_funds() -> Market {
    let site = unfunded_site_with(immediate_policy()).await;
    let ann = site.buyer("ann", Card::Success).await;
    let market = Market { site, ann };
    market.deliver("jar").await;
    market
}

#[tokio::test]
async fn a_site_that_is_short_sends_what_it_has_and_the_rest_after_a_top_up() {
    let mut market = short_of_funds().await;
    let available = 4_000 - market.site.charges()[0].fee;
    assert_eq!(market.sent(), [available]);
    assert_eq!(market.waiting("refused").await["amount"], 3_900 - available);
    let report = market.site.reconcile(0).await;
    assert!(report["differences"].to_string().contains("add funds"), "{report}");

    market.site = market.site.funded();
    market.site.skip(10 * MINUTE_MS).await;
    assert_eq!(market.sent(), [available, 3_900 - available]);
    assert_eq!(market.payout("jar").await["status"], "paid");
    market.expect_clean_books().await;
}

#[tokio::test]
async fn a_refusal_is_not_reported_once_nothing_is_left_to_send() {
    let market = short_of_funds().await;
    let rest = market.waiting("refused").await["amount"].as_i64().unwrap();
    market.site.decide("hold").await;
    market.site.settle().await;
    assert_eq!(market.change("paid_by_hand", rest).await, 200);
    market.expect_clean_books().await;
}
