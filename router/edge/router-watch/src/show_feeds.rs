//! The shows that have viewers on this edge, and the delivery of their `show` and `show_delta` frames.
//!
//! A socket is only woken, and then takes the latest state, so a slow viewer queues nothing. It gets the deltas that it
//! has missed, or the whole show if they are no longer kept.

use auction::AuctionId;
use axum::extract::ws::Utf8Bytes;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use router_core::http::problem::{EdgeCode, Problem};
use site_types::ids::ShowId;
use std::{
    collections::HashMap,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};
use tokio::{
    sync::{Notify, watch},
    task::AbortHandle,
    time,
};

/// Deltas that are kept for sockets that lag.
const DELTAS_MAX: usize = 16;

/// One version of a show, as sockets need it.
pub struct ShowUpdate {
    /// Counts this feed's updates.
    number: usize,
    frame: Utf8Bytes,
    /// The latest deltas, of which the last leads to this version.
    deltas: Vec<Utf8Bytes>,
    /// The live lot.
    pub current: Option<AuctionId>,
    /// The lots that have started.
    pub started: Vec<AuctionId>,
    pub has_ended: bool,
}

impl ShowUpdate {
    /// The frames that bring a client to this version. `known` is the update that it has, if it accepts deltas.
    pub fn frames_after(&self, known: Option<usize>) -> &[Utf8Bytes] {
        let first = known.and_then(|known| self.deltas.len().checked_sub(self.number - known));
        first.map_or(std::slice::from_ref(&self.frame), |first| &self.deltas[first..])
    }

    pub fn number(&self) -> usize {
        self.number
    }
}

/// Creates the task that publishes a show. The task is aborted when the last subscription ends.
pub type ShowSource = Box<dyn Fn(ShowId, ShowPublisher) -> BoxFuture<'static, ()> + Send + Sync>;

type Latest = Option<Arc<ShowUpdate>>;

/// A show that has viewers on this edge.
struct ShowFeed {
    latest: watch::Receiver<Latest>,
    sockets: HashMap<u64, Arc<Notify>>,
    task: AbortHandle,
}

/// The show feeds of an edge.
pub struct ShowFeeds {
    source: ShowSource,
    /// How long a subscriber waits for the first version.
    timeout: Duration,
    feeds: Mutex<HashMap<ShowId, ShowFeed>>,
    next_socket: AtomicU64,
}

impl ShowFeeds {
    pub fn new(source: ShowSource, timeout: Duration) -> ShowFeeds {
        ShowFeeds {
            source,
            timeout,
            feeds: Mutex::default(),
            next_socket: AtomicU64::new(0),
        }
    }

    /// Subscribes a socket, which `wake` wakes after each change. Returns once the first version is known.
    pub async fn subscribe(self: &Arc<Self>, show: &ShowId, wake: Arc<Notify>) -> Result<ShowSubscription, Problem> {
        let mut subscription = self.register(show, wake);
        let first = async { subscription.latest.wait_for(Option::is_some).await.is_ok() };
        if time::timeout(self.timeout, first).await != Ok(true) {
            return Err(Problem::edge(EdgeCode::Unavailable));
        }
        subscription.latest.mark_changed();
        Ok(subscription)
    }

    fn register(self: &Arc<Self>, show: &ShowId, wake: Arc<Notify>) -> ShowSubscription {
        let socket = self.next_socket.fetch_add(1, Ordering::Relaxed);
        let mut feeds = self.feeds.lock();
        let feed = feeds.entry(show.clone()).or_insert_with(|| {
            let (updates, latest) = watch::channel(None);
            let publisher = ShowPublisher {
                feeds: self.clone(),
                show: show.clone(),
                updates,
            };
            ShowFeed {
                latest,
                sockets: HashMap::new(),
                task: erased::spawn((self.source)(show.clone(), publisher)).abort_handle(),
            }
        });
        feed.sockets.insert(socket, wake);
        ShowSubscription {
            feeds: self.clone(),
            show: show.clone(),
            socket,
            latest: feed.latest.clone(),
        }
    }
}

/// A new version of a show, from which the feed builds its next [`ShowUpdate`].
pub struct ShowVersion {
    pub frame: Utf8Bytes,
    /// The change from the previous version, unless this is the first.
    pub delta: Option<Utf8Bytes>,
    pub current: Option<AuctionId>,
    pub started: Vec<AuctionId>,
    pub has_ended: bool,
}

/// The handle through which a show's task reaches its viewers.
pub struct ShowPublisher {
    feeds: Arc<ShowFeeds>,
    show: ShowId,
    updates: watch::Sender<Latest>,
}

impl ShowPublisher {
    pub fn publish(&self, version: ShowVersion) {
        let previous = self.updates.borrow().clone();
        let number = previous.as_ref().map_or(0, |old| old.number + 1);
        let mut deltas = previous.map(|old| old.deltas.clone()).unwrap_or_default();
        deltas.extend(version.delta);
        deltas.drain(..deltas.len().saturating_sub(DELTAS_MAX));
        self.updates.send_replace(Some(Arc::new(ShowUpdate {
            number,
            deltas,
            frame: version.frame,
            current: version.current,
            started: version.started,
            has_ended: version.has_ended,
        })));
        let sockets: Vec<Arc<Notify>> = match self.feeds.feeds.lock().get(&self.show) {
            Some(feed) => feed.sockets.values().cloned().collect(),
            None => Vec::new(),
        };
        sockets.iter().for_each(|socket| socket.notify_one());
    }
}

/// One socket's subscription to a show. It ends when it is dropped.
pub struct ShowSubscription {
    feeds: Arc<ShowFeeds>,
    show: ShowId,
    socket: u64,
    latest: watch::Receiver<Latest>,
}

impl ShowSubscription {
    /// The latest version, unless this socket has already taken it.
    pub fn take_update(&mut self) -> Option<Arc<ShowUpdate>> {
        if !self.latest.has_changed().unwrap_or(false) {
            return None;
        }
        self.latest.borrow_and_update().clone()
    }
}

impl Drop for ShowSubscription {
    fn drop(&mut self) {
        let mut feeds = self.feeds.feeds.lock();
        let Some(feed) = feeds.get_mut(&self.show) else {
            return;
        };
        feed.sockets.remove(&self.socket);
        if feed.sockets.is_empty() {
            feed.task.abort();
            feeds.remove(&self.show);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_socket_gets_the_deltas_that_it_missed_or_else_the_whole_show() {
        let update = ShowUpdate {
            number: 5,
            frame: "whole".into(),
            deltas: vec!["to 4".into(), "to 5".into()],
            current: None,
            started: Vec::new(),
            has_ended: false,
        };
        assert_eq!(update.frames_after(Some(4)), ["to 5"]);
        assert_eq!(update.frames_after(Some(3)), ["to 4", "to 5"]);
        assert_eq!(update.frames_after(Some(2)), ["whole"]);
        assert_eq!(update.frames_after(None), ["whole"]);
    }
}
