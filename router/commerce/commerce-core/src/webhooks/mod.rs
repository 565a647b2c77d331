//! Webhooks, following Standard Webhooks (<https://www.standardwebhooks.com>). Delivery is at least once.
//!
//! Publishing an event schedules one job per endpoint, in that endpoint's queue. Payloads list their fields one by one
//! and carry no address, name or note.

pub mod failed;
#[cfg(test)]
mod tests;

use crate::{
    context::{Context, Transaction},
    jobs::{Job, JobAttempt, JobOutcome, RunJob, retry_write},
    metrics,
    ports::{Consistency, DeliveryResult, Endpoint},
    records::{Erasure, Export, RecordKind, Retention},
    registry::Registry,
};
use api::webhook::{AuctionClosedData, AuctionStartedData};
use auction::{AuctionView, Outcome};
use commerce_types::{
    error::Result,
    ids::{fixed_id, short_hash},
};
use failed::FailedDelivery;
use marketplace::record::RecordWrite;
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::time::Duration;

/// Retry delays as multiples of the first. From 5 seconds, this is the specification's schedule of about three days.
pub const BACKOFF: [u64; 9] = [1, 60, 360, 1_440, 3_600, 7_200, 10_080, 14_400, 17_280];
/// The partition of the disabled endpoints.
const PARTITION: &str = "webhooks";

/// Registers this feature's record kinds, operations and jobs.
pub fn register(registry: &mut Registry) {
    registry.job::<DeliverWebhook>().kind::<DisabledEndpoint>();
    failed::register(registry);
}

/// An event and its request body.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WebhookEvent {
    /// The `webhook-id`, by which receivers deduplicate.
    pub id: String,
    /// The request body.
    pub body: String,
}

impl WebhookEvent {
    /// `occurrence` must tell this event from every other of its type, including those before a restore.
    #[must_use]
    pub fn new(kind: &str, occurrence: &str, data: &impl Serialize, at_ms: u64) -> WebhookEvent {
        let at = jiff::Timestamp::from_millisecond(at_ms.cast_signed()).unwrap_or_default();
        let timestamp = format!("{at:.0}");
        WebhookEvent {
            id: format!("msg_{}", short_hash(&format!("{kind} {occurrence}"), 16)),
            body: json!({"type": kind, "timestamp": timestamp, "data": data}).to_string(),
        }
    }
}

/// The data of an auction's `auction.started` event.
#[must_use]
pub fn auction_started_data(view: &AuctionView) -> AuctionStartedData {
    let definition = &view.definition;
    AuctionStartedData {
        auction: view.id.as_str().to_owned(),
        title: definition.title.clone(),
        seller: definition.seller.as_str().to_owned(),
        currency: definition.terms.currency.as_str().to_owned(),
    }
}

/// The data of an auction's `auction.closed` event.
#[must_use]
pub fn auction_closed_data(view: &AuctionView, outcome: Outcome) -> AuctionClosedData {
    let started = auction_started_data(view);
    let winner = view.leader.as_ref().filter(|_| outcome == Outcome::Sold);
    AuctionClosedData {
        auction: started.auction,
        title: started.title,
        seller: started.seller,
        currency: started.currency,
        outcome: outcome.as_str().to_owned(),
        winner: winner.map(String::from),
        price: winner.map(|_| view.price),
    }
}

/// Delivers an event to every endpoint once the transaction has committed.
pub fn publish(tx: &mut Transaction<'_>, event: &WebhookEvent) -> Result<()> {
    for endpoint in tx.context().ports.webhooks.endpoints() {
        tx.schedule(&DeliverWebhook {
            endpoint: endpoint.id,
            event: event.clone(),
            revision: endpoint.revision,
            replay_to: None,
        })?;
    }
    Ok(())
}

/// The write that schedules an event's next attempt at one endpoint, for a commit outside a transaction.
pub fn delivery_write(
    cx: &Context,
    endpoint: &str,
    event: &WebhookEvent,
    failures: u32,
    due_ms: u64,
) -> Result<RecordWrite> {
    let endpoints = cx.ports.webhooks.endpoints();
    let configured = endpoints.into_iter().find(|known| known.id == endpoint);
    let job = DeliverWebhook {
        endpoint: endpoint.into(),
        event: event.clone(),
        revision: configured.map(|known| known.revision).unwrap_or_default(),
        replay_to: None,
    };
    retry_write(&job, failures, due_ms)
}

/// Named after an endpoint that returned 410. A change of its secrets enables it again.
#[derive(Clone, Serialize, Deserialize)]
struct DisabledEndpoint {
    revision: String,
}

impl RecordKind for DisabledEndpoint {
    const KIND: &'static str = "disabled_endpoint";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("part of the site's configuration");
    const ERASURE: Erasure = Erasure::Keep("holds no personal data");
    const RETENTION: Retention = Retention::Permanent;
}

