//! What was recorded of an auction, read anew: its events and the recordings' manifests, shared by all who ask within a
//! moment. `crate::recordings` is the rule by which both become what is seen.

use super::{Clip, Piece, Recording, Show, Standing};
use crate::{
    auth::{User, wall_ms},
    edge::State,
    http::problem::{EdgeCode, Problem},
    ports::{Freshness, PortError},
};
use auction::{AuctionId, AuctionView, Event, Phase, Rights};
use parking_lot::Mutex;
use std::{
    collections::HashMap,
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::sync::Semaphore;

/// Auctions whose recordings are remembered.
const KEPT: usize = 64;
/// For how long, while something may still change; and after.
const FRESH: Duration = Duration::from_secs(1);
const FRESH_OVER: Duration = Duration::from_secs(30);
/// Readings of manifests and events that go on at once.
const READINGS: usize = 8;
/// Newest events that are looked at: the close, the bids before it, and the times at which the clock stood.
const TAIL: usize = 200;

/// An auction, what its history says of time, and its recordings.
pub(crate) struct Told {
    pub(crate) view: AuctionView,
    show: Show,
    /// Its newest events.
    pub(crate) tail: Vec<Arc<Event>>,
    pub(crate) recordings: Vec<Recording>,
}

/// What was read lately, by auction.
pub(crate) struct Recorded {
    told: Mutex<HashMap<AuctionId, (Instant, Arc<Told>)>>,
    readings: Semaphore,
}

impl Default for Recorded {
    fn default() -> Recorded {
        Recorded {
            told: Mutex::default(),
            readings: Semaphore::new(READINGS),
        }
    }
}

impl Recorded {
    fn get(&self, auction: &AuctionId, at_least: u64) -> Option<Arc<Told>> {
        let mut all = self.told.lock();
        let fresh = |(at, told): &(Instant, Arc<Told>)| {
            let over = matches!(told.view.phase, Phase::Closed(_))
                && told
                    .recordings
                    .iter()
                    .all(|one| one.standing(now_us()) != Standing::Live);
            at.elapsed() < if over { FRESH_OVER } else { FRESH }
        };
        all.retain(|_, kept| fresh(kept));
        let (_, told) = all.get(auction)?;
        (told.view.seq >= at_least).then(|| told.clone())
    }

    fn keep(&self, auction: &AuctionId, told: &Arc<Told>) {
        let mut all = self.told.lock();
        if all.len() >= KEPT {
            let oldest = all.iter().min_by_key(|(_, (at, _))| *at).map(|(id, _)| id.clone());
            oldest.and_then(|id| all.remove(&id));
        }
        all.insert(auction.clone(), (Instant::now(), told.clone()));
    }
}

pub(crate) fn now_us() -> u64 {
    wall_ms().saturating_mul(1_000)
}

/// The recordings of an auction whose version is `at_least` that.
pub(crate) async fn told(state: &State, auction: &AuctionId, at_least: u64) -> Result<Arc<Told>, Problem> {
    let recorded = &state.recorded;
    if let Some(told) = recorded.get(auction, at_least) {
        return Ok(told);
    }
    // Whoever names a version that there isn't waits for it alone, before its turn. (Players name none, and come in crowds.)
    let at_least = match at_least {
        0 => 0,
        named => state
            .routes
            .read(auction, Freshness::AtLeast(named))
            .await?
            .seq
            .min(named),
    };
    // Never closed; a permit that isn't given is nothing to fail for.
    let _turn = recorded.readings.acquire().await.ok();
    if let Some(told) = recorded.get(auction, at_least) {
        return Ok(told);
    }
    let view = state.routes.read(auction, Freshness::AtLeast(at_least)).await?;
    let first = state.routes.events(auction, 0, 1, view.seq.min(1)).await?;
    let before = view.seq.saturating_sub(TAIL as u64);
    let tail = state.routes.events(auction, before, TAIL, view.seq).await?;
    let recordings = state.ports.recordings.of(auction).await.map_err(unread)?;
    let all = first.iter().chain(&tail).map(|event| &**event);
    let told = Arc::new(Told {
        show: Show::of(all),
        view,
        tail,
        recordings,
    });
    recorded.keep(auction, &told);
    Ok(told)
}

pub(crate) fn unread(error: PortError) -> Problem {
    match error {
        PortError::NotFound => Problem::edge(EdgeCode::NoRecording),
        error => {
            tracing::warn!(%error, "recordings can't be read");
            Problem {
                retry_after_s: Some(5),
                ..Problem::edge(EdgeCode::Unavailable)
            }
        }
    }
}

impl Told {
    /// Whether this is its seller, or an operator: they see all that was recorded.
    pub(crate) fn is_own(&self, user: Option<&User>) -> bool {
        user.is_some_and(|user| {
            user.rights.has(Rights::OPERATOR)
                || user.id == self.view.definition.seller && user.rights.has(Rights::SELLER)
        })
    }

    pub(crate) fn seen<'a>(&self, recording: &'a Recording, own: bool) -> Vec<&'a Piece> {
        if own {
            recording.pieces.iter().collect()
        } else {
            recording.public(&self.show)
        }
    }

    /// The recording that a path names, and what the caller sees of it: something, or it isn't there.
    pub(crate) fn one(&self, stream: &str, own: bool) -> Result<(&Recording, Vec<&Piece>), Problem> {
        let one = self.recordings.iter().find(|one| one.stream == stream);
        let seen = one.map(|one| (one, self.seen(one, own)));
        seen.filter(|(_, pieces)| !pieces.is_empty())
            .ok_or_else(|| Problem::edge(EdgeCode::NoRecording))
    }

    /// The clip of the sale, if this node has the stream that was up then.
    pub(crate) fn clip(&self) -> Option<(&Recording, Clip<'_>)> {
        let mut newest_first = self.recordings.iter().rev();
        newest_first.find_map(|one| Some((one, one.clip(&self.show, now_us())?)))
    }
}
