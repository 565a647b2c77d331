//! The migration of release 0.2.0's data: when it is complete, and that it loses nothing that was pending.

use crate::webhooks::{KEY, start_receiver};
use auction::{Action, Actor, Currency, Definition, Id, Rights, Terms};
use base64::{Engine, engine::general_purpose::STANDARD as BASE64};
use commerce::ids::short_hash;
use marketplace::order::{OrderAction, OrderCommand};
use parking_lot::Mutex;
use placement::{NodeId, ShardId};
use reqwest::Method;
use router::{
    MigrationProgress, Options, Ports, WebhookConfig, WebhookEndpoint,
    payments::{PaymentError, Payments, TransferRequest},
    ports::Orders as _,
};
use router_testkit::{
    fake::Fake,
    harness::{TestEdge, TestUser, options},
    wait::wait_until,
};
use serde_json::{Value, json};
use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

const SELLER: &str = "m-sue";
const BUYER: &str = "m-ann";
/// Longer than any backoff of a job.
const BACKOFF_MS: u64 = 40_000;

/// Shards without an outbox, in which each of these lots has sold for 1,000.
fn old_sales(lots: &[&str]) -> Fake {
    let fake = Fake::without_outbox();
    for lot in lots {
        let definition = Definition {
            seller: Id::parse(SELLER).unwrap(),
            title: "A teapot".into(),
            description: String::new(),
            relist_of: None,
            terms: Terms::new(Currency(*b"KRW"), 1_000, 60_000),
        };
        fake.act(lot, SELLER, Action::Create(Box::new(definition)));
        fake.act(lot, SELLER, Action::Start { schedule_version: None });
        fake.act(lot, BUYER, Action::Bid { amount: 1_000 });
    }
    fake.advance(60_000);
    fake
}

async fn store_step(fake: &Fake, lot: &str, who: &str, action: OrderAction) {
    let auction = Id::parse(lot).unwrap();
    let command = OrderCommand {
        auction: auction.clone(),
        actor: Actor {
            id: Id::parse(who).unwrap(),
            rights: Rights::BIDDER.and(Rights::SELLER),
        },
        now_ms: 0,
        action,
    };
    let applied = fake.order_command(NodeId(2), ShardId(1), &auction, Some(command));
    applied.await.unwrap().unwrap();
}

async fn store_payment(fake: &Fake, lot: &str) {
    let hold = format!("hold-{lot}");
    store_step(fake, lot, BUYER, OrderAction::Pay { offer: 1, hold }).await;
}

async fn start(fake: Fake, options: Options, wire: impl FnOnce(Ports) -> Ports) -> TestEdge {
    fake.start_outbox();
    fake.run_jobs();
    TestEdge::over(fake, options, wire).await
}

/// The fake cluster responds at once, so only a call that a test blocks can time out.
fn impatient() -> Options {
    Options {
        deadline_ms: 50,
        node_timeout_ms: 50,
        ..options()
    }
}

/// Runs the due jobs for a few rounds. The clock does not move, so a delay would leave the migration incomplete.
async fn advance(edge: &TestEdge) -> MigrationProgress {
    for _ in 0..2 {
        edge.edge.advance_migration().await.unwrap();
        edge.fake.finish_jobs().await;
    }
    edge.edge.advance_migration().await.unwrap()
}

async fn order_of(edge: &TestEdge, lot: &str, who: &TestUser) -> (u16, Value) {
    edge.send(Method::GET, &format!("orders/{lot}"), who, json!({})).await
}

#[tokio::test]
async fn it_is_complete_only_when_every_sale_is_an_indexed_order() {
    // More than one page of the scan in each shard.
    let lots: Vec<String> = (0..250).map(|n| format!("lot-{n}")).collect();
    let fake = old_sales(&Vec::from_iter(lots.iter().map(String::as_str)));
    let edge = start(fake, options(), |ports| ports).await;
    let mut steps = Vec::new();
    loop {
        let progress = edge.edge.advance_migration().await.unwrap();
        steps.push(progress.step);
        if progress.is_complete() {
            break;
        }
        tokio::task::yield_now().await;
    }
    for kind in ["order", "purchase", "order_key"] {
        assert_eq!(edge.fake.stored(kind).len(), lots.len(), "{kind}");
    }
    assert_eq!(
        edge.fake.stored("order_key_backfill"),
        vec![json!({"is_done": true}); 2]
    );
    assert!(steps.contains(&"importing orders"), "{steps:?}");
    assert_eq!(edge.fake.command_count(), 0);
}

