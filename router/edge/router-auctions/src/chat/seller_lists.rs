//! The endpoints of a seller's barred users, banned words and moderators. See `commerce_core::seller_moderation`.

use super::{ModerationState, moderation::parse_word};
use api::{ModerationList, ModerationListChange, SellerModeration};
use auction::{Id, Reason, Rights};
use axum::extract::{Path, State};
use commerce_core::seller_moderation::{self, ChangeList, ListEntry, SellerLists};
use router_auth::AuthUser;
use router_core::http::{
    Json,
    problem::{Problem, Problems},
};
use std::sync::Arc;

fn parse_seller(id: &str) -> Result<Id, Problem> {
    Id::parse(id).ok_or_else(|| Problem::reason(Reason::NotFound))
}

fn parse_entry(request: &ModerationListChange) -> Result<ListEntry, Problem> {
    let invalid = || Problem::reason(Reason::Invalid).with_field("value", "must be a user id");
    let user = Id::parse(&request.value).ok_or_else(invalid);
    match request.list {
        ModerationList::Barred => user.map(ListEntry::Barred),
        ModerationList::Words => parse_word(&request.value).map(ListEntry::Word),
        ModerationList::Moderators => user.map(ListEntry::Moderator),
    }
}

fn body(lists: &SellerLists) -> axum::Json<SellerModeration> {
    axum::Json(SellerModeration {
        barred: lists.barred.iter().map(String::from).collect(),
        words: lists.words.iter().cloned().collect(),
        moderators: lists.moderators.iter().map(String::from).collect(),
    })
}

/// Get a seller's barred users, banned words and moderators. For the seller and those moderators.
#[utoipa::path(get, path = "/api/v1/sellers/{id}/moderation", tag = "chat", params(("id" = String, Path)),
    responses((status = 200, body = SellerModeration), Problems<401, 403, 404, 429>))]
pub(crate) async fn get(
    State(state): State<Arc<ModerationState>>,
    Path(seller): Path<String>,
    AuthUser(user): AuthUser,
) -> Result<axum::Json<SellerModeration>, Problem> {
    state.limits.check_command(&user)?;
    let seller = parse_seller(&seller)?;
    let lists = SellerLists::of(&state.sellers.commerce, &seller).await?;
    if user.id != seller && !lists.moderators.contains(&user.id) {
        return Err(Problem::reason(Reason::Auth));
    }
    Ok(body(&lists))
}

/// Change a seller's lists in all of their shows and lots. The seller's moderators may change only the words.
///
/// The lists hold 500 barred users, 200 words and 20 moderators. A full list returns `limit`. The response comes once
/// every room that has not closed has the change. It is safe to repeat the request, and after a 504 a change that was
/// stored still reaches the remaining rooms. A removed entry can still refuse chat messages for 3 seconds.
///
/// Barring a user also dismisses them as a moderator. A dismissed moderator loses their rights in closed rooms too.
/// Erasing an account ends its appointments, but not its bars. Entries that are added to a single room do not reach
/// these lists, because a moderator of one show must not gain rights in the others.
#[utoipa::path(post, path = "/api/v1/sellers/{id}/moderation", tag = "chat", params(("id" = String, Path)),
    request_body = ModerationListChange,
    responses((status = 200, body = SellerModeration), Problems<401, 403, 404, 409, 422, 429, 504>))]
pub(crate) async fn change(
    State(state): State<Arc<ModerationState>>,
    Path(seller): Path<String>,
    AuthUser(user): AuthUser,
    Json(request): Json<ModerationListChange>,
) -> Result<axum::Json<SellerModeration>, Problem> {
    state.limits.check_command(&user)?;
    let seller = parse_seller(&seller)?;
    if user.id == seller && !user.rights.has(Rights::SELLER) {
        return Err(Problem::reason(Reason::Auth).with_detail("only sellers have moderation lists"));
    }
    let operation = ChangeList {
        seller,
        by: user.id.clone(),
        entry: parse_entry(&request)?,
        is_listed: request.listed,
    };
    let lists = Arc::new(seller_moderation::change(&state.sellers.commerce, &operation).await?);
    state.sellers.lists.set(&operation.seller, lists.clone());
    if let ListEntry::Barred(bidder) = &operation.entry
        && operation.is_listed
    {
        commerce_shows::pre_bids::after_ban(&state.sellers.commerce, bidder).await;
    }
    Ok(body(&lists))
}
