//! Turns an encoder's video into H.264 without B-frames: copied if possible, and otherwise transcoded.

use super::{
    source::SourceVideo,
    transcoder::{IDLE_TIMEOUT, Transcoder},
};
use crate::{
    diagnosis::Problem,
    flv::{Tag, TagRole},
    tracks::{
        VideoFrame,
        budget::{Claim, Grant, Priority},
        ffmpeg::{Failure, Job, Target},
        toolbox::SellerTools,
    },
};
use std::{
    task::{Context, Poll, ready},
    time::{Duration, Instant},
};

/// How long video may be absent before the seller is told.
const STALL: Duration = Duration::from_millis(2_500);
/// How long the seller sees that a transcoder failed, although it restarts at a keyframe.
const FAILURE_SHOWN: Duration = Duration::from_secs(20);
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// Leaves the slot and the seller's quota of processes to tracks that can use them.
const UNDECODABLE_RETRY_DELAY: Duration = Duration::from_secs(10);

enum Route {
    /// For a keyframe, or for a slot.
    Waiting,
    Copying,
    Transcoding(Box<Transcoder>),
}

#[derive(Clone, Copy)]
struct ShownFailure {
    problem: Problem,
    until: Instant,
}

pub(crate) struct MainLayer {
    tools: SellerTools,
    claim: Claim,
    source: Option<SourceVideo>,
    route: Route,
    failure: Option<ShownFailure>,
    retry_at: Instant,
    /// An encoder that keeps changing its configuration must not flood the log.
    has_logged_copying: bool,
    received_at: Instant,
    sent_at: Instant,
    sent_pts_ms: i64,
}

impl MainLayer {
    pub(crate) fn new(tools: SellerTools, now: Instant) -> MainLayer {
        MainLayer {
            claim: tools.claim(),
            tools,
            source: None,
            route: Route::Waiting,
            failure: None,
            retry_at: now,
            has_logged_copying: false,
            received_at: now,
            sent_at: now,
            sent_pts_ms: -1,
        }
    }

    /// Returns the frame if it is copied.
    pub(crate) fn push(&mut self, tag: &Tag, now: Instant) -> Option<VideoFrame> {
        if self.source.as_ref().is_none_or(|source| !source.continues_with(tag)) {
            self.stop();
            self.source = Some(SourceVideo::new(tag));
        }
        if tag.role() == TagRole::Config {
            return None;
        }
        self.received_at = now;
        let source = self.source.as_mut()?;
        let frame = source.push(tag);
        let is_copyable = source.obstacle().is_none();
        let can_start_copying = is_copyable && frame.as_ref().is_some_and(|frame| frame.is_idr);
        self.review_transcoder(can_start_copying, now);
        if let Route::Transcoding(transcoder) = &mut self.route {
            transcoder.write(tag, now);
        } else if let Some(transcoder) = self.start_transcoder(now) {
            self.route = Route::Transcoding(Box::new(transcoder));
            self.has_logged_copying = false;
        } else if !is_copyable {
            self.route = Route::Waiting;
        } else if can_start_copying && !self.is_copying() {
            self.claim.release();
            self.route = Route::Copying;
            if !std::mem::replace(&mut self.has_logged_copying, true) {
                tracing::info!("copying the video");
            }
        }
        let copied = frame.filter(|_| self.is_copying())?;
        Some(self.stamp(copied, now))
    }

    /// A transcoder still gets every frame, and its decoder conceals the loss.
    pub(crate) fn on_damage(&mut self) {
        if let Some(source) = &mut self.source {
            source.on_damage();
        }
    }

    pub(crate) fn release_if_idle(&mut self, now: Instant) {
        if now > self.received_at + IDLE_TIMEOUT && !self.is_copying() {
            self.stop();
        }
    }

    pub(crate) fn poll_frame(&mut self, context: &mut Context<'_>, now: Instant) -> Poll<VideoFrame> {
        let Route::Transcoding(transcoder) = &mut self.route else {
            return Poll::Pending;
        };
        let frame = ready!(transcoder.poll_frame(context));
        Poll::Ready(self.stamp(frame, now))
    }

