//! The endpoint that issues stream keys, which a seller enters in an encoder such as OBS instead of an access token.

use super::{VideoState, gateway::APPLICATION, whip_whep::authorize};
use auction::rules::phase::Access;
use axum::extract::State;
use router_auctions::show_rules;
use router_auth::{AuthUser, gateway_key, visibility::authorize_read};
use router_core::{
    http::{
        AuctionPath,
        problem::{EdgeCode, Problem, Problems},
    },
    ports::Freshness,
};
use serde::Serialize;
use std::sync::Arc;
use utoipa::ToSchema;

/// The URL and credential for publishing.
#[derive(Serialize, ToSchema)]
#[schema(as = StreamKey)]
pub struct StreamKeyBody {
    /// The auction's WHIP URL, at the cluster's public URL or else on this node. Any node works.
    url: String,
    /// A bearer token that can only publish to this auction.
    token: String,
    /// The key lasts at least until this Unix time in milliseconds, and then for as long as its show or auction is open.
    expires_ms: u64,
    /// The server URL for an RTMP encoder. Absent unless the operator runs an RTMP gateway.
    #[serde(skip_serializing_if = "Option::is_none")]
    rtmp_url: Option<String>,
    /// The secret stream key for `rtmp_url`.
    #[serde(skip_serializing_if = "Option::is_none")]
    rtmp_key: Option<String>,
    /// The URL for an SRT encoder, which contains the secret key. Absent unless the operator runs an SRT gateway.
    #[serde(skip_serializing_if = "Option::is_none")]
    srt_url: Option<String>,
}

/// Create a stream key for an auction.
#[utoipa::path(post, path = "/api/v1/auctions/{id}/stream-key", tag = "stream_key", params(("id" = String, Path)),
    responses((status = 200, body = StreamKeyBody), Problems<401, 403, 404, 409, 429>))]
pub async fn create(
    State(state): State<Arc<VideoState>>,
    AuctionPath(auction): AuctionPath,
    AuthUser(user): AuthUser,
) -> Result<axum::Json<StreamKeyBody>, Problem> {
    state.limits.check_command(&user)?;
    let publish = |view: &_| authorize(view, Some(&user), Access::Publish);
    let view = authorize_read(&state.routes, &auction, Freshness::AtLeast(0), publish).await?;
    show_rules::check_stream(&state.commerce, &state.options, &view).await?;
    let key = state.tokens.mint_stream_key(&user, &auction);
    let (token, expires_ms) = key.ok_or_else(|| Problem::edge(EdgeCode::Unavailable))?;
    tracing::info!(%auction, seller = %user.id, expires_ms, "issued a stream key");
    let url = format!("{}/whip/{auction}", state.routes.public_url(&state.options.public_url));
    // One plain token, which the gateway finds however an encoder reshapes its URL.
    let key = format!(
        "rr1.{auction}.{}",
        gateway_key(&state.signer, &user.id, &auction, expires_ms)
    );
    let [rtmp, srt] = [&state.options.urls.rtmp_gateway, &state.options.urls.srt_gateway]
        .map(|base| (!base.is_empty()).then(|| base.trim_end_matches('/')));
    Ok(axum::Json(StreamKeyBody {
        url,
        token,
        expires_ms,
        rtmp_url: rtmp.map(|base| format!("{base}/{APPLICATION}")),
        rtmp_key: rtmp.map(|_| key.clone()),
        srt_url: srt.map(|base| format!("{base}?streamid={key}")),
    }))
}
