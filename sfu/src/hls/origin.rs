//! Answers HLS requests: starts a stream's generation on demand, and holds a request until its file exists.

use crate::hls::generation::{Generation, GenerationTask};
use crate::hls::playlist::{MediaPlaylist, MultivariantPlaylist, TARGET_DURATION_S};
use crate::hls::resource::{INDEX, Resource};
use crate::hls::window::Window;
use crate::hls::{HlsError, HlsFile, HlsOptions, HlsRequest};
use crate::stream::{LiveStream, MediaClock, StreamHub};
use bytes::Bytes;
use forward::Codec;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// How long a blocking reload or a hinted part is held.
const HOLD: Duration = Duration::from_secs(3 * TARGET_DURATION_S);
/// The first segment may have to wait for an encoder that ignores keyframe requests.
const INDEX_HOLD: Duration = Duration::from_secs(9);
/// Short, because it names the generation.
const INDEX_MAX_AGE: Duration = Duration::from_secs(1);
const BLOCKING_MAX_AGE: Duration = Duration::from_secs(6 * TARGET_DURATION_S);
const MEDIA_MAX_AGE: Duration = Duration::from_secs(3_600);

/// The generations of the streams that are published to this node.
pub(crate) struct HlsOrigin {
    options: HlsOptions,
    clock: MediaClock,
    tasks: TaskTracker,
    stop: CancellationToken,
    /// By auction. Each generation's task owns it, so its memory is freed when it ends.
    generations: Mutex<HashMap<String, Weak<Generation>>>,
}

fn running(generation: &Weak<Generation>) -> Option<Arc<Generation>> {
    generation.upgrade().filter(|generation| generation.is_running())
}

impl HlsOrigin {
    pub(crate) fn new(
        options: HlsOptions,
        clock: MediaClock,
        tasks: TaskTracker,
        stop: CancellationToken,
    ) -> HlsOrigin {
        HlsOrigin {
            options,
            clock,
            tasks,
            stop,
            generations: Mutex::default(),
        }
    }

    fn generation(&self, auction: &str) -> Option<Arc<Generation>> {
        self.generations.lock().get(auction).and_then(running)
    }

    pub(crate) fn is_packaging(&self, auction: &str) -> bool {
        self.generation(auction).is_some()
    }

    pub(crate) async fn serve(&self, hub: &Arc<StreamHub>, request: &HlsRequest) -> Result<HlsFile, HlsError> {
        if request.file == INDEX {
            let generation = self.get_or_start(hub)?;
            return hold(&generation, INDEX_HOLD, |window| Ok(index(window, &generation.name))).await;
        }
        let (name, file) = request.file.split_once('/').ok_or(HlsError::NotFound)?;
        let resource = Resource::parse(file).ok_or(HlsError::NotFound)?;
        let generation = self.generation(&hub.auction).filter(|found| found.name == name);
        let generation = generation.ok_or(HlsError::NotFound)?;
        hold(&generation, HOLD, |window| respond(window, resource, request)).await
    }

    fn get_or_start(&self, hub: &Arc<StreamHub>) -> Result<Arc<Generation>, HlsError> {
        // The stream is read under the lock, so that a slow request cannot replace a newer stream's generation.
        let mut generations = self.generations.lock();
        let live = packageable_stream(hub)?;
        let current = generations.get(&hub.auction).and_then(running);
        if let Some(generation) = current.filter(|generation| generation.stream == live.id) {
            return Ok(generation);
        }
        generations.retain(|auction, generation| *auction != hub.auction && running(generation).is_some());
        if generations.len() >= self.options.max_streams {
            return Err(HlsError::Busy);
        }
        let task = GenerationTask::new(hub.clone(), live, &self.options, self.clock);
        let generation = task.generation.clone();
        generations.insert(hub.auction.clone(), Arc::downgrade(&generation));
        self.tasks.spawn(task.run(self.stop.clone()));
        Ok(generation)
    }
}

