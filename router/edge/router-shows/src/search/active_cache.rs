//! Serves the `live` and `scheduled` search lists from the shards when the archive is a shared database.
//!
//! Every auction eventually leaves these lists, so in Cassandra a read would scan a whole day of tombstones
//! (`docs/design/storage.md`). The shards already know the members. Only each start time comes from the archive, and it
//! never changes, so an edge reads the list once and then looks up new auctions by id.

use super::SearchState;
use archive::{Archive, Cursor, ListEntry, SearchFields};
use auction::{AuctionView, Phase};
use futures_util::future::try_join_all;
use parking_lot::Mutex;
use router_core::{http::problem::Problem, util::shared_cache::SharedCache};
use router_history::archive_unavailable;
use std::{
    collections::HashMap,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

/// The lists served from here.
pub(crate) const LISTS: [&str; 2] = ["live", "scheduled"];
/// Rows in the initial read, and concurrent lookups by id afterwards.
const INITIAL_ROWS: usize = 10_000;
const LOOKUP_BATCH: usize = 64;

#[derive(Default)]
pub struct ActiveCache {
    /// Rows by list, newest first.
    rows: SharedCache<String, Arc<Vec<ListEntry>>, Problem>,
    /// Start times of live auctions, in Unix milliseconds.
    start_times: Mutex<HashMap<Arc<str>, u64>>,
    /// The initial read was attempted.
    is_read: AtomicBool,
}

/// Up to `limit` rows of one of [`LISTS`], after a position.
pub(crate) async fn list(
    state: &Arc<SearchState>,
    archive: &Archive,
    list: &str,
    after: Option<&Cursor>,
    limit: usize,
) -> Result<Vec<ListEntry>, Problem> {
    let ttl = Duration::from_millis(state.options.list_cache_ms);
    let fetch = Box::pin(fetch_list(state, archive, list));
    let rows = state
        .active_cache
        .rows
        .get(&list.to_owned(), |_, age| age < ttl, fetch)
        .await?;
    let from = after.map_or(0, |(at_ms, id)| {
        rows.partition_point(|row| (*at_ms, &*row.auction) <= (row.at_ms, id.as_str()))
    });
    Ok(rows[from..].iter().take(limit).cloned().collect())
}

async fn fetch_list(state: &Arc<SearchState>, archive: &Archive, list: &str) -> Result<Arc<Vec<ListEntry>>, Problem> {
    let active = state.auction_lists.active().await?;
    let of = |phases: &[Phase]| -> Vec<&AuctionView> {
        active
            .views
            .iter()
            .filter(|view| phases.contains(&view.phase))
            .collect()
    };
    let mut rows: Vec<ListEntry> = if list == "live" {
        state
            .active_cache
            .live(archive, &of(&[Phase::Live, Phase::Paused]))
            .await?
    } else {
        let scheduled = of(&[Phase::Scheduled]).into_iter();
        scheduled.filter_map(|view| row(view, view.start_wall_ms?)).collect()
    };
    rows.sort_by(|one, other| (other.at_ms, &one.auction).cmp(&(one.at_ms, &other.auction)));
    Ok(Arc::new(rows))
}

impl ActiveCache {
    /// Rows for the live auctions whose start is already archived.
    async fn live(&self, archive: &Archive, views: &[&AuctionView]) -> Result<Vec<ListEntry>, Problem> {
        // The initial read only saves lookups. It may fail on tombstones and is not retried.
        if !self.is_read.swap(true, Relaxed) {
            let rows = archive.list("live", None, INITIAL_ROWS).await.unwrap_or_default();
            self.start_times
                .lock()
                .extend(rows.into_iter().map(|row| (row.auction, row.at_ms)));
        }
        let mut new: Vec<&str> = views.iter().map(|view| view.id.as_str()).collect();
        new.retain(|id| !self.start_times.lock().contains_key(*id));
        for batch in new.chunks(LOOKUP_BATCH) {
            let lookups: Vec<_> = batch.iter().map(|id| archive.summary(id)).collect();
            let cards = try_join_all(lookups)
                .await
                .map_err(|_| archive_unavailable())?
                .into_iter()
                .flatten();
            let begun = cards.filter(|card| card.phase == archive::Phase::Live);
            self.start_times
                .lock()
                .extend(begun.map(|card| (Arc::from(card.auction), card.at_ms)));
        }
        let mut start_times = self.start_times.lock();
        let rows = views
            .iter()
            .filter_map(|view| row(view, *start_times.get(view.id.as_str())?));
        let rows: Vec<ListEntry> = rows.collect();
        *start_times = rows.iter().map(|row| (row.auction.clone(), row.at_ms)).collect();
        Ok(rows)
    }
}

/// Builds the row that the archive would return.
fn row(view: &AuctionView, at_ms: u64) -> Option<ListEntry> {
    let fields = SearchFields {
        title: archive::lowercase(&view.definition.title).into(),
        seller: view.definition.seller.as_str().into(),
        currency: view.definition.terms.currency.as_str().into(),
        price: None,
    };
    Some(ListEntry {
        at_ms,
        auction: view.id.as_str().into(),
        search_fields: serde_json::to_string(&fields).ok()?.into(),
    })
}
