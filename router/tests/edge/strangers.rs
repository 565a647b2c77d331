//! Limits on unauthenticated clients: guests, reads, connections and stalled sockets.

use crate::kit::{Kit, answer, options};
use auction::{Id, Rights};
use reqwest::Method;
use router::{Options, auth::Tokens};
use serde_json::json;
use std::time::Duration;
use testkit::timing;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    time::timeout,
};
use tokio_tungstenite::tungstenite::{ClientRequestBuilder, Error};

const PATIENCE: Duration = Duration::from_secs(20);

#[tokio::test]
async fn guests_sell_only_where_that_is_wanted() {
    let usual = Options::default().guest_sellers;
    // guest_sellers | role | status
    for (guest_sellers, role, status) in [(usual, "seller", 403), (usual, "bidder", 200), (true, "seller", 200)] {
        let kit = Kit::with(Options {
            guest_sellers,
            ..options()
        })
        .await;
        let wish = json!({ "role": role });
        let (got, told) = kit.call(Method::POST, "/api/v1/auth/guest", None, wish).await;
        assert_eq!(got.as_u16(), status, "{guest_sellers}, {role}: {told}");
    }
}

#[tokio::test]
async fn a_guests_next_token_is_for_the_same_guest() {
    let kit = Kit::new().await;
    // token's user | token's TTL in ms | status | prefix of the new token's user
    let table = [
        ("guest-sue-1", 60_000, 200, "guest-sue-1"),
        ("guest-sue-1", 0, 401, ""),
        ("m-sue", 60_000, 200, "guest-bob-"),
    ];
    for (who, token_ttl_ms, status, next) in table {
        let tokens = Tokens::new(&Options {
            token_ttl_ms,
            ..options()
        });
        let rights = Rights::BIDDER.and(Rights::SELLER);
        let (token, held) = tokens.mint(&Id::parse(who).unwrap(), "Sue", rights).unwrap();
        let request = kit.http.post(kit.url("/api/v1/auth/guest")).bearer_auth(token);
        let (got, told) = answer(request.json(&json!({"name": "Bob"}))).await;
        assert_eq!(got.as_u16(), status, "{who}: {told}");
        let id = told["user"]["id"].as_str().unwrap_or_default();
        assert!(id.starts_with(next), "{who}: {told}");
        if id == who {
            assert_eq!(
                told["user"],
                json!({"id": who, "name": "Sue", "roles": ["bidder", "seller"]})
            );
            assert!(told["expires_at_ms"].as_u64().unwrap() > held.expires_at_ms + 3_600_000);
        }
    }
}

#[tokio::test]
async fn who_reads_without_an_account_is_limited_by_address() {
    let kit = Kit::with(Options {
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
        let told = request.send().await.unwrap();
        // After a second the read bucket has regained a token, so the exact counts no longer apply.
        if who.is_none() && !left.is_empty() && began.elapsed().as_secs() >= 1 && !timing::enforced() {
            assert!(told.status() == status || status == 429, "{path}: {}", told.status());
            continue;
        }
        let header = if status == 429 { "retry-after" } else { "ratelimit" };
        let said = told.headers().get(header).map_or("", |value| value.to_str().unwrap());
        assert_eq!((told.status().as_u16(), said), (status, left), "{path}");
    }
}

#[tokio::test]
async fn one_address_leaves_sockets_for_others() {
    let kit = Kit::with(Options {
        address_sockets_max: 1,
        loopback_unlimited: false,
        ..options()
    })
    .await;
    // Connects directly or through a local proxy. An error holds the status and Retry-After.
    let open = async |handed_on: bool| {
        let mut request = ClientRequestBuilder::new(format!("ws://{}/ws", kit.addr).parse().unwrap());
        if handed_on {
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
    while kit.edge.sockets() > 1 {
        tokio::task::yield_now().await;
    }
    assert!(open(true).await.is_ok(), "there is room again");
    drop(other);
}

/// A raw WebSocket connection that does not answer pings.
async fn bare(kit: &Kit) -> TcpStream {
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
    let kit = Kit::with(Options {
        ping_ms: 50,
        silence_ms: 200,
        ..options()
    })
    .await;
    for sent in [0, 1, 20] {
        let mut stream = bare(&kit).await;
        stream.write_all(&bid()[..sent]).await.unwrap();
        let mut heard = Vec::new();
        let end = timeout(timing::limit(PATIENCE), stream.read_to_end(&mut heard)).await;
        assert!(end.is_ok(), "held for ever after {sent} bytes");
        // The last frame: a close, 4408.
        let heard = String::from_utf8_lossy(&heard);
        assert!(heard.ends_with("\x06\x11\x38slow"), "{sent} bytes: {heard}");
    }
}

#[tokio::test]
async fn a_socket_that_asks_and_never_reads_is_closed() {
    let kit = Kit::with(Options {
        send_ms: 100,
        line_ms: 0,
        frames_per_s: 1_000_000,
        ..options()
    })
    .await;
    let mut stream = bare(&kit).await;
    let bids = bid().repeat(100);
    // Unread replies fill the socket until the server's write times out and it disconnects.
    let asks = async { while stream.write_all(&bids).await.is_ok() {} };
    assert!(timeout(timing::limit(PATIENCE), asks).await.is_ok(), "held for ever");
}
