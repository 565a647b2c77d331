//! Decides whether a lot ships to a bidder. The destination is in the bidder's token, and each edge caches the lot's
//! rate table, which its room loads anyway.
//!
//! A bid never waits for a table. If the cache has none, the bid passes, and a background task loads the table for
//! later bids. The checkout checks again.

use crate::ports::ShippingFees;
use auction::{AuctionId, AuctionView, Phase};
use commerce_core::context::Context;
use commerce_types::shipping::{Destination, RateTable};
use quick_cache::sync::Cache;
use router_core::{
    http::problem::Problem,
    ports::Freshness,
    routing::{RouteError, ShardRouter},
    util::shared_cache::SharedCache,
};
use router_live::ports::LotDestinations;
use std::{
    sync::{Arc, Weak},
    time::{Duration, Instant},
};
use tokio::sync::Semaphore;

const MAX_CACHED_LOTS: usize = 10_000;
/// Bounds the reads that bids on made-up lots can cause.
const MAX_BACKGROUND_LOADS: usize = 32;
/// The least time between two background loads of one table, and the most that one takes.
const LOAD_INTERVAL: Duration = Duration::from_secs(5);

/// A lot's table. `None` if it ships everywhere.
type SharedRates = Option<Arc<RateTable>>;

/// One edge's cache of rate tables.
pub struct DestinationGate {
    /// For the tasks that load tables.
    this: Weak<DestinationGate>,
    routes: Arc<ShardRouter>,
    source: Arc<dyn ShippingFees>,
    commerce: Arc<Context>,
    frozen: Cache<AuctionId, SharedRates>,
    load_starts: Cache<AuctionId, Instant>,
    load_slots: Arc<Semaphore>,
    /// By the lot and whether it has started.
    viewer_loads: SharedCache<(AuctionId, bool), SharedRates, Problem>,
}

fn serves(rates: Option<&RateTable>, destination: &Destination) -> bool {
    rates.is_none_or(|rates| rates.fees_to(destination).is_some())
}

impl DestinationGate {
    pub fn new(
        commerce: Arc<Context>,
        routes: Arc<ShardRouter>,
        source: Arc<dyn ShippingFees>,
    ) -> Arc<DestinationGate> {
        Arc::new_cyclic(|this| DestinationGate {
            this: this.clone(),
            routes,
            source,
            commerce,
            frozen: Cache::new(MAX_CACHED_LOTS),
            load_starts: Cache::new(MAX_CACHED_LOTS),
            load_slots: Arc::new(Semaphore::new(MAX_BACKGROUND_LOADS)),
            viewer_loads: SharedCache::new(MAX_CACHED_LOTS),
        })
    }

    /// Records that a lot's frozen terms have no table.
    pub fn note_ships_everywhere(&self, lot: &AuctionId) {
        self.frozen.insert(lot.clone(), None);
    }

    /// A lot's table for its viewers. One that is not frozen is shared only by concurrent callers.
    #[erased::boxed]
    pub async fn rates(&self, lot: &AuctionView) -> Result<SharedRates, Problem> {
        if let Some(rates) = self.frozen.get(&lot.id) {
            return Ok(rates);
        }
        let is_fresh = |_: &SharedRates, age: Duration| age.is_zero();
        let key = (lot.id.clone(), !matches!(lot.phase, Phase::Draft | Phase::Scheduled));
        self.viewer_loads.get(&key, is_fresh, self.read(lot)).await
    }

    async fn read(&self, lot: &AuctionView) -> Result<SharedRates, Problem> {
        let shipping = self.source.of_lot(lot).await?;
        let rates = shipping.rates.map(Arc::new);
        if shipping.is_frozen {
            self.frozen.insert(lot.id.clone(), rates.clone());
        }
        Ok(rates)
    }

    fn is_excluded(&self, destination: &Destination) -> bool {
        self.commerce
            .site
            .get()
            .is_some_and(|site| site.shipping.excludes(destination))
    }

    /// Like [`LotDestinations::ships_to`] for a pre-bid, which can afford to read the table.
    pub(crate) async fn allows_pre_bid(
        &self,
        lot: &AuctionView,
        destination: Option<&Destination>,
    ) -> Result<bool, Problem> {
        let Some(destination) = destination else {
            return Ok(true);
        };
        let rates = self.read(lot).await?;
        Ok(!self.is_excluded(destination) && serves(rates.as_deref(), destination))
    }

    fn load_in_background(&self, lot: &AuctionId) {
        if self
            .load_starts
            .get(lot)
            .is_some_and(|started| started.elapsed() < LOAD_INTERVAL)
        {
            return;
        }
        let Ok(slot) = self.load_slots.clone().try_acquire_owned() else {
            return;
        };
        self.load_starts.insert(lot.clone(), Instant::now());
        let Some(gate) = self.this.upgrade() else { return };
        let lot = lot.clone();
        erased::spawn(async move {
            let loaded = tokio::time::timeout(LOAD_INTERVAL, gate.read_by_id(&lot)).await;
            if !matches!(loaded, Ok(Ok(_))) {
                tracing::warn!(auction = %lot, "cannot read where a lot ships; accepting bids from any destination");
            }
            drop(slot);
        });
    }

    async fn read_by_id(&self, lot: &AuctionId) -> Result<SharedRates, Problem> {
        match self.routes.read(lot, Freshness::Linearizable).await {
            Err(RouteError::NotFound) => Ok(None),
            view => self.read(&view?).await,
        }
    }
}

impl LotDestinations for DestinationGate {
    fn ships_to(&self, lot: &AuctionId, destination: &Destination) -> bool {
        let cached = self.frozen.get(lot);
        if cached.is_none() {
            self.load_in_background(lot);
        }
        !self.is_excluded(destination) && serves(cached.flatten().as_deref(), destination)
    }
}
