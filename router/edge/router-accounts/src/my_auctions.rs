//! The caller's auctions: watched, bid on, sold and bought.
//!
//! The account stores the auction ids (see [`router_users::account_store`]), and the auctions' shards supply their state.
//! Guests have no such lists.

use crate::purchase_index::PurchasedLots;
use auction::{AuctionView, Id, Outcome, Phase, Reason};
use axum::{
    extract::{Query, State, rejection::QueryRejection},
    http::StatusCode,
};
use futures_util::{StreamExt, stream};
use marketplace::account::{AccountOp, AuctionRef, Relations};
use router_auctions::queries::auction_body;
use router_auth::{AuthUser, User, visibility::read_visible};
use router_core::{
    dto::AuctionBody,
    http::{
        AuctionPath, Json,
        pagination::{decode_cursor, encode_cursor},
        problem::{Problem, Problems},
        query,
    },
    ports::Freshness,
    routing::{RouteError, ShardRouter},
    util::ids::is_rehearsal,
};
use router_live::room::Rooms;
use router_orders::orders::OrdersState;
use router_users::account_store::AccountStore;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use utoipa::{IntoParams, ToSchema};

const PAGE_MAX: usize = 50;
/// A job indexes a win moments after the close, so this many of the newest bids are checked at their auctions.
const UNINDEXED_WINS_MAX: usize = 10;
const MAX_CONCURRENT_READS: usize = 8;

/// State of these endpoints.
pub struct MyAuctionsState {
    pub routes: Arc<ShardRouter>,
    pub accounts: Arc<AccountStore>,
    pub rooms: Arc<Rooms>,
    pub orders: Arc<OrdersState>,
}

/// Filter and pagination.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct MyAuctionsQuery {
    /// `watching`, `bids`, `sales` or `bought`. All by default.
    #[param(pattern = "^(watching|bids|sales|bought)$")]
    what: Option<String>,
    /// At most 50.
    limit: Option<u32>,
    /// The previous page's `next`.
    cursor: Option<String>,
}

/// An auction and the caller's relation to it.
#[derive(Serialize, ToSchema)]
#[schema(as = MyAuction)]
pub(crate) struct MyAuctionRow {
    auction: AuctionBody,
    watching: bool,
    bid: bool,
    sells: bool,
    /// The order, if the caller is a party to the sale.
    #[serde(skip_serializing_if = "Option::is_none")]
    order: Option<api::Order>,
}

/// A page of the caller's auctions, newest first.
#[derive(Serialize, ToSchema)]
pub(crate) struct MyAuctionPage {
    items: Vec<MyAuctionRow>,
    /// Cursor of the next page, or `null` on the last page.
    next: Option<String>,
    /// Auctions that are temporarily unreadable.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    missing: Vec<String>,
}

/// List the caller's auctions.
///
/// Only the last 500 are listed. `what=bought` uses the index of purchases instead, which gets a lot moments after its
/// close or offer. `/api/v1/me/history` has no such limit.
#[utoipa::path(get, path = "/api/v1/me/auctions", tag = "watchlist", params(MyAuctionsQuery),
    responses((status = 200, body = MyAuctionPage), Problems<400, 401, 403, 404, 422>))]
