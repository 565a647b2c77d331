//! Search of the live and upcoming shows, their queued lots and the active auctions' descriptions, in the edge's
//! [`Catalog`].

use super::{
    PublicPagesState,
    catalog::{self, Catalog, CatalogCache, Document, ListedShow, QueuedLot},
};
use crate::search::handlers::MAX_QUERY_CHARS;
use api::ShowPhase;
use archive::{Spelling, TextQuery};
use auction::{AuctionId, AuctionView, Id, Phase};
use axum::{
    extract::{Query, State, rejection::QueryRejection},
    http::HeaderMap,
    response::Response,
};
use futures_util::future::{join, join_all};
use router_auctions::{commands::START_MAX_MS, lists::find_active, queries::auction_body};
use router_core::{
    dto::AuctionBody,
    http::{
        Peer,
        problem::{EdgeCode, Problem, Problems},
        public_json::PublicJson,
        query,
    },
    util::{best_effort::optional, shared_cache::SharedCache},
};
use router_media::item_media::gallery;
use serde::{Deserialize, Serialize};
use std::{cmp::Reverse, collections::HashSet, sync::Arc};
use tokio::sync::Mutex;
use utoipa::{IntoParams, ToSchema};

/// Results of each kind. Each costs a few reads.
const RESULTS_MAX: usize = 60;
const CATEGORY_CHARS_MAX: usize = 32;
const CURRENCY_CHARS_MAX: usize = 3;
/// Covers are cached this many times longer than the results.
const COVER_TTL_FACTOR: u32 = 15;

/// The catalog, and recent results.
#[derive(Default)]
pub struct ShowSearchCache {
    pub(super) catalog: CatalogCache,
    results: SharedCache<ShowSearchQuery, Arc<PublicJson>, Problem>,
    /// Held during a scan, so that searches use at most one core.
    scan: Arc<Mutex<()>>,
}

/// What to look for.
#[derive(Clone, PartialEq, Eq, Hash, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct ShowSearchQuery {
    /// Words or word prefixes of the title, the seller's name and the description, or Korean initial consonants.
    /// Without it or a price filter, only shows are listed.
    #[param(max_length = 100)]
    q: Option<String>,
    /// Only the shows of this category, and their lots.
    #[param(max_length = 32)]
    category: Option<String>,
    /// Only the upcoming shows that start at this Unix time in milliseconds or later, and their lots.
    #[param(maximum = 253402300799999_u64)]
    from_ms: Option<u64>,
    /// `live` or `scheduled`. A queued lot counts as scheduled.
    #[param(pattern = "^(live|scheduled)$")]
    state: Option<String>,
    /// Only lots and auctions in this currency. A show has no price, so this, `min` and `max` exclude all shows.
    #[param(max_length = 3)]
    currency: Option<String>,
    /// Minimum price in minor units: a queued lot's start price, or an auction's current one. `max` is the maximum.
    min: Option<u64>,
    max: Option<u64>,
}

impl ShowSearchQuery {
    fn has_price_filter(&self) -> bool {
        self.currency.is_some() || self.min.is_some() || self.max.is_some()
    }

    fn allows_price(&self, currency: &str, price: u64) -> bool {
        self.currency.as_deref().is_none_or(|wanted| wanted == currency)
            && (self.min.unwrap_or(0)..=self.max.unwrap_or(u64::MAX)).contains(&price)
    }

    fn allows_state(&self, is_live: bool) -> bool {
        self.state.as_deref().is_none_or(|state| (state == "live") == is_live)
    }

    fn allows_auction(&self, view: &AuctionView) -> bool {
        let currency = view.definition.terms.currency.as_str();
        self.allows_state(view.phase != Phase::Scheduled) && self.allows_price(currency, view.price)
    }
}

/// A lot that waits in a show. Fields that a `Lot` also has mean the same.
#[derive(Serialize, ToSchema)]
pub(crate) struct QueuedLotCard {
    auction: String,
    title: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    cover: Option<String>,
    currency: String,
    start_price: u64,
    show: String,
    show_title: String,
    /// The show's announced start in Unix milliseconds. Absent once it is live.
    #[serde(skip_serializing_if = "Option::is_none")]
    show_start_at_ms: Option<u64>,
    seller: String,
    /// Absent for a guest.
    #[serde(skip_serializing_if = "Option::is_none")]
    seller_name: Option<String>,
}

