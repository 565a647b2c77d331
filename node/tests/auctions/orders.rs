//! The order flow on a real cluster: a declined payment, a second-chance offer, and payment and settlement after a node
//! crash.

use crate::common::{Cluster, TIMEOUT, auction, create_users, poll_json};
use reqwest::Client;
use serde_json::{Value, json};
use std::time::{Duration, Instant};

/// Posts an order action, or reads the order if `step` is null. Returns the status and body.
async fn order_request(node: &str, token: &str, step: Value) -> (u16, Value) {
    let url = format!("{node}/api/v1/auctions/lot/order");
    let client = Client::new();
    let request = if step.is_null() {
        client.get(url)
    } else {
        client.post(url).json(&step)
    };
    let response = request.bearer_auth(token).send().await.unwrap();
    (response.status().as_u16(), response.json().await.unwrap())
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
    let check = async |node: usize, token: &str, step: Value, status: u16, expected: &str| {
        let (got, body) = order_request(&nodes[node], token, step.clone()).await;
        let actual = body["stage"].as_str().or(body["code"].as_str());
        assert_eq!((got, actual), (status, Some(expected)), "{step}: {body:#}");
        body
    };
    check(0, tokens[0], Value::Null, 404, "not_sold").await;
    for (bidder, amount) in [(0, 1_000), (1, 2_000), (2, 5_000)] {
        let verdict = api.with_token(tokens[bidder]).bid("lot", amount, "k").await.unwrap();
        assert!(verdict.ok, "{verdict:?}");
    }
    poll_json(&cluster, 0, "lot", |lot| lot["outcome"] == "sold").await;

    // The winner's payment is declined, and then the winner declines the order.
    let order = check(1, tokens[2], Value::Null, 200, "open").await;
    assert_eq!((&order["amount"], &order["next"]), (&json!(5_000), &Value::Null));
    check(1, tokens[1], Value::Null, 404, "not_sold").await;
    check(
        1,
        tokens[2],
        json!({"step": "pay", "method": "declined"}),
        402,
        "declined",
    )
    .await;
    for step in ["offer", "end"] {
        check(1, &seller.token, json!({"step": step}), 409, "wrong_phase").await;
    }
    check(1, &seller.token, json!({"step": "due", "hours": 0}), 422, "invalid").await;
    check(2, tokens[2], json!({"step": "decline"}), 200, "free").await;
    check(1, &seller.token, json!({"step": "end"}), 200, "free").await;

    // The runner-up is offered the item at their own bid. The offer survives the node that accepted it.
    let order = check(0, &seller.token, json!({"step": "offer"}), 200, "open").await;
    assert_eq!((&order["amount"], &order["next"]), (&json!(2_000), &json!(1)));
    cluster.kill(&[0]);
    check(1, tokens[2], json!({"step": "pay"}), 404, "not_sold").await;
    // Concurrent and repeated payment requests charge once.
    let pay = || check(1, tokens[1], json!({"step": "pay"}), 200, "held");
    tokio::join!(pay(), pay());
    check(2, tokens[1], json!({"step": "pay"}), 200, "held").await;
    check(2, tokens[1], json!({"step": "settle"}), 403, "auth").await;
    // Settling is idempotent, so that a failed payout can be retried.
    for node in [2, 1] {
        check(node, &seller.token, json!({"step": "settle"}), 200, "settled").await;
    }
    check(1, tokens[1], json!({"step": "what"}), 422, "invalid").await;

    assert_order_archived(&nodes[2], &seller.token, tokens[1], tokens[2]).await;
}

/// Asserts that the archive lists the order for the seller and the final buyer only.
async fn assert_order_archived(node: &str, seller: &str, buyer: &str, who_declined: &str) {
    let sold = async |token: &str, query: &str| {
        let request = Client::new().get(format!("{}/api/v1/orders{query}", node));
        let response = request.bearer_auth(token).send().await.unwrap();
        (
            response.status().as_u16(),
            response.json::<Value>().await.unwrap()["items"].clone(),
        )
    };
    let deadline = Instant::now() + TIMEOUT;
    while sold(seller, "").await.1[0]["stage"] != "settled" {
        assert!(Instant::now() < deadline, "{:#}", sold(seller, "").await.1);
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    let (_, bought) = sold(buyer, "").await;
    // Each node has its own archive, but the sale must be listed once.
    assert_eq!(bought.as_array().map(Vec::len), Some(1), "{bought:#}");
    assert_eq!(
        (&bought[0]["amount"], &bought[0]["title"]),
        (&json!(2_000), &json!("A test")),
        "{bought:#}"
    );
    assert_eq!(sold(who_declined, "").await, (200, json!([])));
    assert_eq!(sold(buyer, "?who=all").await.0, 403);
}
