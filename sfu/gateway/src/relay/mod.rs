//! Republishes one encoder's stream for as long as it is connected, and reports its problems to the studio.
//!
//! ```text
//!   source --> StrayFilter --> Timeline --> Tracks --> WhipSession
//!                                           Poller --> Supervisor: starts and ends sessions
//! ```
//!
//! The timeline and the tracks outlive a session, so a stream moves to another node with its lag and its transcoder.
//! No handler of the event loop waits, so HTTP requests never hold up media.

mod poller;
pub(crate) mod stray_tags;
mod supervisor;
mod throttle;
pub(crate) mod timeline;

use crate::cluster::{StreamClient, StreamReport};
use crate::diagnosis::{Problem, Warning};
use crate::flv::TagRole;
use crate::metrics::{self, StreamGauges};
use crate::source::{SourceEvent, TagSource};
use crate::tracks::{Frame, Layer, Toolbox, Tracks};
use crate::whip::{SessionError, WhipSession};
use poller::Poller;
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};
use stray_tags::StrayFilter;
use supervisor::{Decision, Supervisor};
use throttle::ReadThrottle;
use timeline::Timeline;
use tokio::time::{MissedTickBehavior, sleep_until};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

const TICK: Duration = Duration::from_millis(250);
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);
/// The age of outgoing video from which a stream counts as lagging, as in the studio.
const LAGGING_MS: i64 = 2_000;

#[derive(Debug, thiserror::Error)]
enum RelayEnd {
    #[error("the encoder left: {0}")]
    Left(io::Error),
    #[error("the encoder left: no data for {} s", IDLE_TIMEOUT.as_secs())]
    Idle,
    #[error("Rushroom refused the key ({0}); the encoder must reconnect with a valid one")]
    KeyRefused(&'static str),
    #[error("disconnected the encoder: another connection replaces it, or the gateway is stopping")]
    Stopped,
}

/// Runs until the encoder leaves or idles, the key is refused or `stop` fires.
pub(crate) async fn run(source: impl TagSource, stream: StreamClient, toolbox: Arc<Toolbox>, stop: CancellationToken) {
    let now = Instant::now();
    let mut relay = Relay {
        strays: StrayFilter::default(),
        timeline: Timeline::new(source.transport_delay()),
        throttle: ReadThrottle::new(now),
        tracks: Tracks::new(toolbox, stream.seller(), now),
        supervisor: Supervisor::new(now),
        poller: Poller::new(stream.clone(), now),
        stream,
        session: None,
        deletions: TaskTracker::new(),
        gauges: StreamGauges::default(),
        received_at: now,
        is_lagging: false,
    };
    let end = tokio::select! {
        () = stop.cancelled() => RelayEnd::Stopped,
        end = Box::pin(relay.republish(source)) => end,
    };
    tracing::info!("{end}");
    relay.delete_session();
    drop(relay.tracks);
    relay.poller.close().await;
    relay.deletions.close();
    relay.deletions.wait().await;
}

struct Relay {
    stream: StreamClient,
    strays: StrayFilter,
    timeline: Timeline,
    throttle: ReadThrottle,
    tracks: Tracks,
    supervisor: Supervisor,
    poller: Poller,
    session: Option<WhipSession>,
    deletions: TaskTracker,
    gauges: StreamGauges,
    received_at: Instant,
    is_lagging: bool,
}

async fn receive_after(source: &mut impl TagSource, at: Instant) -> io::Result<SourceEvent> {
    if at > Instant::now() {
        sleep_until(at.into()).await;
    }
    source.receive().await
}

async fn advance(session: Option<&mut WhipSession>) -> Option<Result<(), SessionError>> {
    Some(session?.advance().await)
}

impl Relay {
    async fn republish(&mut self, mut source: impl TagSource) -> RelayEnd {
        let mut tick = tokio::time::interval(TICK);
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            let is_congested = self.session.as_ref().is_some_and(WhipSession::is_congested);
            tokio::select! {
                // Input comes last, so that a burst waits in the encoder's socket instead of overflowing a queue.
                biased;
                Some(outcome) = advance(self.session.as_mut()) => self.check_session(outcome),
                Some(poll) = self.poller.result() => match self.supervisor.on_poll(poll, Instant::now()) {
                    Decision::Continue => {}
                    Decision::EndSession => self.end_session(Instant::now()),
                    Decision::Disconnect(reason) => return RelayEnd::KeyRefused(reason),
                },
                _ = tick.tick() => {
                    if self.received_at.elapsed() >= IDLE_TIMEOUT {
                        return RelayEnd::Idle;
                    }
                    self.tracks.handle_timeouts(Instant::now());
                    self.report(source.has_rival(), Instant::now());
                }
                frame = self.tracks.next() => {
                    let outcome = self.publish(&frame, Instant::now());
                    self.check_session(outcome);
                }
                event = receive_after(&mut source, self.throttle.next_read_at()), if !is_congested => match event {
                    Ok(event) => self.on_source_event(event, Instant::now()),
                    Err(error) => return RelayEnd::Left(error),
                },
            }
            // Buffered tags and frames are ready without I/O, so nothing else makes this task yield.
            tokio::task::coop::consume_budget().await;
        }
    }

