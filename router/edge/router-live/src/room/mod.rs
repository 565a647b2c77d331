//! Per-auction fan-out: one upstream feed serves any number of viewers on this edge.
//!
//! A [`Room`] follows an auction's events, clock and chat (`feed`), buffers the encoded frames (`event_buffer`) and
//! writes them to its viewers (`fanout`). A slow viewer reads at its own pace through its [`Subscription`]. A new
//! viewer resumes after an offset if all later events are available. Otherwise it starts from a snapshot, which is
//! encoded once per version.
//!
//! Snapshots need no synchronization with the feed: the buffer holds the events after whichever version was read, and
//! the viewer continues from there.
//!
//! Rooms hold no authoritative state and do no authorization. See [`router_socket::ws`] for that.

pub mod audience;
mod bidders;
mod chat_buffer;
mod chat_sampler;
mod event_buffer;
mod fanout;
mod feed;
mod lot;
mod names;
pub mod notices;
mod publish;
mod shared_view;
mod subscription;
mod ticker;

pub(crate) use feed::ChatRefusal;

use self::audience::Audience;
use crate::ports::{ChatRemovals, LotShows, UserDirectory};
use auction::{AuctionId, AuctionView, FeedPosition, Id};
use axum::extract::ws::Utf8Bytes;
pub use event_buffer::Cursor;
pub use event_buffer::Mode;
use event_buffer::RoomState;
use fanout::Fanout;
pub use fanout::Outlet;
use parking_lot::{Mutex, RwLock};
use placement::ShardId;
use router_core::{
    dto::{AuctionBody, event_body},
    frames::{ServerFrame, encode},
    http::problem::{EdgeCode, Problem},
    metrics,
    options::Options,
    ports::{Chats, Freshness, ReactionCounts},
    presence::{HyperLogLog, PresenceReport, RemotePresence},
    routing::{RouteError, ShardRouter},
    util::time::Uptime,
};
use router_ephemeral::redis_state::RedisState;
use site_types::ids::RoomId;
use std::{
    collections::HashMap,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering},
    },
    time::{Duration, Instant},
};
pub use subscription::{RoomGuard, Subscription};
use tokio::{sync::watch, time};
use tokio_util::sync::CancellationToken;

/// Events older than the buffer that a resume may fetch. Beyond this the viewer gets a snapshot.
const RESUME_MAX: u64 = 200;
/// How long a resume waits for this edge to reach the viewer's offset. It covers a second of a partition, and the
/// retransmissions that the feed needs afterwards.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(2);
/// A cached view this recent also serves the next viewer, followed by the events since.
const VIEW_TTL: Duration = Duration::from_millis(50);

/// New viewers buffered for the next Redis sync.
const MAX_NEW_VIEWERS: usize = 10_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RoomStatus {
    Opening,
    Open,
    /// The room could not be opened, or was closed as idle.
    Gone(RouteError),
}

/// How far a room's auction has progressed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    /// A draft, or scheduled.
    Waiting,
    /// Live or paused.
    Open,
    Closed,
}

/// The latest known view of the auction.
struct CachedView {
    view: AuctionView,
    at: Instant,
    /// Its snapshot frame, once encoded.
    snap: Option<Utf8Bytes>,
}

/// A viewer's starting point.
pub struct StartPoint {
    pub cursor: Cursor,
    /// Sent first and never dropped.
    pub frames: Vec<Utf8Bytes>,
}

