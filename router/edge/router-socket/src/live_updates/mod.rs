//! Pushes changes of item media, orders, bidder approvals, accounts and inboxes to the sockets that watch them.
//!
//! ```text
//!   shard --change--> one task per topic --reads it once--> the watchers whom it concerns
//! ```
//!
//! All watchers of a topic on this edge share one task, so the shard's work does not depend on their number. Item media
//! is public and is sent as a value. The other topics are private: a user whose part changed gets `invalidate`, and
//! fetches it through the HTTP API, which authorizes the read. A watch of a missing or private auction is refused.
//!
//! A join with `viewer_state` watches the topics of [`room_topics`] too.

mod alerts;
mod room_topics;
mod source;

use auction::{AuctionId, Id};
use axum::extract::ws::Utf8Bytes;
use commerce::Commerce;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use router_core::{
    frames::{ServerFrame, encode},
    http::problem::Problem,
    options::Options,
    record_store::RecordStore,
    routing::ShardRouter,
};
use router_live::room::Rooms;
use router_media::{item_media::ItemMediaState, recordings::cache::RecordingsState};
use router_orders::orders::{OrdersState, legacy::service::OrderService};
use router_services::account_store::AccountStore;
use std::{
    collections::HashMap,
    sync::{
        Arc, Weak,
        atomic::{AtomicU64, Ordering},
    },
};
use tokio::task::AbortHandle;
use tokio_util::sync::DropGuard;

/// A socket's queue of frames that are never dropped.
pub(crate) trait FrameQueue: Send + Sync {
    fn enqueue_frame(&self, frame: Utf8Bytes);
}

/// What a socket can watch.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum WatchTopic {
    Media(AuctionId),
    Order(AuctionId),
    Bidders(AuctionId),
    Account(Id),
    Inbox(Id),
    /// Says only that one of the staff's queues may have changed.
    StaffQueues,
    /// A lot's sale terms. Only for a socket that has joined the room, which is the authorization.
    Terms(AuctionId),
    /// What remains of a closed auction or an ended show. Also only for a socket that has joined the room.
    Ended(Id),
}

impl WatchTopic {
    fn auction(&self) -> Option<&AuctionId> {
        match self {
            WatchTopic::Media(id) | WatchTopic::Order(id) | WatchTopic::Bidders(id) => Some(id),
            WatchTopic::Terms(id) | WatchTopic::Ended(id) => Some(id),
            WatchTopic::Account(_) | WatchTopic::Inbox(_) | WatchTopic::StaffQueues => None,
        }
    }

    /// Whether the limit on rooms bounds the number of such topics.
    fn belongs_to_room(&self) -> bool {
        matches!(self, WatchTopic::Terms(_) | WatchTopic::Ended(_))
    }
}

/// One version of a topic.
enum Update {
    Public(Utf8Bytes),
    Private {
        what: &'static str,
        a: Option<AuctionId>,
        /// A fingerprint of what each user concerned would read.
        parties: HashMap<Id, u64>,
    },
}

impl Update {
    fn fingerprint(&self, user: Option<&Id>) -> Option<u64> {
        match self {
            Update::Public(_) => None,
            Update::Private { parties, .. } => parties.get(user?).copied(),
        }
    }

    /// The frame for `user`, who knows `before`. `None` if this version changes nothing for them.
    fn frame_for(&self, user: Option<&Id>, before: Option<&Update>) -> Option<Utf8Bytes> {
        match self {
            Update::Public(frame) => {
                (!matches!(before, Some(Update::Public(old)) if old == frame)).then(|| frame.clone())
            }
            Update::Private { what, a, .. } => {
                let own = self.fingerprint(user);
                (own != before.and_then(|before| before.fingerprint(user))).then(|| {
                    encode(&ServerFrame::Invalidate {
                        what,
                        a: a.as_ref().map(Id::as_str),
                        version: own.map(|own| format!("{own:x}")),
                    })
                })
            }
        }
    }
}

struct Watcher {
    user: Option<Id>,
    queue: Arc<dyn FrameQueue>,
}

/// A topic that has watchers.
pub struct WatchedTopic {
    /// The number of the first watch. It keeps an aborted task from publishing to a successor.
    generation: u64,
    watchers: HashMap<u64, Watcher>,
    latest: Option<Update>,
    task: AbortHandle,
}

/// The watched topics of an edge.
pub struct LiveUpdates {
    pub options: Arc<Options>,
    pub routes: Arc<ShardRouter>,
    pub accounts: Arc<AccountStore>,
    pub records: Arc<RecordStore>,
    pub item_media: Arc<ItemMediaState>,
    pub commerce: Arc<Commerce>,
    pub legacy: Arc<OrderService>,
    pub rooms: Arc<Rooms>,
    pub orders: Arc<OrdersState>,
    pub recordings: Arc<RecordingsState>,
    pub topics: Mutex<HashMap<WatchTopic, WatchedTopic>>,
    /// Keeps the task of [`alerts`] running. The tasks of the watched accounts own it.
    pub alert_task: Mutex<Weak<DropGuard>>,
    pub next_watch: AtomicU64,
}