/// Up to 60 matches of each kind. Those that need their description to match come last.
#[derive(Serialize, ToSchema)]
pub(crate) struct ShowSearchResults {
    /// Live shows, then upcoming ones by start time.
    shows: Vec<api::ShowCard>,
    /// In the order of their shows and queues. Only the first matching copy of an item is listed.
    lots: Vec<QueuedLotCard>,
    /// The number of matching lots, which may be more than are listed.
    #[schema(value_type = u64)]
    lot_count: usize,
    /// Live and scheduled auctions that need their description to match. `GET /api/v1/search` finds the others.
    auctions: Vec<AuctionBody>,
    /// Nothing matched as it was typed, so these results allow one typo in each word.
    approximate: bool,
    /// Some shards did not respond in time, so results may be missing.
    partial: bool,
}

/// The result of a scan.
#[derive(Default)]
struct Matches {
    shows: Vec<Arc<ListedShow>>,
    /// Positions in the catalog.
    lots: Vec<usize>,
    auctions: Vec<AuctionId>,
    is_approximate: bool,
}

/// The positions of the matching documents. Those whose title and seller match come first.
fn rank<T>(
    documents: &[Document<T>],
    query: &TextQuery,
    spelling: Spelling,
    is_included: impl Fn(&T) -> bool,
) -> Vec<usize> {
    let is_match = |document: &Document<T>| is_included(&document.item) && document.matches(query, spelling);
    let mut positions: Vec<usize> = (0..documents.len()).filter(|at| is_match(&documents[*at])).collect();
    positions.sort_by_cached_key(|at| !documents[*at].matches_by_name(query, spelling));
    positions
}

fn scan(catalog: &Catalog, params: &ShowSearchQuery) -> Matches {
    let text = params.q.as_deref().unwrap_or_default();
    let query = TextQuery::parse(text);
    let has_lots = (!text.trim().is_empty() || params.has_price_filter()) && params.allows_state(false);
    let category = params.category.as_deref().filter(|category| !category.is_empty());
    let is_included = |show: &ListedShow| {
        (category.is_none() || show.category.as_deref() == category) && show.start_at_ms >= params.from_ms
    };
    let has_auctions = category.is_none() && params.from_ms.is_none();
    let find = |spelling: Spelling| {
        let shows = rank(&catalog.shows, &query, spelling, |show| {
            is_included(show) && !params.has_price_filter() && params.allows_state(show.start_at_ms.is_none())
        });
        let mut lots = rank(&catalog.lots, &query, spelling, |QueuedLot { show, lot }| {
            has_lots && is_included(show) && params.allows_price(&lot.summary.currency, lot.summary.start_price)
        });
        let mut items = HashSet::new();
        lots.retain(|at| items.insert(catalog.lots[*at].item.item_key()));
        let auctions = catalog.auctions.iter().filter(|auction| {
            has_auctions && auction.matches(&query, spelling) && !auction.matches_by_name(&query, spelling)
        });
        let matches = Matches {
            shows: shows.iter().map(|at| catalog.shows[*at].item.clone()).collect(),
            lots,
            auctions: auctions.map(|auction| auction.item.clone()).collect(),
            is_approximate: spelling == Spelling::OneTypo,
        };
        (matches.shows.len() + matches.lots.len() + matches.auctions.len() > 0).then_some(matches)
    };
    find(Spelling::Exact)
        .or_else(|| find(Spelling::OneTypo))
        .unwrap_or_default()
}

/// Search the live and upcoming shows, their queued lots, and descriptions. If nothing matches exactly, each word may
/// have one typo. Results may be a few seconds old, and a CDN may cache them for another second.
///
/// `q` has the syntax of `/api/v1/search`, but descriptions are matched without typos or initial consonants. A show is
/// listed once it has a start time or is live. Skipped lots, ended shows and guests' names are not found.
///
/// The search covers 1,000 shows, 10,000 of their queued lots, the descriptions of 2,000 active auctions, and the first
/// 500 characters of each description. A queued lot's new description can take two minutes to appear.
#[utoipa::path(get, path = "/api/v1/search/shows", tag = "search",
    params(ShowSearchQuery),
    responses((status = 200, body = ShowSearchResults), (status = 304), Problems<400, 429, 503>))]
