//! PortOne's webhooks: the retry schedule, and the signature that Standard Webhooks specifies.

use anyhow::Context as _;
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use fake_provider::Delivery;
use ring::hmac;
use serde::{Deserialize, Serialize};

/// The default secret that signs webhooks.
pub const WEBHOOK_SECRET: &str = "whsec_c2ltdWxhdGVkLXBvcnRvbmUtd2ViaG9va3Mh";
/// PortOne's schedule, with seconds in place of minutes.
pub(crate) const RETRY_DELAYS_MS: [u64; 5] = [1_000, 4_000, 16_000, 64_000, 256_000];

/// A webhook request as PortOne would send it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SignedWebhook {
    /// The body's `type`, such as `Transaction.Paid`.
    pub event_type: String,
    /// The `webhook-id` header, which repeats and retries share.
    pub id: String,
    /// The `webhook-timestamp` header.
    pub timestamp: String,
    /// The `webhook-signature` header.
    pub signature: String,
    /// The JSON body.
    pub body: String,
}

impl SignedWebhook {
    /// The names and values of the headers that authenticate it.
    pub fn headers(&self) -> [(&'static str, &str); 3] {
        [
            ("webhook-id", self.id.as_str()),
            ("webhook-timestamp", self.timestamp.as_str()),
            ("webhook-signature", self.signature.as_str()),
        ]
    }
}

pub(crate) fn signing_key(secret: &str) -> anyhow::Result<hmac::Key> {
    let key = BASE64_STANDARD.decode(secret.strip_prefix("whsec_").unwrap_or(secret));
    let key = key
        .ok()
        .context("the webhook secret must be Base64, after an optional `whsec_`")?;
    Ok(hmac::Key::new(hmac::HMAC_SHA256, &key))
}

/// Signs with the wall clock and not the store's, because the receiver checks the timestamp against its own.
pub(crate) fn sign(delivery: &Delivery, key: &hmac::Key, wall_ms: u64) -> SignedWebhook {
    let timestamp = (wall_ms / 1000).to_string();
    let content = format!("{}.{timestamp}.{}", delivery.id, delivery.body);
    let tag = hmac::sign(key, content.as_bytes());
    SignedWebhook {
        event_type: delivery.event_type.clone(),
        id: delivery.id.clone(),
        timestamp,
        signature: format!("v1,{}", BASE64_STANDARD.encode(tag)),
        body: delivery.body.clone(),
    }
}
