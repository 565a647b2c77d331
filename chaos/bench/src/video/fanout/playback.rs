//! A model of a browser's video receiver: which frames it could show, and when it sends NACKs and PLIs.
//!
//! The timeouts are libwebrtc's. Unlike libwebrtc it has no jitter buffer, so a frame is shown as soon as it and all
//! frames since a keyframe are complete. A freeze is defined as for `totalFreezesDuration` in W3C webrtc-stats.
//!
//! Loopback has no delay, so each NACK is held for `ROUND_TRIP`. The retransmission then arrives when it would over a
//! path with that round-trip time.

use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

const ROUND_TRIP: Duration = Duration::from_millis(80);
const MAX_NACKS_PER_PACKET: u32 = 10;
/// Time without a frame after which the receiver requests a keyframe.
const FRAME_TIMEOUT: Duration = Duration::from_secs(3);
const PLI_INTERVAL: Duration = Duration::from_millis(200);
/// The shortest gap between frames that is a freeze: the frame interval at 30 fps plus 150 ms.
const FREEZE_THRESHOLD: Duration = Duration::from_millis(183);

/// A video packet's place in its frame. Padding has neither flag.
#[derive(Clone, Copy, Debug)]
pub(super) struct VideoPacket {
    pub(super) starts_keyframe: bool,
    pub(super) ends_frame: bool,
}

/// What one viewer saw during the measured interval.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct PlaybackStats {
    pub(super) frames: u64,
    pub(super) freezes: u64,
    pub(super) frozen: Duration,
}

impl PlaybackStats {
    fn record_gap(&mut self, gap: Duration) {
        if gap >= FREEZE_THRESHOLD {
            self.freezes += 1;
            self.frozen += gap;
        }
    }
}

struct PendingNack {
    due: Instant,
    sent: u32,
}

/// One viewer's receiver. Sequence numbers are extended, so they do not wrap.
#[derive(Default)]
pub(super) struct Playback {
    /// Packets that wait for an earlier packet or for a keyframe.
    buffered: BTreeMap<u64, VideoPacket>,
    missing: BTreeMap<u64, PendingNack>,
    newest: Option<u64>,
    /// The packet that the decoder needs next. `None` before the first keyframe.
    next: Option<u64>,
    last_frame_at: Option<Instant>,
    last_pli_at: Option<Instant>,
    stats: PlaybackStats,
}

impl Playback {
    pub(super) fn receive(&mut self, now: Instant, sequence: u64, packet: VideoPacket) {
        let due = now + ROUND_TRIP;
        for skipped in self.newest.map_or(sequence, |newest| newest + 1)..sequence {
            self.missing.insert(skipped, PendingNack { due, sent: 0 });
        }
        self.newest = self.newest.max(Some(sequence));
        self.missing.remove(&sequence);
        if self.next.is_some_and(|next| sequence < next) {
            return;
        }
        self.buffered.insert(sequence, packet);
        self.decode(now);
        if let Some(keyframe) = self.complete_keyframe() {
            self.buffered = self.buffered.split_off(&keyframe);
            self.missing = self.missing.split_off(&keyframe);
            self.next = Some(keyframe);
            self.decode(now);
        }
    }

    /// Consumes packets up to the first missing one.
    fn decode(&mut self, now: Instant) {
        while let Some(next) = self.next
            && let Some(packet) = self.buffered.remove(&next)
        {
            self.next = Some(next + 1);
            if packet.ends_frame {
                self.stats.frames += 1;
                if let Some(previous) = self.last_frame_at.replace(now) {
                    self.stats.record_gap(now.saturating_duration_since(previous));
                }
            }
        }
    }

    /// The first sequence number of a buffered keyframe that has all its packets.
    fn complete_keyframe(&self) -> Option<u64> {
        let is_complete = |first: &u64| {
            let mut consecutive = (*first..u64::MAX).map_while(|sequence| self.buffered.get(&sequence));
            consecutive.any(|packet| packet.ends_frame)
        };
        let starts = self.buffered.iter().filter(|(_, packet)| packet.starts_keyframe);
        starts.map(|(sequence, _)| *sequence).find(is_complete)
    }

