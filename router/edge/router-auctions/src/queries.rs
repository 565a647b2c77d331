//! Endpoints that read auctions: the list, one auction, its events, its export and its recent chat.

use crate::{
    AuctionsState,
    lists::{CLOSED, group},
};
use auction::{AuctionId, AuctionView, Event, Id, Reason};
use axum::{
    body::{Body, Bytes},
    extract::{Query, State, rejection::QueryRejection},
    http::{HeaderMap, StatusCode, header},
    response::{IntoResponse, Response},
};
use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use commerce_shows as shows;
use commerce_types::ids::RoomId;
use futures_util::stream;
use placement::{NodeId, ShardId};
use router_auth::{
    Caller,
    visibility::{authorize_view, read_visible},
};
use router_core::{
    dto::{AuctionBody, ChatBody, EventBody, event_body},
    http::{
        AuctionPath, Peer,
        etag::etag_matches,
        problem::{EdgeCode, Problem, Problems},
        query,
    },
    ports::Freshness,
    routing::ShardRouter,
    util::best_effort::optional_uncached,
};
use router_users::redactions::ChatId;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use utoipa::{IntoParams, ToSchema};

fn page_size(state: &AuctionsState, requested: Option<u32>, default: usize) -> usize {
    requested
        .map_or(default, |requested| requested as usize)
        .clamp(1, state.options.page_max)
}

/// Filter and pagination.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct ListQuery {
    /// Comma-separated: `live` (includes paused), `scheduled`, `closed`, `draft` (the caller's own). The default is all
    /// but drafts.
    #[param(pattern = "^$|^(live|scheduled|draft|closed)(,(live|scheduled|draft|closed))*$")]
    state: Option<String>,
    /// Only this seller's auctions.
    seller: Option<String>,
    limit: Option<u32>,
    /// The previous page's `next`.
    cursor: Option<String>,
}

/// A page of auctions.
#[derive(Serialize, ToSchema)]
#[schema(as = AuctionPage)]
pub(crate) struct Page {
    items: Vec<AuctionBody>,
    /// Cursor of the next page, or `null` on the last page.
    next: Option<String>,
    /// Shards that did not respond. Their auctions are missing.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    missing: Vec<u32>,
}

/// The sections of the list, in order.
const GROUPS: [&str; 4] = ["live", "scheduled", "draft", "closed"];

/// The most closed auctions read for a seller's page while replicas do not know their sellers. It may then be short.
const SCAN: usize = 200;
/// Each read of that scan is this many times the size of the previous one.
const SCAN_GROWTH: usize = 4;

/// List auctions: live first, then scheduled, then closed.
#[utoipa::path(get, path = "/api/v1/auctions", tag = "auctions", params(ListQuery),
    responses((status = 200, body = Page), Problems<400, 429, 503>))]
pub(crate) async fn list(
    State(state): State<Arc<AuctionsState>>,
    Peer(peer): Peer,
    Caller(caller): Caller,
    params: Result<Query<ListQuery>, QueryRejection>,
) -> Result<axum::Json<Page>, Problem> {
    let params = query(params)?;
    let bad = |field: &str, why: &str| Problem::edge(EdgeCode::BadRequest).with_field(field, why);
    let groups = parse_groups(params.state.as_deref()).ok_or_else(|| bad("state", "live, scheduled, draft, closed"))?;
    // Active auctions come from a shared cache and need no limit, which matters for many users behind one address.
    if groups[CLOSED] {
        state.limits.check_read(peer, caller.as_ref())?;
    }
    let after = match params.cursor.as_deref().filter(|c| !c.is_empty()) {
        None => None,
        Some(text) => Some(cursor(text).ok_or_else(|| bad("cursor", "must be the next of a previous page"))?),
    };
    let limit = page_size(&state, params.limit, 50);
    let cached = state.auction_lists.active().await?;
    let seller = params.seller.as_deref();
    let sold_by = |v: &AuctionView| seller.is_none_or(|s| s == v.definition.seller.as_str());
    let viewer = caller.as_ref().map(|user| (&user.id, user.rights));
    let is_visible = |v: &AuctionView| RoomId::of(&v.id).auction().is_some() && authorize_view(v, viewer).is_ok();
    let is_listed = |v: &&AuctionView| {
        groups[group(v.phase)]
            && is_visible(v)
            && sold_by(v)
            && after.as_ref().is_none_or(|(g, id)| (group(v.phase), &v.id) > (*g, id))
    };
    let active = cached.views.iter().filter(is_listed);
    let mut page: Vec<AuctionView> = active.take(limit + 1).cloned().collect();
    let mut more = page.len() > limit;
    page.truncate(limit);
    let mut last = page.last().map(|v| (group(v.phase), v.id.clone()));
    let mut missing = cached.missing.to_vec();
    let mut from = after.filter(|(g, _)| *g == CLOSED).map(|(_, id)| id);
    let mut scan = limit - page.len();
    let mut budget = seller.map_or(scan, |_| scan.max(SCAN));
    let seller_id = seller.and_then(Id::parse);
    let mut needs_closed = !more && groups[CLOSED] && seller_id.is_some() == seller.is_some();
    while needs_closed {
        let closed = state.auction_lists.closed_page(seller_id.as_ref(), from, scan).await;
        missing.extend(closed.missing.iter().filter(|shard| !cached.missing.contains(shard)));
        more = closed.more;
        for (id, view) in closed.found.iter() {
            if page.len() == limit {
                more = true;
                break;
            }
            // The cursor advances past unreadable auctions too.
            last = Some((CLOSED, id.clone()));
            match view {
                Some(view) => page.extend((sold_by(view) && is_visible(view)).then(|| view.clone())),
                None => missing.push(state.routes.shard_of(id).0),
            }
        }
        from = closed.found.last().map(|(id, _)| id.clone());
        budget -= scan;
        scan = budget.min(scan * SCAN_GROWTH);
        needs_closed = more && page.len() < limit && scan > 0;
    }
    missing.sort_unstable();
    missing.dedup();
    let next = last.filter(|_| more);
    let next = next.map(|(group, id)| URL_SAFE_NO_PAD.encode(format!("{group}:{id}")));
    let items = page.iter().map(|v| auction_body(&state.routes, v)).collect();
    Ok(axum::Json(Page { items, next, missing }))
}

