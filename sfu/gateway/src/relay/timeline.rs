//! Maps an encoder's timestamps, which may be wrong, wrap, restart or differ by track, to positions that never decrease,
//! and relates those to the wall clock.
//!
//! A position is a timestamp plus an offset, which both tracks share if they have one time base. A timestamp that does
//! not fit continues its track under a *trial* offset. The established offset stays the first choice, so the track
//! returns to it after a wrong timestamp, and moves only if the jump lasts.

use crate::flv::{Tag, TrackKind};
use std::time::{Duration, Instant};

/// Leaves room for a track that starts earlier than the first one to arrive.
const START_MS: i64 = 10_000;
/// How far apart two tracks with one time base may start.
const MAX_SKEW_MS: i64 = 10_000;
/// A smaller error is not repaired. ffmpeg's resampler and the SFU ignore it too.
const TOLERANCE_MS: i64 = 80;
/// MPEG-TS delivers up to 0.7 s of audio at once, under one timestamp. A longer silence is a pause.
const BURST_MS: i64 = 1_000;
/// A trial offset that has lasted this long replaces the established one.
const TRIAL_MS: i64 = 2_000;
/// A larger composition offset is not taken as evidence of the capture time.
const MAX_REORDER_MS: i64 = 1_000;
/// An encoder's clock may be 100 ppm slow without lagging.
const SLOWEST_MS_PER_SECOND: f64 = 999.9;

#[derive(Clone, Copy)]
struct Trial {
    offset_ms: i64,
    ends_at_ms: i64,
}

#[derive(Clone, Copy)]
struct TrackClock {
    offset_ms: i64,
    trial: Option<Trial>,
    latest_ms: i64,
    /// The last ordinary distance between two frames. `None` until there are two.
    step_ms: Option<i64>,
    /// The end of the first burst after a gap, whose timestamp may still turn out to be wrong.
    doubted_until_ms: i64,
    placed_at: Instant,
    /// The position of a frame that arrives on time at `placed_at`, judged by the earliest arrivals.
    live_ms: f64,
}

impl TrackClock {
    fn new(offset_ms: i64, position_ms: i64, now: Instant) -> TrackClock {
        TrackClock {
            offset_ms,
            trial: None,
            latest_ms: position_ms,
            step_ms: None,
            doubted_until_ms: 0,
            placed_at: now,
            live_ms: position_ms as f64,
        }
    }

    fn current_offset_ms(&self) -> i64 {
        self.trial.map_or(self.offset_ms, |trial| trial.offset_ms)
    }

    fn idle_ms(&self, now: Instant) -> f64 {
        now.saturating_duration_since(self.placed_at).as_secs_f64() * SLOWEST_MS_PER_SECOND
    }

    fn live_ms(&self, now: Instant) -> i64 {
        (self.live_ms + self.idle_ms(now)).round() as i64
    }

    /// Where the next frame belongs if its timestamp says nothing.
    fn expected_ms(&self, now: Instant) -> i64 {
        let idle_ms = self.idle_ms(now).round() as i64;
        let pause_ms = Some(idle_ms).filter(|idle_ms| *idle_ms >= BURST_MS);
        self.latest_ms + pause_ms.or(self.step_ms).unwrap_or(idle_ms).max(1)
    }

    fn place(&mut self, dts_ms: i64, other: Option<TrackClock>, now: Instant) {
        let expected_ms = self.expected_ms(now);
        // A real gap is time that has passed, on the wall clock or on the other track.
        let other_ms = other.map_or(0, |other| other.latest_ms);
        let ceiling_ms = self.live_ms(now).max(other_ms) + TOLERANCE_MS;
        self.choose_offset(dts_ms, other, expected_ms, ceiling_ms);
        let mut position_ms = dts_ms + self.current_offset_ms();
        let step_ms = position_ms - self.latest_ms;
        if position_ms > expected_ms + TOLERANCE_MS {
            self.doubted_until_ms = position_ms + BURST_MS;
        } else if position_ms < self.doubted_until_ms {
            position_ms = position_ms.min(ceiling_ms);
        } else if self.trial.is_none() && step_ms > 0 {
            self.step_ms = Some(step_ms.min(BURST_MS));
        }
        self.latest_ms = self.latest_ms.max(position_ms);
        self.live_ms += self.idle_ms(now);
        // A doubted frame must not raise the ceiling for the rest of its burst.
        if self.latest_ms >= self.doubted_until_ms {
            self.live_ms = self.live_ms.max(self.latest_ms as f64);
        }
        self.placed_at = now;
    }

    fn choose_offset(&mut self, dts_ms: i64, other: Option<TrackClock>, expected_ms: i64, ceiling_ms: i64) {
        let earliest_ms = self.latest_ms - BURST_MS;
        let fits = |offset_ms: i64, latest_ms: i64| (earliest_ms..=latest_ms).contains(&(dts_ms + offset_ms));
        let usual_ms = expected_ms + TOLERANCE_MS + if self.step_ms.is_some() { 0 } else { BURST_MS };
        // It takes two frames to open a gap.
        let latest_ms = self.trial.map_or(usual_ms, |_| usual_ms.max(ceiling_ms));
        if fits(self.offset_ms, latest_ms) {
            self.trial = None;
            return;
        }
        let shared_ms = other.map(|other| other.current_offset_ms());
        let shared_ms = shared_ms.filter(|offset_ms| fits(*offset_ms, usual_ms.max(ceiling_ms) + BURST_MS));
        match self.trial.filter(|trial| fits(trial.offset_ms, usual_ms)) {
            Some(trial) if self.latest_ms >= trial.ends_at_ms => {
                self.offset_ms = shared_ms.unwrap_or(trial.offset_ms);
                self.trial = None;
            }
            Some(_) => {}
            None => {
                // If the other track has made the same jump, its new offset keeps the two in sync.
                let adopted_ms = shared_ms.filter(|offset_ms| *offset_ms != self.offset_ms);
                self.trial = Some(Trial {
                    offset_ms: adopted_ms.unwrap_or(expected_ms - dts_ms),
                    ends_at_ms: expected_ms + TRIAL_MS,
                });
            }
        }
    }
}

