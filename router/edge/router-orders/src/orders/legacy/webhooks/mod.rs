//! Webhooks below cluster version 6.
//!
//! From that version, `commerce` publishes the events as jobs, and this module only delivers what was pending at the
//! upgrade.
//!
//! ```text
//!   edge: watch, then send the command --> outbox record <-- shard leader: poll the state, queue new events, deliver
//! ```
//!
//! Before an edge starts an auction or changes an order, it writes a watch to the auction's outbox, which is in the
//! auction's shard. That shard's leader polls watched auctions and derives the events from their state. A crash at any
//! point therefore loses no event, and bids cost nothing extra. Delivery is at least once.

pub mod delivery;
mod events;
mod outbox;

use crate::orders::legacy::fulfillment::Lot;
use auction::{AuctionId, Outcome, Phase};
use commerce::{
    ids::RoomId,
    metrics,
    ports::{Cluster, DeliveryResult, Endpoint, WebhookSender},
    registry::Registry,
    webhooks::WebhookEvent,
};
use marketplace::outbox::OUTBOX_VERSION;
use outbox::WebhookOutbox;
use router_core::webhook_endpoint::WebhookConfig;
use router_core::{
    http::problem::Problem,
    ports::{Freshness, Orders},
    record_store::RecordStore,
    routing::{RouteError, ShardRouter},
    util::time::wall_ms,
};
use router_live::auctions::ports::WebhookWatch;
use router_outbound::webhook_sender::HttpWebhookSender;
use std::sync::Arc;

const RECORD_NAME: &str = "outbox";
/// How long a watch lasts. It must exceed the time that a command can be in flight, plus clock skew between nodes.
const WATCH_MS: u64 = 300_000;

pub fn register_kinds(registry: &mut Registry) {
    registry.kind::<WebhookOutbox>();
}

/// Queues webhook events.
pub struct Webhooks {
    pub config: WebhookConfig,
    pub routes: Arc<ShardRouter>,
    pub records: Arc<RecordStore>,
    pub orders: Arc<dyn Orders>,
    pub cluster: Arc<dyn Cluster>,
    pub sender: Arc<HttpWebhookSender>,
}

/// The events that an auction's state implies.
#[derive(Default)]
struct Observation {
    events: Vec<WebhookEvent>,
    /// The auction will start or close without a further command.
    is_running: bool,
}

#[erased::boxed]
impl WebhookSender for Webhooks {
    fn endpoints(&self) -> Vec<Endpoint> {
        self.sender.endpoints()
    }

    async fn send(&self, endpoint: &str, event_id: &str, body: &str) -> DeliveryResult {
        self.sender.send(endpoint, event_id, body).await
    }

    async fn before_start(&self, auction: &AuctionId) -> commerce::Result<()> {
        let unavailable =
            |problem: Problem| format!("cannot prepare the webhooks of auction {auction}: {}", problem.code);
        self.watch(auction)
            .await
            .map_err(unavailable)
            .map_err(commerce::Error::Unavailable)
    }
}

#[erased::boxed]
impl WebhookWatch for Webhooks {
    async fn before_command(&self, auction: &AuctionId) -> Result<(), Problem> {
        self.watch(auction).await
    }
}

impl Webhooks {
    /// Guarantees that the events of the command about to be sent are delivered. Does nothing without endpoints.
    #[erased::boxed]
    pub async fn watch(&self, auction: &AuctionId) -> Result<(), Problem> {
        if self.config.endpoints.is_empty() || !self.records.is_available() || RoomId::of(auction).auction().is_none() {
            return Ok(());
        }
        if self.is_superseded(auction).await? {
            return Ok(());
        }
        let Some(observed) = self.observe(auction, Freshness::Linearizable).await? else {
            return Ok(());
        };
        let watch_until_ms = Some(wall_ms() + WATCH_MS);
        let watch = |stored: Option<WebhookOutbox>| {
            // Without an outbox, the earlier events have been delivered or predate the endpoints.
            let mut outbox = stored.unwrap_or_else(|| WebhookOutbox {
                seen: observed.events.iter().map(|event| event.id.clone()).collect(),
                ..WebhookOutbox::default()
            });
            // The command may replace a state that the leader has not polled yet.
            self.queue(auction, &mut outbox, &observed);
            outbox.watch_until_ms = outbox.watch_until_ms.max(watch_until_ms);
            Ok(outbox)
        };
        self.records.update(auction, RECORD_NAME, watch).await?;
        Ok(())
    }

    /// Whether the auction's shard writes jobs for its events.
    async fn is_superseded(&self, auction: &AuctionId) -> Result<bool, Problem> {
        Ok(self.cluster.version() >= OUTBOX_VERSION && self.cluster.is_outbox_on(auction).await?)
    }

    fn queue(&self, auction: &AuctionId, outbox: &mut WebhookOutbox, observed: &Observation) {
        let endpoints = self.config.endpoints.iter().map(|endpoint| endpoint.id.clone());
        for _ in 0..outbox.observe(&observed.events, &endpoints.collect::<Vec<_>>()) {
            tracing::error!(%auction, "dropped a webhook event, because too many are pending for this auction");
            metrics::webhook("dropped");
        }
    }

    /// `None` if the auction does not exist.
    async fn observe(&self, auction: &AuctionId, freshness: Freshness) -> Result<Option<Observation>, Problem> {
        let view = match self.routes.read(auction, freshness).await {
            Err(RouteError::NotFound | RouteError::Lost) => return Ok(None),
            view => view?,
        };
        let mut events = events::auction_events(&view, wall_ms());
        if view.phase == Phase::Closed(Outcome::Sold) {
            let shard = self.routes.shard_of(auction);
            let read = |node| self.orders.order_command(node, shard, auction, None);
            let order = self.routes.at_leader(shard, read).await?.map_err(Problem::reason)?;
            let lot = Lot::load(&self.records, auction, &view.definition.title, order).await?;
            events.extend(events::order_events(&view, &lot, wall_ms()));
        }
        let is_running = !matches!(view.phase, Phase::Draft | Phase::Closed(_));
        Ok(Some(Observation { events, is_running }))
    }
}