impl LiveUpdates {
    /// Sends the topic's current version, if it concerns `user`, and then each change. `None` if this edge watches too
    /// many topics.
    pub(crate) fn watch(
        self: &Arc<Self>,
        topic: WatchTopic,
        user: Option<Id>,
        queue: Arc<dyn FrameQueue>,
    ) -> Option<Watch> {
        let number = self.next_watch.fetch_add(1, Ordering::Relaxed);
        // Enough for the media, terms and end of every room, and for an account, an inbox and an order on every socket.
        let of_rooms = self.options.rooms_max.saturating_mul(3);
        let topics_max = self.options.sockets_max.saturating_mul(3).saturating_add(of_rooms);
        let mut topics = self.topics.lock();
        if topics.len() >= topics_max && !topic.belongs_to_room() && !topics.contains_key(&topic) {
            return None;
        }
        let watched = topics.entry(topic.clone()).or_insert_with(|| WatchedTopic {
            generation: number,
            watchers: HashMap::new(),
            latest: None,
            task: self.spawn_source(&topic, number),
        });
        let latest = watched.latest.as_ref();
        if let Some(frame) = latest.and_then(|latest| latest.frame_for(user.as_ref(), None)) {
            queue.enqueue_frame(frame);
        }
        watched.watchers.insert(number, Watcher { user, queue });
        Some(Watch {
            updates: self.clone(),
            topic,
            number,
        })
    }

    fn spawn_source(self: &Arc<Self>, topic: &WatchTopic, generation: u64) -> AbortHandle {
        let updates = self.clone();
        let task: BoxFuture<'static, ()> = match topic.clone() {
            WatchTopic::Terms(id) => Box::pin(room_topics::publish_terms(updates, id, generation)),
            WatchTopic::Ended(id) => Box::pin(room_topics::publish_end(updates, id, generation)),
            topic => Box::pin(source::run(updates, topic, generation)),
        };
        tokio::spawn(task).abort_handle()
    }

    /// Ends the topic's watches with numbers below `next_watch` and sends them `problem`. Returns whether none is left,
    /// in which case the topic is removed.
    fn refuse(&self, topic: &WatchTopic, generation: u64, next_watch: u64, problem: Problem) -> bool {
        let a = topic.auction().map(Id::as_str);
        let frame = encode(&ServerFrame::Problem { problem, a, id: None });
        let mut topics = self.topics.lock();
        let Some(watched) = topics.get_mut(topic).filter(|watched| watched.generation == generation) else {
            return true;
        };
        let refused: Vec<_> = watched.watchers.extract_if(|number, _| *number < next_watch).collect();
        let is_unwatched = watched.watchers.is_empty();
        if is_unwatched {
            topics.remove(topic);
        }
        drop(topics);
        for (_, watcher) in refused {
            watcher.queue.enqueue_frame(frame.clone());
        }
        is_unwatched
    }

    /// Removes the watches that were refused.
    pub(crate) fn discard_refused(&self, watches: &mut Vec<Watch>) {
        let topics = self.topics.lock();
        let is_refused = |watch: &mut Watch| {
            let watched = topics.get(&watch.topic);
            watched.is_none_or(|watched| !watched.watchers.contains_key(&watch.number))
        };
        let refused: Vec<_> = watches.extract_if(.., is_refused).collect();
        // Dropping a watch takes the lock.
        drop(topics);
        drop(refused);
    }

    fn publish(&self, topic: &WatchTopic, generation: u64, update: Update) {
        let mut topics = self.topics.lock();
        let Some(watched) = topics.get_mut(topic).filter(|watched| watched.generation == generation) else {
            return;
        };
        let delivery = |watcher: &Watcher| {
            let frame = update.frame_for(watcher.user.as_ref(), watched.latest.as_ref())?;
            Some((watcher.queue.clone(), frame))
        };
        let deliveries: Vec<_> = watched.watchers.values().filter_map(delivery).collect();
        watched.latest = Some(update);
        drop(topics);
        for (queue, frame) in deliveries {
            queue.enqueue_frame(frame);
        }
    }
}

/// One socket's watch of a topic. It ends when it is dropped.
pub(crate) struct Watch {
    updates: Arc<LiveUpdates>,
    pub(crate) topic: WatchTopic,
    number: u64,
}

impl Drop for Watch {
    fn drop(&mut self) {
        let mut topics = self.updates.topics.lock();
        let Some(watched) = topics.get_mut(&self.topic) else {
            return;
        };
        watched.watchers.remove(&self.number);
        if watched.watchers.is_empty() {
            watched.task.abort();
            topics.remove(&self.topic);
        }
    }
}
