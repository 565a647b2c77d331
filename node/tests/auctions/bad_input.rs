//! Malformed, unauthorized and late requests over HTTP and WebSocket. Each is refused with its error code, no state
//! changes, and no node panics.
//!
//! The expected codes follow docs/api/http.md. A body that is not a JSON object is `bad_request`. A missing, mistyped
//! or out-of-range field is `invalid`, and an amount above 10^15 is `too_big`. A shard's rejections use
//! `auction::Reason`. Zero is a valid amount, so it is `low`.
//!
//! Only the leader's clock decides whether a bid is late. So bidders keep bidding until they get `closed`, and each
//! verdict is checked against its own timestamp.

use crate::common::{Cluster, TIMEOUT, auction, create_users, http};
use client::Api;
use futures_util::{SinkExt as _, StreamExt as _};
use router::auth::Tokens;
use router::{Options, Secret};
use rushroom_storage::wall_clock::wall_ms;
use serde_json::{Value, json};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use testkit::polling::{Poller, retry};
use testkit::timing;
use tokio_tungstenite::tungstenite::Message;

/// A token signed with `secret` that expires after `ttl_ms`.
fn token(secret: &str, ttl_ms: u64) -> String {
    let options = Options {
        token_secret: Secret::of(secret.as_bytes()),
        token_ttl_ms: ttl_ms,
        ..Options::default()
    };
    let id = auction::Id::parse("guest-forged-1").unwrap();
    let rights = auction::Rights::BIDDER.and(auction::Rights::SELLER);
    Tokens::new(&options).mint(&id, "Forged", rights).unwrap().0
}

/// The cluster, auctions and users that the tables refer to.
pub(crate) struct Fixture<'a> {
    cluster: &'a Cluster,
    api: Api,
    seller: String,
    kim: String,
    lee: String,
}

pub(crate) async fn fixture(cluster: &Cluster) -> Fixture<'_> {
    let api = cluster.api(0);
    let (seller, bidders) = create_users(&api, 2).await;
    let selling = api.with_token(&seller.token);
    for id in ["live", "draft", "over"] {
        selling
            .create(&auction(id, if id == "over" { 5_000 } else { 600_000 }))
            .await
            .unwrap();
    }
    selling.start("live").await.unwrap();
    selling.start("over").await.unwrap();
    // Kim leads the live auction. The tables reuse this bid's amount and id.
    let verdict = api
        .with_token(&bidders[0].token)
        .bid("live", 5_000, "kim-1")
        .await
        .unwrap();
    assert!(verdict.ok, "{verdict:?}");
    let poller = Poller::every_ms(50);
    while !api.auction("over").await.unwrap().is_closed() {
        retry!(poller, "the short auction does not close").await;
    }
    let (kim, lee) = (bidders[0].token.clone(), bidders[1].token.clone());
    Fixture {
        cluster,
        // Only the seller can read the draft.
        api: selling,
        seller: seller.token,
        kim,
        lee,
    }
}

