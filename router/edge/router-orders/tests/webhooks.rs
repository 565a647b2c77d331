//! Webhooks, against a receiver on loopback: signatures, schemas, retries with stable ids, and no redirects.

use axum::{
    Router,
    http::{HeaderMap, StatusCode, Uri},
};
use base64::{Engine, engine::general_purpose::STANDARD as BASE64};
use parking_lot::Mutex;
use ring::hmac;
use router::{WebhookConfig, WebhookEndpoint};
use router_testkit::{
    schemas::forbid_unknown_fields,
    shop::{STREET, Shop},
};
use serde_json::{Value, json};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};
use testkit::timing;
use tokio::{net::TcpListener, sync::mpsc, time::timeout};

pub(crate) const KEY: [u8; 32] = [7; 32];

/// Starts a receiver that redirects each message's first attempt and accepts the next. It reports every request.
pub(crate) async fn start_receiver() -> (String, mpsc::UnboundedReceiver<(Uri, HeaderMap, String)>) {
    let (sender, requests) = mpsc::unbounded_channel();
    let attempted = Arc::new(Mutex::new(BTreeSet::new()));
    let handler = move |uri: Uri, headers: HeaderMap, body: String| {
        let is_first = attempted.lock().insert(headers["webhook-id"].clone());
        let _ = sender.send((uri, headers, body));
        let status = if is_first {
            StatusCode::TEMPORARY_REDIRECT
        } else {
            StatusCode::OK
        };
        std::future::ready((status, [("location", "/moved")]))
    };
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/hook", listener.local_addr().unwrap());
    tokio::spawn(async move { axum::serve(listener, Router::new().fallback(handler)).await });
    (url, requests)
}

/// Panics unless a delivery has the headers and exactly the fields that the OpenAPI document gives its type.
fn check_description(api: &Value, headers: &HeaderMap, event: &Value) {
    let operation = &api["webhooks"][event["type"].as_str().unwrap()]["post"];
    for parameter in operation["parameters"].as_array().unwrap() {
        assert!(headers.contains_key(parameter["name"].as_str().unwrap()), "{parameter}");
    }
    let body = &operation["requestBody"]["content"]["application/json"]["schema"];
    let mut schema = json!({"$ref": body["$ref"], "components": api["components"]});
    forbid_unknown_fields(&mut schema);
    if let Err(why) = jsonschema::validator_for(&schema).unwrap().validate(event) {
        panic!("the webhook does not match its schema: {why}\n{event}");
    }
}

#[tokio::test]
async fn every_event_is_signed_and_retried_under_the_same_id() {
    let (url, mut requests) = start_receiver().await;
    let shop = Shop::over(
        router_testkit::fake::Fake::new(),
        router_testkit::harness::options(),
        WebhookConfig {
            endpoints: WebhookEndpoint::parse_list(&format!("{url} whsec_{}", BASE64.encode(KEY))).unwrap(),
            poll_ms: 10,
            retry_ms: 10,
        },
    )
    .await;
    let (seller, ann) = (&shop.seller, &shop.edge.member("ann"));
    shop.sell("jar", ann).await;
    shop.check_out("jar", ann).await;
    shop.act("jar", ann, "report_payment", "payment_reported").await;
    shop.act("jar", seller, "confirm_payment", "paid").await;
    shop.act("jar", seller, "ship", "shipped").await;
    shop.act("jar", ann, "confirm_delivery", "delivered").await;

    let expected = "auction.closed auction.started order.checked_out order.created order.delivered order.paid \
        order.payment_reported order.shipped";
    let api: Value = serde_json::from_str(&router::openapi()).unwrap();
    let mut attempts: BTreeMap<String, Vec<String>> = BTreeMap::new();
    while attempts.values().filter(|ids| ids.len() >= 2).count() < 8 {
        let request = timeout(timing::limit(Duration::from_secs(20)), requests.recv()).await;
        let (uri, headers, body) = request.unwrap_or_else(|_| panic!("{attempts:?}")).unwrap();
        let header = |name: &str| headers[name].to_str().unwrap().to_owned();
        let signed = format!("{}.{}.{body}", header("webhook-id"), header("webhook-timestamp"));
        let signature = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &KEY), signed.as_bytes());
        assert_eq!(header("webhook-signature"), format!("v1,{}", BASE64.encode(signature)));
        assert_eq!(uri.path(), "/hook");
        assert_eq!(header("user-agent"), router::USER_AGENT);
        assert!(!body.contains(STREET) && !body.contains("김민지"), "{body}");
        let event: Value = serde_json::from_str(&body).unwrap();
        assert_eq!(event["data"]["auction"], "jar");
        check_description(&api, &headers, &event);
        let kind = event["type"].as_str().unwrap().to_owned();
        let is_paid = ["order.paid", "order.shipped", "order.delivered"].contains(&kind.as_str());
        let holder = is_paid.then_some("seller");
        assert_eq!(event["data"]["held_by"].as_str(), holder, "{kind}");
        attempts.entry(kind).or_default().push(header("webhook-id"));
    }
    assert_eq!(attempts.keys().cloned().collect::<Vec<_>>().join(" "), expected);
    let ids: BTreeSet<&String> = attempts.values().flatten().collect();
    assert_eq!(ids.len(), 8, "{attempts:?}");
}
