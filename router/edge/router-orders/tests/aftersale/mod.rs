//! What follows a sale, with dishonest parties and repeated requests: messages, disputes, ratings, and their erasure.

mod consistency;
mod disputes;
mod external_refunds;
mod messages;
mod parcels;
mod photos;
mod privacy;
mod ratings;
mod returns;
mod settlement;

use reqwest::Method;
use router::ports::Records as _;
use router_testkit::{
    harness::{TestUser, send_json},
    shop::Shop,
};
use serde_json::{Value, json};

/// One field of each item of a page.
fn column(page: &Value, field: &str) -> Value {
    let items = page["items"].as_array().unwrap().iter();
    items.map(|item| item[field].clone()).collect()
}

async fn post_with_key(shop: &Shop, path: &str, who: &TestUser, key: &str, body: Value) -> Value {
    let request = shop.edge.http.post(shop.edge.url(&format!("/api/v1/{path}")));
    let request = request.bearer_auth(&who.token).header("idempotency-key", key);
    send_json(request.json(&body)).await.1
}

async fn write(shop: &Shop, lot: &str, who: &TestUser, text: &str) -> Value {
    let path = format!("orders/{lot}/messages");
    shop.ok(Method::POST, &path, who, json!({"text": text})).await
}

/// Sells a lot, and takes it to `delivered`.
async fn deliver(shop: &Shop, lot: &str, buyer: &TestUser) {
    shop.sell(lot, buyer).await;
    shop.pay(lot, buyer).await;
    shop.act(lot, &shop.seller, "ship", "shipped").await;
    shop.act(lot, buyer, "confirm_delivery", "delivered").await;
}

async fn resolve(shop: &Shop, lot: &str, who: &TestUser, refund: bool) {
    let request = json!({"action": "resolve_dispute", "refund": refund});
    shop.ok(Method::POST, &format!("orders/{lot}/actions"), who, request)
        .await;
}

fn record_count(shop: &Shop, kind: &str) -> usize {
    shop.edge.fake.led_records(kind).len()
}
