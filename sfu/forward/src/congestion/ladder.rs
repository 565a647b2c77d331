//! The qualities of video that a subscriber can receive, in order of their bitrate.

use super::simulcast::{Layer, MaxLayer};

/// What a subscriber receives of the video.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Quality {
    /// Nothing. Audio continues.
    Paused,
    /// The base temporal layer of the lowest track.
    BaseFrames,
    /// Every frame of the track with this number.
    Full(u8),
}

/// A stream's video, as it is available to one subscriber.
#[derive(Clone, Copy, Debug)]
pub struct Ladder<'a> {
    /// The active layers, lowest first. A stream without simulcast has one.
    pub layers: &'a [Layer],
    /// The highest layer that the subscriber wants.
    pub cap: MaxLayer,
    /// The base temporal layer's share of the lowest layer's bytes, if dropping the others is worthwhile.
    pub base_percent: Option<u8>,
}

/// Rungs count from 0 for [`Quality::Paused`]. The methods require at least one layer.
impl Ladder<'_> {
    pub(super) fn lowest_full(&self) -> usize {
        1 + usize::from(self.base_percent.is_some())
    }

    pub(super) fn top(&self) -> usize {
        self.lowest_full() + self.cap.max_index(self.layers)
    }

    /// `None` if the quality's layer is inactive.
    pub(super) fn rung(&self, quality: Quality) -> Option<usize> {
        match quality {
            Quality::Paused => Some(0),
            Quality::BaseFrames => Some(1),
            Quality::Full(track) => Some(self.lowest_full() + self.layers.iter().position(|l| l.track == track)?),
        }
    }

    pub(super) fn quality(&self, rung: usize) -> Quality {
        match rung.checked_sub(self.lowest_full()) {
            Some(index) => Quality::Full(self.layers[index].track),
            None if rung == 0 => Quality::Paused,
            None => Quality::BaseFrames,
        }
    }

    pub(super) fn video_bps(&self, rung: usize) -> i64 {
        let bps = |index: usize| self.layers[index].rate.min(u32::MAX.into()) as i64;
        match rung.checked_sub(self.lowest_full()) {
            Some(index) => bps(index),
            None if rung == 0 => 0,
            None => bps(0) * self.base_percent.map_or(100, i64::from) / 100,
        }
    }
}
