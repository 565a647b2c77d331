//! Tests the socket's reconnection, resumption and retries against a misbehaving edge.
//!
//! The mock edge hands each connection to the test, which scripts it frame by frame. No test sleeps: each step waits
//! for a frame or a notice.
#![allow(clippy::unwrap_used, clippy::expect_used)]

use client::{BidError, Position, Socket, SocketEvent, SocketEvents, SocketOptions, clock::CountdownDisplay};
use futures_util::{SinkExt, StreamExt};
use serde_json::{Value, json};
use std::time::{Duration, Instant};
use testkit::timing;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpListener, TcpStream},
};
use tokio_tungstenite::{
    WebSocketStream, accept_async,
    tungstenite::{Message, protocol::CloseFrame},
};

struct Edge(TcpListener);

impl Edge {
    async fn start() -> (Edge, String) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        (Edge(listener), url)
    }

    async fn accept(&self) -> Conn {
        let (stream, _) = self.0.accept().await.unwrap();
        Conn(accept_async(stream).await.unwrap())
    }
}

struct Conn(WebSocketStream<TcpStream>);

impl Conn {
    /// Returns the next frame, which must be of type `t`. Answers any pings before it.
    async fn expect(&mut self, t: &str) -> Value {
        loop {
            let Message::Text(text) = self.0.next().await.unwrap().unwrap() else {
                continue;
            };
            let frame: Value = serde_json::from_str(&text).unwrap();
            if frame["t"] == t {
                return frame;
            }
            assert_eq!(frame["t"], "ping", "{frame}");
            self.send_frame(json!({"t": "pong", "c": frame["c"], "s": 5.0})).await;
        }
    }

    async fn send_frame(&mut self, frame: Value) {
        self.0.send(Message::text(frame.to_string())).await.unwrap();
    }

    async fn event(&mut self, seq: u64) {
        let event = json!({"seq": seq, "ty": "bid", "ct": seq, "ends_at": 900 + seq, "price": seq, "h": "ff"});
        self.send_frame(json!({"t": "event", "a": "lot", "event": event})).await;
    }

    async fn snap(&mut self, offset: u64) {
        let auction = client::wire::Auction {
            id: "lot".into(),
            seq: offset,
            phase: "live".into(),
            ..Default::default()
        };
        self.send_frame(
            json!({"t": "snap", "a": "lot", "epoch": 7, "offset": offset, "auction": auction, "recent": []}),
        )
        .await;
    }

    async fn close(mut self, code: u16) {
        let frame = CloseFrame {
            code: code.into(),
            reason: "".into(),
        };
        self.0.close(Some(frame)).await.unwrap();
        // Wait for the client to close too.
        while let Some(Ok(_)) = self.0.next().await {}
    }
}

fn open(nodes: &[&str], token: Option<&str>) -> (Socket, SocketEvents) {
    Socket::open(SocketOptions {
        nodes: nodes.iter().map(ToString::to_string).collect(),
        token: token.map(String::from),
        backoff_min: Duration::from_millis(1),
        backoff_max: Duration::from_millis(4),
        seed: 1,
        ..SocketOptions::default()
    })
}

async fn notice(notices: &mut SocketEvents, wanted: impl Fn(&SocketEvent) -> bool) -> SocketEvent {
    loop {
        let notice = notices.recv().await.expect("the socket ended");
        if wanted(&notice) {
            return notice;
        }
    }
}

#[tokio::test]
async fn a_bid_whose_response_was_lost_is_retried_on_another_node() {
    let ((one, url1), (two, url2)) = (Edge::start().await, Edge::start().await);
    let (socket, _notices) = open(&[&url1, &url2], Some("secret"));
    let bid = tokio::spawn(async move { socket.bid("lot", 500, "k1").await });
    let mut conn = one.accept().await;
    assert_eq!(conn.expect("hello").await["token"], "secret");
    let first = conn.expect("bid").await;
    drop(conn); // The node dies before it responds.
    let mut conn = two.accept().await;
    conn.expect("hello").await;
    assert_eq!(conn.expect("bid").await, first);
    conn.send_frame(json!({"t": "verdict", "a": "lot", "id": "k1", "verdict": {"ok": true, "seq": 3, "dup": true}}))
        .await;
    let verdict = bid.await.unwrap().unwrap();
    assert_eq!((verdict.ok, verdict.seq, verdict.dup), (true, 3, true));
}

