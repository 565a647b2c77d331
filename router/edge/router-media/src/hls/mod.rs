//! Serves Low-Latency HLS (`docs/design/media.md`) from a stream's origin, to players or to a CDN.
//!
//! No request is authenticated, so every response may be shared, and only public streams are served. There is no rate
//! limit per address, because a CDN sends everything from a few. The `cache` bounds the work instead, and one
//! address may hold at most half of the requests that wait.

mod cache;
pub(crate) mod handlers;

use crate::video::whip_whep::authorize;
use admission::FairShare;
use auction::{
    AuctionId, AuctionView,
    rules::phase::{Access, Phase},
};
use cache::FileCache;
use commerce_types::ids::RoomId;
use placement::NodeId;
use router_auth::rate_limits::RateLimits;
use router_core::{http::problem::Problem, options::Options, ports::Streams, util::shared_cache::SharedCache};
use router_live::room::Rooms;
use std::{sync::Arc, time::Duration};

const CACHE_BYTES: usize = 64 << 20;
/// Streams whose origin an edge remembers.
const ORIGINS_CAPACITY: usize = 4_096;
/// The inverse of the share of `connections_max` that held requests may take. A player uses a second connection for
/// media, so a quarter leaves about half of the connections to bids and new WebSockets.
const CONNECTIONS_PER_HELD_REQUEST: usize = 4;

/// A show or an auction that the public may watch, or could until it closed.
#[derive(Clone, Copy)]
struct PublicStream {
    /// The node that ingests it, if anybody publishes.
    origin: Option<NodeId>,
    is_closed: bool,
}

/// The error is the reason why the public may not watch.
type StreamLookup = Result<PublicStream, Problem>;

/// State of the HLS endpoints.
pub struct HlsState {
    limits: Arc<RateLimits>,
    rooms: Arc<Rooms>,
    streams: Arc<dyn Streams>,
    origins: SharedCache<AuctionId, StreamLookup, Problem>,
    origin_ttl: Duration,
    /// One permit for each request that may wait for a shard's leader, or for its next attempt.
    lookups: FairShare,
    files: Arc<FileCache>,
}

impl HlsState {
    pub fn new(options: &Options, limits: Arc<RateLimits>, rooms: Arc<Rooms>, streams: Arc<dyn Streams>) -> HlsState {
        let held_max = options.connections_max.div_ceil(CONNECTIONS_PER_HELD_REQUEST);
        HlsState {
            limits,
            rooms,
            streams,
            origins: SharedCache::new(ORIGINS_CAPACITY),
            origin_ttl: Duration::from_millis(options.list_cache_ms),
            lookups: FairShare::new(held_max),
            files: Arc::new(FileCache::new(CACHE_BYTES, held_max)),
        }
    }

    /// Applies WHEP's rules for an anonymous viewer. A denial is cached too, because it costs a read at the leader.
    async fn public_origin(&self, id: &AuctionId) -> StreamLookup {
        let load = async {
            let is_closed = |view: &AuctionView| matches!(view.phase, Phase::Closed(_));
            let check = |view: &AuctionView| {
                let was_public = matches!(RoomId::of(&view.id), RoomId::Show(_)) || !view.is_private();
                if is_closed(view) && was_public {
                    return Ok(());
                }
                authorize(view, None, Access::Watch)
            };
            match self.rooms.authorize_shared(id, check).await {
                Ok(view) => Ok(Ok(PublicStream {
                    origin: view.stream.as_ref().map(|(node, _)| NodeId(*node)),
                    is_closed: is_closed(&view),
                })),
                Err(denial) if denial.status < 500 => Ok(Err(denial)),
                Err(failure) => Err(failure),
            }
        };
        self.origins.get(id, |_, age| age < self.origin_ttl, load).await?
    }
}