impl Fixture<'_> {
    fn token(&self, who: &str) -> Option<String> {
        match who {
            "nobody" => None,
            "kim" => Some(self.kim.clone()),
            "lee" => Some(self.lee.clone()),
            "seller" => Some(self.seller.clone()),
            "expired" => Some(token(crate::common::SECRET, 0)),
            "foreign" => Some(token("another cluster's secret", 60_000)),
            "garbage" => Some("not.a.token".into()),
            "none" => Some(format!("eyJhbGciOiJub25lIn0.{}.", self.kim.split('.').nth(1).unwrap())),
            other => panic!("unknown caller {other}"),
        }
    }

    /// Posts a bid to one node. Returns the status, the error code and the problem body.
    async fn post(
        &self,
        http: &reqwest::Client,
        who: &str,
        (auction, key): (&str, &str),
        body: String,
        index: usize,
    ) -> (u16, String, Value) {
        let node = &self.cluster.nodes[index].http;
        let mut request = http
            .post(format!("{node}/api/v1/auctions/{auction}/bids"))
            .header("content-type", "application/json")
            .body(body);
        if !key.is_empty() {
            request = request.header("idempotency-key", key);
        }
        if let Some(token) = self.token(who) {
            request = request.header("authorization", format!("Bearer {token}"));
        }
        let response = request.send().await.unwrap();
        let status = response.status().as_u16();
        let problem: Value = serde_json::from_slice(&response.bytes().await.unwrap()).unwrap_or_default();
        (
            status,
            problem["code"].as_str().unwrap_or_default().to_string(),
            problem,
        )
    }

    /// Captures the state that refused requests must not change.
    async fn state(&self) -> State {
        let mut state = State::default();
        for id in ["live", "draft", "over"] {
            let a = self.api.auction(id).await.unwrap();
            state.auctions.push(format!(
                "{id} {} {} {:?} {:?} {}",
                a.phase, a.price, a.leader, a.ends_at, a.bids
            ));
            let events = self.api.events(id, 0, 500).await.unwrap().items;
            let describe =
                |e: &client::wire::Event| format!("{} {} {:?} {:?} {} {}", e.seq, e.ty, e.actor, e.id, e.price, e.h);
            state.events.push(events.iter().map(describe).collect());
        }
        state
    }

    /// Asserts that the state still equals `before` and that no node panicked.
    async fn assert_unchanged_since(&self, before: &State) {
        let now = self.state().await;
        assert_eq!(now.auctions, before.auctions);
        for (now, before) in now.events.iter().zip(&before.events) {
            let (same, more) = now.split_at(before.len().min(now.len()));
            assert_eq!(same, before);
            // On a busy machine the clock may stall, which adds a `held` event to every live auction (guarantee G5). It
            // changes neither price nor deadline, which are compared above.
            assert!(more.iter().all(|e| e.split(' ').nth(1) == Some("held")), "{more:?}");
        }
        self.cluster.assert_no_panic();
    }
}

/// The visible state and event history of the three auctions.
#[derive(Default)]
struct State {
    auctions: Vec<String>,
    events: Vec<Vec<String>>,
}

/// who | auction | key | body | status | code
#[rustfmt::skip]
const HTTP: &[(&str, &str, &str, &str, u16, &str)] = &[
    ("lee", "live", "h1", "{\"amount\": ", 400, "bad_request"),
    ("lee", "live", "h2", "", 422, "invalid"),
    ("lee", "live", "h3", "[]", 400, "bad_request"),
    ("lee", "live", "h4", "{}", 422, "invalid"),
    ("lee", "live", "h5", "{\"amount\": -1}", 422, "invalid"),
    ("lee", "live", "h6", "{\"amount\": 6000.5}", 422, "invalid"),
    ("lee", "live", "h7", "{\"amount\": \"6000\"}", 422, "invalid"),
    ("lee", "live", "h8", "{\"amount\": 18446744073709551616}", 422, "too_big"),
    ("lee", "live", "h9", "{\"amount\": 1e400}", 422, "invalid"),
    ("lee", "live", "h10", "{\"amount\": 18446744073709551615}", 422, "too_big"),
    ("lee", "live", "h11", "{\"amount\": 1000000000000001}", 422, "too_big"),
    ("lee", "live", "h12", "{\"amount\": 0}", 409, "low"),
    ("lee", "live", "h13", "{\"amount\": 5000}", 409, "low"),
    ("kim", "live", "h14", "{\"amount\": 9000}", 409, "leading"),
    ("kim", "live", "kim-1", "{\"amount\": 9000}", 409, "dup_body"),
    ("seller", "live", "h15", "{\"amount\": 9000}", 409, "own"),
    ("lee", "draft", "h16", "{\"amount\": 9000}", 409, "not_open"),
    ("lee", "over", "h17", "{\"amount\": 9000}", 409, "closed"),
    ("lee", "unknown", "h18", "{\"amount\": 9000}", 404, "not_found"),
    ("nobody", "live", "h19", "{\"amount\": 9000}", 401, "auth"),
    ("expired", "live", "h20", "{\"amount\": 9000}", 401, "auth"),
    ("foreign", "live", "h21", "{\"amount\": 9000}", 401, "auth"),
    ("garbage", "live", "h22", "{\"amount\": 9000}", 401, "auth"),
    ("none", "live", "h23", "{\"amount\": 9000}", 401, "auth"),
    ("lee", "live", "", "{\"amount\": 9000}", 400, "bad_request"),
    ("lee", "live", "a key with spaces", "{\"amount\": 9000}", 422, "invalid"),
];

