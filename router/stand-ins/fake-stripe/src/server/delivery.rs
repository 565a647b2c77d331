//! Sends the webhooks that are due, and queues those that fail again.

use super::shared::{Shared, now_ms};
use crate::webhooks::Delivery;
use std::time::Duration;
use tokio::task::JoinSet;

const POLL_INTERVAL: Duration = Duration::from_millis(20);
const TIMEOUT: Duration = Duration::from_secs(10);
const IN_FLIGHT_MAX: usize = 64;

pub(super) fn http_client() -> reqwest::Result<reqwest::Client> {
    // reqwest needs a provider even for plain HTTP. An error means that the process has one already.
    let _ = rustls::crypto::ring::default_provider().install_default();
    let builder = reqwest::Client::builder().tls_certs_only([]).no_proxy();
    builder
        .redirect(reqwest::redirect::Policy::none())
        .timeout(TIMEOUT)
        .build()
}

pub(super) async fn run(shared: Shared, http: reqwest::Client, secret: String) {
    let mut in_flight = JoinSet::new();
    for turn in 0.. {
        while in_flight.try_join_next().is_some() {}
        if in_flight.len() >= IN_FLIGHT_MAX {
            in_flight.join_next().await;
        }
        let (url, delivery) = loop {
            match next_due(&shared, turn) {
                Some(due) => break due,
                None => tokio::time::sleep(POLL_INTERVAL).await,
            }
        };
        let webhook = delivery.sign(&secret, now_ms());
        let request = http.post(url).header("content-type", "application/json; charset=utf-8");
        let request = request.header("stripe-signature", webhook.signature).body(webhook.body);
        let shared = shared.clone();
        in_flight.spawn(async move {
            if !request
                .send()
                .await
                .is_ok_and(|response| response.status().is_success())
            {
                shared.lock().webhooks.retry(delivery, now_ms());
            }
        });
    }
}

fn next_due(shared: &Shared, turn: usize) -> Option<(String, Delivery)> {
    let mut gateway = shared.lock();
    let urls = &gateway.platform().webhook_urls;
    let url = urls[turn.checked_rem(urls.len())?].clone();
    Some((url, gateway.webhooks.pop_due(now_ms())?))
}
