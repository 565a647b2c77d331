//! The delivery loop: polls the watched auctions of the shards that this node leads, and sends the events that are due.

use super::{
    RECORD_NAME, Webhooks,
    outbox::{Delivery, PendingEvent, WebhookOutbox},
};
use auction::AuctionId;
use commerce::{
    metrics,
    ports::{DeliveryResult, WebhookSender as _},
};
use router_core::{
    http::problem::Problem,
    ports::Freshness,
    record_store::{Stored, Write},
    util::time::wall_ms,
};
use std::{
    collections::HashMap,
    sync::{Arc, Weak},
    time::Duration,
};
use tokio::{sync::Semaphore, task::JoinHandle, time};

const MAX_CONCURRENT_AUCTIONS: usize = 64;

/// Delivers until the edge is dropped.
#[erased::boxed]
pub async fn run(webhooks: Weak<Webhooks>, interval: Duration) {
    let permits = Arc::new(Semaphore::new(MAX_CONCURRENT_AUCTIONS));
    let mut running: HashMap<AuctionId, JoinHandle<()>> = HashMap::new();
    loop {
        time::sleep(interval).await;
        let Some(webhooks) = webhooks.upgrade() else { return };
        // Before the outboxes are read, so that no task starts from a state older than its predecessor's writes.
        running.retain(|_, task| !task.is_finished());
        for stored in webhooks.records.led::<WebhookOutbox>().await {
            let auction = stored.partition.clone();
            if running.contains_key(&auction) {
                continue;
            }
            let Ok(permit) = permits.clone().acquire_owned().await else {
                return;
            };
            let webhooks = webhooks.clone();
            let task = erased::spawn(async move {
                if let Err(problem) = webhooks.process(stored).await {
                    tracing::debug!(code = problem.code, "cannot update a webhook outbox; will retry");
                }
                drop(permit);
            });
            running.insert(auction, task);
        }
    }
}

impl Webhooks {
    async fn process(&self, stored: Stored<WebhookOutbox>) -> Result<(), Problem> {
        let (auction, mut outbox) = (&stored.partition, stored.value.clone());
        self.poll(auction, &mut outbox).await?;
        let is_finished = outbox.watch_until_ms.is_none() && outbox.pending.is_empty();
        if is_finished || outbox != stored.value {
            let write = if is_finished {
                Write::delete::<WebhookOutbox>(RECORD_NAME)
            } else {
                Write::put(RECORD_NAME, &outbox)
            };
            // After a conflict with a new watch, the next poll starts over.
            if !self
                .records
                .commit(auction, vec![write.if_version(stored.version)])
                .await?
            {
                return Ok(());
            }
        }
        for event in &outbox.pending {
            for delivery in &event.deliveries {
                if delivery.due_ms > wall_ms() {
                    continue;
                }
                let retry = self.attempt(event, delivery).await;
                let record = |stored: Option<WebhookOutbox>| {
                    let mut outbox = stored.unwrap_or_default();
                    outbox.record_attempt(&event.id, &delivery.endpoint, retry.as_ref());
                    Ok(outbox)
                };
                self.records.update(auction, RECORD_NAME, record).await?;
            }
        }
        Ok(())
    }

    /// Queues a watched auction's new events, and ends the watch once nothing can change without a new one.
    async fn poll(&self, auction: &AuctionId, outbox: &mut WebhookOutbox) -> Result<(), Problem> {
        let Some(until_ms) = outbox.watch_until_ms else {
            return Ok(());
        };
        if self.is_superseded(auction).await? {
            let last = self.observe(auction, Freshness::Linearizable).await?;
            self.queue(auction, outbox, &last.unwrap_or_default());
            outbox.watch_until_ms = None;
            return Ok(());
        }
        let has_expired = until_ms <= wall_ms();
        let mut observed = self.observe(auction, Freshness::AtLeast(0)).await?.unwrap_or_default();
        if has_expired && !observed.is_running {
            // A stale replica must not end the watch.
            observed = self
                .observe(auction, Freshness::Linearizable)
                .await?
                .unwrap_or_default();
            outbox.watch_until_ms = observed.is_running.then_some(until_ms);
        }
        self.queue(auction, outbox, &observed);
        Ok(())
    }

    /// Sends an event once. Returns the retry, if one is needed.
    async fn attempt(&self, event: &PendingEvent, delivery: &Delivery) -> Option<Delivery> {
        let endpoint = &delivery.endpoint;
        let (why, retry_after_ms) = match self.sender.send(endpoint, &event.id, &event.body).await {
            DeliveryResult::Accepted => {
                metrics::webhook("delivered");
                return None;
            }
            DeliveryResult::Gone => {
                tracing::warn!(
                    endpoint,
                    "a webhook endpoint returned 410; remove it from webhooks.endpoints"
                );
                metrics::webhook("dropped");
                return None;
            }
            DeliveryResult::Failed { why, retry_after_ms } => (why, retry_after_ms),
        };
        let retry = delivery.after_failure(self.config.retry_ms, retry_after_ms, wall_ms());
        let will_retry = retry.is_some();
        tracing::warn!(endpoint, id = %event.id, %why, will_retry, "a webhook delivery failed");
        metrics::webhook(if will_retry { "failed" } else { "dropped" });
        retry
    }
}