/// The sections that a `state` parameter selects, or `None` if it has an unknown name.
fn parse_groups(states: Option<&str>) -> Option<[bool; 4]> {
    let Some(states) = states.filter(|states| !states.is_empty()) else {
        return Some([true, true, false, true]);
    };
    let mut groups = [false; 4];
    for name in states.split(',') {
        groups[GROUPS.iter().position(|known| *known == name.trim())?] = true;
    }
    Some(groups)
}

/// Decodes a cursor into a section and an id.
fn cursor(text: &str) -> Option<(usize, Id)> {
    let text = String::from_utf8(URL_SAFE_NO_PAD.decode(text).ok()?).ok()?;
    let (group, id) = text.split_once(':')?;
    Some((group.parse().ok()?, Id::parse(id)?))
}

pub fn auction_body(routes: &ShardRouter, view: &AuctionView) -> AuctionBody {
    let shard = routes.shard_of(&view.id);
    AuctionBody::of(view, shard.0, routes.clocks.clock(shard).map(|c| c.now))
}

/// Read consistency.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct GetQuery {
    /// Allows any replica that has at least this version. Without it the read is linearizable.
    at_least: Option<u64>,
}

/// Get an auction.
#[utoipa::path(get, path = "/api/v1/auctions/{id}", tag = "auctions", params(("id" = String, Path), GetQuery),
    responses((status = 200, body = AuctionBody, headers(("etag" = String, description = "For `If-Match` of an edit, and `If-None-Match`"))),
        (status = 304), Problems<404>))]
pub(crate) async fn get(
    State(state): State<Arc<AuctionsState>>,
    AuctionPath(auction): AuctionPath,
    Caller(user): Caller,
    headers: HeaderMap,
    params: Result<Query<GetQuery>, QueryRejection>,
) -> Result<Response, Problem> {
    let freshness = query(params)?
        .at_least
        .map_or(Freshness::Linearizable, Freshness::AtLeast);
    let RoomId::Auction(auction) = RoomId::of(&auction) else {
        return Err(Problem::reason(Reason::NotFound).with_detail("this is a show: see /api/v1/shows"));
    };
    let view = read_visible(&state.routes, &auction, freshness, user.as_ref()).await?;
    let mut body = auction_body(&state.routes, &view);
    // Only leaders serve records, and `at_least` must work without one.
    if freshness == Freshness::Linearizable {
        let commerce = state.commerce.clone();
        let lookup = async move { shows::show_of(&commerce, &auction).await };
        let show = match view.phase {
            // A closed auction must stay readable without a quorum.
            auction::Phase::Closed(_) => optional_uncached(&state.routes.roster(), lookup)
                .await
                .and_then(Result::ok)
                .flatten(),
            _ => lookup.await?,
        };
        body.0.show = show.map(|show| String::from(&show.id));
    }
    let opaque = etag(&body);
    let tag = format!("\"{opaque}\"");
    if etag_matches(&headers, &opaque) {
        return Ok((StatusCode::NOT_MODIFIED, [(header::ETAG, tag)]).into_response());
    }
    Ok(([(header::ETAG, tag)], axum::Json(body)).into_response())
}

