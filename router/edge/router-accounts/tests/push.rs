//! Web Push, end to end: a local push service decrypts each message as a browser would.

use auction::{Action, Id, Rights};
use axum::{
    body::Bytes,
    extract::State,
    http::{HeaderMap, StatusCode},
    routing::post,
};
use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD as BASE64};
use marketplace::account::{AccountOp, PushSubscription, Relations};
use reqwest::Method;
use router::Options;
use router_core::util::time::wall_ms;
use router_testkit::{
    fake::accounts::sign_in,
    harness::{TestEdge, TestUser, options},
    shop::address,
};
use serde_json::{Value, json};
use std::time::Duration;
use testkit::timing;
use tokio::{net::TcpListener, sync::mpsc, time::timeout};
use web_push_native::{
    decrypt,
    p256::{SecretKey, elliptic_curve::sec1::ToSec1Point},
};

const TIMEOUT: Duration = Duration::from_secs(20);
const AUTH: [u8; 16] = [7; 16];

type Posted = (HeaderMap, Bytes);

/// A push service that accepts `/ann` and returns 404 for other endpoints.
async fn service() -> (String, mpsc::UnboundedReceiver<Posted>) {
    let (posted, received) = mpsc::unbounded_channel();
    let take = |State(posted): State<mpsc::UnboundedSender<Posted>>, headers: HeaderMap, body: Bytes| async move {
        posted.send((headers, body)).unwrap();
        StatusCode::CREATED
    };
    let app = axum::Router::new().route("/ann", post(take)).with_state(posted);
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let origin = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(async move { axum::serve(listener, app).await });
    (origin, received)
}

fn id(text: &str) -> Id {
    Id::parse(text).unwrap()
}

/// A browser with no page open.
struct Browser {
    origin: String,
    received: mpsc::UnboundedReceiver<Posted>,
    key: SecretKey,
    /// The edge's VAPID key.
    ours: String,
}

impl Browser {
    /// The command that subscribes this browser at `path`.
    fn subscription(&self, path: &str) -> AccountOp {
        let to = PushSubscription {
            endpoint: format!("{}{path}", self.origin),
            key: BASE64.encode(self.key.public_key().to_sec1_point(false)),
            auth: BASE64.encode(AUTH),
            vapid_key: self.ours.clone(),
        };
        AccountOp::SetPush {
            session: id("s"),
            to: Some(to),
        }
    }

    /// The next notification, decrypted.
    async fn next(&mut self) -> Value {
        let (headers, body) = timeout(timing::limit(TIMEOUT), self.received.recv())
            .await
            .unwrap()
            .unwrap();
        assert_eq!(headers["content-encoding"], "aes128gcm");
        assert!(headers["authorization"].to_str().unwrap().starts_with("vapid t="));
        let text = decrypt(body.to_vec(), &self.key, &AUTH).unwrap();
        serde_json::from_slice(&text).unwrap()
    }
}

/// An edge with a short polling interval, and a browser.
async fn setup() -> (TestEdge, Browser) {
    let (origin, received) = service().await;
    let kit = TestEdge::with(Options {
        push: router::PushOptions::allowing([origin.as_str()]),
        intervals: router::TaskIntervals {
            push_poll_ms: 10,
            ..Default::default()
        },
        ..options()
    })
    .await;
    let (_, ours) = kit.get("/api/v1/push").await;
    let browser = Browser {
        origin,
        received,
        key: SecretKey::from_slice(&[3; 32]).unwrap(),
        ours: ours["key"].as_str().unwrap().into(),
    };
    (kit, browser)
}

/// An auction that begins in a minute.
async fn begins_soon(kit: &TestEdge, seller: &TestUser) {
    kit.draft(seller, "tea").await;
    let body = json!({"start_at_ms": wall_ms() + 60_000});
    let path = "/api/v1/auctions/tea/schedule";
    let (status, response) = kit.call(Method::POST, path, Some(seller), body).await;
    assert_eq!(status, 200, "{response}");
}

