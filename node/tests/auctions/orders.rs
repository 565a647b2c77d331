//! The order flow on a real cluster: a declined payment, a second-chance offer, and payment and delivery after a node
//! crash.

use crate::common::{
    Cluster, NO_CA_CERTIFICATES, SHARDS, TIMEOUT, admin_json, auction, browser::call_api, create_users, http,
    poll_json, run_admin,
};
use reqwest::StatusCode;
use serde_json::{Value, json};
use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};
use testkit::polling::{Poller, retry, wait_for};
use tokio::sync::mpsc;

/// A method, a path below the order's, and a body.
type OrderRequest = (&'static str, &'static str, Value);

const READ: OrderRequest = ("GET", "", Value::Null);

fn action(name: &str) -> OrderRequest {
    ("POST", "/actions", json!({ "action": name }))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_declined_order_is_offered_to_the_runner_up() {
    let mut cluster = Cluster::start("[payments]\nprovider = 'fake'").await;
    let nodes: Vec<String> = cluster.nodes.iter().map(|node| node.http.clone()).collect();
    let api = cluster.api(0);
    let (seller, bidders) = create_users(&api, 3).await;
    let selling = api.with_token(&seller.token);
    let mut lot = auction("lot", 600_000);
    lot.buy_now = Some(5_000);
    selling.create(&lot).await.unwrap();
    selling.start("lot").await.unwrap();
    let tokens: Vec<&str> = bidders.iter().map(|bidder| bidder.token.as_str()).collect();
    let check =
        async |node: usize, token: &str, (method, route, request): OrderRequest, status: u16, expected: &str| {
            let path = format!("/api/v1/orders/lot{route}");
            let (got, body) = call_api(&nodes[node], method, &path, &json!(token), request.clone()).await;
            let actual = body["state"].as_str().or(body["code"].as_str());
            assert_eq!((got, actual), (status, Some(expected)), "{request}: {body:#}");
            body
        };
    let checkout = || ("PUT", "/checkout", json!({"address": address()}));
    let offer = || ("POST", "/offers", json!({"offer": 2}));
    check(0, tokens[0], READ, 404, "not_sold").await;
    for (bidder, amount) in [(0, 1_000), (1, 2_000), (2, 5_000)] {
        let verdict = api.with_token(tokens[bidder]).bid("lot", amount, "k").await.unwrap();
        assert!(verdict.ok, "{verdict:?}");
    }
    poll_json(&cluster, 0, "lot", |lot| lot["outcome"] == "sold").await;

    // The winner's payment is declined, and then the winner declines the order.
    let order = check(1, tokens[2], READ, 200, "awaiting_checkout").await;
    assert_eq!((&order["amount"], &order["runners_up"]), (&json!(5_000), &Value::Null));
    check(1, tokens[1], READ, 404, "not_sold").await;
    check(1, tokens[2], checkout(), 200, "awaiting_payment").await;
    let declined = ("POST", "/actions", json!({"action": "pay", "method": "declined"}));
    check(1, tokens[2], declined, 402, "declined").await;
    check(1, &seller.token, offer(), 409, "wrong_phase").await;
    let deadline = |hours: u32| ("POST", "/actions", json!({"action": "set_deadline", "hours": hours}));
    check(1, &seller.token, deadline(0), 422, "invalid").await;
    check(1, &seller.token, deadline(1), 200, "awaiting_payment").await;
    check(2, tokens[2], action("cancel"), 200, "canceled").await;
    check(1, &seller.token, action("cancel"), 200, "canceled").await;

    // The runner-up is offered the item at their own bid. The offer survives the node that accepted it.
    let order = check(0, &seller.token, offer(), 200, "awaiting_checkout").await;
    assert_eq!((&order["amount"], &order["runners_up"]), (&json!(2_000), &json!(1)));
    cluster.kill(&[0]);
    check(1, tokens[2], action("pay"), 409, "wrong_phase").await;
    check(1, tokens[1], checkout(), 200, "awaiting_payment").await;
    // Concurrent and repeated payment requests charge once.
    let pay = || check(1, tokens[1], action("pay"), 200, "paid");
    tokio::join!(pay(), pay());
    check(2, tokens[1], action("pay"), 200, "paid").await;
    let ship = || ("POST", "/actions", json!({"action": "ship", "carrier": "Pickup"}));
    check(2, tokens[1], ship(), 403, "auth").await;
    check(2, &seller.token, ship(), 200, "shipped").await;
    // A confirmation is idempotent, so that a failed payout can be retried.
    for node in [2, 1] {
        check(node, &seller.token, action("confirm_delivery"), 200, "delivered").await;
    }
    check(1, tokens[1], action("what"), 422, "invalid").await;

    assert_order_listed(&nodes[2], &seller.token, tokens[1], tokens[2]).await;
}

/// Asserts that `/orders` lists the sale for the seller and the final buyer only.
async fn assert_order_listed(node: &str, seller: &str, buyer: &str, who_declined: &str) {
    let sold = async |token: &str, query: &str| {
        let request = http::client().get(format!("{}/api/v1/orders{query}", node));
        let response = request.bearer_auth(token).send().await.unwrap();
        (
            response.status().as_u16(),
            response.json::<Value>().await.unwrap()["items"].clone(),
        )
    };
    let poller = Poller::every_ms(50);
    while sold(seller, "").await.1[0]["state"] != "delivered" || sold(buyer, "").await.1[0].is_null() {
        retry!(poller, "{:#}", sold(seller, "").await.1).await;
    }
    let (_, bought) = sold(buyer, "").await;
    assert_eq!(bought.as_array().map(Vec::len), Some(1), "{bought:#}");
    assert_eq!(
        (&bought[0]["amount"], &bought[0]["title"]),
        (&json!(2_000), &json!("A test")),
        "{bought:#}"
    );
    assert_eq!(sold(who_declined, "").await, (200, json!([])));
    assert_eq!(sold(buyer, "?who=all").await.0, 403);
}

fn address() -> Value {
    json!({"name": "Ann", "phone": "010-1234-5678", "country": "KR", "postal_code": "06236", "line1": "1 Road"})
}

/// Sells `lot` for 5,000 and checks it out. Returns the tokens of the seller and the buyer.
async fn sell_and_check_out(cluster: &Cluster) -> (Value, Value) {
    let api = cluster.api(0);
    let (seller, bidders) = create_users(&api, 1).await;
    let (selling, buyer) = (api.with_token(&seller.token), json!(bidders[0].token));
    let mut lot = auction("lot", 600_000);
    lot.buy_now = Some(5_000);
    selling.create(&lot).await.unwrap();
    selling.start("lot").await.unwrap();
    assert!(
        api.with_token(&bidders[0].token)
            .bid("lot", 5_000, "k")
            .await
            .unwrap()
            .ok
    );
    let (node, checkout) = (&cluster.nodes[1].http, json!({"address": address()}));
    let (status, body) = call_api(node, "PUT", "/api/v1/orders/lot/checkout", &buyer, checkout).await;
    assert_eq!(status, 200, "{body}");
    (json!(seller.token), buyer)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_client_exports_a_sellers_sales() {
    let cluster = Cluster::start("").await;
    let (seller, _) = sell_and_check_out(&cluster).await;
    let selling = cluster.api(0).with_token(seller.as_str().unwrap());
    assert!(selling.sales_xlsx().await.unwrap().starts_with(b"PK"));
    assert!(
        selling
            .sales_csv()
            .await
            .unwrap()
            .starts_with("\u{feff}order_number,".as_bytes())
    );
}

/// A webhook receiver on loopback. It reports each event's type, and fails until `is_up` is set.
async fn start_receiver(is_up: Arc<AtomicBool>) -> (String, mpsc::UnboundedReceiver<(String, bool)>) {
    let (sender, events) = mpsc::unbounded_channel();
    let handler = move |body: String| {
        let (event, accepts) = (
            serde_json::from_str::<Value>(&body).unwrap(),
            is_up.load(Ordering::SeqCst),
        );
        let _ = sender.send((event["type"].as_str().unwrap().to_owned(), accepts));
        std::future::ready(if accepts {
            StatusCode::OK
        } else {
            StatusCode::BAD_GATEWAY
        })
    };
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/", listener.local_addr().unwrap());
    tokio::spawn(async move { axum::serve(listener, axum::Router::new().fallback(handler)).await });
    (url, events)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_checkout_and_its_webhooks_survive_the_loss_of_the_leader() {
    let is_up = Arc::new(AtomicBool::new(false));
    let (url, mut events) = start_receiver(is_up.clone()).await;
    // The nodes have no CA certificates, which affects only the HTTPS endpoint.
    let (https, secret) = (url.replace("http://", "https://"), "A".repeat(32));
    let endpoints = format!("{https}/hunter2 whsec_{secret}, {url} whsec_{secret}");
    // Even the longest delay between two attempts is then below `TIMEOUT`, however many fail before `is_up`.
    let settings = format!("[webhooks]\nretry_ms = 3\nendpoints = '{endpoints}'");
    let mut cluster = Cluster::start_with(&settings, &NO_CA_CERTIFICATES).await;
    let (seller, _) = sell_and_check_out(&cluster).await;
    let mut next_event = async || tokio::time::timeout(TIMEOUT, events.recv()).await.unwrap().unwrap();
    next_event().await;

    let status = admin_json(&cluster.nodes[0], &["status"]);
    let leader = &status["shards"][placement::shard_of("lot", SHARDS).0 as usize]["leader"];
    let leader = leader.as_u64().unwrap() as usize - 1;
    cluster.kill(&[leader]);
    is_up.store(true, Ordering::SeqCst);
    let node = &cluster.nodes[(leader + 1) % 3].http;
    let confirm = json!({"action": "confirm_payment"});
    let (_, order) = call_api(node, "POST", "/api/v1/orders/lot/actions", &seller, confirm).await;
    assert_eq!(
        (&order["state"], &order["address"]),
        (&json!("paid"), &address()),
        "{order}"
    );
    let mut missing = vec![
        "auction.started",
        "auction.closed",
        "order.created",
        "order.checked_out",
        "order.paid",
    ];
    while !missing.is_empty() {
        let (kind, was_accepted) = next_event().await;
        missing.retain(|expected| !was_accepted || *expected != kind);
    }
    let ready = http::get(format!("{node}/readyz")).await.unwrap().text().await.unwrap();
    assert!(ready.contains("no CA certificates"), "{ready}");
    let log: String = cluster.nodes.iter().map(|node| node.read_log()).collect();
    assert!(
        log.contains("client error (Connect)") && !log.contains("hunter2"),
        "{log}"
    );
    cluster.assert_no_panic();
}

/// Waits until `admin webhooks failed` lists this many events, and returns them.
async fn wait_for_failed_webhooks(cluster: &Cluster, count: usize) -> Value {
    let failed = async || admin_json(&cluster.nodes[0], &["webhooks", "failed"])["items"].take();
    wait_for(failed, |items| items.as_array().unwrap().len() == count).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failed_webhooks_are_replayed_to_the_corrected_url() {
    let (wrong, _) = start_receiver(Arc::new(AtomicBool::new(false))).await;
    let (right, mut events) = start_receiver(Arc::new(AtomicBool::new(true))).await;
    let settings = format!("[webhooks]\nendpoints = '{wrong}hunter2 whsec_{}'", "A".repeat(32));
    let mut cluster = Cluster::start(&settings).await;
    sell_and_check_out(&cluster).await;
    let failed = wait_for_failed_webhooks(&cluster, 4).await;
    let (_, table, _) = run_admin(&cluster.nodes[1], &["webhooks", "failed"]);
    assert!(
        table.contains("502 Bad Gateway") && !table.contains("hunter2"),
        "{table}"
    );

    cluster.kill(&[0, 1, 2]);
    for node in 0..3 {
        cluster.edit_config(node, &wrong, &right);
    }
    cluster.start_all().await;
    let create = ["token", "create", "ops", "--scope", "cluster:write"];
    let (node, token) = (&cluster.nodes[2], &admin_json(&cluster.nodes[0], &create)["token"]);
    let (_, page) = call_api(&node.http, "GET", "/api/v1/admin/webhooks/failed", token, json!({})).await;
    let one = json!({"event": page["items"][0]["event"].as_str().unwrap()});
    let (_, replayed) = call_api(&node.http, "POST", "/api/v1/admin/webhooks/replay", token, one).await;
    assert_eq!(replayed["queued"], 1, "{replayed}");
    wait_for_failed_webhooks(&cluster, 3).await;
    assert_eq!(run_admin(node, &["webhooks", "replay", "--event", "msg_none"]).0, 1);
    assert_eq!(admin_json(node, &["webhooks", "replay"])["queued"], 3);
    wait_for_failed_webhooks(&cluster, 0).await;
    let received: Vec<String> = std::iter::from_fn(|| Some(events.try_recv().ok()?.0)).collect();
    for event in failed.as_array().unwrap() {
        assert!(received.iter().any(|kind| event["event_type"] == *kind), "{received:?}");
    }
    cluster.assert_no_panic();
}

pub(crate) async fn an_api_token_marks_an_order_paid_and_is_audited(cluster: &Cluster) {
    let (_, buyer) = sell_and_check_out(cluster).await;
    let create = ["token", "create", "billing", "--scope", "orders:mark-paid,audit:read"];
    let (node, token) = (&cluster.nodes[2].http, &admin_json(&cluster.nodes[0], &create)["token"]);
    let payment = json!({"reference": "tx-1", "amount": 5_000});
    let (_, order) = call_api(node, "POST", "/api/v1/admin/orders/lot/mark-paid", token, payment).await;
    assert_eq!(
        (&order["state"], &order["address"]),
        (&json!("paid"), &Value::Null),
        "{order}"
    );
    let poller = Poller::every_ms(50);
    loop {
        let (_, audit) = call_api(node, "GET", "/api/v1/admin/audit", token, json!({})).await;
        let (_, purchases) = call_api(node, "GET", "/api/v1/me/purchases", &buyer, json!({})).await;
        let mut entries = audit["items"].as_array().into_iter().flatten();
        if entries.any(|entry| entry["who"] == "token-billing" && entry["why"] == "tx-1")
            && purchases["items"][0]["state"] == "paid"
        {
            break;
        }
        retry!(poller, "{audit:#} {purchases:#}").await;
    }
}
