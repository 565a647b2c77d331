//! Authorizes RTMP and SRT encoders for the ingest gateway.
//!
//! The key in the body is the credential. The rate limit is per key, because all sellers share the gateway's address.

use super::{
    VideoState,
    broadcasts::Source,
    gateway_warnings::{GatewayWarning, store_warnings},
    ingest_report::{EncoderProblem, IngestReport, report_refused_key},
    takeover::load_broadcasts,
    whip_whep::authorize,
};
use auction::{AuctionView, Id, Reason, rules::phase::Access};
use axum::{extract::State, http::StatusCode};
use futures_util::future::join;
use router_auth::{TokenError, invalid_token, visibility::authorize_read};
use router_core::{
    http::{
        Json,
        problem::{EdgeCode, Problem, Problems},
    },
    ports::Freshness,
};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeSet, sync::Arc};
use utoipa::ToSchema;

/// The first segment of a stream's path at the gateway, which RTMP calls the application.
pub(super) const APPLICATION: &str = "live";

/// A client's attempt to use the gateway. Other fields are ignored.
// Not `Debug`, because it contains a key.
#[derive(Deserialize, ToSchema)]
pub(crate) struct GatewayRequest {
    /// Always `publish`.
    #[serde(default)]
    action: String,
    /// `live/` and the id of the show or auction.
    #[serde(default)]
    path: String,
    /// `key=` and the stream key, without its prefix `rr1.ID.`.
    #[serde(default)]
    query: String,
    /// Present when the gateway polls for an encoder that it has already admitted.
    report: Option<GatewayReport>,
}

/// What the gateway knows about a connected encoder, for its seller's studio.
#[derive(Deserialize, ToSchema)]
pub(crate) struct GatewayReport {
    /// Absent if nothing is wrong.
    problem: Option<EncoderProblem>,
    /// Any of `no_low_layer`, `high_bitrate`, `packet_loss` and `second_encoder`. Other names are ignored.
    #[serde(default)]
    #[schema(value_type = Vec<String>)]
    warnings: BTreeSet<GatewayWarning>,
}

impl GatewayRequest {
    fn auction_and_key(&self) -> Option<(Id, &str)> {
        let auction = Id::parse(self.path.strip_prefix(APPLICATION)?.strip_prefix('/')?)?;
        let key = self.query.split('&').find_map(|item| item.strip_prefix("key="))?;
        Some((auction, key))
    }

    /// The seller that the key names. Trust it only after checking the key's signature.
    fn claimed_seller(&self) -> Option<Id> {
        Id::parse(self.auction_and_key()?.1.split_once('.')?.0)
    }
}

/// The gateway may admit the client.
#[derive(Serialize, ToSchema)]
pub(crate) struct GatewayGrant {
    /// Whether the show or auction has a publisher, which may be this gateway. Also true while this key's stream is
    /// stopped, so that the gateway waits.
    live: bool,
}

/// Gives every final refusal the status 403. The gateway retries after other statuses.
fn refusal(mut problem: Problem) -> Problem {
    if problem.status < 500 && problem.status != StatusCode::TOO_MANY_REQUESTS.as_u16() {
        problem.status = StatusCode::FORBIDDEN.as_u16();
    }
    problem
}

/// The gateway lets a running stream outlast a 401, so a ban must be a refusal.
fn key_problem(why: TokenError) -> Problem {
    match why {
        TokenError::Denied => Problem::edge(EdgeCode::Blocked),
        _ => invalid_token(why),
    }
}

/// Tells the seller that an encoder tried to connect with a key that was once valid. The key may be an earlier show's, so
/// the seller's other studios learn of it too.
async fn report_expired_key(state: &VideoState, auction: &Id, request: &GatewayRequest) {
    if request.report.is_some() || state.limits.check_expired_key(auction).is_err() {
        return;
    }
    let report = IngestReport::Refused(EncoderProblem::KeyExpired);
    report.store(&*state.streams, auction).await;
    if let Some(seller) = request.claimed_seller() {
        let report = IngestReport::Refused(EncoderProblem::KeyRefused);
        report.store(&*state.streams, &seller).await;
    }
}

/// Authorize an RTMP or SRT encoder. For the ingest gateway.
#[utoipa::path(post, path = "/api/v1/gateway/authorize", tag = "gateway", request_body = GatewayRequest,
    responses((status = 200, body = GatewayGrant), Problems<401, 403, 429, 503>))]
pub(crate) async fn authorize_client(
    State(state): State<Arc<VideoState>>,
    Json(request): Json<GatewayRequest>,
) -> Result<axum::Json<GatewayGrant>, Problem> {
    let malformed = || Problem::unauthenticated("the path must be live/ID, and the query key=KEY");
    let (auction, key) = request.auction_and_key().ok_or_else(malformed)?;
    let token = state.tokens.verify_gateway_key(&state.signer, &auction, key);
    if token == Err(TokenError::Signature) && request.report.is_none() {
        report_refused_key(&state, &auction).await;
    }
    let token = token.map_err(key_problem)?;
    state.limits.check_gateway_key(&token)?;
    if request.action != "publish" {
        return Err(Problem::reason(Reason::Auth).with_detail("the gateway is only for publishing"));
    }
    let source = Source::Gateway(token.expires_at_ms);
    let seller = state.authorizer.confirm_gateway_key(token).await.map_err(refusal)?;
    // Not a refusal, because a seller who signs out of their only browser does not mean to end the stream.
    let Some(seller) = seller else {
        report_expired_key(&state, &auction, &request).await;
        return Err(invalid_token(TokenError::Denied));
    };
    let check = |view: &AuctionView| authorize(view, Some(&seller), Access::Publish);
    let view = authorize_read(&state.routes, &auction, Freshness::AtLeast(0), check).await;
    let view = view.map_err(refusal);
    if matches!(&view, Err(problem) if problem.status == StatusCode::FORBIDDEN.as_u16()) {
        report_expired_key(&state, &auction, &request).await;
    }
    let live = view?.stream.is_some() || {
        let broadcasts = load_broadcasts(&state, &auction).await;
        broadcasts.is_some_and(|broadcasts| broadcasts.is_key_stopped(source))
    };
    if let Some(GatewayReport { problem, warnings }) = request.report {
        let store_problem = IngestReport::Gateway(problem).store(&*state.streams, &auction);
        join(store_problem, store_warnings(&state, &auction, &warnings)).await;
    }
    Ok(axum::Json(GatewayGrant { live }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_banned_guests_key_is_refused_and_a_malformed_one_is_only_invalid() {
        assert_eq!(key_problem(TokenError::Denied).status, 403);
        assert_eq!(key_problem(TokenError::Malformed).status, 401);
    }

    #[test]
    fn only_final_errors_are_refusals() {
        let table = [
            (Problem::reason(Reason::NotFound), 403),
            (Problem::reason(Reason::Closed), 403),
            (Problem::rate(1_000), 429),
            (Problem::edge(EdgeCode::Unavailable), 503),
        ];
        for (problem, status) in table {
            assert_eq!(refusal(problem).status, status);
        }
    }
}
