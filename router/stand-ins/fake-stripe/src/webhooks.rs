//! Stripe's webhooks: the retry schedule and the signature scheme `v1`.

use fake_provider::Delivery;
use ring::hmac;

/// The default secret that signs webhooks.
pub const WEBHOOK_SECRET: &str = "whsec_simulated";
/// Stripe retries for three days. The stand-in gives up after about two minutes.
pub(crate) const RETRY_DELAYS_MS: [u64; 7] = [1_000, 2_000, 4_000, 8_000, 16_000, 32_000, 64_000];

/// A webhook request as Stripe would send it.
#[derive(Clone, Debug)]
pub struct SignedWebhook {
    /// The event's type, such as `payment_intent.succeeded`.
    pub event_type: String,
    /// The `Stripe-Signature` header.
    pub signature: String,
    /// The event as JSON.
    pub body: String,
}

/// Each attempt is signed anew: HMAC-SHA256 over the Unix time, a dot and the body.
pub(crate) fn sign(delivery: &Delivery, secret: &str, wall_ms: u64) -> SignedWebhook {
    let time = wall_ms / 1000;
    let key = hmac::Key::new(hmac::HMAC_SHA256, secret.as_bytes());
    let tag = hmac::sign(&key, format!("{time}.{}", delivery.body).as_bytes());
    SignedWebhook {
        event_type: delivery.event_type.clone(),
        signature: format!("t={time},v1={}", hex::encode(tag)),
        body: delivery.body.clone(),
    }
}
