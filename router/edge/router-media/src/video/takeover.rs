//! Applies [`Broadcasts`] to WHIP offers, and lets the seller stop the stream from any device.
//!
//! The edges share that state as an ingest report, so video never waits for consensus. Its updates are not atomic. If one
//! is lost, a replaced source can return once, and the state that it then writes stops one of the two.

use super::{
    VideoState,
    broadcasts::{Broadcasts, Claim, Denial, Source},
    ingest_report::{is_session_open, is_video_stalled, latest_report, report_id, store_report},
    whip_whep::authorize_seller,
};
use auction::{Action, AuctionId, AuctionView, Command, Id};
use axum::{extract::State, http::StatusCode};
use commerce_types::ids::system_actor;
use futures_util::future::{join, join_all};
use router_auth::{AuthUser, User, visibility::authorize_read};
use router_core::{
    http::{
        AuctionPath,
        problem::{EdgeCode, Problem, Problems},
    },
    ports::Freshness,
    util::time::wall_ms,
};
use std::sync::Arc;

const REPORT_PURPOSE: &str = "broadcasts";

pub(super) async fn load_broadcasts(state: &VideoState, auction: &AuctionId) -> Option<Broadcasts> {
    let id = report_id(state, REPORT_PURPOSE, auction)?;
    Some(latest_report(&*state.streams, &id).await?.0)
}

async fn store_broadcasts(state: &VideoState, auction: &AuctionId, broadcasts: &Broadcasts) {
    if let Some(id) = report_id(state, REPORT_PURPOSE, auction) {
        store_report(&*state.streams, &id, broadcasts).await;
    }
}

fn refusal(denial: Denial) -> Problem {
    Problem::edge(EdgeCode::Replaced).with_detail(match denial {
        Denial::Replaced => "a newer broadcast replaced this one, or the seller stopped it",
        Denial::KeyStopped => "this key's stream was replaced or stopped; allow it in the studio, or use a new key",
        Denial::KeyInUse => "another encoder is streaming with this key; stop that one first",
    })
}

/// An offer that may be passed to an SFU.
pub(super) struct Admission {
    claim: Claim,
    checked: Broadcasts,
}

impl Admission {
    /// `age_ms` is the age of the broadcast, unless this is its first offer.
    pub(super) async fn check(
        state: &VideoState,
        view: &AuctionView,
        source: Source,
        age_ms: Option<u64>,
    ) -> Result<Admission, Problem> {
        let started_at_ms = age_ms.map(|age_ms| wall_ms().saturating_sub(age_ms));
        let checked = load_broadcasts(state, &view.id).await.unwrap_or_default();
        let has_rival = match checked.session_with_key(source) {
            Some(session) => view.stream.is_some() && is_sending(state, &view.id, session).await,
            None => false,
        };
        let claim = Claim {
            source,
            started_at_ms,
            has_rival,
        };
        checked.check(claim).map_err(refusal)?;
        Ok(Admission { claim, checked })
    }

    /// Records the offer's session, or ends it if its source was stopped while the SFU answered.
    pub(super) async fn commit(self, state: &VideoState, auction: &AuctionId, session: &str) -> Result<(), Problem> {
        let mut broadcasts = load_broadcasts(state, auction).await.unwrap_or(self.checked);
        if let Err(denial) = broadcasts.admit(self.claim, session.to_owned(), wall_ms()) {
            // Without an answer, the session would time out anyway.
            let _ = state.streams.end(session).await;
            return Err(refusal(denial));
        }
        store_broadcasts(state, auction, &broadcasts).await;
        Ok(())
    }
}

async fn is_sending(state: &VideoState, auction: &AuctionId, session: &str) -> bool {
    let streams = &*state.streams;
    let (is_open, is_stalled) = join(
        is_session_open(streams, session),
        is_video_stalled(streams, auction, session),
    )
    .await;
    is_open && !is_stalled
}

/// Accepts a closed auction too, because its stream can outlast it.
async fn read_as_seller(state: &VideoState, auction: &AuctionId, user: &User) -> Result<AuctionView, Problem> {
    state.limits.check_command(user)?;
    let check = |view: &AuctionView| authorize_seller(view, Some(user));
    authorize_read(&state.routes, auction, Freshness::AtLeast(0), check).await
}

/// Stop the video of an auction or show, whichever studio or encoder sends it. For the seller.
///
/// That broadcast cannot reconnect, and an encoder's key gets `replaced` until it is allowed again.
#[utoipa::path(post, path = "/api/v1/auctions/{id}/stream/stop", tag = "encoder", params(("id" = String, Path)),
    responses((status = 204), Problems<401, 403, 404, 429, 503>))]
pub(crate) async fn stop_stream(
    State(state): State<Arc<VideoState>>,
    AuctionPath(auction): AuctionPath,
    AuthUser(user): AuthUser,
) -> Result<StatusCode, Problem> {
    let view = read_as_seller(&state, &auction, &user).await?;
    let mut broadcasts = load_broadcasts(&state, &auction).await.unwrap_or_default();
    let sessions = broadcasts.stop(wall_ms()).to_vec();
    store_broadcasts(&state, &auction, &broadcasts).await;
    // A session without video frames is not the auction's stream, but viewers still hear it.
    join_all(sessions.iter().map(|session| state.streams.end(session))).await;
    // The origin then disconnects the publisher, even one that this edge knows nothing of.
    if let Some((_, stream)) = view.stream {
        let command = Command {
            auction,
            actor: system_actor(),
            id: Id::parse(&format!("down-{stream}")),
            first_sent: None,
            action: Action::StreamDown { stream },
        };
        state.commerce.ports.cluster.submit(command).await?;
    }
    Ok(StatusCode::NO_CONTENT)
}

/// Let the encoders that were replaced or stopped publish again. For the seller.
#[utoipa::path(post, path = "/api/v1/auctions/{id}/stream/allow-keys", tag = "encoder", params(("id" = String, Path)),
    responses((status = 204), Problems<401, 403, 404, 429, 503>))]
pub(crate) async fn allow_keys(
    State(state): State<Arc<VideoState>>,
    AuctionPath(auction): AuctionPath,
    AuthUser(user): AuthUser,
) -> Result<StatusCode, Problem> {
    read_as_seller(&state, &auction, &user).await?;
    if let Some(mut broadcasts) = load_broadcasts(&state, &auction).await {
        broadcasts.allow_keys();
        store_broadcasts(&state, &auction, &broadcasts).await;
    }
    Ok(StatusCode::NO_CONTENT)
}
