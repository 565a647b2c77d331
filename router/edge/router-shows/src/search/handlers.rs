//! Auction search by title, seller, price and time, newest first, and the caller's bid history.
//!
//! The archive finds the auctions. The shards supply the state of active ones, and of closed ones that it did not copy.

use super::{SearchState, plan::QueryPlan, scatter_gather::ListReader};
use archive::{Cursor, ListEntry, Search, SearchFields};
use auction::{AuctionView, Id, Phase};
use axum::{
    extract::{Query, State, rejection::QueryRejection},
    http::header,
    response::{IntoResponse, Response},
};
use bytes::Bytes;
use router_auctions::{
    lists::{ActiveList, find_active},
    queries::auction_body,
};
use router_auth::{AuthUser, Caller};
use router_core::{
    dto::AuctionBody,
    http::{
        Peer,
        pagination::{PageQuery, decode_cursor, encode_cursor},
        problem::{EdgeCode, Problem, Problems},
        query,
    },
    records::{served_auction, stored_auction},
    util::shared_cache::SharedCache,
};
use router_history::archive_unavailable;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use std::{
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::time;
use utoipa::{IntoParams, ToSchema};

/// Rows scanned per page. A page may therefore be short and still have a `next`.
const SCAN: usize = 500;
/// Row and time budget while nothing has matched, to avoid empty pages. Beyond `SCAN` rows, searches run one at a time,
/// so that together they use at most one core.
const SCAN_MAX: usize = 10_000;
const SCAN_TIME: Duration = Duration::from_millis(500);
/// Rows per read when few are expected to match.
const BATCH_ROWS: usize = 250;
const PAGE_MAX: usize = 100;
/// Maximum query length in characters.
pub(crate) const MAX_QUERY_CHARS: usize = 100;

/// Search filters and pagination.
#[derive(Clone, PartialEq, Eq, Hash, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct SearchQuery {
    /// Words or word prefixes of the title and the seller's name, or Korean initial consonants of the title.
    #[param(max_length = 100)]
    q: Option<String>,
    /// Allows one typo in each word of the title, and Korean typed in the Latin layout. Send it after a search without
    /// it has found nothing.
    fuzzy: Option<bool>,
    /// `live`, `scheduled` or `closed`.
    #[param(pattern = "^(live|scheduled|closed)$")]
    state: Option<String>,
    /// Only this seller's auctions.
    #[param(pattern = "^[A-Za-z0-9_-]{1,64}$")]
    seller: Option<String>,
    /// Only auctions in this currency.
    currency: Option<String>,
    /// Minimum price in minor units. `max` is the maximum.
    min: Option<u64>,
    max: Option<u64>,
    /// Earliest start or end time in Unix milliseconds, inclusive. `to_ms` is the exclusive upper bound.
    from_ms: Option<u64>,
    to_ms: Option<u64>,
    /// At most 100.
    limit: Option<u32>,
    /// The previous page's `next`.
    cursor: Option<String>,
}

/// A search result.
#[derive(Serialize, ToSchema)]
pub(crate) struct SearchResult {
    /// The actual or scheduled start in Unix milliseconds. In lists of closed auctions and by price, the end.
    at_ms: u64,
    #[schema(value_type = AuctionBody)]
    auction: Box<RawValue>,
}

/// A page of search results, newest first.
#[derive(Serialize, ToSchema)]
pub(crate) struct SearchPage {
    items: Vec<SearchResult>,
    /// Cursor of the next page, or `null` on the last page.
    next: Option<String>,
    /// Shards that did not respond. Their auctions are missing.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    missing: Vec<u32>,
}

impl SearchPage {
    /// Serializes the page, about 25 KB, into a preallocated buffer.
    fn to_json(&self) -> Result<Bytes, Problem> {
        let items = self.items.iter().map(|found| found.auction.get().len() + 40);
        let mut text = Vec::with_capacity(items.sum::<usize>() + 200);
        serde_json::to_writer(&mut text, self).map_err(|_| archive_unavailable())?;
        Ok(text.into())
    }
}

/// Serialized result pages, cached briefly by query.
pub(crate) type SearchCache = SharedCache<SearchQuery, Bytes, Problem>;

impl SearchQuery {
    async fn plan(&self, state: &Arc<SearchState>) -> QueryPlan {
        let search = Search {
            text: self.q.clone().unwrap_or_default(),
            fuzzy: self.fuzzy.unwrap_or(false),
            seller: self.seller.clone(),
            currency: self.currency.clone(),
            min_price: self.min,
            max_price: self.max,
            ..Search::default()
        };
        QueryPlan::new(state, search, self.state.as_deref(), self.from_ms.unwrap_or(0)).await
    }
}

