//! A stage: one auction's video at this node.
//!
//! ```text
//!   publisher or trunk --push--> Track (ring, picture group, keyframe gate)
//!                                  |-- call --> lanes with viewers of this stage (they follow the ring by cursor)
//!                                  '-- child --> trunk (one copy per node below)
//! ```
//!
//! One writer per track (the publisher's task, or the trunk's); readers take the ring's lock for the moment of copying a
//! few handles. A call carries nothing: a lane that was busy finds several packets in the ring at once, so the
//! lanes' queues can't fill with packets.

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

/// Milliseconds since the process's media plane started: the clock that `forward` is given.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Clock(pub(crate) Instant);

impl Clock {
    pub(crate) fn ms(self) -> u64 {
        self.0.elapsed().as_millis() as u64
    }

    /// The same in µs, as capture instants are counted.
    pub(crate) fn us(self) -> i64 {
        self.us_at(Instant::now())
    }

    /// What it read, or will read, at an instant.
    pub(crate) fn us_at(self, at: Instant) -> i64 {
        let since = at.saturating_duration_since(self.0).as_micros() as i64;
        since - self.0.saturating_duration_since(at).as_micros() as i64
    }
}

/// A packet as it came, its header, and when it came to this node.
#[derive(Debug)]
pub(crate) struct Stored {
    pub(crate) raw: Bytes,
    pub(crate) header: Header,
    pub(crate) at: Instant,
}

/// What is behind a track's lock.
pub(crate) struct TrackState {
    pub(crate) ring: Ring<Arc<Stored>>,
    pub(crate) group: Group,
    gate: KeyframeGate,
    meter: Meter,
}

/// One track of a stream.
pub(crate) struct Track {
    /// Its number in trunk frames.
    pub(crate) number: u8,
    pub(crate) codec: Codec,
    pub(crate) fmtp: String,
    /// The seller's name for this layer of its picture; empty: there is only one.
    pub(crate) layer: String,
    state: Mutex<TrackState>,
    /// Rows of its newest keyframe; 0: not known.
    height: AtomicU16,
    /// What a parent says that it carries, bits a second; 0: nothing, or there is no parent.
    told: AtomicU64,
    /// Legs of viewers here that have it, or wait for it.
    followers: AtomicU64,
    /// When it was captured.
    pub(crate) capture: Capture,
    /// What follows its packets to nodes at the end of a long and bad way.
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

    /// The same as one layer of several.
    pub(crate) fn of_layer(self, layer: &str) -> Track {
        Track {
            layer: layer.into(),
            ..self
        }
    }

    /// How it stands as a layer.
    pub(crate) fn stands(&self, now: u64) -> Layer {
        let (rate, heard) = self.read(|state| (state.meter.rate(), state.meter.heard()));
        let told = self.told.load(Ordering::Relaxed);
        Layer {
            track: self.number,
            rate: if told > 0 { told } else { rate },
            height: self.height.load(Ordering::Relaxed),
            // What a parent has, and nobody here asked for, is as good as here.
            heard: if told > 0 { now } else { heard },
        }
    }

    /// A parent tells how it stands there.
    pub(crate) fn is_told(&self, rate: u64, height: u16) {
        self.told.store(rate, Ordering::Relaxed);
        if height > 0 {
            self.height.store(height, Ordering::Relaxed);
        }
    }

    pub(crate) fn read<R>(&self, look: impl FnOnce(&TrackState) -> R) -> R {
        look(&self.state.lock())
    }

    /// A relay takes the track again that it let go: what is still here of it isn't followed by what comes, and nobody may start with it.
    fn begin_anew(&self) {
        let mut state = self.state.lock();
        state.ring.clear();
        state.group = Group::default();
    }

    /// A relay asks its parent for the track from its newest picture group on.
    pub(crate) fn ask_group(&self) {
        if self.codec.is_video() {
            self.state.lock().group.ask();
        }
    }

