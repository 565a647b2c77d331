//! Auction search by title, seller, price and time, newest first, and the caller's bid history.
//!
//! Closed auctions come from the archive. For active ones the archive only supplies the id, and the shards supply the
//! current state.

use super::{SearchState, scatter_gather::ListReader};
use archive::{Cursor, ListEntry, SearchFields, SearchText, Spelling, TextQuery};
use auction::{AuctionView, Currency, Id, Phase, money::MONEY_MAX};
use axum::{
    extract::{Query, State, rejection::QueryRejection},
    http::header,
    response::{IntoResponse, Response},
};
use bytes::Bytes;
use futures_util::future::join_all;
use router_auth::{AuthUser, Caller};
use router_core::{
    dto::AuctionBody,
    http::{
        Peer,
        pagination::{PageQuery, decode_cursor, encode_cursor},
        problem::{EdgeCode, Problem, Problems},
        query,
    },
    records::add_standard_names,
    util::shared_cache::SharedCache,
};
use router_history::archive_unavailable;
use router_live::auctions::{
    lists::{ActiveList, find_active},
    queries::auction_body,
};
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
/// The most sellers whose auctions a query finds by name. Each adds a list to scan.
const SELLERS_MAX: usize = 16;
/// The words of a query that are also looked up as sellers' names on their own.
const SELLER_WORDS_MAX: usize = 4;
/// How long a search waits for other nodes' sellers before it matches titles only.
const SELLERS_TIMEOUT: Duration = Duration::from_secs(1);
/// Maximum query length in characters.
pub(crate) const MAX_QUERY_CHARS: usize = 100;

/// Search filters and pagination.
#[derive(Clone, PartialEq, Eq, Hash, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct SearchQuery {
    /// Words or word prefixes of the title and the seller's name, or Korean initial consonants of the title.
    #[param(max_length = 100)]
    q: Option<String>,
    /// Allows one typo in each word of the title. This scans instead of using the index, so send it only after a search
    /// without it has found nothing.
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

/// A query plan: the index lists to scan and the filter to apply.
struct QueryPlan<'w> {
    lists: Vec<String>,
    params: Option<&'w SearchQuery>,
    sought: TextQuery,
    /// Set if the text needs matching that the index cannot serve.
    spelling: Option<Spelling>,
    /// The sellers whose names match some of the text, each with the rest of the text, which the title must match.
    sellers: Vec<(Arc<str>, TextQuery)>,
    /// Most rows are expected to match, so reading one page of them suffices.
    mostly_matches: bool,
}

