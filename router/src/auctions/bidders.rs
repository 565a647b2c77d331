//! Bidder approval: bidders request it, and the seller, moderators and operators approve or ban them.

use super::{commands::act, queries::listed};
use crate::{
    auth::User,
    dto::Amount,
    edge::State,
    http::{
        AuctionPath, Json, Key, Signed,
        problem::{EdgeCode, Problem},
    },
    ports::Freshness,
};
use auction::{Action, AuctionId, Id, Phase, Reason, Rights, Standing, money::MONEY_MAX};
use axum::extract::{Path, State as FromState};
use futures_util::{StreamExt, stream};
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use utoipa::ToSchema;

/// Auctions updated concurrently when a user is banned site-wide.
const TOLD: usize = 32;

/// A bidder's approval status.
#[derive(Serialize, ToSchema)]
#[schema(as = Bidder)]
pub(crate) struct BidderRow {
    /// The bidder's id.
    who: String,
    /// `asked`, `admitted` or `barred`.
    standing: &'static str,
    /// The bidder's bid limit. Absent if unlimited.
    #[serde(skip_serializing_if = "Option::is_none")]
    up_to: Option<u64>,
}

/// The bidders visible to the caller.
#[derive(Serialize, ToSchema)]
#[schema(as = Bidders)]
pub(crate) struct BiddersBody {
    items: Vec<BidderRow>,
}

fn row(who: &Id, standing: Standing) -> BidderRow {
    let (standing, up_to) = match standing {
        Standing::Asked => ("asked", None),
        Standing::Admitted { up_to } => ("admitted", Some(up_to).filter(|up_to| *up_to < MONEY_MAX)),
        Standing::Barred { .. } => ("barred", None),
    };
    BidderRow {
        who: who.into(),
        standing,
        up_to,
    }
}

async fn shown(state: &Arc<State>, auction: &AuctionId, user: &User) -> Result<axum::Json<BiddersBody>, Problem> {
    let view = state.routes.read(auction, Freshness::Linear).await?;
    let staff = user.rights.has(Rights::OPERATOR) || user.rights.has(Rights::MODERATOR);
    let all = staff || user.id == view.definition.seller;
    let seen = view.bidders.iter().filter(|(who, _)| all || *who == user.id);
    let items = seen.map(|(who, standing)| row(who, *standing)).collect();
    Ok(axum::Json(BiddersBody { items }))
}

/// List bidders with an approval status. The seller, moderators and operators see all of them, and others see only
/// themselves.
#[utoipa::path(get, path = "/api/v1/auctions/{id}/bidders", params(("id" = String, Path)),
    responses((status = 200, body = BiddersBody), (status = 401, body = Problem), (status = 404, body = Problem)))]
pub(crate) async fn list(
    FromState(state): FromState<Arc<State>>,
    AuctionPath(auction): AuctionPath,
    Signed(user): Signed,
) -> Result<axum::Json<BiddersBody>, Problem> {
    shown(&state, &auction, &user).await
}

/// Request approval to bid.
#[utoipa::path(post, path = "/api/v1/auctions/{id}/bidders", params(("id" = String, Path)),
    responses((status = 200, body = BiddersBody), (status = 401, body = Problem), (status = 403, body = Problem),
        (status = 404, body = Problem), (status = 409, body = Problem), (status = 429, body = Problem)))]
pub(crate) async fn ask(
    FromState(state): FromState<Arc<State>>,
    AuctionPath(auction): AuctionPath,
    Signed(user): Signed,
    key: Key,
) -> Result<axum::Json<BiddersBody>, Problem> {
    // A redundant request would change nothing, but would be stored for the lifetime of the auction.
    let before = shown(&state, &auction, &user).await?;
    let own = before.items.iter().find(|row| row.who == user.id.as_str());
    if own.is_some_and(|row| row.standing != "barred") {
        return Ok(before);
    }
    act(&state, &user, auction.clone(), key, Action::AskIn).await?;
    shown(&state, &auction, &user).await
}

/// A bidder's new status.
#[derive(Deserialize, ToSchema)]
#[serde(tag = "standing", rename_all = "snake_case", deny_unknown_fields)]
#[schema(as = BidderStanding)]
pub(crate) enum Said {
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
#[utoipa::path(put, path = "/api/v1/auctions/{id}/bidders/{who}", request_body = Said,
    params(("id" = String, Path), ("who" = String, Path)),
    responses((status = 200, body = BiddersBody), (status = 401, body = Problem), (status = 403, body = Problem),
        (status = 404, body = Problem), (status = 409, body = Problem), (status = 422, body = Problem), (status = 429, body = Problem)))]
pub(crate) async fn say(
    FromState(state): FromState<Arc<State>>,
    Path((auction, who)): Path<(String, String)>,
    Signed(user): Signed,
    key: Key,
    Json(said): Json<Said>,
) -> Result<axum::Json<BiddersBody>, Problem> {
    let auction = Id::parse(&auction).ok_or_else(|| Problem::reason(Reason::NotFound))?;
    let who = Id::parse(&who).ok_or_else(|| Problem::reason(Reason::Invalid).because("who: an id"))?;
    let standing = match said {
        Said::Admitted { up_to } => Some(Standing::Admitted {
            up_to: match up_to {
                None => MONEY_MAX,
                Some(Amount::Is(up_to)) => up_to,
                Some(Amount::TooBig) => return Err(Problem::reason(Reason::TooBig)),
            },
        }),
        Said::Barred {} => Some(Standing::Barred { staff: false }),
        Said::None {} => None,
    };
    act(&state, &user, auction.clone(), key, Action::Stand { who, standing }).await?;
    shown(&state, &auction, &user).await
}

/// Bans or unbans a user in every active auction, because the user's tokens may stay valid for a while.
pub(crate) async fn everywhere(state: &Arc<State>, user: &User, who: &Id, barred: bool) -> Result<(), Problem> {
    // Bypass the cache, which may lack an auction that just started.
    *state.listed.lock().await = None;
    let listed = listed(state).await?;
    let mut tellings = Vec::new();
    for view in listed.views.iter() {
        if view.phase == Phase::Draft || view.definition.seller == *who {
            continue;
        }
        let command = auction::Command {
            auction: view.id.clone(),
            actor: user.actor(),
            id: Id::parse(&format!("edge-{}", crate::accounts::guest::base32(rand::random(), 12))),
            first_sent: None,
            action: Action::Stand {
                who: who.clone(),
                standing: barred.then_some(Standing::Barred { staff: true }),
            },
        };
        let state = state.clone();
        tellings.push(async move { state.submit(command).await });
    }
    let told: Vec<Result<auction::Verdict, Problem>> = stream::iter(tellings).buffer_unordered(TOLD).collect().await;
    // A rejection is fine: the auction has closed, or runs under a rules version without bans.
    let untold = told.iter().filter(|verdict| verdict.is_err()).count() + listed.missing.len();
    if untold == 0 {
        return Ok(());
    }
    tracing::warn!(%who, untold, "auctions that were not told of somebody who is shut out");
    let again = Problem::edge(EdgeCode::Unavailable).because("not every auction could be told: ask again");
    Err(Problem {
        retry_after_s: Some(1),
        ..again
    })
}
