//! Endpoints that change an auction. Each request becomes one command, which is retried until it has a verdict.

pub(crate) mod input;
pub mod opening_terms;
#[cfg(test)]
mod tests;

use crate::{
    AuctionsState, audit,
    new_id::{IdKind, ShardQuery, new_id, new_lot_id, new_rehearsal_lot_id},
    show_rules,
};
use auction::{Action, AuctionId, Command, Id, Reason, Rights, Verdict};
use axum::{
    extract::{Query, State, rejection::QueryRejection},
    http::{HeaderMap, StatusCode, header},
    response::{IntoResponse, Response},
};
use commerce_shows::pre_bids;
use input::{AuctionInput, to_definition};
use router_auth::{AuthUser, User};
use router_core::{
    dto::AuctionBody,
    http::{
        AuctionPath, IdempotencyKey, Json, RenamedJson,
        etag::header_tags,
        problem::{EdgeCode, Problem, Problems},
        query,
    },
    ports::Freshness,
    util::ids::{base32, is_rehearsal},
};
use router_users::vetting::gate;
use serde::Deserialize;
use std::sync::Arc;
use utoipa::ToSchema;

/// A new definition that replaces a specific version.
#[derive(Deserialize, ToSchema)]
pub(crate) struct AuctionEdit {
    /// The version to replace. Required unless `If-Match` is given.
    version: Option<u32>,
    #[serde(flatten)]
    auction: AuctionInput,
}

/// Submits an action and turns a rejection into a problem.
pub(crate) async fn submit_action(
    state: &Arc<AuctionsState>,
    user: &User,
    auction: AuctionId,
    key: IdempotencyKey,
    action: Action,
) -> Result<Verdict, Problem> {
    state.limits.check_command(user)?;
    show_rules::check(&state.commerce, &auction, &action).await?;
    Box::pin(show_rules::claim_for_start(state, user, &auction, &action)).await?;
    // An edit can discard pre-bids, whose bidders must be notified.
    let show_to_review = match action {
        Action::Edit { .. } => pre_bids::before_change(&state.commerce, &auction).await?,
        _ => None,
    };
    // Generate a key if the client sent none, so that the edge's own retries are idempotent.
    let id = key
        .0
        .or_else(|| Id::parse(&format!("edge-{}", base32(rand::random(), 12))));
    let verdict = state
        .submitter
        .submit(Command {
            auction: auction.clone(),
            actor: user.actor(),
            id,
            first_sent: None,
            action,
        })
        .await?;
    if verdict.outcome.is_err() {
        return Err(Problem::from(&verdict));
    }
    if let Some(show) = show_to_review {
        pre_bids::after_change(&state.commerce, &show, &auction).await;
    }
    Ok(verdict)
}

/// Reads the auction after an accepted command. A failure is reported as a timeout and not as a rejection, so that the
/// client retries with the same key.
async fn read_after(
    state: &Arc<AuctionsState>,
    auction: &AuctionId,
    verdict: &Verdict,
) -> Result<AuctionBody, Problem> {
    // Before the auction is live it has no sequence number to wait for, so only the leader is known to be current.
    let fresh = if verdict.seq > 0 {
        Freshness::AtLeast(verdict.seq)
    } else {
        Freshness::Linearizable
    };
    let read = state.routes.read(auction, fresh).await;
    let view = read.map_err(|_| Problem::edge(EdgeCode::Timeout))?;
    let shard = state.routes.shard_of(auction);
    Ok(AuctionBody::of(
        &view,
        shard.0,
        state.routes.clocks.clock(shard).map(|c| c.now),
    ))
}

pub(crate) async fn submit_and_read(
    state: Arc<AuctionsState>,
    user: User,
    auction: AuctionId,
    key: IdempotencyKey,
    action: Action,
) -> Result<axum::Json<AuctionBody>, Problem> {
    let entry = audit::begin(&state, &user, &auction, &action).await?;
    let result = submit_action(&state, &user, auction.clone(), key, action).await;
    let verdict = entry.finish(result).await?;
    read_after(&state, &auction, &verdict).await.map(axum::Json)
}

/// A user who lost the seller role cannot start auctions, but can still pause and cancel running ones.
pub fn require_seller(user: &User) -> Result<(), Problem> {
    let allowed = user.rights.has(Rights::SELLER) || user.rights.has(Rights::OPERATOR);
    let refused = || Problem::reason(Reason::Auth).with_detail("only sellers start auctions");
    allowed.then_some(()).ok_or_else(refused)
}

