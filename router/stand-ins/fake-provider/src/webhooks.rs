//! The queue of outgoing webhooks.

use std::collections::BTreeMap;

/// Further webhooks are dropped, as if their retries had run out.
const QUEUED_MAX: usize = 50_000;

/// One copy of a webhook.
pub struct Delivery {
    /// Repeats and retries share it.
    pub id: String,
    /// The body's `type`.
    pub event_type: String,
    /// The JSON body.
    pub body: String,
    retries: usize,
}

/// The webhooks that are not yet delivered.
pub struct WebhookQueue {
    retry_delays_ms: &'static [u64],
    /// By due time, and then in the order of arrival.
    queued: BTreeMap<(u64, u64), Delivery>,
    arrivals: u64,
}

impl WebhookQueue {
    /// A failed delivery is retried once after each of the delays.
    pub fn new(retry_delays_ms: &'static [u64]) -> WebhookQueue {
        WebhookQueue {
            retry_delays_ms,
            queued: BTreeMap::new(),
            arrivals: 0,
        }
    }

    /// Queues one copy of a webhook.
    pub fn push(&mut self, id: &str, event_type: &str, body: String, due_ms: u64) {
        let delivery = Delivery {
            id: id.to_owned(),
            event_type: event_type.to_owned(),
            body,
            retries: 0,
        };
        self.insert(delivery, due_ms);
    }

    /// Removes all webhooks, in the order in which they would be sent.
    pub fn take_all(&mut self) -> Vec<Delivery> {
        std::mem::take(&mut self.queued).into_values().collect()
    }

    pub(crate) fn pop_due(&mut self, wall_ms: u64) -> Option<Delivery> {
        let first = self.queued.first_entry()?;
        (first.key().0 <= wall_ms).then(|| first.remove())
    }

    pub(crate) fn retry(&mut self, mut delivery: Delivery, wall_ms: u64) {
        if let Some(&delay_ms) = self.retry_delays_ms.get(delivery.retries) {
            delivery.retries += 1;
            self.insert(delivery, wall_ms + delay_ms);
        }
    }

    fn insert(&mut self, delivery: Delivery, due_ms: u64) {
        if self.queued.len() < QUEUED_MAX {
            self.arrivals += 1;
            self.queued.insert((due_ms, self.arrivals), delivery);
        }
    }
}