/// The ETag: the definition's version, the latest event's sequence number, and the show.
fn etag(auction: &api::Auction) -> String {
    let show = auction.show.as_ref().map(|show| format!(".{show}"));
    format!("{}.{}{}", auction.version, auction.seq, show.unwrap_or_default())
}

/// Range and read consistency.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct EventsQuery {
    after: Option<u64>,
    limit: Option<u32>,
    /// Allows any replica that has at least this version. Without it the read is linearizable.
    at_least: Option<u64>,
}

/// A page of events.
#[derive(Serialize, ToSchema)]
pub(crate) struct EventPage {
    items: Vec<EventBody>,
    /// The `after` value of the next page, or `null` on the last page.
    next: Option<u64>,
}

/// List an auction's events, oldest first.
#[utoipa::path(get, path = "/api/v1/auctions/{id}/events", tag = "auctions", params(("id" = String, Path), EventsQuery),
    responses((status = 200, body = EventPage), Problems<404>))]
pub(crate) async fn events(
    State(state): State<Arc<AuctionsState>>,
    AuctionPath(auction): AuctionPath,
    Caller(user): Caller,
    params: Result<Query<EventsQuery>, QueryRejection>,
) -> Result<axum::Json<EventPage>, Problem> {
    let params = query(params)?;
    let (after, limit) = (params.after.unwrap_or(0), page_size(&state, params.limit, 500));
    let freshness = params.at_least.map_or(Freshness::Linearizable, Freshness::AtLeast);
    let view = read_visible(&state.routes, &auction, freshness, user.as_ref()).await?;
    let events = state.routes.events(&auction, after, limit, view.seq).await?;
    let next = (events.len() == limit).then(|| events.last().map(|e| e.seq)).flatten();
    Ok(axum::Json(EventPage {
        items: events.iter().map(|e| event_body(e)).collect(),
        next,
    }))
}

/// The replica to export from.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct ExportQuery {
    /// `local` exports this node's replica, even if it is stale.
    #[param(pattern = "^local$")]
    replica: Option<String>,
}

/// Events per read during an export.
const EXPORT_PAGE: usize = 500;

/// Export an auction for `rushroom verify`, as JSON Lines: the auction, followed by each event.
#[utoipa::path(get, path = "/api/v1/auctions/{id}/export", tag = "auctions", params(("id" = String, Path), ExportQuery),
    responses((status = 200, content_type = "application/jsonl"), Problems<404, 429>))]
pub(crate) async fn export(
    State(state): State<Arc<AuctionsState>>,
    AuctionPath(auction): AuctionPath,
    Peer(peer): Peer,
    Caller(user): Caller,
    params: Result<Query<ExportQuery>, QueryRejection>,
) -> Result<Response, Problem> {
    state.limits.check_read(peer, user.as_ref())?;
    let local = match query(params)?.replica.as_deref() {
        None => false,
        Some("local") => true,
        Some(_) => return Err(Problem::edge(EdgeCode::BadRequest).with_field("replica", "must be local or absent")),
    };
    let shard = state.routes.shard_of(&auction);
    let me = state.routes.me();
    let view = if local {
        let freshness = Freshness::AtLeast(0);
        let read = state.routes.auctions.read(me, shard, &auction, freshness).await;
        read.map_err(|_| Problem::reason(Reason::NotFound).with_detail("this node has no replica of it"))?
    } else {
        state.routes.read(&auction, Freshness::Linearizable).await?
    };
    authorize_view(&view, user.as_ref().map(|user| (&user.id, user.rights)))?;
    let mut head = line(&head(&state, &view));
    let end = if local {
        line(&replica(&state, me, shard).await)
    } else {
        Vec::new()
    };
    // Read the first page before responding, so that an early failure is an error response and not a broken stream.
    let export = Export {
        state,
        auction,
        shard,
        me: local.then_some(me),
        upto: view.seq,
    };
    let first = export.page(0).await?;
    head.extend(lines(&first));
    let last_seq = first.last().map_or(0, |e| e.seq);
    let rest = stream::unfold((export, last_seq, Some(end)), |(export, last_seq, end)| async move {
        if last_seq < export.upto {
            return match export.page(last_seq).await {
                Ok(events) if events.is_empty() => Some((
                    Err(std::io::Error::other("the replica is missing events")),
                    (export, u64::MAX, None),
                )),
                Ok(events) => {
                    let last_seq = events.last().map_or(u64::MAX, |e| e.seq);
                    Some((Ok(Bytes::from(lines(&events))), (export, last_seq, end)))
                }
                Err(_) => Some((
                    Err(std::io::Error::other("the replica is unreachable")),
                    (export, u64::MAX, None),
                )),
            };
        }
        end.map(|end| (Ok(Bytes::from(end)), (export, last_seq, None)))
    });
    let body_stream = futures_util::StreamExt::chain(stream::iter([Ok(Bytes::from(head))]), rest);
    Ok((
        [(header::CONTENT_TYPE, "application/jsonl")],
        Body::from_stream(body_stream),
    )
        .into_response())
}

