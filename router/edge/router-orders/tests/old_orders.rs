//! The sales that release 0.2.0 has left, as the API shows them after the migration.

use auction::{Action, Actor, Id, Rights};
use commerce::ids::ShowId;
use marketplace::order::{OrderAction, OrderCommand};
use placement::{NodeId, ShardId};
use reqwest::Method;
use router::{
    Options, WebhookConfig,
    ports::{Orders as _, Records as _},
};
use router_testkit::{
    fake::Fake,
    harness::{TestEdge, TestUser, options, wait_for_records},
    shop::{STREET, Shop, address},
};
use serde_json::{Value, json};

const DAY_MS: u64 = 86_400_000;

/// A shop that has sold these lots to Ann for 1,000 each, without an order record.
async fn old_shop(options: Options, lots: &[&str]) -> (Shop, TestUser) {
    let shop = Shop::over(Fake::without_outbox(), options, WebhookConfig::default()).await;
    let (fake, ann) = (&shop.edge.fake, shop.edge.member("ann"));
    for lot in lots {
        shop.edge.draft(&shop.seller, lot).await;
        fake.act(lot, &shop.seller.id, Action::Start { schedule_version: None });
        fake.act(lot, &ann.id, Action::Bid { amount: 1_000 });
    }
    fake.advance(60_000);
    (shop, ann)
}

/// Stores the show in which these lots were sold.
fn store_show(shop: &Shop, lots: &[&str]) {
    let show = ShowId::from_name("abcdefghjk").unwrap();
    let (fake, id) = (&shop.edge.fake, show.as_id().as_str());
    let summary = json!({"title": "A teapot", "currency": "KRW", "start_price": 1_000, "duration_ms": 60_000});
    let mut stored = Vec::new();
    for lot in lots {
        fake.put_record("lot_claim", lot, "show", &json!({"show": id, "nonce": 1}));
        stored.push(json!({"auction": lot, "status": "closed", "summary": summary}));
    }
    let show = json!({"id": id, "seller": shop.seller.id, "revision": 9, "created_at_ms": 1, "active_at_ms": 1,
        "is_announced": true, "details": {"title": "Pottery", "description": ""}, "lots": stored});
    fake.put_record("show", id, "show", &show);
}

/// Stores a checkout with the base fee. `fields` replace those of its fulfillment record.
fn store_checkout(shop: &Shop, lot: &str, buyer: &TestUser, fields: Value) {
    let fake = &shop.edge.fake;
    let mut record = json!({"checkout_ms": fake.wall_ms(), "address": address(), "combined": [lot],
        "shipping_fee": 3_000, "has_base_fee": true});
    for (name, value) in fields.as_object().unwrap() {
        record[name] = value.clone();
    }
    let pointer = json!({"seller": shop.seller.id, "checkout_ms": record["checkout_ms"]});
    fake.put_record("fulfillment", &shop.seller.id, &format!("{lot}.1"), &record);
    fake.put_record("address_pointer", &buyer.id, &format!("{lot}.1"), &pointer);
}

/// Marks a lot's order in its shard as paid directly.
async fn store_payment(shop: &Shop, lot: &str, buyer: &TestUser) {
    let auction = Id::parse(lot).unwrap();
    let command = OrderCommand {
        auction: auction.clone(),
        actor: Actor {
            id: Id::parse(&buyer.id).unwrap(),
            rights: Rights::BIDDER,
        },
        now_ms: 0,
        action: OrderAction::Pay {
            offer: 1,
            hold: String::new(),
        },
    };
    let applied = shop
        .edge
        .fake
        .order_command(NodeId(2), ShardId(1), &auction, Some(command));
    applied.await.unwrap().unwrap();
}

async fn migrate(shop: &Shop) {
    shop.edge.fake.start_outbox();
    shop.edge.migrate().await;
}

