//! A small copy of the main layer for viewers on slow links, made only while there is spare CPU.
//!
//! It has its own process, so it can start and stop without disturbing the main layer. If no slot is free, it shares
//! that of a transcoded main layer until that has a backlog.

use super::{
    main_layer::MainLayer,
    transcoder::{IDLE_TIMEOUT, Transcoder},
};
use crate::tracks::{
    VideoFrame,
    budget::{Claim, Priority},
    ffmpeg::{Codec, Failure, Job, Target},
    h264::{self, FrameSize, VideoFormat},
    toolbox::SellerTools,
};
use forward::stream::bitrate::BitrateCheck;
use std::{
    task::{Context, Poll, ready},
    time::{Duration, Instant},
};

/// One and a half times the area of 640 by 360 pixels. Until its bitrate is known, a larger source is taken to need a
/// low layer.
const LARGE_SOURCE_MACROBLOCKS: u32 = 1_350;
/// The delay doubles while failures are frequent, because viewers have to change layers each time.
const MIN_RETRY_DELAY: Duration = Duration::from_secs(10);
const MAX_RETRY_DELAY: Duration = Duration::from_secs(160);

pub(crate) struct LowLayer {
    tools: SellerTools,
    claim: Claim,
    source_size: FrameSize,
    source_bitrate: BitrateCheck,
    transcoder: Option<Transcoder>,
    is_sharing_slot: bool,
    retry_at: Instant,
    retry_delay: Duration,
    received_at: Instant,
    sent_pts_ms: i64,
}

impl LowLayer {
    pub(crate) fn new(tools: SellerTools, now: Instant) -> LowLayer {
        LowLayer {
            claim: tools.claim(),
            tools,
            source_size: FrameSize::default(),
            source_bitrate: BitrateCheck::LOWEST_LAYER,
            transcoder: None,
            is_sharing_slot: false,
            retry_at: now,
            retry_delay: MIN_RETRY_DELAY,
            received_at: now,
            sent_pts_ms: -1,
        }
    }

    /// Takes a frame of the main layer.
    pub(crate) fn push(&mut self, frame: &VideoFrame, main: &MainLayer, now: Instant) {
        self.received_at = now;
        self.source_bitrate
            .record(frame.size_bytes(), frame.pts_ms.unsigned_abs());
        self.review_transcoder(main, now);
        if frame.is_idr {
            let format = frame.nal_units.first().and_then(|sps| VideoFormat::from_sps(sps));
            self.resize(format.map(|format| format.size).unwrap_or_default());
        }
        if let Some(transcoder) = &mut self.transcoder {
            transcoder.write(&h264::frame_tag(frame), now);
        } else if frame.is_idr && self.is_missing() {
            self.transcoder = self.start_transcoder(frame, main, now);
        }
    }

    pub(crate) fn release_if_idle(&mut self, now: Instant) {
        if now > self.received_at + IDLE_TIMEOUT {
            self.resize(FrameSize::default());
        }
    }

    pub(crate) fn poll_frame(&mut self, context: &mut Context<'_>) -> Poll<VideoFrame> {
        let Some(transcoder) = &mut self.transcoder else {
            return Poll::Pending;
        };
        let mut frame = ready!(transcoder.poll_frame(context));
        frame.pts_ms = frame.pts_ms.max(self.sent_pts_ms + 1);
        self.sent_pts_ms = frame.pts_ms;
        Poll::Ready(frame)
    }

    /// Whether the stream should have a low layer, but has none.
    pub(crate) fn is_missing(&self) -> bool {
        let is_large = self.source_size.macroblocks() >= LARGE_SOURCE_MACROBLOCKS;
        let is_needed = self.source_bitrate.is_exceeded().unwrap_or(is_large);
        let has_source = self.source_size != FrameSize::default();
        self.tools.is_low_layer_on() && has_source && is_needed && self.transcoder.is_none()
    }

    /// A running ffmpeg would keep its output size, whatever the new aspect ratio.
    fn resize(&mut self, source_size: FrameSize) {
        if source_size != self.source_size {
            self.source_size = source_size;
            self.stop();
        }
    }

    fn start_transcoder(&mut self, idr: &VideoFrame, main: &MainLayer, now: Instant) -> Option<Transcoder> {
        if now < self.retry_at || !self.tools.may_spawn(now) {
            return None;
        }
        let config = h264::config_tag(idr)?;
        let codec = Codec::of(&config)?;
        let own_slot = self.claim.acquire(Priority::LowLayer);
        self.is_sharing_slot = own_slot.is_none();
        let grant = own_slot.or_else(|| main.share_slot(now))?;
        tracing::info!("adding a low layer");
        let job = Job {
            codec,
            config: Some(config),
            target: Target::LowLayer,
            is_interlaced: false,
            cpus: grant.cpus,
            stop: grant.revoked,
        };
        Some(Transcoder::start(&self.tools, job, &[h264::frame_tag(idr)], now))
    }

    fn review_transcoder(&mut self, main: &MainLayer, now: Instant) {
        let Some(transcoder) = &self.transcoder else { return };
        let overload = (self.is_sharing_slot && main.has_backlog(now)).then_some(Failure::Slow);
        if transcoder.is_revoked() {
            tracing::info!("dropping the low layer, because another transcoder needs its CPU");
            self.retry_at = now + MIN_RETRY_DELAY;
            self.stop();
        } else if let Some(failure) = transcoder.failure(now).or(overload) {
            if now > self.retry_at + MAX_RETRY_DELAY {
                self.retry_delay = MIN_RETRY_DELAY;
            }
            tracing::warn!(?failure, "dropping the low layer for {:?}", self.retry_delay);
            self.retry_at = now + self.retry_delay;
            self.retry_delay = MAX_RETRY_DELAY.min(self.retry_delay * 2);
            self.stop();
        }
    }

    fn stop(&mut self) {
        self.transcoder = None;
        self.claim.release();
    }
}