/// A `clock` message for a running or stalled clock.
fn clock(now: u64, held: bool) -> Value {
    json!({"t": "clock", "a": "lot", "now": now, "ends_at": 9_000_000, "s": 1.0, "err_ms": 1.0, "held": held})
}

#[tokio::test]
async fn a_retried_bid_keeps_its_sent_time() {
    let ((one, url1), (two, url2)) = (Edge::start().await, Edge::start().await);
    let (socket, mut notices) = open(&[&url1, &url2, &url2], None);
    socket.join("lot").await;
    let mut conn = one.accept().await;
    conn.expect("join").await;
    conn.snap(4).await;
    // A stalled reading is of unknown age and must not be used.
    for (now, held) in [(70_000, false), (71_000, true)] {
        conn.send_frame(clock(now, held)).await;
        notice(
            &mut notices,
            |n| matches!(n, SocketEvent::Clock { countdown, .. } if countdown.now == now),
        )
        .await;
    }
    let bidding = socket.clone();
    let bid = tokio::spawn(async move { bidding.bid("lot", 500, "k1").await });
    let first = conn.expect("bid").await;
    assert_eq!(
        first,
        json!({"t": "bid", "a": "lot", "id": "k1", "amount": 500, "sent": 70_000})
    );
    drop(conn);
    let mut conn = two.accept().await;
    conn.expect("join").await;
    conn.snap(5).await;
    conn.send_frame(clock(90_000, false)).await;
    notice(
        &mut notices,
        |n| matches!(n, SocketEvent::Clock { countdown, .. } if countdown.now == 90_000),
    )
    .await;
    assert_eq!(conn.expect("bid").await, first, "a retry at another edge is identical");
    // A new bid gets the latest reading.
    let bidding = socket.clone();
    let later = tokio::spawn(async move { bidding.bid("lot", 600, "k2").await });
    assert_eq!(conn.expect("bid").await["sent"], 90_000);
    for id in ["k1", "k2"] {
        conn.send_frame(json!({"t": "verdict", "a": "lot", "id": id, "verdict": {"ok": true, "seq": 6}}))
            .await;
    }
    assert!(bid.await.unwrap().unwrap().ok && later.await.unwrap().unwrap().ok);
}

#[tokio::test]
async fn a_timed_out_bid_keeps_its_sent_time_when_the_caller_retries() {
    let (edge, url) = Edge::start().await;
    let (socket, mut notices) = Socket::open(SocketOptions {
        nodes: vec![url],
        bid_patience: Duration::from_millis(timing::window_ms(50)),
        ..SocketOptions::default()
    });
    socket.join("lot").await;
    let mut conn = edge.accept().await;
    conn.expect("join").await;
    for now in [70_000, 80_000] {
        conn.send_frame(clock(now, false)).await;
        notice(
            &mut notices,
            |n| matches!(n, SocketEvent::Clock { countdown, .. } if countdown.now == now),
        )
        .await;
        let bidding = socket.clone();
        let bid = tokio::spawn(async move { bidding.bid("lot", 500, "k1").await });
        assert_eq!(conn.expect("bid").await["sent"], 70_000);
        assert!(matches!(bid.await.unwrap(), Err(BidError::Unknown)));
    }
}

#[tokio::test]
async fn only_retryable_errors_are_retried() {
    // Error code, and whether the bid is retried.
    for (code, again) in [
        ("timeout", true),
        ("unavailable", true),
        ("busy", true),
        ("rate", false),
        ("auth", false),
    ] {
        let (edge, url) = Edge::start().await;
        let (socket, _notices) = open(&[&url], None);
        let bid = tokio::spawn(async move { socket.bid("lot", 500, "k1").await });
        let mut conn = edge.accept().await;
        let first = conn.expect("bid").await;
        conn.send_frame(json!({"t": "verdict", "a": "lot", "id": "k1", "problem": {"code": code, "status": 400}}))
            .await;
        if again {
            assert_eq!(conn.expect("bid").await, first, "{code}");
            conn.send_frame(json!({"t": "verdict", "a": "lot", "id": "k1", "verdict": {"ok": false, "code": "low"}}))
                .await;
            assert_eq!(bid.await.unwrap().unwrap().code.as_deref(), Some("low"));
        } else {
            assert!(matches!(bid.await.unwrap(), Err(BidError::Refused(p)) if p.code == code));
        }
    }
}