pub(crate) async fn invalid_http_bids_get_their_error_code_and_change_nothing(fixture: &Fixture<'_>) {
    let before = fixture.state().await;
    let http = http::client();
    let bid = async |who: &str, auction: &str, key: &str, body: String, index: usize| {
        fixture.post(&http, who, (auction, key), body, index).await
    };
    let mut mismatches = Vec::new();
    for (i, (who, auction, key, body, status, code)) in HTTP.iter().enumerate() {
        // Rotate through the nodes, so that two thirds of the bids are forwarded to the leader.
        let (got, named, problem) = bid(who, auction, key, (*body).to_string(), i % 3).await;
        if (got, named.as_str()) != (*status, *code) {
            mismatches.push(format!(
                "{who} {auction} {key:?} {body}: {got} {problem} instead of {status} {code}"
            ));
        }
    }
    let huge = format!("{{\"amount\": 9000, \"more\": \"{}\"}}", "x".repeat(1 << 20));
    let (got, named, problem) = bid("lee", "live", "h99", huge, 0).await;
    if (got, named.as_str()) != (413, "too_large") {
        mismatches.push(format!("a huge body: {got} {problem}"));
    }
    assert!(mismatches.is_empty(), "{}", mismatches.join("\n"));
    fixture.assert_unchanged_since(&before).await;
}

/// who | frame | code
#[rustfmt::skip]
const WEBSOCKET: &[(&str, &str, &str)] = &[
    ("lee", "{\"t\": ", "bad_request"),
    ("lee", "{\"t\": \"dance\"}", "bad_request"),
    ("lee", "{\"t\":\"bid\",\"a\":\"live\",\"id\":\"w1\",\"amount\":-1}", "invalid"),
    ("lee", "{\"t\":\"bid\",\"a\":\"live\",\"id\":\"w2\",\"amount\":6000.5}", "invalid"),
    ("lee", "{\"t\":\"bid\",\"a\":\"live\",\"id\":\"w3\",\"amount\":18446744073709551616}", "too_big"),
    ("lee", "{\"t\":\"bid\",\"a\":\"live\",\"id\":\"w4\",\"amount\":1000000000000001}", "too_big"),
    ("lee", "{\"t\":\"bid\",\"a\":\"live\",\"id\":\"w5\",\"amount\":5000}", "low"),
    ("lee", "{\"t\":\"bid\",\"a\":\"over\",\"id\":\"w6\",\"amount\":9000}", "closed"),
    ("lee", "{\"t\":\"bid\",\"a\":\"draft\",\"id\":\"w7\",\"amount\":9000}", "not_open"),
    ("lee", "{\"t\":\"bid\",\"a\":\"unknown\",\"id\":\"w8\",\"amount\":9000}", "not_found"),
    ("kim", "{\"t\":\"bid\",\"a\":\"live\",\"id\":\"w12\",\"amount\":9000}", "leading"),
    ("kim", "{\"t\":\"bid\",\"a\":\"live\",\"id\":\"kim-1\",\"amount\":9000}", "dup_body"),
    ("seller", "{\"t\":\"bid\",\"a\":\"live\",\"id\":\"w9\",\"amount\":9000}", "own"),
    ("nobody", "{\"t\":\"bid\",\"a\":\"live\",\"id\":\"w10\",\"amount\":9000}", "auth"),
    ("nobody", "{\"t\":\"chat\",\"a\":\"live\",\"id\":\"w11\",\"text\":\"hi\"}", "auth"),
    ("lee", "{\"t\":\"join\",\"a\":\"unknown\"}", "not_found"),
];