#[tokio::test]
async fn a_subscriber_is_notified_about_their_auctions() {
    let (kit, mut browser) = setup().await;
    let seller = kit.guest("seller").await;
    begins_soon(&kit, &seller).await;
    let (ann, session) = (id("m-ann"), id("s"));
    let watches = AccountOp::Relate {
        auction: id("tea"),
        add: Relations::WATCHES,
        drop: Relations::default(),
    };
    for command in [sign_in("ann"), watches, browser.subscription("/ann")] {
        kit.fake.accounts.apply(&ann, command).unwrap();
    }
    let response = browser.next().await;
    assert_eq!(
        response,
        json!({"kind": "soon", "auction": "tea", "title": "A teapot", "price": 1_000, "currency": "KRW"})
    );
    let (_, body) = kit
        .call(Method::POST, "/api/v1/auctions/tea/start", Some(&seller), json!({}))
        .await;
    assert_eq!(body["phase"], "live");
    assert_eq!(browser.next().await["kind"], "begun");
    kit.fake.act("tea", "m-ann", Action::Bid { amount: 1_000 });
    kit.fake.act("tea", "bob", Action::Bid { amount: 1_500 });
    let response = browser.next().await;
    assert_eq!(
        (&response["kind"], &response["price"]),
        (&json!("outbid"), &json!(1_500))
    );
    kit.fake.act("tea", "m-ann", Action::Bid { amount: 2_000 });
    // The push service no longer knows the subscription, so the account must drop it.
    kit.fake.accounts.apply(&ann, browser.subscription("/gone")).unwrap();
    kit.fake.advance(70_000);
    kit.fake
        .accounts
        .wait_for_command(&AccountOp::SetPush { session, to: None })
        .await;
    assert!(browser.received.try_recv().is_err(), "no notification was sent twice");
}

#[tokio::test]
async fn the_next_bidder_is_notified_of_an_offer() {
    let (kit, mut browser) = setup().await;
    kit.fake.run_jobs();
    let seller = kit.guest("seller").await;
    let [cyd, ann, bob] = ["cyd", "ann", "bob"].map(|name| kit.member(name));
    kit.live(&seller, "tea").await;
    for (who, amount) in [(&cyd, 1_000), (&ann, 1_100), (&bob, 1_500)] {
        kit.fake.act("tea", &who.id, Action::Bid { amount });
    }
    kit.fake.advance(60_000);
    // They share a browser.
    for who in [&cyd, &ann] {
        kit.fake
            .accounts
            .apply(&id(&who.id), browser.subscription("/ann"))
            .unwrap();
    }
    let cancel = || ("actions", json!({"action": "cancel"}));
    let offer = |number: u32| ("offers", json!({ "offer": number }));
    for (who, (route, body), price) in [
        (&bob, cancel(), None),
        (&seller, offer(2), Some(1_100)),
        // A double click notifies once.
        (&seller, offer(2), None),
        (&ann, cancel(), None),
        (&seller, offer(3), Some(1_000)),
    ] {
        kit.ok(Method::POST, &format!("orders/tea/{route}"), who, body).await;
        if let Some(price) = price {
            assert_eq!(
                browser.next().await,
                json!({"kind": "offered", "auction": "tea", "title": "A teapot", "price": price, "currency": "KRW"})
            );
        }
    }
}