/// One auction's feed and viewers on this edge.
pub struct Room {
    pub id: AuctionId,
    pub shard: ShardId,
    registry: Arc<Rooms>,
    status: watch::Sender<RoomStatus>,
    buffers: Arc<Mutex<RoomState>>,
    chat_filter: Mutex<publish::ChatFilter>,
    cached_view: Mutex<Option<CachedView>>,
    /// Serializes snapshot reads, so that concurrent viewers share one result.
    snapshot_lock: tokio::sync::Mutex<()>,
    /// The latest buffered seq.
    head: watch::Sender<u64>,
    /// Changes after `head`. Unlike `head`, it does not wake its subscribers for a bid.
    stage: watch::Sender<Stage>,
    bidders: tokio::sync::Mutex<bidders::KnownBidders>,
    fanout: Fanout,
    audience: Mutex<Audience>,
    /// Number of [`RoomGuard`]s. The room closes some time after it reaches zero.
    guards: AtomicUsize,
    /// The highest seq seen in a verdict or at the leader. A feed that stays below it is stuck.
    expected: AtomicU64,
    /// Wakes the feed when `expected` passes `head`.
    fell_behind: tokio::sync::Notify,
    /// The deadline last sent to viewers in shard milliseconds, or 0.
    deadline: AtomicU64,
    /// The auction is live or paused, so viewers get clock frames.
    live: AtomicBool,
    /// The latest clock frame reports a stall.
    is_clock_held: AtomicBool,
    /// The shard time after which viewers need a clock frame, or `u64::MAX`. See `publish::note_removal`.
    clock_due_ms: AtomicU64,
    stop: CancellationToken,
    encoded: AtomicU64,
    /// Viewers on other edges.
    remote_viewers: AtomicU64,
    /// Estimated unique viewers on all edges, or 0 if unknown.
    unique_viewers: AtomicU64,
    /// The sketch behind that estimate.
    sketch: Mutex<HyperLogLog>,
    /// The leader's latest answer. No event carries it.
    reserve_met: Mutex<Option<bool>>,
    /// Hashes of the viewers that arrived since the last Redis sync.
    new_viewers: Mutex<Vec<u64>>,
    /// Reactions since the last report to the leader.
    reactions: [AtomicU64; 4],
    /// Whether the room has read which show its auction belongs to, if any.
    is_show_known: watch::Sender<bool>,
    screens: feed::Screens,
}

impl Room {
    fn new(registry: Arc<Rooms>, id: AuctionId) -> Room {
        let options = &registry.options;
        let buffers = Arc::new(Mutex::new(RoomState {
            is_chat_only: matches!(RoomId::of(&id), RoomId::Show(_)),
            ..RoomState::new(options.event_buffer_len, options.chat_buffer_len)
        }));
        let fanout = Fanout::new(&id, &buffers, options.viewer_lag_max);
        Room {
            shard: registry.routes.shard_of(&id),
            id,
            registry,
            status: watch::channel(RoomStatus::Opening).0,
            buffers,
            chat_filter: Mutex::default(),
            cached_view: Mutex::new(None),
            snapshot_lock: tokio::sync::Mutex::new(()),
            head: watch::channel(0).0,
            stage: watch::Sender::new(Stage::Waiting),
            bidders: tokio::sync::Mutex::default(),
            fanout,
            audience: Mutex::default(),
            guards: AtomicUsize::new(0),
            expected: AtomicU64::new(0),
            fell_behind: tokio::sync::Notify::new(),
            deadline: AtomicU64::new(0),
            live: AtomicBool::new(false),
            is_clock_held: AtomicBool::new(false),
            clock_due_ms: AtomicU64::new(u64::MAX),
            stop: CancellationToken::new(),
            encoded: AtomicU64::new(0),
            remote_viewers: AtomicU64::new(0),
            unique_viewers: AtomicU64::new(0),
            sketch: Mutex::default(),
            reserve_met: Mutex::default(),
            new_viewers: Mutex::default(),
            reactions: Default::default(),
            is_show_known: watch::Sender::new(false),
            screens: feed::Screens::default(),
        }
    }

    /// Encodes a frame that all viewers share, and counts it.
    fn encode(&self, frame: &ServerFrame<'_>) -> Utf8Bytes {
        self.encoded.fetch_add(1, Ordering::Relaxed);
        metrics::encoded();
        encode(frame)
    }

