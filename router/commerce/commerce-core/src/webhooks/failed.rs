//! The dead-letter list: events that an endpoint has not accepted, which an operator can list and replay.
//!
//! An entry is in the same shard as its delivery job, so another shard's outage cannot hold the job up. Only a successful
//! delivery or expiry removes it. A replay just schedules the job again, and so is safe to interrupt and to repeat.

use super::DeliverWebhook;
use crate::{
    context::{Context, Operation, Transaction},
    jobs::{Job, JobAttempt, JobOutcome, RunJob},
    order_keys::index_of,
    records::{Erasure, Export, Page, RecordKind, Retention, Stored, write},
    registry::Registry,
};
use api::admin::{FailedWebhook, FailedWebhookPage, WebhookReplay, WebhookReplayPage};
use auction::Id;
use commerce_types::error::{Error, Result};
use futures_util::future::try_join_all;
use marketplace::{outbox::shard_partition, record::Change};
use serde::{Deserialize, Serialize};
use serde_json::Value;

const DAY_MS: u64 = 86_400_000;
const RETENTION_MS: u64 = 30 * DAY_MS;
const PAGE_SIZE: usize = 50;
const CONCURRENT_REPLAYS: usize = 4;

pub(super) fn register(registry: &mut Registry) {
    registry.kind::<FailedDelivery>().job::<ExpireFailures>();
    registry.operation::<RecordFailure>().operation::<Reschedule>();
}

/// The last failed attempt of a delivery. It is named after the endpoint and the event.
#[derive(Serialize, Deserialize)]
pub(super) struct FailedDelivery {
    /// The job's partition.
    pub(super) partition: Id,
    pub(super) job: DeliverWebhook,
    pub(super) error: String,
    pub(super) failed_ms: u64,
    pub(super) retry_ms: Option<u64>,
}

impl RecordKind for FailedDelivery {
    const KIND: &'static str = "failed_webhook";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("events for the operator");
    const ERASURE: Erasure = Erasure::Keep("holds ids but no personal data");
    const RETENTION: Retention = Retention::Until("it is delivered, or 30 days after its last attempt");
}

fn record_name(job: &DeliverWebhook) -> String {
    format!("{}.{}", job.endpoint, job.event.id)
}

/// The list is a local index, in the own partition of the job's shard.
pub(super) async fn record(cx: &Context, failure: FailedDelivery) -> Result<()> {
    let list = index_of(cx, &failure.partition)?;
    cx.call(&RecordFailure { list, failure }).await
}

pub(super) async fn remove(cx: &Context, partition: &Id, job: &DeliverWebhook) -> Result<()> {
    let list = index_of(cx, partition)?;
    cx.records.delete::<FailedDelivery>(&list, &record_name(job)).await
}

#[derive(Serialize, Deserialize)]
struct RecordFailure {
    list: Id,
    failure: FailedDelivery,
}

#[erased::boxed]
impl Operation for RecordFailure {
    const NAME: &'static str = "webhook.record_failure";
    type Output = ();

    fn partition(&self) -> &Id {
        &self.list
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        tx.put(&record_name(&self.failure.job), &self.failure).await?;
        // A fixed time of day, so that further failures do not postpone it.
        tx.schedule_at(&ExpireFailures {}, tx.now_ms().next_multiple_of(DAY_MS))
    }
}

/// Deletes a shard's expired entries, daily while it has any.
#[derive(Serialize, Deserialize)]
struct ExpireFailures {}

impl Job for ExpireFailures {
    const TYPE: &'static str = "webhook.expire_failures";

    fn queue(&self) -> String {
        "webhook-expiry".into()
    }
}

#[erased::boxed]
impl RunJob for ExpireFailures {
    async fn run(&self, cx: &Context, attempt: JobAttempt<'_>) -> Result<JobOutcome> {
        let mut entries = read_after(cx, attempt.partition, None).await?;
        if entries.is_empty() {
            return Ok(JobOutcome::Done);
        }
        while let Some(last) = entries.last().map(|entry| entry.name.clone()) {
            entries.retain(|entry| entry.value.failed_ms + RETENTION_MS <= cx.now_ms());
            let deletes: Vec<_> = entries
                .iter()
                .map(|entry| write(FailedDelivery::KIND, &entry.name, Some(entry.version), Change::Delete))
                .collect();
            if !deletes.is_empty() {
                // After a conflict with a replay, the next run deletes the others.
                cx.records.commit(attempt.partition, deletes).await?;
            }
            entries = read_after(cx, attempt.partition, Some(&last)).await?;
        }
        Ok(JobOutcome::RunAt(cx.now_ms() + DAY_MS))
    }
}

async fn read_after(cx: &Context, list: &Id, after: Option<&str>) -> Result<Vec<Stored<FailedDelivery>>> {
    let page = Page {
        after,
        ..Page::first(PAGE_SIZE)
    };
    cx.records.list(list, page).await
}

