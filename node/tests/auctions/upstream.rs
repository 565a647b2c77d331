//! What edges without a replica send to a shard's leader, and what they still receive after that leader fails.

use crate::common::{Cluster, TIMEOUT, auction, create_users, http, poll_json};
use futures_util::{SinkExt as _, StreamExt as _};
use serde_json::{Value, json};
use testkit::polling::{Poller, retry};
use tokio_tungstenite::{MaybeTlsStream, WebSocketStream, tungstenite::Message};

/// The indexes of the two edge-only nodes.
const EDGES: [usize; 2] = [3, 4];
const FORWARDED: &str = "rushroom_node_remote_commands_total";

async fn start() -> Cluster {
    let mut cluster = Cluster::start("[demo]\nenabled = true").await;
    let join = format!("join = '{}'", cluster.nodes[0].grpc);
    for index in EDGES {
        cluster.add(index as u64 + 1, "a", &join, "");
        cluster.edit_config(index, "[node]", "[node]\nroles = ['edge']");
    }
    cluster.start_all().await;
    cluster
}

struct Socket(WebSocketStream<MaybeTlsStream<tokio::net::TcpStream>>);

impl Socket {
    async fn join(cluster: &Cluster, index: usize, token: Option<&str>) -> Socket {
        let url = format!("{}/ws", cluster.nodes[index].http.replacen("http", "ws", 1));
        let mut socket = Socket(tokio_tungstenite::connect_async(url).await.unwrap().0);
        if let Some(token) = token {
            socket.send(json!({"t": "hello", "token": token})).await;
        }
        socket.send(json!({"t": "join", "a": "lot"})).await;
        socket.until("snap", |_| true).await;
        socket
    }

    async fn send(&mut self, frame: Value) {
        self.0.send(Message::text(frame.to_string())).await.unwrap();
    }

    async fn until(&mut self, kind: &str, wanted: impl Fn(&Value) -> bool) -> Value {
        let found = async {
            loop {
                let Message::Text(text) = self.0.next().await.unwrap().unwrap() else {
                    continue;
                };
                let frame: Value = serde_json::from_str(&text).unwrap();
                if frame["t"] == kind && wanted(&frame) {
                    return frame;
                }
            }
        };
        let found = tokio::time::timeout(TIMEOUT, found).await;
        found.unwrap_or_else(|_| panic!("no matching {kind} frame"))
    }

    async fn bid(&mut self, id: &str, amount: u64) -> Value {
        self.bid_sent_at(id, amount, None).await
    }

    async fn bid_sent_at(&mut self, id: &str, amount: u64, sent: Option<u64>) -> Value {
        let mut frame = json!({"t": "bid", "a": "lot", "id": id, "amount": amount});
        if let Some(sent) = sent {
            frame["sent"] = json!(sent);
        }
        self.send(frame).await;
        self.until("verdict", |frame| frame["id"] == id).await["verdict"].take()
    }
}

async fn metric(cluster: &Cluster, index: usize, name: &str) -> u64 {
    let url = format!("{}/metrics", cluster.nodes[index].http);
    let page = http::get(url).await.unwrap().text().await.unwrap();
    let value = page.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
    value.map_or(0, |value| value.parse().unwrap())
}

