//! Turns an encoder's audio into one continuous Opus track, with silence wherever there is none.

mod aac;
mod ogg;
mod silence;

use super::{
    ffmpeg::{Codec, Failure, Job, Process, Target},
    frame::AudioFrame,
    toolbox::SellerTools,
};
use crate::{
    diagnosis::Problem,
    flv::{Tag, TagRole},
    rate_limit::RateLimit,
};
use aac::ConfigInference;
use silence::{PAUSE, SilenceFiller};
use std::{
    task::{Context, Poll, ready},
    time::{Duration, Instant},
};
use tokio_util::sync::CancellationToken;

/// Waking ffmpeg for each frame costs half as much again as converting it, so frames wait this long for others.
const BATCH: Duration = Duration::from_millis(40);
/// How long audio may go unconverted before the seller is told, and before the process is replaced.
const OVERDUE: Duration = Duration::from_millis(2_500);
const STUCK: Duration = Duration::from_secs(8);
const RETRY_DELAY: Duration = Duration::from_secs(1);
const UNDECODABLE_RETRY_DELAY: Duration = Duration::from_secs(30);
/// Audio is outside the transcoding budget, so an encoder must not be able to keep its process busy. After a burst,
/// anything beyond this multiple of real time is dropped. A frame's size counts too, since its timestamp may be false.
const MAX_SPEED: u32 = 4;
const MAX_BURST: Duration = Duration::from_secs(60);
const MIN_FRAME_DURATION: Duration = Duration::from_millis(5);
const MIN_BYTE_DURATION: Duration = Duration::from_micros(10);

/// Input that is waiting for something.
#[derive(Clone, Copy)]
struct Backlog {
    since: Instant,
    /// The media time from its first frame to its last.
    span: Duration,
}

fn extend(backlog: &mut Option<Backlog>, step: Duration, now: Instant) {
    match backlog {
        Some(backlog) => backlog.span += step,
        None => {
            *backlog = Some(Backlog {
                since: now,
                span: Duration::ZERO,
            });
        }
    }
}

pub(super) struct AudioTrack {
    tools: SellerTools,
    codec: Option<Codec>,
    config: Option<Tag>,
    inference: ConfigInference,
    process: Option<Process>,
    started_at: Option<Instant>,
    /// Why the previous process ended, until another has produced a frame.
    failure: Option<Failure>,
    speed_limit: RateLimit,
    latest_dts_ms: i64,
    unflushed: Option<Backlog>,
    unconverted: Option<Backlog>,
    filler: SilenceFiller,
}

impl AudioTrack {
    pub(super) fn new(tools: SellerTools, now: Instant) -> AudioTrack {
        AudioTrack {
            tools,
            codec: None,
            config: None,
            inference: ConfigInference::default(),
            process: None,
            started_at: None,
            failure: None,
            speed_limit: RateLimit::new(MAX_BURST / MAX_SPEED, now),
            latest_dts_ms: 0,
            unflushed: None,
            unconverted: None,
            filler: SilenceFiller::default(),
        }
    }

    pub(super) fn push(&mut self, tag: Tag, now: Instant) {
        let codec = Codec::of(&tag);
        if codec != self.codec {
            self.codec = codec;
            self.configure(None);
        }
        if tag.role() == TagRole::Config {
            if self.config.as_ref().is_none_or(|config| config.body != tag.body) {
                self.configure(Some(tag));
            }
        } else if self.config.is_none() && tag.is_aac() {
            self.config = self.inference.push(&tag);
        } else if self.speed_limit.has_tokens(now) {
            self.convert(&tag, now);
        }
    }

    pub(super) fn flush_if_due(&mut self, now: Instant) {
        let due = self
            .unflushed
            .take_if(|batch| batch.span >= BATCH || now >= batch.since + BATCH);
        if let (Some(_), Some(process)) = (due, &self.process) {
            process.flush();
        }
    }

    pub(super) fn poll_frames(&mut self, context: &mut Context<'_>, now: Instant) -> Poll<Vec<AudioFrame>> {
        let Some(process) = &mut self.process else {
            return Poll::Pending;
        };
        let converted = ready!(process.poll_output(context, ogg::next_page));
        self.unconverted = None;
        self.failure = None;
        let mut frames = Vec::new();
        for frame in converted {
            self.filler.on_audio(frame, now, &mut frames);
        }
        Poll::Ready(frames)
    }

    /// Returns the silence that accompanies a video frame.
    pub(super) fn on_video(&mut self, pts_ms: i64, now: Instant) -> Vec<AudioFrame> {
        let mut frames = Vec::new();
        self.filler.on_video(pts_ms, now, &mut frames);
        frames
    }

    pub(super) fn problem(&self, now: Instant) -> Option<Problem> {
        if !self.is_unconverted_for(OVERDUE, now) {
            return None;
        }
        Some(
            match self.failure.or_else(|| self.process.as_ref().map(Process::diagnose)) {
                _ if self.codec.is_none() => Problem::UndecodableAudio,
                _ if !self.tools.encoders().has_opus => Problem::ServerUnavailable,
                Some(Failure::Undecodable) => Problem::UndecodableAudio,
                Some(Failure::NotStarted) => Problem::ServerUnavailable,
                Some(Failure::Crashed) => Problem::Other,
                Some(Failure::Slow) | None => Problem::Overloaded,
            },
        )
    }

    /// Both clocks must agree: a burst advances only the media time, and a pause only the wall clock.
    fn is_unconverted_for(&self, limit: Duration, now: Instant) -> bool {
        self.unconverted
            .is_some_and(|backlog| backlog.span > limit && now > backlog.since + limit)
    }

    fn configure(&mut self, config: Option<Tag>) {
        self.config = config;
        self.inference = ConfigInference::default();
        self.process = None;
        self.failure = None;
    }

    fn convert(&mut self, frame: &Tag, now: Instant) {
        let mut step = Duration::from_millis(frame.dts_ms.abs_diff(self.latest_dts_ms));
        self.latest_dts_ms = frame.dts_ms;
        if step > PAUSE {
            // The resampler would first encode the whole pause.
            self.process = None;
            step = Duration::ZERO;
        }
        let cost = step
            .max(MIN_FRAME_DURATION)
            .max(MIN_BYTE_DURATION * frame.body.len() as u32);
        self.speed_limit.spend(cost / MAX_SPEED, now);
        extend(&mut self.unconverted, step, now);
        self.supervise(now);
        if let Some(process) = &self.process {
            process.write(frame);
            extend(&mut self.unflushed, step, now);
        }
    }

    /// Discards a failed process, and starts one when that is allowed.
    fn supervise(&mut self, now: Instant) {
        let age = self
            .started_at
            .map_or(Duration::MAX, |started_at| now.duration_since(started_at));
        let is_stuck = age > STUCK && self.is_unconverted_for(STUCK, now);
        if let Some(process) = self.process.take_if(|process| is_stuck || !process.is_running()) {
            self.failure = Some(process.diagnose());
        }
        let delay = match self.failure {
            Some(Failure::Undecodable) => UNDECODABLE_RETRY_DELAY,
            _ => RETRY_DELAY,
        };
        if let Some(codec) = self.codec
            && self.process.is_none()
            && age > delay
            && self.tools.encoders().has_opus
            && self.tools.may_spawn(now)
        {
            let job = Job {
                codec,
                config: self.config.clone(),
                target: Target::Audio,
                is_interlaced: false,
                cpus: Vec::new(),
                stop: CancellationToken::new(),
            };
            self.process = Some(self.tools.spawn(job, now));
            self.started_at = Some(now);
        }
    }
}
