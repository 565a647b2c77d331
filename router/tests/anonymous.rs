//! Limits on unauthenticated clients: guests, reads, connections and stalled sockets.

use auction::{Id, Rights};
use reqwest::Method;
use router::{Options, auth::Tokens};
use router_testkit::harness::{TestEdge, options, send_json};
use router_testkit::wait::wait_until;
use serde_json::json;
use std::time::Duration;
use testkit::timing;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    time::timeout,
};
use tokio_tungstenite::tungstenite::{ClientRequestBuilder, Error};

const TIMEOUT: Duration = Duration::from_secs(20);

#[tokio::test]
async fn guests_sell_only_if_enabled() {
    let usual = Options::default().guest_sellers;
    // guest_sellers | role | status
    for (guest_sellers, role, status) in [(usual, "seller", 403), (usual, "bidder", 200), (true, "seller", 200)] {
        let kit = TestEdge::with(Options {
            guest_sellers,
            ..options()
        })
        .await;
        let params = json!({ "role": role });
        let (got, response) = kit.call(Method::POST, "/api/v1/auth/guest", None, params).await;
        assert_eq!(got.as_u16(), status, "{guest_sellers}, {role}: {response}");
    }
}

#[tokio::test]
async fn a_guests_next_token_is_for_the_same_guest() {
    let kit = TestEdge::new().await;
    // token's user | token's TTL in ms | status | prefix of the new token's user
    let table = [
        ("guest-sue-1", 60_000, 200, "guest-sue-1"),
        ("guest-sue-1", 0, 401, ""),
        ("m-sue", 60_000, 200, "guest-anon-"),
    ];
    for (who, token_ttl_ms, status, next) in table {
        let tokens = Tokens::new(&Options {
            token_ttl_ms,
            ..options()
        });
        let rights = Rights::BIDDER.and(Rights::SELLER);
        let (token, held) = tokens.mint(&Id::parse(who).unwrap(), "Sue", rights).unwrap();
        let request = kit.http.post(kit.url("/api/v1/auth/guest")).bearer_auth(token);
        let (got, response) = send_json(request.json(&json!({"name": "Bob"}))).await;
        assert_eq!(got.as_u16(), status, "{who}: {response}");
        let id = response["user"]["id"].as_str().unwrap_or_default();
        assert!(id.starts_with(next), "{who}: {response}");
        if id == who {
            assert_eq!(
                response["user"],
                json!({"id": who, "name": "Sue", "roles": ["bidder", "seller"]})
            );
            assert!(response["expires_at_ms"].as_u64().unwrap() > held.expires_at_ms + 3_600_000);
        }
    }
}

#[tokio::test]
async fn anonymous_reads_are_limited_by_address() {
    let kit = TestEdge::with(Options {
        reads_per_s: 1,
        loopback_unlimited: false,
        ..options()
    })
    .await;
    let ann = kit.member("ann");
    // caller | path | status | remaining quota or Retry-After
    let table = [
        (None, "auctions", 200, "\"read\";r=3"),
        (None, "search", 503, "\"read\";r=2"), // this edge has no archive
        (None, "auctions/none/export", 404, "\"read\";r=1"),
        (None, "auctions/none/chat/history", 404, "\"read\";r=0"),
        (None, "auctions", 429, "1"),
        (None, "auctions?state=live,scheduled", 200, ""), // the front page's query
        (Some(&ann), "auctions", 200, "\"command\";r=3999999"),
    ];
    let began = std::time::Instant::now();
    for (who, path, status, left) in table {
        let mut request = kit.http.get(kit.url(&format!("/api/v1/{path}")));
        if let Some(who) = who {
            request = request.bearer_auth(&who.token);
        }
        let response = request.send().await.unwrap();
        // After a second the read bucket has regained a token, so the exact counts no longer apply.
        if who.is_none() && !left.is_empty() && began.elapsed().as_secs() >= 1 && !timing::enforced() {
            assert!(
                response.status() == status || status == 429,
                "{path}: {}",
                response.status()
            );
            continue;
        }
        let header = if status == 429 { "retry-after" } else { "ratelimit" };
        let said = response
            .headers()
            .get(header)
            .map_or("", |value| value.to_str().unwrap());
        assert_eq!((response.status().as_u16(), said), (status, left), "{path}");
    }
}