#[tokio::test]
async fn a_buyer_is_notified_once_of_a_run_of_messages_and_when_the_seller_reports_delivery() {
    let (kit, mut browser) = setup().await;
    kit.fake.run_jobs();
    let (seller, ann) = (kit.guest("seller").await, kit.member("ann"));
    kit.live(&seller, "tea").await;
    kit.fake.act("tea", &ann.id, Action::Bid { amount: 1_000 });
    kit.fake.advance(60_000);
    kit.fake.finish_jobs().await;
    kit.fake
        .accounts
        .apply(&id(&ann.id), browser.subscription("/ann"))
        .unwrap();
    for who in [&seller, &seller, &ann] {
        let sent = kit.call(
            Method::POST,
            "/api/v1/orders/tea/messages",
            Some(who),
            json!({"text": "Hello"}),
        );
        assert_eq!(sent.await.0, 200);
        kit.fake.finish_jobs().await;
    }
    assert_eq!(
        browser.next().await,
        json!({"kind": "message", "auction": "tea", "offer": 1, "title": "A teapot"})
    );
    assert!(browser.received.try_recv().is_err());

    kit.ok(Method::PUT, "orders/tea/checkout", &ann, json!({"address": address()}))
        .await;
    for (who, action) in [
        (&ann, json!({"action": "pay", "method": "card"})),
        (&seller, json!({"action": "ship", "carrier": "Pickup"})),
        (&seller, json!({"action": "confirm_delivery"})),
    ] {
        kit.ok(Method::POST, "orders/tea/actions", who, action).await;
        kit.fake.finish_jobs().await;
    }
    assert_eq!(browser.next().await["kind"], "shipped");
    assert_eq!(
        browser.next().await,
        json!({"kind": "delivered", "auction": "tea", "offer": 1, "title": "A teapot"})
    );
}

#[tokio::test]
async fn a_follower_is_notified_about_a_show() {
    let (kit, mut browser) = setup().await;
    let (seller, ann) = (kit.guest("seller").await, kit.member("ann"));
    kit.fake
        .accounts
        .apply(&id(&ann.id), browser.subscription("/ann"))
        .unwrap();
    router_testkit::shows::store_follow(&kit, &ann.id, &seller);
    router_testkit::shows::go_live(&kit, &seller, "tea").await;
    let message = browser.next().await;
    assert_eq!(json!([message["kind"], message["title"]]), json!(["live", "tea"]));
}

#[tokio::test]
async fn a_follower_who_saved_a_show_is_pushed_its_start_once() {
    let (kit, mut browser) = setup().await;
    kit.fake.run_jobs();
    let seller = kit.guest("seller").await;
    let ann = kit.member("ann");
    kit.fake
        .accounts
        .apply(&id(&ann.id), browser.subscription("/ann"))
        .unwrap();
    let send = async |method: Method, path: &str, who: &TestUser, body: Value| {
        let reply = kit.ok(method, path, who, body).await;
        kit.fake.finish_jobs().await;
        reply
    };
    let created = send(Method::POST, "shows", &seller, json!({"title": "Tea"})).await;
    let show = created["id"].as_str().unwrap();
    for path in [format!("me/following/{}", seller.id), format!("me/saved-shows/{show}")] {
        send(Method::PUT, &path, &ann, json!({})).await;
    }
    kit.draft(&seller, "cup").await;
    send(
        Method::POST,
        &format!("shows/{show}/lots"),
        &seller,
        json!({"auction": "cup"}),
    )
    .await;
    send(Method::POST, &format!("shows/{show}/next"), &seller, json!({})).await;
    assert_eq!(browser.next().await["show"], show);
    assert!(browser.received.try_recv().is_err());
}

