//! Following a seller. `commerce_core::follows` describes the two records of a follow.

use super::Social;
use auction::{Id, Reason};
use axum::{
    extract::{Path, State},
    http::StatusCode,
};
use commerce_core::follows::{Follower, Following, is_following};
use commerce_core::records::{Page, RecordKind as _, RecordStore, Stored, write};
use commerce_shows::announcements::LiveNotice;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use marketplace::account::AccountOp;
use marketplace::record::Change;
use router_auth::AuthUser;
use router_core::{
    http::problem::{EdgeCode, Problem, Problems},
    util::{ids::is_guest, time::wall_ms},
};
use serde::Serialize;
use std::sync::Arc;
use utoipa::ToSchema;

/// Maximum number of sellers that one user follows.
pub const FOLLOWING_MAX: usize = 500;
const MAX_CONCURRENT_DELETES: usize = 16;

/// A followed seller.
#[derive(Serialize, ToSchema)]
pub struct FollowedSeller {
    id: String,
    /// Empty for a guest or a deleted account.
    name: String,
    /// Unix milliseconds.
    since_ms: u64,
}

/// The sellers that the caller follows, most recently followed first.
#[derive(Serialize, ToSchema)]
pub(crate) struct FollowedSellers {
    items: Vec<FollowedSeller>,
}

/// List the sellers that the caller follows.
#[utoipa::path(get, path = "/api/v1/me/following", tag = "follows",
    responses((status = 200, body = FollowedSellers), Problems<401, 403>))]
pub(crate) async fn list(
    State(state): State<Arc<Social>>,
    AuthUser(user): AuthUser,
) -> Result<axum::Json<FollowedSellers>, Problem> {
    state.check_member(&user)?;
    let items = followed_sellers(&state, &user.id).await?;
    Ok(axum::Json(FollowedSellers { items }))
}

#[erased::boxed]
pub async fn followed_sellers(state: &Social, user: &Id) -> Result<Vec<FollowedSeller>, Problem> {
    let mut follows = following(&state.commerce.records, user).await?;
    follows.sort_by_key(|follow| std::cmp::Reverse(follow.value.since_ms));
    let sellers: Vec<Id> = follows.iter().filter_map(|follow| Id::parse(&follow.name)).collect();
    let mut names = state.accounts.names_of(sellers).await;
    let row = |follow: Stored<Following>| FollowedSeller {
        name: names.remove(&follow.name).unwrap_or_default(),
        id: follow.name,
        since_ms: follow.value.since_ms,
    };
    Ok(follows.into_iter().map(row).collect())
}

/// Follow a seller, to be notified when they go live. A user can follow 500 sellers.
///
/// Followers get the push message `{kind: "live", show, title, seller}` and an entry in `/api/v1/me/notifications`,
/// which has each seller's latest show. They are alerted at most once in 30 minutes for each seller. A show within that
/// time only replaces the entry.
#[utoipa::path(put, path = "/api/v1/me/following/{id}", tag = "follows", params(("id" = String, Path)),
    responses((status = 204), Problems<401, 403, 404, 422>))]
pub(crate) async fn follow(
    State(state): State<Arc<Social>>,
    Path(seller): Path<String>,
    AuthUser(user): AuthUser,
) -> Result<StatusCode, Problem> {
    state.check_member(&user)?;
    let invalid = |detail: &str| Problem::reason(Reason::Invalid).with_detail(detail);
    let seller = Id::parse(&seller).ok_or_else(|| Problem::edge(EdgeCode::NoAccount))?;
    if seller == user.id {
        return Err(invalid("you cannot follow yourself"));
    }
    if is_following(&state.commerce.records, &user.id, &seller).await? {
        return Ok(StatusCode::NO_CONTENT);
    }
    if !is_guest(&seller) {
        state.accounts.command(&seller, AccountOp::Read).await?;
    }
    if state.commerce.records.count::<Following>(&user.id).await? >= FOLLOWING_MAX as u64 {
        return Err(invalid("you can follow at most 500 sellers").with_limit(500));
    }
    state
        .commerce
        .records
        .put(&seller, user.id.as_str(), &Follower {})
        .await?;
    let follow = Following { since_ms: wall_ms() };
    state.commerce.records.put(&user.id, seller.as_str(), &follow).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Stop following a seller.
#[utoipa::path(delete, path = "/api/v1/me/following/{id}", tag = "follows", params(("id" = String, Path)),
    responses((status = 204), Problems<401, 403, 404>))]
pub(crate) async fn unfollow(
    State(state): State<Arc<Social>>,
    Path(seller): Path<String>,
    AuthUser(user): AuthUser,
) -> Result<StatusCode, Problem> {
    state.check_member(&user)?;
    let seller = Id::parse(&seller).ok_or_else(|| Problem::edge(EdgeCode::NoAccount))?;
    let records = &state.commerce.records;
    let name = seller.as_str();
    let deletes = [Following::KIND, LiveNotice::KIND].map(|kind| write(kind, name, None, Change::Delete));
    records.commit(&user.id, deletes.into()).await?;
    records.delete::<Follower>(&seller, user.id.as_str()).await?;
    Ok(StatusCode::NO_CONTENT)
}

pub(super) async fn following(records: &RecordStore, user: &Id) -> Result<Vec<Stored<Following>>, Problem> {
    // Concurrent requests can exceed the limit slightly.
    Ok(records.list(user, Page::first(2 * FOLLOWING_MAX)).await?)
}

/// Deletes an account's follows, and its index of followers. The follows go last, so that a retry finds the sellers.
pub(super) async fn erase(records: &RecordStore, account: &Id) -> Result<(), Problem> {
    let follows = following(records, account).await?;
    let sellers: Vec<Id> = follows.iter().filter_map(|follow| Id::parse(&follow.name)).collect();
    let unlist = |seller: Id| async move { records.delete::<Follower>(&seller, account.as_str()).await };
    let deletes = stream::iter(sellers)
        .map(unlist)
        .buffer_unordered(MAX_CONCURRENT_DELETES);
    deletes.try_collect::<()>().await?;
    let clears = [Follower::KIND, Following::KIND].map(|kind| write(kind, "", None, Change::Clear));
    records.commit(account, clears.into()).await?;
    Ok(())
}
