//! The AAC frames whose input is complete, in order. Each waits for the encoder until its deadline.
//!
//! An encoder holds its last few frames back until it gets more input. Audio from MPEG-TS arrives in bursts, so the
//! deadline of those frames starts with the next burst.

use super::adts::SILENT_FRAME;
use std::collections::VecDeque;
use std::time::Duration;
use tokio::time::Instant;

/// How long a frame waits for the encoder. It covers the start of a process, and bounds how far audio delays a part.
const ENCODE_TIMEOUT: Duration = Duration::from_millis(500);
/// The least time between two deadlines, because a burst of input takes longer to encode.
const DEADLINE_SPACING: Duration = Duration::from_millis(5);
/// How long a frame waits at the end of a burst.
pub(super) const ENCODE_TIMEOUT_MAX: Duration = Duration::from_secs(2);
/// Frames that a working encoder may hold back until it gets more input.
pub(super) const LOOKAHEAD_FRAMES_MAX: u64 = 16;
/// A longer pause in the input ends a burst.
const BURST_GAP: Duration = Duration::from_millis(100);
/// Most frames kept, about 22 s. Beyond it, the oldest is dropped.
pub(super) const FRAMES_MAX: usize = 1_024;

/// One AAC-LC frame of 1,024 samples, without an ADTS header.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AacFrame {
    /// Start of the decoded samples on the Opus track's timeline. The encoder's delay is already removed.
    pub ticks: u64,
    /// The encoded frame.
    pub data: Vec<u8>,
}

#[derive(Debug)]
struct PendingFrame {
    ticks: u64,
    deadline: Instant,
    data: Option<Vec<u8>>,
}

/// The frames that the caller has not taken yet. A frame's index counts from the start of the track.
#[derive(Debug, Default)]
pub(super) struct FrameQueue {
    first_index: u64,
    pending: VecDeque<PendingFrame>,
    reserved_at: Option<Instant>,
    silenced: u64,
}

impl FrameQueue {
    /// The index that the next reserved frame gets.
    pub(super) fn end_index(&self) -> u64 {
        self.first_index + self.pending.len() as u64
    }

    /// How long the input has paused, if the encoder may need more of it for every pending frame.
    fn starved_for(&self, now: Instant) -> Option<Duration> {
        let pause = now.saturating_duration_since(self.reserved_at?);
        (pause > BURST_GAP && self.pending.len() as u64 <= LOOKAHEAD_FRAMES_MAX).then_some(pause)
    }

    /// Adds a frame that awaits its data.
    pub(super) fn reserve(&mut self, ticks: u64, now: Instant) {
        if self.starved_for(now).is_some() {
            for frame in &mut self.pending {
                frame.deadline = now + ENCODE_TIMEOUT;
            }
        }
        self.reserved_at = Some(now);
        if self.pending.len() == FRAMES_MAX {
            self.pending.pop_front();
            self.first_index += 1;
        }
        let spaced = self.pending.back().map_or(now, |last| last.deadline + DEADLINE_SPACING);
        self.pending.push_back(PendingFrame {
            ticks,
            deadline: spaced.clamp(now + ENCODE_TIMEOUT, now + ENCODE_TIMEOUT_MAX),
            data: None,
        });
    }

    /// Stores a frame's data, unless silence has already taken its place.
    pub(super) fn fill(&mut self, index: u64, data: Vec<u8>) {
        let offset = index.checked_sub(self.first_index);
        if let Some(frame) = offset.and_then(|offset| self.pending.get_mut(offset as usize)) {
            frame.data = Some(data);
        }
    }

    /// Removes the first frame if it is encoded or overdue.
    pub(super) fn pop(&mut self, now: Instant) -> Option<AacFrame> {
        let awaits_input = self.starved_for(now).is_some_and(|pause| pause < ENCODE_TIMEOUT_MAX);
        let is_ready = |frame: &mut PendingFrame| frame.data.is_some() || (frame.deadline <= now && !awaits_input);
        let frame = self.pending.pop_front_if(is_ready)?;
        self.first_index += 1;
        self.silenced += u64::from(frame.data.is_none());
        Some(AacFrame {
            ticks: frame.ticks,
            data: frame.data.unwrap_or_else(|| SILENT_FRAME.to_vec()),
        })
    }

    /// Number of frames replaced with silence since the last call.
    pub(super) fn take_silenced(&mut self) -> u64 {
        std::mem::take(&mut self.silenced)
    }
}