    pub(crate) fn problem(&self, now: Instant) -> Option<Problem> {
        if now > self.received_at + STALL {
            return Some(Problem::NoVideo);
        }
        if let Some(failure) = self.failure.filter(|failure| now < failure.until && !self.is_copying()) {
            return Some(failure.problem);
        }
        let source = self.source.as_ref()?;
        match source.obstacle() {
            _ if matches!(self.route, Route::Transcoding(_)) => None,
            _ if source.codec.is_none() => Some(Problem::UnsupportedCodec),
            Some(_) if !self.tools.encoders().has_x264 => Some(Problem::ServerUnavailable),
            // The codec is fine, but every transcoder is taken.
            Some(Problem::UnsupportedCodec) if self.tools.is_transcoding_on() => Some(Problem::Overloaded),
            Some(obstacle) => Some(obstacle),
            None => (now > self.sent_at + STALL).then_some(Problem::NoKeyframe),
        }
    }

    pub(super) fn has_backlog(&self, now: Instant) -> bool {
        matches!(&self.route, Route::Transcoding(transcoder) if transcoder.has_backlog(now))
    }

    /// Lends the CPUs of a transcoder that keeps up.
    pub(super) fn share_slot(&self, now: Instant) -> Option<Grant> {
        self.claim.share().filter(|_| !self.has_backlog(now))
    }

    fn is_copying(&self) -> bool {
        matches!(self.route, Route::Copying)
    }

    /// Starts a transcoder at the newest frame, if one is needed and allowed.
    fn start_transcoder(&self, now: Instant) -> Option<Transcoder> {
        let source = self.source.as_ref()?;
        let obstacle = source.obstacle();
        // Video that plays is not risked again after a failure.
        let prefers_copy = self.failure.is_some() && self.is_copying();
        let priority = match obstacle {
            Some(_) => Priority::Required,
            None if source.has_rare_keyframes() && !prefers_copy => Priority::RareKeyframes,
            None => return None,
        };
        let codec = source.codec?;
        let Some(newest) = source
            .gop
            .last()
            .filter(|_| now >= self.retry_at && self.tools.may_spawn(now))
        else {
            // A stream that could not use a slot must not keep others from it.
            self.claim.release();
            return None;
        };
        let grant = self.claim.acquire(priority)?;
        let reason = obstacle.map_or("rare keyframes", Problem::name);
        tracing::info!("transcoding the video ({reason})");
        let start_ms = newest.dts_ms.max(self.sent_pts_ms + 1);
        let job = Job {
            codec,
            config: source.config.clone(),
            target: Target::MainLayer { start_ms },
            is_interlaced: source.is_interlaced(),
            cpus: grant.cpus,
            stop: grant.revoked,
        };
        Some(Transcoder::start(&self.tools, job, &source.gop, now))
    }

    fn review_transcoder(&mut self, can_start_copying: bool, now: Instant) {
        let Route::Transcoding(transcoder) = &self.route else {
            return;
        };
        if transcoder.is_revoked() || (can_start_copying && self.claim.is_contended()) {
            tracing::info!("another stream needs this stream's transcoder");
            self.stop();
        } else if let Some(failure) = transcoder.failure(now) {
            self.fail(failure, now);
        }
    }

    /// Gives up until the next keyframe, because the same frames would fail again.
    fn fail(&mut self, failure: Failure, now: Instant) {
        self.stop();
        let Some(source) = &mut self.source else { return };
        source.gop.clear();
        let problem = match failure {
            Failure::Undecodable if !source.is_damaged => Problem::UnsupportedCodec,
            Failure::Undecodable | Failure::Crashed => Problem::Other,
            Failure::Slow => Problem::Overloaded,
            Failure::NotStarted => Problem::ServerUnavailable,
        };
        let delay = match problem {
            Problem::UnsupportedCodec => UNDECODABLE_RETRY_DELAY,
            _ => RETRY_DELAY,
        };
        self.retry_at = now + delay;
        self.failure = Some(ShownFailure {
            problem,
            until: now + FAILURE_SHOWN,
        });
    }

    fn stop(&mut self) {
        self.route = Route::Waiting;
        self.claim.release();
    }

    fn stamp(&mut self, mut frame: VideoFrame, now: Instant) -> VideoFrame {
        frame.pts_ms = frame.pts_ms.max(self.sent_pts_ms + 1);
        self.sent_pts_ms = frame.pts_ms;
        self.sent_at = now;
        frame
    }
}