const BID: &str = "{\"t\":\"bid\",\"a\":\"live\",\"id\":\"w99\",\"amount\":9000}";

type Socket = tokio_tungstenite::WebSocketStream<tokio_tungstenite::MaybeTlsStream<tokio::net::TcpStream>>;

/// Opens a WebSocket to a node, and sends `hello` if there is a token.
async fn open(cluster: &Cluster, index: usize, token: Option<String>) -> Socket {
    let url = format!("{}/ws", cluster.nodes[index].http.replace("http", "ws"));
    let (mut socket, _) = tokio_tungstenite::connect_async(url).await.unwrap();
    if let Some(token) = token {
        let hello = json!({"t": "hello", "token": token}).to_string();
        socket.send(Message::text(hello)).await.unwrap();
    }
    socket
}

/// The server's response to a frame.
#[derive(Debug, PartialEq)]
enum WsResponse {
    /// The code of a problem or of a rejected bid.
    Code(String),
    /// An accepted bid.
    Accepted,
    /// The server closed the socket with this close code.
    Closed(u16),
    /// The connection ended without a close frame.
    Ended,
}

async fn next(socket: &mut Socket) -> (WsResponse, Value) {
    let waiting = async {
        while let Some(message) = socket.next().await {
            match message {
                Ok(Message::Text(text)) => {
                    let payload: Value = serde_json::from_str(text.as_str()).unwrap();
                    let codes = [&payload["problem"]["code"], &payload["verdict"]["code"]];
                    if let Some(code) = codes.iter().find_map(|c| c.as_str()) {
                        return (WsResponse::Code(code.to_string()), payload);
                    }
                    if payload["verdict"]["ok"] == true {
                        return (WsResponse::Accepted, payload);
                    }
                }
                Ok(Message::Close(Some(close))) => return (WsResponse::Closed(close.code.into()), Value::Null),
                Ok(_) => {}
                Err(_) => break,
            }
        }
        (WsResponse::Ended, Value::Null)
    };
    tokio::time::timeout(TIMEOUT, waiting).await.expect("a response")
}

/// Connects as `who`, sends one frame, and returns the next `n` responses.
async fn exchange(fixture: &Fixture<'_>, index: usize, who: &str, frame: Message, n: usize) -> Vec<WsResponse> {
    let mut socket = open(fixture.cluster, index, fixture.token(who)).await;
    // A rejected token closes the socket, possibly before the frame is sent.
    let _ = socket.send(frame).await;
    let mut all = Vec::new();
    for _ in 0..n {
        all.push(next(&mut socket).await.0);
    }
    all
}

fn code(code: &str) -> WsResponse {
    WsResponse::Code(code.into())
}

pub(crate) async fn invalid_websocket_frames_get_their_error_code_and_change_nothing(fixture: &Fixture<'_>) {
    let before = fixture.state().await;
    let mut mismatches = Vec::new();
    let mut check = |what: &str, got: Vec<WsResponse>, expect: Vec<WsResponse>| {
        if got != expect {
            mismatches.push(format!("{what}: {got:?} instead of {expect:?}"));
        }
    };
    for (i, (who, frame, expect)) in WEBSOCKET.iter().enumerate() {
        let got = exchange(fixture, i % 3, who, Message::text(*frame), 1).await;
        check(&format!("{who} {frame}"), got, vec![code(expect)]);
    }
    // An invalid token gets `auth` and a close frame. The bid that follows it is never processed.
    for (i, who) in ["expired", "foreign", "garbage", "none"].into_iter().enumerate() {
        let got = exchange(fixture, i % 3, who, Message::text(BID), 2).await;
        check(who, got, vec![code("auth"), WsResponse::Closed(4401)]);
    }
    let chat = |n: usize| json!({"t": "chat", "a": "live", "id": "w90", "text": "x".repeat(n)}).to_string();
    let got = exchange(fixture, 1, "lee", Message::text(chat(5_000)), 2).await;
    check("over 4 KiB", got, vec![code("too_large"), WsResponse::Closed(4400)]);
    let got = exchange(fixture, 2, "lee", Message::binary(vec![0xff; 64]), 2).await;
    check("binary", got, vec![code("bad_request"), WsResponse::Closed(4400)]);
    // For a far larger frame the server closes with unread data, so the TCP reset may overtake the close frame.
    let got = exchange(fixture, 1, "lee", Message::text(chat(64 * 1024)), 1).await;
    let hung_up = matches!(got[..], [WsResponse::Closed(4400) | WsResponse::Ended]);
    check("far over", if hung_up { vec![] } else { got }, vec![]);
    assert!(mismatches.is_empty(), "{}", mismatches.join("\n"));
    fixture.assert_unchanged_since(&before).await;
}

