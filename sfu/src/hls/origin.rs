//! Answers HLS requests: starts a generation on demand, and holds a request until its file exists.

pub(super) mod files;
mod handover;

use crate::hls::generation::{ENDED_RETAINED, Generation, Producer, packageable_stream};
use crate::hls::resource::{DIRECTORY, INDEX, Resource};
use crate::hls::window::{GOP_MAX_MS, Window};
use crate::hls::{HlsError, HlsFile, HlsOptions, HlsPeers, HlsRequest};
use crate::record::mp4::AudioCodec;
use crate::record::segment::{VIDEO_RATE, us};
use crate::stream::capture_time::source_age;
use crate::stream::{MediaClock, StreamHub};
use handover::SavedTimeline;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::{Arc, OnceLock, Weak};
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// A request is held for three target durations, up to this. The first one may have to wait for a keyframe.
const HOLD_MAX: Duration = Duration::from_secs(9);
/// A timeline begins this long before its first request, so that cached frames and the padding have positive times.
const LEAD_IN_MS: u64 = 100_000;
/// Generations for each of `max_streams`. The extra ones continue timelines that already have viewers.
const GENERATIONS_PER_STREAM: usize = 4;
const KEYFRAME_POLL: Duration = Duration::from_millis(25);

/// The timelines that this node extends, and its copies of other nodes' timelines.
pub(crate) struct HlsOrigin {
    node: u64,
    options: HlsOptions,
    clock: MediaClock,
    tasks: TaskTracker,
    stop: CancellationToken,
    pub(crate) peers: OnceLock<Arc<dyn HlsPeers>>,
    /// By auction. Each generation's task owns it, so its memory is freed when it ends.
    generations: Mutex<HashMap<String, Weak<Generation>>>,
    /// By auction. It is locked before `generations`.
    saved: Mutex<HashMap<String, SavedTimeline>>,
}

fn running(generation: &Weak<Generation>) -> Option<Arc<Generation>> {
    generation.upgrade().filter(|found| !found.stop.is_cancelled())
}

impl HlsOrigin {
    pub(crate) fn new(
        node: u64,
        options: HlsOptions,
        clock: MediaClock,
        tasks: TaskTracker,
        stop: CancellationToken,
    ) -> Arc<HlsOrigin> {
        Arc::new(HlsOrigin {
            node,
            options,
            clock,
            tasks,
            stop,
            peers: OnceLock::new(),
            generations: Mutex::default(),
            saved: Mutex::default(),
        })
    }

    fn generation(&self, auction: &str) -> Option<Arc<Generation>> {
        self.generations.lock().get(auction).and_then(running)
    }

    pub(crate) fn is_packaging(&self, auction: &str) -> bool {
        self.generation(auction).is_some()
    }

    pub(crate) async fn serve(
        self: &Arc<Self>,
        auction: &str,
        hub: Option<Arc<StreamHub>>,
        request: &HlsRequest,
    ) -> Result<HlsFile, HlsError> {
        if request.file == INDEX {
            // A new viewer is better off with WebRTC than with the slate.
            if hub
                .as_ref()
                .is_some_and(|hub| hub.live.load().as_ref().is_some_and(|live| live.origin))
            {
                packageable_stream(hub.as_ref())?;
            }
            let generation = self.get_or_start(auction, hub, request.is_closed);
            return hold(&generation, |window| Ok(Some(files::index(window)))).await;
        }
        let resource = request.file.strip_prefix(DIRECTORY).and_then(Resource::parse);
        let resource = resource.ok_or(HlsError::NotFound)?;
        let generation = self.get_or_start(auction, hub, request.is_closed);
        hold(&generation, |window| files::respond(window, resource, request)).await
    }

    fn get_or_start(self: &Arc<Self>, auction: &str, hub: Option<Arc<StreamHub>>, is_closed: bool) -> Arc<Generation> {
        let mut generations = self.generations.lock();
        if let Some(generation) = generations.get(auction).and_then(running) {
            generation.on_request(hub, is_closed);
            return generation;
        }
        generations.retain(|_, generation| running(generation).is_some());
        let generation = Arc::new(Generation::new(auction, self.stop.child_token()));
        generation.on_request(hub, is_closed);
        generations.insert(auction.to_owned(), Arc::downgrade(&generation));
        let (origin, owned) = (self.clone(), generation.clone());
        self.tasks.spawn(async move {
            let _stop = owned.stop.clone().drop_guard();
            if let Some(Err(error)) = owned.stop.run_until_cancelled(Box::pin(origin.run(&owned))).await {
                owned.fail(error);
            }
        });
        generation
    }

