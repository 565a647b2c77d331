//! What PortOne's SDK cannot reach: idempotency keys, broken connections, webhook delivery and snapshots.

use crate::{API_SECRET, CHANNEL_KEY, FakePortOne, Fault, Faults, Method, Options, STORE_ID};
use axum::http::{HeaderMap, StatusCode};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::time::Duration;
use testkit::polling::wait_until;

const KEY: &str = "\"0123456789abcdef\"";

fn payment(id: &str) -> Value {
    json!({
        "storeId": STORE_ID,
        "channelKey": CHANNEL_KEY,
        "paymentId": id,
        "orderName": "찻잔",
        "totalAmount": 10_000,
        "currency": "KRW",
        "payMethod": "CARD",
    })
}

/// A stand-in whose payment `first` is paid, with no queued webhooks.
async fn start_paid() -> FakePortOne {
    let portone = FakePortOne::start(Options::default()).await.unwrap();
    portone.change_store(|store| store.manual_confirm = false);
    portone.request_payment(payment("first"), Method::Card).unwrap();
    portone.take_webhooks();
    portone
}

/// Cancels without the compare-and-set, so that only the key prevents a repeat.
async fn refund(portone: &FakePortOne, key: &str, amount: u64) -> reqwest::Result<(u16, Value)> {
    let http = reqwest::Client::builder().tls_certs_only([]).no_proxy().build()?;
    let response = http
        .post(format!("{}/payments/first/cancel", portone.url()))
        .header("authorization", format!("PortOne {API_SECRET}"))
        .header("idempotency-key", key)
        .json(&json!({"reason": "반품", "amount": amount}))
        .send()
        .await?;
    Ok((response.status().as_u16(), response.json().await?))
}

fn refund_count(portone: &FakePortOne) -> usize {
    portone.books().charges[0].refunds.len()
}

#[tokio::test]
async fn a_key_replays_its_response_for_three_hours() {
    let portone = start_paid().await;
    let first = refund(&portone, KEY, 100).await.unwrap();
    portone.advance_clock(Duration::from_secs(170 * 60));
    assert_eq!(refund(&portone, KEY, 100).await.unwrap(), first);
    assert_eq!(refund_count(&portone), 1);

    portone.advance_clock(Duration::from_secs(10 * 60));
    refund(&portone, KEY, 100).await.unwrap();
    assert_eq!(refund_count(&portone), 2);
    assert_eq!(portone.books().faults["expired_key"], 1);
}

#[tokio::test]
async fn malformed_and_reused_keys_are_refused() {
    let portone = start_paid().await;
    refund(&portone, KEY, 100).await.unwrap();
    let too_long = format!("\"{}\"", "k".repeat(257));
    for key in [KEY, "0123456789abcdefgh", "\"0123456789abcde\"", too_long.as_str()] {
        assert_eq!(refund(&portone, key, 200).await.unwrap().0, 400, "{key}");
    }
    assert_eq!(refund_count(&portone), 1);
}

#[tokio::test]
async fn a_request_outlives_its_connection_and_holds_its_key() {
    let portone = start_paid().await;
    portone.inject(Fault::Hold, "/cancel");
    tokio::select! {
        response = refund(&portone, KEY, 100) => panic!("the request was not held: {response:?}"),
        () = wait_until("the request is held", async || portone.held_requests() == 1) => {}
    }
    let (status, body) = refund(&portone, KEY, 100).await.unwrap();
    assert_eq!(status, 409);
    assert_eq!(body["type"], "IDEMPOTENCY_OUTSTANDING_REQUEST");
    assert_eq!(refund_count(&portone), 0);

    portone.release_held();
    wait_until("the refund is made", async || refund_count(&portone) == 1).await;
    assert_eq!(refund(&portone, KEY, 100).await.unwrap().0, 200);
    assert_eq!(refund_count(&portone), 1);
}

#[tokio::test]
async fn a_failed_request_may_have_moved_money() {
    for (fault, first_status, retry_status, refunds) in [
        (Fault::LoseResponse, None, 200, 1),
        (Fault::ErrorAfterEffect, Some(500), 500, 1),
        (Fault::ErrorWithoutEffect, Some(500), 500, 0),
    ] {
        let portone = start_paid().await;
        portone.inject(fault, "/cancel");
        let first = refund(&portone, KEY, 100).await;
        assert_eq!(first.ok().map(|(status, _)| status), first_status, "{fault:?}");
        assert_eq!(refund_count(&portone), refunds, "{fault:?}");
        assert_eq!(refund(&portone, KEY, 100).await.unwrap().0, retry_status, "{fault:?}");
        assert_eq!(refund_count(&portone), refunds, "{fault:?}");
    }
}

#[tokio::test]
async fn a_seed_decides_which_webhooks_are_lost_repeated_and_reordered() {
    let mut runs: Vec<Vec<String>> = Vec::new();
    for _ in 0..2 {
        let portone = start_paid().await;
        // The delays are so long that the time of sending does not affect the order.
        portone.set_faults(Faults {
            webhook_drop: 0.3,
            webhook_repeat: 0.3,
            webhook_delay_ms: 1 << 60,
            ..Faults::default()
        });
        for number in 0..30 {
            portone
                .request_payment(payment(&format!("p{number}")), Method::Card)
                .unwrap();
        }
        runs.push(portone.take_webhooks().into_iter().map(|webhook| webhook.id).collect());
    }
    assert_eq!(runs[0], runs[1]);
    let distinct: BTreeSet<&String> = runs[0].iter().collect();
    assert!(distinct.len() < 60, "each payment has two webhooks, and none was lost");
    assert!(distinct.len() < runs[0].len(), "none was repeated");
    assert!(!runs[0].is_sorted(), "none was reordered");
}

#[tokio::test]
async fn a_refused_webhook_is_retried_with_the_same_id() {
    let (sender, mut received) = tokio::sync::mpsc::channel::<HeaderMap>(8);
    let receiver = axum::Router::<()>::new().fallback(move |headers: HeaderMap| {
        sender.try_send(headers).unwrap();
        std::future::ready(StatusCode::SERVICE_UNAVAILABLE)
    });
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let portone = start_paid().await;
    portone.set_webhook_urls(vec![format!("http://{}", listener.local_addr().unwrap())]);
    tokio::spawn(axum::serve(listener, receiver).into_future());

    refund(&portone, KEY, 100).await.unwrap();
    let first = received.recv().await.unwrap();
    let second = received.recv().await.unwrap();
    assert_eq!(first["webhook-id"], second["webhook-id"]);
    assert_ne!(first["webhook-signature"], second["webhook-signature"]);
}

#[tokio::test]
async fn a_snapshot_keeps_payments_and_never_reuses_an_id() {
    let portone = start_paid().await;
    refund(&portone, KEY, 100).await.unwrap();
    let options = Options {
        snapshot: Some(portone.snapshot().unwrap()),
        ..Options::default()
    };
    let restored = FakePortOne::start(options).await.unwrap();
    let again = restored.request_payment(payment("first"), Method::Card);
    assert_eq!(again.unwrap_err().kind, "ALREADY_PAID");
    refund(&restored, KEY, 200).await.unwrap();
    let books = restored.books();
    assert_eq!(books.balance["KRW"], 9_700);
    assert!(books.charges[0].refunds[0].id < books.charges[0].refunds[1].id);
}
