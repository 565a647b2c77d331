//! A generation: the time for which one node extends a timeline, with each stream that the seller publishes there and
//! with the slate between them.

mod clock;
mod feed;

use crate::hls::audio::AacConverter;
use crate::hls::window::Window;
use crate::hls::{AacEncoder, HlsError, MS};
use crate::record::mp4::{AudioCodec, BoxError};
use crate::stream::{LiveStream, MediaClock, StreamHub};
use clock::TimelineClock;
use feed::Feed;
use forward::Codec;
use parking_lot::Mutex;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::{Semaphore, watch};
use tokio::time::{Instant, MissedTickBehavior};
use tokio_util::sync::CancellationToken;

/// The packager stops after this long without a request.
pub(super) const IDLE_TIMEOUT: Duration = Duration::from_secs(30);
/// Maximum held requests per stream. Edges coalesce theirs, so each needs two per rendition.
pub(super) const HELD_MAX: usize = 1_024;
/// How long an ended timeline is served.
pub(super) const ENDED_RETAINED: u64 = 60_000 * MS;
/// How long video continues after the close, so that viewers see the seller's reaction.
const CLOSE_TAIL: Duration = Duration::from_secs(2);
/// Requests bring the news of the close. After a longer pause in them, the window may have private video.
const CLOSE_NOTICE_MAX: Duration = Duration::from_secs(10);
/// Resolution of the packager's timeouts.
const TICK: Duration = Duration::from_millis(25);
/// How far the slate stays behind the clock, to leave room for the first keyframe of the next stream.
const SLATE_LAG_TICKS: u64 = 300 * MS;

/// What the latest requests have told a generation.
struct Demand {
    at: Instant,
    /// A hub is replaced when it has been idle.
    hub: Option<Arc<StreamHub>>,
    closed_at: Option<Instant>,
}

/// The part of a generation that requests and other nodes use.
pub(super) struct Generation {
    pub(super) auction: String,
    /// Set once the timeline has been claimed.
    pub(super) term: OnceLock<u64>,
    /// The newest window. It is published once the standby has a copy.
    pub(super) draft: watch::Sender<Option<Arc<Window>>>,
    pub(super) published: watch::Sender<Option<Arc<Window>>>,
    pub(super) held: Semaphore,
    pub(super) stop: CancellationToken,
    /// The response to held requests once it has stopped, unless they should go to another node.
    pub(super) failure: OnceLock<HlsError>,
    demand: Mutex<Demand>,
}

/// The stream that is published to this node, if it can be packaged.
pub(super) fn packageable_stream(hub: Option<&Arc<StreamHub>>) -> Result<Arc<LiveStream>, HlsError> {
    let live = hub.and_then(|hub| hub.live.load_full()).filter(|live| live.origin);
    let live = live.ok_or(HlsError::NotFound)?;
    // While the stream is down for lack of frames, edges ask the standby, which must be able to claim the timeline.
    if hub.is_some_and(|hub| hub.fence.lock().has_ended(&live.id)) {
        return Err(HlsError::NotFound);
    }
    match live.video().ok_or(HlsError::NotFound)?.codec {
        Codec::H264 => Ok(live),
        other => Err(HlsError::UnsupportedCodec(other.name().to_owned())),
    }
}

impl Generation {
    pub(super) fn new(auction: &str, stop: CancellationToken) -> Generation {
        Generation {
            auction: auction.to_owned(),
            term: OnceLock::new(),
            draft: watch::Sender::new(None),
            published: watch::Sender::new(None),
            held: Semaphore::new(HELD_MAX),
            stop,
            failure: OnceLock::new(),
            demand: Mutex::new(Demand {
                at: Instant::now(),
                hub: None,
                closed_at: None,
            }),
        }
    }

    pub(super) fn on_request(&self, hub: Option<Arc<StreamHub>>, is_closed: bool) {
        let (mut demand, now) = (self.demand.lock(), Instant::now());
        if is_closed && demand.closed_at.is_none() {
            demand.closed_at = Some(now);
            if now > demand.at + CLOSE_NOTICE_MAX {
                self.fail(HlsError::NotFound);
            }
        }
        (demand.at, demand.hub) = (now, hub);
    }

