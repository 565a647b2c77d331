//! Orders below cluster version 6, with failing or slow providers: no payment, payout or sale happens twice.

use parking_lot::Mutex;
use reqwest::Method;
use router::{
    Options, Ports,
    payments::{AuthorizeRequest, PaymentError, Payments, TransferRequest},
    ports::Orders as _,
};
use router_testkit::{
    fake::Fake,
    harness::{TestEdge, TestUser, options},
};
use serde_json::{Value, json};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::{Duration, Instant},
};
use testkit::timing;
use tokio::sync::Notify;

/// The state of a buyer's payment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Money {
    Held,
    PaidOut,
    Refunded,
}

/// A provider that fails the first attempt of each operation.
#[derive(Default)]
struct FlakyProvider {
    /// Whether the failed attempt still takes effect.
    takes_effect: bool,
    /// While set, every call fails without effect.
    is_down: AtomicBool,
    asked: Mutex<BTreeSet<String>>,
    holds: Mutex<BTreeMap<String, Money>>,
}

impl FlakyProvider {
    fn take(&self, hold: &str, from: Option<Money>, to: Money) -> Result<(), PaymentError> {
        if self.is_down.load(Relaxed) {
            return Err(PaymentError::Unavailable);
        }
        let first = self.asked.lock().insert(format!("{hold} {to:?}"));
        if self.takes_effect || !first {
            let before = self.holds.lock().insert(hold.into(), to);
            assert!(before == from || before == Some(to), "{hold}: {before:?}, then {to:?}");
        }
        if first { Err(PaymentError::Unavailable) } else { Ok(()) }
    }
}

#[erased::boxed]
impl Payments for FlakyProvider {
    fn name(&self) -> &'static str {
        "fake"
    }
    async fn authorize(&self, owed: &AuthorizeRequest<'_>) -> Result<String, PaymentError> {
        let hold = format!("{} {} {}", owed.key, owed.buyer, owed.amount);
        self.take(&hold, None, Money::Held).map(|()| hold)
    }
    async fn pay_out(&self, _: &TransferRequest<'_>) -> Result<String, PaymentError> {
        panic!("a partial transfer needs cluster version 6")
    }
    async fn refund(&self, _: &TransferRequest<'_>) -> Result<String, PaymentError> {
        panic!("a partial transfer needs cluster version 6")
    }
    async fn capture(&self, hold: &str) -> Result<(), PaymentError> {
        self.take(hold, Some(Money::Held), Money::PaidOut)
    }
    async fn release(&self, hold: &str) -> Result<(), PaymentError> {
        self.take(hold, Some(Money::Held), Money::Refunded)
    }
    async fn void(&self, key: &str) -> Result<(), PaymentError> {
        let prefix = format!("{key} ");
        let held = self.holds.lock().keys().find(|hold| hold.starts_with(&prefix)).cloned();
        match held {
            Some(hold) => self.release(&hold).await,
            None => Ok(()),
        }
    }
}

async fn legacy_edge(options: Options, payments: Arc<dyn Payments>) -> TestEdge {
    TestEdge::over(Fake::at_version_5(), options, |ports| Ports { payments, ..ports }).await
}

/// Advances the order of `lot`. Returns the status, and the stage or error code.
async fn step(kit: &TestEdge, who: &TestUser, wanted: Value) -> (u16, Value) {
    let path = "/api/v1/auctions/lot/order";
    let (status, order) = kit.call(Method::POST, path, Some(who), wanted).await;
    let response = order.get("stage").or(order.get("code")).cloned();
    (status.as_u16(), response.unwrap())
}

/// A sold auction with its seller, the runner-up and the winner.
async fn sold(takes_effect: bool, options: Options) -> (Arc<FlakyProvider>, TestEdge, [TestUser; 3]) {
    let provider = Arc::new(FlakyProvider {
        takes_effect,
        ..FlakyProvider::default()
    });
    let kit = legacy_edge(options, provider.clone()).await;
    let (seller, ann, bob) = (
        kit.guest("seller").await,
        kit.guest("bidder").await,
        kit.guest("bidder").await,
    );
    kit.live(&seller, "lot").await;
    for (who, amount) in [(&ann, 1_000), (&bob, 1_100)] {
        assert_eq!(kit.bid("lot", who, "k", amount).await.0, 200);
    }
    kit.fake.advance(60_000);
    (provider, kit, [seller, ann, bob])
}

