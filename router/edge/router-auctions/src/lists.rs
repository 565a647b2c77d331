//! Lists of auctions, gathered from all shards and cached briefly so that concurrent requests share one read.

use auction::{AuctionId, AuctionView, Id, Phase};
use commerce_types::ids::{after_rehearsals, is_rehearsal};
use futures_util::future::join_all;
use placement::ShardId;
use router_core::{
    http::problem::{EdgeCode, Problem},
    options::Options,
    ports::Freshness,
    routing::{RouteError, ShardRouter},
    util::shared_cache::SharedCache,
};
use std::{
    convert::Infallible,
    sync::Arc,
    time::{Duration, Instant},
};

/// Index of the last section of the list, which is unbounded and is read page by page.
pub(crate) const CLOSED: usize = 3;

/// Pages of closed auctions that may be read concurrently.
pub const MAX_CONCURRENT_PAGES: usize = 16;

/// The index of a phase's section: live, scheduled, draft, closed.
pub(crate) fn group(phase: Phase) -> usize {
    match phase {
        Phase::Live | Phase::Paused => 0,
        Phase::Scheduled => 1,
        Phase::Draft => 2,
        Phase::Closed(_) => CLOSED,
    }
}

/// The auctions of all shards that are not closed, cached for `list_cache_ms`.
#[derive(Clone)]
pub struct ActiveList {
    pub at: Instant,
    pub views: Arc<Vec<AuctionView>>,
    /// The stages and lots of rehearsals, which no response may list.
    pub(crate) rehearsals: Arc<Vec<AuctionView>>,
    /// Shards that did not respond.
    pub missing: Arc<Vec<u32>>,
}

/// A page of closed auctions, cached for `list_cache_ms`.
#[derive(Clone)]
pub struct ClosedPage {
    /// Sorted by id. The view is `None` if it could not be read.
    pub found: Arc<Vec<(AuctionId, Option<AuctionView>)>>,
    /// More auctions follow this page.
    pub more: bool,
    /// Shards that did not respond.
    pub missing: Arc<Vec<u32>>,
}

/// A seller, a cursor and a page size.
type ClosedPageKey = (Option<Id>, Option<Id>, usize);

/// Reads and caches the lists.
pub struct AuctionLists {
    pub options: Arc<Options>,
    pub routes: Arc<ShardRouter>,
    /// Locked during a refresh, so that concurrent requests share its result.
    pub active_list: tokio::sync::Mutex<Option<ActiveList>>,
    pub closed_pages: SharedCache<ClosedPageKey, ClosedPage, Infallible>,
    /// Limits concurrent page reads.
    pub page_permits: tokio::sync::Semaphore,
}

impl AuctionLists {
    /// Drops the cached list of active auctions.
    #[erased::boxed]
    pub async fn invalidate(&self) {
        *self.active_list.lock().await = None;
    }

    /// Returns the auctions of all shards that are not closed, cached for `list_cache_ms`.
    #[erased::boxed]
    pub async fn active(&self) -> Result<ActiveList, Problem> {
        let mut cache = self.active_list.lock().await;
        let ttl = Duration::from_millis(self.options.list_cache_ms);
        if let Some(active) = cache.as_ref().filter(|l| l.at.elapsed() < ttl) {
            return Ok(active.clone());
        }
        let shards = self.routes.map().shards;
        let request = |shard| async move {
            let result = self
                .routes
                .nearest(ShardId(shard), |node| self.routes.auctions.list(node, ShardId(shard)))
                .await;
            (shard, result)
        };
        let (mut views, mut missing) = (Vec::new(), Vec::new());
        for (shard, result) in join_all((1..=shards).map(request)).await {
            match result {
                Ok(batch) => views.extend(batch),
                Err(_) => missing.push(shard),
            }
        }
        if missing.len() == shards as usize {
            return Err(Problem {
                retry_after_s: Some(1),
                ..Problem::edge(EdgeCode::Unavailable)
            });
        }
        views.sort_by(|a, b| (group(a.phase), &a.id).cmp(&(group(b.phase), &b.id)));
        let (rehearsals, views): (Vec<_>, Vec<_>) = views.into_iter().partition(|view| is_rehearsal(&view.id));
        let active = ActiveList {
            at: Instant::now(),
            views: Arc::new(views),
            rehearsals: Arc::new(rehearsals),
            missing: Arc::new(missing),
        };
        *cache = Some(active.clone());
        Ok(active)
    }

    /// Returns a page of closed auctions from all shards, sorted by id and cached for `list_cache_ms`.
    pub(crate) async fn closed_page(&self, seller: Option<&Id>, after: Option<Id>, limit: usize) -> ClosedPage {
        let ttl = Duration::from_millis(self.options.list_cache_ms);
        let fetch = async {
            // The semaphore is never closed.
            let _permit = self.page_permits.acquire().await.ok();
            Ok(self.fetch_closed_page(seller, after.as_ref(), limit).await)
        };
        let key = (seller.cloned(), after.clone(), limit);
        let Ok(page) = self.closed_pages.get(&key, |_, age| age < ttl, fetch).await;
        page
    }

    /// A shard's next ids. Those of rehearsals are adjacent, and are skipped here so that no cursor can reveal one.
    async fn closed_ids(
        &self,
        shard: ShardId,
        seller: Option<&Id>,
        after: Option<&Id>,
        limit: usize,
    ) -> Result<Vec<AuctionId>, RouteError> {
        let shards = &self.routes.auctions;
        let first = |node| shards.closed_ids(node, shard, seller, after, limit);
        let mut ids = self.routes.nearest(shard, first).await?;
        if let Some(index) = ids.iter().position(is_rehearsal) {
            ids.truncate(index);
            let cursor = after_rehearsals();
            let rest = |node| shards.closed_ids(node, shard, seller, cursor.as_ref(), limit - index);
            ids.extend(self.routes.nearest(shard, rest).await?);
        }
        Ok(ids)
    }

    /// Fetches the ids first, with one extra to learn whether another page follows, and then reads only the auctions on the
    /// page.
    async fn fetch_closed_page(&self, seller: Option<&Id>, after: Option<&Id>, limit: usize) -> ClosedPage {
        let request = |shard| async move {
            let result = self.closed_ids(ShardId(shard), seller, after, limit + 1).await;
            (shard, result)
        };
        let (mut ids, mut missing) = (Vec::new(), Vec::new());
        for (shard, result) in join_all((1..=self.routes.map().shards).map(request)).await {
            match result {
                Ok(batch) => ids.extend(batch),
                Err(_) => missing.push(shard),
            }
        }
        ids.sort_unstable();
        let more = ids.len() > limit;
        ids.truncate(limit);
        let read = |id: AuctionId| async move {
            let (shards, shard) = (&self.routes.auctions, self.routes.shard_of(&id));
            let request = |node| shards.read(node, shard, &id, Freshness::AtLeast(0));
            let view = self.routes.nearest(shard, request).await.ok();
            (id, view)
        };
        let found = join_all(ids.into_iter().map(read)).await;
        ClosedPage {
            found: Arc::new(found),
            more,
            missing: Arc::new(missing),
        }
    }
}

/// Finds a live or scheduled auction in the list.
pub fn find_active<'l>(active: &'l ActiveList, id: &Id) -> Option<&'l AuctionView> {
    [Phase::Live, Phase::Scheduled].into_iter().find_map(|phase| {
        let order = |view: &AuctionView| (group(view.phase), &view.id).cmp(&(group(phase), id));
        active.views.get(active.views.binary_search_by(order).ok()?)
    })
}
