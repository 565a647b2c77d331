//! Looking back, and for something: auctions by words, seller, price and time, the newest first.
//!
//! What is over comes from the archive as it was; what isn't, the archive only knows to be there: how it stands is asked of its shard.

use super::scatter_gather::Lists;
use crate::{
    auctions::queries::{body, going_on, listed, query},
    dto::AuctionBody,
    edge::{Listed, State},
    http::{
        Caller, Peer, Signed,
        problem::{EdgeCode, Problem},
    },
    util::single_flight::Shared,
};
use archive::{Entry, Place, Sought, Told};
use auction::{AuctionView, Currency, Id, Phase, money::MONEY_MAX};
use axum::{
    extract::{Query, State as FromState, rejection::QueryRejection},
    http::header,
    response::{IntoResponse, Response},
};
use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use std::{
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::time;
use utoipa::{IntoParams, ToSchema};

/// Auctions of a list that are looked at for one page: it may hold less than it could, and have a `next`.
const SCAN: usize = 500;
/// As long as none of them is meant so many are looked at, and for so long: an empty page helps nobody. From `SCAN` on
/// searches take turns, so that all of them together don't keep more than one core busy.
const SCAN_MAX: usize = 10_000;
const SCAN_TIME: Duration = Duration::from_millis(500);
/// Of these at a time, where few of them are meant.
const PIECE: usize = 250;
const PAGE_MAX: usize = 100;
/// Letters of a search.
const SEARCH_MAX: usize = 100;

/// What is looked for.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct SearchQuery {
    /// Words of the title, or how they begin.
    #[param(max_length = 100)]
    q: Option<String>,
    /// `live`, `scheduled` or `closed`.
    #[param(pattern = "^(live|scheduled|closed)$")]
    state: Option<String>,
    /// Only this seller's.
    #[param(pattern = "^[A-Za-z0-9_-]{1,64}$")]
    seller: Option<String>,
    /// Only those in this currency.
    currency: Option<String>,
    /// Price at least, and at most, in minor units.
    min: Option<u64>,
    max: Option<u64>,
    /// Began, ended, or to begin: from then on, and before then, unix ms.
    from_ms: Option<u64>,
    to_ms: Option<u64>,
    /// At most 100.
    limit: Option<u32>,
    /// `next` of the page before.
    cursor: Option<String>,
}

/// An auction that was found.
#[derive(Serialize, ToSchema)]
#[schema(as = Found)]
pub(crate) struct Found {
    /// When it began or is to begin, unix ms; in lists of what is over, and by price, when it ended.
    at_ms: u64,
    #[schema(value_type = AuctionBody)]
    auction: Box<RawValue>,
}

/// A page of them, the newest first.
#[derive(Serialize, ToSchema)]
#[schema(as = FoundPage)]
pub(crate) struct FoundPage {
    items: Vec<Found>,
    /// Ask again with it as `cursor`; `null`: that was all.
    next: Option<String>,
    /// Shards that gave no answer: their auctions are missing.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    missing: Vec<u32>,
}

impl FoundPage {
    /// As JSON: some 25 KB, written into one buffer that needn't grow.
    fn written(&self) -> Result<Bytes, Problem> {
        let items = self.items.iter().map(|found| found.auction.get().len() + 40);
        let mut text = Vec::with_capacity(items.sum::<usize>() + 200);
        serde_json::to_writer(&mut text, self).map_err(|_| away())?;
        Ok(text.into())
    }
}

/// Pages that were found, as JSON, for whoever looks for the same within a moment.
pub(crate) type Searches = Shared<SearchQuery, Result<Bytes, Problem>>;

/// Auctions that are meant: of some lists those that pass.
struct Meant<'w> {
    lists: Vec<String>,
    wish: Option<&'w SearchQuery>,
    sought: Sought,
    /// Most of the list's newest are meant: as many as are wanted will do.
    most: bool,
}

impl<'w> Meant<'w> {
    fn all(list: String) -> Meant<'w> {
        Meant {
            lists: vec![list],
            wish: None,
            sought: Sought::of(""),
            most: true,
        }
    }

    /// The lists that have the fewest others in them.
    fn by(wish: &'w SearchQuery) -> Meant<'w> {
        let sought = Sought::of(wish.q.as_deref().unwrap_or_default());
        let term = sought.terms().into_iter().next();
        // What the list itself is of, and all that is asked beside it.
        let (lists, by_list) = match (term, &wish.seller, &wish.state) {
            (Some(term), ..) => (vec![format!("word/{term}")], sought.is_simple()),
            (None, Some(seller), _) => (vec![format!("seller/{seller}")], true),
            (None, None, state) => match (by_price(wish), state) {
                (Some(lists), _) => (lists, false),
                (None, Some(state)) => (vec![state.clone()], true),
                (None, None) => (vec!["all".into()], false),
            },
        };
        let asked = [
            wish.q.as_ref().is_some_and(|q| !q.trim().is_empty()),
            wish.seller.is_some(),
            wish.state.is_some(),
            wish.currency.is_some(),
            wish.min.is_some() || wish.max.is_some(),
        ];
        let asked = asked.iter().filter(|asked| **asked).count();
        Meant {
            most: asked <= usize::from(by_list),
            lists,
            wish: Some(wish),
            sought,
        }
    }

    /// Whether an auction is meant. (When it began or ended says its place in the list.)
    fn has(&self, told: &Told<'_>, phase: &str) -> bool {
        let Some(wish) = self.wish else { return true };
        let is = |wanted: &Option<String>, is: &str| wanted.as_deref().is_none_or(|wanted| wanted == is);
        is(&wish.state, phase)
            && is(&wish.seller, &told.seller)
            && is(&wish.currency, &told.currency)
            && told
                .price
                .is_none_or(|price| wish.min.is_none_or(|min| price >= min) && wish.max.is_none_or(|max| price <= max))
            && self.sought.is_in(&told.title)
    }
}