/// Create a draft auction.
///
/// A new auction needs a current ISO 4217 code. A stored one keeps its code, also when it is edited.
///
/// `bidder_level` sets `guests`, so `"guests": true` with a level other than `anyone` fails with 422. So does a level
/// below `bidders.min_level`. If that minimum is above `anyone`, a lot without a level gets it, whatever its `guests`
/// says. The minimum and the limit for new bidders are applied when a lot is created, edited or relisted.
///
/// A user without a home shard gets an id on the shard of their account. A relisted lot does not inherit `shard`.
#[utoipa::path(post, path = "/api/v1/auctions", tag = "auctions", request_body = AuctionInput, params(ShardQuery),
    responses((status = 201, body = AuctionBody), Problems<400, 401, 403, 409, 422>))]
pub(crate) async fn create(
    State(state): State<Arc<AuctionsState>>,
    AuthUser(user): AuthUser,
    key: IdempotencyKey,
    params: Result<Query<ShardQuery>, QueryRejection>,
    RenamedJson(input): RenamedJson<AuctionInput>,
) -> Result<Response, Problem> {
    if !user.rights.has(Rights::SELLER) {
        return Err(Problem::reason(Reason::Auth).with_detail("only sellers create auctions"));
    }
    gate::require_may_list(&state.commerce, &user).await?;
    let invalid = |field: &str, why: &str| Problem::reason(Reason::Invalid).with_field(field, why);
    let auction = match (&input.id, query(params)?.shard, &input.rehearsal) {
        (None, None, Some(show)) => new_rehearsal_lot_id(&state.commerce, show, &user.id, key.0.as_ref()).await?,
        (_, _, Some(_)) => return Err(invalid("rehearsal", "not allowed with an id or a shard")),
        (Some(_), Some(_), None) => return Err(invalid("shard", "not allowed with an id, which determines the shard")),
        (Some(text), None, None) => Id::parse(text).ok_or_else(|| invalid("id", "1 to 64 of A-Z a-z 0-9 _ -"))?,
        (None, None, None) => {
            let map = state.routes.map();
            new_lot_id(&state.commerce, &map, IdKind::Auction, &user.id, key.0.as_ref()).await?
        }
        (None, shard, None) => new_id(&state.routes.map(), IdKind::Auction, &user.id, key.0.as_ref(), shard)?,
    };
    if input.id.is_some() && is_rehearsal(&auction) {
        return Err(Problem::reason(Reason::Taken).with_field("id", "this prefix is reserved for rehearsals"));
    }
    let definition = to_definition(&state, input, &user, None).await?;
    let verdict = submit_action(&state, &user, auction.clone(), key, Action::Create(definition)).await?;
    Box::pin(state.accounts.index_listing(&user.id, &auction)).await?;
    let body = read_after(&state, &auction, &verdict).await?;
    let location = format!("/api/v1/auctions/{auction}");
    Ok((StatusCode::CREATED, [(header::LOCATION, location)], axum::Json(body)).into_response())
}

/// Replace the definition of an auction that is not yet live.
///
/// Name the version to replace in `If-Match`, which also accepts a weak ETag, or in `version`. If the auction has
/// changed since, the response is `stale`, with 412 or 409 respectively. A request with neither fails with 428.
#[utoipa::path(put, path = "/api/v1/auctions/{id}", tag = "auctions", request_body = AuctionEdit,
    params(("id" = String, Path), ("If-Match" = Option<String>, Header)),
    responses((status = 200, body = AuctionBody), Problems<401, 409, 412, 428>))]
pub(crate) async fn edit(
    State(state): State<Arc<AuctionsState>>,
    AuctionPath(auction): AuctionPath,
    AuthUser(user): AuthUser,
    key: IdempotencyKey,
    headers: HeaderMap,
    RenamedJson(edit): RenamedJson<AuctionEdit>,
) -> Result<axum::Json<AuctionBody>, Problem> {
    let version_required = || Problem {
        status: StatusCode::PRECONDITION_REQUIRED.as_u16(),
        ..Problem::edge(EdgeCode::BadRequest).with_detail("If-Match or version is required")
    };
    let tag = if_match_version(&headers);
    let action = Action::Edit {
        version: tag.or(edit.version).ok_or_else(version_required)?,
        definition: to_definition(&state, edit.auction, &user, Some(&auction)).await?,
    };
    gate::require_identity_if_scheduled(&state.commerce, &state.routes, &user, &auction).await?;
    let edited = submit_and_read(state.clone(), user, auction.clone(), key, action).await;
    let edited = edited.map_err(|problem| as_precondition_failure(tag, problem))?;
    let refreshed = show_rules::refresh_lot(&state.commerce, &auction, &edited).await;
    refreshed.map_err(|_| Problem::edge(EdgeCode::Timeout))?;
    Ok(edited)
}