fn packageable_stream(hub: &StreamHub) -> Result<Arc<LiveStream>, HlsError> {
    let live = hub.live.load_full().filter(|live| live.origin);
    let live = live.ok_or(HlsError::NotFound)?;
    let codec = live.video().ok_or(HlsError::NotFound)?.codec;
    match codec {
        Codec::H264 => Ok(live),
        other => Err(HlsError::UnsupportedCodec(other.name().to_owned())),
    }
}

/// A file that shares its bytes with the window. Joining a segment copies megabytes, which must not happen under the
/// window's lock, because the packager would block on it.
#[derive(Debug)]
pub(super) struct ChunkedFile {
    pub(super) chunks: Vec<Bytes>,
    max_age: Duration,
}

impl ChunkedFile {
    pub(super) fn join(self) -> HlsFile {
        let body = match self.chunks.as_slice() {
            [only] => only.clone(),
            chunks => Bytes::from(chunks.concat()),
        };
        HlsFile {
            body,
            max_age: self.max_age,
        }
    }
}

/// Calls `find` whenever the window changes, until it returns a file or an error.
async fn hold(
    generation: &Generation,
    timeout: Duration,
    find: impl Fn(&Window) -> Result<Option<ChunkedFile>, HlsError>,
) -> Result<HlsFile, HlsError> {
    let now = Instant::now();
    *generation.requested_at.lock() = now;
    let mut window = generation.window.clone();
    loop {
        let found = find(&window.borrow_and_update())?;
        if let Some(file) = found {
            return Ok(file.join());
        }
        let _permit = generation.held.try_acquire().map_err(|_| HlsError::Busy)?;
        let changed = tokio::time::timeout_at(now + timeout, window.changed()).await;
        changed
            .map_err(|_| HlsError::Timeout)?
            .map_err(|_| HlsError::NotFound)?;
    }
}

fn index(window: &Window, generation: &str) -> Option<ChunkedFile> {
    window.is_playable().then(|| ChunkedFile {
        chunks: vec![MultivariantPlaylist { window, generation }.to_string().into()],
        max_age: INDEX_MAX_AGE,
    })
}

/// The requested file, or `None` if the request must be held.
pub(super) fn respond(
    window: &Window,
    resource: Resource,
    request: &HlsRequest,
) -> Result<Option<ChunkedFile>, HlsError> {
    let media = |chunks: Vec<Bytes>| ChunkedFile {
        chunks,
        max_age: MEDIA_MAX_AGE,
    };
    let stored = |chunks: Option<Vec<Bytes>>| chunks.map(media).map(Some).ok_or(HlsError::NotFound);
    match resource {
        Resource::Playlist(rendition) | Resource::Segment(rendition, _) | Resource::Part(rendition, _)
            if rendition >= window.variants.len() =>
        {
            Err(HlsError::NotFound)
        }
        Resource::Playlist(rendition) => media_playlist(window, rendition, request),
        Resource::Init(number) => stored(window.init_bytes(number).map(|init| vec![init])),
        Resource::Segment(rendition, msn) => stored(window.segment_chunks(rendition, msn)),
        Resource::Part(rendition, number) => Ok(window.part_bytes(rendition, number)?.map(|part| media(vec![part]))),
    }
}

fn media_playlist(window: &Window, rendition: usize, request: &HlsRequest) -> Result<Option<ChunkedFile>, HlsError> {
    let (is_ready, max_age) = match (request.msn, request.part) {
        (Some(msn), part) => (window.has_reached(msn, part)?, BLOCKING_MAX_AGE),
        (None, Some(_)) => return Err(HlsError::BadRequest("_HLS_part needs _HLS_msn".to_owned())),
        // A client that follows preload hints would take a stale playlist's hint and play that part twice.
        (None, None) => (true, Duration::ZERO),
    };
    Ok((is_ready && window.is_playable()).then(|| ChunkedFile {
        chunks: vec![MediaPlaylist { window, rendition }.to_string().into()],
        max_age,
    }))
}
