//! What was said and done, for whoever looks back: chats, who kept order there and how, sales, and what people in office did.
//!
//! One archive for all nodes is asked itself. Where each has its own, a note lies at the node where it was made: all are asked then.

use super::records::{DeedBody, KeptBody, SaidBody, SoldBody};
use crate::{
    auctions::queries::{query, seen},
    auth::User,
    edge::State,
    http::{
        AuctionPath, Caller, Peer, Signed,
        problem::{EdgeCode, Problem},
    },
    ports::Freshness,
    search::{self, handlers::PageQuery},
};
use archive::{Note, Place};
use auction::{Id, Reason, Rights};
use axum::extract::{Query, State as FromState, rejection::QueryRejection};
use futures_util::future::join_all;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};
use utoipa::{IntoParams, ToSchema};

const PAGE_MAX: usize = 100;

/// A page of a list, the newest first, and where it goes on. `whole`: it is refused if a node can't say what it has of it.
pub(crate) async fn page<T: DeserializeOwned>(
    state: &Arc<State>,
    list: &str,
    limit: Option<u32>,
    cursor: Option<&str>,
    whole: bool,
) -> Result<(Vec<T>, Option<String>), Problem> {
    let after = search::handlers::after(cursor)?;
    let limit = limit.map_or(50, |limit| limit as usize).clamp(1, PAGE_MAX);
    let archive = state.ports.archive.as_ref().ok_or_else(search::handlers::away)?;
    let notes = if archive.is_shared() {
        let notes = archive.notes(list, after, limit).await;
        notes.map_err(|_| search::handlers::away())?
    } else {
        everywhere(state, list, after, limit, whole).await?
    };
    let next = notes.last().filter(|_| notes.len() == limit);
    let next = next.map(|note| search::handlers::cursor(note.at_ms, &note.id));
    let items = notes.iter().filter_map(|note| serde_json::from_str(&note.body).ok());
    Ok((items.collect(), next))
}

/// What all nodes have that answer, as one list; `whole`: all of them must.
async fn everywhere(
    state: &Arc<State>,
    list: &str,
    after: Option<Place>,
    limit: usize,
    whole: bool,
) -> Result<Vec<Note>, Problem> {
    let (map, chats) = (state.routes.map(), &state.ports.chats);
    let nodes = map.nodes.keys();
    let told = join_all(nodes.map(|node| chats.notes(*node, list, after.clone(), limit))).await;
    let silent = told.iter().filter(|told| told.is_err()).count();
    if silent == told.len() || (whole && silent > 0) {
        return Err(search::handlers::away());
    }
    let mut notes: BTreeMap<(Reverse<u64>, String), Note> = BTreeMap::new();
    for note in told.into_iter().flatten().flatten() {
        let known = notes
            .entry((Reverse(note.at_ms), note.id.clone()))
            .or_insert_with(|| note.clone());
        if note.order > known.order {
            *known = note;
        }
    }
    Ok(notes.into_values().take(limit).collect())
}

/// Whether somebody may see what only those see who keep order.
fn keeps(user: &User, seller: &Id) -> bool {
    user.id == *seller || user.rights.has(Rights::MODERATOR) || user.oversees()
}

/// A page of what was said.
#[derive(Serialize, ToSchema)]
pub(crate) struct SaidPage {
    /// The newest first.
    items: Vec<SaidBody>,
    /// Ask again with it as `cursor`; `null`: that was all.
    next: Option<String>,
}

/// What was said in an auction's chat, however long ago.
#[utoipa::path(get, path = "/api/v1/auctions/{id}/chat/history", params(("id" = String, Path), PageQuery),
    responses((status = 200, body = SaidPage), (status = 400, body = Problem), (status = 404, body = Problem), (status = 429, body = Problem), (status = 503, body = Problem)))]
pub(crate) async fn chat(
    FromState(state): FromState<Arc<State>>,
    AuctionPath(auction): AuctionPath,
    Peer(peer): Peer,
    Caller(user): Caller,
    wish: Result<Query<PageQuery>, QueryRejection>,
) -> Result<axum::Json<SaidPage>, Problem> {
    let wish = query(wish)?;
    state.limit_read(peer, user.as_ref())?;
    let view = seen(&state, &auction, Freshness::AtLeast(0), user.as_ref()).await?;
    let list = format!("chat/{auction}");
    let (mut items, next) = page::<SaidBody>(&state, &list, wish.limit, wish.cursor.as_deref(), false).await?;
    let keeps = user.is_some_and(|user| keeps(&user, &view.definition.seller));
    items.retain(|line| keeps || line.gone_by.is_none());
    let people: BTreeSet<Id> = items.iter().filter_map(|line| Id::parse(&line.from)).collect();
    let names = state.names_of(people).await;
    for line in &mut items {
        if let Some(name) = names.get(&line.from) {
            line.name.clone_from(name);
        }
    }
    Ok(axum::Json(SaidPage { items, next }))
}

