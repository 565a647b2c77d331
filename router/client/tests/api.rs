//! Failover of HTTP calls between nodes, and the admin changes that must not fail over.
#![allow(clippy::unwrap_used, clippy::expect_used, missing_docs)]

use client::api::{AdminError, admin};
use client::{Api, ApiError, ApiOptions};
use std::{
    io::{Read, Write},
    net::TcpListener,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

/// A mock node that answers its first request with 503 and later ones with 200. Once `gone` is set, it closes every
/// connection.
fn node(gone: Arc<AtomicBool>) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    std::thread::spawn(move || {
        for (n, stream) in listener.incoming().enumerate() {
            let mut stream = stream.unwrap();
            if gone.load(Ordering::Relaxed) {
                continue;
            }
            let mut request = [0; 4096];
            let _ = stream.read(&mut request);
            let (status, body) = match n {
                0 => (
                    "503 Service Unavailable",
                    r#"{"code":"unavailable","title":"","status":503}"#,
                ),
                _ => ("200 OK", r#"{"items":[]}"#),
            };
            let length = body.len();
            let response = format!("HTTP/1.1 {status}\r\ncontent-length: {length}\r\nconnection: close\r\n\r\n{body}");
            let _ = stream.write_all(response.as_bytes());
        }
    });
    url
}

/// Failover still works after the client has wrapped around the node list.
#[tokio::test]
async fn fails_over_after_wrapping_around_the_node_list() {
    let gone = Arc::new(AtomicBool::new(false));
    let nodes = vec![node(gone.clone()), node(Arc::default())];
    let api = Api::new(ApiOptions {
        nodes,
        ..ApiOptions::default()
    });
    let api = api.unwrap();
    api.bidders("lot").await.unwrap();
    gone.store(true, Ordering::Relaxed);
    api.bidders("lot").await.unwrap();
}

/// A retry would reach the second response, which is no plan, and fail as malformed.
#[tokio::test]
async fn a_map_change_is_sent_once() {
    let api = Api::new(ApiOptions {
        nodes: vec![node(Arc::default())],
        ..ApiOptions::default()
    });
    let request = admin::MapChangeRequest {
        change: admin::MapChange::Rebalance {},
        dry_run: false,
        version: None,
        force: None,
    };
    let error = api.unwrap().change_map(&request).await.unwrap_err();
    assert!(
        matches!(&error, AdminError::Api(ApiError::Unknown(why)) if why.starts_with("unavailable")),
        "{error}"
    );
}
