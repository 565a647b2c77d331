//! A bidder's pre-bid: a hidden maximum on a lot that has not opened. The auction's shard stores and applies it.
//!
//! An account also answers for the pre-bids of the guests that it has claimed. A shopper who signs in after placing one
//! could otherwise not withdraw it, and would bid against it.

use crate::AuctionsState;
use auction::{
    Action, Actor, ApprovalStatus, AuctionId, AuctionView, Command, Id, Money, Phase, Reason, Rights, Verdict,
    rules::pre_bid::PRE_BIDS_MAX, standing::SUSPENDED,
};
use axum::{extract::State, http::StatusCode};
use commerce_core::{guest_owner::party_ids, site, wallet::Wallet};
use commerce_shows::pre_bids;
use commerce_types::ids::ShowId;
use router_auth::{AuthUser, Bidder};
use router_core::{
    dto::Amount,
    http::{
        AuctionPath, IdempotencyKey, Json,
        problem::{EdgeCode, Problem, Problems},
        text::money,
    },
    ports::Freshness,
    util::ids::base32,
};
use router_live::auctions::submit::Screening;
use router_users::vetting::{gate, standing};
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
#[utoipa::path(get, path = "/api/v1/auctions/{id}/pre-bid", tag = "auctions", params(("id" = String, Path)),
    responses((status = 200, body = PreBidBody), Problems<401, 403, 404, 429>))]
pub(crate) async fn get(
    State(state): State<Arc<AuctionsState>>,
    AuctionPath(auction): AuctionPath,
    AuthUser(user): AuthUser,
) -> Result<axum::Json<PreBidBody>, Problem> {
    state.limits.check_command(&user)?;
    let own = state.routes.standing(&auction, &user.id).await?.pre_bid;
    let as_guest = Box::pin(placed_as_guest(&state, &auction, &user.id)).await?;
    let amount = as_guest.into_iter().map(|(_, maximum)| maximum).chain(own).max();
    Ok(axum::Json(PreBidBody { amount }))
}

/// Place or replace a pre-bid on a show's waiting lot, or on a scheduled auction.
#[utoipa::path(put, path = "/api/v1/auctions/{id}/pre-bid", tag = "auctions", request_body = NewPreBid,
    params(("id" = String, Path), ("Idempotency-Key" = Option<String>, Header)),
    responses((status = 200, body = PreBidBody), Problems<401, 403, 404, 409, 422, 429, 504>))]
pub(crate) async fn place(
    State(state): State<Arc<AuctionsState>>,
    AuctionPath(auction): AuctionPath,
    AuthUser(user): AuthUser,
    Bidder(bidder, _): Bidder,
    IdempotencyKey(key): IdempotencyKey,
    Json(input): Json<NewPreBid>,
) -> Result<axum::Json<PreBidBody>, Problem> {
    let maximum = money("amount", input.amount)?;
    state.limits.check_command(&user)?;
    let view = state.routes.read(&auction, Freshness::Linearizable).await?;
    let show = Box::pin(check_show(&state, &view, &user.id)).await?;
    Box::pin(check_card(&state, &view, &user.id)).await?;
    // The token has the bidder's standing, but only the account knows whether they may still bid.
    let mut actor = if user.rights.has(Rights::BIDDER) {
        bidder
    } else {
        user.actor()
    };
    if view.definition.terms.vetting.is_some() {
        // A token from before a suspension must not bring back the pre-bids that the suspension has dropped.
        actor.rights.0 |= standing::for_token(&state.options, &state.commerce, &user.id)
            .await
            .bits
            & SUSPENDED;
    }
    // A pre-bid can afford a read, so it does not rely on the token's destination.
    let destination = if site::ships_by_destination(&state.commerce) {
        Wallet::of(&state.commerce, &user.id).await?.destination()
    } else {
        None
    };
    let gate = &state.destinations;
    let screening = Screening::apply(gate.allows_pre_bid(&view, destination.as_ref()).await?, &mut actor);
    let earlier = state.routes.standing(&auction, &user.id).await?.pre_bid;
    let action = Action::PreBid {
        maximum,
        salt: rand::random(),
        version: input.version,
    };
    let verdict = screening.explain(submit(&state, &auction, actor, key, action).await)?;
    if verdict.outcome.is_err() {
        return Err(rejection(&verdict));
    }
    state.accounts.index_bid(&user.id, &auction);
    // The pre-bid stands, so a failure from here on must make the client retry, and not read as a rejection.
    let lowered = match earlier {
        Some(earlier) if earlier > maximum => pre_bids::record_withdrawal(&state.commerce, &user.id, &auction).await,
        _ => Ok(()),
    };
    let capped = state.shipping_fees.cap(&view).await;
    let replaced = Box::pin(withdraw_as_guest(&state, &auction, &user.id)).await;
    let indexed = match show {
        Some(show) => pre_bids::after_placing(&state.commerce, &user.id, &show, &auction, &view.definition.title).await,
        None => pre_bids::index_scheduled(&state.commerce, &user.id, &auction).await,
    };
    if lowered.is_err() || capped.is_err() || replaced.is_err() || indexed.is_err() {
        return Err(Problem::edge(EdgeCode::Timeout));
    }
    Ok(axum::Json(PreBidBody { amount: Some(maximum) }))
}