/// Where auctions lie that cost so much, if a currency is named. (What isn't over has no lists by price: it changes with each bid.)
fn by_price(wish: &SearchQuery) -> Option<Vec<String>> {
    let currency = wish.currency.as_deref()?;
    Currency::parse(currency)?;
    let going_on: &[&str] = match wish.state.as_deref() {
        None => &crate::search::active_cache::LISTS,
        Some("closed") => &[],
        Some(_) => return None,
    };
    let most = wish.max.map_or(MONEY_MAX, |max| max.min(MONEY_MAX));
    let over = archive::priced(currency, wish.min.unwrap_or(0)..=most);
    Some(over.chain(going_on.iter().map(|list| (*list).to_owned())).collect())
}

fn wrong(what: &str) -> Problem {
    Problem::edge(EdgeCode::BadRequest).because(what)
}

pub(crate) fn away() -> Problem {
    Problem::edge(EdgeCode::Unavailable).because("the archive gives no answer right now")
}

/// A place in a list, as it is given out.
pub(crate) fn cursor(at_ms: u64, id: &str) -> String {
    URL_SAFE_NO_PAD.encode(format!("{at_ms}:{id}"))
}

/// The place that a cursor names; none: the beginning.
pub(crate) fn after(cursor: Option<&str>) -> Result<Option<Place>, Problem> {
    let place = |text: &str| {
        let text = String::from_utf8(URL_SAFE_NO_PAD.decode(text).ok()?).ok()?;
        let (at_ms, id) = text.split_once(':')?;
        Some((at_ms.parse().ok()?, String::from(&Id::parse(id)?)))
    };
    let cursor = cursor.filter(|cursor| !cursor.is_empty());
    let unknown = || wrong("cursor is none of ours");
    cursor.map(|text| place(text).ok_or_else(unknown)).transpose()
}

/// Auctions that are meant by all that is said, the newest first.
#[utoipa::path(get, path = "/api/v1/search", params(SearchQuery),
    responses((status = 200, body = FoundPage), (status = 400, body = Problem), (status = 429, body = Problem), (status = 503, body = Problem)))]
pub(crate) async fn search(
    FromState(state): FromState<Arc<State>>,
    Peer(peer): Peer,
    Caller(user): Caller,
    wish: Result<Query<SearchQuery>, QueryRejection>,
) -> Result<Response, Problem> {
    let wish = query(wish)?;
    state.limit_read(peer, user.as_ref())?;
    if wish.q.as_ref().is_some_and(|q| q.chars().count() > SEARCH_MAX) {
        return Err(wrong("q: at most 100 letters"));
    }
    if wish
        .state
        .as_deref()
        .is_some_and(|state| !["live", "scheduled", "closed"].contains(&state))
    {
        return Err(wrong("state: live, scheduled or closed"));
    }
    if wish.seller.as_deref().is_some_and(|seller| Id::parse(seller).is_none()) {
        return Err(wrong("seller: an id"));
    }
    let mut after = after(wish.cursor.as_deref())?;
    // What is too new is skipped.
    if let Some(to_ms) = wish.to_ms
        && after.as_ref().is_none_or(|(at_ms, _)| *at_ms >= to_ms)
    {
        after = Some((to_ms.saturating_sub(1), String::new()));
    }
    let fresh = Duration::from_millis(state.options.list_cache_ms);
    let meant = Meant::by(&wish);
    let gathering = async { page(&state, &meant, wish.limit, after).await?.written() };
    let found = state.searches.get(wish.clone(), fresh, gathering).await?;
    Ok(([(header::CONTENT_TYPE, "application/json")], found).into_response())
}

/// Which page.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct PageQuery {
    /// At most 100.
    pub(crate) limit: Option<u32>,
    /// `next` of the page before.
    pub(crate) cursor: Option<String>,
}

/// Every auction that is over and in which the caller has bid, however long ago.
#[utoipa::path(get, path = "/api/v1/me/history", params(PageQuery),
    responses((status = 200, body = FoundPage), (status = 400, body = Problem), (status = 401, body = Problem), (status = 503, body = Problem)))]
