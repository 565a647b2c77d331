//! The watched topics of an edge: starts a topic's task for its first watcher, and stops it after the last.

use crate::topic::{AuctionVisibility, Update, WatchTopic};
use auction::{AuctionId, Id};
use axum::extract::ws::Utf8Bytes;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use router_core::{
    frames::{ServerFrame, encode},
    http::problem::Problem,
    options::Options,
};
use std::{
    collections::HashMap,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};
use tokio::task::AbortHandle;

/// A socket's queue of frames that are never dropped.
pub trait FrameQueue: Send + Sync {
    fn enqueue_frame(&self, frame: Utf8Bytes);
}

/// Creates the task that publishes a topic, given the topic's key. The task is aborted when the last watch ends.
pub type TopicSource<Key> = Box<dyn Fn(Key, TopicPublisher) -> BoxFuture<'static, ()> + Send + Sync>;

/// The source of each [`WatchTopic`]. These are fields, so that a topic without a source does not compile.
pub struct TopicSources {
    pub media: TopicSource<AuctionId>,
    pub order: TopicSource<AuctionId>,
    pub bidders: TopicSource<AuctionId>,
    pub account: TopicSource<Id>,
    pub inbox: TopicSource<Id>,
    pub summary: TopicSource<Id>,
    pub staff_queues: TopicSource<()>,
    pub terms: TopicSource<AuctionId>,
    pub ended: TopicSource<Id>,
}

/// The handle through which a topic's task reaches its watchers.
pub struct TopicPublisher {
    pub updates: Arc<LiveUpdates>,
    pub(crate) topic: WatchTopic,
    pub(crate) generation: u64,
}

impl TopicPublisher {
    /// Sends a new version to the watchers for whom it changes something.
    pub fn publish(&self, update: Update) {
        self.updates.publish(&self.topic, self.generation, update);
    }
}

struct Watcher {
    user: Option<Id>,
    queue: Arc<dyn FrameQueue>,
}

/// A topic that has watchers.
struct WatchedTopic {
    /// The number of the first watch. It keeps an aborted task from publishing to a successor.
    generation: u64,
    watchers: HashMap<u64, Watcher>,
    latest: Option<Update>,
    /// The last frame of [`LiveUpdates::notify`].
    notice: Option<Utf8Bytes>,
    task: AbortHandle,
}

/// The watched topics of an edge.
pub struct LiveUpdates {
    options: Arc<Options>,
    sources: TopicSources,
    pub(crate) visibility: Arc<dyn AuctionVisibility>,
    topics: Mutex<HashMap<WatchTopic, WatchedTopic>>,
    pub(crate) next_watch: AtomicU64,
}

impl LiveUpdates {
    pub fn new(options: Arc<Options>, sources: TopicSources, visibility: Arc<dyn AuctionVisibility>) -> LiveUpdates {
        LiveUpdates {
            options,
            sources,
            visibility,
            topics: Mutex::default(),
            next_watch: AtomicU64::new(0),
        }
    }

    /// Sends the topic's current version, if it concerns `user`, and then each change. `None` if this edge watches too
    /// many topics.
    pub fn watch(self: &Arc<Self>, topic: WatchTopic, user: Option<Id>, queue: Arc<dyn FrameQueue>) -> Option<Watch> {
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
            notice: None,
            task: self.spawn_source(&topic, number),
        });
        let latest = watched.latest.as_ref();
        if let Some(frame) = latest.and_then(|latest| latest.frame_for(user.as_ref(), None)) {
            queue.enqueue_frame(frame);
        }
        // A private version makes the watcher fetch everything, but a value may be older than the notice.
        if let (Some(Update::Public(_)), Some(notice)) = (latest, &watched.notice) {
            queue.enqueue_frame(notice.clone());
        }
        watched.watchers.insert(number, Watcher { user, queue });
        Some(Watch {
            updates: self.clone(),
            topic,
            number,
        })
    }

    fn spawn_source(self: &Arc<Self>, topic: &WatchTopic, generation: u64) -> AbortHandle {
        let publisher = TopicPublisher {
            updates: self.clone(),
            topic: topic.clone(),
            generation,
        };
        let sources = &self.sources;
        let task = match topic.clone() {
            WatchTopic::Media(auction) => (sources.media)(auction, publisher),
            WatchTopic::Order(auction) => (sources.order)(auction, publisher),
            WatchTopic::Bidders(auction) => (sources.bidders)(auction, publisher),
            WatchTopic::Account(user) => (sources.account)(user, publisher),
            WatchTopic::Inbox(user) => (sources.inbox)(user, publisher),
            WatchTopic::Summary(user) => (sources.summary)(user, publisher),
            WatchTopic::Terms(auction) => (sources.terms)(auction, publisher),
            WatchTopic::Ended(room) => (sources.ended)(room, publisher),
            WatchTopic::StaffQueues => (sources.staff_queues)((), publisher),
        };
        erased::spawn(task).abort_handle()
    }

    /// Sends a frame to every watcher of these topics, without changing their versions.
    pub fn notify(&self, topics: impl Iterator<Item = WatchTopic>, frame: &Utf8Bytes) {
        let mut queues = Vec::new();
        let mut all = self.topics.lock();
        for topic in topics {
            if let Some(watched) = all.get_mut(&topic) {
                watched.notice = Some(frame.clone());
                queues.extend(watched.watchers.values().map(|watcher| watcher.queue.clone()));
            }
        }
        drop(all);
        for queue in queues {
            queue.enqueue_frame(frame.clone());
        }
    }

    /// Ends the topic's watches with numbers below `next_watch` and sends them `problem`. Returns whether none is left,
    /// in which case the topic is removed.
    pub(crate) fn refuse(&self, topic: &WatchTopic, generation: u64, next_watch: u64, problem: Problem) -> bool {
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
    pub fn discard_refused(&self, watches: &mut Vec<Watch>) {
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
pub struct Watch {
    updates: Arc<LiveUpdates>,
    pub topic: WatchTopic,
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
