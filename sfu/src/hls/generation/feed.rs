//! Taps one of the seller's streams and feeds its packets to a packager.

use super::clock::{TimelineClock, duration_of_ticks};
use crate::hls::audio::AacConverter;
use crate::hls::packager::Packager;
use crate::hls::window::Window;
use crate::metrics;
use crate::record::depacketizer::Packet;
use crate::record::mp4::BoxError;
use crate::stream::tap::{Tap, TappedPacket};
use crate::stream::{LiveStream, Track};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;

/// Capacity of the tap, and the most packets that are handled between two checks for a finished part.
const QUEUE_PACKETS: usize = 4_096;
const BATCH_PACKETS: usize = 256;
/// How much of the packet cache is packaged at the start, besides one target duration. It covers the hold-back.
const REPLAY: Duration = Duration::from_millis(3_500);

pub(super) struct Feed {
    pub(super) live: Arc<LiveStream>,
    /// The tapped tracks, by number.
    tracks: BTreeMap<u8, Arc<Track>>,
    tap: Arc<Tap>,
    packets: mpsc::Receiver<TappedPacket>,
    pub(super) packager: Packager,
    clock: TimelineClock,
}

impl Feed {
    pub(super) fn new(live: Arc<LiveStream>, converter: Option<AacConverter>, clock: TimelineClock) -> Feed {
        let (sender, packets) = mpsc::channel(QUEUE_PACKETS);
        metrics::hls_streams(1.0);
        Feed {
            live,
            tracks: BTreeMap::new(),
            tap: Arc::new(Tap::new(sender, "hls")),
            packets,
            packager: Packager::new(converter),
            clock,
        }
    }

    /// Waits for packets and packages them. Cancel-safe.
    pub(super) async fn receive(&mut self) {
        let mut batch = Vec::new();
        self.packets.recv_many(&mut batch, BATCH_PACKETS).await;
        for packet in &batch {
            self.push(packet);
        }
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
    pub(super) fn update_tracks(&mut self, window: &Window) {
        self.packager.floor = window.end();
        let mut cached = Vec::new();
        for track in self.live.tracks.load_full().iter() {
            if self.wants(track) {
                track.hls_tap.store(Some(self.tap.clone()));
                self.tracks.insert(track.number, track.clone());
                cached.extend(self.recent_packets(track, window));
            }
        }
        cached.sort_by_key(|packet| packet.stored.at);
        for packet in &cached {
            self.push(packet);
        }
        for track in self.tracks.values().filter(|track| track.codec.is_video()) {
            self.packager.describe(track.layer_status(self.clock.media.ms()));
        }
    }

    fn recent_packets(&self, track: &Track, window: &Window) -> Vec<TappedPacket> {
        let target = duration_of_ticks(window.target());
        let packaged_until = duration_of_ticks(window.end());
        let replay_from = self.clock.now().saturating_sub(target + REPLAY).max(packaged_until);
        track.read(|state| {
            // The segment of an older keyframe would end before the next keyframe can arrive.
            let is_too_old = |at_ms: u64| Duration::from_millis(self.clock.media.ms().saturating_sub(at_ms)) > target;
            if track.codec.is_video() && state.gop.since().is_some_and(is_too_old) {
                return Vec::new();
            }
            let sequences = state.ring.oldest()..=state.ring.newest().unwrap_or(0);
            let cached = sequences.filter_map(|sequence| Some((sequence, state.ring.get(sequence)?)));
            let recent = cached.filter(|(_, stored)| self.clock.position_at(stored.at) >= replay_from);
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
        let mapping = track.capture.mapping().map(|mapping| self.clock.rebase(mapping));
        let arrived_us = self.clock.position_at(tapped.stored.at).as_micros() as u64;
        self.packager
            .push(track.number, track.codec, packet, mapping, arrived_us);
    }

    pub(super) fn advance(&mut self, window: &mut Window) -> Result<(), BoxError> {
        self.packager.floor = window.end();
        // If this task has fallen behind, the packets in its queue are not late.
        if self.packets.len() >= BATCH_PACKETS {
            return Ok(());
        }
        let now_us = self.clock.now().as_micros() as u64;
        self.packager.advance(window, now_us)?;
        // These requests bypass the viewers' throttle, which would let the layers' keyframes drift apart.
        if self.packager.poll_keyframe_request(now_us) {
            for track in self.tracks.values().filter(|track| track.codec.is_video()) {
                self.live.source.request_keyframe(track.number);
            }
        }
        Ok(())
    }
}

impl Drop for Feed {
    fn drop(&mut self) {
        // The next generation may have tapped the track already.
        let own = Some(self.tap.clone());
        for track in self.tracks.values() {
            track.hls_tap.compare_and_swap(&own, None);
        }
        metrics::hls_streams(-1.0);
    }
}