impl<'w> QueryPlan<'w> {
    fn all(list: String) -> QueryPlan<'w> {
        QueryPlan {
            lists: vec![list],
            params: None,
            sought: TextQuery::parse(""),
            spelling: None,
            sellers: Vec::new(),
            mostly_matches: true,
        }
    }

    /// Chooses the most selective lists.
    fn by(params: &'w SearchQuery) -> QueryPlan<'w> {
        let sought = TextQuery::parse(params.q.as_deref().unwrap_or_default());
        let spelling = match params.fuzzy {
            Some(true) => Some(Spelling::OneTypo),
            _ => sought.has_initials().then_some(Spelling::Exact),
        };
        let terms = (spelling.is_none() && !sought.is_unindexed()).then(|| sought.lookups());
        // `by_list` is true if the list alone satisfies one of the filters.
        let (lists, by_list) = match (terms, &params.seller, &params.state) {
            (Some(terms), ..) => {
                let lists: Vec<String> = terms.iter().map(|term| format!("word/{term}")).collect();
                (lists, sought.is_simple())
            }
            (None, Some(seller), _) => (vec![format!("seller/{seller}")], true),
            (None, None, state) => match (by_price(params), state) {
                (Some(lists), _) => (lists, false),
                (None, Some(state)) => (vec![state.clone()], true),
                (None, None) => (vec!["all".into()], false),
            },
        };
        let filters = [
            params.q.as_ref().is_some_and(|q| !q.trim().is_empty()),
            params.seller.is_some(),
            params.state.is_some(),
            params.currency.is_some(),
            params.min.is_some() || params.max.is_some(),
        ];
        let filters = filters.iter().filter(|filters| **filters).count();
        QueryPlan {
            mostly_matches: filters <= usize::from(by_list),
            lists,
            params: Some(params),
            sought,
            spelling,
            sellers: Vec::new(),
        }
    }

    /// Adds the auctions of the sellers whose names match the text, or one of its words.
    async fn add_sellers(&mut self, state: &Arc<SearchState>) {
        let text = self.params.and_then(|params| params.q.as_deref());
        let Some(text) = text.filter(|_| !self.sought.is_unindexed()) else {
            return;
        };
        let words: Vec<&str> = text.split_whitespace().collect();
        let mut lookups = vec![ListReader::sellers_named(state, text, SELLERS_MAX)];
        for word in words.iter().take(SELLER_WORDS_MAX).filter(|_| words.len() > 1) {
            lookups.push(ListReader::sellers_named(state, word, SELLERS_MAX));
        }
        let Ok(found) = time::timeout(SELLERS_TIMEOUT, join_all(lookups)).await else {
            return;
        };
        let found: Vec<Vec<Arc<str>>> = found.into_iter().map(Result::unwrap_or_default).collect();
        self.sellers = split_by_seller(&words, &found);
        let lists = self.sellers.iter().map(|(seller, _)| format!("seller/{seller}"));
        self.lists.extend(lists);
    }

    /// A prefilter on a row's JSON.
    fn may_match(&self, row: &str) -> bool {
        self.spelling.is_some()
            || self.sellers.iter().any(|(seller, _)| row.contains(&**seller))
            || self.sought.may_match(row)
    }

    fn matches_text(&self, fields: &SearchFields<'_>) -> bool {
        let is_in_title = |query: &TextQuery| match self.spelling {
            Some(spelling) => query.matches_fields(&[&SearchText::new(&fields.title)], None, spelling),
            None => query.matches(&fields.title),
        };
        let named = self.sellers.iter().find(|(seller, _)| **seller == *fields.seller);
        named.is_some_and(|(_, rest)| is_in_title(rest)) || is_in_title(&self.sought)
    }

    /// Whether an auction passes the filter. The time range is applied through the list position.
    fn matches(&self, fields: &SearchFields<'_>, phase: &str) -> bool {
        let Some(params) = self.params else { return true };
        let is = |expected: &Option<String>, is: &str| expected.as_deref().is_none_or(|expected| expected == is);
        is(&params.state, phase)
            && is(&params.seller, &fields.seller)
            && is(&params.currency, &fields.currency)
            && fields.price.is_none_or(|price| {
                params.min.is_none_or(|min| price >= min) && params.max.is_none_or(|max| price <= max)
            })
            && self.matches_text(fields)
    }
}

/// Pairs sellers with the words that are not in their names. `found` has the sellers that match all of `words`,
/// followed by those that match each word. Sellers who leave fewer words come first.
fn split_by_seller(words: &[&str], found: &[Vec<Arc<str>>]) -> Vec<(Arc<str>, TextQuery)> {
    let mut sellers: Vec<(&Arc<str>, Vec<&str>)> = Vec::new();
    for seller in found.iter().flatten() {
        let is_in = |lookup: usize| found.get(lookup).is_some_and(|sellers| sellers.contains(seller));
        if sellers.iter().all(|(known, _)| *known != seller) {
            let rest = (1..).zip(words).filter(|(lookup, _)| !is_in(0) && !is_in(*lookup));
            sellers.push((seller, rest.map(|(_, word)| *word).collect()));
        }
    }
    sellers.sort_by_key(|(_, rest)| rest.len());
    let best = sellers.into_iter().take(SELLERS_MAX);
    best.map(|(seller, rest)| (seller.clone(), TextQuery::parse(&rest.join(" "))))
        .collect()
}

