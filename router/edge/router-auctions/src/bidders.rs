//! Bidder approval: bidders request it, and the seller, moderators and operators approve or ban them.

use crate::{
    AuctionsState,
    commands::{submit_action, submit_and_read},
    queries::auction_body,
};
use auction::{Action, ApprovalStatus, AuctionId, Id, Phase, Reason, Rights, money::MONEY_MAX};
use axum::extract::{Path, State};
use commerce_core::bidders::restored_leads::remove_leads_over_limit;
use commerce_types::ids::RoomId;
use futures_util::{StreamExt, stream};
use router_auth::{AuthUser, User};
use router_core::{
    dto::{Amount, AuctionBody, Bidder, BidderApproval, BidderBody},
    http::{
        AuctionPath, IdempotencyKey, RenamedJson,
        problem::{EdgeCode, Problem, Problems},
        text::money,
    },
    ports::Freshness,
    util::ids::base32,
};
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use utoipa::ToSchema;

/// Auctions updated concurrently when a user is banned site-wide.
const MAX_CONCURRENT_UPDATES: usize = 32;

/// The bidders visible to the caller.
#[derive(Serialize, ToSchema)]
#[schema(as = Bidders)]
pub struct BiddersBody {
    items: Vec<BidderBody>,
}

fn row(who: &Id, status: ApprovalStatus) -> BidderBody {
    let (status, up_to) = match status {
        ApprovalStatus::Requested => (BidderApproval::Asked, None),
        ApprovalStatus::Approved { up_to } => {
            (BidderApproval::Admitted, Some(up_to).filter(|up_to| *up_to < MONEY_MAX))
        }
        ApprovalStatus::Banned { .. } => (BidderApproval::Barred, None),
    };
    BidderBody(Bidder {
        who: who.into(),
        status,
        up_to,
    })
}

async fn visible_bidders(
    state: &Arc<AuctionsState>,
    auction: &AuctionId,
    user: &User,
) -> Result<axum::Json<BiddersBody>, Problem> {
    let view = state.routes.read(auction, Freshness::Linearizable).await?;
    let staff = user.rights.has(Rights::OPERATOR) || user.rights.has(Rights::MODERATOR);
    let all = staff || user.id == view.definition.seller;
    let visible = view.bidders.iter().filter(|(who, _)| all || *who == user.id);
    let items = visible.map(|(who, status)| row(who, *status)).collect();
    Ok(axum::Json(BiddersBody { items }))
}

/// List bidders with an approval status. The seller, moderators and operators see all of them, and others see only
/// themselves.
#[utoipa::path(get, path = "/api/v1/auctions/{id}/bidders", tag = "bidders", params(("id" = String, Path)),
    responses((status = 200, body = BiddersBody), Problems<401, 404>))]
pub(crate) async fn list(
    State(state): State<Arc<AuctionsState>>,
    AuctionPath(auction): AuctionPath,
    AuthUser(user): AuthUser,
) -> Result<axum::Json<BiddersBody>, Problem> {
    visible_bidders(&state, &auction, &user).await
}

/// Request approval to bid.
#[utoipa::path(post, path = "/api/v1/auctions/{id}/bidders", tag = "bidders", params(("id" = String, Path)),
    responses((status = 200, body = BiddersBody), Problems<401, 403, 404, 409, 429>))]
pub(crate) async fn request_approval(
    State(state): State<Arc<AuctionsState>>,
    AuctionPath(auction): AuctionPath,
    AuthUser(user): AuthUser,
    key: IdempotencyKey,
) -> Result<axum::Json<BiddersBody>, Problem> {
    // A redundant request would change nothing, but would be stored for the lifetime of the auction.
    let before = visible_bidders(&state, &auction, &user).await?;
    let own = before.items.iter().find(|row| row.who == user.id.as_str());
    if own.is_some_and(|row| !matches!(row.status, BidderApproval::Barred)) {
        return Ok(before);
    }
    submit_action(&state, &user, auction.clone(), key, Action::RequestApproval).await?;
    visible_bidders(&state, &auction, &user).await
}

/// A bidder's new status.
#[derive(Deserialize, ToSchema)]
#[serde(tag = "status", rename_all = "snake_case", deny_unknown_fields)]
#[schema(as = BidderStatusRequest)]
pub enum StatusRequest {
    /// The bidder may bid.
    Admitted {
        /// The bid limit. Absent if unlimited.
        #[schema(value_type = Option<u64>, maximum = 1_000_000_000_000_000_u64)]
        up_to: Option<Amount>,
    },
    /// The bidder may not bid, request approval or chat.
    Barred {},
    /// Clears the status.
    None {},
}

/// Approve or ban a bidder. Earlier bids stay valid.
///
/// Approving a bidder lifts their limit for new bidders on this lot. It also lets a user on the seller's `barred` list
/// bid in a running auction, though not chat. The seller cannot lift a ban that staff set, or one for a shared card.
#[utoipa::path(put, path = "/api/v1/auctions/{id}/bidders/{who}", tag = "bidders", request_body = StatusRequest,
    params(("id" = String, Path), ("who" = String, Path)),
    responses((status = 200, body = BiddersBody), Problems<401, 403, 404, 409, 422, 429>))]
