//! Endpoints that manage a browser's Web Push subscription.

use super::PushService;
use auction::Reason;
use axum::{extract::State, http::StatusCode};
use marketplace::account::{AccountOp, PushSubscription};
use router_auth::{AuthUser, refresh_token::RefreshToken};
use router_core::http::{
    RenamedJson,
    problem::{EdgeCode, Problem, Problems},
};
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
#[utoipa::path(get, path = "/api/v1/push", tag = "push",
    responses((status = 200, body = KeyBody), Problems<404>))]
pub(crate) async fn key(State(state): State<Arc<PushService>>) -> Result<axum::Json<KeyBody>, Problem> {
    let key = state.sender.key().ok_or_else(|| Problem::edge(EdgeCode::NoSuchPath))?;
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
#[schema(as = PushRequest)]
pub(crate) struct SubscribeRequest {
    /// The session's refresh token, which identifies the browser. It is not consumed.
    refresh_token: String,
    /// `null` unsubscribes.
    to: Option<Subscription>,
}

/// Subscribe this session to push notifications about the caller's auctions, until it logs out.
///
/// Create the subscription with `PushManager.subscribe`, with the key from `GET /api/v1/push` as
/// `applicationServerKey`.
///
/// The encrypted payload (RFC 8291) is `{kind, auction, title, price, currency}` for the kinds `outbid`, `restored`
/// (leading again after a removal), `soon`, `begun`, `won`, `offered` and `declined`. `message` and `delivered` have
/// `{kind, auction, offer, title}`, and the start of a saved show is `live`. Any other activity has
/// `{kind, title, heading: {en, ko}, path, tag}`, so a service worker can show a kind that it does not know.
///
/// A burst of bids produces one notification. A leader change can repeat a notification of the last 30 seconds, and a
/// longer outage can lose one.
#[utoipa::path(put, path = "/api/v1/me/push", tag = "push", request_body = SubscribeRequest,
    responses((status = 204), Problems<401, 403, 404, 422>))]
pub(crate) async fn subscribe(
    State(state): State<Arc<PushService>>,
    AuthUser(user): AuthUser,
    RenamedJson(request): RenamedJson<SubscribeRequest>,
) -> Result<StatusCode, Problem> {
    let refresh_token = RefreshToken::parse(&state.signer, &request.refresh_token)?;
    if refresh_token.account != user.id {
        return Err(Problem::edge(EdgeCode::SessionEnded));
    }
    let to = request.to.map(|to| PushSubscription {
        endpoint: to.endpoint,
        key: to.p256dh,
        auth: to.auth,
        vapid_key: to.server_key,
    });
    if to.as_ref().is_some_and(|to| !state.sender.accepts(to)) {
        let why = "must be a subscription with this cluster's key at an allowed push service";
        return Err(Problem::reason(Reason::Invalid).with_field("to", why));
    }
    let session = refresh_token.session;
    state
        .accounts
        .own_command(&user, AccountOp::SetPush { session, to })
        .await?;
    Ok(StatusCode::NO_CONTENT)
}
