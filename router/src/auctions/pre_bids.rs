//! A bidder's pre-bid: a hidden maximum on a lot that has not opened. The auction's shard stores and applies it.

use super::AuctionsState;
use crate::{
    auth::{AuthUser, Bidder},
    dto::Amount,
    http::{
        AuctionPath, IdempotencyKey, Json,
        problem::{EdgeCode, Problem},
    },
    ports::Freshness,
    util::ids::base32,
};
use auction::{Action, Actor, AuctionId, Command, Id, Phase, Reason, Rights, Verdict, rules::pre_bid::PRE_BIDS_MAX};
use axum::{extract::State, http::StatusCode};
use marketplace::account::Relations;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use utoipa::ToSchema;

/// The caller's pre-bid.
#[derive(Serialize, ToSchema)]
#[schema(as = PreBid)]
pub(crate) struct PreBidBody {
    /// The hidden maximum, in minor units. `null` if there is none, or once the auction has opened.
    #[schema(required = true)]
    amount: Option<u64>,
}

/// A pre-bid to place.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct NewPreBid {
    /// The hidden maximum, in minor units: at least the start price, and below the buy-now price.
    #[schema(value_type = u64, maximum = 1_000_000_000_000_000_u64)]
    amount: Amount,
    /// The auction's `version` that the bidder saw. If the seller has edited it since, the pre-bid is `stale`.
    version: Option<u32>,
}

/// Get the caller's pre-bid.
#[utoipa::path(get, path = "/api/v1/auctions/{id}/pre-bid", operation_id = "get_pre_bid", params(("id" = String, Path)),
    responses((status = 200, body = PreBidBody), (status = 401, body = Problem), (status = 403, body = Problem),
        (status = 404, body = Problem), (status = 429, body = Problem)))]
pub(crate) async fn get(
    State(state): State<Arc<AuctionsState>>,
    AuctionPath(auction): AuctionPath,
    AuthUser(user): AuthUser,
) -> Result<axum::Json<PreBidBody>, Problem> {
    state.limits.check_command(&user)?;
    let amount = state.routes.standing(&auction, &user.id).await?.pre_bid;
    Ok(axum::Json(PreBidBody { amount }))
}

/// Place or replace a pre-bid on a show's waiting lot, or on a scheduled auction.
#[utoipa::path(put, path = "/api/v1/auctions/{id}/pre-bid", operation_id = "place_pre_bid", request_body = NewPreBid,
    params(("id" = String, Path), ("Idempotency-Key" = Option<String>, Header)),
    responses((status = 200, body = PreBidBody), (status = 401, body = Problem), (status = 403, body = Problem),
        (status = 404, body = Problem), (status = 409, body = Problem), (status = 422, body = Problem),
        (status = 429, body = Problem), (status = 504, body = Problem)))]
pub(crate) async fn place(
    State(state): State<Arc<AuctionsState>>,
    AuctionPath(auction): AuctionPath,
    AuthUser(user): AuthUser,
    Bidder(bidder): Bidder,
    key: IdempotencyKey,
    Json(input): Json<NewPreBid>,
) -> Result<axum::Json<PreBidBody>, Problem> {
    let Amount::Valid(maximum) = input.amount else {
        return Err(Problem::reason(Reason::TooBig));
    };
    state.limits.check_command(&user)?;
    require_support(&state)?;
    Box::pin(require_announced(&state, &auction)).await?;
    // The token has the bidder's standing, but only the account knows whether they may still bid.
    let actor = if user.rights.has(Rights::BIDDER) {
        bidder
    } else {
        user.actor()
    };
    let action = Action::PreBid {
        maximum,
        salt: rand::random(),
        version: input.version,
    };
    let verdict = submit(&state, &auction, actor, key, action).await?;
    if verdict.outcome.is_err() {
        return Err(rejection(&verdict));
    }
    state.accounts.index_auction(&user.id, &auction, Relations::BIDS);
    Ok(axum::Json(PreBidBody { amount: Some(maximum) }))
}

/// Withdraw the caller's pre-bid, if there is one. That is possible until the auction opens.
#[utoipa::path(delete, path = "/api/v1/auctions/{id}/pre-bid", operation_id = "withdraw_pre_bid",
    params(("id" = String, Path), ("Idempotency-Key" = Option<String>, Header)),
    responses((status = 204), (status = 401, body = Problem), (status = 403, body = Problem),
        (status = 404, body = Problem), (status = 409, body = Problem), (status = 429, body = Problem),
        (status = 504, body = Problem)))]
pub(crate) async fn withdraw(
    State(state): State<Arc<AuctionsState>>,
    AuctionPath(auction): AuctionPath,
    AuthUser(user): AuthUser,
    key: IdempotencyKey,
) -> Result<StatusCode, Problem> {
    state.limits.check_command(&user)?;
    require_support(&state)?;
    let verdict = submit(&state, &auction, user.actor(), key, Action::WithdrawPreBid).await?;
    match verdict.outcome {
        Ok(()) | Err(Reason::Stale) => Ok(StatusCode::NO_CONTENT),
        Err(reason) => Err(Problem::reason(reason)),
    }
}

/// A replica of an earlier release would stop at the command.
fn require_support(state: &AuctionsState) -> Result<(), Problem> {
    let unsupported = || Problem::edge(EdgeCode::Unavailable).with_detail("pre-bids need cluster version 6");
    state.commerce.has_outbox().then_some(()).ok_or_else(unsupported)
}

/// Refuses a draft that is in no show. Any other phase is left to the shard, so that a retry gets its first verdict.
async fn require_announced(state: &AuctionsState, auction: &AuctionId) -> Result<(), Problem> {
    let view = state.routes.read(auction, Freshness::Linearizable).await?;
    if view.phase == Phase::Draft && commerce::shows::show_of(&state.commerce, auction).await?.is_none() {
        return Err(Problem::reason(Reason::NotOpen).with_detail("the auction is neither scheduled nor in a show"));
    }
    Ok(())
}

async fn submit(
    state: &AuctionsState,
    auction: &AuctionId,
    actor: Actor,
    IdempotencyKey(key): IdempotencyKey,
    action: Action,
) -> Result<Verdict, Problem> {
    let command = Command {
        auction: auction.clone(),
        actor,
        // Generate a key if the client sent none, so that the edge's own retries are idempotent.
        id: key.or_else(|| Id::parse(&format!("edge-{}", base32(rand::random(), 12)))),
        first_sent: None,
        action,
    };
    Box::pin(state.submitter.submit(command)).await
}

/// Adds the cause to the rejections that have another meaning for a pre-bid than for a bid.
fn rejection(verdict: &Verdict) -> Problem {
    let detail = match verdict.outcome {
        Err(Reason::Low) => format!("amount: must be at least {}", verdict.min_next_bid),
        Err(Reason::TooBig) => "amount: must be below the buy-now price".into(),
        Err(Reason::Stale) => "version: the seller has edited the auction; read it again".into(),
        Err(Reason::WrongPhase) => "the auction has opened; place a bid instead".into(),
        Err(Reason::Rate) => format!("the auction has {PRE_BIDS_MAX} pre-bids, or has rejected too many of yours"),
        _ => return Problem::from(verdict),
    };
    Problem::from(verdict).with_detail(detail)
}