    /// What the parent sends for it (see `Group::comes`).
    pub(crate) fn group_comes(&self, burst: Option<(u64, u64)>) {
        self.state.lock().group.comes(burst);
    }

    /// Where a node below starts with this track. None: the beginning isn't here yet itself.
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

    /// Takes a packet in. False: it was here already, or came too late. The second part: ask for a keyframe now.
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

/// The first packets of a track that a node below gets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Beginning {
    /// Of the newest picture group; without a fresh one, the next to come.
    pub(crate) first: u64,
    pub(crate) newest: u64,
    /// How long the first has been here, ms.
    pub(crate) age: u64,
}

/// A track that a viewer here has, or waits for: while there is one, a relay asks its parent for it.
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

/// How a stream's source is asked for a keyframe.
pub(crate) trait Source: Send + Sync {
    /// One ask, already merged.
    fn keyframe(&self, track: u8);
}

/// A stream that is up.
pub(crate) struct Live {
    pub(crate) id: String,
    /// Its number in trunk frames.
    pub(crate) number: u64,
    pub(crate) epoch: u32,
    /// Its publisher is connected here.
    pub(crate) origin: bool,
    /// Grows as tracks show themselves; never shrinks.
    pub(crate) tracks: ArcSwap<Vec<Arc<Track>>>,
    pub(crate) source: Box<dyn Source>,
    /// Where its recording takes its packets, if it is recorded here.
    pub(crate) tap: OnceLock<Tap>,
}

impl Live {
    pub(crate) fn track(&self, number: u8) -> Option<Arc<Track>> {
        self.tracks.load().iter().find(|t| t.number == number).cloned()
    }

    pub(crate) fn video(&self) -> Option<Arc<Track>> {
        self.tracks.load().iter().find(|t| t.codec.is_video()).cloned()
    }

    /// The layers of its picture that are sent, the lowest first; none: it has only one form.
    pub(crate) fn layers(&self, now: u64) -> Vec<Layer> {
        let tracks = self.tracks.load();
        let named = tracks.iter().filter(|track| !track.layer.is_empty());
        let mut layers: Vec<Layer> = named.map(|track| track.stands(now)).collect();
        layers::sort(&mut layers);
        layers
    }

    /// The tracks that somebody needs who has these followers: layers that they follow, the lowest for whoever comes next, and all that
    /// is no layer.
    fn needed(&self, now: u64) -> Tracks {
        let lowest = self.layers(now).first().map(|layer| layer.track);
        let tracks = self.tracks.load();
        let needed = tracks.iter().filter(|track| {
            let followed = track.followers.load(Ordering::Acquire) > 0;
            track.layer.is_empty() || followed || Some(track.number) == lowest
        });
        needed.fold(Tracks::NONE, |all, track| all.with(track.number))
    }

    /// Adds a track, unless its number is taken.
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

/// Why a lane is called to a stage; the second says more than the first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Call {
    /// A picture has begun: what leaves together costs less, so its end is waited for, for a moment.
    Begun = 1,
    /// There is something that can't gain by waiting.
    Due = 2,
}

/// Who calls a lane.
pub(crate) struct LaneHook {
    pub(crate) call: Box<dyn Fn(&Arc<Stage>, Call) -> bool + Send + Sync>,
}

/// Who carries packets to nodes below.
pub(crate) trait Children: Send + Sync {
    fn media(&self, nodes: &[u64], live: &Live, track: u8, sequence: u64, stored: &Arc<Stored>);
}

/// What of a stage others wait for.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct News {
    /// The stream that is up, and how many tracks it has.
    pub(crate) live: Option<(String, usize)>,
    /// Where the auction says that its stream comes in.
    pub(crate) origin: Option<u64>,
    /// A publisher is connected here.
    pub(crate) local: bool,
    /// Somebody wants the stream here.
    pub(crate) wanted: bool,
    /// Which of its tracks.
    pub(crate) tracks: Tracks,
}