    pub fn add_reaction(&self, kind: usize) {
        if let Some(count) = self.reactions.get(kind) {
            count.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Takes the unreported reactions, if any.
    fn take_reactions(&self) -> Option<ReactionCounts> {
        let reactions = std::array::from_fn(|kind| self.reactions[kind].swap(0, Ordering::Relaxed));
        (reactions != ReactionCounts::default()).then_some(reactions)
    }

    /// Number of people watching on this edge.
    pub(crate) fn people(&self) -> usize {
        self.audience.lock().people()
    }

    /// Number of people watching on all edges.
    fn total_viewers(&self) -> u64 {
        self.people() as u64 + self.remote_viewers.load(Ordering::Relaxed)
    }

    /// The seller, once the room is open.
    pub fn seller(&self) -> Option<Id> {
        let cached = self.cached_view.lock();
        cached.as_ref().map(|cached| cached.view.definition.seller.clone())
    }

    pub fn stage(&self) -> watch::Receiver<Stage> {
        self.stage.subscribe()
    }

    /// The `(chat_epoch, cseq)` of the latest chat message that the room has received.
    pub fn chat_position(&self) -> Option<(u64, u64)> {
        self.buffers.lock().chat.last
    }

    /// Number of subscriptions on this edge.
    pub fn viewers(&self) -> usize {
        self.fanout.len()
    }

    /// Raises the estimate of unique viewers. It never falls, because the shared one may have been reset.
    pub(crate) fn raise_unique_viewers(&self, shared: u64) {
        let known = self.sketch.lock().estimate();
        self.unique_viewers.fetch_max(shared.max(known), Ordering::Relaxed);
    }

    /// This edge's presence report for the leader.
    fn presence_report(&self, reactions: ReactionCounts) -> PresenceReport {
        PresenceReport {
            edge: self.registry.routes.me(),
            reactions,
            viewers: self.people() as u64,
            unique_viewers: self.sketch.lock().clone(),
        }
    }

    /// Merges the leader's response to a presence report.
    fn merge_presence(&self, others: &RemotePresence) {
        self.sketch.lock().merge(&others.unique_viewers);
        self.remote_viewers.store(others.viewers, Ordering::Relaxed);
        self.raise_unique_viewers(0);
    }

    /// Counts a viewer, given as a hash, towards the unique viewers.
    pub(crate) fn add_viewer(&self, who: u64) {
        self.sketch.lock().add(who);
        let mut new_viewers = self.new_viewers.lock();
        if self.registry.redis.is_configured() && new_viewers.len() < MAX_NEW_VIEWERS {
            new_viewers.push(who);
        }
    }

    /// Takes the viewers that arrived since the last call.
    pub(crate) fn take_new_viewers(&self) -> Vec<u64> {
        std::mem::take(&mut *self.new_viewers.lock())
    }

    /// Notes that version `seq` exists, so the feed should reach it soon.
    pub(crate) fn expect(&self, seq: u64) {
        if self.expected.fetch_max(seq, Ordering::Relaxed) < seq && seq > *self.head.borrow() {
            self.fell_behind.notify_one();
        }
    }

    /// The cached view, if the auction may still be private. The view may predate the opening. The auction is known to
    /// be public if it is live or has more events than a cancellation.
    pub fn private_view(&self) -> Option<AuctionView> {
        let cached = self.cached_view.lock();
        let view = &cached.as_ref()?.view;
        let quiet = *self.head.borrow() <= 1 && !self.live.load(Ordering::Relaxed);
        (view.is_private() && quiet).then(|| view.clone())
    }

    /// Whether the auction is known to be public. It is not known while the room opens.
    pub fn is_public(&self) -> bool {
        let has_view = self.cached_view.lock().is_some();
        has_view && self.private_view().is_none()
    }

    /// Caches a view unless a newer one is cached.
    pub fn cache_view(&self, view: AuctionView) {
        let mut cached = self.cached_view.lock();
        let newer = cached
            .as_ref()
            .is_none_or(|old| (view.seq, view.version) >= (old.view.seq, old.view.version));
        if newer {
            *cached = Some(CachedView {
                view,
                at: Instant::now(),
                snap: None,
            });
        }
    }

    /// Resumes after `from` if possible. Otherwise starts from a snapshot that is no older than `from`.
    #[erased::boxed]
    pub async fn start(&self, from: Option<FeedPosition>, mode: Mode) -> Result<StartPoint, Problem> {
        let Some(from) = from else {
            return self.snapshot(0).await;
        };
        let mut start = match self.resume(from, mode).await {
            Some(start) => start,
            None => {
                // An offset from another epoch is meaningless.
                let is_same_epoch = self.buffers.lock().events.epoch == from.epoch;
                self.snapshot(if is_same_epoch { from.offset } else { 0 }).await?
            }
        };
        start.cursor.replay_deletions();
        Ok(start)
    }

    /// Resumes with all events after `from`, or returns `None`. State mode fetches none, because a snapshot is shared.
    async fn resume(&self, from: FeedPosition, mode: Mode) -> Option<StartPoint> {
        // Changes before the first event have no sequence number, so offset 0 cannot be resumed.
        if from.offset == 0 || self.buffers.lock().events.epoch != from.epoch {
            return None;
        }
        let mut head = self.head.subscribe();
        let caught_up = head.wait_for(|h| *h >= from.offset);
        time::timeout(CATCH_UP_TIMEOUT, caught_up).await.ok()?.ok()?;
        let base = self.buffers.lock().events.base();
        let resumed = ServerFrame::Resumed {
            a: self.id.as_str(),
            epoch: from.epoch,
            offset: from.offset,
        };
        let mut frames = vec![encode(&resumed)];
        let mut seq = from.offset;
        if base > seq {
            if mode == Mode::State {
                return None;
            }
            let events = self.fetch_events(seq, base - seq).await?;
            frames.extend(events.iter().map(|e| {
                self.encode(&ServerFrame::Event {
                    a: self.id.as_str(),
                    event: event_body(e),
                })
            }));
            seq = base;
        }
        let buffers = self.buffers.lock();
        (buffers.events.epoch == from.epoch).then(|| StartPoint {
            cursor: self.start_cursor(&buffers, seq),
            frames,
        })
    }

    /// A new viewer gets no earlier chat while this edge cannot tell which messages were removed.
    fn start_cursor(&self, buffers: &RoomState, seq: u64) -> Cursor {
        if self.registry.removals.is_cut_off() {
            buffers.cursor_without_chat_history(seq)
        } else {
            buffers.cursor(seq)
        }
    }

    /// Fetches exactly the `n` events after `seq` from a replica.
    async fn fetch_events(&self, seq: u64, n: u64) -> Option<Vec<Arc<auction::Event>>> {
        if n > RESUME_MAX {
            return None;
        }
        let shards = &self.registry.routes.auctions;
        let request = |node| shards.events(node, self.shard, &self.id, seq, n as usize);
        let events = self.registry.routes.nearest(self.shard, request).await.ok()?;
        let complete = events.len() as u64 == n && events.iter().zip(seq + 1..).all(|(e, s)| e.seq == s);
        complete.then_some(events)
    }

    /// A snapshot at version `at_least` or later, with the cursor that follows it.
    #[erased::boxed]
    pub async fn snapshot(&self, at_least: u64) -> Result<StartPoint, Problem> {
        let _lock = self.snapshot_lock.lock().await;
        let at_least = at_least.max(self.buffers.lock().events.last_removal);
        let (last, base) = {
            let buffers = self.buffers.lock();
            (buffers.events.last, buffers.events.base())
        };
        let known = self.cached_view.lock().as_ref().map(|v| (v.view.seq, v.at.elapsed()));
        // A view from before the opening has seq 0 and is unusable once there are events.
        let usable = known.is_some_and(|(seq, age)| {
            seq >= at_least
                && (seq == last || (seq > 0 && seq >= base && age < VIEW_TTL && last - seq.min(last) < RESUME_MAX))
        });
        if !usable {
            // The client may have made up a version that this node has not seen. Ask the leader instead of waiting for
            // a replica.
            let fresh = if at_least > last {
                Freshness::Linearizable
            } else {
                Freshness::AtLeast(last)
            };
            match self.registry.routes.read(&self.id, fresh).await {
                Ok(view) => self.cache_view(view),
                // An older view will do if the buffer still has all events since.
                Err(why) if known.is_none_or(|(seq, _)| seq < base.max(at_least)) => return Err(why.into()),
                Err(_) => {}
            }
        }
        self.encode_snapshot()
            .ok_or_else(|| Problem::edge(EdgeCode::Unavailable))
    }

    /// The snapshot of the cached view, encoded once.
    fn encode_snapshot(&self) -> Option<StartPoint> {
        let mut cached = self.cached_view.lock();
        let cached = cached.as_mut()?;
        let buffers = self.buffers.lock();
        let seq = cached.view.seq;
        let frame = cached.snap.get_or_insert_with(|| {
            let now = self.registry.routes.clocks.clock(self.shard).map(|c| c.now);
            self.encode(&ServerFrame::Snap {
                a: self.id.as_str(),
                epoch: buffers.events.epoch,
                offset: seq,
                auction: AuctionBody::of(&cached.view, self.shard.0, now),
                recent: buffers
                    .events
                    .recent(seq, self.registry.options.snapshot_events_max)
                    .map(event_body)
                    .collect(),
            })
        });
        Some(StartPoint {
            cursor: self.start_cursor(&buffers, seq),
            frames: vec![frame.clone()],
        })
    }
}

/// Statistics of one room.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RoomStats {
    /// The auction.
    pub auction: AuctionId,
    /// Viewers at this edge.
    pub viewers: usize,
    /// The latest event's sequence number.
    pub seq: u64,
    /// Frames encoded since the room opened. Each is shared by all viewers.
    pub encoded: u64,
}

/// All rooms of an edge, and the services that they share.
pub struct Rooms {
    pub options: Arc<Options>,
    pub routes: Arc<ShardRouter>,
    pub users: Arc<dyn UserDirectory>,
    pub removals: Arc<dyn ChatRemovals>,
    pub shows: Arc<dyn LotShows>,
    pub chats: Arc<dyn Chats>,
    pub redis: RedisState,
    pub uptime: Uptime,
    pub rooms: RwLock<HashMap<AuctionId, Arc<Room>>>,
}

impl Rooms {
    /// Like [`Rooms::enter`], but retries until it succeeds.
    pub async fn enter_with_retries(self: &Arc<Self>, id: &AuctionId, retry_delay: Duration) -> RoomGuard {
        loop {
            if let Ok(guard) = self.enter(id).await {
                return guard;
            }
            tokio::time::sleep(retry_delay).await;
        }
    }