/// The definition version in `If-Match`. Versions only grow, so the newest in a list is the one that can be current.
fn if_match_version(headers: &HeaderMap) -> Option<u32> {
    let tags = header_tags(headers, header::IF_MATCH);
    tags.filter_map(|tag| tag.opaque.split('.').next()?.parse().ok()).max()
}

/// Reports a version conflict as 412 if the version came from `If-Match`.
fn as_precondition_failure(tag: Option<u32>, problem: Problem) -> Problem {
    if tag.is_none() || problem.code != Reason::Stale.code() {
        return problem;
    }
    let status = StatusCode::PRECONDITION_FAILED.as_u16();
    Problem { status, ..problem }
}

/// Delete a draft with its images and videos. Returns 404 if it does not exist or is already deleted.
///
/// Fails with `media_in_use` while a copy of the draft shows its media.
#[utoipa::path(delete, path = "/api/v1/auctions/{id}", tag = "auctions",
    params(("id" = String, Path), ("If-Match" = Option<String>, Header)),
    responses((status = 204), Problems<401, 403, 404, 409, 412>))]
pub(crate) async fn delete(
    State(state): State<Arc<AuctionsState>>,
    AuctionPath(auction): AuctionPath,
    AuthUser(user): AuthUser,
    key: IdempotencyKey,
    headers: HeaderMap,
) -> Result<StatusCode, Problem> {
    // A malformed ETag must match nothing, and version 0 never exists.
    let has_condition = headers.get(header::IF_MATCH).is_some_and(|tag| tag.as_bytes() != b"*");
    let version = if_match_version(&headers).or(has_condition.then_some(0));
    Box::pin(crate::shared_media::check_deletable(&state, &user, &auction)).await?;
    let action = Action::Delete { version };
    let entry = audit::begin(&state, &user, &auction, &action).await?;
    let result = submit_action(&state, &user, auction.clone(), key, action).await;
    let deleted = entry.finish(result).await;
    deleted.map_err(|problem| as_precondition_failure(version, problem))?;
    // The seller is likely to reload the list next.
    state.auction_lists.invalidate().await;
    // The tombstone keeps the seller's id, so this also works for a retry.
    let tombstone = state.routes.find(&auction, Freshness::AtLeast(0)).await;
    let seller = tombstone
        .map_err(|_| Problem::edge(EdgeCode::Timeout))?
        .definition
        .seller;
    state.accounts.unindex_auction(seller, auction);
    Ok(StatusCode::NO_CONTENT)
}

/// The end of the year 9999. Start times appear on the front page, and browsers throw on an out-of-range date.
pub const START_MAX_MS: u64 = 253_402_300_799_999;
/// Start times that are a date after 2001 in seconds, but before 1974 in milliseconds.
const START_IN_SECONDS: std::ops::Range<u64> = 1_000_000_000..100_000_000_000;

pub fn check_start_time(start_at_ms: u64) -> Result<(), Problem> {
    if start_at_ms > START_MAX_MS {
        return Err(Problem::reason(Reason::Invalid).with_field("start_at_ms", "unix ms, before the year 10000"));
    }
    if START_IN_SECONDS.contains(&start_at_ms) {
        let why = "must be Unix milliseconds, but this looks like seconds; multiply it by 1000";
        return Err(Problem::reason(Reason::Invalid).with_field("start_at_ms", why));
    }
    Ok(())
}

/// The time of an automatic start.
#[derive(Deserialize, ToSchema)]
pub(crate) struct ScheduleInput {
    /// Unix milliseconds.
    #[schema(maximum = 253402300799999_u64)]
    start_at_ms: u64,
}

/// Schedule an auction's start.
#[utoipa::path(post, path = "/api/v1/auctions/{id}/schedule", tag = "auctions",
    params(("id" = String, Path)), request_body = ScheduleInput,
    responses((status = 200, body = AuctionBody), Problems<401, 409, 422>))]
pub(crate) async fn schedule(
    State(state): State<Arc<AuctionsState>>,
    AuctionPath(auction): AuctionPath,
    AuthUser(user): AuthUser,
    key: IdempotencyKey,
    Json(input): Json<ScheduleInput>,
) -> Result<axum::Json<AuctionBody>, Problem> {
    require_seller(&user)?;
    gate::require_approval(&state.commerce, &user).await?;
    gate::require_identity_of_owner(&state.commerce, &state.routes, &user, &auction).await?;
    check_start_time(input.start_at_ms)?;
    submit_and_read(
        state,
        user,
        auction,
        key,
        Action::Schedule {
            start_wall_ms: input.start_at_ms,
        },
    )
    .await
}