/// Withdraw the caller's pre-bid, if there is one. That is possible until the auction opens.
#[utoipa::path(delete, path = "/api/v1/auctions/{id}/pre-bid", tag = "auctions",
    params(("id" = String, Path), ("Idempotency-Key" = Option<String>, Header)),
    responses((status = 204), Problems<401, 403, 404, 409, 429, 504>))]
pub(crate) async fn withdraw(
    State(state): State<Arc<AuctionsState>>,
    AuctionPath(auction): AuctionPath,
    AuthUser(user): AuthUser,
    IdempotencyKey(key): IdempotencyKey,
) -> Result<StatusCode, Problem> {
    state.limits.check_command(&user)?;
    Box::pin(withdraw_as_guest(&state, &auction, &user.id)).await?;
    Box::pin(withdraw_as(&state, &auction, user.actor(), key)).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Refuses a draft that is in no show, whose seller may not go public, or whose show has banned the bidder. Any other
/// phase is left to the shard, so that a retry gets its first verdict. Returns a draft's show.
async fn check_show(state: &AuctionsState, view: &AuctionView, bidder: &Id) -> Result<Option<ShowId>, Problem> {
    if view.phase != Phase::Draft {
        return Ok(None);
    }
    let Some(show) = commerce_shows::show_of(&state.commerce, &view.id).await? else {
        return Err(Problem::reason(Reason::NotOpen).with_detail("the auction is neither scheduled nor in a show"));
    };
    if !show.id.is_rehearsal() && gate::awaits_identity(&state.commerce, &state.options, &show.seller).await? {
        return Err(Problem::reason(Reason::NotOpen).with_detail("the show takes no pre-bids yet"));
    }
    // This read may be stale or fail, because the show copies its bans to the lot before it starts it.
    let stage = state.routes.read(show.id.as_id(), Freshness::AtLeast(0)).await;
    let mut statuses = stage.iter().flat_map(|stage| &stage.bidders);
    if statuses.any(|(user, status)| user == bidder && matches!(status, ApprovalStatus::Banned { .. })) {
        return Err(Problem::reason(Reason::Barred));
    }
    Ok(Some(show.id))
}

/// Refuses an account that shares a card with the seller. The lot bans it only when it opens, which keeps its pre-bid.
async fn check_card(state: &AuctionsState, view: &AuctionView, bidder: &Id) -> Result<(), Problem> {
    let seller = &view.definition.seller;
    let linked = commerce_core::bidders::card_links::linked_accounts(&state.commerce, seller).await?;
    if bidder != seller && linked.contains(bidder) {
        return Err(Problem::reason(Reason::Barred));
    }
    Ok(())
}

/// The pre-bids of the guests that `user` has claimed, as (guest, maximum).
async fn placed_as_guest(state: &AuctionsState, auction: &AuctionId, user: &Id) -> Result<Vec<(Id, Money)>, Problem> {
    let mut placed = Vec::new();
    for guest in party_ids(&state.commerce, user).await? {
        if guest != *user {
            let maximum = state.routes.standing(auction, &guest).await?.pre_bid;
            placed.extend(maximum.map(|maximum| (guest, maximum)));
        }
    }
    Ok(placed)
}

async fn withdraw_as_guest(state: &AuctionsState, auction: &AuctionId, user: &Id) -> Result<(), Problem> {
    for (id, _) in placed_as_guest(state, auction, user).await? {
        let rights = Rights::default();
        withdraw_as(state, auction, Actor { id, rights }, None).await?;
    }
    Ok(())
}

async fn withdraw_as(state: &AuctionsState, auction: &AuctionId, actor: Actor, key: Option<Id>) -> Result<(), Problem> {
    let show = pre_bids::before_withdrawal(&state.commerce, &actor.id, auction).await?;
    let verdict = submit(state, auction, actor.clone(), key, Action::WithdrawPreBid).await?;
    if let Some(show) = show {
        pre_bids::after_change(&state.commerce, &show, auction).await;
    }
    match verdict.outcome {
        // `stale` means that there was nothing to withdraw, as in a retry.
        Ok(()) | Err(Reason::Stale) => {
            let recorded = pre_bids::record_withdrawal(&state.commerce, &actor.id, auction).await;
            recorded.map_err(|_| Problem::edge(EdgeCode::Timeout))
        }
        Err(reason) => Err(Problem::reason(reason)),
    }
}

async fn submit(
    state: &AuctionsState,
    auction: &AuctionId,
    actor: Actor,
    key: Option<Id>,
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
    let plain = Problem::from(verdict);
    let mut problem = match verdict.outcome {
        Err(Reason::Low) => Problem {
            minimum: Some(Box::new(verdict.min_next_bid)),
            ..plain.with_field("amount", format!("must be at least {}", verdict.min_next_bid))
        },
        Err(Reason::TooBig) => plain.with_field("amount", "must be below the buy-now price"),
        Err(Reason::Stale) => plain.with_field("version", "the seller has edited the auction; read it again"),
        Err(Reason::WrongPhase) => plain.with_detail("the auction has opened; place a bid instead"),
        Err(Reason::Rate) => plain.with_detail(format!(
            "the auction has {PRE_BIDS_MAX} pre-bids, or has rejected too many of yours"
        )),
        _ => plain,
    };
    if verdict.outcome == Err(Reason::Low) {
        problem.title = "A pre-bid must be at least the start price.";
        problem.ko = "사전 입찰 금액은 시작가 이상이어야 합니다.";
    }
    problem
}