pub(crate) async fn history(
    FromState(state): FromState<Arc<State>>,
    Signed(user): Signed,
    wish: Result<Query<PageQuery>, QueryRejection>,
) -> Result<axum::Json<FoundPage>, Problem> {
    let wish = query(wish)?;
    state.limit_command(&user)?;
    let own = Meant::all(format!("bidder/{}", user.id));
    let found = page(&state, &own, wish.limit, after(wish.cursor.as_deref())?).await;
    found.map(axum::Json)
}

/// An auction that is meant: what is shown of it, if that is known already.
struct Hit {
    at_ms: u64,
    auction: String,
    body: Option<String>,
}

/// A page of what is meant.
async fn page(
    state: &Arc<State>,
    meant: &Meant<'_>,
    limit: Option<u32>,
    mut after: Option<Place>,
) -> Result<FoundPage, Problem> {
    let limit = limit.map_or(24, |limit| limit as usize).clamp(1, PAGE_MAX);
    let mut lists = Lists::of(state)?;
    let until = Instant::now() + SCAN_TIME;
    let from_ms = meant.wish.and_then(|wish| wish.from_ms).unwrap_or(0);
    let (mut hits, mut looked, mut standing, mut turn) = (Vec::<Hit>::new(), 0, None, None);
    let next = 'pages: loop {
        let most = meant.most && looked == 0;
        let many = if most {
            limit
        } else {
            limit.max(PIECE / meant.lists.len().max(1))
        };
        let piece = lists.piece(&meant.lists, after.as_ref(), many).await?;
        looked += piece.rows.len().max(1);
        for entry in piece.rows {
            if entry.at_ms < from_ms {
                break 'pages None;
            }
            if !meant.sought.may_be_in(&entry.told) {
                continue;
            }
            let hit = hit(state, &lists, meant, &mut standing, &entry).await?;
            // What has just ended may still be in the list that it leaves, too.
            let hit = hit.filter(|hit| hits.iter().all(|known| known.auction != hit.auction));
            hits.extend(hit);
            if hits.len() == limit {
                break 'pages Some(entry.place());
            }
        }
        after = piece.next;
        let enough = if hits.is_empty() { SCAN_MAX } else { SCAN };
        if after.is_none() || looked >= enough || Instant::now() >= until {
            break after;
        }
        if looked >= SCAN && turn.is_none() {
            let acquired = time::timeout_at(until.into(), state.scans.acquire()).await;
            let Ok(acquired) = acquired else { break after };
            turn = Some(acquired);
        }
    };
    drop(turn);
    let unread = hits.iter().filter(|hit| hit.body.is_none());
    let bodies = lists.bodies(unread.map(|hit| hit.auction.clone()).collect()).await?;
    let mut bodies = bodies.into_iter();
    let found = hits.into_iter().filter_map(|hit| {
        let body = hit.body.or_else(|| bodies.next().flatten())?;
        let (at_ms, auction) = (hit.at_ms, RawValue::from_string(body).ok()?);
        Some(Found { at_ms, auction })
    });
    let next = next.map(|(at_ms, id)| cursor(at_ms, &id));
    let mut missing = lists.missing;
    missing.extend(standing.iter().flat_map(|standing| standing.missing.iter()));
    Ok(FoundPage {
        items: found.collect(),
        next,
        missing: missing.into_iter().collect(),
    })
}

/// A row of the list, if it is meant.
async fn hit(
    state: &Arc<State>,
    lists: &Lists<'_>,
    meant: &Meant<'_>,
    standing: &mut Option<Listed>,
    entry: &Entry,
) -> Result<Option<Hit>, Problem> {
    let Ok(told) = serde_json::from_str::<Told<'_>>(&entry.told) else {
        return Ok(None);
    };
    let (is_meant, body) = if told.price.is_some() {
        (meant.has(&told, "closed"), None)
    } else if let Some(view) = stands(state, standing, &entry.auction).await? {
        let phase = match view.phase {
            Phase::Scheduled => "scheduled",
            _ => "live",
        };
        let price = Some(view.price);
        let is_meant = meant.has(&Told { price, ..told }, phase);
        let body = is_meant.then(|| serde_json::to_string(&body(state, view)).ok());
        (is_meant, body.flatten())
    } else {
        // It has ended since the list was read; or it isn't shown any more.
        let ended = lists.bodies(vec![String::from(&*entry.auction)]).await?;
        let Some(body) = ended.into_iter().next().flatten() else {
            return Ok(None);
        };
        let is_meant = |told: Told<'_>| {
            let title = archive::small(&told.title).into();
            meant.has(&Told { title, ..told }, "closed")
        };
        (serde_json::from_str(&body).is_ok_and(is_meant), Some(body))
    };
    Ok(is_meant.then(|| Hit {
        at_ms: entry.at_ms,
        auction: String::from(&*entry.auction),
        body,
    }))
}

/// How an auction that isn't over stands, as its shard was heard to say just now. None: it is over meanwhile.
async fn stands<'s>(
    state: &Arc<State>,
    standing: &'s mut Option<Listed>,
    auction: &str,
) -> Result<Option<&'s AuctionView>, Problem> {
    let standing = match standing {
        Some(standing) => standing,
        None => standing.insert(listed(state).await?),
    };
    Ok(Id::parse(auction).and_then(|id| going_on(standing, &id)))
}
