//! `StreamHub`: one auction's stream on this node, and its fan-out to workers and child relays.
//!
//! ```text
//!   publisher or trunk --push--> Track (ring buffer, latest GOP, keyframe request throttle)
//!                                  |-- wakeup --> workers with viewers of this hub (each viewer has a cursor in the ring)
//!                                  '-- packet --> trunk (one copy per child relay)
//! ```
//!
//! Each track has one writer: the publisher's task or the relay socket's. Readers hold the track's lock only to clone a
//! few `Arc`s. A wakeup carries no packet, so worker queues cannot fill up with media: a busy worker finds several
//! packets in the ring at once.

pub(crate) mod capture_time;
mod fence;
pub(crate) mod tap;
mod track;

pub(crate) use track::{StoredPacket, Track};

use crate::metrics;
use crate::stream::fence::StreamFence;
use crate::stream::tap::Tap;
use arc_swap::{ArcSwap, ArcSwapOption};
use bytes::Bytes;
use forward::congestion::simulcast::{self, Layer};
use forward::relay::subscription::Demand;
use forward::relay::tracks::{TrackSet, TrackSubscriptions};
use forward::rtp::Header;
use parking_lot::Mutex;
use std::ops::Deref;
use std::sync::atomic::{AtomicU8, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

/// Monotonic time since the SFU started. All times passed to `forward` come from this clock.
#[derive(Clone, Copy, Debug)]
pub(crate) struct MediaClock(pub(crate) Instant);

impl MediaClock {
    pub(crate) fn ms(self) -> u64 {
        self.0.elapsed().as_millis() as u64
    }

    pub(crate) fn us(self) -> i64 {
        self.us_at(Instant::now())
    }

    /// The reading at a past or future instant. Negative before the clock's start.
    pub(crate) fn us_at(self, at: Instant) -> i64 {
        let since = at.saturating_duration_since(self.0).as_micros() as i64;
        since - self.0.saturating_duration_since(at).as_micros() as i64
    }
}

/// Counts a local viewer's interest in a track. A relay stays subscribed to the track while any guard exists.
pub(crate) struct TrackGuard {
    hub: Arc<StreamHub>,
    pub(crate) track: Arc<Track>,
}

impl TrackGuard {
    pub(crate) fn new(hub: &Arc<StreamHub>, track: &Arc<Track>) -> TrackGuard {
        if track.guards.fetch_add(1, Ordering::AcqRel) == 0 {
            hub.update_wanted_tracks();
        }
        TrackGuard {
            hub: hub.clone(),
            track: track.clone(),
        }
    }
}

impl Deref for TrackGuard {
    type Target = Arc<Track>;

    fn deref(&self) -> &Arc<Track> {
        &self.track
    }
}

impl Drop for TrackGuard {
    fn drop(&mut self) {
        if self.track.guards.fetch_sub(1, Ordering::AcqRel) == 1 {
            self.hub.update_wanted_tracks();
        }
    }
}

/// Sends keyframe requests upstream, to the publisher or the parent relay.
pub(crate) trait KeyframeSource: Send + Sync {
    /// Requests a keyframe. The caller has already coalesced and throttled the requests.
    fn request_keyframe(&self, track: u8);
}

/// One publication, from its first packet until its publisher leaves.
pub(crate) struct LiveStream {
    pub(crate) id: String,
    /// Identifies the stream in trunk frames.
    pub(crate) number: u64,
    pub(crate) epoch: u32,
    /// Whether the publisher is connected to this node.
    pub(crate) origin: bool,
    /// Grows as tracks appear, and never shrinks.
    pub(crate) tracks: ArcSwap<Vec<Arc<Track>>>,
    pub(crate) source: Box<dyn KeyframeSource>,
    /// Set if this node records the stream.
    pub(crate) tap: OnceLock<Tap>,
}

impl LiveStream {
    pub(crate) fn track(&self, number: u8) -> Option<Arc<Track>> {
        self.tracks.load().iter().find(|t| t.number == number).cloned()
    }

    pub(crate) fn video(&self) -> Option<Arc<Track>> {
        self.tracks.load().iter().find(|t| t.codec.is_video()).cloned()
    }

    /// The tracks that do not fit a trunk on the way to this node.
    pub(crate) fn withheld(&self) -> TrackSet {
        let tracks = self.tracks.load();
        let withheld = tracks.iter().filter(|track| track.is_withheld());
        withheld.fold(TrackSet::NONE, |all, track| all.with(track.number))
    }

    /// The active simulcast layers, lowest first, without the upper ones that are withheld. Empty without simulcast.
    pub(crate) fn layers(&self, now: u64) -> Vec<Layer> {
        let tracks = self.tracks.load();
        let named = tracks.iter().filter(|track| !track.layer.is_empty());
        let mut layers: Vec<Layer> = named.map(|track| track.layer_status(now)).collect();
        simulcast::sort(&mut layers);
        let withheld = self.withheld();
        let lowest = layers.first().map(|layer| layer.track);
        layers.retain(|layer| Some(layer.track) == lowest || !withheld.contains(layer.track));
        layers
    }

    /// The tracks needed on this node: every non-simulcast track, every layer with a viewer, and the lowest layer, on
    /// which the next viewer will start.
    fn needed(&self, now: u64) -> TrackSet {
        let lowest = self.layers(now).first().map(|layer| layer.track);
        let tracks = self.tracks.load();
        let needed = tracks.iter().filter(|track| {
            let followed = track.guards.load(Ordering::Acquire) > 0;
            track.layer.is_empty() || followed || Some(track.number) == lowest
        });
        needed.fold(TrackSet::NONE, |all, track| all.with(track.number))
    }

    /// Adds a track unless one with its number exists.
    pub(crate) fn add(&self, track: Arc<Track>) {
        self.tracks.rcu(|tracks| {
            let mut tracks = Vec::clone(tracks);
            if tracks.iter().all(|t| t.number != track.number) {
                tracks.push(track.clone());
            }
            tracks
        });
    }
}

/// Why a worker is woken. The values are bit masks: a wakeup is redundant if all its bits are pending.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Wakeup {
    /// Audio has arrived. A busy worker lets it wait for the next frame.
    Audio = 0b001,
    /// Part of a video frame has arrived. The worker waits briefly for the rest, to send it in one batch.
    FrameStarted = 0b010,
    /// A frame is complete, or the stream has changed.
    Immediate = 0b111,
}