/// The price-bucket lists for a query with a currency. Active auctions are not indexed by price, which changes with
/// every bid, so their lists are added whole.
fn by_price(params: &SearchQuery) -> Option<Vec<String>> {
    let currency = params.currency.as_deref()?;
    Currency::parse(currency)?;
    let active_lists: &[&str] = match params.state.as_deref() {
        None => &crate::search::active_cache::LISTS,
        Some("closed") => &[],
        Some(_) => return None,
    };
    let most = params.max.map_or(MONEY_MAX, |max| max.min(MONEY_MAX));
    let closed = archive::price_lists(currency, params.min.unwrap_or(0)..=most);
    Some(
        closed
            .chain(active_lists.iter().map(|list| (*list).to_owned()))
            .collect(),
    )
}

fn bad_request(what: &str) -> Problem {
    Problem::edge(EdgeCode::BadRequest).with_detail(what)
}

/// Search auctions, newest first. All filters must match.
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
        return Err(bad_request("q: at most 100 characters"));
    }
    if params
        .state
        .as_deref()
        .is_some_and(|state| !["live", "scheduled", "closed"].contains(&state))
    {
        return Err(bad_request("state: live, scheduled or closed"));
    }
    if params
        .seller
        .as_deref()
        .is_some_and(|seller| Id::parse(seller).is_none())
    {
        return Err(bad_request("seller: must be a user id"));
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
        let mut plan = QueryPlan::by(&params);
        plan.add_sellers(&state).await;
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
    let own = QueryPlan::all(format!("bidder/{}", user.id));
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
    plan: &QueryPlan<'_>,
    limit: Option<u32>,
    mut after: Option<Cursor>,
) -> Result<SearchPage, Problem> {
    let limit = limit.map_or(24, |limit| limit as usize).clamp(1, PAGE_MAX);
    let mut lists = ListReader::of(state)?;
    let until = Instant::now() + SCAN_TIME;
    let from_ms = plan.params.and_then(|params| params.from_ms).unwrap_or(0);
    let (mut hits, mut scanned, mut active, mut permit) = (Vec::<Hit>::new(), 0, None, None);
    let next = 'pages: loop {
        let most = plan.mostly_matches && scanned == 0;
        let batch_size = if most {
            limit
        } else {
            limit.max(BATCH_ROWS / plan.lists.len().max(1))
        };
        let batch = lists.next_batch(&plan.lists, after.as_ref(), batch_size).await?;
        scanned += batch.rows.len().max(1);
        for entry in batch.rows {
            if entry.at_ms < from_ms {
                break 'pages None;
            }
            if !plan.may_match(&entry.search_fields) {
                continue;
            }
            let hit = hit(state, &lists, plan, &mut active, &entry).await?;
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
        let (at_ms, auction) = (hit.at_ms, RawValue::from_string(add_standard_names(body)).ok()?);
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
    lists: &ListReader<'_>,
    plan: &QueryPlan<'_>,
    active: &mut Option<ActiveList>,
    entry: &ListEntry,
) -> Result<Option<Hit>, Problem> {
    let Ok(fields) = serde_json::from_str::<SearchFields<'_>>(&entry.search_fields) else {
        return Ok(None);
    };
    let (is_match, body) = if fields.price.is_some() {
        (plan.matches(&fields, "closed"), None)
    } else if let Some(view) = active_view(state, active, &entry.auction).await? {
        let phase = match view.phase {
            Phase::Scheduled => "scheduled",
            _ => "live",
        };
        let price = Some(view.price);
        let is_match = plan.matches(&SearchFields { price, ..fields }, phase);
        let body = is_match.then(|| serde_json::to_string(&auction_body(&state.routes, view).0).ok());
        (is_match, body.flatten())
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
