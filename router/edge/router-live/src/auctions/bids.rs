//! The endpoint of a bid over HTTP.

use super::{BidsState, submit::max_bid};
use auction::{Action, Command, ShardTime, money::MONEY_MAX};
use axum::{extract::State, http::HeaderMap};
use router_auth::Bidder;
use router_core::{
    dto::{Amount, VerdictBody, verdict_body},
    http::{
        AuctionPath, IdempotencyKey, Json,
        extract::trace_parent,
        problem::{EdgeCode, Problem, Problems},
        text::money,
    },
};
use serde::Deserialize;
use std::sync::Arc;
use utoipa::ToSchema;

/// A bid.
#[derive(Deserialize, ToSchema)]
pub(crate) struct BidInput {
    /// In minor units.
    #[schema(value_type = u64, maximum = 1_000_000_000_000_000_u64)]
    amount: Amount,
    /// A shard time (`now`) that the client received before it first sent this key. Must be the same in every retry. A
    /// key older than ten minutes is rejected as `expired` unless its verdict is still known.
    sent: Option<u64>,
    /// The amount is a hidden maximum. The server bids as much of it as needed to lead, now and after each competing
    /// bid.
    #[serde(default)]
    max: bool,
}

/// Place a bid. Repeating the idempotency key returns the same verdict.
///
/// A new bidder reaches their limit also with 200 unpaid wins, or with open bids on 100 lots, of any amount. A rejected
/// bid or a withdrawn pre-bid can count against the limit for 30 seconds. A payment that is only reported frees
/// nothing.
#[utoipa::path(post, path = "/api/v1/auctions/{id}/bids", tag = "auctions", request_body = BidInput,
    params(("id" = String, Path), ("Idempotency-Key" = String, Header)),
    responses((status = 200, body = VerdictBody), Problems<401, 403, 404, 409, 422, 429, 504>))]
pub(crate) async fn bid(
    State(state): State<Arc<BidsState>>,
    AuctionPath(auction): AuctionPath,
    Bidder(actor, destination): Bidder,
    IdempotencyKey(key): IdempotencyKey,
    headers: HeaderMap,
    Json(input): Json<BidInput>,
) -> Result<axum::Json<VerdictBody>, Problem> {
    let missing = || Problem::edge(EdgeCode::BadRequest).with_detail("Idempotency-Key is required");
    let id = Some(key.ok_or_else(missing)?);
    let amount = money("amount", input.amount)?;
    debug_assert!(amount <= MONEY_MAX);
    state.limits.check_bid(&actor.id)?;
    let command = Command {
        auction,
        actor,
        id,
        first_sent: input.sent.map(ShardTime),
        action: if input.max {
            max_bid(amount)
        } else {
            Action::Bid { amount }
        },
    };
    let verdict = match state.submitter.local_verdict(&command, destination.as_ref()) {
        Some(verdict) => verdict,
        None => {
            state
                .submitter
                .bid(command, destination, trace_parent(&headers))
                .await?
        }
    };
    match verdict.outcome {
        Ok(()) => Ok(axum::Json(verdict_body(&verdict))),
        Err(auction::Reason::Suspended) => Err(Problem::from(&verdict)
            .with_detail("GET /api/v1/me/bidding has the cause: an unpaid failed charge, strikes, or a shared card")),
        Err(_) => Err(Problem::from(&verdict)),
    }
}