pub async fn set_status(
    State(state): State<Arc<AuctionsState>>,
    Path((auction, who)): Path<(String, String)>,
    AuthUser(user): AuthUser,
    key: IdempotencyKey,
    RenamedJson(request): RenamedJson<StatusRequest>,
) -> Result<axum::Json<BiddersBody>, Problem> {
    let auction = Id::parse(&auction).ok_or_else(|| Problem::reason(Reason::NotFound))?;
    let who = Id::parse(&who).ok_or_else(|| Problem::reason(Reason::Invalid).with_field("who", "must be a user id"))?;
    let status = match request {
        StatusRequest::Admitted { up_to } => Some(ApprovalStatus::Approved {
            up_to: match up_to {
                None => MONEY_MAX,
                Some(up_to) => money("up_to", up_to)?,
            },
        }),
        StatusRequest::Barred {} => Some(ApprovalStatus::Banned { staff: false }),
        StatusRequest::None {} => None,
    };
    let bidder = who.clone();
    let action = Action::SetApproval { bidder, status };
    let verdict = submit_action(&state, &user, auction.clone(), key, action).await?;
    // Only an auction that has not opened drops pre-bids.
    if verdict.seq == 0 {
        commerce_shows::pre_bids::after_ban(&state.commerce, &who).await;
    }
    visible_bidders(&state, &auction, &user).await
}

/// Remove all bids of a barred user who leads. The highest remaining bid takes the lead, and the auction goes on.
///
/// If that would take a new bidder over their limit, their bids are removed too.
/// For the seller and operators. Rejected with `stale` if the user does not lead, and with `wrong_phase` if they are
/// not barred.
///
/// While an operator has paused the auction, the seller's request is rejected with `frozen`. A retry with the same
/// `Idempotency-Key` removes nothing more.
#[utoipa::path(delete, path = "/api/v1/auctions/{id}/bidders/{who}/bids", tag = "bidders",
    params(("id" = String, Path), ("who" = String, Path)),
    responses((status = 200, body = AuctionBody), Problems<401, 403, 404, 409, 422, 429>))]
pub(crate) async fn remove_bids(
    State(state): State<Arc<AuctionsState>>,
    Path((auction, who)): Path<(String, String)>,
    AuthUser(user): AuthUser,
    key: IdempotencyKey,
) -> Result<axum::Json<AuctionBody>, Problem> {
    let auction = Id::parse(&auction).ok_or_else(|| Problem::reason(Reason::NotFound))?;
    let bidder =
        Id::parse(&who).ok_or_else(|| Problem::reason(Reason::Invalid).with_field("who", "must be a user id"))?;
    let removal = submit_and_read(state.clone(), user, auction.clone(), key, Action::RemoveBids { bidder });
    if let Err(problem) = removal.await {
        let cause = "the auction must be running, and the bidder must be barred first";
        let is_wrong_phase = problem.code == Reason::WrongPhase.code();
        return Err(if is_wrong_phase {
            problem.with_detail(cause)
        } else {
            problem
        });
    }
    let view = remove_leads_over_limit(&state.commerce, &auction).await?;
    Ok(axum::Json(auction_body(&state.routes, &view)))
}

/// Bans or unbans a user in every active auction, because the user's tokens may stay valid for a while.
#[erased::boxed]
pub async fn set_banned_everywhere(
    state: &Arc<AuctionsState>,
    user: &User,
    who: &Id,
    barred: bool,
) -> Result<(), Problem> {
    // Bypass the cache, which may lack an auction that just started.
    state.auction_lists.invalidate().await;
    let active = state.auction_lists.active().await?;
    let mut updates = Vec::new();
    for view in active.views.iter().chain(active.rehearsals.iter()) {
        let is_draft = view.phase == Phase::Draft && RoomId::of(&view.id).auction().is_some();
        if is_draft || view.definition.seller == *who {
            continue;
        }
        let command = auction::Command {
            auction: view.id.clone(),
            actor: user.actor(),
            id: Id::parse(&format!("edge-{}", base32(rand::random(), 12))),
            first_sent: None,
            action: Action::SetApproval {
                bidder: who.clone(),
                status: barred.then_some(ApprovalStatus::Banned { staff: true }),
            },
        };
        let state = state.clone();
        updates.push(async move { state.submitter.submit(command).await });
    }
    let results: Vec<Result<auction::Verdict, Problem>> = stream::iter(updates)
        .buffer_unordered(MAX_CONCURRENT_UPDATES)
        .collect()
        .await;
    // A rejection is fine: the auction has closed, or runs under a rules version without bans.
    let failed = results.iter().filter(|verdict| verdict.is_err()).count() + active.missing.len();
    if failed == 0 {
        return Ok(());
    }
    tracing::warn!(%who, failed, "failed to apply a ban in some auctions");
    let problem =
        Problem::edge(EdgeCode::Unavailable).with_detail("some auctions could not be updated: retry the request");
    Err(Problem {
        retry_after_s: Some(1),
        ..problem
    })
}