fn bad_request(field: &str, why: &str) -> Problem {
    Problem::edge(EdgeCode::BadRequest).with_field(field, why)
}

/// Search auctions, newest first. All filters must match.
///
/// Every word of `q` must match the start of a word. Spacing, punctuation, case, width, accents and Korean particles
/// are ignored, and an English word also matches its singular or plural. A number matches only whole, so `jordan 1`
/// does not find "Jordan 13". Commas group digits, and a code of six digits or more may be written in groups.
///
/// Korean, Chinese, Japanese and Thai match anywhere in a word. A Korean word may split into parts of two or more
/// syllables, and an initial consonant stands for its syllable. Hiragana and katakana match each other.
///
/// A typo is one wrong, missing, added or swapped letter or jamo, in a word of at least four letters or five jamo that
/// has no digits. A query matches at most 16 sellers, each while a sale is among their last 500 auctions. A page may be
/// short or empty and still have a `next`.
#[utoipa::path(get, path = "/api/v1/search", tag = "search", params(SearchQuery),
    responses((status = 200, body = SearchPage), Problems<400, 429, 503>))]
pub(crate) async fn search(
    State(state): State<Arc<SearchState>>,
    Peer(peer): Peer,
    Caller(user): Caller,
    params: Result<Query<SearchQuery>, QueryRejection>,
) -> Result<Response, Problem> {
    let params = query(params)?;
    state.limits.check_read(peer, user.as_ref())?;
    if params.q.as_ref().is_some_and(|q| q.chars().count() > MAX_QUERY_CHARS) {
        return Err(bad_request("q", "at most 100 characters").with_limit(MAX_QUERY_CHARS));
    }
    if params
        .state
        .as_deref()
        .is_some_and(|state| !["live", "scheduled", "closed"].contains(&state))
    {
        return Err(bad_request("state", "live, scheduled or closed"));
    }
    if params
        .seller
        .as_deref()
        .is_some_and(|seller| Id::parse(seller).is_none())
    {
        return Err(bad_request("seller", "must be a user id"));
    }
    let mut after = decode_cursor(params.cursor.as_deref())?;
    // Start at `to_ms` if the cursor is newer.
    if let Some(to_ms) = params.to_ms
        && after.as_ref().is_none_or(|(at_ms, _)| *at_ms >= to_ms)
    {
        after = Some((to_ms.saturating_sub(1), String::new()));
    }
    let ttl = Duration::from_millis(state.options.list_cache_ms);
    let fetch = async {
        let plan = params.plan(&state).await;
        page(&state, &plan, params.limit, after).await?.to_json()
    };
    let found = state.searches.get(&params, |_, age| age < ttl, fetch).await?;
    Ok(([(header::CONTENT_TYPE, "application/json")], found).into_response())
}

/// The latest closed auctions.
pub(crate) async fn latest_closed(state: &Arc<SearchState>, limit: u32) -> Result<Vec<api::Auction>, Problem> {
    let found = page(state, &QueryPlan::all("closed".into()), Some(limit), None).await?;
    let parse = |item: &SearchResult| serde_json::from_str(item.auction.get()).ok();
    Ok(found.items.iter().filter_map(parse).collect())
}

/// List all closed auctions that the caller bid on.
#[utoipa::path(get, path = "/api/v1/me/history", tag = "search", params(PageQuery),
    responses((status = 200, body = SearchPage), Problems<400, 401, 503>))]
pub(crate) async fn history(
    State(state): State<Arc<SearchState>>,
    AuthUser(user): AuthUser,
    params: Result<Query<PageQuery>, QueryRejection>,
) -> Result<axum::Json<SearchPage>, Problem> {
    let params = query(params)?;
    state.limits.check_command(&user)?;
    // An account that has returned after an erasure has its old id, but not its history.
    let mut own = QueryPlan::all(format!("bidder/{}", user.id));
    own.from_ms = state.accounts.user_name(&user.id).await?.erased_ms.unwrap_or(0);
    let found = page(&state, &own, params.limit, decode_cursor(params.cursor.as_deref())?).await;
    found.map(axum::Json)
}

/// A matching auction, with its JSON if that is already loaded.
struct Hit {
    at_ms: u64,
    auction: String,
    body: Option<String>,
}