#[tokio::test]
async fn one_address_leaves_sockets_for_others() {
    let kit = TestEdge::with(Options {
        address_sockets_max: 1,
        loopback_unlimited: false,
        ..options()
    })
    .await;
    // Connects directly or through a local proxy. An error holds the status and Retry-After.
    let open = async |forwarded: bool| {
        let mut request = ClientRequestBuilder::new(format!("ws://{}/ws", kit.addr).parse().unwrap());
        if forwarded {
            request = request.with_header("x-forwarded-for", "192.0.2.7");
        }
        match tokio_tungstenite::connect_async(request).await {
            Ok((socket, _)) => Ok(socket),
            Err(Error::Http(refused)) => {
                let later = refused.headers()["retry-after"].to_str().unwrap().to_owned();
                Err((refused.status().as_u16(), later))
            }
            Err(error) => panic!("{error}"),
        }
    };
    let first = open(true).await.unwrap();
    assert_eq!(open(true).await.err(), Some((429, "2".to_owned())));
    let other = open(false).await.unwrap();
    drop(first);
    wait_until("the socket has closed", async || kit.edge.sockets() <= 1).await;
    assert!(open(true).await.is_ok(), "there is room again");
    drop(other);
}

/// A raw WebSocket connection that does not answer pings.
async fn bare(kit: &TestEdge) -> TcpStream {
    let mut stream = TcpStream::connect(kit.addr).await.unwrap();
    let head = "GET /ws HTTP/1.1\r\nhost: x\r\nconnection: upgrade\r\nupgrade: websocket\r\n\
                sec-websocket-version: 13\r\nsec-websocket-key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n";
    stream.write_all(head.as_bytes()).await.unwrap();
    stream
}

/// An unauthenticated bid frame. The mask is zero, so the payload is sent as is.
fn bid() -> Vec<u8> {
    let text = r#"{"t":"bid","a":"tea","id":"k","amount":1}"#;
    let mut frame = vec![0x81, 0x80 | text.len() as u8, 0, 0, 0, 0];
    frame.extend(text.as_bytes());
    frame
}

#[tokio::test]
async fn a_socket_that_stops_in_the_middle_of_a_frame_is_closed() {
    let kit = TestEdge::with(Options {
        ping_interval_ms: 50,
        idle_timeout_ms: 200,
        ..options()
    })
    .await;
    for sent in [0, 1, 20] {
        let mut stream = bare(&kit).await;
        stream.write_all(&bid()[..sent]).await.unwrap();
        let mut received = Vec::new();
        let end = timeout(timing::limit(TIMEOUT), stream.read_to_end(&mut received)).await;
        assert!(end.is_ok(), "the connection stayed open after {sent} bytes");
        // The last frame: a close, 4408.
        let received = String::from_utf8_lossy(&received);
        assert!(received.ends_with("\x06\x11\x38slow"), "{sent} bytes: {received}");
    }
}

#[tokio::test]
async fn a_socket_that_never_reads_is_closed() {
    let kit = TestEdge::with(Options {
        write_timeout_ms: 100,
        frames_per_s: 1_000_000,
        ..options()
    })
    .await;
    let mut stream = bare(&kit).await;
    let bids = bid().repeat(100);
    // Unread replies fill the socket until the server's write times out and it disconnects.
    let asks = async { while stream.write_all(&bids).await.is_ok() {} };
    assert!(
        timeout(timing::limit(TIMEOUT), asks).await.is_ok(),
        "the connection stayed open"
    );
}