#[tokio::test]
async fn a_reconnect_resumes_after_the_last_event() {
    let (edge, url) = Edge::start().await;
    let (socket, mut notices) = open(&[&url], None);
    socket.join("lot").await;
    let mut conn = edge.accept().await;
    assert_eq!(conn.expect("join").await, json!({"t": "join", "a": "lot"}));
    conn.snap(4).await;
    conn.event(5).await;
    notice(
        &mut notices,
        |n| matches!(n, SocketEvent::Event { event, .. } if event.seq == 5),
    )
    .await;
    conn.close(4503).await;
    notice(&mut notices, |n| {
        matches!(
            n,
            SocketEvent::Lost {
                code: Some(4503),
                last: false,
                ..
            }
        )
    })
    .await;
    let mut conn = edge.accept().await;
    assert_eq!(
        conn.expect("join").await,
        json!({"t": "join", "a": "lot", "epoch": 7, "offset": 5})
    );
    conn.send_frame(json!({"t": "resumed", "a": "lot", "epoch": 7, "offset": 5}))
        .await;
    let resumed = notice(&mut notices, |n| matches!(n, SocketEvent::Resumed { .. })).await;
    assert!(matches!(
        resumed,
        SocketEvent::Resumed {
            position: Position { epoch: 7, offset: 5 },
            ..
        }
    ));
}

#[tokio::test]
async fn a_join_is_retried_after_a_transient_error() {
    let (edge, url) = Edge::start().await;
    let (socket, mut notices) = open(&[&url], None);
    socket.join("lot").await;
    let mut conn = edge.accept().await;
    conn.expect("join").await;
    let refused =
        |code: &str| json!({"t": "problem", "a": "lot", "problem": {"code": code, "title": "", "status": 503}});
    conn.send_frame(refused("unavailable")).await;
    assert_eq!(conn.expect("join").await, json!({"t": "join", "a": "lot"}));
    conn.snap(4).await;
    notice(&mut notices, |n| matches!(n, SocketEvent::Snap { .. })).await;
}

#[tokio::test]
async fn a_gap_is_reported_and_resumed_once() {
    let (edge, url) = Edge::start().await;
    let (socket, mut notices) = open(&[&url], None);
    socket.join("lot").await;
    let mut conn = edge.accept().await;
    conn.expect("join").await;
    conn.snap(4).await;
    conn.event(6).await;
    conn.event(7).await;
    assert_eq!(conn.expect("join").await["offset"], 4);
    notice(&mut notices, |n| matches!(n, SocketEvent::Gap { have: 4, got: 6, .. })).await;
    // The resume delivers the missing events. A second join would arrive before the leave below.
    conn.send_frame(json!({"t": "resumed", "a": "lot", "epoch": 7, "offset": 4}))
        .await;
    for seq in 5..=7 {
        conn.event(seq).await;
    }
    notice(&mut notices, |n| matches!(n, SocketEvent::Resumed { .. })).await;
    for seq in 5..=7 {
        notice(
            &mut notices,
            |n| matches!(n, SocketEvent::Event { event, .. } if event.seq == seq),
        )
        .await;
    }
    socket.leave("lot").await;
    conn.expect("leave").await;
}

#[tokio::test]
async fn a_refused_token_ends_the_socket() {
    let (edge, url) = Edge::start().await;
    let (socket, mut notices) = open(&[&url], Some("expired"));
    let mut conn = edge.accept().await;
    conn.expect("hello").await;
    conn.close(4401).await;
    notice(&mut notices, |n| {
        matches!(
            n,
            SocketEvent::Lost {
                code: Some(4401),
                last: true,
                ..
            }
        )
    })
    .await;
    assert!(notices.recv().await.is_none());
    assert!(matches!(socket.bid("lot", 1, "k").await, Err(BidError::Closed)));
}

#[tokio::test]
async fn more_bids_than_the_bound_are_not_sent() {
    let (edge, url) = Edge::start().await;
    let options = SocketOptions {
        nodes: vec![url],
        bids_max: 1,
        ..SocketOptions::default()
    };
    let (socket, _notices) = Socket::open(options);
    let waiting = tokio::spawn({
        let socket = socket.clone();
        async move { socket.bid("lot", 1, "k1").await }
    });
    let mut conn = edge.accept().await;
    conn.expect("bid").await;
    assert!(matches!(socket.bid("lot", 2, "k2").await, Err(BidError::Full)));
    waiting.abort();
}