async fn check(takes_effect: bool) {
    let (provider, kit, [seller, ann, bob]) = sold(takes_effect, options()).await;
    for (who, asked, status, response) in [
        (&bob, "pay", 503, "unavailable"),
        (&bob, "pay", 200, "held"),
        // The refund is still pending at the next offer, which completes it first.
        (&seller, "release", 503, "unavailable"),
        (&seller, "offer", 200, "open"),
        (&ann, "pay", 503, "unavailable"),
        (&ann, "pay", 200, "held"),
        (&seller, "settle", 503, "unavailable"),
        (&seller, "settle", 200, "settled"),
        (&seller, "settle", 200, "settled"),
    ] {
        let answer = step(&kit, who, json!({ "step": asked })).await;
        assert_eq!(answer, (status, json!(response)), "{asked}, does: {takes_effect}");
    }
    let holds = provider.holds.lock().clone();
    let expect = [
        (format!("lot.1 {} 1100", bob.id), Money::Refunded),
        (format!("lot.2 {} 1000", ann.id), Money::PaidOut),
    ];
    assert_eq!(holds, expect.into(), "does: {takes_effect}");
}

#[tokio::test]
async fn a_lost_provider_response_causes_no_double_payment() {
    check(true).await;
}

#[tokio::test]
async fn a_failed_provider_call_succeeds_on_retry() {
    check(false).await;
}

#[tokio::test]
async fn an_unrecorded_hold_is_released() {
    let (provider, kit, [seller, ann, bob]) = sold(true, options()).await;
    for (who, asked, status, response) in [
        // The hold exists, but the edge never learns of it.
        (&bob, "pay", 503, "unavailable"),
        (&bob, "decline", 503, "unavailable"),
        (&bob, "decline", 200, "free"),
        (&seller, "offer", 200, "open"),
        (&ann, "decline", 200, "free"),
        (&seller, "offer", 409, "wrong_phase"),
    ] {
        let answer = step(&kit, who, json!({ "step": asked })).await;
        assert_eq!(answer, (status, json!(response)), "{asked}");
    }
    let expect = [(format!("lot.1 {} 1100", bob.id), Money::Refunded)];
    assert_eq!(*provider.holds.lock(), expect.into());
}

