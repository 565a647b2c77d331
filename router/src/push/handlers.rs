//! Endpoints that manage a browser's Web Push subscription.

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

/// The cluster's VAPID public key.
#[derive(Serialize, ToSchema)]
#[schema(as = PushKey)]
pub(crate) struct KeyBody {
    /// An `applicationServerKey`: an uncompressed point in base64url.
    key: String,
}

/// Get the key for push subscriptions. Returns 404 if push is disabled.
#[utoipa::path(get, path = "/api/v1/push", operation_id = "push_key",
    responses((status = 200, body = KeyBody), (status = 404, body = Problem)))]
pub(crate) async fn key(FromState(state): FromState<Arc<State>>) -> Result<axum::Json<KeyBody>, Problem> {
    let key = state.post.key().ok_or_else(|| Problem::edge(EdgeCode::NoSuchPath))?;
    Ok(axum::Json(KeyBody { key }))
}

/// A browser's `PushSubscription`.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = PushSubscription)]
pub(crate) struct Subscription {
    /// The push service URL.
    endpoint: String,
    /// The browser's public key, in base64url.
    p256dh: String,
    /// The authentication secret, in base64url.
    auth: String,
    /// The key from `GET /api/v1/push` that the subscription was created with.
    server_key: String,
}

/// The push subscription of one session.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = PushWish)]
pub(crate) struct Wished {
    /// The session's refresh token, which identifies the browser. It is not consumed.
    key: String,
    /// `null` unsubscribes.
    to: Option<Subscription>,
}

/// Subscribe this session to push notifications about the caller's auctions, until it logs out.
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
