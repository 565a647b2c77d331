//! Where a browser hears of its person's auctions while no page is open (`crate::push`).

use crate::{
    accounts::profile,
    auth::login,
    edge::State,
    http::{
        Json, Signed,
        problem::{EdgeCode, Problem},
    },
};
use auction::{
    Reason,
    people::{Push, Wish},
};
use axum::{extract::State as FromState, http::StatusCode};
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use utoipa::ToSchema;

/// The key of ours that browsers subscribe with.
#[derive(Serialize, ToSchema)]
#[schema(as = PushKey)]
pub(crate) struct KeyBody {
    /// An `applicationServerKey`: base64url, uncompressed.
    key: String,
}

/// By which key a browser subscribes at its push service. 404: this cluster uses none.
#[utoipa::path(get, path = "/api/v1/push", operation_id = "push_key",
    responses((status = 200, body = KeyBody), (status = 404, body = Problem)))]
pub(crate) async fn key(FromState(state): FromState<Arc<State>>) -> Result<axum::Json<KeyBody>, Problem> {
    let key = state.post.key().ok_or_else(|| Problem::edge(EdgeCode::NoSuchPath))?;
    Ok(axum::Json(KeyBody { key }))
}

/// A subscription at a push service, as the browser gives it (`PushSubscription`).
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = PushSubscription)]
pub(crate) struct Subscription {
    /// Where messages go.
    endpoint: String,
    /// Its key, base64url.
    p256dh: String,
    /// Its secret, base64url.
    auth: String,
    /// The key that it was made with, as `GET /api/v1/push` told it.
    server_key: String,
}

/// Where one session hears of things.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = PushWish)]
pub(crate) struct Wished {
    /// The session's key, which stays good: it says which browser it is.
    key: String,
    /// `null`: nowhere any more.
    to: Option<Subscription>,
}

/// Has this browser told of the caller's auctions while no page is open, until it signs out.
#[utoipa::path(put, path = "/api/v1/me/push", operation_id = "push", request_body = Wished,
    responses((status = 204), (status = 401, body = Problem), (status = 403, body = Problem),
        (status = 404, body = Problem), (status = 422, body = Problem)))]
pub(crate) async fn hear(
    FromState(state): FromState<Arc<State>>,
    Signed(user): Signed,
    Json(wish): Json<Wished>,
) -> Result<StatusCode, Problem> {
    let held = login::handlers::opened(&state, &wish.key)?;
    if held.person != user.id {
        return Err(Problem::edge(EdgeCode::SessionEnded));
    }
    let to = wish.to.map(|to| Push {
        endpoint: to.endpoint,
        key: to.p256dh,
        auth: to.auth,
        ours: to.server_key,
    });
    if to.as_ref().is_some_and(|to| !state.post.takes(to)) {
        let why = "to: no subscription with our key at a push service that this cluster uses";
        return Err(Problem::reason(Reason::Invalid).because(why));
    }
    let session = held.session;
    profile::ask(&state, &user, Wish::Push { session, to }).await?;
    Ok(StatusCode::NO_CONTENT)
}