    /// Returns a guard for the auction's room, opening the room if necessary.
    pub async fn enter(self: &Arc<Self>, id: &AuctionId) -> Result<RoomGuard, Problem> {
        let guard = self.guard(id).ok_or_else(|| Problem::edge(EdgeCode::Unavailable))?;
        let mut status = guard.0.status.subscribe();
        let opened = status.wait_for(|d| *d != RoomStatus::Opening);
        let wait = Duration::from_millis(self.options.deadline_ms);
        let status = match time::timeout(wait, opened).await {
            Ok(Ok(status)) => *status,
            Ok(Err(_)) | Err(_) => return Err(Problem::edge(EdgeCode::Unavailable)),
        };
        match status {
            RoomStatus::Gone(why) => Err(why.into()),
            RoomStatus::Open | RoomStatus::Opening => Ok(guard),
        }
    }

    /// The room of an auction, if it is open.
    pub fn get(&self, id: &AuctionId) -> Option<Arc<Room>> {
        self.rooms.read().get(id).cloned()
    }

    /// Rooms that have viewers here or, at the last count, on other edges.
    pub(crate) fn watched(&self) -> Vec<Arc<Room>> {
        let rooms = self.rooms.read();
        let watched = rooms
            .values()
            .filter(|room| room.viewers() > 0 || room.remote_viewers.load(Ordering::Relaxed) > 0);
        watched.cloned().collect()
    }

