//! Per-auction fan-out: one upstream feed serves any number of viewers on this edge.
//!
//! A [`Room`] follows an auction's events, clock and chat (`feed`), buffers the encoded frames (`event_buffer`) and
//! wakes its viewers (`fanout`). Each viewer reads at its own pace through a [`Subscription`]. A new viewer resumes
//! after an offset if all later events are available. Otherwise it starts from a snapshot, which is encoded once per
//! version.
//!
//! Snapshots need no synchronization with the feed: the buffer holds the events after whichever version was read, and
//! the viewer continues from there.
//!
//! Rooms hold no authoritative state and do no authorization. See [`crate::ws`] for that.

mod event_buffer;
mod fanout;
mod feed;
mod names;
pub mod presence;

use crate::{
    dto::{AuctionBody, EventBody, Say},
    edge::State,
    http::problem::{EdgeCode, Problem},
    metrics,
    ports::{Felt, Freshness},
    routing::GiveUp,
};
use auction::{AuctionId, AuctionView, Id, Position};
use axum::extract::ws::Utf8Bytes;
use event_buffer::{Board, Cell, ChatRing, Journal};
pub(crate) use event_buffer::{Cursor, Turn};
use fanout::Audience;
use parking_lot::Mutex;
use placement::ShardId;
use presence::{Crowd, Others, Sketch};
use std::{
    collections::HashMap,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering},
    },
    time::{Duration, Instant},
};
use tokio::{
    sync::{Notify, mpsc, watch},
    time,
};
use tokio_util::sync::CancellationToken;

/// Events older than the buffer that a resume may fetch. Beyond this the viewer gets a snapshot.
const RESUME_MAX: u64 = 200;
/// How long a resume waits for this edge to reach the viewer's offset.
const BEHIND: Duration = Duration::from_secs(1);
/// A cached view this recent also serves the next viewer, followed by the events since.
const FRESH: Duration = Duration::from_millis(50);

/// New viewers buffered for the next Redis sync.
const NEWCOMERS_MAX: usize = 10_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Door {
    Opening,
    Open,
    /// The room could not be opened, or was closed as idle.
    Gone(GiveUp),
}

/// The latest known view of the auction.
struct Viewed {
    view: AuctionView,
    at: Instant,
    /// Its snapshot frame, once encoded.
    snap: Option<Utf8Bytes>,
}

/// A viewer's starting point.
pub(crate) struct Start {
    pub(crate) cursor: Cursor,
    /// Sent first and never dropped.
    pub(crate) frames: Vec<Utf8Bytes>,
}

/// One auction's feed and viewers on this edge.
pub(crate) struct Room {
    pub(crate) id: AuctionId,
    pub(crate) shard: ShardId,
    state: Arc<State>,
    door: watch::Sender<Door>,
    board: Mutex<Board>,
    viewed: Mutex<Option<Viewed>>,
    /// Serializes snapshot reads, so that concurrent viewers share one result.
    reading: tokio::sync::Mutex<()>,
    /// The latest buffered seq.
    head: watch::Sender<u64>,
    audience: Audience,
    /// Number of [`RoomGuard`]s. The room closes some time after it reaches zero.
    interest: AtomicUsize,
    /// The highest seq seen in a verdict or at the leader. A feed that stays below it is stuck.
    expected: AtomicU64,
    /// The deadline last sent to viewers in shard milliseconds, or 0.
    deadline: AtomicU64,
    /// The auction is live or paused, so viewers get clock frames.
    live: AtomicBool,
    stop: CancellationToken,
    encoded: AtomicU64,
    /// Viewers on other edges.
    elsewhere: AtomicU64,
    /// Estimated unique viewers on all edges, or 0 if unknown.
    came: AtomicU64,
    /// The sketch behind that estimate.
    people: Mutex<Sketch>,
    /// The leader's latest answer. No event carries it.
    reserve_met: Mutex<Option<bool>>,
    /// Hashes of the viewers that arrived since the last Redis sync.
    newcomers: Mutex<Vec<u64>>,
    /// Reactions since the last report to the leader.
    feels: [AtomicU64; 4],
    /// Queue of users whose names need a lookup.
    unnamed: mpsc::Sender<Id>,
}