/// The index of the node that leads `shard`.
async fn leader(cluster: &Cluster, shard: u32) -> usize {
    let poller = Poller::every_ms(50);
    loop {
        let overview = cluster.api(0).cluster().await.unwrap();
        if let Some(node) = overview.shards.iter().find(|s| s.id == shard).and_then(|s| s.leader) {
            return node as usize - 1;
        }
        retry!(poller, "the shard has no leader").await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn hopeless_bids_stay_at_the_edge_and_retries_keep_their_verdicts() {
    let cluster = start().await;
    let api = cluster.api(0);
    let (seller, bidders) = create_users(&api, 2).await;
    let selling = api.with_token(&seller.token);
    let shard = selling.create(&auction("lot", 600_000)).await.unwrap().shard;
    selling.start("lot").await.unwrap();
    // An edge forwards a bid that is much newer than its latest event, because it may have missed a removal.
    let mut sent = None;
    for (bidder, amount) in bidders.iter().zip([2_000, 3_000]) {
        let verdict = api.with_token(&bidder.token).bid("lot", amount, "early").await;
        let verdict = verdict.unwrap();
        assert!(verdict.ok);
        sent = Some(verdict.ct);
    }
    let mut outbid = Socket::join(&cluster, EDGES[0], Some(&bidders[0].token)).await;
    let forwarded = async || metric(&cluster, EDGES[0], FORWARDED).await;
    // Bids go to the leader until the edge has loaded the earlier events.
    for n in 0.. {
        let before = forwarded().await;
        assert_eq!(
            outbid.bid_sent_at(&format!("first{n}"), 1_500, sent).await["code"],
            "low"
        );
        if forwarded().await == before {
            break;
        }
    }
    let before = forwarded().await;
    for n in 0..30 {
        assert_eq!(outbid.bid_sent_at(&format!("low{n}"), 2_500, sent).await["code"], "low");
    }
    selling.cancel("lot", "").await.unwrap();
    outbid.until("event", |frame| frame["event"]["ty"] == "close").await;
    assert_eq!(outbid.bid("late", 9_000).await["code"], "closed");
    assert_eq!(forwarded().await, before);
    let retry = outbid.bid("early", 2_000).await;
    assert_eq!((&retry["ok"], &retry["dup"]), (&json!(true), &json!(true)), "{retry}");
    let leader = leader(&cluster, shard).await;
    let calls = metric(&cluster, leader, "rushroom_shard_calls_total").await;
    assert!(calls > 0 && metric(&cluster, leader, "rushroom_shard_bytes_total").await > calls);
    cluster.assert_no_panic();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn counts_reactions_chat_and_order_changes_cross_edges_before_and_after_a_failover() {
    let mut cluster = start().await;
    let api = cluster.api(EDGES[1]);
    let (seller, bidders) = create_users(&api, 1).await;
    let (selling, token) = (api.with_token(&seller.token), bidders[0].token.as_str());
    let mut lot = auction("lot", 600_000);
    lot.buy_now = Some(5_000);
    let shard = selling.create(&lot).await.unwrap().shard;
    selling.start("lot").await.unwrap();
    let mut buyer = Socket::join(&cluster, EDGES[0], Some(token)).await;
    let mut crowd = Vec::new();
    for _ in 0..20 {
        let mut viewer = Socket::join(&cluster, EDGES[1], None).await;
        viewer.send(json!({"t": "react", "a": "lot", "kind": "heart"})).await;
        crowd.push(viewer);
    }
    crowd[0].until("felt", |frame| frame["heart"] == 20).await;
    buyer.until("counts", |frame| frame["viewers"] == 21).await;
    buyer.send(json!({"t": "watch", "what": "order", "a": "lot"})).await;
    assert!(api.with_token(token).bid("lot", 5_000, "k").await.unwrap().ok);
    poll_json(&cluster, EDGES[1], "lot", |lot| lot["outcome"] == "sold").await;
    buyer.until("invalidate", |frame| frame["what"] == "order").await;

    let leader = leader(&cluster, shard).await;
    cluster.kill(&[leader]);
    let url = format!("{}/api/v1/orders/lot/actions", cluster.nodes[EDGES[1]].http);
    let decline = http::client().post(url).bearer_auth(token);
    let response = decline.json(&json!({"action": "cancel"})).send().await.unwrap();
    assert_eq!(response.status(), 200);
    buyer.until("invalidate", |frame| frame["what"] == "order").await;
    crowd.truncate(5);
    buyer.until("counts", |frame| frame["viewers"] == 6).await;
    buyer
        .send(json!({"t": "chat", "a": "lot", "id": "c", "text": "sorry"}))
        .await;
    crowd[0].until("chat", |frame| frame["chat"]["text"] == "sorry").await;
    cluster.assert_no_panic();
}