/// A page of what was done in a chat.
#[derive(Serialize, ToSchema)]
pub(crate) struct KeptPage {
    /// The newest first.
    items: Vec<KeptBody>,
    /// Ask again with it as `cursor`; `null`: that was all.
    next: Option<String>,
}

/// Who kept order in an auction's chat, and how: for its seller, moderators, operators and auditors.
#[utoipa::path(get, path = "/api/v1/auctions/{id}/chat/deeds", params(("id" = String, Path), PageQuery),
    responses((status = 200, body = KeptPage), (status = 400, body = Problem), (status = 401, body = Problem), (status = 403, body = Problem),
        (status = 404, body = Problem), (status = 503, body = Problem)))]
pub(crate) async fn kept(
    FromState(state): FromState<Arc<State>>,
    AuctionPath(auction): AuctionPath,
    Signed(user): Signed,
    wish: Result<Query<PageQuery>, QueryRejection>,
) -> Result<axum::Json<KeptPage>, Problem> {
    let wish = query(wish)?;
    let view = seen(&state, &auction, Freshness::AtLeast(0), Some(&user)).await?;
    if !keeps(&user, &view.definition.seller) {
        return Err(Problem::reason(Reason::Auth).because("for who keeps order there"));
    }
    let list = format!("kept/{auction}");
    let (items, next) = page(&state, &list, wish.limit, wish.cursor.as_deref(), false).await?;
    Ok(axum::Json(KeptPage { items, next }))
}

/// Whose sales.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct SoldQuery {
    /// An id, or `all`: for operators and auditors. Without it one's own, sold and bought.
    #[param(pattern = "^[A-Za-z0-9_-]{1,64}$")]
    who: Option<String>,
    /// At most 100.
    limit: Option<u32>,
    /// `next` of the page before.
    cursor: Option<String>,
}

/// A page of sales.
#[derive(Serialize, ToSchema)]
pub(crate) struct SoldPage {
    /// The newest first.
    items: Vec<SoldBody>,
    /// Ask again with it as `cursor`; `null`: that was all.
    next: Option<String>,
}

/// What was sold, and how its orders stand.
#[utoipa::path(get, path = "/api/v1/orders", params(SoldQuery),
    responses((status = 200, body = SoldPage), (status = 400, body = Problem), (status = 401, body = Problem), (status = 403, body = Problem),
        (status = 503, body = Problem)))]
pub(crate) async fn sold(
    FromState(state): FromState<Arc<State>>,
    Signed(user): Signed,
    wish: Result<Query<SoldQuery>, QueryRejection>,
) -> Result<axum::Json<SoldPage>, Problem> {
    let wish = query(wish)?;
    state.limit_command(&user)?;
    let who = match wish.who.as_deref().map(Id::parse) {
        None => user.id.clone(),
        Some(Some(who)) => who,
        Some(None) => return Err(Problem::edge(EdgeCode::BadRequest).because("who: an id, or all")),
    };
    let is_own = who == user.id;
    if !is_own && !user.oversees() {
        return Err(Problem::reason(Reason::Auth).because("others' are for operators and auditors"));
    }
    let list = if who.as_str() == "all" {
        "orders".into()
    } else {
        format!("orders/{who}")
    };
    let (mut items, next) = page::<SoldBody>(&state, &list, wish.limit, wish.cursor.as_deref(), false).await?;
    items.retain(|sold| !is_own || sold.is_of(&user.id));
    Ok(axum::Json(SoldPage { items, next }))
}

/// A page of deeds.
#[derive(Serialize, ToSchema)]
pub(crate) struct DeedPage {
    /// The newest first.
    items: Vec<DeedBody>,
    /// Ask again with it as `cursor`; `null`: that was all.
    next: Option<String>,
}

/// What people in office did: to the cluster, to accounts, to others' auctions and in their chats. For operators and auditors.
#[utoipa::path(get, path = "/api/v1/admin/audit", params(PageQuery),
    responses((status = 200, body = DeedPage), (status = 400, body = Problem), (status = 401, body = Problem), (status = 403, body = Problem),
        (status = 503, body = Problem)))]
pub(crate) async fn audit(
    FromState(state): FromState<Arc<State>>,
    Signed(user): Signed,
    wish: Result<Query<PageQuery>, QueryRejection>,
) -> Result<axum::Json<DeedPage>, Problem> {
    let wish = query(wish)?;
    if !user.oversees() {
        return Err(Problem::reason(Reason::Auth).because("for operators and auditors"));
    }
    let (items, next) = page(&state, "audit", wish.limit, wish.cursor.as_deref(), false).await?;
    Ok(axum::Json(DeedPage { items, next }))
}