    /// Whether requests have recently confirmed that the video is public.
    pub(super) fn is_watched(&self) -> bool {
        self.demand.lock().at.elapsed() <= CLOSE_NOTICE_MAX
    }

    pub(super) fn fail(&self, error: HlsError) {
        self.failure.get_or_init(|| error);
        self.stop.cancel();
    }

    pub(super) fn stream(&self) -> Result<Arc<LiveStream>, HlsError> {
        packageable_stream(self.demand.lock().hub.as_ref())
    }

    pub(super) fn closed_at(&self) -> Option<Instant> {
        self.demand.lock().closed_at
    }
}

/// Extends a generation's window.
pub(super) struct Producer<'a> {
    generation: &'a Generation,
    window: Window,
    aac: Option<Arc<dyn AacEncoder>>,
    clock: TimelineClock,
    feed: Option<Feed>,
}

impl<'a> Producer<'a> {
    /// `now_us` is the current time on the window's timeline.
    pub(super) fn new(
        generation: &'a Generation,
        window: Window,
        aac: Option<Arc<dyn AacEncoder>>,
        clock: MediaClock,
        now_us: u64,
    ) -> Producer<'a> {
        Producer {
            generation,
            // Players cannot change the codec, so a timeline that began with Opus keeps it.
            aac: aac.filter(|_| window.audio == AudioCodec::Aac),
            window,
            clock: TimelineClock::starting_at(clock, Duration::from_micros(now_us)),
            feed: None,
        }
    }

    /// Returns why it stopped.
    pub(super) async fn run(&mut self) -> Result<&'static str, BoxError> {
        let mut tick = tokio::time::interval(TICK);
        tick.set_missed_tick_behavior(MissedTickBehavior::Skip);
        loop {
            let is_tick = tokio::select! {
                Some(()) = async { self.feed.as_mut()?.receive().await; Some(()) } => false,
                _ = tick.tick() => true,
            };
            if is_tick && self.generation.demand.lock().at.elapsed() >= IDLE_TIMEOUT {
                return Ok("no requests");
            }
            let now_ticks = self.clock.now_ticks();
            if !self.window.has_ended {
                self.advance(now_ticks, is_tick)?;
            } else if now_ticks >= self.window.end() + ENDED_RETAINED {
                return Ok("the playlist has ended");
            }
            if self.feed.is_none() && self.window.segments.is_empty() {
                return Ok("the stream ended before its first keyframe");
            }
        }
    }

    fn advance(&mut self, now_ticks: u64, is_tick: bool) -> Result<(), BoxError> {
        let hinted = self.window.next_part;
        if is_tick {
            self.follow_stream()?;
        }
        if self.feed.is_none() && self.generation.closed_at().is_some() {
            if self.window.end() + self.window.part_target <= now_ticks {
                self.window.finish()?;
            }
        } else if !self.feed.as_ref().is_some_and(|feed| feed.packager.has_started) {
            self.window.fill(now_ticks.saturating_sub(SLATE_LAG_TICKS))?;
        }
        if let Some(feed) = &mut self.feed {
            feed.advance(&mut self.window)?;
        }
        if self.window.next_part != hinted && self.window.is_playable() {
            self.generation.draft.send_replace(Some(Arc::new(self.window.clone())));
        }
        Ok(())
    }

    /// Leaves a stream that has ended, and taps the current one.
    fn follow_stream(&mut self) -> Result<(), BoxError> {
        let is_public = self.generation.closed_at().is_none_or(|at| at.elapsed() < CLOSE_TAIL);
        let live = self.generation.stream().ok().filter(|_| is_public);
        let has_ended = |feed: &mut Feed| live.as_ref().is_none_or(|live| live.id != feed.live.id);
        if let Some(mut feed) = self.feed.take_if(has_ended) {
            feed.packager.finish(&mut self.window)?;
        }
        if let Some(live) = live.filter(|_| self.feed.is_none() && self.generation.closed_at().is_none()) {
            let converter = self
                .aac
                .clone()
                .map(|aac| AacConverter::new(aac, &self.generation.auction));
            if converter.is_none() {
                self.window.use_opus()?;
            }
            self.feed = Some(Feed::new(live, converter, self.clock));
        }
        if let Some(feed) = &mut self.feed {
            feed.update_tracks(&self.window);
        }
        Ok(())
    }
}