#[tokio::test]
async fn a_reminder_is_pushed_once() {
    let (kit, mut browser) = setup().await;
    kit.fake.run_jobs();
    let (seller, ann) = (kit.guest("seller").await, kit.member("ann"));
    let subscribe = browser.subscription("/ann");
    kit.fake.accounts.apply(&id(&ann.id), subscribe).unwrap();
    let send = async |method: Method, path: &str, who: &TestUser, body: Value| {
        let reply = kit.ok(method, path, who, body).await;
        kit.fake.finish_jobs().await;
        reply
    };
    let show = send(Method::POST, "shows", &seller, json!({"title": "Tea"})).await;
    let [lots, next] = ["lots", "next"].map(|action| format!("shows/{}/{action}", show["id"].as_str().unwrap()));
    for lot in ["cup", "pot"] {
        kit.draft(&seller, lot).await;
        send(Method::POST, &lots, &seller, json!({"auction": lot})).await;
    }
    send(Method::PUT, "me/reminders/pot", &ann, json!({})).await;
    for _ in 0..2 {
        send(Method::POST, &next, &seller, json!({})).await;
        kit.fake.advance(60_000);
        kit.fake.finish_jobs().await;
    }
    let expected = json!({"kind": "reminder", "show": show["id"], "auction": "pot", "title": "A teapot"});
    assert_eq!(browser.next().await, expected);
    assert!(browser.received.try_recv().is_err());
}

#[tokio::test]
async fn a_node_that_takes_over_a_subscriber_reports_what_has_just_happened() {
    for (bidders, kind) in [
        (&[][..], "begun"),
        (&["m-ann", "bob"][..], "outbid"),
        (&["m-ann"][..], "won"),
    ] {
        let (kit, mut browser) = setup().await;
        kit.fake.run_jobs();
        kit.live(&kit.guest("seller").await, "tea").await;
        for (bidder, amount) in bidders.iter().zip([1_000, 1_500]) {
            kit.fake.act("tea", bidder, Action::Bid { amount });
        }
        if kind == "won" {
            kit.fake.advance(70_000);
        }
        // The account has watched the auction for long, but this node sees it only now.
        let watches = AccountOp::Relate {
            auction: id("tea"),
            add: Relations::WATCHES,
            drop: Relations::default(),
        };
        for command in [sign_in("ann"), watches, browser.subscription("/ann")] {
            kit.fake.accounts.apply(&id("m-ann"), command).unwrap();
        }
        assert_eq!(browser.next().await["kind"], kind);
    }
}

#[tokio::test]
async fn an_auction_is_followed_across_a_leader_change_and_no_longer_after_its_close() {
    let (kit, mut browser) = setup().await;
    kit.fake.run_jobs();
    kit.live(&kit.guest("seller").await, "tea").await;
    let ann = kit.member("ann");
    crate::my_auctions::relate(&kit, &ann, "tea", Relations::BIDS);
    kit.fake
        .accounts
        .apply(&id(&ann.id), browser.subscription("/ann"))
        .unwrap();
    assert_eq!(browser.next().await["kind"], "begun");
    kit.fake.lead(2);
    kit.fake.act("tea", &ann.id, Action::Bid { amount: 1_000 });
    kit.fake.advance(70_000);
    assert_eq!(browser.next().await["kind"], "won");
    timeout(timing::limit(TIMEOUT), kit.fake.wait_until_unwatched())
        .await
        .unwrap();
}

#[tokio::test]
async fn a_seller_who_opts_in_is_pushed_a_sale_that_is_off_in_the_app() {
    let (kit, mut browser) = setup().await;
    kit.fake.run_jobs();
    let mut sue = kit.member("sue");
    let rights = Rights::MEMBER.and(Rights::SELLER);
    sue.token = kit.edge.tokens().mint(&id(&sue.id), "sue", rights).unwrap().0;
    let change = json!({"channels": [{"topic": "sales", "push": true, "inbox": false}]});
    let (status, body) = kit
        .call(Method::POST, "/api/v1/me/email/preferences", Some(&sue), change)
        .await;
    assert_eq!(status, 200, "{body}");
    kit.fake
        .accounts
        .apply(&id(&sue.id), browser.subscription("/ann"))
        .unwrap();
    kit.live(&sue, "tea").await;
    kit.fake.act("tea", "bob", Action::Bid { amount: 1_000 });
    kit.fake.advance(70_000);
    let message = browser.next().await;
    assert_eq!(message["heading"]["en"], "Your lot sold");
    assert_eq!(message["path"], "/orders/tea?offer=1&as=seller");
}
