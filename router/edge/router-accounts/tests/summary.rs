//! The `summary` topic: its content, its cost and who receives it.

use crate::my_auctions::relate;
use marketplace::account::Relations;
use reqwest::Method;
use router_testkit::wait::wait_until;
use router_testkit::{
    harness::{TestEdge, TestUser, Ws},
    shop::Shop,
    shows::{go_live, store_follow},
};
use serde_json::{Value, json};

async fn watch(kit: &TestEdge, user: &TestUser) -> Ws {
    let mut socket = kit.authed_socket(user).await;
    socket.send(json!({"t": "watch", "what": "summary"})).await;
    socket
}

async fn next(socket: &mut Ws) -> Value {
    socket.until(&["summary"]).await["summary"].take()
}

#[tokio::test]
async fn a_summary_is_one_request_and_reads_no_closed_auction() {
    let shop = Shop::new().await;
    let kit = &shop.edge;
    let ann = kit.member("ann");
    for lot in ["cup", "jar", "pot"] {
        shop.sell(lot, &ann).await;
        relate(kit, &ann, lot, Relations::BIDS);
    }
    kit.live(&shop.seller, "tea").await;
    relate(kit, &ann, "tea", Relations::WATCHES);
    kit.fake.finish_jobs().await;
    let unread = shop.get("me/activity/unread", &ann).await;

    let reads = kit.fake.reads();
    let operations = kit.fake.traffic.operations();
    let summary = next(&mut watch(kit, &ann).await).await;
    assert_eq!(kit.fake.traffic.operations() - operations, 1);
    let shards = kit.fake.cluster_map().shards as usize;
    assert_eq!(kit.fake.reads() - reads, shards, "only the shared list is read");
    let expected = json!({
        "unread": unread, "consented": {}, "auctions": ["tea"], "watching": ["tea"], "following": [], "offers": [],
        "live": [], "reminders": [], "has_images": false,
    });
    assert_eq!(summary, expected);
}

#[tokio::test]
async fn a_second_chance_offer_reaches_an_open_page() {
    let shop = Shop::new().await;
    let ann = shop.edge.member("ann");
    let bob = shop.edge.member("bob");
    shop.sell_over("tea", &bob, &ann).await;
    let mut socket = watch(&shop.edge, &ann).await;
    assert_eq!(next(&mut socket).await["offers"], json!([]));
    shop.act("tea", &bob, "cancel", "canceled").await;
    shop.post("orders/tea/offers", &shop.seller, json!({"offer": 2})).await;
    while next(&mut socket).await["offers"] != json!(["tea"]) {}
}

#[tokio::test]
async fn a_follower_learns_of_a_show_on_an_open_page_and_on_a_new_one() {
    let kit = TestEdge::new().await;
    let seller = kit.guest("seller").await;
    let [ann, bob] = ["ann", "bob"].map(|name| kit.member(name));
    store_follow(&kit, &ann.id, &seller);
    store_follow(&kit, &bob.id, &seller);
    let mut socket = watch(&kit, &ann).await;
    assert_eq!(next(&mut socket).await["following"], json!([seller.id]));
    go_live(&kit, &seller, "tea").await;
    assert_eq!(socket.until(&["invalidate"]).await["what"], "summary");
    assert_eq!(next(&mut watch(&kit, &bob).await).await["live"][0]["title"], "tea");
}

#[tokio::test]
async fn a_summary_needs_a_token_and_follows_the_socket_to_another_user() {
    let kit = TestEdge::new().await;
    let mut anonymous = kit.socket().await;
    anonymous.send(json!({"t": "watch", "what": "summary"})).await;
    assert_eq!(anonymous.until(&["problem", "summary"]).await["problem"]["status"], 401);

    let guest = kit.guest("seller").await;
    let ann = kit.member("ann");
    kit.live(&guest, "tea").await;
    let mut socket = watch(&kit, &guest).await;
    assert_eq!(socket.until(&["summary"]).await["user"], guest.id);
    socket.send(json!({"t": "hello", "token": ann.token})).await;
    assert_eq!(socket.until(&["summary"]).await["user"], ann.id);
    kit.call(
        Method::PUT,
        "/api/v1/me/auctions/tea",
        Some(&ann),
        json!({"watching": true}),
    )
    .await;
    assert_eq!(next(&mut socket).await["watching"], json!(["tea"]));
}

