//! Moves a guest's orders into an account.
//!
//! An auction's history is immutable and keeps the guest's id. The account therefore claims that id, and acts for it in
//! every order, including those of auctions that close later.

use super::{OrdersState, shipment::OrderRole};
use crate::{
    auth::{AuthUser, User},
    http::{
        Json,
        problem::{EdgeCode, Problem},
        text::invalid,
    },
    record_store::{Page, RecordKind, RecordStore},
    util::ids::{is_guest, is_registered},
};
use auction::{Id, Reason, Rights};
use axum::{extract::State, http::StatusCode};
use marketplace::order::Order;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use utoipa::ToSchema;

/// Each claimed guest adds an archive read to the account's order lists.
const MAX_GUESTS: usize = 50;
const OWNER_RECORD: &str = "owner";

/// In a guest's partition: the account that claimed it. It outlives the account, so the guest token stays locked out.
#[derive(Serialize, Deserialize)]
struct GuestOwner {
    account: String,
}

impl RecordKind for GuestOwner {
    const KIND: &'static str = "guest_owner";
}

/// In an account's partition, named after a guest that it claimed.
#[derive(Serialize, Deserialize)]
pub(super) struct ClaimedGuest {}

impl RecordKind for ClaimedGuest {
    const KIND: &'static str = "claimed_guest";
}

/// The ids whose orders belong to a user: an account and its claimed guests, or a guest that is still unclaimed.
pub(super) async fn party_ids(records: &RecordStore, user: &Id) -> Result<Vec<Id>, Problem> {
    if is_guest(user) && records.get::<GuestOwner>(user, OWNER_RECORD).await?.is_some() {
        return Ok(Vec::new());
    }
    let mut ids = vec![user.clone()];
    if is_registered(user) {
        // Concurrent claims can exceed the limit by a few.
        let guests = records.list::<ClaimedGuest>(user, Page::first(2 * MAX_GUESTS)).await?;
        ids.extend(guests.iter().filter_map(|guest| Id::parse(&guest.name)));
    }
    Ok(ids)
}

/// The user's role in an order. To anyone else, the order does not exist.
pub(super) async fn role_in(records: &RecordStore, order: &Order, user: &User) -> Result<OrderRole, Problem> {
    let ids = party_ids(records, &user.id).await?;
    if ids.contains(&order.buyer) {
        Ok(OrderRole::Buyer)
    } else if ids.contains(&order.seller) {
        Ok(OrderRole::Seller)
    } else if user.rights.has(Rights::OPERATOR) {
        Ok(OrderRole::Operator)
    } else {
        Err(Problem::edge(EdgeCode::NotSold))
    }
}

/// Proof that the caller is also this guest.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct GuestClaim {
    /// The guest's access token.
    token: String,
}

/// Move a guest's orders into the caller's account. Idempotent.
#[utoipa::path(post, path = "/api/v1/me/guests", tag = "orders", request_body = GuestClaim,
    responses((status = 204), (status = 401, body = Problem), (status = 403, body = Problem), (status = 409, body = Problem),
        (status = 422, body = Problem)))]
pub(crate) async fn claim(
    State(state): State<Arc<OrdersState>>,
    AuthUser(user): AuthUser,
    Json(request): Json<GuestClaim>,
) -> Result<StatusCode, Problem> {
    state.limits.check_command(&user)?;
    if !is_registered(&user.id) {
        return Err(Problem::reason(Reason::Auth).with_detail("requires an account"));
    }
    let verified = state.tokens.verify(&request.token);
    let guest = verified.map_err(|why| invalid("token", &why.to_string()))?.id;
    if !is_guest(&guest) {
        return Err(invalid("token", "must be a guest's token"));
    }
    let ids = party_ids(&state.records, &user.id).await?;
    if ids.len() > MAX_GUESTS && !ids.contains(&guest) {
        return Err(Problem::reason(Reason::Limit).with_detail(format!("an account can claim {MAX_GUESTS} guests")));
    }
    let take = |owner: Option<GuestOwner>| match owner {
        Some(owner) if owner.account != user.id.as_str() => {
            Err(Problem::reason(Reason::Taken).with_detail("another account has claimed this guest"))
        }
        _ => Ok(GuestOwner {
            account: String::from(&user.id),
        }),
    };
    state.records.update(&guest, OWNER_RECORD, take).await?;
    state.records.put(&user.id, guest.as_str(), &ClaimedGuest {}).await?;
    Ok(StatusCode::NO_CONTENT)
}
