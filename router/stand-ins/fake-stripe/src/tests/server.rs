//! The stand-in over real sockets: broken connections, pages, webhooks, the control endpoint and snapshots.

use super::{PAYMENT_PAGE, text};
use crate::{Books, Card, FakeStripe, Options, SECRET_KEY, WEBHOOK_SECRET};
use axum::http::{HeaderMap, StatusCode};
use serde_json::{Value, json};

const CHARGE: &str = "amount=1000&currency=usd&payment_method=pm_card_visa&confirm=true";

fn http() -> reqwest::Client {
    let builder = reqwest::Client::builder().tls_certs_only([]).no_proxy();
    builder.redirect(reqwest::redirect::Policy::none()).build().unwrap()
}

fn form(url: &str, body: &'static str) -> reqwest::RequestBuilder {
    let request = http().post(url).body(body);
    request.header("content-type", "application/x-www-form-urlencoded")
}

async fn post(stripe: &FakeStripe, path: &str, body: &'static str) -> reqwest::Result<Value> {
    let request = form(&format!("{}{path}", stripe.url()), body).bearer_auth(SECRET_KEY);
    request.header("idempotency-key", path).send().await?.json().await
}

#[tokio::test]
async fn a_lost_response_has_its_effect_and_is_replayed() {
    let stripe = FakeStripe::start(Options::default()).await.unwrap();
    let injection = json!({"fault": "lose_response", "path": "/payment_intents"});
    let request = http().post(format!("{}/control/inject", stripe.url())).json(&injection);
    request.send().await.unwrap().error_for_status().unwrap();
    assert!(post(&stripe, "/v1/payment_intents", CHARGE).await.is_err());
    assert_eq!(stripe.books().charges.len(), 1);
    let replay = post(&stripe, "/v1/payment_intents", CHARGE).await.unwrap();
    let books = http().get(format!("{}/control/books", stripe.url())).send().await;
    let books: Books = books.unwrap().json().await.unwrap();
    assert_eq!(
        (books.charges.len(), &books.charges[0].payment_intent),
        (1, &text(&replay["id"]))
    );
}

#[tokio::test]
async fn a_payment_page_is_marked_escapes_text_and_redirects() {
    let stripe = FakeStripe::start(Options::default()).await.unwrap();
    let url = text(&post(&stripe, "/v1/checkout/sessions", PAYMENT_PAGE).await.unwrap()["url"]);
    let html = http().get(&url).send().await.unwrap().text().await.unwrap();
    for expected in ["Simulated payments", "Pay 1,234.50 USD", "&lt;b&gt;Jar"] {
        assert!(html.contains(expected), "{expected}: {html}");
    }
    assert!(!html.contains("<input"));
    assert_eq!(form(&url, "card=declined").send().await.unwrap().status(), 402);
    let paid = form(&url, "card=success").send().await.unwrap();
    assert_eq!(paid.headers()["location"], "http://shop.test/done");
    assert_eq!(http().get(&url).send().await.unwrap().status(), 410);
}

#[tokio::test]
async fn a_refused_webhook_is_signed_and_sent_again() {
    let (sender, mut received) = tokio::sync::mpsc::channel(8);
    let refuse = move |headers: HeaderMap, body: String| {
        let _ = sender.try_send((headers["stripe-signature"].to_str().unwrap().to_owned(), body));
        std::future::ready(StatusCode::SERVICE_UNAVAILABLE)
    };
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let stripe = FakeStripe::start(Options::default()).await.unwrap();
    stripe.set_webhook_urls(vec![format!("http://{}", listener.local_addr().unwrap())]);
    let receiver = axum::Router::new().fallback(refuse);
    tokio::spawn(axum::serve(listener, receiver).into_future());
    post(&stripe, "/v1/payment_intents", CHARGE).await.unwrap();

    let (signature, body) = received.recv().await.unwrap();
    let (time, tag) = signature.strip_prefix("t=").unwrap().split_once(",v1=").unwrap();
    let key = ring::hmac::Key::new(ring::hmac::HMAC_SHA256, WEBHOOK_SECRET.as_bytes());
    ring::hmac::verify(&key, format!("{time}.{body}").as_bytes(), &hex::decode(tag).unwrap()).unwrap();
    assert!(body.contains("payment_intent.succeeded"));
    assert_eq!(received.recv().await.unwrap().1, body);
}

#[tokio::test]
async fn a_snapshot_keeps_objects_and_open_pages() {
    let first = FakeStripe::start(Options::default()).await.unwrap();
    post(&first, "/v1/payment_intents", CHARGE).await.unwrap();
    let url = text(&post(&first, "/v1/checkout/sessions", PAYMENT_PAGE).await.unwrap()["url"]);
    let options = Options {
        snapshot: Some(first.snapshot().unwrap()),
        ..Options::default()
    };
    let second = FakeStripe::start(options).await.unwrap();
    second.submit_page(&url, Card::Success).unwrap();
    let charges = second.books().charges;
    assert!(charges.len() == 2 && charges[0].payment_intent != charges[1].payment_intent);
}
