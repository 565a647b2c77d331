//! Finds the open ones among a user's auctions, from a list that all users of the edge share.

use super::{
    phase_watches::{PhaseChange, PhaseWatches},
    stored::RelatedAuction,
};
use crate::my_auctions::read_view;
use auction::{Id, Phase};
use commerce::shows::reminders::Reminder;
use futures_util::future::join_all;
use router_auctions::lists::AuctionLists;
use router_core::{
    http::problem::Problem,
    routing::RouteError,
    util::{shared_cache::SharedCache, time::wall_ms},
};
use router_live::room::Rooms;
use std::{
    collections::{BTreeMap, HashMap},
    sync::Arc,
    time::Duration,
};

const MAX_AGE: Duration = Duration::from_secs(10);
/// Covers the lag of the listed replicas, and the skew between the nodes' clocks.
const MARGIN_MS: u64 = 5_000;

pub(super) struct UnclosedList {
    phases: HashMap<Id, Phase>,
    /// An auction that existed before this time and is not listed has closed.
    complete_before_ms: u64,
    missing_shards: Arc<Vec<u32>>,
}

pub(super) struct OpenAuctions {
    pub(super) rooms: Arc<Rooms>,
    pub(super) lists: Arc<AuctionLists>,
    pub(super) cache: SharedCache<(), Arc<UnclosedList>, Problem>,
    pub(super) openings: PhaseWatches,
    pub(super) closes: PhaseWatches,
}

#[derive(Default)]
pub(super) struct OwnAuctions {
    pub(super) open: Vec<String>,
    /// What changes the summary without a change to the account: the opening of another seller's draft, and the
    /// close of a reminder's lot.
    pub(super) awaited: Vec<PhaseChange>,
    /// An auction is unreadable.
    pub(super) is_provisional: bool,
}

impl OpenAuctions {
    pub(super) async fn among(&self, related: &[RelatedAuction]) -> Result<OwnAuctions, Problem> {
        let mut own = OwnAuctions::default();
        if related.is_empty() {
            return Ok(own);
        }
        let list = self.cache.get(&(), |_, age| age < MAX_AGE, self.load()).await?;
        let mut reads = Vec::new();
        for auction in related {
            let listed = list.phases.get(&auction.id).copied();
            let is_missing = || list.missing_shards.contains(&self.rooms.routes.shard_of(&auction.id).0);
            if listed.is_none() && auction.since_ms < list.complete_before_ms && !is_missing() {
                continue;
            }

            reads.push(async move { (auction, self.phase(auction, listed).await) });
        }
        for (auction, phase) in join_all(reads).await {
            match phase {
                Ok(Phase::Closed(_)) | Err(RouteError::NotFound | RouteError::Lost) => {}
                Ok(Phase::Draft) if auction.sells => {}
                Ok(Phase::Draft) => own
                    .awaited
                    .push(self.openings.of(&self.rooms.routes, &auction.id).await),
                Err(_) => own.is_provisional |= !auction.sells,
                Ok(_) => own.open.push(String::from(&auction.id)),
            }
        }
        Ok(own)
    }

    /// Drops the reminders whose lots have closed, or may have.
    pub(super) async fn retain_unclosed(&self, reminders: &mut BTreeMap<String, Reminder>, own: &mut OwnAuctions) {
        let mut reads = Vec::new();
        for lot in reminders.keys().map(String::as_str).filter_map(Id::parse) {
            reads.push(async move {
                let view = read_view(&self.rooms, &lot).await;
                (lot, view.map(|view| view.phase))
            });
        }
        for (lot, phase) in join_all(reads).await {
            match phase {
                Ok(Phase::Closed(_)) | Err(RouteError::NotFound | RouteError::Lost) => {}
                Ok(_) => {
                    own.awaited.push(self.closes.of(&self.rooms.routes, &lot).await);
                    continue;
                }
                Err(_) => own.is_provisional = true,
            }
            reminders.remove(lot.as_str());
        }
    }

    async fn phase(&self, auction: &RelatedAuction, listed: Option<Phase>) -> Result<Phase, RouteError> {
        match listed {
            // A bidder's draft has often opened since it was listed.
            Some(phase) if phase != Phase::Draft || auction.sells => Ok(phase),
            _ => Ok(read_view(&self.rooms, &auction.id).await?.phase),
        }
    }

    async fn load(&self) -> Result<Arc<UnclosedList>, Problem> {
        let complete_before_ms = wall_ms().saturating_sub(MARGIN_MS + self.lists.options.list_cache_ms);
        let active = self.lists.active().await?;
        Ok(Arc::new(UnclosedList {
            phases: active.views.iter().map(|view| (view.id.clone(), view.phase)).collect(),
            complete_before_ms,
            missing_shards: active.missing,
        }))
    }
}
