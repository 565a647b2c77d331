//! Loads an auction's events and recording manifests, and caches them briefly for concurrent viewers.

use auction::{AuctionId, AuctionView, Event, Phase, Rights};
use commerce_core::context::Context;
use commerce_shows as shows;
use commerce_types::ids::RoomId;
use router_auth::User;
use router_core::{
    http::{
        problem::{EdgeCode, Problem},
        public_json::PublicJson,
    },
    playback::{Clip, RecordingStatus, Timeline},
    ports::{Freshness, PortError, Recording, Recordings, Segment},
    routing::ShardRouter,
    util::{shared_cache::SharedCache, time::wall_ms},
};
use router_live::room::Rooms;
use std::{
    sync::{Arc, OnceLock},
    time::Duration,
};
use tokio::sync::Semaphore;

const CAPACITY: usize = 64;
/// TTL while the auction or a recording is live, and afterwards.
const LIVE_TTL: Duration = Duration::from_secs(1);
const FINAL_TTL: Duration = Duration::from_secs(30);
const MAX_CONCURRENT_LOADS: usize = 8;
/// Latest events loaded. They include the close, the final bids and recent clock stalls.
const TAIL: usize = 200;

/// An auction with its timeline and recordings.
pub(crate) struct AuctionRecordings {
    pub(crate) view: AuctionView,
    timeline: Timeline,
    /// The latest events.
    pub(crate) tail: Vec<Arc<Event>>,
    pub(crate) recordings: Vec<Recording>,
    /// The id under which the recordings are stored: the auction's own, or its show's.
    pub(crate) source: AuctionId,
    /// The responses that all viewers share, encoded on first use.
    pub(crate) receipt: OnceLock<Result<PublicJson, Problem>>,
    pub(crate) public_list: OnceLock<Result<PublicJson, Problem>>,
}

/// State of the recording and receipt endpoints.
pub struct RecordingsState {
    pub routes: Arc<ShardRouter>,
    pub rooms: Arc<Rooms>,
    pub recordings: Arc<dyn Recordings>,
    pub commerce: Arc<Context>,
    pub cache: RecordingCache,
}

pub struct RecordingCache {
    loaded: SharedCache<AuctionId, Arc<AuctionRecordings>, Problem>,
    permits: Semaphore,
}

impl Default for RecordingCache {
    fn default() -> RecordingCache {
        RecordingCache {
            loaded: SharedCache::new(CAPACITY),
            permits: Semaphore::new(MAX_CONCURRENT_LOADS),
        }
    }
}

pub(crate) fn now_us() -> u64 {
    wall_ms().saturating_mul(1_000)
}

/// Loads an auction's recordings, at auction version `at_least` or later.
pub(crate) async fn load(
    state: &RecordingsState,
    auction: &AuctionId,
    at_least: u64,
) -> Result<Arc<AuctionRecordings>, Problem> {
    // Wait for a version that this edge has not seen before joining the shared load, so that a bogus version blocks only
    // its own request.
    let at_least = if at_least <= state.rooms.latest_seq(auction).unwrap_or(0) {
        at_least
    } else {
        let view = state.routes.read(auction, Freshness::AtLeast(at_least)).await?;
        view.seq.min(at_least)
    };
    let is_fresh = |loaded: &Arc<AuctionRecordings>, age: Duration| loaded.view.seq >= at_least && age < loaded.ttl();
    let read = Box::pin(read(state, auction, at_least));
    state.cache.loaded.get(auction, is_fresh, read).await
}

async fn read(state: &RecordingsState, auction: &AuctionId, at_least: u64) -> Result<Arc<AuctionRecordings>, Problem> {
    // The semaphore is never closed.
    let _permit = state.cache.permits.acquire().await.ok();
    let view = state.routes.read(auction, Freshness::AtLeast(at_least)).await?;
    let first = state.routes.events(auction, 0, 1, view.seq.min(1)).await?;
    let before = view.seq.saturating_sub(TAIL as u64);
    let tail = state.routes.events(auction, before, TAIL, view.seq).await?;
    let mut source = auction.clone();
    let mut recordings = state.recordings.list(auction).await.map_err(store_error)?;
    if let Some(open) = first.first().filter(|_| recordings.is_empty())
        && let Some(show) = shows::show_of(&state.commerce, auction).await?
    {
        let of_show = state.recordings.list(show.id.as_id()).await.map_err(store_error)?;
        recordings = of_show.into_iter().map(|recording| recording.for_lot(open)).collect();
        source = show.id.as_id().clone();
    }
    let all = first.iter().chain(&tail).map(|event| &**event);
    Ok(Arc::new(AuctionRecordings {
        timeline: Timeline::of(all),
        view,
        tail,
        recordings,
        source,
        receipt: OnceLock::new(),
        public_list: OnceLock::new(),
    }))
}

pub(crate) fn store_error(error: PortError) -> Problem {
    match error {
        PortError::NotFound => Problem::edge(EdgeCode::NoRecording),
        error => {
            tracing::warn!(%error, "failed to read recordings");
            Problem {
                retry_after_s: Some(5),
                ..Problem::edge(EdgeCode::Unavailable)
            }
        }
    }
}

impl AuctionRecordings {
    fn ttl(&self) -> Duration {
        let has_ended = |recording: &Recording| recording.status(now_us()) != RecordingStatus::Live;
        let is_final = matches!(self.view.phase, Phase::Closed(_)) && self.recordings.iter().all(has_ended);
        if is_final { FINAL_TTL } else { LIVE_TTL }
    }

    /// Whether the user is the seller or an operator, who see the whole recording.
    pub(crate) fn is_own(&self, user: Option<&User>) -> bool {
        user.is_some_and(|user| {
            user.rights.has(Rights::OPERATOR)
                || user.id == self.view.definition.seller && user.rights.has(Rights::SELLER)
        })
    }

    pub(crate) fn visible_segments<'a>(&self, recording: &'a Recording, own: bool) -> Vec<&'a Segment> {
        // All of a show was public. A lot is only its part of the show, for the seller too.
        if matches!(RoomId::of(&self.view.id), RoomId::Show(_)) || (own && self.source == self.view.id) {
            recording.segments.iter().collect()
        } else {
            recording.public(&self.timeline)
        }
    }

    /// A stream's recording and the segments that the caller may see. `no_recording` if there are none.
    pub(crate) fn find(&self, stream: &str, own: bool) -> Result<(&Recording, Vec<&Segment>), Problem> {
        let recording = self.recordings.iter().find(|recording| recording.stream == stream);
        let visible = recording.map(|recording| (recording, self.visible_segments(recording, own)));
        visible
            .filter(|(_, segments)| !segments.is_empty())
            .ok_or_else(|| Problem::edge(EdgeCode::NoRecording))
    }

    /// The clip of the close, if this node has the stream that was live then.
    pub(crate) fn clip(&self) -> Option<(&Recording, Clip<'_>)> {
        let mut newest_first = self.recordings.iter().rev();
        newest_first.find_map(|recording| Some((recording, recording.clip(&self.timeline, now_us())?)))
    }
}