#[tokio::test]
async fn state_mode_skips_bids_without_a_gap_and_survives_a_reconnect() {
    let (edge, url) = Edge::start().await;
    let (socket, mut notices) = open(&[&url], None);
    socket.join_state("lot", None).await;
    let mut conn = edge.accept().await;
    assert_eq!(
        conn.expect("join").await,
        json!({"t": "join", "a": "lot", "mode": "state"})
    );
    conn.snap(3).await;
    let events = json!([{"seq": 8, "ty": "bid"}, {"seq": 9, "ty": "close"}]);
    let frames = json!([
        {"t": "state", "a": "lot", "price": 50, "least": 60, "seq": 9, "bids": 7, "events": events},
        {"t": "weather", "sun": true},
        {"t": "clock", "a": "lot", "now": 5, "s": 1.5, "err_ms": 2, "held": false},
        {"t": "counts", "a": "lot", "viewers": 4},
    ]);
    conn.send_frame(json!({"t": "batch", "a": "lot", "frames": frames}))
        .await;
    notice(&mut notices, |n| matches!(n, SocketEvent::Snap { .. })).await;
    let mut seen = Vec::new();
    for _ in 0..5 {
        seen.push(match notices.recv().await.unwrap() {
            SocketEvent::Event { event, .. } => format!("{} {}", event.ty, event.seq),
            SocketEvent::State { price, .. } => format!("state {price}"),
            SocketEvent::Clock { countdown, .. } => format!("clock {}", countdown.now),
            SocketEvent::Counts { viewers, .. } => format!("counts {viewers}"),
            other => panic!("{other:?}"),
        });
    }
    assert_eq!(seen, ["bid 8", "close 9", "state 50", "clock 5", "counts 4"]);
    drop(conn);
    let join = edge.accept().await.expect("join").await;
    assert_eq!(
        join,
        json!({"t": "join", "a": "lot", "mode": "state", "epoch": 7, "offset": 9})
    );
}

#[tokio::test]
async fn time_to_bid_uses_the_delay_that_the_current_edge_reported() {
    let (edge, url) = Edge::start().await;
    let (socket, mut notices) = Socket::open(SocketOptions {
        nodes: vec![url],
        ping_every: Duration::from_secs(3_600),
        silence_max: Duration::from_secs(3_600),
        ..SocketOptions::default()
    });
    // A stalled clock, and a delay beyond the cap, make the result independent of real time.
    let mut distant = clock(8_000_000, true);
    distant["delay_ms"] = json!(1_000);
    for frame in [distant.clone(), json!({"t": "batch", "a": "lot", "frames": [distant]})] {
        let mut conn = edge.accept().await;
        let ping = conn.expect("ping").await;
        conn.send_frame(json!({"t": "pong", "c": ping["c"], "s": 5.0})).await;
        conn.send_frame(json!({"t": "counts", "a": "lot", "viewers": 1})).await;
        notice(&mut notices, |n| matches!(n, SocketEvent::Counts { .. })).await;
        assert_eq!(socket.time_to_bid("lot"), None);
        conn.send_frame(frame).await;
        notice(&mut notices, |n| matches!(n, SocketEvent::Clock { .. })).await;
        let shown = socket.time_to_bid("lot");
        assert!(
            matches!(shown, Some(CountdownDisplay::Left { left_ms: 999_500, .. })),
            "{shown:?}"
        );
    }
}

#[tokio::test]
async fn an_event_is_never_timestamped_before_it_was_sent() {
    let (edge, url) = Edge::start().await;
    let (socket, mut notices) = Socket::open(SocketOptions {
        nodes: vec![url],
        notices_max: 1,
        ..SocketOptions::default()
    });
    socket.join("lot").await;
    let mut conn = edge.accept().await;
    conn.0.get_ref().set_nodelay(true).unwrap();
    notice(&mut notices, |n| matches!(n, SocketEvent::Joining { .. })).await;
    conn.expect("join").await;
    conn.snap(4).await;
    for seq in 5..8 {
        conn.event(seq).await;
    }
    // The socket has started on these messages, and is blocked on the full channel when the next one is sent.
    notice(&mut notices, |n| matches!(n, SocketEvent::Snap { .. })).await;
    let sent = Instant::now();
    conn.event(8).await;
    // Lets the runtime poll for I/O, so that the socket finds the new message without waiting.
    tokio::task::yield_now().await;
    let is_last = |n: &SocketEvent| matches!(n, SocketEvent::Event { event, .. } if event.seq == 8);
    let last = notice(&mut notices, is_last).await;
    assert!(matches!(last, SocketEvent::Event { at, .. } if at >= sent), "{last:?}");
}