pub(crate) async fn a_websocket_is_closed_when_its_token_expires(fixture: &Fixture<'_>) {
    let before = fixture.state().await;
    let (short, expires_ms) = short_lived_token();
    let mut idle = open(fixture.cluster, 0, Some(short.clone())).await;
    let mut busy = open(fixture.cluster, 1, Some(short)).await;
    let (mut decided, mut n) = (0, 0);
    let mut pace = pace();
    loop {
        pace.tick().await;
        n += 1;
        let late = wall_ms() >= expires_ms;
        let bid = json!({"t": "bid", "a": "live", "id": format!("short-{n}"), "amount": 5_000}).to_string();
        if busy.send(Message::text(bid)).await.is_err() {
            break;
        }
        match next(&mut busy).await.0 {
            WsResponse::Code(code) if code == "low" => {
                assert!(!late, "bid {n} was processed after its token expired");
                decided += 1;
            }
            WsResponse::Code(code) if code == "auth" => {
                assert!(wall_ms() >= expires_ms, "refused before the token expired");
            }
            WsResponse::Closed(4401) => break,
            other => panic!("bid {n}: {other:?}"),
        }
    }
    assert!(
        wall_ms() >= expires_ms && decided > 0,
        "{decided} bids were processed while the token was valid"
    );
    assert_eq!(
        next(&mut idle).await.0,
        WsResponse::Closed(4401),
        "an idle socket must be closed too"
    );
    fixture.assert_unchanged_since(&before).await;
}

/// A bidder's token that expires in a few seconds, and its expiry time in Unix ms.
fn short_lived_token() -> (String, u64) {
    let options = Options {
        token_secret: Secret::of(crate::common::SECRET.as_bytes()),
        token_ttl_ms: timing::window_ms(4_000),
        ..Options::default()
    };
    let id = auction::Id::parse("guest-short-1").unwrap();
    let (token, user) = Tokens::new(&options)
        .mint(&id, "Short", auction::Rights::BIDDER)
        .unwrap();
    (token, user.expires_at_ms)
}

/// A verdict: the rejection code (`None` if accepted), the shard time and the auction's sequence number.
#[derive(Debug)]
struct BidVerdict {
    code: Option<String>,
    ct: u64,
    seq: u64,
}

impl BidVerdict {
    fn of(verdict: &Value) -> BidVerdict {
        let code = verdict["code"].as_str().map(Into::into);
        let number = |key: &str| verdict[key].as_u64().unwrap();
        BidVerdict {
            code,
            ct: number("ct"),
            seq: number("seq"),
        }
    }
}

/// The next amount, higher than all earlier ones.
fn more(price: &AtomicU64) -> u64 {
    price.fetch_add(100, Ordering::Relaxed)
}

/// Paces a bidder below the rate limit, because a `rate` refusal carries no timestamp.
fn pace() -> tokio::time::Interval {
    let mut pace = tokio::time::interval(Duration::from_millis(timing::window_ms(20)));
    pace.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    pace
}

