//! Converts a live Opus track to AAC-LC (48 kHz, stereo), which Apple's HLS clients require.
//!
//! ```text
//!   push --> gaps filled --> bounded queue --Ogg Opus--> encoder process --ADTS--> FrameQueue --> pop
//! ```
//!
//! The encoder receives audio without gaps, so counting its frames gives their times, and no timestamp from the process
//! is trusted. A *position* counts the samples of that gapless audio. The caller never waits for the process: a frame
//! that is not encoded in time is replaced with silence.

mod adts;
mod encoder;
mod frame_queue;
mod opus;
#[cfg(test)]
mod tests;

pub(super) use adts::SILENT_FRAME;
pub use encoder::{AacEncoder, AacPipes};
pub use frame_queue::AacFrame;
pub(crate) use opus::packet_samples;

use frame_queue::FrameQueue;
use opus::OpusPacket;
use parking_lot::Mutex;
use std::sync::Arc;
use tokio::sync::mpsc;
use tokio::time::Instant;
use tokio_util::task::AbortOnDropHandle;
use tracing::Instrument as _;

/// Duration of every AAC frame at 48 kHz.
pub(crate) const AAC_FRAME_TICKS: u32 = 1_024;
/// Gaps and overlaps shorter than these 10 ms count as timestamp jitter, because correcting them would be audible. They
/// add up until they reach it.
const JITTER_TICKS: u64 = 480;
/// The longest gap that is filled with silence, 10 s. A longer one is skipped.
const GAP_TICKS_MAX: u64 = 480_000;
/// Most packets that wait for the encoder. It leaves space for the silence of the longest gap.
const QUEUED_PACKETS_MAX: usize = 1_024;

/// Converts one Opus track. Dropping it kills the encoder process.
#[derive(Debug)]
pub struct AacConverter {
    /// The time of position 0. It moves when a gap is skipped.
    origin_ticks: Option<u64>,
    /// The end of the audio so far.
    position: u64,
    /// Whether the audio so far ends in a gap, where even a small correction is inaudible.
    is_in_gap: bool,
    /// The position of the first packet. Until there is one, no process is needed.
    first_packet_position: Option<u64>,
    packets: mpsc::Sender<OpusPacket>,
    frames: Arc<Mutex<FrameQueue>>,
    _supervisor: AbortOnDropHandle<()>,
}

impl AacConverter {
    /// Spawns the task that runs `encoder` from the first packet on. `auction` identifies the stream in logs.
    pub fn new(encoder: Arc<dyn AacEncoder>, auction: &str) -> AacConverter {
        let (packets, queue) = mpsc::channel(QUEUED_PACKETS_MAX);
        let frames = Arc::new(Mutex::new(FrameQueue::default()));
        let span = tracing::warn_span!(parent: None, "aac", auction);
        let supervisor = encoder::supervise(encoder, queue, frames.clone()).instrument(span);
        AacConverter {
            origin_ticks: None,
            position: 0,
            is_in_gap: false,
            first_packet_position: None,
            packets,
            frames,
            _supervisor: AbortOnDropHandle::new(erased::spawn(supervisor)),
        }
    }

    /// Adds an Opus packet that starts at `ticks` (48 kHz). Drops it if it is malformed or overlaps earlier audio.
    pub fn push(&mut self, ticks: u64, packet: &[u8]) {
        let Some(samples) = packet_samples(packet) else {
            return;
        };
        self.advance(ticks);
        if self.ticks_at(self.position).saturating_sub(ticks) < JITTER_TICKS {
            self.first_packet_position.get_or_insert(self.position);
            self.append(packet.to_vec(), samples);
            self.is_in_gap = false;
        }
    }

    /// Declares that no more packets start before `ticks`, and fills the audio up to there with silence. This keeps
    /// frames coming while the publisher sends nothing, as with discontinuous transmission (DTX).
    pub fn advance(&mut self, ticks: u64) {
        let origin_ticks = self.origin_ticks.get_or_insert(ticks);
        let mut gap = ticks.saturating_sub(*origin_ticks + self.position);
        self.is_in_gap |= gap >= JITTER_TICKS;
        if gap > GAP_TICKS_MAX {
            *origin_ticks += gap - gap % adts::FRAME_SAMPLES;
            gap %= adts::FRAME_SAMPLES;
        }
        while self.is_in_gap
            && let Some((packet, samples)) = opus::longest_silence(gap)
        {
            self.append(packet.to_vec(), samples);
            gap -= samples;
        }
    }

    /// Returns the next frame if it is encoded, or silence in its place if it is overdue. Each frame starts where the
    /// previous one ends, except after a skipped gap.
    pub fn pop(&mut self) -> Option<AacFrame> {
        self.frames.lock().pop(Instant::now())
    }

    fn ticks_at(&self, position: u64) -> u64 {
        self.origin_ticks.unwrap_or(0) + position
    }

    fn append(&mut self, data: Vec<u8>, samples: u64) {
        let position = self.position;
        self.position += samples;
        for index in position / adts::FRAME_SAMPLES..self.position / adts::FRAME_SAMPLES {
            let start = index * adts::FRAME_SAMPLES;
            let mut frames = self.frames.lock();
            frames.reserve(self.ticks_at(start), Instant::now());
            if self.first_packet_position.is_none_or(|first| start < first) {
                frames.fill(index, adts::SILENT_FRAME.to_vec());
            }
        }
        if self.first_packet_position.is_none() {
            return;
        }
        // If the queue is full, the supervisor sees the next packet's position skip and restarts the encoder.
        let _ = self.packets.try_send(OpusPacket {
            position,
            samples,
            data,
        });
    }
}