    /// Returns the sequence numbers to NACK, and schedules their retries.
    pub(super) fn poll_nacks(&mut self, now: Instant) -> Vec<u16> {
        let mut sequences = Vec::new();
        self.missing.retain(|sequence, nack| {
            if nack.due <= now {
                sequences.push(*sequence as u16);
                nack.due = now + ROUND_TRIP;
                nack.sent += 1;
            }
            nack.sent < MAX_NACKS_PER_PACKET
        });
        sequences
    }

    /// Whether to send a PLI, because the stream began without a keyframe or has stopped decoding.
    pub(super) fn poll_pli(&mut self, now: Instant) -> bool {
        let needs_keyframe = match self.last_frame_at {
            None => self.buffered.values().any(|packet| packet.ends_frame),
            Some(at) => now >= at + FRAME_TIMEOUT,
        };
        let is_due = needs_keyframe && self.last_pli_at.is_none_or(|at| now >= at + PLI_INTERVAL);
        if is_due {
            self.last_pli_at = Some(now);
        }
        is_due
    }

    /// Starts the measured interval.
    pub(super) fn begin(&mut self, now: Instant) {
        self.stats = PlaybackStats::default();
        self.last_frame_at = Some(now);
    }

    /// The statistics since `begin`, including a freeze that has not ended.
    pub(super) fn stats(&self, now: Instant) -> PlaybackStats {
        let mut stats = self.stats;
        if let Some(at) = self.last_frame_at {
            stats.record_gap(now.saturating_duration_since(at));
        }
        stats
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEYFRAME: VideoPacket = VideoPacket {
        starts_keyframe: true,
        ends_frame: true,
    };
    const DELTA: VideoPacket = VideoPacket {
        starts_keyframe: false,
        ends_frame: true,
    };

    fn clock() -> impl Fn(u64) -> Instant {
        let start = Instant::now();
        move |ms| start + Duration::from_millis(ms)
    }

    #[test]
    fn a_lost_packet_is_requested_each_round_trip_and_freezes_until_it_arrives() {
        let (at, mut playback) = (clock(), Playback::default());
        playback.receive(at(0), 10, KEYFRAME);
        playback.receive(at(60), 12, DELTA);
        let nacked = [139, 140, 219, 220].map(|ms| playback.poll_nacks(at(ms)));
        assert_eq!(nacked, [vec![], vec![11], vec![], vec![11]]);
        playback.receive(at(221), 11, DELTA);
        playback.receive(at(222), 11, DELTA);
        assert!(playback.poll_nacks(at(300)).is_empty());
        let stats = playback.stats(at(300));
        assert_eq!((stats.frames, stats.freezes, stats.frozen.as_millis()), (3, 1, 221));
    }

    #[test]
    fn an_unrepaired_loss_freezes_until_a_complete_keyframe() {
        let (at, mut playback) = (clock(), Playback::default());
        playback.receive(at(0), 10, KEYFRAME);
        playback.receive(at(60), 12, DELTA);
        assert_eq!([2_999, 3_000].map(|ms| playback.poll_pli(at(ms))), [false, true]);
        let first_half = VideoPacket {
            ends_frame: false,
            ..KEYFRAME
        };
        playback.receive(at(3_010), 13, first_half);
        assert_eq!(playback.stats(at(3_020)).frozen.as_millis(), 3_020);
        playback.receive(at(3_030), 14, DELTA);
        assert!(playback.poll_nacks(at(3_040)).is_empty());
        let stats = playback.stats(at(3_040));
        assert_eq!((stats.frames, stats.freezes, stats.frozen.as_millis()), (2, 1, 3_030));
    }

    #[test]
    fn a_stream_that_begins_without_a_keyframe_requests_one() {
        let (at, mut playback) = (clock(), Playback::default());
        assert!(!playback.poll_pli(at(0)));
        playback.receive(at(0), 10, DELTA);
        assert_eq!([0, 199, 200].map(|ms| playback.poll_pli(at(ms))), [true, false, true]);
        playback.receive(at(210), 11, KEYFRAME);
        assert!(!playback.poll_pli(at(400)));
    }
}
