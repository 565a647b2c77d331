//! Token refresh against a mock node that counts refreshes.
#![allow(clippy::unwrap_used, clippy::expect_used, missing_docs)]

use client::{Api, ApiOptions};
use futures_util::future::join_all;
use parking_lot::Mutex;
use std::{
    io::{Read, Write},
    net::{TcpListener, TcpStream},
    sync::Arc,
    time::{Duration, SystemTime},
};

/// Lifetime of an access token.
const TOKEN_LIFETIME: Duration = Duration::from_secs(600);

/// A mock node with one session. After n refreshes, its access token is `t{n}` and its refresh token `k{n}`.
#[derive(Default)]
struct Node {
    refreshes: u64,
    /// The oldest access token that is still valid.
    oldest_valid: u64,
    /// Number of refresh requests to reject with 429.
    busy: u64,
}

impl Node {
    /// Returns the response's status and body.
    fn respond(&mut self, request: &str) -> (&'static str, String) {
        let refused = |code: &str| ("401 Unauthorized", format!(r#"{{"code":"{code}"}}"#));
        if request.starts_with("POST /api/v1/auth/refresh ") {
            if self.busy > 0 {
                self.busy -= 1;
                return ("429 Too Many Requests", r#"{"code":"rate"}"#.into());
            }
            if !request.ends_with(&format!(r#"{{"refresh_token":"k{}"}}"#, self.refreshes)) {
                return refused("session_ended");
            }
            self.refreshes += 1;
            let (n, ends) = (
                self.refreshes,
                SystemTime::UNIX_EPOCH.elapsed().unwrap() + TOKEN_LIFETIME,
            );
            let ends = ends.as_millis();
            let session =
                format!(r#"{{"token":"t{n}","refresh_token":"k{n}","expires_at_ms":{ends},"user":{{"id":"m-1"}}}}"#);
            return ("200 OK", session);
        }
        let is_valid = (self.oldest_valid..=self.refreshes).any(|n| request.contains(&format!("Bearer t{n}\r\n")));
        if is_valid {
            ("200 OK", r#"{"items":[]}"#.into())
        } else {
            refused("auth")
        }
    }
}

/// Reads a complete request.
fn read_request(stream: &mut TcpStream) -> String {
    let (mut request, mut buffer) = (String::new(), [0; 4096]);
    loop {
        let n = stream.read(&mut buffer).unwrap();
        request.push_str(std::str::from_utf8(&buffer[..n]).unwrap());
        let end = if request.starts_with("POST") { "}" } else { "\r\n\r\n" };
        if n == 0 || request.ends_with(end) {
            return request;
        }
    }
}

fn serve(node: Arc<Mutex<Node>>) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    std::thread::spawn(move || {
        for stream in listener.incoming() {
            let (mut stream, node) = (stream.unwrap(), node.clone());
            std::thread::spawn(move || {
                let request = read_request(&mut stream);
                let (status, body) = node.lock().respond(&request);
                let length = body.len();
                let response =
                    format!("HTTP/1.1 {status}\r\ncontent-length: {length}\r\nconnection: close\r\n\r\n{body}");
                let _ = stream.write_all(response.as_bytes());
            });
        }
    });
    url
}

#[tokio::test]
async fn concurrent_calls_share_one_refresh_and_tokens_renew_before_expiry() {
    let node = Arc::new(Mutex::new(Node::default()));
    let url = serve(node.clone());
    // The second URL cannot refresh tokens.
    let nodes = vec![url.clone(), format!("{url}/second")];
    let api = Api::new(ApiOptions {
        nodes,
        ..ApiOptions::default()
    });
    let api = api.unwrap().with_refresh_token("k0").await.unwrap();
    let mut session = api.session().unwrap();
    // The first token expires early.
    node.lock().oldest_valid = 2;
    let callers: Vec<Api> = (0..8).map(|n| api.pinned(n % 2)).collect();
    for result in join_all(callers.iter().map(|api| api.bidders("lot"))).await {
        result.unwrap();
    }
    assert_eq!(session.borrow_and_update().refresh_token.as_deref(), Some("k2"));

    // The background task refreshes without any call, although its first attempt fails.
    node.lock().busy = 1;
    tokio::time::pause();
    tokio::time::advance(TOKEN_LIFETIME * 9 / 10).await;
    tokio::time::resume();
    session.changed().await.unwrap();
    assert_eq!(session.borrow().refresh_token.as_deref(), Some("k3"));

    // Another client has used the refresh token.
    *node.lock() = Node {
        refreshes: 9,
        oldest_valid: 9,
        busy: 0,
    };
    assert_eq!(api.bidders("lot").await.unwrap_err().code(), Some("session_ended"));
}