const BUSY_DELAY: Duration = Duration::from_millis(2_100);

#[tokio::test]
async fn a_busy_edge_is_asked_again_no_earlier_than_it_says() {
    let ((one, url1), (two, url2)) = (Edge::start().await, Edge::start().await);
    let (socket, _notices) = open(&[&url1, &url2], None);
    let (mut refused, _) = one.0.accept().await.unwrap();
    assert!(refused.read(&mut [0; 4096]).await.unwrap() > 0);
    let body = r#"{"code":"busy","retry_after_ms":300}"#;
    let response = format!("HTTP/1.1 503 Busy\r\ncontent-length: {}\r\n\r\n{body}", body.len());
    let refused_at = Instant::now();
    refused.write_all(response.as_bytes()).await.unwrap();
    let mut conn = tokio::select! {
        conn = one.accept() => conn,
        _ = two.accept() => panic!("the socket moved to another edge"),
    };
    assert!(refused_at.elapsed() >= Duration::from_millis(300));

    socket.join("lot").await;
    socket.chat("lot", "m1", "hello").await;
    conn.expect("join").await;
    conn.expect("chat").await;
    // Longer than the delays that the socket would choose itself.
    let problem = json!({"code": "busy", "status": 503, "retry_after_ms": BUSY_DELAY.as_millis()});
    let refused_at = Instant::now();
    conn.send_frame(json!({"t": "problem", "a": "lot", "problem": problem}))
        .await;
    conn.send_frame(json!({"t": "problem", "a": "lot", "id": "m1", "problem": problem}))
        .await;
    for frame in ["join", "chat"] {
        conn.expect(frame).await;
        assert!(refused_at.elapsed() >= BUSY_DELAY, "{frame}");
    }
}

#[tokio::test]
async fn a_bid_ends_a_spectators_wait_and_asks_for_priority() {
    let (edge, url) = Edge::start().await;
    let (socket, mut notices) = open(&[&url], Some("secret"));
    let refuse = async || {
        let (mut refused, _) = edge.0.accept().await.unwrap();
        let mut request = [0; 4096];
        let length = refused.read(&mut request).await.unwrap();
        let body = r#"{"code":"busy","retry_after_ms":3600000}"#;
        let response = format!("HTTP/1.1 503 Busy\r\ncontent-length: {}\r\n\r\n{body}", body.len());
        refused.write_all(response.as_bytes()).await.unwrap();
        String::from_utf8_lossy(&request[..length]).into_owned()
    };
    assert!(refuse().await.starts_with("GET /ws HTTP"));
    assert!(matches!(notices.recv().await, Some(SocketEvent::Lost { .. })));
    tokio::select! {
        verdict = socket.bid("lot", 1_000, "k") => panic!("{verdict:?}"),
        request = refuse() => assert!(request.starts_with("GET /ws?priority=bid "), "{request}"),
    }
}

#[tokio::test]
async fn a_new_chat_epoch_resends_only_the_unconfirmed_messages() {
    let (edge, url) = Edge::start().await;
    let (socket, _notices) = open(&[&url], Some("secret"));
    let mut conn = edge.accept().await;
    conn.expect("hello").await;
    let user = json!({"id": "ann", "name": "Ann", "roles": []});
    conn.send_frame(json!({"t": "hello", "node": 1, "s": 1.0, "user": user}))
        .await;
    socket.join("lot").await;
    conn.expect("join").await;
    for id in ["echoed", "posted", "lost"] {
        socket.chat("lot", id, "hello").await;
        assert_eq!(conn.expect("chat").await["id"], id);
    }
    let line = |epoch: u64, from: &str, id: &str| {
        let chat = json!({"chat_epoch": epoch, "cseq": 1, "from": from, "name": from, "id": id, "text": "hello"});
        json!({"t": "chat", "a": "lot", "chat": chat})
    };
    conn.send_frame(line(1, "ann", "echoed")).await;
    conn.send_frame(json!({"t": "posted", "a": "lot", "id": "posted"}))
        .await;
    // Ids are unique only per sender.
    let changed_at = Instant::now();
    conn.send_frame(line(2, "bob", "lost")).await;
    assert_eq!(conn.expect("chat").await["id"], "lost");
    assert!(changed_at.elapsed() < timing::limit(Duration::from_secs(1)));
}