/// Wakes one worker. Returns false if its queue is full.
pub(crate) struct WorkerWaker {
    pub(crate) wake: Box<dyn Fn(&Arc<StreamHub>, Wakeup) -> bool + Send + Sync>,
}

/// Forwards packets to child relays.
pub(crate) trait RelaySink: Send + Sync {
    fn forward(&self, nodes: &[u64], live: &LiveStream, track: &Track, sequence: u64, stored: &Arc<StoredPacket>);
}

/// The part of a hub's state that other tasks watch.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct HubStatus {
    /// Id and track count of the live stream.
    pub(crate) live: Option<(String, usize)>,
    /// The origin node, according to the auction.
    pub(crate) origin: Option<u64>,
    /// Whether a publisher is connected to this node.
    pub(crate) local: bool,
    /// Whether a viewer or child relay wants the stream.
    pub(crate) wanted: bool,
    /// The tracks that this node and its children need.
    pub(crate) tracks: TrackSet,
}

/// One auction's stream on this node. It outlives individual publications.
pub(crate) struct StreamHub {
    pub(crate) auction: String,
    pub(crate) live: ArcSwapOption<LiveStream>,
    pub(crate) demand: Mutex<Demand>,
    /// Per worker: its pending `Wakeup` bits and its number of viewers of this hub.
    pending: Vec<(AtomicU8, AtomicU64)>,
    workers: Arc<Vec<WorkerWaker>>,
    children: Arc<dyn RelaySink>,
    /// The tracks that each child relay subscribes to.
    child_tracks: Mutex<TrackSubscriptions>,
    /// Child nodes indexed by track number: a lock-free snapshot for the packet path.
    children_by_track: ArcSwap<Vec<Vec<u64>>>,
    pub(crate) status: watch::Sender<HubStatus>,
    /// The local publisher of the live stream.
    pub(crate) publisher: Mutex<Option<PublisherHandle>>,
    /// Publishers that are connecting or connected. They keep the hub from being removed.
    pub(crate) pins: AtomicU64,
    /// The parent whose packets this node accepts, if the stream is relayed.
    pub(crate) parent: watch::Sender<Option<u64>>,
    pub(crate) fence: Mutex<StreamFence>,
    /// Stops the hub's upstream task.
    pub(crate) stop: CancellationToken,
    pub(crate) replay_age_ms: u64,
    pub(crate) preview: tokio::sync::Mutex<Option<CachedPreview>>,
    clock: MediaClock,
}