#[tokio::test]
async fn orders_keep_their_state_across_the_upgrade() {
    let (shop, ann) = &old_shop(options(), &["a", "b", "untouched"]).await;
    let seller = &shop.seller;
    store_show(shop, &["a", "b"]);
    let reported_ms = shop.edge.fake.wall_ms();
    store_checkout(
        shop,
        "a",
        ann,
        json!({"combined": ["a", "b"], "reported_ms": reported_ms}),
    );
    let second =
        json!({"combined": ["a", "b"], "reported_ms": reported_ms, "shipping_fee": 500, "has_base_fee": false});
    store_checkout(shop, "b", ann, second);

    migrate(shop).await;
    let order = shop.get("orders/b", seller).await;
    let expected = json!({"state": "payment_reported", "reported_ms": reported_ms, "address": address(),
        "combined": ["a", "b"], "shipping_fee": 500, "total": 1_500, "amount_due": 5_500, "lot_number": 2});
    for (field, value) in expected.as_object().unwrap() {
        assert_eq!(order[field], *value, "{field}");
    }
    assert_eq!(order["parcel"]["due"], 5_500);
    shop.act("b", seller, "confirm_payment", "paid").await;
    assert_eq!(shop.get("orders/a", ann).await["state"], "paid");

    // The sale that no request has named has no deadline.
    shop.skip(30 * DAY_MS).await;
    assert_eq!(
        shop.get("me/purchases", ann).await["items"].as_array().unwrap().len(),
        3
    );
    let expected = json!({"receivable": 1_000, "seller_cash": 5_500, "sales": -3_000, "shipping": -3_500});
    assert_eq!(shop.balances().await, expected);
    assert_eq!(
        shop.get("me/export", ann).await["checkouts"].as_array().unwrap().len(),
        2
    );

    shop.act("a", seller, "ship", "shipped").await;
    shop.ok(Method::DELETE, "me", ann, json!({})).await;
    shop.edge.fake.finish_jobs().await;
    assert!(!shop.stores(STREET));
}

#[tokio::test]
async fn the_sold_count_includes_migrated_lots_and_loses_refunded_ones() {
    let (shop, ann) = &old_shop(options(), &["old", "unpaid"]).await;
    // A new edge has nothing cached.
    let totals = async || {
        let edge = TestEdge::over(shop.edge.fake.clone(), options(), |ports| ports).await;
        edge.get(&format!("/api/v1/sellers/{}/reputation", shop.seller.id))
            .await
            .1
    };
    store_checkout(shop, "old", ann, json!({"paid_ms": shop.edge.fake.wall_ms()}));
    store_payment(shop, "old", ann).await;
    migrate(shop).await;
    assert_eq!(totals().await, json!({"sold_count": 1, "rating_count": 0}));
    shop.sell("new", ann).await;
    shop.pay("new", ann).await;
    shop.act("new", ann, "open_dispute", "disputed").await;
    assert_eq!(totals().await["sold_count"], 2);
    for _ in 0..2 {
        shop.act("old", &shop.seller, "cancel", "refund_due").await;
    }
    assert_eq!(totals().await["sold_count"], 1);
}

#[tokio::test]
async fn an_old_address_is_erased_after_the_retention_period() {
    let mut often = options();
    often.intervals.address_sweep_ms = 10;
    let (shop, ann) = &old_shop(often, &["new", "old"]).await;
    let then_ms = shop.edge.fake.wall_ms() - 181 * DAY_MS;
    let shipped = json!({"checkout_ms": then_ms, "paid_ms": then_ms, "shipped_ms": then_ms, "tracking_number": "6889"});
    store_checkout(shop, "new", ann, json!({}));
    store_checkout(shop, "old", ann, shipped);
    store_payment(shop, "old", ann).await;
    wait_for_records(&shop.edge, "address_pointer", 1).await;
    migrate(shop).await;
    let old = shop.get("orders/old", &shop.seller).await;
    let kept = json!([old["address"], old["tracking_number"], old["state"], old["total"]]);
    assert_eq!(kept, json!([null, null, "shipped", 4_000]));
    assert_eq!(shop.get("orders/new", &shop.seller).await["address"], address());
}