/// Reads a page of one shard's entries, and the next cursor. A cursor is the shard's number and the last name.
async fn read_page(cx: &Context, cursor: Option<&str>) -> Result<(Vec<FailedDelivery>, Option<String>)> {
    let shards = 1..=cx.ports.cluster.shard_count();
    let parse = || {
        let (shard, after) = cursor.filter(|text| !text.is_empty()).unwrap_or("1.").split_once('.')?;
        let shard = shard.parse::<u32>().ok().filter(|shard| shards.contains(shard))?;
        Some((shard, shard_partition(shard)?, after))
    };
    let (shard, list, after) = parse().ok_or_else(|| Error::invalid("cursor", "must be a previous page's next"))?;
    let entries = read_after(cx, &list, Some(after)).await?;
    let next = match entries.get(PAGE_SIZE - 1) {
        Some(last) => Some(format!("{shard}.{}", last.name)),
        None => shards.contains(&(shard + 1)).then(|| format!("{}.", shard + 1)),
    };
    Ok((entries.into_iter().map(|entry| entry.value).collect(), next))
}

/// Like [`read_page`], but passes over the shards that have no entries.
async fn read_nonempty_page(cx: &Context, cursor: Option<&str>) -> Result<(Vec<FailedDelivery>, Option<String>)> {
    /// Bounds the time of one request.
    const MAX_SHARDS: usize = 16;
    let (mut entries, mut next) = read_page(cx, cursor).await?;
    for _ in 1..MAX_SHARDS {
        let Some(cursor) = next.take_if(|_| entries.is_empty()) else {
            break;
        };
        (entries, next) = read_page(cx, Some(&cursor)).await?;
    }
    Ok((entries, next))
}

fn describe(entry: FailedDelivery) -> FailedWebhook {
    let body: Value = serde_json::from_str(&entry.job.event.body).unwrap_or_default();
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    FailedWebhook {
        event: entry.job.event.id,
        event_type: text(&body["type"]),
        auction: text(&body["data"]["auction"]),
        endpoint: entry.job.endpoint,
        error: entry.error,
        failed_ms: entry.failed_ms,
        retry_ms: entry.retry_ms,
    }
}

/// Lists one page. `cursor` is the previous page's `next`.
#[erased::boxed]
pub async fn list(cx: &Context, cursor: Option<&str>) -> Result<FailedWebhookPage> {
    let (entries, next) = read_nonempty_page(cx, cursor).await?;
    let endpoints = cx.ports.webhooks.endpoints();
    Ok(FailedWebhookPage {
        items: entries.into_iter().map(describe).collect(),
        endpoints: endpoints.into_iter().map(|endpoint| endpoint.id).collect(),
        next,
    })
}

/// Queues the selected events of one page at once, each with its original id and body and a new series of retries.
#[erased::boxed]
pub async fn replay(cx: &Context, request: &WebhookReplay) -> Result<WebhookReplayPage> {
    let endpoints = cx.ports.webhooks.endpoints();
    let to = endpoints.iter().find(|known| Some(&known.id) == request.to.as_ref());
    if request.to.is_some() && to.is_none() {
        return Err(Error::invalid("to", "must be the id of a configured endpoint"));
    }
    let (entries, next) = read_nonempty_page(cx, request.cursor.as_deref()).await?;
    let excludes = |filter: Option<&str>, id: &str| filter.is_some_and(|wanted| wanted != id);
    let (mut operations, mut skipped) = (Vec::new(), 0);
    for FailedDelivery { partition, mut job, .. } in entries {
        if excludes(request.event.as_deref(), &job.event.id) || excludes(request.endpoint.as_deref(), &job.endpoint) {
            continue;
        }
        if let Some(to) = to {
            (job.replay_to, job.revision) = (Some(to.id.clone()), to.revision.clone());
        }
        job.replay_to.get_or_insert_with(|| job.endpoint.clone());
        if job.receivers(&endpoints).is_empty() {
            skipped += 1;
        } else {
            operations.push(Reschedule { partition, job });
        }
    }
    for batch in operations.chunks(CONCURRENT_REPLAYS) {
        let calls: Vec<_> = batch.iter().map(|operation| cx.call(operation)).collect();
        try_join_all(calls).await?;
    }
    let queued = operations.len() as u64;
    Ok(WebhookReplayPage { queued, skipped, next })
}

/// Replaces the delivery's job, if it still has one.
#[derive(Serialize, Deserialize)]
struct Reschedule {
    partition: Id,
    job: DeliverWebhook,
}

#[erased::boxed]
impl Operation for Reschedule {
    const NAME: &'static str = "webhook.replay";
    type Output = ();

    fn partition(&self) -> &Id {
        &self.partition
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        tx.schedule(&self.job)
    }
}
