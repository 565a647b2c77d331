//! Overload detection and load shedding for one send worker.
//!
//! A worker that keeps up sends a frame to all its subscribers before the next one arrives. Overload is therefore
//! measured by fan-out latency rather than subscriber count, since a subscriber's cost depends on the stream, the
//! network and the machine. A second is late if most of its frames exceeded the latency limit.
//!
//! ```text
//!   late seconds    . . # # # . . . # # # # # # . . . . . . . . . . . .      3 late in a row: one level up
//!   shed level      0 0 0 0 1 1 1 1 1 1 2 2 2 3 3 3 3 ...        2 ...       10 on time in a row: one level down
//! ```
//!
//! Each level lowers every simulcast subscriber by one layer. Above level 0 the worker admits no new subscribers. If
//! overload returns soon after a recovery step, the next recovery takes twice as long.

/// Consecutive late seconds that raise the shed level.
const LATE_STREAK: u32 = 3;
/// Consecutive on-time seconds that lower the shed level: the initial value and the backoff limit.
const RECOVERY_STREAK: u32 = 10;
const RECOVERY_STREAK_MAX: u32 = 160;
/// No stream has more layers to shed.
const LEVEL_MAX: u8 = 3;
/// Length of one measurement window.
const WINDOW_MS: u64 = 1_000;

/// Overload detector of one send worker.
#[derive(Clone, Copy, Debug)]
pub struct OverloadDetector {
    /// Fan-out latency above which a frame is late.
    max_latency_us: u64,
    window_start: u64,
    /// Frames (or partial frames) sent in this window, and how many were late.
    frames: u32,
    late: u32,
    /// Whether the last window was late, and how many consecutive windows had that result.
    was_late: bool,
    streak: u32,
    shed_level: u8,
    /// On-time seconds needed to lower the level, and whether the last change lowered it.
    recovery_streak: u32,
    recovering: bool,
}

impl OverloadDetector {
    /// Starts with nothing shed. A frame is late if its fan-out takes longer than `max_latency_us`.
    pub fn new(max_latency_us: u64) -> OverloadDetector {
        OverloadDetector {
            max_latency_us,
            window_start: 0,
            frames: 0,
            late: 0,
            was_late: false,
            streak: 0,
            shed_level: 0,
            recovery_streak: RECOVERY_STREAK,
            recovering: false,
        }
    }

    /// The shed level: how many layers each subscriber gives up.
    pub fn shed_level(&self) -> u8 {
        self.shed_level
    }

    /// Records that a frame reached every subscriber `latency_us` after it arrived.
    pub fn record_latency(&mut self, latency_us: u64) {
        self.frames += 1;
        self.late += u32::from(latency_us > self.max_latency_us);
    }

    /// Closes the window if it has elapsed, and returns the shed level if it changed. Call several times a second.
    pub fn poll(&mut self, now: u64) -> Option<u8> {
        if now < self.window_start + WINDOW_MS {
            return None;
        }
        let late = self.late * 2 > self.frames;
        (self.window_start, self.frames, self.late) = (now, 0, 0);
        self.streak = if late == self.was_late { self.streak + 1 } else { 1 };
        self.was_late = late;
        if late && self.streak >= LATE_STREAK && self.shed_level < LEVEL_MAX {
            self.recovery_streak = if self.recovering {
                (self.recovery_streak * 2).min(RECOVERY_STREAK_MAX)
            } else {
                RECOVERY_STREAK
            };
            (self.shed_level, self.streak, self.recovering) = (self.shed_level + 1, 0, false);
            return Some(self.shed_level);
        }
        if late || self.streak < self.recovery_streak {
            return None;
        }
        self.streak = 0;
        // A full recovery period at level 0 resets the backoff.
        self.recovering = self.shed_level > 0;
        self.shed_level = self.shed_level.checked_sub(1)?;
        Some(self.shed_level)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::string::String;

    /// Each character is a second: `#` late, `.` on time, space idle. Returns the shed level after each.
    fn steps(detector: &mut OverloadDetector, seconds: &str) -> String {
        let mut levels = String::new();
        for second in seconds.chars() {
            for _ in 0..10 {
                match second {
                    '#' => detector.record_latency(50_001),
                    '.' => detector.record_latency(50_000),
                    _ => {}
                }
            }
            detector.poll(detector.window_start + WINDOW_MS);
            levels.push(char::from(b'0' + detector.shed_level()));
        }
        levels
    }

    #[track_caller]
    fn check(seconds: &str, expect: &str) {
        assert_eq!(steps(&mut OverloadDetector::new(50_000), seconds), expect, "{seconds}");
    }

    #[test]
    fn late_streak_sheds_a_layer_and_on_time_streak_restores_it() {
        check("..........", "0000000000");
        check("##.##.##.#", "0000000000");
        check("###", "001");
        check("############", "001112223333");
        check("###..........", "0011111111110");
        // Idle seconds count as on time.
        check("###          ", "0011111111110");
    }

    #[test]
    fn repeated_overload_doubles_the_recovery_time() {
        let mut detector = OverloadDetector::new(50_000);
        let seconds_to_recover = |detector: &mut OverloadDetector| (1..).find(|_| steps(detector, ".") == "0");
        steps(&mut detector, "###");
        assert_eq!(seconds_to_recover(&mut detector), Some(10));
        steps(&mut detector, "###");
        assert_eq!(seconds_to_recover(&mut detector), Some(20));
        steps(&mut detector, "###");
        assert_eq!(seconds_to_recover(&mut detector), Some(40));
        // A long healthy period resets the backoff.
        steps(&mut detector, &".".repeat(100));
        steps(&mut detector, "###");
        assert_eq!(seconds_to_recover(&mut detector), Some(10));
    }

    #[test]
    fn half_the_frames_on_time_is_not_overload() {
        let mut detector = OverloadDetector::new(1_000);
        for second in 1..20 {
            for latency_us in [10, 2_000] {
                detector.record_latency(latency_us);
            }
            assert_eq!(detector.poll(second * WINDOW_MS), None);
        }
    }
}
