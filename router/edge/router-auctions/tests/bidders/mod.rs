//! Who may bid: levels, the limit for new bidders, strikes, guests, and pre-bids.

mod claimed_lead;
mod destinations;
mod erasure;
mod guests;
mod levels;
mod open_bids;
mod pre_bids;
mod removal;
mod strikes;
mod total_limit;

use auction::{Currency, Id};
use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use commerce_core::jobs::stored_failures;
use reqwest::Method;
use router::{BidderPolicy, Options, ports::Records as _};
use router_testkit::{
    harness::{TestEdge, TestUser, item, options, send_json},
    shop::Shop,
    wait::wait_up_to,
};
use serde_json::{Value, json};
use std::time::Duration;

const LIMIT: u64 = 50_000;

/// One paid order lifts the limit, and two strikes suspend.
fn strict_options() -> Options {
    Options {
        bidders: BidderPolicy {
            new_bidder_limits: vec![(Currency(*b"KRW"), LIMIT)],
            paid_orders: 1,
            suspension_strikes: 2,
            ..BidderPolicy::default()
        },
        ..options()
    }
}

async fn shop() -> Shop {
    Shop::with(strict_options()).await
}

/// A user with an account, whose tokens come from the refresh endpoint.
struct Member {
    user: TestUser,
    refresh_token: String,
}

impl Member {
    async fn sign_in(edge: &TestEdge, name: &str) -> Member {
        let user = edge.member(name);
        let (account, session) = (Id::parse(&user.id).unwrap(), Id::parse("s").unwrap());
        let refresh_token = edge.edge.first_refresh_token(account, session);
        let mut member = Member { user, refresh_token };
        member.refresh(edge).await;
        member
    }

    /// Returns the new token's `bidding` claim.
    async fn refresh(&mut self, edge: &TestEdge) -> Value {
        let request = json!({"refresh_token": self.refresh_token});
        let (status, body) = edge.call(Method::POST, "/api/v1/auth/refresh", None, request).await;
        assert_eq!(status, 200, "{body}");
        self.user.token = body["token"].as_str().unwrap().into();
        self.refresh_token = body["refresh_token"].as_str().unwrap().into();
        let claims = URL_SAFE_NO_PAD.decode(self.user.token.split('.').nth(1).unwrap());
        serde_json::from_slice::<Value>(&claims.unwrap()).unwrap()["bidding"].take()
    }
}

/// The body of a create request, with a level in place of `guests`.
fn lot(id: &str, level: &str) -> Value {
    let mut lot = item(id);
    lot.as_object_mut().unwrap().remove("guests");
    lot["bidder_level"] = json!(level);
    lot
}

async fn start(shop: &Shop, lot: Value) -> Value {
    let path = format!("auctions/{}/start", lot["id"].as_str().unwrap());
    shop.ok(Method::POST, "auctions", &shop.seller, lot).await;
    shop.ok(Method::POST, &path, &shop.seller, json!({})).await
}

/// Bids under a new key, and returns `ok` or the problem's code.
async fn bid(edge: &TestEdge, lot: &str, who: &TestUser, body: Value) -> String {
    let request = edge.http.post(edge.url(&format!("/api/v1/auctions/{lot}/bids")));
    let key = format!("k{}", rand::random::<u64>());
    let request = request.bearer_auth(&who.token).header("idempotency-key", key);
    let (_, body) = send_json(request.json(&body)).await;
    body["code"].as_str().unwrap_or("ok").into()
}

/// Checks that a plain and a maximum bid are refused with `code`, over HTTP and over a WebSocket.
async fn assert_refused(edge: &TestEdge, lot: &str, who: &TestUser, amount: u64, code: &str) {
    let mut socket = edge.authed_socket(who).await;
    for max in [false, true] {
        assert_eq!(bid(edge, lot, who, json!({"amount": amount, "max": max})).await, code);
        let id = format!("k{}", rand::random::<u64>());
        socket
            .send(json!({"t": "bid", "a": lot, "id": id, "amount": amount, "max": max}))
            .await;
        let frame = socket.until(&["verdict"]).await;
        assert_eq!(frame["verdict"]["code"], code, "{frame}");
    }
}