#[tokio::test]
async fn a_second_device_learns_of_a_show_that_the_shared_summary_lacks() {
    let kit = TestEdge::new().await;
    let seller = kit.guest("seller").await;
    let ann = kit.member("ann");
    store_follow(&kit, &ann.id, &seller);
    let mut laptop = watch(&kit, &ann).await;
    next(&mut laptop).await;
    go_live(&kit, &seller, "tea").await;
    laptop.until(&["invalidate"]).await;
    let mut phone = watch(&kit, &ann).await;
    assert_eq!(phone.until(&["invalidate"]).await["what"], "summary");
}

#[tokio::test]
async fn a_page_that_reconnects_learns_of_a_show_that_went_live_meanwhile() {
    let kit = TestEdge::new().await;
    let seller = kit.guest("seller").await;
    let ann = kit.member("ann");
    store_follow(&kit, &ann.id, &seller);
    let mut socket = watch(&kit, &ann).await;
    assert_eq!(next(&mut socket).await["live"], json!([]));
    drop(socket);
    kit.fake.wait_until_unwatched().await;
    go_live(&kit, &seller, "tea").await;
    kit.fake.finish_jobs().await;

    // The edge's cache may predate the show, in which case the page is told to fetch its notifications.
    let mut socket = watch(&kit, &ann).await;
    loop {
        let frame = socket.until(&["summary", "invalidate"]).await;
        if frame["t"] == "invalidate" || frame["summary"]["live"][0]["title"] == "tea" {
            break;
        }
    }
    let notifications = kit.ok(Method::GET, "me/notifications", &ann, json!({})).await;
    assert_eq!(notifications["items"][0]["title"], "tea");
}

#[tokio::test]
async fn pre_bidders_share_one_watch_of_a_draft_and_learn_of_its_start() {
    let kit = TestEdge::new().await;
    let seller = kit.guest("seller").await;
    kit.draft(&seller, "tea").await;
    let watches = kit.fake.traffic.watches();
    let mut sockets = Vec::new();
    for name in ["ann", "bob"] {
        let user = kit.member(name);
        relate(&kit, &user, "tea", Relations::BIDS);
        let mut socket = watch(&kit, &user).await;
        assert_eq!(next(&mut socket).await["auctions"], json!([]));
        sockets.push(socket);
    }
    // Each user has two watches of their own.
    wait_until("the watches are in place", async || {
        kit.fake.traffic.watches() - watches >= 5
    })
    .await;
    kit.call(Method::POST, "/api/v1/auctions/tea/start", Some(&seller), json!({}))
        .await;
    for socket in &mut sockets {
        assert_eq!(next(socket).await["auctions"], json!(["tea"]));
    }
    assert_eq!(kit.fake.traffic.watches() - watches, 5);
}

#[tokio::test]
async fn the_other_requests_of_a_page_are_served_from_the_edge() {
    const VIEWERS: usize = 20;
    let shop = Shop::new().await;
    let kit = &shop.edge;
    let seller = kit.member("sue");
    kit.fake.finish_jobs().await;
    let load: Value = serde_json::from_str(include_str!("../../../web/tests/page-load.json")).unwrap();
    for request in load["requests"].as_array().unwrap() {
        let url = kit.url(&request["path"].as_str().unwrap().replace("{seller}", &seller.id));
        let before = kit.fake.traffic.requests();
        for _ in 0..VIEWERS {
            assert!(kit.http.get(&url).send().await.unwrap().status().is_success(), "{url}");
        }
        assert!(kit.fake.traffic.requests() - before < VIEWERS, "{url}");
    }
}
