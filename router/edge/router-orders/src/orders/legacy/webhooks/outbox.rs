//! The replicated outbox of one auction: the events already queued, and the deliveries still pending. No I/O.

use commerce::webhooks::{BACKOFF, WebhookEvent};
use router_core::record_store::{Erasure, Export, RecordKind, Retention};
use serde::{Deserialize, Serialize};

/// Beyond this size of JSON, the oldest events are dropped. A record holds 64 KiB.
const MAX_PENDING_BYTES: usize = 56 << 10;

/// The field names are a stored format.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct WebhookOutbox {
    /// A command may take effect until this Unix time. `None` once no further change is expected.
    pub(super) watch_until_ms: Option<u64>,
    /// The ids of the events that the last observed state implies.
    pub(super) seen: Vec<String>,
    pub(super) pending: Vec<PendingEvent>,
}

impl RecordKind for WebhookOutbox {
    const KIND: &'static str = "webhook_outbox";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("events for the operator");
    const ERASURE: Erasure = Erasure::Keep("holds ids but no personal data");
    const RETENTION: Retention = Retention::Until("its events are delivered or given up");
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct PendingEvent {
    pub(super) id: String,
    pub(super) body: String,
    pub(super) deliveries: Vec<Delivery>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Delivery {
    pub(super) endpoint: String,
    pub(super) failures: usize,
    pub(super) due_ms: u64,
}

impl Delivery {
    /// The delivery after a failed attempt, or `None` if that was the last. Jitter adds up to a tenth of the delay.
    pub(super) fn after_failure(&self, first_delay_ms: u64, retry_after_ms: u64, now_ms: u64) -> Option<Delivery> {
        let delay_ms = (first_delay_ms * BACKOFF.get(self.failures)?).max(retry_after_ms);
        Some(Delivery {
            endpoint: self.endpoint.clone(),
            failures: self.failures + 1,
            due_ms: now_ms + delay_ms + rand::random_range(0..=delay_ms / 10),
        })
    }
}

impl WebhookOutbox {
    /// Queues the events that are new since the last observation. Returns how many old ones were dropped to fit.
    pub(super) fn observe(&mut self, events: &[WebhookEvent], endpoints: &[String]) -> usize {
        let delivery = |endpoint: &String| Delivery {
            endpoint: endpoint.clone(),
            failures: 0,
            due_ms: 0,
        };
        for event in events {
            if !self.seen.contains(&event.id) && self.pending.iter().all(|pending| pending.id != event.id) {
                self.pending.push(PendingEvent {
                    id: event.id.clone(),
                    body: event.body.clone(),
                    deliveries: endpoints.iter().map(delivery).collect(),
                });
            }
        }
        self.seen = events.iter().map(|event| event.id.clone()).collect();
        let before = self.pending.len();
        while serde_json::to_vec(&self.pending).is_ok_and(|json| json.len() > MAX_PENDING_BYTES) {
            self.pending.remove(0);
        }
        before - self.pending.len()
    }

    /// Replaces an event's delivery to an endpoint with its retry, or removes it. Idempotent.
    pub(super) fn record_attempt(&mut self, event: &str, endpoint: &str, retry: Option<&Delivery>) {
        if let Some(pending) = self.pending.iter_mut().find(|pending| pending.id == event) {
            pending.deliveries.retain(|delivery| delivery.endpoint != endpoint);
            pending.deliveries.extend(retry.cloned());
        }
        self.pending.retain(|pending| !pending.deliveries.is_empty());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn event(n: usize) -> WebhookEvent {
        WebhookEvent {
            id: format!("e{n}"),
            body: "x".repeat(1_000),
        }
    }

    #[test]
    fn the_stored_format_is_stable() -> serde_json::Result<()> {
        let stored = concat!(
            r#"{"watch_until_ms":1,"seen":["a"],"#,
            r#""pending":[{"id":"a","body":"b","deliveries":[{"endpoint":"c","failures":2,"due_ms":3}]}]}"#
        );
        assert_eq!(
            serde_json::to_string(&serde_json::from_str::<WebhookOutbox>(stored)?)?,
            stored
        );
        Ok(())
    }

    #[test]
    fn an_event_is_queued_once_and_the_queue_is_bounded() {
        let (mut outbox, endpoints) = (WebhookOutbox::default(), ["a".to_owned()]);
        outbox.observe(&[event(0)], &endpoints);
        outbox.record_attempt("e0", "a", None);
        outbox.observe(&[event(0), event(1)], &endpoints);
        assert_eq!((outbox.pending.len(), outbox.pending[0].id.as_str()), (1, "e1"));
        let dropped: usize = (2..=100).map(|n| outbox.observe(&[event(n)], &endpoints)).sum();
        assert!(dropped > 0 && dropped + outbox.pending.len() == 100, "{dropped}");
    }

    #[test]
    fn retries_end_after_about_three_days() {
        let first = Delivery {
            endpoint: "a".into(),
            failures: 0,
            due_ms: 0,
        };
        let attempts = std::iter::successors(Some(first), |last| last.after_failure(5_000, 0, last.due_ms));
        let hours: Vec<u64> = attempts.map(|attempt| attempt.due_ms / 3_600_000).collect();
        assert!(hours.len() == 10 && (75..=83).contains(&hours[9]), "{hours:?}");
    }
}
