//! Failover of HTTP calls between nodes, and the admin changes that must not fail over.
#![allow(clippy::unwrap_used, clippy::expect_used, missing_docs)]

use client::api::{AdminError, admin};
use client::media::{HttpSignaling, Signaling as _};
use client::{Api, ApiError, ApiOptions};
use parking_lot::Mutex;
use std::{
    io::{Read, Write},
    net::TcpListener,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant},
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

/// A mock node that sends these responses in order, the last one repeatedly. It records when each request arrived.
fn scripted(responses: &'static [(&'static str, &'static str)]) -> (String, Arc<Mutex<Vec<Instant>>>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let arrivals = Arc::new(Mutex::new(Vec::new()));
    let recorded = arrivals.clone();
    std::thread::spawn(move || {
        for (n, stream) in listener.incoming().enumerate() {
            let mut stream = stream.unwrap();
            let _ = stream.read(&mut [0; 4096]);
            recorded.lock().push(Instant::now());
            let ((head, body), end) = (responses[n.min(responses.len() - 1)], "connection: close\r\n\r\n");
            let response = format!("HTTP/1.1 {head}\r\ncontent-length: {}\r\n{end}{body}", body.len());
            let _ = stream.write_all(response.as_bytes());
        }
    });
    (url, arrivals)
}

const OK: (&str, &str) = ("200 OK", r#"{"items":[]}"#);
const BUSY: (&str, &str) = ("503 Busy\r\nretry-after: 60", r#"{"code":"busy","retry_after_ms":300}"#);

fn client(nodes: &[&String]) -> Api {
    let nodes = nodes.iter().map(ToString::to_string).collect();
    let options = ApiOptions::default();
    Api::new(ApiOptions { nodes, ..options }).unwrap()
}

#[tokio::test]
async fn a_busy_node_is_asked_again_after_the_delay_in_its_body() {
    let ((busy, arrivals), (other, hops)) = (scripted(&[BUSY, OK, BUSY, OK]), scripted(&[OK]));
    let api = client(&[&busy, &other]);
    api.bidders("lot").await.unwrap();
    // Even a call without an idempotency key.
    api.backup_shard(1).await.unwrap();
    let arrivals = arrivals.lock();
    assert_eq!((arrivals.len(), hops.lock().len()), (4, 0));
    assert!(
        arrivals
            .chunks(2)
            .all(|pair| pair[1] - pair[0] >= Duration::from_millis(300))
    );
}

#[tokio::test]
async fn a_call_fails_instead_of_retrying_earlier_than_it_was_told() {
    for response in [
        &[("503 Busy\r\nretry-after: 60", r#"{"code":"busy"}"#)],
        &[("503 Unavailable\r\nretry-after: 60", "a proxy's page")],
    ] {
        let (node, arrivals) = scripted(response);
        let error = client(&[&node]).bidders("lot").await.unwrap_err();
        assert!(matches!(error, ApiError::Unknown(_)), "{error}");
        assert_eq!(arrivals.lock().len(), 1);
    }
}

#[tokio::test]
async fn a_refused_offer_waits_for_the_same_node() {
    let ((busy, arrivals), (other, hops)) = (scripted(&[BUSY, OK]), scripted(&[OK]));
    let signaling = HttpSignaling::new(vec![busy, other], None).unwrap();
    signaling.offer(String::new()).await.unwrap_err();
    signaling.offer(String::new()).await.unwrap();
    let arrivals = arrivals.lock();
    assert_eq!((arrivals.len(), hops.lock().len()), (2, 0));
    assert!(arrivals[1] - arrivals[0] >= Duration::from_millis(300));
}
