//! Public seller profiles.

use super::Social;
use auction::Id;
use axum::{
    extract::{Path, State},
    http::StatusCode,
};
use commerce_core::follows::{Follower, is_following};
use commerce_core::records::{Erasure, Export, RecordKind, Retention};
use commerce_types::etag::Etag;
use marketplace::account::AccountOp;
use router_auth::{AuthUser, Caller};
use router_core::{
    http::{
        IfMatch, Json, Peer,
        problem::{EdgeCode, Problem, Problems},
        text::text_block,
    },
    util::ids::{is_guest, is_registered},
};
use router_users::account_store::handles;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use utoipa::ToSchema;

const BIO_MAX: usize = 300;

/// The part of a profile that its owner writes.
#[derive(Clone, Serialize, Deserialize, ToSchema)]
pub(crate) struct Profile {
    /// A few lines about the seller.
    #[schema(max_length = 300, pattern = r"^[^\x00-\x09\x0b-\x1f\x7f-\x9f]*$")]
    bio: String,
}

impl RecordKind for Profile {
    const KIND: &'static str = "profile";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Section("bio");
    const ERASURE: Erasure = Erasure::Delete;
    const RETENTION: Retention = Retention::UntilDeleted;
}

/// A seller's public profile.
#[derive(Serialize, ToSchema)]
pub struct Seller {
    id: String,
    /// Empty for a guest.
    pub name: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    handle: Option<String>,
    pub bio: String,
    /// When the account was created, in Unix milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    since_ms: Option<u64>,
    followers: u64,
    /// Whether the caller follows this seller.
    following: bool,
    /// The owner sends it as `If-Match` with a new `bio`, to get 412 instead of overwriting a newer one.
    etag: String,
}

/// Get a seller's profile by account id, guest id or handle.
#[utoipa::path(get, path = "/api/v1/sellers/{id}", tag = "profiles", params(("id" = String, Path)),
    responses((status = 200, body = Seller), Problems<404, 429>))]
pub(crate) async fn get(
    State(state): State<Arc<Social>>,
    Peer(peer): Peer,
    Caller(caller): Caller,
    Path(id): Path<String>,
) -> Result<axum::Json<Seller>, Problem> {
    state.limits.check_names(peer)?;
    let member = caller.map(|caller| caller.id).filter(is_registered);
    Ok(axum::Json(seller(&state, &id, member.as_ref()).await?))
}

/// Reads a profile as `viewer` sees it.
#[erased::boxed]
pub async fn seller(state: &Social, id_or_handle: &str, viewer: Option<&Id>) -> Result<Seller, Problem> {
    let not_found = || Problem::edge(EdgeCode::NoAccount);
    let id = Id::parse(id_or_handle).ok_or_else(not_found)?;
    let account = if is_guest(&id) {
        None
    } else if is_registered(&id) {
        Some(state.accounts.command(&id, AccountOp::Read).await?)
    } else {
        Some(state.accounts.find_by_handle(id_or_handle).await?)
    };
    // An erased account has no issuer, and a linked identity's record is only a pointer.
    if account
        .as_ref()
        .is_some_and(|account| account.issuer.is_empty() || account.alias_of.is_some())
    {
        return Err(not_found());
    }
    let id = account.as_ref().map_or(id, |account| account.id.clone());
    let following = match viewer {
        Some(viewer) => is_following(&state.commerce.records, viewer, &id).await?,
        None => false,
    };
    let name = match &account {
        Some(account) => account.name.clone(),
        None => state.accounts.name_of(&id).await?.unwrap_or_default(),
    };
    let bio = bio(state, &id).await?;
    Ok(Seller {
        etag: Etag::of(&bio).into(),
        bio,
        followers: state.commerce.records.count::<Follower>(&id).await?,
        following,
        id: (&id).into(),
        name,
        handle: account
            .as_ref()
            .and_then(|account| account.handle.as_ref())
            .map(handles::from_record_id),
        since_ms: account.map(|account| account.created_ms),
    })
}

#[erased::boxed]
pub async fn bio(state: &Social, account: &Id) -> Result<String, Problem> {
    let profile = state.commerce.records.get::<Profile>(account, "").await?;
    Ok(profile.map(|profile| profile.value.bio).unwrap_or_default())
}

/// Change the caller's public profile.
#[utoipa::path(put, path = "/api/v1/me/profile", tag = "profiles", request_body = Profile,
    params(("If-Match" = Option<String>, Header)),
    responses((status = 204), Problems<401, 403, 412, 422>))]
pub(crate) async fn set(
    State(state): State<Arc<Social>>,
    AuthUser(user): AuthUser,
    IfMatch(precondition): IfMatch,
    Json(profile): Json<Profile>,
) -> Result<StatusCode, Problem> {
    state.check_member(&user)?;
    let bio = text_block("bio", &profile.bio, BIO_MAX)?;
    let replace = |before: Option<Profile>| {
        let before = before.map(|profile| profile.bio).unwrap_or_default();
        precondition.check_change(&Etag::of(&before), &Etag::of(&bio))?;
        Ok(Profile { bio: bio.clone() })
    };
    state.commerce.records.update(&user.id, "", replace).await?;
    Ok(StatusCode::NO_CONTENT)
}
