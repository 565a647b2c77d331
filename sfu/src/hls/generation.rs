//! One run of the packager: the task that feeds it a stream's packets, until the stream ends or requests stop.

use crate::hls::HlsOptions;
use crate::hls::audio::AacConverter;
use crate::hls::packager::Packager;
use crate::hls::window::Window;
use crate::metrics;
use crate::record::depacketizer::Packet;
use crate::record::mp4::BoxError;
use crate::stream::tap::{Tap, TappedPacket};
use crate::stream::{LiveStream, MediaClock, StreamHub, Track};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use tokio::sync::{Semaphore, mpsc, watch};
use tokio::time::{Instant, MissedTickBehavior};
use tokio_util::sync::CancellationToken;

/// The packager stops after this long without a request.
pub(super) const IDLE_TIMEOUT: Duration = Duration::from_secs(30);
/// Maximum held requests per stream. Edges coalesce theirs, so each needs two per rendition.
pub(super) const HELD_MAX: usize = 1_024;
/// Capacity of the tap, and the most packets that are handled between two checks for a finished part.
const QUEUE_PACKETS: usize = 4_096;
const BATCH_PACKETS: usize = 256;
/// Resolution of the packager's timeouts.
const TICK: Duration = Duration::from_millis(25);
/// How much of the packet cache is packaged at the start. With a keyframe every 2 s, it has a complete segment.
const REPLAY_US: u64 = 4_500_000;
/// The timeline begins this long before the generation, so that cached frames have positive times.
const LEAD_IN_US: i64 = 60_000_000;

/// The part of a generation that requests use.
#[derive(Debug)]
pub(super) struct Generation {
    /// Random, because caches keep files by name across restarts and nodes.
    pub(super) name: String,
    pub(super) stream: String,
    /// Closed when the generation ends.
    pub(super) window: watch::Receiver<Window>,
    pub(super) held: Semaphore,
    pub(super) requested_at: Mutex<Instant>,
}

impl Generation {
    pub(super) fn is_running(&self) -> bool {
        self.window.has_changed().is_ok()
    }
}

/// The task of a generation.
pub(super) struct GenerationTask {
    pub(super) generation: Arc<Generation>,
    hub: Arc<StreamHub>,
    live: Arc<LiveStream>,
    /// The tapped tracks, by number.
    tracks: BTreeMap<u8, Arc<Track>>,
    tap: Arc<Tap>,
    packets: mpsc::Receiver<TappedPacket>,
    packager: Packager,
    window: watch::Sender<Window>,
    clock: MediaClock,
    /// The start of the timeline on the media clock.
    zero_us: i64,
}

impl GenerationTask {
    pub(super) fn new(hub: Arc<StreamHub>, live: Arc<LiveStream>, options: &HlsOptions, clock: MediaClock) -> Self {
        let unix_us = SystemTime::now()
            .duration_since(UNIX_EPOCH)
            .unwrap_or_default()
            .as_micros() as i64;
        let zero_unix_ms = u64::try_from((unix_us - LEAD_IN_US) / 1_000).unwrap_or(0);
        let zero_us = clock.us_at(Instant::now().into_std()) - LEAD_IN_US;
        let converter = options.aac.clone().map(|aac| AacConverter::new(aac, &hub.auction));
        let packager = Packager::new(converter);
        let (window, published) = watch::channel(packager.window(options.part_target, zero_unix_ms));
        let (sender, packets) = mpsc::channel(QUEUE_PACKETS);
        let generation = Arc::new(Generation {
            name: format!("{:016x}", rand::random::<u64>()),
            stream: live.id.clone(),
            window: published,
            held: Semaphore::new(HELD_MAX),
            requested_at: Mutex::new(Instant::now()),
        });
        metrics::hls_streams(1.0);
        GenerationTask {
            generation,
            hub,
            live,
            tracks: BTreeMap::new(),
            tap: Arc::new(Tap::new(sender, "hls")),
            packets,
            packager,
            window,
            clock,
            zero_us,
        }
    }

    pub(super) async fn run(mut self, stop: CancellationToken) {
        let (auction, generation) = (self.hub.auction.clone(), self.generation.name.clone());
        tracing::info!(auction, generation, "HLS packaging started");
        match self.package(&stop).await {
            Ok(reason) => tracing::info!(auction, generation, reason, "HLS packaging stopped"),
            Err(error) => tracing::error!(auction, generation, %error, "HLS packaging failed"),
        }
    }

