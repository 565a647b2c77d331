//! Sends the webhooks that are due, and queues those that fail again.

use crate::provider::{Provider, wall_ms};
use crate::webhooks::Delivery;
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;

const POLL_INTERVAL: Duration = Duration::from_millis(20);
const IN_FLIGHT_MAX: usize = 64;

pub(crate) fn http_client(timeout: Duration) -> reqwest::Result<reqwest::Client> {
    // reqwest needs a provider even for plain HTTP. An error means that the process has one already.
    let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
    let builder = reqwest::Client::builder().tls_certs_only([]).no_proxy();
    builder
        .redirect(reqwest::redirect::Policy::none())
        .timeout(timeout)
        .build()
}

pub(crate) async fn run<P: Provider>(provider: Arc<Mutex<P>>, http: reqwest::Client) {
    let mut in_flight = JoinSet::new();
    let mut turn = 0;
    loop {
        if in_flight.len() >= IN_FLIGHT_MAX {
            in_flight.join_next().await;
        }
        match next_due(&provider, turn) {
            Some((url, delivery)) => {
                turn += 1;
                in_flight.spawn(send(provider.clone(), http.post(url), delivery));
            }
            None => tokio::time::sleep(POLL_INTERVAL).await,
        }
    }
}

fn next_due(provider: &Mutex<impl Provider>, turn: usize) -> Option<(String, Delivery)> {
    let mut provider = provider.lock();
    let urls = provider.webhook_urls();
    let url = urls[turn.checked_rem(urls.len())?].clone();
    Some((url, provider.webhooks().pop_due(wall_ms())?))
}

async fn send<P: Provider>(provider: Arc<Mutex<P>>, mut request: reqwest::RequestBuilder, delivery: Delivery) {
    for (name, value) in provider.lock().webhook_headers(&delivery, wall_ms()) {
        request = request.header(name, value);
    }
    let response = request.body(delivery.body.clone()).send().await;
    if !response.is_ok_and(|response| response.status().is_success()) {
        provider.lock().webhooks().retry(delivery, wall_ms());
    }
}
