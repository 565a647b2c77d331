//! Turns the webhook records of cluster version 5 into ordinary delivery jobs.
//!
//! That version kept an outbox record for each auction. An edge set a watch in it before each command, and the shard's
//! leader later derived the events from the auction's state. A watched auction can therefore owe events that are not
//! queued yet. The jobs commit with the record's deletion, so each delivery is converted once.
//!
//! A job keeps its delivery's id, body, attempts and due time. A node without `webhooks.endpoints` converts nothing.

use super::{
    formats::Fulfillment,
    webhook_events::{auction_events, order_events},
};
use auction::{AuctionId, Id, Outcome, Phase};
use commerce_core::{
    context::Context,
    ports::Consistency,
    records::{Erasure, Export, RecordKind, Retention, Stored, contention, write},
    registry::Registry,
    webhooks::{WebhookEvent, delivery_write},
};
use commerce_types::error::{Error, Result};
use futures_util::{StreamExt as _, stream};
use marketplace::record::{Change, KeyScan, KeySource};
use serde::{Deserialize, Serialize};

const RECORDS_PER_PAGE: usize = 200;
const CONCURRENT_CONVERSIONS: usize = 16;

pub(super) fn register(registry: &mut Registry) {
    registry.kind::<WebhookOutbox>();
}

/// In an auction's partition. The field names are a stored format.
#[derive(Serialize, Deserialize)]
struct WebhookOutbox {
    /// Set while the auction's state may imply events beyond `seen`.
    watch_until_ms: Option<u64>,
    /// The ids of the events that the last observed state implies.
    seen: Vec<String>,
    pending: Vec<PendingEvent>,
}

impl RecordKind for WebhookOutbox {
    const KIND: &'static str = "webhook_outbox";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("events for the operator");
    const ERASURE: Erasure = Erasure::Keep("holds ids but no personal data");
    const RETENTION: Retention = Retention::Until("its events are delivered or given up");
}

#[derive(Serialize, Deserialize)]
struct PendingEvent {
    id: String,
    body: String,
    deliveries: Vec<Delivery>,
}

#[derive(Serialize, Deserialize)]
struct Delivery {
    endpoint: String,
    failures: u32,
    due_ms: u64,
}

/// A node without endpoints leaves the records, because it cannot say who is owed the events that are not queued.
fn has_endpoints(cx: &Context) -> bool {
    !cx.ports.webhooks.endpoints().is_empty()
}

/// Converts the records in the shards that this node leads. A cluster that another release has upgraded may have some.
#[erased::boxed]
pub async fn convert_led_webhooks(cx: &Context) {
    if !has_endpoints(cx) {
        return;
    }
    for stored in cx.records.led::<WebhookOutbox>().await {
        if let Err(error) = convert(cx, &stored).await {
            tracing::warn!(auction = %stored.partition, %error, "cannot convert pending webhooks; will retry");
        }
    }
}

/// Converts all records of a shard, even after one has failed. Fails unless this node leads the shard.
pub(super) async fn convert_shard(cx: &Context, shard: &Id) -> Result<()> {
    if !has_endpoints(cx) {
        return Ok(());
    }
    let cluster = &cx.ports.cluster;
    let mut result = Ok(());
    let mut after = None;
    loop {
        let scan = KeyScan {
            source: KeySource::Records(WebhookOutbox::KIND.into()),
            after,
            limit: RECORDS_PER_PAGE,
        };
        let keys = cluster.scan_keys(cluster.shard_number(shard), scan).await?;
        let conversions: Vec<_> = (keys.iter())
            .map(|(auction, name)| convert_named(cx, auction, name))
            .collect();
        let results: Vec<_> = stream::iter(conversions)
            .buffered(CONCURRENT_CONVERSIONS)
            .collect()
            .await;
        result = result.and(results.into_iter().collect());
        after = keys.get(RECORDS_PER_PAGE - 1).cloned();
        if after.is_none() {
            return result;
        }
    }
}

async fn convert_named(cx: &Context, auction: &AuctionId, name: &str) -> Result<()> {
    let read = || cx.records.get::<WebhookOutbox>(auction, name);
    let Some(stored) = read().await? else {
        return Ok(());
    };
    // A conflict usually means that the node's own poll has converted it.
    match convert(cx, &stored).await? || read().await?.is_none() {
        true => Ok(()),
        false => Err(contention()),
    }
}

/// Returns `false` if the record has changed since it was read.
async fn convert(cx: &Context, stored: &Stored<WebhookOutbox>) -> Result<bool> {
    let outbox = &stored.value;
    let delete = write(WebhookOutbox::KIND, &stored.name, Some(stored.version), Change::Delete);
    let mut writes = vec![delete];
    for pending in &outbox.pending {
        let event = WebhookEvent {
            id: pending.id.clone(),
            body: pending.body.clone(),
        };
        for delivery in &pending.deliveries {
            let Delivery { failures, due_ms, .. } = *delivery;
            writes.push(delivery_write(cx, &delivery.endpoint, &event, failures, due_ms)?);
        }
    }
    if outbox.watch_until_ms.is_some() {
        let mut events = implied_events(cx, &stored.partition).await?;
        events.retain(|event| !outbox.seen.contains(&event.id));
        events.retain(|event| outbox.pending.iter().all(|pending| pending.id != event.id));
        for endpoint in cx.ports.webhooks.endpoints() {
            for event in &events {
                writes.push(delivery_write(cx, &endpoint.id, event, 0, cx.now_ms())?);
            }
        }
    }
    cx.records.commit(&stored.partition, writes).await
}

/// The import leaves every field of a fulfillment that the events use, so it may run before this or after.
async fn implied_events(cx: &Context, auction: &AuctionId) -> Result<Vec<WebhookEvent>> {
    let cluster = &cx.ports.cluster;
    let Some(view) = cluster.auction(auction, Consistency::Linearizable).await? else {
        return Ok(Vec::new());
    };
    let mut events = auction_events(&view, cx.now_ms());
    if view.phase == Phase::Closed(Outcome::Sold) {
        let order = cluster.stored_order(auction).await?.map_err(Error::rejected)?;
        let name = Fulfillment::name(auction, order.offer);
        let stored = cx.records.get::<Fulfillment>(&order.seller, &name).await?;
        let fulfillment = stored.map(|stored| stored.value).unwrap_or_default();
        events.extend(order_events(&view, &order, &fulfillment, cx.now_ms()));
    }
    Ok(events)
}