/// The composition offsets that the video has had, which are its reordering of frames.
#[derive(Default)]
struct CompositionRange {
    min_ms: i64,
    max_ms: i64,
    latest_ms: i64,
    frames: u32,
}

impl CompositionRange {
    /// The first GOPs show the range. Later, an offset far outside it is believed only the second time.
    fn repair(&mut self, offset_ms: i64) -> i64 {
        const LEARNING_FRAMES: u32 = 30;
        let is_usual = (self.min_ms - TOLERANCE_MS..=self.max_ms + TOLERANCE_MS).contains(&offset_ms);
        if is_usual || (self.frames < LEARNING_FRAMES && offset_ms.abs() <= MAX_REORDER_MS) {
            self.latest_ms = offset_ms;
        }
        self.frames = self.frames.saturating_add(1);
        self.min_ms = self.min_ms.min(offset_ms);
        self.max_ms = self.max_ms.max(offset_ms);
        self.latest_ms
    }
}

#[derive(Default)]
pub(crate) struct Timeline {
    video: Option<TrackClock>,
    audio: Option<TrackClock>,
    composition: CompositionRange,
    transport_delay: Duration,
}

impl Timeline {
    pub(crate) fn new(transport_delay: Duration) -> Timeline {
        Timeline {
            transport_delay,
            ..Timeline::default()
        }
    }

    /// The position of the frame that is being captured `now`, judged by the earliest video.
    pub(crate) fn capture_position_ms(&self, now: Instant) -> i64 {
        self.video.map_or(0, |video| video.live_ms(now)) + self.transport_delay.as_millis() as i64
    }

    pub(crate) fn place(&mut self, frame: &Tag, now: Instant) -> Tag {
        let (own, other) = match frame.kind {
            TrackKind::Video => (&mut self.video, self.audio),
            TrackKind::Audio => (&mut self.audio, self.video),
        };
        if let Some(own) = own {
            own.place(frame.dts_ms, other, now);
        }
        let own = own.get_or_insert_with(|| first_clock(frame.dts_ms, other, now));
        let placed = frame.at(own.latest_ms);
        if frame.kind == TrackKind::Audio {
            return placed;
        }
        let composition_ms = self.composition.repair(frame.pts_ms() - frame.dts_ms);
        let captured_ms = own.latest_ms + composition_ms.clamp(0, MAX_REORDER_MS);
        own.live_ms = own.live_ms.max(captured_ms as f64);
        placed.with_composition_offset(composition_ms)
    }
}

/// Starts a track, with the other track's offset if they seem to have one time base.
fn first_clock(dts_ms: i64, other: Option<TrackClock>, now: Instant) -> TrackClock {
    let Some(other) = other else {
        return TrackClock::new(START_MS - dts_ms, START_MS, now);
    };
    let plausible = other.latest_ms - MAX_SKEW_MS..=other.live_ms(now) + MAX_SKEW_MS;
    let shared_ms = Some(dts_ms + other.current_offset_ms()).filter(|position_ms| plausible.contains(position_ms));
    let position_ms = shared_ms.unwrap_or(other.expected_ms(now));
    TrackClock::new(position_ms - dts_ms, position_ms, now)
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;

    fn frame(kind: TrackKind, dts_ms: i64) -> Tag {
        let body = Bytes::from_static(&[0x27, 1, 0, 0, 0, 0, 0, 0, 1, 1]);
        Tag { kind, dts_ms, body }
    }

    #[test]
    fn tracks_stay_in_sync_when_timestamps_wrap_or_restart() {
        let start = Instant::now();
        for (before_ms, after_ms) in [((1 << 32) - 1_000, 0), (3_000, 0), (0, 4_000), (0, 100_000_000)] {
            let mut timeline = Timeline::default();
            let times = (before_ms..before_ms + 1_000).chain(after_ms..after_ms + 5_000);
            for (dts_ms, elapsed_ms) in times.step_by(40).zip((0..).step_by(40)) {
                let now = start + Duration::from_millis(elapsed_ms);
                for kind in [TrackKind::Video, TrackKind::Audio] {
                    let placed = timeline.place(&frame(kind, dts_ms), now);
                    assert_eq!(placed.dts_ms, START_MS + elapsed_ms as i64, "a jump to {after_ms}");
                }
            }
        }
    }

    #[test]
    fn a_lag_adds_to_the_transport_delay_and_outlasts_a_restart_but_not_dropped_frames() {
        let start = Instant::now();
        let mut timeline = Timeline::new(Duration::from_millis(700));
        for (media_s, wall_s, lag_s) in [
            (0, 0, 0),
            (5, 15, 10),
            (10, 30, 20),
            (0, 33, 20),
            (3, 36, 20),
            (24, 37, 0),
            (84, 97, 0),
        ] {
            let now = start + Duration::from_secs(wall_s);
            timeline.place(&frame(TrackKind::Video, 1_000 * media_s), now);
            let placed = timeline.place(&frame(TrackKind::Video, 1_000 * media_s + 5), now);
            let lag_ms = timeline.capture_position_ms(now) - placed.dts_ms;
            assert!(lag_ms.abs_diff(1_000 * lag_s + 700) <= 20, "{lag_ms} at {wall_s} s");
        }
    }
}