#[tokio::test]
async fn a_restored_lead_must_fit_its_bidders_limit() {
    let shop = shop().await;
    let [ann, bob, eve] = ["ann", "bob", "eve"].map(|name| shop.edge.member(name));
    for id in ["jar", "cup"] {
        start(&shop, lot(id, "account")).await;
    }
    for (id, who, amount) in [
        ("jar", &bob, 20_000),
        ("jar", &ann, 30_000),
        ("jar", &eve, 40_000),
        ("cup", &ann, 45_000),
    ] {
        assert_eq!(bid(&shop.edge, id, who, json!({"amount": amount})).await, "ok");
    }
    let path = format!("auctions/jar/bidders/{}", eve.id);
    shop.ok(Method::PUT, &path, &shop.seller, json!({"status": "barred"}))
        .await;
    let jar = shop
        .ok(Method::DELETE, &format!("{path}/bids"), &shop.seller, json!({}))
        .await;
    assert_eq!(jar["price"], 20_000, "{jar}");
}

/// Erases the leader of the paused lot `jar`. The runner-up, who is returned, has used up her limit on another lot.
async fn erase_the_leader() -> (Shop, TestUser) {
    let shop = shop().await;
    let [ann, bob, eve] = ["ann", "bob", "eve"].map(|name| shop.edge.member(name));
    for id in ["jar", "cup"] {
        start(&shop, lot(id, "account")).await;
    }
    for (id, who, amount) in [
        ("jar", &bob, 20_000),
        ("jar", &ann, 30_000),
        ("jar", &eve, 40_000),
        ("cup", &ann, 45_000),
    ] {
        assert_eq!(bid(&shop.edge, id, who, json!({"amount": amount})).await, "ok");
    }
    for id in ["jar", "cup"] {
        shop.post(&format!("auctions/{id}/pause"), &shop.seller, json!({}))
            .await;
    }
    shop.erase(&eve).await;
    (shop, ann)
}

#[tokio::test]
async fn a_lead_that_an_erasure_restores_must_fit_its_bidders_limit() {
    let (shop, _) = erase_the_leader().await;
    shop.skip(60_000).await;
    assert_eq!(shop.edge.fake.view("jar").unwrap().price, 20_000);
}

#[tokio::test]
async fn a_restored_lead_is_checked_although_the_erasure_fails_after_the_removal() {
    let (shop, ann) = erase_the_leader().await;
    let fake = &shop.edge.fake;
    fake.block_partition(Some(&ann.id));
    fake.skip_wall_time(60_000);
    let is_interrupted = async || {
        let mut jobs = fake.led_records("job");
        jobs.retain(|job| job.name.contains("bidder.remove_bids") && stored_failures(job) > 0);
        // On a slow machine, the job may have finished before the partition was blocked.
        !jobs.is_empty() || fake.view("jar").unwrap().price == 20_000
    };
    wait_up_to(Duration::from_secs(120), "the check fails", is_interrupted).await;
    fake.block_partition(None);
    shop.skip(60_000).await;
    assert_eq!(fake.view("jar").unwrap().price, 20_000);
}

#[tokio::test]
async fn an_established_bidder_keeps_every_restored_lead() {
    let shop = shop().await;
    let ann = shop.edge.member("ann");
    shop.sell("first", &ann).await;
    shop.pay("first", &ann).await;
    shop.skip(0).await;
    let ann = Member::sign_in(&shop.edge, "ann").await.user;
    for id in ["jar", "cup"] {
        let eve = shop.edge.member(&format!("eve{id}"));
        start(&shop, lot(id, "account")).await;
        for (who, amount) in [(&ann, 30_000), (&eve, 40_000)] {
            assert_eq!(bid(&shop.edge, id, who, json!({"amount": amount})).await, "ok");
        }
        let path = format!("auctions/{id}/bidders/{}", eve.id);
        shop.ok(Method::PUT, &path, &shop.seller, json!({"status": "barred"}))
            .await;
        let restored = shop
            .ok(Method::DELETE, &format!("{path}/bids"), &shop.seller, json!({}))
            .await;
        assert_eq!(restored["price"], 30_000);
    }
}