    /// Returns why it stopped.
    async fn package(&mut self, stop: &CancellationToken) -> Result<&'static str, BoxError> {
        let mut tick = tokio::time::interval(TICK);
        tick.set_missed_tick_behavior(MissedTickBehavior::Skip);
        let mut batch = Vec::new();
        self.update_tracks();
        loop {
            tokio::select! {
                () = stop.cancelled() => return Ok("the node is shutting down"),
                _ = self.packets.recv_many(&mut batch, BATCH_PACKETS) => {}
                _ = tick.tick() => {
                    if self.hub.live.load().as_ref().is_none_or(|live| live.id != self.live.id) {
                        return Ok("the stream ended");
                    }
                    if self.generation.requested_at.lock().elapsed() >= IDLE_TIMEOUT {
                        return Ok("no requests");
                    }
                    self.update_tracks();
                }
            }
            for packet in batch.drain(..) {
                self.push(&packet);
            }
            // If this task has fallen behind, the packets in its queue are not late.
            if self.packets.len() < BATCH_PACKETS {
                self.advance()?;
            }
        }
    }

    fn timeline_us(&self, at: std::time::Instant) -> u64 {
        u64::try_from(self.clock.us_at(at) - self.zero_us).unwrap_or(0)
    }

    /// Whether to package a track: the first of its kind, or a further simulcast layer.
    fn wants(&self, track: &Track) -> bool {
        let mut tracks = self.tracks.values();
        let first = tracks.find(|first| first.codec.is_video() == track.codec.is_video());
        let is_layer = |other: &Track| other.codec == track.codec && !other.layer.is_empty();
        !self.tracks.contains_key(&track.number) && first.is_none_or(|first| is_layer(first) && is_layer(track))
    }

    /// Taps new tracks and packages what their caches hold. A packet that is both cached and tapped counts as a
    /// duplicate.
    fn update_tracks(&mut self) {
        let mut cached = Vec::new();
        for track in self.live.tracks.load_full().iter() {
            if self.wants(track) {
                track.hls_tap.store(Some(self.tap.clone()));
                self.tracks.insert(track.number, track.clone());
                cached.extend(self.recent_packets(track));
            }
        }
        cached.sort_by_key(|packet| packet.stored.at);
        for packet in &cached {
            self.push(packet);
        }
        for track in self.tracks.values().filter(|track| track.codec.is_video()) {
            self.packager.describe(track.layer_status(self.clock.ms()));
        }
    }

    fn recent_packets(&self, track: &Track) -> Vec<TappedPacket> {
        let since_us = self.timeline_us(Instant::now().into_std()).saturating_sub(REPLAY_US);
        track.read(|state| {
            let sequences = state.ring.oldest()..=state.ring.newest().unwrap_or(0);
            let cached = sequences.filter_map(|sequence| Some((sequence, state.ring.get(sequence)?)));
            let recent = cached.filter(|(_, stored)| self.timeline_us(stored.at) >= since_us);
            recent
                .map(|(sequence, stored)| TappedPacket {
                    track: track.number,
                    sequence,
                    stored: Arc::clone(stored),
                })
                .collect()
        })
    }

    fn push(&mut self, tapped: &TappedPacket) {
        let Some(track) = self.tracks.get(&tapped.track) else {
            return;
        };
        let header = &tapped.stored.header;
        let packet = Packet {
            sequence: tapped.sequence,
            timestamp: header.timestamp,
            marker: header.marker,
            payload: tapped.stored.raw.slice(header.payload.clone()),
        };
        let mapping = track.capture.mapping().map(|mapping| mapping.shifted(-self.zero_us));
        let arrived_us = self.timeline_us(tapped.stored.at);
        self.packager
            .push(track.number, track.codec, packet, mapping, arrived_us);
    }

    fn advance(&mut self) -> Result<(), BoxError> {
        let now_us = self.timeline_us(Instant::now().into_std());
        let mut result = Ok(());
        self.window.send_if_modified(|window| {
            let progress = |window: &Window| (window.next_part, window.segments.back().map(|open| open.msn));
            let before = progress(window);
            result = self.packager.advance(window, now_us);
            before != progress(window)
        });
        // These requests bypass the viewers' throttle, which would let the layers' keyframes drift apart.
        if self.packager.poll_keyframe_request(now_us) {
            for track in self.tracks.values().filter(|track| track.codec.is_video()) {
                self.live.source.request_keyframe(track.number);
            }
        }
        result
    }
}

impl Drop for GenerationTask {
    /// Runs before the window closes, so it cannot remove the taps of the stream's next generation.
    fn drop(&mut self) {
        for track in self.tracks.values() {
            track.hls_tap.store(None);
        }
        metrics::hls_streams(-1.0);
    }
}
