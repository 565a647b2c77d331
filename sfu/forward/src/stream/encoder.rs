//! Infers from a video track's packets the encoder settings that harm viewers.
//!
//! - B-frames: RTP timestamps run backwards while sequence numbers advance. WebRTC receivers do not reorder frames.
//! - A long keyframe interval, if the encoder also ignores keyframe requests (PLI), as OBS and ffmpeg do. New viewers
//!   then wait for the next scheduled keyframe. Either alone is harmless: a browser sends keyframes only on request.
//! - Large packets: viewers on a path with a small MTU get no video if ICMP or fragments are filtered.

/// Reordered frames that indicate B-frames. A single one may be a jump of the encoder's clock.
const REORDERED_MIN: u8 = 3;
/// Reordered frames are forgotten after this long without another.
const REORDERED_TTL_MS: u64 = 10_000;
/// A keyframe interval above this is long.
const INTERVAL_MAX_MS: u64 = 3_000;
/// A keyframe request that is pending for longer was ignored.
const RESPONSE_TIMEOUT_MS: u64 = 2_000;
/// A keyframe that follows a request by more than this was probably scheduled.
const PROMPT_RESPONSE_MS: u64 = 1_000;
/// Consecutive responses that show that the encoder honours requests. Fewer may be scheduled keyframes.
const RESPONSES_MIN: u8 = 3;
/// The most that a pause between packets counts for, so that a network outage is not blamed on the encoder.
const PAUSE_MAX_MS: u64 = 500;
/// The largest payload that fits the minimum IPv6 MTU behind the IPv6, UDP, RTP and RTX headers and the SRTP tag.
const PAYLOAD_MAX: usize = 1_280 - 40 - 8 - 12 - 2 - 16;

/// What is known about a publisher's video encoder.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct EncoderReport {
    /// Frames arrive out of presentation order.
    pub b_frames: bool,
    /// The time between the last two keyframes, or since the last one if that is longer.
    pub keyframe_interval_ms: u64,
    /// A recent keyframe request got no response.
    pub ignores_keyframe_requests: bool,
    /// Some packets do not fit a path with an MTU of 1,280 bytes.
    pub large_packets: bool,
    /// The audio was rejected for its codec. Signaling finds this, not the monitor.
    pub unsupported_audio: bool,
}

impl EncoderReport {
    /// Whether new viewers wait too long for a keyframe.
    pub fn delays_viewers(&self) -> bool {
        self.ignores_keyframe_requests && self.keyframe_interval_ms > INTERVAL_MAX_MS
    }
}

/// Observes one video track. Its times count only while packets flow.
#[derive(Clone, Debug, Default)]
pub struct EncoderMonitor {
    /// Sequence number, RTP timestamp and arrival time of the newest packet.
    newest: Option<(u64, u32, u64)>,
    active_ms: u64,
    reordered: u8,
    reordered_at_ms: u64,
    keyframe_timestamp: Option<u32>,
    keyframe_at_ms: u64,
    interval_ms: u64,
    scheduled_interval_ms: u64,
    longest_interval_ms: u64,
    keyframes: u8,
    requested_at_ms: Option<u64>,
    responses: u8,
    ignores_requests: bool,
    large_packets: bool,
}

impl EncoderMonitor {
    /// Records a packet with a payload. Packets may arrive in any order.
    pub fn on_packet(&mut self, sequence: u64, timestamp: u32, starts_keyframe: bool, now_ms: u64) {
        let (newest, newest_timestamp, newest_at_ms) = *self.newest.get_or_insert((sequence, timestamp, now_ms));
        if sequence > newest {
            self.newest = Some((sequence, timestamp, now_ms));
            self.active_ms += now_ms.saturating_sub(newest_at_ms).min(PAUSE_MAX_MS);
            if timestamp.wrapping_sub(newest_timestamp).cast_signed() < 0 {
                (self.reordered, self.reordered_at_ms) = (self.reordered.saturating_add(1), self.active_ms);
            } else if self.active_ms - self.reordered_at_ms > REORDERED_TTL_MS {
                self.reordered = 0;
            }
        }
        let is_overdue = |at_ms: &mut u64| self.active_ms - *at_ms > RESPONSE_TIMEOUT_MS;
        if self.requested_at_ms.take_if(is_overdue).is_some() {
            (self.ignores_requests, self.responses) = (true, 0);
        }
        // An H.264 keyframe starts in several packets: its parameter sets and each slice.
        if starts_keyframe && self.keyframe_timestamp.replace(timestamp) != Some(timestamp) {
            self.interval_ms = self.active_ms - self.keyframe_at_ms;
            self.keyframe_at_ms = self.active_ms;
            self.keyframes = self.keyframes.saturating_add(1);
            self.longest_interval_ms = self.longest_interval_ms.max(self.interval_ms);
            if self
                .requested_at_ms
                .is_none_or(|at_ms| self.active_ms - at_ms > PROMPT_RESPONSE_MS)
            {
                self.scheduled_interval_ms = self.interval_ms;
            }
            if self.requested_at_ms.take().is_some() {
                self.responses = self.responses.saturating_add(1);
                self.ignores_requests &= self.responses < RESPONSES_MIN;
            }
        }
    }

    /// Records the length of a packet's payload. A large one is never forgotten, since only keyframes may fill packets.
    pub fn on_payload(&mut self, length: usize) {
        self.large_packets |= length > PAYLOAD_MAX;
    }

