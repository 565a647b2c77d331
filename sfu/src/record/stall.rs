//! Detects that audio capture has stalled although its RTP timestamps show no gap.
//!
//! Some encoders count samples instead of reading a clock. After a stall, their audio would be recorded too early by
//! the stall's length. Sender reports may reveal that only seconds later, or never, so arrival times are used.
//!
//! A track's lag is how much later its frames arrive than they did at best. Audio has stalled if its lag stays above
//! the video's. A slow network delays both tracks, and audio that was merely queued catches up.

/// The shortest stall that is corrected. Shorter ones add up until they reach it.
const STALL_MIN_US: u64 = 200_000;
/// How long the lag is observed before it counts as a stall.
const WINDOW_US: u64 = 1_000_000;
/// Audio whose lag shrinks by more than this within a window is still catching up.
const JITTER_US: u64 = 100_000;

/// A gap that is missing from the audio's timestamps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Stall {
    /// Position of the first frame after the gap.
    pub(super) at_us: u64,
    pub(crate) duration_us: u64,
}

/// The shortest time between a track's position in the recording and its arrival.
#[derive(Debug, Default)]
struct BestDelay(Option<i64>);

impl BestDelay {
    fn lag_us(&mut self, at_us: u64, arrived_us: u64) -> u64 {
        let delay = arrived_us.wrapping_sub(at_us).cast_signed();
        let best = self.0.map_or(delay, |best| best.min(delay));
        self.0 = Some(best);
        delay.abs_diff(best)
    }
}

/// The observation of audio that has started to lag.
#[derive(Debug)]
struct Window {
    /// Position of the first lagging frame.
    at_us: u64,
    opened_us: u64,
    first_lag_us: u64,
    /// Each track's smallest lag.
    audio_lag_us: u64,
    video_lag_us: Option<u64>,
}

impl Window {
    fn new(at_us: u64, opened_us: u64, lag_us: u64) -> Window {
        Window {
            at_us,
            opened_us,
            first_lag_us: lag_us,
            audio_lag_us: lag_us,
            video_lag_us: None,
        }
    }
}

/// Compares the arrival of audio and video frames with their positions in the recording.
#[derive(Debug, Default)]
pub(crate) struct StallDetector {
    audio: BestDelay,
    video: BestDelay,
    video_lag_us: u64,
    window: Option<Window>,
}

impl StallDetector {
    pub(crate) fn on_video(&mut self, at_us: u64, arrived_us: u64) {
        let lag_us = self.video.lag_us(at_us, arrived_us);
        self.video_lag_us = lag_us;
        if let Some(window) = &mut self.window {
            window.video_lag_us = Some(window.video_lag_us.map_or(lag_us, |least| least.min(lag_us)));
        }
    }

    /// Returns a stall once it is certain. The caller must then move the audio that follows it.
    pub(crate) fn on_audio(&mut self, at_us: u64, arrived_us: u64) -> Option<Stall> {
        let lag_us = self.audio.lag_us(at_us, arrived_us);
        let Some(mut window) = self.window.take().filter(|_| lag_us >= STALL_MIN_US) else {
            let is_lagging = lag_us.saturating_sub(self.video_lag_us) >= STALL_MIN_US;
            self.window = is_lagging.then(|| Window::new(at_us, arrived_us, lag_us));
            return None;
        };
        window.audio_lag_us = window.audio_lag_us.min(lag_us);
        if arrived_us.saturating_sub(window.opened_us) < WINDOW_US {
            self.window = Some(window);
            return None;
        }
        if window.first_lag_us - window.audio_lag_us > JITTER_US {
            self.window = Some(Window::new(window.at_us, arrived_us, lag_us));
            return None;
        }
        let duration_us = window.audio_lag_us.saturating_sub(window.video_lag_us?);
        (duration_us >= STALL_MIN_US).then_some(Stall {
            at_us: window.at_us,
            duration_us,
        })
    }

    /// The position from which audio may still have to move.
    pub(super) fn unsettled_from_us(&self) -> Option<u64> {
        self.window.as_ref().map(|window| window.at_us)
    }
}