    fn on_source_event(&mut self, event: SourceEvent, now: Instant) {
        self.received_at = now;
        match event {
            SourceEvent::Damage(kind) => {
                metrics::count_damage();
                self.tracks.on_damage(kind, now);
            }
            SourceEvent::Tag(tag) => {
                metrics::count_received_bytes(tag.body.len());
                for mut tag in self.strays.push(tag) {
                    if tag.role() == TagRole::Frame {
                        tag = self.timeline.place(&tag, now);
                        self.throttle.on_frame(tag.dts_ms);
                    }
                    self.tracks.push(tag, now);
                }
            }
        }
    }

    fn publish(&mut self, frame: &Frame, now: Instant) -> Result<(), SessionError> {
        let capture_position_ms = self.timeline.capture_position_ms(now);
        if let Frame::Video(video) = frame
            && video.layer == Layer::Main
        {
            self.is_lagging = capture_position_ms - video.pts_ms >= LAGGING_MS;
            if video.is_idr && self.supervisor.on_keyframe(now) {
                tracing::info!("publishing by WHIP");
                metrics::count_whip_session();
                self.session = Some(WhipSession::start(self.stream.clone(), video, now)?);
            }
        }
        match &mut self.session {
            Some(session) => session.send(frame, capture_position_ms, now),
            None => Ok(()),
        }
    }

    fn report(&mut self, has_rival: bool, now: Instant) {
        let problem = match self.tracks.problem(now) {
            None | Some(Problem::UndecodableAudio) if self.supervisor.is_unavailable() => {
                Some(Problem::ServerUnavailable)
            }
            problem => problem,
        };
        let mut warnings = self.tracks.warnings(now);
        warnings.extend(has_rival.then_some(Warning::SecondEncoder));
        self.gauges.update(problem, &warnings, self.is_lagging);
        let connected = self.session.as_ref().filter(|session| session.is_connected());
        let report = StreamReport { problem, warnings };
        self.poller
            .start_if_due(report, connected.and_then(WhipSession::path), now);
    }

    fn check_session(&mut self, outcome: Result<(), SessionError>) {
        if let Err(error) = outcome {
            tracing::warn!("{error}");
            self.end_session(Instant::now());
        }
    }

    fn end_session(&mut self, now: Instant) {
        self.delete_session();
        self.poller.restart(now);
        match self.supervisor.on_session_ended(now) {
            Some(delay) => tracing::warn!("the stream did not start; retrying in {} s", delay.as_secs()),
            None => tracing::info!("the WHIP session ended; reconnecting once the stream has no other publisher"),
        }
    }

    fn delete_session(&mut self) {
        if let Some(session) = self.session.take()
            && let Some(path) = session.path()
        {
            self.deletions
                .spawn(self.stream.clone().delete_session(path.to_owned()));
        }
    }
}
