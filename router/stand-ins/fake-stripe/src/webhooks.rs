//! The queue of outgoing webhooks, and Stripe's signature scheme `v1`.

use ring::hmac;
use serde_json::Value;
use std::collections::BTreeMap;

/// The default secret that signs webhooks.
pub const WEBHOOK_SECRET: &str = "whsec_simulated";
/// Further events are dropped, as if their retries had run out.
const QUEUED_MAX: usize = 50_000;
/// Stripe retries for three days. The stand-in gives up after about two minutes.
const ATTEMPTS_MAX: u32 = 8;
const FIRST_RETRY_MS: u64 = 1_000;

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

/// One copy of an event.
pub(crate) struct Delivery {
    event_type: String,
    body: String,
    failed_attempts: u32,
}

impl Delivery {
    pub(crate) fn new(event: &Value) -> Delivery {
        Delivery {
            event_type: event["type"].as_str().unwrap_or_default().to_owned(),
            body: event.to_string(),
            failed_attempts: 0,
        }
    }

    /// Each attempt is signed anew: HMAC-SHA256 over the Unix time, a dot and the body.
    pub(crate) fn sign(&self, secret: &str, now_ms: u64) -> SignedWebhook {
        let time = now_ms / 1000;
        let key = hmac::Key::new(hmac::HMAC_SHA256, secret.as_bytes());
        let tag = hmac::sign(&key, format!("{time}.{}", self.body).as_bytes());
        SignedWebhook {
            event_type: self.event_type.clone(),
            signature: format!("t={time},v1={}", hex::encode(tag)),
            body: self.body.clone(),
        }
    }
}

#[derive(Default)]
pub(crate) struct WebhookQueue {
    /// By due time, and then in the order of arrival.
    queued: BTreeMap<(u64, u64), Delivery>,
    arrivals: u64,
}

impl WebhookQueue {
    pub(crate) fn push(&mut self, delivery: Delivery, due_ms: u64) {
        if self.queued.len() < QUEUED_MAX {
            self.arrivals += 1;
            self.queued.insert((due_ms, self.arrivals), delivery);
        }
    }

    pub(crate) fn pop_due(&mut self, now_ms: u64) -> Option<Delivery> {
        let first = self.queued.first_entry()?;
        (first.key().0 <= now_ms).then(|| first.remove())
    }

    /// Queues a failed delivery again, with exponential backoff.
    pub(crate) fn retry(&mut self, mut delivery: Delivery, now_ms: u64) {
        let backoff_ms = FIRST_RETRY_MS << delivery.failed_attempts;
        delivery.failed_attempts += 1;
        if delivery.failed_attempts < ATTEMPTS_MAX {
            self.push(delivery, now_ms + backoff_ms);
        }
    }
}