/// The latest still frame of a publication. See `media::preview`.
pub(crate) struct CachedPreview {
    pub(crate) stream: String,
    pub(crate) refresh_at: tokio::time::Instant,
    pub(crate) file: Option<Bytes>,
}

/// Identifies and stops a hub's local publisher.
pub(crate) struct PublisherHandle {
    pub(crate) session: String,
    pub(crate) stop: CancellationToken,
    /// Whether the auction has named this node as the origin. After that, a different origin means that the seller
    /// moved.
    pub(crate) confirmed: bool,
}

impl StreamHub {
    pub(crate) fn new(
        auction: &str,
        workers: Arc<Vec<WorkerWaker>>,
        children: Arc<dyn RelaySink>,
        clock: MediaClock,
        replay_age: Duration,
    ) -> Arc<StreamHub> {
        Arc::new(StreamHub {
            publisher: Mutex::new(None),
            pins: AtomicU64::new(0),
            parent: watch::channel(None).0,
            fence: Mutex::default(),
            stop: CancellationToken::new(),
            replay_age_ms: replay_age.as_millis() as u64,
            preview: tokio::sync::Mutex::default(),
            auction: auction.into(),
            live: ArcSwapOption::empty(),
            demand: Mutex::new(Demand::default()),
            pending: workers.iter().map(|_| Default::default()).collect(),
            workers,
            children,
            child_tracks: Mutex::default(),
            children_by_track: ArcSwap::default(),
            status: watch::channel(HubStatus::default()).0,
            clock,
        })
    }

    /// Caches an incoming packet and fans it out to the recorder, the HLS packager, child relays and workers.
    pub(crate) fn push(self: &Arc<StreamHub>, live: &Arc<LiveStream>, track: &Track, sequence: u64, raw: Bytes) {
        let Ok(header) = Header::parse(&raw) else {
            metrics::dropped("malformed");
            return;
        };
        let at = Instant::now();
        let stored = Arc::new(StoredPacket { raw, header, at });
        let (fresh, should_request) = track.insert(sequence, stored.clone(), self.clock.ms());
        if should_request {
            live.source.request_keyframe(track.number);
        }
        if !fresh {
            return;
        }
        if let Some(tap) = live.tap.get() {
            tap.offer(track.number, sequence, &stored);
        }
        if let Some(tap) = track.hls_tap.load().as_ref() {
            tap.offer(track.number, sequence, &stored);
        }
        if stored.header.marker && track.codec.is_video() {
            track
                .capture
                .frame_completed(stored.header.timestamp, self.clock.us_at(stored.at));
        }
        let children_by_track = self.children_by_track.load();
        if let Some(nodes) = children_by_track
            .get(usize::from(track.number))
            .filter(|nodes| !nodes.is_empty())
        {
            self.children.forward(nodes, live, track, sequence, &stored);
        }
        self.wake_workers(match (track.codec.is_video(), stored.header.marker) {
            (false, _) => Wakeup::Audio,
            (true, false) => Wakeup::FrameStarted,
            (true, true) => Wakeup::Immediate,
        });
    }

    /// Wakes each worker that has viewers of this hub, unless an equal or stronger wakeup is pending.
    fn wake_workers(self: &Arc<StreamHub>, wakeup: Wakeup) {
        for (waker, (pending, viewers)) in self.workers.iter().zip(&self.pending) {
            let bits = wakeup as u8;
            let needed = viewers.load(Ordering::Relaxed) > 0 && pending.fetch_or(bits, Ordering::AcqRel) & bits != bits;
            if needed && !(waker.wake)(self, wakeup) {
                // The worker's queue is full. The next packet retries.
                pending.store(0, Ordering::Release);
            }
        }
    }

    /// Clears a worker's pending wakeup, so that the next packet wakes it again.
    pub(crate) fn clear_wakeup(&self, worker: usize) {
        if let Some((pending, _)) = self.pending.get(worker) {
            pending.store(0, Ordering::Release);
        }
    }

    pub(crate) fn count_worker_viewer(&self, worker: usize, joined: bool) {
        if let Some((_, viewers)) = self.pending.get(worker) {
            if joined {
                viewers.fetch_add(1, Ordering::Relaxed);
            } else {
                viewers.fetch_sub(1, Ordering::Relaxed);
            }
        }
    }