/// Bids over HTTP until the verdict is `closed`.
async fn until_closed_http(api: Api, name: &str, price: &AtomicU64) -> Vec<BidVerdict> {
    let (mut verdicts, mut pace) = (Vec::new(), pace());
    while verdicts
        .last()
        .is_none_or(|t: &BidVerdict| t.code.as_deref() != Some("closed"))
    {
        pace.tick().await;
        let verdict = api
            .bid("late", more(price), &format!("{name}-{}", verdicts.len()))
            .await
            .unwrap();
        verdicts.push(BidVerdict {
            code: verdict.code,
            ct: verdict.ct,
            seq: verdict.seq,
        });
    }
    verdicts
}

/// Bids over a WebSocket until the verdict is `closed`.
async fn until_closed_ws(mut socket: Socket, name: &str, price: &AtomicU64) -> Vec<BidVerdict> {
    let (mut verdicts, mut pace) = (Vec::new(), pace());
    while verdicts
        .last()
        .is_none_or(|t: &BidVerdict| t.code.as_deref() != Some("closed"))
    {
        pace.tick().await;
        let id = format!("{name}-{}", verdicts.len());
        let bid = json!({"t": "bid", "a": "late", "id": id, "amount": more(price)}).to_string();
        socket.send(Message::text(bid)).await.unwrap();
        let (_, payload) = next(&mut socket).await;
        assert_eq!(payload["id"], id, "{payload}");
        assert!(
            payload["verdict"]["ct"].is_u64(),
            "a shard's verdict must have a timestamp: {payload}"
        );
        verdicts.push(BidVerdict::of(&payload["verdict"]));
    }
    verdicts
}

pub(crate) async fn bids_are_accepted_until_the_deadline_and_rejected_after_it(cluster: &Cluster) {
    let api = cluster.api(0);
    let (seller, bidders) = create_users(&api, 4).await;
    let selling = api.with_token(&seller.token);
    let duration_ms = timing::window_ms(5_000);
    selling.create(&auction("late", duration_ms)).await.unwrap();
    selling.start("late").await.unwrap();
    let ends_at = api.auction("late").await.unwrap().ends_at.unwrap();
    let price = AtomicU64::new(1_000);
    let token = |n: usize| bidders[n].token.clone();
    let (ws_a, ws_b) = (
        open(cluster, 1, Some(token(2))).await,
        open(cluster, 2, Some(token(3))).await,
    );
    let (a, b, c, d) = tokio::join!(
        until_closed_http(cluster.api(0).with_token(&token(0)), "a", &price),
        until_closed_http(cluster.api(2).with_token(&token(1)), "b", &price),
        until_closed_ws(ws_a, "c", &price),
        until_closed_ws(ws_b, "d", &price),
    );
    let all = [a, b, c, d];
    let mut newest = 0;
    for (n, verdicts) in all.iter().enumerate() {
        for verdict in verdicts {
            match verdict.code.as_deref() {
                None => {
                    assert!(
                        verdict.ct < ends_at,
                        "bidder {n} was accepted late: {verdict:?}, ended {ends_at}"
                    );
                    newest = newest.max(verdict.seq);
                }
                Some("closed") => assert!(
                    verdict.ct >= ends_at,
                    "bidder {n} was in time: {verdict:?}, ends {ends_at}"
                ),
                Some("low" | "leading") => {}
                other => panic!("bidder {n}: {other:?}"),
            }
        }
    }
    assert!(newest > 0, "no bid was accepted: {all:?}");
    // The last accepted bid won, and only clock stalls may come between it and the close.
    let events = api.events("late", newest - 1, 500).await.unwrap().items;
    let after: Vec<&str> = events
        .iter()
        .map(|e| e.ty.as_str())
        .filter(|ty| *ty != "held")
        .collect();
    assert_eq!(after, ["bid", "close"]);
    assert_eq!(events.last().unwrap().leader, events[0].actor);
    cluster.assert_no_panic();
}