    pub fn stats(&self) -> Vec<RoomStats> {
        let rooms: Vec<Arc<Room>> = self.rooms.read().values().cloned().collect();
        let stats = |room: &Arc<Room>| RoomStats {
            auction: room.id.clone(),
            viewers: room.viewers(),
            seq: *room.head.borrow(),
            encoded: room.encoded.load(Ordering::Relaxed),
        };
        rooms.iter().map(stats).collect()
    }

    fn guard(self: &Arc<Self>, id: &AuctionId) -> Option<RoomGuard> {
        let mut rooms = self.rooms.write();
        let room = match rooms.get(id) {
            Some(room) => room.clone(),
            None if rooms.len() >= self.options.rooms_max => return None,
            None => {
                let room = Arc::new(Room::new(self.clone(), id.clone()));
                rooms.insert(id.clone(), room.clone());
                metrics::rooms(rooms.len());
                feed::open(&room);
                room
            }
        };
        room.guards.fetch_add(1, Ordering::Relaxed);
        Some(RoomGuard(room))
    }

    /// Closes a room if it has no guards. Holds the map's lock, so that no viewer can enter meanwhile.
    fn close_idle(&self, room: &Arc<Room>) -> bool {
        let mut rooms = self.rooms.write();
        let idle = room.guards.load(Ordering::Relaxed) == 0;
        if idle {
            self.forget(&mut rooms, room, RouteError::Unavailable);
        }
        idle
    }

    /// Closes a room regardless of its viewers, because the auction does not exist.
    fn close(&self, room: &Arc<Room>, why: RouteError) {
        let mut rooms = self.rooms.write();
        self.forget(&mut rooms, room, why);
    }

    fn forget(&self, rooms: &mut HashMap<AuctionId, Arc<Room>>, room: &Arc<Room>, why: RouteError) {
        if rooms.get(&room.id).is_some_and(|r| Arc::ptr_eq(r, room)) {
            rooms.remove(&room.id);
        }
        metrics::rooms(rooms.len());
        room.status.send_replace(RoomStatus::Gone(why));
        room.stop.cancel();
    }

    /// Closes all rooms at shutdown.
    pub fn close_all(&self) {
        for (_, room) in self.rooms.write().drain() {
            room.stop.cancel();
        }
    }
}