#[tokio::test]
async fn a_node_without_a_map_reports_no_completion() {
    let edge = start(old_sales(&[]), options(), |ports| ports).await;
    assert!(advance(&edge).await.is_complete());
    edge.fake.mapless(true);
    assert!(!edge.edge.advance_migration().await.unwrap().is_complete());
}

#[tokio::test]
async fn a_sale_that_keeps_failing_stops_counting_and_is_still_retried() {
    let fake = old_sales(&["broken", "whole"]);
    fake.make_unreadable(Some("broken"));
    let edge = start(fake, impatient(), |ports| ports).await;
    assert_eq!(advance(&edge).await.step, "importing orders");
    for _ in 0..8 {
        edge.skip(BACKOFF_MS).await;
    }
    assert!(advance(&edge).await.is_complete());
    assert_eq!(edge.fake.stored("order").len(), 1);
    edge.fake.make_unreadable(None);
    edge.skip(BACKOFF_MS).await;
    assert_eq!(edge.fake.stored("order").len(), 2);
}

#[tokio::test]
async fn a_job_that_has_waited_for_a_shard_still_counts() {
    let fake = old_sales(&["jar"]);
    fake.block_partition(Some("_shard-2"));
    let edge = start(fake, impatient(), |ports| ports).await;
    for _ in 0..10 {
        edge.skip(BACKOFF_MS).await;
    }
    let error = edge.edge.advance_migration().await.unwrap_err();
    assert!(error.to_string().contains("shard 2"), "{error}");
    edge.fake.lead_records(false);
    edge.fake.block_partition(None);
    let progress = edge.edge.advance_migration().await.unwrap();
    assert_eq!((progress.migrated_shards, progress.step), (0, "preparing the shards"));
    edge.fake.lead_records(true);
    edge.skip(BACKOFF_MS).await;
    assert!(advance(&edge).await.is_complete());
}

#[tokio::test]
async fn a_read_waits_for_its_import_however_busy_the_seller_is() {
    let fake = old_sales(&["jar", "pot"]);
    fake.start_outbox();
    let edge = TestEdge::over(fake, options(), |ports| ports).await;
    let ann = edge.member("ann");
    // The first import reads these settings in its turn, and holds it for longer than a client's write may wait.
    edge.fake.block_partition(Some("site-settings"));
    let release = async {
        tokio::time::sleep(Duration::from_millis(1_500)).await;
        edge.fake.block_partition(None);
    };
    let (jar, pot, ()) = tokio::join!(order_of(&edge, "jar", &ann), order_of(&edge, "pot", &ann), release);
    assert_eq!((jar.0, pot.0), (200, 200), "{jar:?} {pot:?}");
}

#[tokio::test]
async fn an_old_paid_sale_gets_no_deadline_that_would_refund_it() {
    let fake = old_sales(&["jar"]);
    store_payment(&fake, "jar").await;
    let edge = start(fake, options(), |ports| ports).await;
    assert!(advance(&edge).await.is_complete());
    edge.skip(100 * 86_400_000).await;
    assert_eq!(order_of(&edge, "jar", &edge.member("ann")).await.1["state"], "paid");
}

/// Logs the calls that it accepts.
#[derive(Default)]
struct Provider {
    is_up: AtomicBool,
    calls: Mutex<Vec<String>>,
}

impl Provider {
    fn call(&self, name: &str, argument: &str) -> Result<(), PaymentError> {
        if !self.is_up.load(Relaxed) {
            return Err(PaymentError::Unavailable);
        }
        self.calls.lock().push(format!("{name} {argument}"));
        Ok(())
    }
}

#[erased::boxed]
impl Payments for Provider {
    fn name(&self) -> &'static str {
        "test"
    }

    async fn pay_out(&self, request: &TransferRequest<'_>) -> Result<String, PaymentError> {
        self.call("pay_out", request.hold).map(|()| String::new())
    }

    async fn refund(&self, request: &TransferRequest<'_>) -> Result<String, PaymentError> {
        self.call("refund", request.hold).map(|()| String::new())
    }

    async fn capture(&self, hold: &str) -> Result<(), PaymentError> {
        self.call("capture", hold)
    }

    async fn release(&self, hold: &str) -> Result<(), PaymentError> {
        self.call("release", hold)
    }

    async fn void(&self, key: &str) -> Result<(), PaymentError> {
        self.call("void", key)
    }
}