async fn until(what: &str, is: impl Fn() -> bool) {
    let began = Instant::now();
    while !is() {
        assert!(
            began.elapsed() < timing::limit(Duration::from_secs(20)),
            "never: {what}"
        );
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

#[tokio::test]
async fn settlement_retries_in_the_background() {
    for (asked, money) in [("settle", Money::PaidOut), ("release", Money::Refunded)] {
        let often = Options {
            intervals: router::TaskIntervals {
                settlement_retry_ms: 10,
                ..Default::default()
            },
            ..options()
        };
        let (provider, kit, [seller, _, bob]) = sold(false, often).await;
        for status in [503, 200] {
            assert_eq!(step(&kit, &bob, json!({"step": "pay"})).await.0, status);
        }
        provider.is_down.store(true, Relaxed);
        assert_eq!(step(&kit, &seller, json!({ "step": asked })).await.0, 503);
        let is_warned = || kit.edge.warnings().concat().contains("payment provider: 1");
        until("the edge reports a warning", is_warned).await;
        provider.is_down.store(false, Relaxed);
        until("it is cleared", || {
            kit.fake.uncleared_orders().is_empty() && !is_warned()
        })
        .await;
        let expect = [(format!("lot.1 {} 1100", bob.id), money)];
        assert_eq!(*provider.holds.lock(), expect.into());
    }
}

/// A provider that authorizes when the test allows it, and records releases.
#[derive(Default)]
struct GatedProvider {
    asked: Notify,
    go: Notify,
    released: Mutex<Vec<String>>,
}

#[erased::boxed]
impl Payments for GatedProvider {
    fn name(&self) -> &'static str {
        "fake"
    }
    async fn authorize(&self, owed: &AuthorizeRequest<'_>) -> Result<String, PaymentError> {
        self.asked.notify_one();
        self.go.notified().await;
        Ok(owed.key.into())
    }
    async fn pay_out(&self, _: &TransferRequest<'_>) -> Result<String, PaymentError> {
        panic!("a partial transfer needs cluster version 6")
    }
    async fn refund(&self, _: &TransferRequest<'_>) -> Result<String, PaymentError> {
        panic!("a partial transfer needs cluster version 6")
    }
    async fn capture(&self, _hold: &str) -> Result<(), PaymentError> {
        Ok(())
    }
    async fn release(&self, hold: &str) -> Result<(), PaymentError> {
        self.released.lock().push(hold.into());
        Ok(())
    }
    async fn void(&self, _key: &str) -> Result<(), PaymentError> {
        Ok(())
    }
}

/// The only bidder pays after the deadline, racing with the seller's `end`.
async fn late(ends_first: bool) {
    let provider = Arc::new(GatedProvider::default());
    let kit = legacy_edge(options(), provider.clone()).await;
    let (seller, ann) = (kit.guest("seller").await, kit.guest("bidder").await);
    kit.live(&seller, "lot").await;
    assert_eq!(kit.bid("lot", &ann, "k", 1_000).await.0, 200);
    kit.fake.advance(60_000);
    let end = || step(&kit, &seller, json!({"step": "end"}));
    let refused = (409, json!("wrong_phase"));
    assert_eq!(end().await, refused, "no deadline is set");
    let due = json!({"step": "due", "hours": 1});
    assert_eq!(step(&kit, &seller, due).await, (200, json!("open")));
    assert_eq!(end().await, refused, "there is time");
    kit.fake.advance(3_600_000);
    let pays = step(&kit, &ann, json!({"step": "pay"}));
    if ends_first {
        let ends = async {
            provider.asked.notified().await;
            let ended = end().await;
            provider.go.notify_one();
            ended
        };
        assert_eq!(tokio::join!(pays, ends), (refused, (200, json!("free"))));
        assert_eq!(end().await, (200, json!("free")), "the response may have been lost");
        assert_eq!(*provider.released.lock(), ["lot.1"]);
    } else {
        provider.go.notify_one();
        assert_eq!(pays.await, (200, json!("held")));
        assert_eq!(end().await, refused, "it is paid");
        assert!(provider.released.lock().is_empty());
    }
}

#[tokio::test]
async fn a_late_payment_is_accepted_or_released() {
    late(true).await;
    late(false).await;
}

/// Sets the seller's shipping fee, and checks `lot` out.
async fn check_out(kit: &TestEdge, seller: &TestUser, buyer: &TestUser, fee: u64) {
    let rate = json!({"currency": "KRW", "fee": fee, "additional_fee": 0});
    let settings = json!({"shipping": [rate], "payment_instructions": ""});
    let checkout = json!({"address": router_testkit::shop::address()});
    for (who, path, body) in [
        (seller, "me/seller-settings", settings),
        (buyer, "orders/lot/checkout", checkout),
    ] {
        let (status, body) = kit.call(Method::PUT, &format!("/api/v1/{path}"), Some(who), body).await;
        assert_eq!(status, 200, "{body}");
    }
}

#[tokio::test]
async fn the_total_does_not_change_between_payment_attempts() {
    // the fees of the checkouts before the first attempt | total
    for (fees, total) in [(vec![2_000, 3_000], 4_100), (vec![], 1_100)] {
        let (provider, kit, [seller, _, bob]) = sold(true, options()).await;
        for fee in fees {
            check_out(&kit, &seller, &bob, fee).await;
        }
        assert_eq!(step(&kit, &bob, json!({"step": "pay"})).await.0, 503);
        check_out(&kit, &seller, &bob, 5_000).await;
        let (path, pay) = ("/api/v1/orders/lot/actions", json!({"action": "pay"}));
        let (_, order) = kit.call(Method::POST, path, Some(&bob), pay).await;
        assert_eq!(
            (&order["status"], &order["total"]),
            (&json!("paid"), &json!(total)),
            "{order}"
        );
        let expected = [(format!("lot.1 {} {total}", bob.id), Money::Held)];
        assert_eq!(*provider.holds.lock(), expected.into());
    }
}

#[tokio::test]
async fn the_provider_holds_the_shipping_fee_too_and_refunds_it() {
    let (provider, kit, [seller, _, bob]) = sold(true, options()).await;
    check_out(&kit, &seller, &bob, 3_000).await;
    for (who, action, status) in [
        (&bob, "report_payment", 409),
        (&seller, "confirm_payment", 409),
        (&bob, "pay", 503),
        (&bob, "pay", 200),
        (&seller, "cancel", 503),
    ] {
        let request = json!({"action": action});
        let (got, body) = kit
            .call(Method::POST, "/api/v1/orders/lot/actions", Some(who), request)
            .await;
        assert_eq!(got, status, "{action}: {body}");
    }
    let expected = [(format!("lot.1 {} 4100", bob.id), Money::Refunded)];
    assert_eq!(*provider.holds.lock(), expected.into());
}

#[tokio::test]
async fn a_payout_that_is_pending_at_the_upgrade_is_made_once() {
    let often = Options {
        intervals: router::TaskIntervals {
            settlement_retry_ms: 10,
            ..Default::default()
        },
        ..options()
    };
    let (provider, kit, [seller, _, bob]) = sold(false, often).await;
    for status in [503, 200] {
        assert_eq!(step(&kit, &bob, json!({"step": "pay"})).await.0, status);
    }
    provider.is_down.store(true, Relaxed);
    assert_eq!(step(&kit, &seller, json!({"step": "settle"})).await.0, 503);
    kit.fake.upgrade();
    assert_eq!(
        step(&kit, &seller, json!({"step": "settle"})).await,
        (200, json!("settled"))
    );
    provider.is_down.store(false, Relaxed);
    until("it is cleared", || kit.fake.uncleared_orders().is_empty()).await;
    let expected = [(format!("lot.1 {} 1100", bob.id), Money::PaidOut)];
    assert_eq!(*provider.holds.lock(), expected.into());
}
