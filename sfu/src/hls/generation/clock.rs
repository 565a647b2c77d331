//! Maps the node's clock to an HLS timeline. A position is the `Duration` since the timeline's start.

use crate::record::segment::{VIDEO_RATE, ticks, us};
use crate::stream::MediaClock;
use forward::capture::RtpTimeMapping;
use std::time::Duration;
use tokio::time::Instant;

/// Converts from the 90 kHz ticks in which a window counts.
pub(super) fn duration_of_ticks(count: u64) -> Duration {
    Duration::from_micros(us(count, VIDEO_RATE))
}

#[derive(Clone, Copy, Debug)]
pub(super) struct TimelineClock {
    pub(super) media: MediaClock,
    /// The start of the timeline on the media clock.
    zero_us: i64,
}

impl TimelineClock {
    pub(super) fn starting_at(media: MediaClock, position: Duration) -> TimelineClock {
        let zero_us = media.us_at(Instant::now().into_std()) - position.as_micros() as i64;
        TimelineClock { media, zero_us }
    }

    /// Zero for an instant before the timeline's start.
    pub(super) fn position_at(self, at: std::time::Instant) -> Duration {
        u64::try_from(self.media.us_at(at) - self.zero_us).map_or(Duration::ZERO, Duration::from_micros)
    }

    pub(super) fn now(self) -> Duration {
        self.position_at(Instant::now().into_std())
    }

    pub(super) fn now_ticks(self) -> u64 {
        ticks(self.now().as_micros() as u64, VIDEO_RATE)
    }

    /// Moves a track's capture times from the media clock to the timeline.
    pub(super) fn rebase(self, mapping: RtpTimeMapping) -> RtpTimeMapping {
        mapping.shifted(-self.zero_us)
    }
}