/// One auction's video at this node.
pub(crate) struct Stage {
    pub(crate) auction: String,
    pub(crate) live: ArcSwapOption<Live>,
    pub(crate) demand: Mutex<Demand>,
    /// Per lane: the `Call` that it hasn't answered yet, or 0; and how many viewers it has here.
    called: Vec<(AtomicU8, AtomicU64)>,
    lanes: Arc<Vec<LaneHook>>,
    children: Arc<dyn Children>,
    /// Which tracks the nodes below want.
    wants: Mutex<Wants>,
    /// Nodes below that want a track, by its number, as the packet path reads them.
    below: ArcSwap<Vec<Vec<u64>>>,
    pub(crate) news: watch::Sender<News>,
    /// The publisher whose stream is up here.
    pub(crate) publisher: Mutex<Option<Publishing>>,
    /// Publishers on their way: the stage isn't idle.
    pub(crate) pins: AtomicU64,
    /// The node whose packets we take, if the stream comes by a trunk.
    pub(crate) feeder: watch::Sender<Option<u64>>,
    /// Which streams are over.
    pub(crate) fence: Mutex<Fence>,
    /// Ends the stage's puller.
    pub(crate) stop: CancellationToken,
    pub(crate) replay_age_ms: u64,
    clock: Clock,
}

/// A publisher at a stage.
pub(crate) struct Publishing {
    pub(crate) session: String,
    pub(crate) stop: CancellationToken,
    /// The auction has named this node as origin since: from now on another origin means that the seller moved.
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

    /// A packet of `live` came in.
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

    /// Calls the lanes that have viewers here, unless they are called already.
    fn call(self: &Arc<Stage>, call: Call) {
        for (hook, (called, viewers)) in self.lanes.iter().zip(&self.called) {
            let needed =
                viewers.load(Ordering::Relaxed) > 0 && called.fetch_max(call as u8, Ordering::AcqRel) < call as u8;
            if needed && !(hook.call)(self, call) {
                // The lane is full of other work; the next packet tries again.
                called.store(0, Ordering::Release);
            }
        }
    }

    /// A lane comes: packets from here on need another call.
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

    /// Somebody below or here needs a keyframe of this track.
    pub(crate) fn ask_keyframe(&self, live: &Live, track: &Track) {
        let ask = track.codec.is_video() && {
            let mut state = track.state.lock();
            // A group that is on its way serves whoever asks; if it doesn't come, the gate asks again.
            state.gate.ask(self.clock.ms()) && !state.group.is_coming()
        };
        if ask {
            live.source.keyframe(track.number);
        }
    }

    /// The stream changed: another one, none, or more tracks.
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

    /// Ends the stream if it is still this one.
    pub(crate) fn clear_live(self: &Arc<Stage>, id: &str) -> bool {
        let current = self.live.load().as_ref().is_some_and(|live| live.id == id);
        if current {
            self.set_live(None);
        }
        current
    }

    /// Changes who wants the stream, and tells the packet path and the puller.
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

    /// A node below wants these tracks of the stream from now on.
    pub(crate) fn want(&self, node: u64, tracks: Tracks) {
        let nodes: Vec<u64> = self.demand.lock().leased().collect();
        self.wants.lock().want(node, tracks, &nodes);
        self.demand(|_| {});
    }

    /// Which tracks a node below wants.
    pub(crate) fn wanted_by(&self, node: u64) -> Tracks {
        self.wants.lock().of(node)
    }

    /// Finds out which tracks are needed here and below, and tells the puller.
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

    /// Nobody is here, above or below: the stage can be forgotten.
    pub(crate) fn is_idle(&self) -> bool {
        let news = self.news.borrow();
        !news.local && !news.wanted && news.live.is_none() && self.pins.load(Ordering::Acquire) == 0
    }
}

#[cfg(test)]
mod tests;
