//! A webhook endpoint: its configuration, and the symmetric (`v1`) signature of Standard Webhooks.

use arc_swap::ArcSwap;
use base64::{Engine, engine::general_purpose::STANDARD as BASE64};
use reqwest::Url;
use ring::hmac;
use std::{fmt, sync::Arc};

/// The receivers of webhooks, and the timing of deliveries.
#[derive(Clone, Debug)]
pub struct WebhookConfig {
    /// Must be the same on every node of a cluster. Empty disables webhooks.
    pub endpoints: Vec<WebhookEndpoint>,
    /// Polling interval for new events.
    pub poll_ms: u64,
    /// Delay before the first retry. The later delays are multiples of it.
    pub retry_ms: u64,
}

impl Default for WebhookConfig {
    fn default() -> WebhookConfig {
        WebhookConfig {
            endpoints: Vec::new(),
            poll_ms: 1_000,
            retry_ms: 5_000,
        }
    }
}

/// A URL and its signing secrets. `Debug` shows only the origin, because a URL's path may hold a secret too.
#[derive(Clone)]
pub struct WebhookEndpoint {
    pub url: Url,
    /// Identifies the endpoint in stored deliveries.
    pub id: String,
    /// Shared with the endpoint's clones.
    keys: Arc<ArcSwap<Vec<hmac::Key>>>,
}

impl WebhookEndpoint {
    /// Parses a comma-separated list of endpoints, each a URL followed by one or more `whsec_` secrets.
    ///
    /// # Errors
    /// Names the invalid endpoint by its position, and never quotes it.
    pub fn parse_list(text: &str) -> Result<Vec<WebhookEndpoint>, String> {
        let mut endpoints: Vec<WebhookEndpoint> = Vec::new();
        for entry in text.split(',').filter(|entry| !entry.trim().is_empty()) {
            let position = endpoints.len() + 1;
            let endpoint = WebhookEndpoint::parse(entry).map_err(|why| format!("endpoint {position}: {why}"))?;
            if endpoints.iter().any(|other| other.id == endpoint.id) {
                return Err(format!("endpoint {position}: the URL is listed twice"));
            }
            endpoints.push(endpoint);
        }
        if endpoints.len() > 8 {
            return Err("at most 8 endpoints are supported".into());
        }
        Ok(endpoints)
    }

    fn parse(entry: &str) -> Result<WebhookEndpoint, &'static str> {
        let mut words = entry.split_whitespace();
        let url = words.next().and_then(|url| Url::parse(url).ok());
        let url = url.filter(|url| matches!(url.scheme(), "http" | "https"));
        let url = url.ok_or("expected an http or https URL")?;
        let key = |secret: &str| {
            let bytes = BASE64.decode(secret.strip_prefix("whsec_")?).ok()?;
            (24..=64)
                .contains(&bytes.len())
                .then(|| hmac::Key::new(hmac::HMAC_SHA256, &bytes))
        };
        let keys: Option<Vec<hmac::Key>> = words.map(key).collect();
        let keys = keys.filter(|keys| !keys.is_empty());
        let keys = keys.ok_or("expected a secret after the URL: whsec_ and 24 to 64 bytes in base64")?;
        Ok(WebhookEndpoint {
            keys: Arc::new(ArcSwap::from_pointee(keys)),
            id: site_types::ids::short_hash(url.as_str(), 8),
            url,
        })
    }

    /// Takes over the secrets of the endpoint in `endpoints` that has the same URL.
    pub fn replace_secrets(&self, endpoints: &[WebhookEndpoint]) {
        if let Some(new) = endpoints.iter().find(|new| new.id == self.id) {
            self.keys.store(new.keys.load_full());
        }
    }

    /// The `webhook-signature` header: one signature per secret, so that a receiver can rotate without downtime.
    pub fn signature(&self, id: &str, timestamp_s: u64, body: &str) -> String {
        let content = format!("{id}.{timestamp_s}.{body}");
        let sign = |key: &hmac::Key| format!("v1,{}", BASE64.encode(hmac::sign(key, content.as_bytes())));
        self.keys.load().iter().map(sign).collect::<Vec<_>>().join(" ")
    }
}

impl fmt::Debug for WebhookEndpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.url.origin().ascii_serialization())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The test vector of the Standard Webhooks reference libraries.
    const SECRET: &str = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw";
    const SIGNATURE: &str = "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE=";

    #[test]
    fn signatures_match_the_standard_test_vector() {
        let list = format!("https://a.example/hook {SECRET}, https://b.example {SECRET} {SECRET}");
        let endpoints = WebhookEndpoint::parse_list(&list).unwrap();
        let sign =
            |n: usize| endpoints[n].signature("msg_p5jXN8AQM9LWM0D4loKWxJek", 1_614_265_330, r#"{"test": 2432232314}"#);
        assert_eq!(sign(0), SIGNATURE);
        assert_eq!(sign(1), format!("{SIGNATURE} {SIGNATURE}"));
        assert_eq!(format!("{:?}", endpoints[0]), "https://a.example");
    }

    #[test]
    fn invalid_endpoints_are_refused_without_quoting_them() {
        for list in [
            "https://a.example".to_owned(),
            "https://a.example whsec_c2hvcnQ=".to_owned(),
            format!("ftp://a.example {SECRET}"),
            format!("{SECRET} https://a.example"),
            format!("https://a.example {SECRET}, https://a.example/ {SECRET}"),
        ] {
            let error = WebhookEndpoint::parse_list(&list).unwrap_err();
            assert!(error.starts_with("endpoint ") && !error.contains("MfKQ"), "{error}");
        }
    }
}
