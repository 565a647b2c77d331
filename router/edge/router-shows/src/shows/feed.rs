//! The `show` and `show_delta` frames. One task per show on each edge reads the record and encodes them for all of its
//! viewers.
//!
//! A socket is only woken, and then takes the latest state, so a slow viewer queues nothing. It gets the deltas that it
//! has missed, or the whole show if they are no longer kept.

use super::{ShowDirectory, delta, directory::Lookups};
use api::LotStatus;
use auction::AuctionId;
use axum::extract::ws::Utf8Bytes;
use commerce::{
    Context,
    ids::ShowId,
    shows::{self, Show},
};
use futures_util::{StreamExt as _, future::join3};
use marketplace::topic::Topic;
use parking_lot::Mutex;
use router_core::{
    frames::{ServerFrame, encode},
    http::problem::{EdgeCode, Problem},
    metrics,
};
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

/// How often a starting lot is read. Viewers then get the lot even if the show's shard cannot record that it opened.
const STARTING_POLL: Duration = Duration::from_millis(50);
/// How often covers are looked up again, because images are processed in the background and their URLs expire.
const LOOKUP_INTERVAL: Duration = Duration::from_secs(10);
const RETRY_DELAY: Duration = Duration::from_millis(250);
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

fn encode_delta(old: &api::Show, new: &mut api::Show) -> Utf8Bytes {
    let lots = std::mem::take(&mut new.lots);
    let frame = encode(&ServerFrame::ShowDelta {
        a: &new.id,
        show: new,
        removed: delta::removed(&old.lots, &lots),
        placed: delta::placed(&old.lots, &lots),
    });
    new.lots = lots;
    frame
}

/// Reads a show, and retries until that succeeds.
async fn read_with_retries(cx: &Context, id: &ShowId) -> Show {
    loop {
        match shows::get(cx, id).await {
            Ok(stored) => return stored.value,
            Err(error) => tracing::debug!(show = %id, %error, "failed to read a show"),
        }
        time::sleep(RETRY_DELAY).await;
    }
}

type Latest = Option<Arc<ShowUpdate>>;

/// A show that has viewers on this edge.
pub struct ShowFeed {
    latest: watch::Receiver<Latest>,
    sockets: HashMap<u64, Arc<Notify>>,
    task: AbortHandle,
}

/// The show feeds of an edge.
pub struct ShowFeeds {
    pub show_directory: Arc<ShowDirectory>,
    pub feeds: Mutex<HashMap<ShowId, ShowFeed>>,
    pub next_socket: AtomicU64,
}

impl ShowFeeds {
    /// Subscribes a socket, which `wake` wakes after each change. Returns once the first version is known.
    pub async fn subscribe(self: &Arc<Self>, show: &ShowId, wake: Arc<Notify>) -> Result<ShowSubscription, Problem> {
        let mut subscription = self.register(show, wake);
        let timeout = Duration::from_millis(self.show_directory.options.deadline_ms);
        let first = async { subscription.latest.wait_for(Option::is_some).await.is_ok() };
        if time::timeout(timeout, first).await != Ok(true) {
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
            ShowFeed {
                latest,
                sockets: HashMap::new(),
                task: tokio::spawn(self.clone().run(show.clone(), updates)).abort_handle(),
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

    /// Runs until the last subscription aborts it. Lookups have their own loop, so that they never delay a lot.
    async fn run(self: Arc<Self>, id: ShowId, updates: watch::Sender<Latest>) {
        let directory = &self.show_directory;
        let show = read_with_retries(&directory.commerce, &id).await;
        let lookups = watch::Sender::new(directory.look_up(&show, &show.lots).await);
        let shows = watch::Sender::new(show);
        let record = self.follow_record(&id, &shows);
        let refresh = self.refresh_lookups(shows.subscribe(), &lookups);
        let publish = self.publish_changes(shows.subscribe(), lookups.subscribe(), &updates);
        Box::pin(join3(record, refresh, publish)).await;
    }

    /// Keeps `latest` up to date. Never returns.
    async fn follow_record(&self, id: &ShowId, latest: &watch::Sender<Show>) {
        let directory = &self.show_directory;
        let mut changes = directory.routes.changes(Topic::Records(id.as_id().clone()));
        while changes.next().await.is_some() {
            // The revision is not compared, because a restore from a backup lowers it.
            let show = read_with_retries(&directory.commerce, id).await;
            latest.send_if_modified(|known| std::mem::replace(known, show) != *known);
        }
    }

    async fn refresh_lookups(&self, mut shows: watch::Receiver<Show>, lookups: &watch::Sender<Lookups>) {
        loop {
            let _ = time::timeout(LOOKUP_INTERVAL, shows.changed()).await;
            let show = shows.borrow_and_update().clone();
            let found = self.show_directory.look_up(&show, &show.lots).await;
            lookups.send_modify(|known| *known = found.or_earlier(known, &show));
        }
    }

    async fn publish_changes(
        &self,
        mut shows: watch::Receiver<Show>,
        mut lookups: watch::Receiver<Lookups>,
        updates: &watch::Sender<Latest>,
    ) {
        let mut show = shows.borrow_and_update().clone();
        let mut published: Option<api::Show> = None;
        loop {
            if show.first_with(LotStatus::Starting).is_some() {
                self.show_directory.observe(&mut show).await;
            }
            let is_starting = show.first_with(LotStatus::Starting).is_some();
            let mut body = lookups.borrow_and_update().body(&show);
            // A frame goes to the whole audience, so neither a new version number nor a starting lot is worth one.
            let is_new = published.as_mut().is_none_or(|published| {
                published.version = body.version;
                !is_starting && *published != body
            });
            if is_new {
                let delta = published.as_ref().map(|old| encode_delta(old, &mut body));
                self.publish(&show, &body, delta, updates);
                published = Some(body);
            }
            tokio::select! {
                _ = shows.changed() => show = shows.borrow_and_update().clone(),
                _ = lookups.changed() => {}
                () = time::sleep(STARTING_POLL), if is_starting => {}
            }
        }
    }

    fn publish(&self, show: &Show, body: &api::Show, delta: Option<Utf8Bytes>, updates: &watch::Sender<Latest>) {
        metrics::encoded();
        let a = show.id.as_id().as_str();
        let previous = updates.borrow().clone();
        let (number, mut deltas) = previous.map_or((0, Vec::new()), |old| (old.number + 1, old.deltas.clone()));
        deltas.extend(delta);
        deltas.drain(..deltas.len().saturating_sub(DELTAS_MAX));
        updates.send_replace(Some(Arc::new(ShowUpdate {
            number,
            deltas,
            has_ended: body.phase == api::ShowPhase::Ended,
            frame: encode(&ServerFrame::Show { a, show: body }),
            current: show.first_with(LotStatus::Live).map(|lot| lot.auction.clone()),
            started: show.started().iter().map(|lot| lot.auction.clone()).collect(),
        })));
        let feeds = self.feeds.lock();
        let sockets: Vec<Arc<Notify>> = match feeds.get(&show.id) {
            Some(feed) => feed.sockets.values().cloned().collect(),
            None => Vec::new(),
        };
        drop(feeds);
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