pub(crate) async fn search(
    State(state): State<Arc<PublicPagesState>>,
    Peer(peer): Peer,
    headers: HeaderMap,
    params: Result<Query<ShowSearchQuery>, QueryRejection>,
) -> Result<Response, Problem> {
    let params = query(params)?;
    state.search.limits.check_read(peer, None)?;
    for (name, value, max) in [
        ("q", &params.q, MAX_QUERY_CHARS),
        ("category", &params.category, CATEGORY_CHARS_MAX),
        ("currency", &params.currency, CURRENCY_CHARS_MAX),
    ] {
        if value.as_ref().is_some_and(|value| value.chars().count() > max) {
            return Err(Problem::edge(EdgeCode::BadRequest)
                .with_field(name, format!("at most {max} characters"))
                .with_limit(max));
        }
    }
    if params.from_ms.is_some_and(|from_ms| from_ms > START_MAX_MS) {
        return Err(Problem::edge(EdgeCode::BadRequest).with_field("from_ms", "must be before the year 10000"));
    }
    if !matches!(params.state.as_deref(), None | Some("live" | "scheduled")) {
        return Err(Problem::edge(EdgeCode::BadRequest).with_field("state", "live or scheduled"));
    }
    let load = Box::pin(results(&state, &params));
    let cached = state
        .show_search
        .results
        .get(&params, |_, age| state.is_fresh(age), load);
    Ok(cached.await?.respond(&headers))
}

async fn results(state: &Arc<PublicPagesState>, params: &ShowSearchQuery) -> Result<Arc<PublicJson>, Problem> {
    let catalog = catalog::current(state).await?;
    let turn = state.show_search.scan.clone().lock_owned().await;
    let (scanned, sought) = (catalog.clone(), params.clone());
    // The thread holds the lock, because it keeps running if the request is canceled.
    let matches = erased::spawn_blocking(move || {
        let _turn = turn;
        scan(&scanned, &sought)
    });
    let matches = matches.await.map_err(catalog::task_failed)?;
    let (mut shows, mut lots) = (Vec::new(), Vec::new());
    for show in matches.shows.iter().take(RESULTS_MAX) {
        shows.push(state.show_directory.card(show.id.clone()));
    }
    for at in matches.lots.iter().take(RESULTS_MAX) {
        lots.push(lot_card(state, &catalog.lots[*at].item));
    }
    let (shows, lots) = join(join_all(shows), join_all(lots)).await;
    let mut shows: Vec<api::ShowCard> = shows.into_iter().flatten().collect();
    if params.q.is_none() {
        // The home page's order. The sort is stable, so upcoming shows keep theirs.
        shows.sort_by_key(|card| Reverse((card.phase == ShowPhase::Live).then_some((card.has_video, card.viewers))));
    }
    let body = ShowSearchResults {
        shows,
        lots,
        lot_count: matches.lots.len(),
        auctions: auction_bodies(state, params, &matches.auctions).await?,
        approximate: matches.is_approximate,
        partial: catalog.is_partial,
    };
    PublicJson::encode(&body).map(Arc::new)
}

/// The current state of those auctions that are still active and pass the filters.
async fn auction_bodies(
    state: &PublicPagesState,
    params: &ShowSearchQuery,
    ids: &[AuctionId],
) -> Result<Vec<AuctionBody>, Problem> {
    if ids.is_empty() {
        return Ok(Vec::new());
    }
    let active = state.search.auction_lists.active().await?;
    let views = ids.iter().filter_map(|id| find_active(&active, id));
    let listed = views.filter(|view| !view.is_private() && params.allows_auction(view));
    Ok(listed
        .take(RESULTS_MAX)
        .map(|view| auction_body(&state.routes, view))
        .collect())
}

async fn cover(state: &PublicPagesState, auction: &str) -> Option<String> {
    let (media, id) = (state.item_media.clone(), Id::parse(auction)?);
    let max_age = state.options.public_cache_ttl() * COVER_TTL_FACTOR;
    let lookup = async move { gallery::cover_url(&gallery::public(&media, &id, max_age).await.ok()?, "webp") };
    optional(lookup).await.flatten()
}

async fn lot_card(state: &PublicPagesState, queued: &QueuedLot) -> QueuedLotCard {
    let QueuedLot { show, lot } = queued;
    let mut url = cover(state, lot.auction.as_str()).await;
    if let Some(source) = lot.media_of.as_deref().filter(|_| url.is_none()) {
        url = cover(state, source).await;
    }
    QueuedLotCard {
        auction: String::from(&lot.auction),
        title: lot.summary.title.clone(),
        cover: url,
        currency: lot.summary.currency.clone(),
        start_price: lot.summary.start_price,
        show: String::from(&show.id),
        show_title: show.title.clone(),
        show_start_at_ms: show.start_at_ms,
        seller: String::from(&show.seller),
        seller_name: show.seller_name.clone(),
    }
}