/// Executes a query plan for one page.
async fn page(
    state: &Arc<SearchState>,
    plan: &QueryPlan,
    limit: Option<u32>,
    mut after: Option<Cursor>,
) -> Result<SearchPage, Problem> {
    let limit = limit.map_or(24, |limit| limit as usize).clamp(1, PAGE_MAX);
    let mut lists = ListReader::with_fallback(state, plan.shared_lists.as_deref())?;
    let until = Instant::now() + SCAN_TIME;
    let (mut hits, mut scanned, mut active, mut permit) = (Vec::<Hit>::new(), 0, None, None);
    let next = 'pages: loop {
        let most = plan.mostly_matches && scanned == 0;
        let batch_size = if most {
            limit
        } else {
            limit.max(BATCH_ROWS / plan.shared_lists.as_ref().unwrap_or(&plan.lists).len().max(1))
        };
        let batch = lists.next_batch(&plan.lists, after.as_ref(), batch_size).await?;
        scanned += batch.rows.len().max(1);
        for entry in batch.rows {
            if entry.at_ms < plan.from_ms {
                break 'pages None;
            }
            let hit = hit(state, &mut lists, plan, &mut active, &entry).await?;
            // An auction that just closed may be in both its old and its new list.
            let hit = hit.filter(|hit| hits.iter().all(|known| known.auction != hit.auction));
            hits.extend(hit);
            if hits.len() == limit {
                break 'pages Some(entry.cursor());
            }
        }
        after = batch.next;
        let enough = if hits.is_empty() { SCAN_MAX } else { SCAN };
        if after.is_none() || scanned >= enough || Instant::now() >= until {
            break after;
        }
        if scanned >= SCAN && permit.is_none() {
            let acquired = time::timeout_at(until.into(), state.scan_permits.acquire()).await;
            let Ok(acquired) = acquired else { break after };
            permit = Some(acquired);
        }
    };
    drop(permit);
    let missing_bodies = hits.iter().filter(|hit| hit.body.is_none());
    let bodies = lists
        .bodies(missing_bodies.map(|hit| hit.auction.clone()).collect())
        .await?;
    let mut bodies = bodies.into_iter();
    let found = hits.into_iter().filter_map(|hit| {
        let body = hit.body.or_else(|| bodies.next().flatten())?;
        let (at_ms, auction) = (hit.at_ms, RawValue::from_string(served_auction(body)).ok()?);
        Some(SearchResult { at_ms, auction })
    });
    let next = next.map(|(at_ms, id)| encode_cursor(at_ms, &id));
    let mut missing = lists.missing;
    missing.extend(active.iter().flat_map(|active| active.missing.iter()));
    Ok(SearchPage {
        items: found.collect(),
        next,
        missing: missing.into_iter().collect(),
    })
}

/// Applies the filter to one row.
async fn hit(
    state: &Arc<SearchState>,
    lists: &mut ListReader<'_>,
    plan: &QueryPlan,
    active: &mut Option<ActiveList>,
    entry: &ListEntry,
) -> Result<Option<Hit>, Problem> {
    let Ok(fields) = serde_json::from_str::<SearchFields<'_>>(&entry.search_fields) else {
        return Ok(None);
    };
    let (is_match, body) = if fields.price.is_some() {
        (plan.matches(&fields, "closed"), None)
    } else if !plan.filter.matches(&fields) {
        (false, None)
    } else if let Some(view) = active_view(state, active, &entry.auction).await? {
        let phase = match view.phase {
            Phase::Scheduled => "scheduled",
            _ => "live",
        };
        let price = Some(view.price);
        let is_match = plan.matches(&SearchFields { price, ..fields }, phase);
        let body = is_match.then(|| stored_auction(&auction_body(&state.routes, view)));
        (is_match, body)
    } else {
        // The auction closed since the list was read, or is no longer visible.
        let ended = lists.bodies(vec![String::from(&*entry.auction)]).await?;
        let Some(body) = ended.into_iter().next().flatten() else {
            return Ok(None);
        };
        let is_match = |fields: SearchFields<'_>| {
            let title = archive::lowercase(&fields.title).into();
            plan.matches(&SearchFields { title, ..fields }, "closed")
        };
        (serde_json::from_str(&body).is_ok_and(is_match), Some(body))
    };
    Ok(is_match.then(|| Hit {
        at_ms: entry.at_ms,
        auction: String::from(&*entry.auction),
        body,
    }))
}

/// The current view of an active auction, or `None` if it has closed.
async fn active_view<'s>(
    state: &Arc<SearchState>,
    active: &'s mut Option<ActiveList>,
    auction: &str,
) -> Result<Option<&'s AuctionView>, Problem> {
    let active = match active {
        Some(active) => active,
        None => active.insert(state.auction_lists.active().await?),
    };
    Ok(Id::parse(auction).and_then(|id| find_active(active, &id)))
}