    async fn run(&self, generation: &Generation) -> Result<(), HlsError> {
        let inherited = self.claim_from_peers(generation).await?;
        if inherited.is_none() && generation.closed_at().is_none() {
            let _ = tokio::time::timeout(Duration::from_millis(GOP_MAX_MS), end_of_first_gop(generation)).await;
        }
        let unix_ms = SystemTime::now()
            .duration_since(UNIX_EPOCH)
            .unwrap_or_default()
            .as_millis() as u64;
        let term = inherited.as_ref().map_or(0, |timeline| timeline.term + 1).max(unix_ms);
        let previous_owner = inherited.as_ref().map(|timeline| timeline.owner);
        let (window, now_us) = match inherited.and_then(Window::restore) {
            Some(window) => resume(window, unix_ms)?,
            None => self.new_window(generation, unix_ms)?,
        };
        self.admit(generation, &window, term)?;
        let auction = &generation.auction;
        tracing::info!(auction, previous_owner, "HLS packaging started");
        let mut producer = Producer::new(generation, window, self.options.available_aac(), self.clock, now_us);
        let outcome = tokio::select! {
            outcome = producer.run() => outcome,
            () = self.replicate(generation) => Ok("another node took over"),
        };
        match outcome {
            Ok(reason) => tracing::info!(auction, reason, "HLS packaging stopped"),
            Err(error) => tracing::error!(auction, %error, "HLS packaging failed"),
        }
        Ok(())
    }

    /// An empty window, and the current time on its timeline.
    fn new_window(&self, generation: &Generation, unix_ms: u64) -> Result<(Window, u64), HlsError> {
        let live = generation.stream()?;
        let video = live.video().filter(|_| generation.closed_at().is_none());
        let interval_ms = video
            .ok_or(HlsError::NotFound)?
            .read(|state| state.encoder.scheduled_interval_ms());
        let audio = self
            .options
            .available_aac()
            .map_or(AudioCodec::Opus, |_| AudioCodec::Aac);
        let window = Window::new(self.options.part_target, audio, unix_ms.saturating_sub(LEAD_IN_MS));
        let mut window = window.for_players(interval_ms);
        // The frames of a lagging source need positive times too.
        let lag_ms = source_age(&live).as_secs() * 1_000;
        window.zero_unix_ms = window.zero_unix_ms.saturating_sub(lag_ms);
        Ok((window, (LEAD_IN_MS + lag_ms) * 1_000))
    }

    /// Makes the generation the timeline's owner, if the node has room.
    fn admit(&self, generation: &Generation, window: &Window, term: u64) -> Result<(), HlsError> {
        let generations = self.generations.lock();
        let owners = || {
            generations
                .values()
                .filter_map(running)
                .filter(|other| other.term.get().is_some())
        };
        let streams = owners()
            .filter(|other| other.stream().is_ok() && other.closed_at().is_none())
            .count();
        let (is_new, limit) = (window.segments.is_empty(), self.options.max_streams);
        if (is_new && streams >= limit) || owners().count() >= limit.saturating_mul(GENERATIONS_PER_STREAM) {
            return Err(HlsError::Busy);
        }
        generation
            .draft
            .send_replace((!is_new).then(|| Arc::new(window.clone())));
        generation.term.get_or_init(|| term);
        Ok(())
    }
}

/// Requests a new stream's second keyframe and waits for it. The target duration must cover the keyframe interval
/// (Apple's rule 7.4), and cannot change later.
async fn end_of_first_gop(generation: &Generation) {
    let mut is_requested = false;
    while let Ok(live) = generation.stream()
        && let Some(video) = live.video()
        && video
            .read(|state| state.encoder.first_gop_ms())
            .is_some_and(|age_ms| age_ms < GOP_MAX_MS)
    {
        if !std::mem::replace(&mut is_requested, true) {
            for track in live.tracks.load_full().iter().filter(|track| track.codec.is_video()) {
                live.source.request_keyframe(track.number);
            }
        }
        tokio::time::sleep(KEYFRAME_POLL).await;
    }
}

/// An inherited window, and the current time on its timeline. The previous owner's clock may differ from this node's.
fn resume(window: Window, unix_ms: u64) -> Result<(Window, u64), HlsError> {
    let [end_us, latest_us] = [0, ENDED_RETAINED].map(|after| us(window.end() + after, VIDEO_RATE));
    let now_us = unix_ms.saturating_sub(window.zero_unix_ms) * 1_000;
    if window.has_ended && now_us >= latest_us {
        return Err(HlsError::NotFound);
    }
    Ok((window, now_us.clamp(end_us, latest_us)))
}

/// Calls `find` whenever the window changes, until it returns a file or an error.
async fn hold(
    generation: &Generation,
    find: impl Fn(&Window) -> Result<Option<HlsFile>, HlsError>,
) -> Result<HlsFile, HlsError> {
    let (began, mut published) = (Instant::now(), generation.published.subscribe());
    while !generation.stop.is_cancelled() {
        let window = published.borrow_and_update().clone();
        let mut timeout = HOLD_MAX;
        if let Some(window) = window {
            timeout = timeout.min(Duration::from_secs(3 * window.target_s));
            if let Some(file) = find(&window)? {
                return Ok(file);
            }
        }
        let _permit = generation.held.try_acquire().map_err(|_| HlsError::Busy)?;
        let changed = generation.stop.run_until_cancelled(published.changed());
        let _ = tokio::time::timeout_at(began + timeout, changed)
            .await
            .map_err(|_| HlsError::Timeout)?;
    }
    Err(generation.failure.get().cloned().unwrap_or(HlsError::Moving))
}
