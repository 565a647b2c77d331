//! Signs webhooks and sends them over HTTP, following Standard Webhooks (<https://www.standardwebhooks.com>).
//! `commerce` decides what to send, and when to retry.

use crate::message_client::MessageClient;
use commerce_core::ports::{DeliveryResult, Endpoint, WebhookSender};
use egress::Egress;
use reqwest::{Response, StatusCode, header::RETRY_AFTER};
use router_auth::login::client::describe_failure;
use router_core::util::time::wall_ms;
use router_core::webhook_endpoint::WebhookEndpoint;
use std::time::Duration;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);

const MAX_RETRY_AFTER_S: u64 = 86_400;

pub struct HttpWebhookSender {
    endpoints: Vec<WebhookEndpoint>,
    /// The client, or why there is none.
    http: Result<MessageClient, String>,
}

impl HttpWebhookSender {
    pub fn new(endpoints: Vec<WebhookEndpoint>, egress: Egress) -> HttpWebhookSender {
        // Loading the CA certificates takes a while, and warns if there are none.
        let http = match endpoints.is_empty() {
            true => Err("no endpoint is configured".to_owned()),
            false => MessageClient::new(REQUEST_TIMEOUT, egress).map_err(describe_failure),
        };
        HttpWebhookSender { endpoints, http }
    }

    /// Takes the secrets of the endpoints with the same URLs.
    pub fn replace_secrets(&self, replacements: &[WebhookEndpoint]) {
        for endpoint in &self.endpoints {
            endpoint.replace_secrets(replacements);
        }
    }

    /// A warning for `/readyz` if an `https://` endpoint is configured that this node cannot verify.
    pub fn warning(&self) -> Option<String> {
        let needs_them = self.endpoints.iter().any(|endpoint| endpoint.url.scheme() == "https");
        let has_them = self.http.as_ref().is_ok_and(MessageClient::has_ca_certificates);
        let warning = "this machine has no CA certificates: https webhooks fail; install ca-certificates and restart";
        (needs_them && !has_them).then(|| warning.to_owned())
    }

    /// The client follows no redirect.
    async fn post(&self, endpoint: &str, event_id: &str, body: &str) -> Result<Response, String> {
        let endpoint = self.endpoints.iter().find(|known| known.id == endpoint);
        let endpoint = endpoint.ok_or("the endpoint is not in webhooks.endpoints")?;
        let (http, timestamp_s) = (self.http.as_ref().map_err(String::clone)?, wall_ms() / 1_000);
        let request = http
            .post(endpoint.url.as_str())
            .map_err(|withheld| withheld.to_string())?
            .header("content-type", "application/json")
            .header("webhook-id", event_id)
            .header("webhook-timestamp", timestamp_s)
            .header("webhook-signature", endpoint.signature(event_id, timestamp_s, body))
            .body(body.to_owned());
        let sent = request.send().await;
        sent.map_err(|error| format!("{endpoint:?}: {}", describe_failure(error)))
    }
}

#[erased::boxed]
impl WebhookSender for HttpWebhookSender {
    fn endpoints(&self) -> Vec<Endpoint> {
        let describe = |endpoint: &WebhookEndpoint| Endpoint {
            id: endpoint.id.clone(),
            revision: commerce_types::ids::short_hash(&endpoint.signature("revision", 0, ""), 8),
        };
        self.endpoints.iter().map(describe).collect()
    }

    async fn send(&self, endpoint: &str, event_id: &str, body: &str) -> DeliveryResult {
        let response = match self.post(endpoint, event_id, body).await {
            Ok(response) => response,
            Err(why) => return DeliveryResult::Failed { why, retry_after_ms: 0 },
        };
        let retry_after = response.headers().get(RETRY_AFTER);
        let retry_after_s: Option<u64> = retry_after.and_then(|value| value.to_str().ok()?.parse().ok());
        match response.status() {
            status if status.is_success() => DeliveryResult::Accepted,
            StatusCode::GONE => DeliveryResult::Gone,
            status => DeliveryResult::Failed {
                why: format!("{}: {status}", response.url().origin().ascii_serialization()),
                retry_after_ms: retry_after_s.unwrap_or(0).min(MAX_RETRY_AFTER_S) * 1_000,
            },
        }
    }
}