    /// Records that a keyframe request was sent to the publisher.
    pub fn on_request(&mut self) {
        self.requested_at_ms.get_or_insert(self.active_ms);
    }

    /// Whether keyframes are rare and only a request can show if the encoder produces them on demand.
    pub fn needs_probe(&self) -> bool {
        let is_known = self.ignores_requests || self.responses >= RESPONSES_MIN;
        !is_known && self.requested_at_ms.is_none() && self.report().keyframe_interval_ms > INTERVAL_MAX_MS
    }

    /// The keyframe interval that the encoder chooses by itself, or 0 if it has shown none. For an encoder that ignores
    /// requests this is the longest, because a scene change shortens an interval.
    pub fn scheduled_interval_ms(&self) -> u64 {
        if self.ignores_requests {
            self.longest_interval_ms
        } else {
            self.scheduled_interval_ms
        }
    }

    /// The time since the first keyframe, until there is a second.
    pub fn first_gop_ms(&self) -> Option<u64> {
        (self.keyframes == 1).then_some(self.active_ms - self.keyframe_at_ms)
    }

    /// When the newest packet arrived. `None` before the first.
    pub fn last_packet_at_ms(&self) -> Option<u64> {
        self.newest.map(|(_, _, at_ms)| at_ms)
    }

    /// The current findings.
    pub fn report(&self) -> EncoderReport {
        EncoderReport {
            b_frames: self.reordered >= REORDERED_MIN,
            keyframe_interval_ms: self.interval_ms.max(self.active_ms - self.keyframe_at_ms),
            ignores_keyframe_requests: self.ignores_requests,
            large_packets: self.large_packets,
            unsupported_audio: false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Sends 30 s at 10 fps with a keyframe every `gop` frames, and probes every 2 s. Returns the report and the
    /// number of probes.
    fn observe(gop: u64, honours_requests: bool) -> (EncoderReport, u32) {
        let (mut monitor, mut probes, mut is_requested) = (EncoderMonitor::default(), 0, false);
        for frame in 0..300_u64 {
            let is_keyframe = frame.is_multiple_of(gop) || (honours_requests && is_requested);
            for packet in 0..2 {
                monitor.on_packet(2 * frame + packet, frame as u32 * 9_000, is_keyframe, frame * 100);
            }
            is_requested = frame % 20 == 15 && monitor.needs_probe();
            if is_requested {
                monitor.on_request();
                probes += 1;
            }
        }
        (monitor.report(), probes)
    }

    #[test]
    fn a_long_interval_matters_only_if_requests_are_ignored() {
        // Frames per keyframe, whether requests are honoured, whether viewers wait, probes.
        for (gop, honours, delays, probes) in [
            (100, false, true, 1),
            (40, false, true, 2),
            (20, false, false, 0),
            (1_000, true, false, 3),
        ] {
            let (report, sent) = observe(gop, honours);
            assert_eq!((report.delays_viewers(), sent), (delays, probes), "{gop}: {report:?}");
            assert!(!report.b_frames);
        }
        assert_eq!(observe(100, false).0.keyframe_interval_ms, 10_000);
    }

    #[test]
    fn the_schedule_is_told_apart_from_responses_and_scene_changes() {
        // At 10 fps: the keyframes, the frame after which one is requested, and the scheduled interval.
        for (keyframes, request, expected_ms) in
            [(&[0, 30][..], 28, 0), (&[0, 30], 15, 3_000), (&[0, 80, 90], 5, 8_000)]
        {
            let mut monitor = EncoderMonitor::default();
            for frame in 0..100_u64 {
                monitor.on_packet(frame, frame as u32 * 9_000, keyframes.contains(&frame), frame * 100);
                if frame == request {
                    assert_eq!(monitor.first_gop_ms(), Some(frame * 100));
                    monitor.on_request();
                }
            }
            assert_eq!(
                (monitor.scheduled_interval_ms(), monitor.first_gop_ms()),
                (expected_ms, None)
            );
        }
    }

    #[test]
    fn an_outage_is_not_blamed_on_the_encoder() {
        let mut monitor = EncoderMonitor::default();
        monitor.on_packet(0, 0, true, 0);
        monitor.on_request();
        monitor.on_packet(1, 9_000, false, 8_000);
        monitor.on_packet(2, 18_000, true, 8_100);
        assert!(!monitor.report().ignores_keyframe_requests);
    }

    #[test]
    fn b_frames_are_told_apart_from_late_packets() {
        // Each packet's sequence number and frame number. The timestamps wrap around.
        let has_b_frames = |packets: &[(u64, u32)]| {
            let mut monitor = EncoderMonitor::default();
            for (sequence, frame) in packets {
                monitor.on_packet(*sequence, (u32::MAX - 4_000).wrapping_add(frame * 3_000), false, 0);
            }
            monitor.report().b_frames
        };
        assert!(has_b_frames(&[(0, 0), (1, 2), (2, 1), (3, 4), (4, 3), (5, 6), (6, 5)]));
        assert!(!has_b_frames(&[(0, 0), (2, 2), (1, 1), (4, 4), (3, 3), (6, 6), (5, 5)]));
        assert!(!has_b_frames(&[(0, 50), (1, 51), (2, 0), (3, 1), (4, 2), (5, 3)]));
    }
}