/// The export's first line: the auction without the fields that its events cannot prove (such as shard, time and
/// stream), the revealed maximum bids, and the points where its history was truncated.
fn head(state: &AuctionsState, view: &AuctionView) -> serde_json::Value {
    // Verifiers reject unknown fields, so the export has only the names of release 0.1.0.
    let stored = router_core::records::stored_auction(&auction_body(&state.routes, view));
    let mut auction: serde_json::Value = serde_json::from_str(&stored).unwrap_or_default();
    if let Some(fields) = auction.as_object_mut() {
        for field in [
            "shard",
            "now",
            "stream",
            "frozen",
            "cancel_reason",
            "again_of",
            "bidder_level",
            "new_bidder_limit",
        ] {
            fields.remove(field);
        }
    }
    let mut head = serde_json::json!({"format": "rushroom-export/3", "auction": auction});
    if !view.proxy_bids.is_empty() {
        let maxima = view.proxy_bids.iter();
        head["maxima"] = maxima
            .map(|maximum| {
                let salt = hex::encode(maximum.salt);
                serde_json::json!({"seq": maximum.seq, "amount": maximum.amount, "salt": salt})
            })
            .collect();
    }
    if !view.truncations.is_empty() {
        let cuts = view.truncations.iter();
        head["cuts"] = cuts
            .map(|(epoch, seq)| serde_json::json!({"epoch": epoch, "after": seq}))
            .collect();
    }
    head
}

struct Export {
    state: Arc<AuctionsState>,
    auction: AuctionId,
    shard: ShardId,
    /// Set to read only from this node's replica.
    me: Option<NodeId>,
    upto: u64,
}

impl Export {
    async fn page(&self, after: u64) -> Result<Vec<Arc<Event>>, Problem> {
        let (shards, routes) = (&self.state.routes.auctions, &self.state.routes);
        let request = |node| shards.events(node, self.shard, &self.auction, after, EXPORT_PAGE);
        let mut events = match self.me {
            Some(me) => request(me).await.map_err(|_| Problem::reason(Reason::NotFound))?,
            None => routes.at_leader(self.shard, request).await?,
        };
        events.retain(|e| e.seq <= self.upto);
        Ok(events)
    }
}

/// The trailer of a local export: the replica's node, term and applied index.
async fn replica(state: &AuctionsState, me: NodeId, shard: ShardId) -> serde_json::Value {
    let shards = state
        .admin
        .status()
        .await
        .map(|status| status.shards)
        .unwrap_or_default();
    let own = shards.iter().find(|one| one.id == shard.0);
    let term = own.and_then(|own| own.term);
    let index = own.and_then(|own| own.applied);
    serde_json::json!({"node": me.0, "shard": shard.0, "term": term, "index": index})
}

fn line(value: &impl Serialize) -> Vec<u8> {
    let mut line = serde_json::to_vec(value).unwrap_or_default();
    line.push(b'\n');
    line
}

fn lines(events: &[Arc<Event>]) -> Vec<u8> {
    events.iter().flat_map(|e| line(&event_body(e))).collect()
}

/// Recent chat messages.
#[derive(Serialize, ToSchema)]
pub struct ChatPage {
    items: Vec<ChatBody>,
}

/// Get the latest 50 messages of an auction's chat.
#[utoipa::path(get, path = "/api/v1/auctions/{id}/chat", tag = "chat", params(("id" = String, Path)),
    responses((status = 200, body = ChatPage), Problems<404>))]
pub async fn chat(
    State(state): State<Arc<AuctionsState>>,
    AuctionPath(auction): AuctionPath,
    Caller(user): Caller,
) -> Result<axum::Json<ChatPage>, Problem> {
    let view = read_visible(&state.routes, &auction, Freshness::AtLeast(0), user.as_ref()).await?;
    let shard = state.routes.shard_of(&auction);
    let request = |node| state.chats.recent(node, &auction, 50);
    let lines = state.routes.at_leader(shard, request).await?;
    let chat = ChatId {
        room: auction.clone(),
        seller: view.definition.seller.clone(),
    };
    let lines = state.redactions.redact(&chat, lines).await?;
    Ok(axum::Json(ChatPage {
        items: lines.iter().map(ChatBody::from).collect(),
    }))
}