impl Room {
    fn new(state: Arc<State>, id: AuctionId, unnamed: mpsc::Sender<Id>) -> Room {
        let options = &state.options;
        let board = Board {
            journal: Journal::new(options.room_ring),
            newest: None,
            changed: Cell::default(),
            clock: Cell::default(),
            counts: Cell::default(),
            names: Cell::default(),
            house: Cell::default(),
            felt: Cell::default(),
            chat: ChatRing::new(options.chat_ring),
        };
        Room {
            shard: state.routes.shard_of(&id),
            id,
            state,
            door: watch::channel(Door::Opening).0,
            board: Mutex::new(board),
            viewed: Mutex::new(None),
            reading: tokio::sync::Mutex::new(()),
            head: watch::channel(0).0,
            audience: Audience::default(),
            interest: AtomicUsize::new(0),
            expected: AtomicU64::new(0),
            deadline: AtomicU64::new(0),
            live: AtomicBool::new(false),
            stop: CancellationToken::new(),
            encoded: AtomicU64::new(0),
            elsewhere: AtomicU64::new(0),
            came: AtomicU64::new(0),
            people: Mutex::default(),
            reserve_met: Mutex::default(),
            newcomers: Mutex::default(),
            feels: Default::default(),
            unnamed,
        }
    }

    /// Encodes a frame that all viewers share, and counts it.
    fn encode(&self, say: &Say<'_>) -> Utf8Bytes {
        self.encoded.fetch_add(1, Ordering::Relaxed);
        metrics::encoded();
        encode(say)
    }

