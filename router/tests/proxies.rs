//! What reverse proxies, load balancers and third-party clients expect of the HTTP listener.

use reqwest::Method;
use router::Options;
use router_testkit::harness::{TestEdge, options};
use std::time::Duration;
use testkit::timing;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    time::{sleep, timeout},
};

#[tokio::test]
async fn whip_and_whep_respond_to_get_and_options() {
    let kit = TestEdge::new().await;
    for path in ["/whip/tea", "/whep/tea", "/media/pub-tea"] {
        let response = kit.http.get(kit.url(path)).send().await.unwrap();
        assert_eq!(response.status(), 204, "{path}");
    }
    for path in ["/whip/not,an,id", "/whep/not,an,id"] {
        let response = kit.http.get(kit.url(path)).send().await.unwrap();
        assert_eq!(response.status(), 404, "{path}");
    }
    for path in ["/whip/tea", "/whep/tea"] {
        let plain = || kit.http.request(Method::OPTIONS, kit.url(path));
        let preflight = plain().header("access-control-request-method", "POST");
        for (request, status) in [(plain(), 200), (preflight, 204)] {
            let response = request.send().await.unwrap();
            assert_eq!(response.status(), status, "{path}");
            assert_eq!(response.headers()["accept-post"], "application/sdp", "{path}");
        }
    }
}

#[tokio::test]
async fn cors_allows_the_headers_of_tus_clients() {
    let kit = TestEdge::new().await;
    let preflight = kit.http.request(Method::OPTIONS, kit.url("/api/v1/uploads/1"));
    let response = preflight
        .header("access-control-request-method", "PATCH")
        .send()
        .await
        .unwrap();
    let allowed = response.headers()["access-control-allow-headers"].to_str().unwrap();
    for name in [
        "tus-resumable",
        "upload-offset",
        "x-http-method-override",
        "x-request-id",
        "x-requested-with",
    ] {
        assert!(allowed.split(", ").any(|allowed| allowed == name), "{name}");
    }
}

/// Sends one request on a connection and reads its response, which has no body.
async fn round_trip(stream: &mut TcpStream) {
    stream
        .write_all(b"GET /whip/tea HTTP/1.1\r\nhost: x\r\n\r\n")
        .await
        .unwrap();
    let mut response = Vec::new();
    while !response.ends_with(b"\r\n\r\n") {
        response.push(stream.read_u8().await.expect("the connection was closed"));
    }
}

async fn assert_closes(stream: &mut TcpStream) {
    let mut rest = Vec::new();
    let end = timeout(timing::limit(Duration::from_secs(20)), stream.read_to_end(&mut rest)).await;
    assert!(end.is_ok(), "the connection stayed open");
}

#[tokio::test]
async fn an_idle_connection_outlives_the_header_timeout_but_a_slow_head_does_not() {
    let header_timeout_ms = timing::window_ms(300);
    let kit = TestEdge::with(Options {
        header_timeout_ms,
        keep_alive_ms: 3_600_000,
        ..options()
    })
    .await;
    let mut stream = TcpStream::connect(kit.addr).await.unwrap();
    round_trip(&mut stream).await;
    sleep(Duration::from_millis(header_timeout_ms * 3)).await;
    round_trip(&mut stream).await;

    stream.write_all(b"GET / HTTP/1.1\r\nx-slow: ").await.unwrap();
    let dribble = async {
        while stream.write_all(b"a").await.is_ok() {
            sleep(Duration::from_millis(50)).await;
        }
    };
    let end = timeout(timing::limit(Duration::from_secs(20)), dribble).await;
    assert!(end.is_ok(), "the connection stayed open");
}

#[tokio::test]
async fn an_idle_connection_closes_after_the_keep_alive_timeout() {
    let kit = TestEdge::with(Options {
        header_timeout_ms: 3_600_000,
        keep_alive_ms: timing::window_ms(300),
        ..options()
    })
    .await;
    let mut stream = TcpStream::connect(kit.addr).await.unwrap();
    round_trip(&mut stream).await;
    assert_closes(&mut stream).await;
}

#[tokio::test]
async fn a_crowded_listener_closes_idle_connections_early() {
    let kit = TestEdge::with(Options {
        header_timeout_ms: timing::window_ms(300),
        keep_alive_ms: 3_600_000,
        connections_max: 2,
        ..options()
    })
    .await;
    let mut first = TcpStream::connect(kit.addr).await.unwrap();
    round_trip(&mut first).await;
    let mut second = TcpStream::connect(kit.addr).await.unwrap();
    round_trip(&mut second).await;
    assert_closes(&mut second).await;
}

#[tokio::test]
async fn a_public_url_replaces_node_addresses_in_stream_keys_and_the_csp() {
    let kit = TestEdge::with(Options {
        public_url: "https://rush.example".into(),
        demo: false,
        ..options()
    })
    .await;
    let seller = kit.guest("seller").await;
    kit.draft(&seller, "tea").await;
    let request = kit.http.post(kit.url("/api/v1/auctions/tea/stream-key"));
    let response = request.bearer_auth(&seller.token).send().await.unwrap();
    let policy = response.headers()["content-security-policy"].to_str().unwrap();
    assert!(
        policy.contains("connect-src 'self';") && !policy.contains("10.0.0."),
        "{policy}"
    );
    let key: serde_json::Value = response.json().await.unwrap();
    assert_eq!(key["url"], "https://rush.example/whip/tea");
}