/// Start an auction now.
#[utoipa::path(post, path = "/api/v1/auctions/{id}/start", tag = "auctions", params(("id" = String, Path)),
    responses((status = 200, body = AuctionBody), Problems<401, 409>))]
pub(crate) async fn start(
    State(state): State<Arc<AuctionsState>>,
    AuctionPath(auction): AuctionPath,
    AuthUser(user): AuthUser,
    key: IdempotencyKey,
) -> Result<axum::Json<AuctionBody>, Problem> {
    require_seller(&user)?;
    gate::require_approval(&state.commerce, &user).await?;
    gate::require_identity_of_owner(&state.commerce, &state.routes, &user, &auction).await?;
    submit_and_read(state, user, auction, key, Action::Start { schedule_version: None }).await
}

/// Resume a paused auction.
#[utoipa::path(post, path = "/api/v1/auctions/{id}/resume", tag = "auctions", params(("id" = String, Path)),
    responses((status = 200, body = AuctionBody), Problems<401, 409>))]
pub(crate) async fn resume(
    State(state): State<Arc<AuctionsState>>,
    AuctionPath(auction): AuctionPath,
    AuthUser(user): AuthUser,
    key: IdempotencyKey,
) -> Result<axum::Json<AuctionBody>, Problem> {
    submit_and_read(state, user, auction, key, Action::Resume).await
}

/// The length of a pause.
#[derive(Deserialize, ToSchema)]
pub(crate) struct PauseInput {
    /// If absent, the pause lasts until the auction is resumed.
    #[schema(minimum = 1_000, maximum = 86_400_000)]
    for_ms: Option<u64>,
}

/// Pause the countdown.
#[utoipa::path(post, path = "/api/v1/auctions/{id}/pause", tag = "auctions",
    params(("id" = String, Path)), request_body = PauseInput,
    responses((status = 200, body = AuctionBody), Problems<401, 409>))]
pub(crate) async fn pause(
    State(state): State<Arc<AuctionsState>>,
    AuctionPath(auction): AuctionPath,
    AuthUser(user): AuthUser,
    key: IdempotencyKey,
    Json(input): Json<PauseInput>,
) -> Result<axum::Json<AuctionBody>, Problem> {
    submit_and_read(state, user, auction, key, Action::Pause { for_ms: input.for_ms }).await
}

/// The length of an extension.
#[derive(Deserialize, ToSchema)]
pub(crate) struct ExtendInput {
    /// At most a day.
    #[schema(minimum = 1, maximum = 86_400_000)]
    ms: u64,
}

/// Extend the deadline.
///
/// One request adds at most a day.
#[utoipa::path(post, path = "/api/v1/auctions/{id}/extend", tag = "auctions",
    params(("id" = String, Path)), request_body = ExtendInput,
    responses((status = 200, body = AuctionBody), Problems<401, 409>))]
pub(crate) async fn extend(
    State(state): State<Arc<AuctionsState>>,
    AuctionPath(auction): AuctionPath,
    AuthUser(user): AuthUser,
    key: IdempotencyKey,
    Json(input): Json<ExtendInput>,
) -> Result<axum::Json<AuctionBody>, Problem> {
    submit_and_read(state, user, auction, key, Action::Extend { ms: input.ms }).await
}

/// The reason for a cancellation.
#[derive(Deserialize, ToSchema)]
pub(crate) struct CancelInput {
    /// Shown to bidders.
    #[schema(max_length = 300, pattern = r"^[^\x00-\x1f\x7f-\x9f]*$")]
    reason: String,
}

/// Cancel an auction.
#[utoipa::path(post, path = "/api/v1/auctions/{id}/cancel", tag = "auctions",
    params(("id" = String, Path)), request_body = CancelInput,
    responses((status = 200, body = AuctionBody), Problems<401, 409>))]
pub(crate) async fn cancel(
    State(state): State<Arc<AuctionsState>>,
    AuctionPath(auction): AuctionPath,
    AuthUser(user): AuthUser,
    key: IdempotencyKey,
    Json(input): Json<CancelInput>,
) -> Result<axum::Json<AuctionBody>, Problem> {
    submit_and_read(state, user, auction, key, Action::Cancel { reason: input.reason }).await
}
