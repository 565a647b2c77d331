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
mod resolution;

use crate::metrics;
use crate::record::tap::Tap;
use crate::stream::capture_time::Capture;
use crate::stream::fence::Fence;
use crate::stream::resolution;
use arc_swap::{ArcSwap, ArcSwapOption};
use bytes::Bytes;
use forward::Codec;
use forward::keyframe::KeyframeGate;
use forward::layers::{self, Layer, Meter};
use forward::parity::Parity;
use forward::replay::Group;
use forward::ring::{Inserted, Ring};
use forward::rtp::Header;
use forward::subscription::Demand;
use forward::tracks::{Tracks, Wants};
use parking_lot::Mutex;
use std::ops::Deref;
use std::sync::atomic::{AtomicU8, AtomicU16, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

/// Monotonic time since the SFU started. All times passed to `forward` come from this clock.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Clock(pub(crate) Instant);

impl Clock {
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

/// A received RTP packet with its parsed header and arrival time.
#[derive(Debug)]
pub(crate) struct Stored {
    pub(crate) raw: Bytes,
    pub(crate) header: Header,
    pub(crate) at: Instant,
}

/// The part of a track that is behind its lock.
pub(crate) struct TrackState {
    pub(crate) ring: Ring<Arc<Stored>>,
    pub(crate) group: Group,
    gate: KeyframeGate,
    meter: Meter,
}

/// One audio track, video track or simulcast layer.
pub(crate) struct Track {
    /// Identifies the track in trunk frames.
    pub(crate) number: u8,
    pub(crate) codec: Codec,
    pub(crate) fmtp: String,
    /// The simulcast RID. Empty without simulcast.
    pub(crate) layer: String,
    state: Mutex<TrackState>,
    /// Height of the latest keyframe. 0 if unknown.
    height: AtomicU16,
    /// Bits per second, as reported by the parent. 0 at the origin, or if the track is inactive.
    told: AtomicU64,
    /// Local downtracks that receive this track or are switching to it.
    followers: AtomicU64,
    pub(crate) capture: Capture,
    /// FEC encoder for children behind long, lossy links.
    pub(crate) parity: Mutex<Parity>,
    pub(crate) packets: AtomicU64,
    pub(crate) frames: AtomicU64,
    pub(crate) lost: AtomicU64,
    pub(crate) mended: AtomicU64,
}

impl Track {
    pub(crate) fn new(number: u8, codec: Codec, fmtp: String, ring: usize, keyframe_gap_ms: u64) -> Track {
        let state = TrackState {
            ring: Ring::new(ring),
            group: Group::default(),
            gate: KeyframeGate::new(keyframe_gap_ms),
            meter: Meter::default(),
        };
        Track {
            number,
            codec,
            fmtp,
            layer: String::new(),
            state: Mutex::new(state),
            height: AtomicU16::new(0),
            told: AtomicU64::new(0),
            followers: AtomicU64::new(0),
            capture: Capture::default(),
            parity: Mutex::default(),
            packets: AtomicU64::new(0),
            frames: AtomicU64::new(0),
            lost: AtomicU64::new(0),
            mended: AtomicU64::new(0),
        }
    }

    /// Marks the track as the simulcast layer with this RID.
    pub(crate) fn of_layer(self, layer: &str) -> Track {
        Track {
            layer: layer.into(),
            ..self
        }
    }

    /// The track's current bitrate, height and activity, for layer selection.
    pub(crate) fn stands(&self, now: u64) -> Layer {
        let (rate, heard) = self.read(|state| (state.meter.rate(), state.meter.heard()));
        let told = self.told.load(Ordering::Relaxed);
        Layer {
            track: self.number,
            rate: if told > 0 { told } else { rate },
            height: self.height.load(Ordering::Relaxed),
            // A layer that the parent has counts as active, even if this node is not subscribed to it.
            heard: if told > 0 { now } else { heard },
        }
    }

    /// Stores the bitrate and height that the parent reports.
    pub(crate) fn is_told(&self, rate: u64, height: u16) {
        self.told.store(rate, Ordering::Relaxed);
        if height > 0 {
            self.height.store(height, Ordering::Relaxed);
        }
    }

    pub(crate) fn read<R>(&self, look: impl FnOnce(&TrackState) -> R) -> R {
        look(&self.state.lock())
    }

    /// Clears the cache when a relay resubscribes to the track. The old packets are not contiguous with the new ones,
    /// so no viewer may start from them.
    fn begin_anew(&self) {
        let mut state = self.state.lock();
        state.ring.clear();
        state.group = Group::default();
    }

    /// Notes that the latest GOP has been requested from the parent.
    pub(crate) fn ask_group(&self) {
        if self.codec.is_video() {
            self.state.lock().group.ask();
        }
    }

    /// Notes which packets the parent is sending in response (see `Group::comes`).
    pub(crate) fn group_comes(&self, burst: Option<(u64, u64)>) {
        self.state.lock().group.comes(burst);
    }

    /// Where a new child relay starts in this track. `None` while this node is still waiting for the GOP itself.
    pub(crate) fn beginning(&self, now: u64, age_max: u64) -> Option<Beginning> {
        let state = self.state.lock();
        if state.group.is_coming() {
            return None;
        }
        let newest = state.ring.newest()?;
        let start = state.group.replay_from(now, age_max, state.ring.oldest());
        Some(Beginning {
            first: start.unwrap_or(newest + 1),
            newest,
            age: start
                .and(state.group.since())
                .map_or(0, |since| now.saturating_sub(since)),
        })
    }

    /// Caches a packet. Returns whether it was new (neither a duplicate nor too late), and whether a keyframe request
    /// is due.
    fn insert(&self, sequence: u64, stored: Arc<Stored>, now: u64) -> (bool, bool) {
        let payload = &stored.raw[stored.header.payload.clone()];
        let keyframe = self.codec.is_video() && self.codec.starts_keyframe(payload);
        if keyframe && let Some((_, height)) = resolution::size(self.codec, payload) {
            self.height.store(height, Ordering::Relaxed);
        }
        let (header, length) = (&stored.header, stored.raw.len());
        let (marker, timestamp) = (header.marker, header.timestamp);
        let mut state = self.state.lock();
        if state.ring.insert(sequence, stored) != Inserted::Kept {
            return (false, false);
        }
        state.meter.packet(length, now);
        if keyframe {
            state.group.keyframe(sequence, timestamp, now);
            state.gate.arrived();
        }
        state.group.packet(sequence);
        self.packets.fetch_add(1, Ordering::Relaxed);
        self.frames
            .fetch_add(u64::from(marker && self.codec.is_video()), Ordering::Relaxed);
        (true, state.gate.due(now))
    }
}

/// The range of cached packets that a new child relay starts with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Beginning {
    /// Start of the latest GOP, or the next packet to arrive if there is no recent GOP.
    pub(crate) first: u64,
    pub(crate) newest: u64,
    /// Time since the first packet arrived.
    pub(crate) age: u64,
}

/// Counts a local viewer's interest in a track. A relay stays subscribed to the track while any guard exists.
pub(crate) struct Followed {
    stage: Arc<Stage>,
    pub(crate) track: Arc<Track>,
}

impl Followed {
    pub(crate) fn new(stage: &Arc<Stage>, track: &Arc<Track>) -> Followed {
        if track.followers.fetch_add(1, Ordering::AcqRel) == 0 {
            stage.choose();
        }
        Followed {
            stage: stage.clone(),
            track: track.clone(),
        }
    }
}

impl Deref for Followed {
    type Target = Arc<Track>;

    fn deref(&self) -> &Arc<Track> {
        &self.track
    }
}

impl Drop for Followed {
    fn drop(&mut self) {
        if self.track.followers.fetch_sub(1, Ordering::AcqRel) == 1 {
            self.stage.choose();
        }
    }
}

/// Sends keyframe requests upstream, to the publisher or the parent relay.
pub(crate) trait Source: Send + Sync {
    /// Requests a keyframe. The caller has already coalesced and throttled the requests.
    fn keyframe(&self, track: u8);
}

/// One publication, from its first packet until its publisher leaves.
pub(crate) struct Live {
    pub(crate) id: String,
    /// Identifies the stream in trunk frames.
    pub(crate) number: u64,
    pub(crate) epoch: u32,
    /// Whether the publisher is connected to this node.
    pub(crate) origin: bool,
    /// Grows as tracks appear, and never shrinks.
    pub(crate) tracks: ArcSwap<Vec<Arc<Track>>>,
    pub(crate) source: Box<dyn Source>,
    /// Set if this node records the stream.
    pub(crate) tap: OnceLock<Tap>,
}

impl Live {
    pub(crate) fn track(&self, number: u8) -> Option<Arc<Track>> {
        self.tracks.load().iter().find(|t| t.number == number).cloned()
    }

    pub(crate) fn video(&self) -> Option<Arc<Track>> {
        self.tracks.load().iter().find(|t| t.codec.is_video()).cloned()
    }

    /// The active simulcast layers, lowest first. Empty without simulcast.
    pub(crate) fn layers(&self, now: u64) -> Vec<Layer> {
        let tracks = self.tracks.load();
        let named = tracks.iter().filter(|track| !track.layer.is_empty());
        let mut layers: Vec<Layer> = named.map(|track| track.stands(now)).collect();
        layers::sort(&mut layers);
        layers
    }

    /// The tracks needed on this node: every non-simulcast track, every layer with a viewer, and the lowest layer, on
    /// which the next viewer will start.
    fn needed(&self, now: u64) -> Tracks {
        let lowest = self.layers(now).first().map(|layer| layer.track);
        let tracks = self.tracks.load();
        let needed = tracks.iter().filter(|track| {
            let followed = track.followers.load(Ordering::Acquire) > 0;
            track.layer.is_empty() || followed || Some(track.number) == lowest
        });
        needed.fold(Tracks::NONE, |all, track| all.with(track.number))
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

/// Why a worker is woken. A higher value supersedes a pending lower one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Call {
    /// Part of a video frame has arrived. The worker waits briefly for the rest, to send it in one batch.
    Begun = 1,
    /// A frame is complete, audio has arrived, or the stream has changed.
    Due = 2,
}

/// Wakes one worker. Returns false if its queue is full.
pub(crate) struct LaneHook {
    pub(crate) call: Box<dyn Fn(&Arc<Stage>, Call) -> bool + Send + Sync>,
}

/// Forwards packets to child relays.
pub(crate) trait Children: Send + Sync {
    fn media(&self, nodes: &[u64], live: &Live, track: u8, sequence: u64, stored: &Arc<Stored>);
}

/// The part of a hub's state that other tasks watch.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct News {
    /// Id and track count of the live stream.
    pub(crate) live: Option<(String, usize)>,
    /// The origin node, according to the auction.
    pub(crate) origin: Option<u64>,
    /// Whether a publisher is connected to this node.
    pub(crate) local: bool,
    /// Whether a viewer or child relay wants the stream.
    pub(crate) wanted: bool,
    /// The tracks that are wanted.
    pub(crate) tracks: Tracks,
}

/// One auction's stream on this node. It outlives individual publications.
pub(crate) struct Stage {
    pub(crate) auction: String,
    pub(crate) live: ArcSwapOption<Live>,
    pub(crate) demand: Mutex<Demand>,
    /// Per worker: its pending `Wakeup` (0 for none) and its number of viewers of this hub.
    called: Vec<(AtomicU8, AtomicU64)>,
    lanes: Arc<Vec<LaneHook>>,
    children: Arc<dyn Children>,
    /// The tracks that each child relay subscribes to.
    wants: Mutex<Wants>,
    /// Child nodes indexed by track number: a lock-free snapshot for the packet path.
    below: ArcSwap<Vec<Vec<u64>>>,
    pub(crate) news: watch::Sender<News>,
    /// The local publisher of the live stream.
    pub(crate) publisher: Mutex<Option<Publishing>>,
    /// Publishers that are connecting or connected. They keep the hub from being removed.
    pub(crate) pins: AtomicU64,
    /// The parent whose packets this node accepts, if the stream is relayed.
    pub(crate) feeder: watch::Sender<Option<u64>>,
    pub(crate) fence: Mutex<Fence>,
    /// Stops the hub's upstream task.
    pub(crate) stop: CancellationToken,
    pub(crate) replay_age_ms: u64,
    clock: Clock,
}

/// Identifies and stops a hub's local publisher.
pub(crate) struct Publishing {
    pub(crate) session: String,
    pub(crate) stop: CancellationToken,
    /// Whether the auction has named this node as the origin. After that, a different origin means that the seller
    /// moved.
    pub(crate) confirmed: bool,
}

impl Stage {
    pub(crate) fn new(
        auction: &str,
        lanes: Arc<Vec<LaneHook>>,
        children: Arc<dyn Children>,
        clock: Clock,
        replay_age: Duration,
    ) -> Arc<Stage> {
        Arc::new(Stage {
            publisher: Mutex::new(None),
            pins: AtomicU64::new(0),
            feeder: watch::channel(None).0,
            fence: Mutex::default(),
            stop: CancellationToken::new(),
            replay_age_ms: replay_age.as_millis() as u64,
            auction: auction.into(),
            live: ArcSwapOption::empty(),
            demand: Mutex::new(Demand::default()),
            called: lanes.iter().map(|_| Default::default()).collect(),
            lanes,
            children,
            wants: Mutex::default(),
            below: ArcSwap::default(),
            news: watch::channel(News::default()).0,
            clock,
        })
    }

    /// Caches an incoming packet and fans it out to the recorder, child relays and workers.
    pub(crate) fn push(self: &Arc<Stage>, live: &Arc<Live>, track: &Track, sequence: u64, raw: Bytes) {
        let Ok(header) = Header::parse(&raw) else {
            metrics::dropped("malformed");
            return;
        };
        let at = Instant::now();
        let stored = Arc::new(Stored { raw, header, at });
        let (fresh, ask) = track.insert(sequence, stored.clone(), self.clock.ms());
        if ask {
            live.source.keyframe(track.number);
        }
        if !fresh {
            return;
        }
        if let Some(tap) = live.tap.get() {
            tap.offer(track.number, sequence, &stored);
        }
        if stored.header.marker && track.codec.is_video() {
            track
                .capture
                .picture(stored.header.timestamp, self.clock.us_at(stored.at));
        }
        let below = self.below.load();
        if let Some(nodes) = below.get(usize::from(track.number)).filter(|nodes| !nodes.is_empty()) {
            self.children.media(nodes, live, track.number, sequence, &stored);
        }
        let begun = track.codec.is_video() && !stored.header.marker;
        self.call(if begun { Call::Begun } else { Call::Due });
    }

    /// Wakes each worker that has viewers of this hub, unless an equal or stronger wakeup is pending.
    fn call(self: &Arc<Stage>, call: Call) {
        for (hook, (called, viewers)) in self.lanes.iter().zip(&self.called) {
            let needed =
                viewers.load(Ordering::Relaxed) > 0 && called.fetch_max(call as u8, Ordering::AcqRel) < call as u8;
            if needed && !(hook.call)(self, call) {
                // The worker's queue is full. The next packet retries.
                called.store(0, Ordering::Release);
            }
        }
    }

    /// Clears a worker's pending wakeup, so that the next packet wakes it again.
    pub(crate) fn comes(&self, lane: usize) {
        if let Some((called, _)) = self.called.get(lane) {
            called.store(0, Ordering::Release);
        }
    }

    pub(crate) fn lane_viewers(&self, lane: usize, came: bool) {
        if let Some((_, viewers)) = self.called.get(lane) {
            if came {
                viewers.fetch_add(1, Ordering::Relaxed);
            } else {
                viewers.fetch_sub(1, Ordering::Relaxed);
            }
        }
    }

    /// Requests a keyframe for a viewer or child relay, subject to the track's throttle.
    pub(crate) fn ask_keyframe(&self, live: &Live, track: &Track) {
        let ask = track.codec.is_video() && {
            let mut state = track.state.lock();
            // A GOP in flight from the parent satisfies the request. If it never arrives, the throttle repeats the
            // request.
            state.gate.ask(self.clock.ms()) && !state.group.is_coming()
        };
        if ask {
            live.source.keyframe(track.number);
        }
    }

    /// Replaces or clears the live stream. Also call this after adding tracks to it.
    pub(crate) fn set_live(self: &Arc<Stage>, live: Option<Arc<Live>>) {
        let named = live.as_ref().map(|live| (live.id.clone(), live.tracks.load().len()));
        let id = |live: &Option<(String, usize)>| live.as_ref().map(|(id, _)| id.clone());
        if id(&self.news.borrow().live) != id(&named) {
            self.demand(Demand::another_stream);
        }
        self.live.store(live);
        self.news
            .send_if_modified(|news| std::mem::replace(&mut news.live, named.clone()) != named);
        self.choose();
        self.call(Call::Due);
    }

    /// Clears the live stream if it is still `id`. Returns whether it was.
    pub(crate) fn clear_live(self: &Arc<Stage>, id: &str) -> bool {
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
        let nodes: Vec<u64> = demand.fed().collect();
        let below = self.wants.lock().by_track(&nodes);
        if **self.below.load() != below {
            self.below.store(Arc::new(below));
        }
        let wanted = demand.is_wanted();
        drop(demand);
        self.news
            .send_if_modified(|news| std::mem::replace(&mut news.wanted, wanted) != wanted);
        self.choose();
        result
    }

    /// Sets the tracks that a child relay subscribes to.
    pub(crate) fn want(&self, node: u64, tracks: Tracks) {
        let nodes: Vec<u64> = self.demand.lock().leased().collect();
        self.wants.lock().want(node, tracks, &nodes);
        self.demand(|_| {});
    }

    pub(crate) fn wanted_by(&self, node: u64) -> Tracks {
        self.wants.lock().of(node)
    }

    /// Recomputes the tracks needed by this node and its children, and notifies the upstream task.
    pub(crate) fn choose(&self) {
        let live = self.live.load();
        let here = live.as_ref().map_or(Tracks::ALL, |live| live.needed(self.clock.ms()));
        let nodes: Vec<u64> = self.demand.lock().leased().collect();
        let tracks = here.and(self.wants.lock().together(&nodes));
        self.news.send_if_modified(|news| {
            let before = std::mem::replace(&mut news.tracks, tracks);
            if let Some(relayed) = live.as_ref().filter(|live| !live.origin) {
                let known = relayed.tracks.load();
                let back = |track: &&Arc<Track>| tracks.has(track.number) && !before.has(track.number);
                known.iter().filter(back).for_each(|track| track.begin_anew());
            }
            before != tracks
        });
    }

    /// Whether the hub has no publisher, stream, viewer or child, and can be removed.
    pub(crate) fn is_idle(&self) -> bool {
        let news = self.news.borrow();
        !news.local && !news.wanted && news.live.is_none() && self.pins.load(Ordering::Acquire) == 0
    }
}

#[cfg(test)]
mod tests;