#[tokio::test]
async fn pending_payouts_and_refunds_are_made_once_and_delay_nothing() {
    let fake = old_sales(&["declined", "delivered", "refunded"]);
    store_step(&fake, "declined", BUYER, OrderAction::Decline).await;
    for (lot, action) in [("delivered", OrderAction::Settle), ("refunded", OrderAction::Refund)] {
        store_payment(&fake, lot).await;
        store_step(&fake, lot, SELLER, action).await;
    }
    let provider = Arc::new(Provider::default());
    let payments = provider.clone();
    let mut often = options();
    often.intervals.settlement_retry_ms = 10;
    let edge = start(fake, often, |ports| Ports { payments, ..ports }).await;
    assert!(advance(&edge).await.is_complete());
    let is_warned = || edge.edge.warnings().concat().contains("payment provider: 3");
    wait_until("the edge warns", async || is_warned()).await;

    provider.is_up.store(true, Relaxed);
    wait_until("all are cleared", async || {
        edge.fake.uncleared_orders().is_empty() && !is_warned()
    })
    .await;
    edge.skip(100 * 86_400_000).await;
    let expected = ["void declined.1", "capture hold-delivered", "release hold-refunded"];
    assert_eq!(*provider.calls.lock(), expected);
}

fn event_id(occurrence: &str) -> String {
    format!("msg_{}", short_hash(occurrence, 16))
}

#[tokio::test]
async fn pending_and_implied_webhooks_arrive_under_their_old_ids() {
    let (url, mut requests) = start_receiver().await;
    let webhooks = WebhookConfig {
        endpoints: WebhookEndpoint::parse_list(&format!("{url} whsec_{}", BASE64.encode(KEY))).unwrap(),
        poll_ms: 10,
        retry_ms: 10,
    };
    let pending = |id: &str| {
        let delivery = json!({"endpoint": short_hash(&url, 8), "failures": 0, "due_ms": 3});
        json!([{"id": id, "body": r#"{"type":"stored"}"#, "deliveries": [delivery]}])
    };
    let fake = old_sales(&["jar", "unwatched"]);
    store_payment(&fake, "jar").await;
    fake.put_record(
        "fulfillment",
        SELLER,
        "jar.1",
        &json!({"checkout_ms": 7, "shipping_fee": 300}),
    );
    let seen = ["auction.started jar", "auction.closed jar"].map(event_id);
    let outbox = json!({"watch_until_ms": 1, "seen": seen, "pending": pending(&seen[1])});
    fake.put_record("webhook_outbox", "jar", "outbox", &outbox);
    let edge = start(fake, options(), |ports| Ports { webhooks, ..ports }).await;
    assert!(advance(&edge).await.is_complete());
    assert!(edge.fake.stored("webhook_outbox").is_empty());
    // As in a cluster that an earlier release has upgraded.
    let outbox = json!({"watch_until_ms": null, "seen": [], "pending": pending("left")});
    edge.fake.put_record("webhook_outbox", "unwatched", "outbox", &outbox);

    // The receiver accepts each event's second attempt.
    let mut bodies = BTreeMap::new();
    for _ in 0..10 {
        wait_until("a webhook arrives", async || !requests.is_empty()).await;
        let (_, headers, body) = requests.recv().await.unwrap();
        let id = headers["webhook-id"].to_str().unwrap().to_owned();
        bodies.insert(id, serde_json::from_str::<Value>(&body).unwrap());
    }
    let types = BTreeMap::from_iter(bodies.iter().map(|(id, body)| (id.clone(), body["type"].clone())));
    let expected = [
        (seen[1].clone(), "stored"),
        ("left".into(), "stored"),
        (event_id("order.created jar.1 0"), "order.created"),
        (event_id("order.checked_out jar.1 7"), "order.checked_out"),
        (event_id("order.paid jar.1 0"), "order.paid"),
    ];
    assert_eq!(types, expected.map(|(id, kind)| (id, json!(kind))).into());
    let data = json!({"auction": "jar", "number": commerce::orders::order_number(&Id::parse("jar").unwrap(), 1),
        "offer": 1, "state": "paid", "seller": SELLER, "buyer": BUYER, "currency": "KRW", "amount": 1_000,
        "shipping_fee": 300, "total": 1_300, "combined": []});
    assert_eq!(bodies[&event_id("order.paid jar.1 0")]["data"], data);
}