pub(crate) async fn list(
    State(state): State<Arc<MyAuctionsState>>,
    AuthUser(user): AuthUser,
    params: Result<Query<MyAuctionsQuery>, QueryRejection>,
) -> Result<axum::Json<MyAuctionPage>, Problem> {
    let invalid = |field: &str, why: &str| Problem::reason(auction::Reason::Invalid).with_field(field, why);
    let params = query(params)?;
    let bought = params.what.as_deref() == Some("bought");
    let relations = match params.what.as_deref() {
        None => Relations(u8::MAX),
        Some("watching") => Relations::WATCHES,
        Some("bids" | "bought") => Relations::BIDS,
        Some("sales") => Relations::SELLS,
        Some(_) => return Err(invalid("what", "watching, bids, sales or bought")),
    };
    let account = state.accounts.own_command(&user, AccountOp::Read).await?;
    let mut entries: Vec<(&Id, &AuctionRef)> = account
        .auctions
        .iter()
        .filter(|(_, entry)| entry.relations.any(relations))
        .collect();
    entries.sort_by(|a, b| (b.1.since_ms, b.0).cmp(&(a.1.since_ms, a.0)));
    // Search by position, because the cursor's auction may have left the list.
    let mut upto = decode_cursor(params.cursor.as_deref())?.map_or(0, |(at_ms, after)| {
        entries.partition_point(|(id, entry)| (entry.since_ms, id.as_str()) >= (at_ms, after.as_str()))
    });
    let limit = params
        .limit
        .map_or(PAGE_MAX, |limit_param| limit_param as usize)
        .clamp(1, PAGE_MAX);
    let cx = &state.orders.commerce;
    let mut purchases = None;
    if bought {
        purchases = Some(PurchasedLots::open(cx, &user.id, limit).await?);
    }
    let mut items = Vec::new();
    let mut missing = Vec::new();
    loop {
        let mut reads = Vec::new();
        while items.len() + missing.len() + reads.len() < limit && upto < entries.len() {
            let (id, entry) = entries[upto];
            upto += 1;
            if let Some(purchases) = &mut purchases
                && !purchases.contains(cx, id, entry.since_ms).await?
                && (upto > UNINDEXED_WINS_MAX || is_trailing(&state.rooms, id, &user.id).await)
            {
                continue;
            }
            reads.push(read_row(&state, &user, id, entry.relations));
        }
        let mut rows = stream::iter(reads).buffered(MAX_CONCURRENT_READS);
        while let Some(row) = rows.next().await {
            match row {
                Ok(row) if bought && row.order.as_ref().is_none_or(|order| order.to != user.id.as_str()) => {}
                Ok(row) => items.push(row),
                Err(id) => missing.extend(id),
            }
        }
        // Only its order shows whether a lot has gone to another bidder since, so keep reading until the page is full.
        if !bought || items.len() + missing.len() == limit || upto == entries.len() {
            break;
        }
    }
    let last = entries[..upto].last().filter(|_| upto < entries.len());
    let next = last.map(|(id, entry)| encode_cursor(entry.since_ms, id.as_str()));
    Ok(axum::Json(MyAuctionPage { items, next, missing }))
}

/// Whether the user is known not to be the auction's leading bidder.
async fn is_trailing(rooms: &Rooms, auction: &Id, user: &Id) -> bool {
    let view = read_view(rooms, auction).await;
    view.is_ok_and(|view| view.leader.as_ref() != Some(user))
}

/// Reads an auction from its room, or else from the nearest replica.
pub(crate) async fn read_view(rooms: &Rooms, id: &Id) -> Result<AuctionView, RouteError> {
    match rooms.current_view(id).await {
        Some(view) => Ok(view),
        None => rooms.routes.read(id, Freshness::AtLeast(0)).await,
    }
}

/// Reads one row of the list. The error holds the auction's id if the auction is only temporarily unreadable.
async fn read_row(
    state: &MyAuctionsState,
    user: &User,
    id: &Id,
    relations: Relations,
) -> Result<MyAuctionRow, Option<String>> {
    let view = match read_view(&state.rooms, id).await {
        // A pre-bid gives no access to the draft, which may have left its show.
        Ok(view) if view.is_private() && relations == Relations::BIDS => return Err(None),
        Ok(view) => view,
        // A deleted draft that is about to leave the index.
        Err(RouteError::NotFound) => return Err(None),
        Err(_) => return Err(Some(String::from(id))),
    };
    let sold = view.phase == Phase::Closed(Outcome::Sold);
    let order = if sold {
        match state.orders.summary(id, user).await {
            // A row without its order would make a purchase look like a lost auction.
            Err(problem) if problem.status >= 500 => return Err(Some(String::from(id))),
            read => read.ok(),
        }
    } else {
        None
    };
    Ok(MyAuctionRow {
        auction: auction_body(&state.routes, &view),
        watching: relations.any(Relations::WATCHES),
        bid: relations.any(Relations::BIDS),
        sells: relations.any(Relations::SELLS),
        order,
    })
}

/// Whether to watch an auction.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Watch {
    watching: bool,
}

/// Add an auction to the caller's watch list, or remove it.
#[utoipa::path(put, path = "/api/v1/me/auctions/{id}", tag = "watchlist",
    params(("id" = String, Path)), request_body = Watch,
    responses((status = 204), Problems<401, 403, 404>))]
pub(crate) async fn watch(
    State(state): State<Arc<MyAuctionsState>>,
    AuctionPath(auction): AuctionPath,
    AuthUser(user): AuthUser,
    Json(watch): Json<Watch>,
) -> Result<StatusCode, Problem> {
    if is_rehearsal(&auction) {
        return Err(Problem::reason(Reason::NotFound).with_detail("a rehearsal's lot cannot be watched"));
    }
    // Only adding requires that the auction exists.
    if watch.watching {
        read_visible(&state.routes, &auction, Freshness::AtLeast(0), Some(&user)).await?;
    }
    let (add, drop) = if watch.watching {
        (Relations::WATCHES, Relations::default())
    } else {
        (Relations::default(), Relations::WATCHES)
    };
    state
        .accounts
        .own_command(&user, AccountOp::Relate { auction, add, drop })
        .await?;
    Ok(StatusCode::NO_CONTENT)
}
