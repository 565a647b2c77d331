//! A show's stream, chat and ban endpoints. Each is the auction endpoint of the same name, applied to the show's stage.

use axum::extract::{Path, Query, State, rejection::QueryRejection};
use router_auctions::{
    AuctionsState, bidders,
    chat::{ModerationState, moderation},
    queries,
};
use router_auth::{AuthUser, Caller};
use router_core::{
    dto::ChatSettingsBody,
    http::{
        AuctionPath, IdempotencyKey, RenamedJson,
        problem::{Problem, Problems},
    },
};
use router_media::video::{VideoState, encoder, stream_key};
use std::sync::Arc;

/// Create a stream key for a show.
#[utoipa::path(post, path = "/api/v1/shows/{id}/stream-key", tag = "shows", params(("id" = String, Path)),
    responses((status = 200, body = stream_key::StreamKeyBody), Problems<401, 403, 404, 409>))]
pub(crate) async fn create_stream_key(
    state: State<Arc<VideoState>>,
    show: AuctionPath,
    user: AuthUser,
) -> Result<axum::Json<stream_key::StreamKeyBody>, Problem> {
    stream_key::create(state, show, user).await
}

/// Check the encoder settings of a show's stream. For the seller.
#[utoipa::path(get, path = "/api/v1/shows/{id}/encoder", tag = "shows", params(("id" = String, Path)),
    responses((status = 200, body = encoder::EncoderBody), Problems<401, 403, 404, 409>))]
pub(crate) async fn encoder_status(
    state: State<Arc<VideoState>>,
    show: AuctionPath,
    user: AuthUser,
) -> Result<axum::Json<encoder::EncoderBody>, Problem> {
    encoder::status(state, show, user).await
}

/// Get the latest 50 messages of a show's chat.
#[utoipa::path(get, path = "/api/v1/shows/{id}/chat", tag = "shows", params(("id" = String, Path)),
    responses((status = 200, body = queries::ChatPage), Problems<404>))]
pub(crate) async fn chat(
    state: State<Arc<AuctionsState>>,
    show: AuctionPath,
    caller: Caller,
) -> Result<axum::Json<queries::ChatPage>, Problem> {
    queries::chat(state, show, caller).await
}

/// Get the moderation settings of a show's chat. For its moderators.
#[utoipa::path(get, path = "/api/v1/shows/{id}/chat/moderation", tag = "shows", params(("id" = String, Path)),
    responses((status = 200, body = ChatSettingsBody), Problems<401, 403, 404>))]
pub(crate) async fn chat_settings(
    state: State<Arc<ModerationState>>,
    show: AuctionPath,
    user: AuthUser,
) -> Result<axum::Json<ChatSettingsBody>, Problem> {
    moderation::settings(state, show, user).await
}

/// Moderate a show's chat.
#[utoipa::path(post, path = "/api/v1/shows/{id}/chat/moderation", tag = "shows", request_body = api::ModerationAction,
    params(("id" = String, Path), ("Idempotency-Key" = Option<String>, Header), moderation::ModerationQuery),
    responses((status = 200, body = ChatSettingsBody), Problems<400, 401, 403, 404, 422>))]
pub(crate) async fn moderate(
    state: State<Arc<ModerationState>>,
    show: AuctionPath,
    user: AuthUser,
    key: IdempotencyKey,
    params: Result<Query<moderation::ModerationQuery>, QueryRejection>,
    action: RenamedJson<api::ModerationAction>,
) -> Result<axum::Json<ChatSettingsBody>, Problem> {
    moderation::moderate(state, show, user, key, params, action).await
}

/// Ban a user from a show's chat and lots, or lift the ban from the next lot on. Approvals apply to single lots only.
#[utoipa::path(put, path = "/api/v1/shows/{id}/bidders/{who}", tag = "shows", request_body = bidders::StatusRequest,
    params(("id" = String, Path), ("who" = String, Path), ("Idempotency-Key" = Option<String>, Header)),
    responses((status = 200, body = bidders::BiddersBody), Problems<401, 403, 404, 409, 422>))]
pub(crate) async fn set_bidder_status(
    state: State<Arc<AuctionsState>>,
    path: Path<(String, String)>,
    user: AuthUser,
    key: IdempotencyKey,
    status: RenamedJson<bidders::StatusRequest>,
) -> Result<axum::Json<bidders::BiddersBody>, Problem> {
    bidders::set_status(state, path, user, key, status).await
}