    /// Requests a keyframe for a viewer or child relay, subject to the track's throttle.
    pub(crate) fn request_keyframe(&self, live: &LiveStream, track: &Track) {
        if track.admit_keyframe_request(self.clock.ms()) {
            live.source.request_keyframe(track.number);
        }
    }

    /// Replaces or clears the live stream. Also call this after adding tracks to it.
    pub(crate) fn set_live(self: &Arc<StreamHub>, live: Option<Arc<LiveStream>>) {
        let named = live.as_ref().map(|live| (live.id.clone(), live.tracks.load().len()));
        let id = |live: &Option<(String, usize)>| live.as_ref().map(|(id, _)| id.clone());
        if id(&self.status.borrow().live) != id(&named) {
            self.demand(Demand::reset_stream);
        }
        self.live.store(live);
        self.status
            .send_if_modified(|status| std::mem::replace(&mut status.live, named.clone()) != named);
        self.update_wanted_tracks();
        self.wake_workers(Wakeup::Immediate);
    }

    /// Clears the live stream if it is still `id`. Returns whether it was.
    pub(crate) fn clear_live(self: &Arc<StreamHub>, id: &str) -> bool {
        let current = self.live.load().as_ref().is_some_and(|live| live.id == id);
        if current {
            self.set_live(None);
        }
        current
    }

    /// Modifies the set of viewers and leases, and propagates the change to the packet path and the upstream task.
    pub(crate) fn demand<R>(&self, change: impl FnOnce(&mut Demand) -> R) -> R {
        let mut demand = self.demand.lock();
        let result = change(&mut demand);
        let nodes: Vec<u64> = demand.forwarding_to().collect();
        let children_by_track = self.child_tracks.lock().by_track(&nodes);
        if **self.children_by_track.load() != children_by_track {
            self.children_by_track.store(Arc::new(children_by_track));
        }
        let wanted = demand.is_wanted();
        drop(demand);
        self.status
            .send_if_modified(|status| std::mem::replace(&mut status.wanted, wanted) != wanted);
        self.update_wanted_tracks();
        result
    }

    /// Sets the tracks that a child relay subscribes to.
    pub(crate) fn set_child_tracks(&self, node: u64, tracks: TrackSet) {
        let nodes: Vec<u64> = self.demand.lock().leased().collect();
        self.child_tracks.lock().set(node, tracks, &nodes);
        self.demand(|_| {});
    }

    pub(crate) fn child_tracks_of(&self, node: u64) -> TrackSet {
        self.child_tracks.lock().get(node)
    }

    /// Sets the tracks that the parent withholds. This node unsubscribes from them, so that they start afresh later.
    pub(crate) fn set_withheld(&self, live: &LiveStream, withheld: TrackSet) {
        if live.withheld() != withheld {
            for track in live.tracks.load().iter() {
                track.withheld.store(withheld.contains(track.number), Ordering::Relaxed);
            }
            self.update_wanted_tracks();
        }
    }

    /// Recomputes the tracks needed by this node and its children, and notifies the upstream task.
    pub(crate) fn update_wanted_tracks(&self) {
        let live = self.live.load();
        let local = live.as_ref().map_or(TrackSet::ALL, |live| live.needed(self.clock.ms()));
        let nodes: Vec<u64> = self.demand.lock().leased().collect();
        let withheld = live.as_ref().map_or(TrackSet::NONE, |live| live.withheld());
        let tracks = local.union(self.child_tracks.lock().union(&nodes)).without(withheld);
        self.status.send_if_modified(|status| {
            let before = std::mem::replace(&mut status.tracks, tracks);
            if let Some(relayed) = live.as_ref().filter(|live| !live.origin) {
                let known = relayed.tracks.load();
                let back = |track: &&Arc<Track>| tracks.contains(track.number) && !before.contains(track.number);
                known.iter().filter(back).for_each(|track| track.clear_cache());
            }
            before != tracks
        });
    }

    /// Whether the hub has no publisher, stream, viewer or child, and can be removed.
    pub(crate) fn is_idle(&self) -> bool {
        let status = self.status.borrow();
        !status.local && !status.wanted && status.live.is_none() && self.pins.load(Ordering::Acquire) == 0
    }
}

#[cfg(test)]
mod tests;