    pub(crate) fn felt(&self, kind: usize) {
        if let Some(count) = self.feels.get(kind) {
            count.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Takes the unreported reactions, if any.
    fn take_felt(&self) -> Option<Felt> {
        let felt = std::array::from_fn(|kind| self.feels[kind].swap(0, Ordering::Relaxed));
        (felt != Felt::default()).then_some(felt)
    }

    /// Number of viewers on this edge.
    pub(crate) fn viewers(&self) -> usize {
        self.audience.len()
    }

    /// Sets the counts from other edges. The local estimate is a lower bound, because the shared one may have been
    /// reset.
    pub(crate) fn elsewhere(&self, viewers: u64, came: u64) {
        let known = self.people.lock().people();
        self.elsewhere.store(viewers, Ordering::Relaxed);
        self.came.store(came.max(known), Ordering::Relaxed);
    }

    /// This edge's presence report for the leader.
    fn crowd(&self, felt: Felt) -> Crowd {
        Crowd {
            edge: self.state.ports.map.me(),
            felt,
            viewers: self.viewers() as u64,
            came: self.people.lock().clone(),
        }
    }

    /// Merges the leader's response to a presence report.
    fn others(&self, others: &Others) {
        self.people.lock().merge(&others.came);
        self.elsewhere(others.viewers, 0);
    }

    /// Counts a viewer, given as a hash, towards the unique viewers.
    pub(crate) fn came(&self, who: u64) {
        self.people.lock().add(who);
        let mut newcomers = self.newcomers.lock();
        if self.state.commons.is_there() && newcomers.len() < NEWCOMERS_MAX {
            newcomers.push(who);
        }
    }

    /// Takes the viewers that arrived since the last call.
    pub(crate) fn newcomers(&self) -> Vec<u64> {
        std::mem::take(&mut *self.newcomers.lock())
    }

    /// Notes that version `seq` exists, so the feed should reach it soon.
    pub(crate) fn expect(&self, seq: u64) {
        self.expected.fetch_max(seq, Ordering::Relaxed);
    }

    /// The cached view, if the auction may still be private. The view may predate the opening. The auction is known to
    /// be public if it is live or has more events than a cancellation.
    pub(crate) fn private(&self) -> Option<AuctionView> {
        let viewed = self.viewed.lock();
        let view = &viewed.as_ref()?.view;
        let quiet = *self.head.borrow() <= 1 && !self.live.load(Ordering::Relaxed);
        (view.is_private() && quiet).then(|| view.clone())
    }

    /// Caches a view unless a newer one is cached.
    pub(crate) fn viewed(&self, view: AuctionView) {
        let mut viewed = self.viewed.lock();
        let newer = viewed
            .as_ref()
            .is_none_or(|old| (view.seq, view.version) >= (old.view.seq, old.view.version));
        if newer {
            *viewed = Some(Viewed {
                view,
                at: Instant::now(),
                snap: None,
            });
        }
    }

    /// Resumes after `from` if possible. Otherwise starts from a snapshot that is no older than `from`.
    pub(crate) async fn start(&self, from: Option<Position>) -> Result<Start, Problem> {
        let mut at_least = 0;
        if let Some(from) = from {
            if let Some(start) = self.resume(from).await {
                return Ok(start);
            }
            // An offset from another epoch is meaningless.
            at_least = if self.board.lock().journal.epoch == from.epoch {
                from.offset
            } else {
                0
            };
        }
        self.snapshot(at_least).await
    }

    /// Resumes with all events after `from`, or returns `None`.
    async fn resume(&self, from: Position) -> Option<Start> {
        // Changes before the first event have no sequence number, so offset 0 cannot be resumed.
        if from.offset == 0 || self.board.lock().journal.epoch != from.epoch {
            return None;
        }
        let mut head = self.head.subscribe();
        let caught_up = head.wait_for(|h| *h >= from.offset);
        time::timeout(BEHIND, caught_up).await.ok()?.ok()?;
        let base = self.board.lock().journal.base();
        let resumed = Say::Resumed {
            a: self.id.as_str(),
            epoch: from.epoch,
            offset: from.offset,
        };
        let mut frames = vec![encode(&resumed)];
        let mut seq = from.offset;
        if base > seq {
            let events = self.older(seq, base - seq).await?;
            frames.extend(events.iter().map(|e| {
                self.encode(&Say::Event {
                    a: self.id.as_str(),
                    event: (&**e).into(),
                })
            }));
            seq = base;
        }
        let board = self.board.lock();
        (board.journal.epoch == from.epoch).then(|| Start {
            cursor: board.cursor(seq),
            frames,
        })
    }

    /// Fetches exactly the `n` events after `seq` from a replica.
    async fn older(&self, seq: u64, n: u64) -> Option<Vec<Arc<auction::Event>>> {
        if n > RESUME_MAX {
            return None;
        }
        let shards = &self.state.ports.shards;
        let ask = |node| shards.events(node, self.shard, &self.id, seq, n as usize);
        let events = self.state.routes.nearest(self.shard, ask).await.ok()?;
        let whole = events.len() as u64 == n && events.iter().zip(seq + 1..).all(|(e, s)| e.seq == s);
        whole.then_some(events)
    }

    /// A snapshot at version `at_least` or later, with the cursor that follows it.
    pub(crate) async fn snapshot(&self, at_least: u64) -> Result<Start, Problem> {
        let _one = self.reading.lock().await;
        let (last, base) = {
            let board = self.board.lock();
            (board.journal.last, board.journal.base())
        };
        let known = self.viewed.lock().as_ref().map(|v| (v.view.seq, v.at.elapsed()));
        // A view from before the opening has seq 0 and is unusable once there are events.
        let good = known.is_some_and(|(seq, age)| {
            seq >= at_least
                && (seq == last || (seq > 0 && seq >= base && age < FRESH && last - seq.min(last) < RESUME_MAX))
        });
        if !good {
            // The client may have made up a version that this node has not seen. Ask the leader instead of waiting for
            // a replica.
            let fresh = if at_least > last {
                Freshness::Linear
            } else {
                Freshness::AtLeast(last)
            };
            match self.state.routes.read(&self.id, fresh).await {
                Ok(view) => self.viewed(view),
                // An older view will do if the buffer still has all events since.
                Err(why) if known.is_none_or(|(seq, _)| seq < base.max(at_least)) => return Err(why.into()),
                Err(_) => {}
            }
        }
        self.show().ok_or_else(|| Problem::edge(EdgeCode::Unavailable))
    }

    /// The snapshot of the cached view, encoded once.
    fn show(&self) -> Option<Start> {
        let mut viewed = self.viewed.lock();
        let viewed = viewed.as_mut()?;
        let board = self.board.lock();
        let seq = viewed.view.seq;
        let frame = viewed.snap.get_or_insert_with(|| {
            let now = self.state.ports.shards.clock(self.shard).map(|c| c.now);
            self.encode(&Say::Snap {
                a: self.id.as_str(),
                epoch: board.journal.epoch,
                offset: seq,
                auction: AuctionBody::of(&viewed.view, self.shard.0, now),
                recent: board
                    .journal
                    .recent(seq, self.state.options.recent_max)
                    .map(EventBody::from)
                    .collect(),
            })
        });
        Some(Start {
            cursor: board.cursor(seq),
            frames: vec![frame.clone()],
        })
    }
}

/// Serializes a frame, which cannot fail for these types.
pub(crate) fn encode(say: &Say<'_>) -> Utf8Bytes {
    serde_json::to_string(say).unwrap_or_else(|_| "{}".into()).into()
}

/// Keeps a room open.
pub(crate) struct Interest(Arc<Room>);

impl Interest {
    pub(crate) fn room(&self) -> &Arc<Room> {
        &self.0
    }

    /// Subscribes a viewer, whose `wake` is notified of every update. `who` is the viewer's hash.
    pub(crate) fn seat(self, wake: Arc<Notify>, cursor: Cursor, who: u64) -> Seat {
        self.0.came(who);
        Seat {
            number: self.0.audience.sit(wake),
            interest: self,
            cursor,
        }
    }
}

impl Drop for Interest {
    fn drop(&mut self) {
        self.0.interest.fetch_sub(1, Ordering::Relaxed);
    }
}

/// A viewer's subscription to a room.
pub(crate) struct Seat {
    interest: Interest,
    number: u64,
    cursor: Cursor,
}

impl Seat {
    pub(crate) fn room(&self) -> &Arc<Room> {
        &self.interest.0
    }

    /// Appends a bounded batch of unseen frames.
    pub(crate) fn read(&mut self, lag_max: u64, out: &mut Vec<Utf8Bytes>) -> Turn {
        self.interest.0.board.lock().read(&mut self.cursor, lag_max, out)
    }

    /// Like `read` but without events, for use while a snapshot is pending.
    pub(crate) fn read_side(&mut self, out: &mut Vec<Utf8Bytes>) -> Turn {
        let mut turn = Turn::default();
        self.interest.0.board.lock().read_side(&mut self.cursor, &mut turn, out);
        turn
    }

    /// Continues after a catch-up snapshot.
    pub(crate) fn moved(&mut self, start: &Start) {
        self.cursor = self.interest.0.board.lock().moved(&self.cursor, start.cursor.seq);
    }
}

impl Drop for Seat {
    fn drop(&mut self) {
        self.interest.0.audience.leave(self.number);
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

/// All rooms of an edge.
#[derive(Default)]
pub(crate) struct Rooms {
    rooms: Mutex<HashMap<AuctionId, Arc<Room>>>,
}

impl Rooms {
    /// Returns a guard for the auction's room, opening the room if necessary.
    pub(crate) async fn enter(&self, state: &Arc<State>, id: &AuctionId) -> Result<Interest, Problem> {
        let interest = self
            .interest(state, id)
            .ok_or_else(|| Problem::edge(EdgeCode::Unavailable))?;
        let mut door = interest.0.door.subscribe();
        let opened = door.wait_for(|d| *d != Door::Opening);
        let wait = Duration::from_millis(state.options.deadline_ms);
        let door = match time::timeout(wait, opened).await {
            Ok(Ok(door)) => *door,
            Ok(Err(_)) | Err(_) => return Err(Problem::edge(EdgeCode::Unavailable)),
        };
        match door {
            Door::Gone(why) => Err(why.into()),
            Door::Open | Door::Opening => Ok(interest),
        }
    }

    /// The room of an auction, if it is open.
    pub(crate) fn get(&self, id: &AuctionId) -> Option<Arc<Room>> {
        self.rooms.lock().get(id).cloned()
    }

    /// Rooms that have viewers here or, at the last count, on other edges.
    pub(crate) fn watched(&self) -> Vec<Arc<Room>> {
        let rooms = self.rooms.lock();
        let watched = rooms
            .values()
            .filter(|room| room.viewers() > 0 || room.elsewhere.load(Ordering::Relaxed) > 0);
        watched.cloned().collect()
    }

    pub(crate) fn stats(&self) -> Vec<RoomStats> {
        let rooms: Vec<Arc<Room>> = self.rooms.lock().values().cloned().collect();
        let stats = |room: &Arc<Room>| RoomStats {
            auction: room.id.clone(),
            viewers: room.viewers(),
            seq: *room.head.borrow(),
            encoded: room.encoded.load(Ordering::Relaxed),
        };
        rooms.iter().map(stats).collect()
    }

    fn interest(&self, state: &Arc<State>, id: &AuctionId) -> Option<Interest> {
        let mut rooms = self.rooms.lock();
        let room = match rooms.get(id) {
            Some(room) => room.clone(),
            None if rooms.len() >= state.options.rooms_max => return None,
            None => {
                let (unnamed, wanted) = mpsc::channel(names::WAITING_MAX);
                let room = Arc::new(Room::new(state.clone(), id.clone(), unnamed));
                rooms.insert(id.clone(), room.clone());
                metrics::rooms(rooms.len());
                feed::open(&room, wanted);
                room
            }
        };
        room.interest.fetch_add(1, Ordering::Relaxed);
        Some(Interest(room))
    }

    /// Closes a room if it has no guards. Holds the map's lock, so that no viewer can enter meanwhile.
    fn close_idle(&self, room: &Arc<Room>) -> bool {
        let mut rooms = self.rooms.lock();
        let idle = room.interest.load(Ordering::Relaxed) == 0;
        if idle {
            self.forget(&mut rooms, room, GiveUp::Unavailable);
        }
        idle
    }

    /// Closes a room regardless of its viewers, because the auction does not exist.
    fn close(&self, room: &Arc<Room>, why: GiveUp) {
        let mut rooms = self.rooms.lock();
        self.forget(&mut rooms, room, why);
    }

    fn forget(&self, rooms: &mut HashMap<AuctionId, Arc<Room>>, room: &Arc<Room>, why: GiveUp) {
        if rooms.get(&room.id).is_some_and(|r| Arc::ptr_eq(r, room)) {
            rooms.remove(&room.id);
        }
        metrics::rooms(rooms.len());
        room.door.send_replace(Door::Gone(why));
        room.stop.cancel();
    }

    /// Closes all rooms at shutdown.
    pub(crate) fn close_all(&self) {
        for (_, room) in self.rooms.lock().drain() {
            room.stop.cancel();
        }
    }
}