/// Sends one event to one endpoint.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct DeliverWebhook {
    pub(crate) endpoint: String,
    pub(crate) event: WebhookEvent,
    /// Identifies the endpoint by its secrets if its URL changes. Empty in the jobs of release 0.3.0.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    revision: String,
    /// The endpoint to which an operator has replayed the event.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    replay_to: Option<String>,
}

impl DeliverWebhook {
    /// The endpoint with the same URL, or else those with the same secrets. If several share them, a duplicate for one is
    /// better than a loss for another.
    fn receivers<'a>(&self, endpoints: &'a [Endpoint]) -> Vec<&'a Endpoint> {
        let id = self.replay_to.as_ref().unwrap_or(&self.endpoint);
        match endpoints.iter().find(|known| known.id == *id) {
            Some(endpoint) => vec![endpoint],
            None => endpoints
                .iter()
                .filter(|known| known.revision == self.revision)
                .collect(),
        }
    }

    async fn attempt_all(&self, cx: &Context) -> DeliveryResult {
        let (endpoints, mut results) = (cx.ports.webhooks.endpoints(), Vec::new());
        for endpoint in self.receivers(&endpoints) {
            results.push(self.attempt(cx, endpoint).await);
        }
        let worst = results.into_iter().max_by_key(|result| match result {
            DeliveryResult::Accepted => 0,
            DeliveryResult::Gone => 1,
            DeliveryResult::Failed { .. } => 2,
        });
        // Retried too, because this node's configuration may be about to change.
        worst.unwrap_or_else(|| DeliveryResult::Failed {
            why: "the endpoint is not in webhooks.endpoints".into(),
            retry_after_ms: 0,
        })
    }

    async fn attempt(&self, cx: &Context, endpoint: &Endpoint) -> DeliveryResult {
        let (partition, revision) = (fixed_id(PARTITION), &endpoint.revision);
        let records = cx.records.with_consistency(Consistency::Leader);
        // Another shard's outage must not hold up this one's events.
        let disabled = records.get::<DisabledEndpoint>(&partition, &endpoint.id);
        if let Ok(Ok(Some(disabled))) = tokio::time::timeout(Duration::from_secs(1), disabled).await
            && disabled.value.revision == *revision
        {
            return DeliveryResult::Gone;
        }
        let result = cx
            .ports
            .webhooks
            .send(&endpoint.id, &self.event.id, &self.event.body)
            .await;
        if result == DeliveryResult::Gone {
            let disabled = DisabledEndpoint {
                revision: revision.clone(),
            };
            // If this fails, the next event gets the same response and tries again.
            let is_disabled = cx.records.put(&partition, &endpoint.id, &disabled).await.is_ok();
            tracing::warn!(
                endpoint = endpoint.id,
                is_disabled,
                "a webhook endpoint returned 410; remove it from webhooks.endpoints, or change its secret to enable it"
            );
        }
        result
    }
}

impl Job for DeliverWebhook {
    const TYPE: &'static str = "webhook";

    fn queue(&self) -> String {
        format!("webhook-{}", self.endpoint)
    }

    fn key(&self) -> String {
        self.event.id.clone()
    }
}

#[erased::boxed]
impl RunJob for DeliverWebhook {
    async fn run(&self, cx: &Context, attempt: JobAttempt<'_>) -> Result<JobOutcome> {
        // A single failure is common, and is retried within seconds, so it is not worth a write.
        let is_listed = attempt.failures > 0 || self.replay_to.is_some();
        let (error, retry_ms) = match self.attempt_all(cx).await {
            DeliveryResult::Accepted => {
                metrics::webhook("delivered");
                if is_listed {
                    failed::remove(cx, attempt.partition, self).await?;
                }
                return Ok(JobOutcome::Done);
            }
            DeliveryResult::Gone => (
                "the endpoint returned 410; change its secret to enable it".to_owned(),
                None,
            ),
            DeliveryResult::Failed { why, retry_after_ms } => {
                let retry_ms = BACKOFF.get(attempt.failures as usize).map(|multiple| {
                    let delay_ms = (cx.options.webhook_retry_ms * multiple).max(retry_after_ms);
                    cx.now_ms() + delay_ms + cx.ports.cluster.random_up_to(delay_ms / 10)
                });
                let (endpoint, id, will_retry) = (&self.endpoint, &self.event.id, retry_ms.is_some());
                tracing::warn!(endpoint, id, why, will_retry, "a webhook delivery failed");
                (why, retry_ms)
            }
        };
        metrics::webhook(if retry_ms.is_some() { "failed" } else { "dropped" });
        if is_listed || retry_ms.is_none() {
            let failure = FailedDelivery {
                partition: attempt.partition.clone(),
                job: self.clone(),
                error,
                failed_ms: cx.now_ms(),
                retry_ms,
            };
            let recorded = failed::record(cx, failure).await;
            // The job must not end before its event is in the list. An earlier attempt keeps its schedule instead.
            if retry_ms.is_none() {
                recorded?;
            }
        }
        Ok(retry_ms.map_or(JobOutcome::Done, JobOutcome::RetryAt))
    }
}
