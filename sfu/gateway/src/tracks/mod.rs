//! Turns an encoder's tags into what WebRTC carries: H.264 without B-frames in up to two layers, and continuous Opus.
//!
//! ```text
//!   video tags --> copy or transcode --+------------------> main layer
//!                                      '--> transcode ----> low layer
//!   audio tags --> transcode --> fill with silence -------> audio
//! ```
//!
//! Only `ffmpeg` does I/O. The rest has no timers, and acts on a tag, a process's output or the relay's tick.

mod audio;
mod budget;
mod ffmpeg;
mod frame;
pub(crate) mod fuzzing;
mod h264;
mod quality;
#[cfg(test)]
mod tests;
mod toolbox;
mod video;

pub(crate) use ffmpeg::Codec;
pub(crate) use frame::{AudioFrame, Frame, Layer, VideoFrame};
pub(crate) use toolbox::{ToolOptions, Toolbox};

use crate::{
    diagnosis::{Problem, Warning},
    flv::{Tag, TagRole, TrackKind},
};
use audio::AudioTrack;
use frame::FrameQueue;
use quality::QualityMonitor;
use std::{
    sync::Arc,
    task::{Context, Poll},
    time::Instant,
};
use toolbox::SellerTools;
use video::{LowLayer, MainLayer};

/// A track keeps its decoder configuration, which is normally under a kilobyte.
const MAX_CONFIG_BYTES: usize = 64 << 10;

/// The tracks of one stream. Dropping them stops their processes.
pub(crate) struct Tracks {
    main: MainLayer,
    low: LowLayer,
    audio: AudioTrack,
    quality: QualityMonitor,
    queue: FrameQueue,
    /// When the latest tag arrived. It also serves as the time of the processes' output.
    now: Instant,
}

impl Tracks {
    pub(crate) fn new(toolbox: Arc<Toolbox>, seller: &str, now: Instant) -> Tracks {
        let tools = SellerTools::new(toolbox, seller);
        Tracks {
            main: MainLayer::new(tools.clone(), now),
            low: LowLayer::new(tools.clone(), now),
            audio: AudioTrack::new(tools, now),
            quality: QualityMonitor::new(),
            queue: FrameQueue::default(),
            now,
        }
    }

    /// Takes a tag whose timestamp is on the relay's timeline.
    pub(crate) fn push(&mut self, tag: Tag, now: Instant) {
        self.now = now;
        match (tag.kind, tag.role()) {
            (_, TagRole::Other) => {}
            (_, TagRole::Config) if tag.body.len() > MAX_CONFIG_BYTES => {}
            (TrackKind::Audio, _) => self.audio.push(tag, now),
            (TrackKind::Video, _) => {
                if let Some(frame) = self.main.push(&tag, now) {
                    self.send_main(frame);
                }
            }
        }
        self.handle_timeouts(now);
    }

    /// Call this regularly, because an encoder can stay connected without sending any media.
    pub(crate) fn handle_timeouts(&mut self, now: Instant) {
        self.audio.flush_if_due(now);
        self.main.release_if_idle(now);
        self.low.release_if_idle(now);
    }

    /// Notes that data of a track was lost. Lost audio becomes silence.
    pub(crate) fn on_damage(&mut self, kind: TrackKind, now: Instant) {
        self.quality.on_loss(now);
        if kind == TrackKind::Video {
            self.main.on_damage();
        }
    }

    /// Cancel-safe. The processes stall unless this is polled.
    pub(crate) async fn next(&mut self) -> Frame {
        std::future::poll_fn(|context| self.poll_next(context)).await
    }

    pub(crate) fn problem(&self, now: Instant) -> Option<Problem> {
        self.main.problem(now).or_else(|| self.audio.problem(now))
    }

    pub(crate) fn warnings(&self, now: Instant) -> Vec<Warning> {
        let warnings = [
            self.low.is_missing().then_some(Warning::NoLowLayer),
            self.quality.has_high_bitrate().then_some(Warning::HighBitrate),
            self.quality.has_recent_loss(now).then_some(Warning::PacketLoss),
        ];
        warnings.into_iter().flatten().collect()
    }

    fn poll_next(&mut self, context: &mut Context<'_>) -> Poll<Frame> {
        loop {
            if let Some(frame) = self.queue.pop() {
                return Poll::Ready(frame);
            }
            if let Poll::Ready(frames) = self.audio.poll_frames(context, self.now) {
                self.send_audio(frames);
            } else if let Poll::Ready(frame) = self.main.poll_frame(context, self.now) {
                self.send_main(frame);
            } else if let Poll::Ready(frame) = self.low.poll_frame(context) {
                self.queue.push(Frame::Video(frame));
            } else {
                return Poll::Pending;
            }
        }
    }

    fn send_main(&mut self, frame: VideoFrame) {
        self.quality.on_frame(frame.pts_ms, frame.size_bytes());
        self.low.push(&frame, &self.main, self.now);
        let silence = self.audio.on_video(frame.pts_ms, self.now);
        self.queue.push(Frame::Video(frame));
        self.send_audio(silence);
    }

    fn send_audio(&mut self, frames: Vec<AudioFrame>) {
        for frame in frames {
            self.queue.push(Frame::Audio(frame));
        }
    }
}
