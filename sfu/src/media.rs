//! `Media`, the SFU's public handle. It starts the sockets, workers and relay, and owns the table of stream hubs.

mod encoder;
mod hls;
mod ingest;
pub(crate) mod ingest_reports;
mod lease;
mod preview;
pub(crate) mod progress;
pub(crate) mod relay_service;
mod viewers;

use crate::error::unavailable;
use crate::hls::origin::HlsOrigin;
use crate::media::relay_service::RelayServer;
use crate::net::udp::Socket;
use crate::publisher::port_pool::PortPool;
use crate::publisher::session::Publisher;
use crate::relay::grpc::RelayControl;
use crate::relay::socket::RelaySocket;
use crate::relay::upstream::{self, UpstreamContext};
use crate::signaling::candidates::Candidates;
use crate::signaling::sdp::{Kind, Offer};
use crate::signaling::trickle_ice::Fragment;
use crate::stream::capture_time::CaptureInfo;
use crate::stream::{MediaClock, StreamHub, WorkerWaker};
use crate::subscriber::layer_allocator::LayerPreference;
use crate::transport::ice_lite::{DtlsIdentity, secret};
use crate::worker::listeners::{self, Listeners};
use crate::worker::mux::ViewerMux;
use crate::worker::{Input, pool};
use crate::{MediaError, Options, Peer, metrics};
use parking_lot::Mutex;
use proto::relay::v1::{SubscribeReply, SubscribeRequest, UnsubscribeRequest};
use std::collections::{HashMap, HashSet};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::thread::JoinHandle;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tracing::{Instrument as _, field::Empty};

/// Interval at which expired leases and idle hubs are removed.
const SWEEP_INTERVAL: Duration = Duration::from_millis(250);
/// Interval at which a draining node checks for remaining sessions.
const DRAIN_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The answer to a WHIP or WHEP offer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Answer {
    /// Unguessable session id. Knowing it authorizes patching and ending the session.
    pub session: String,
    /// SDP answer.
    pub sdp: String,
}

/// A change in a seller's stream, to be reported to the auction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StreamEvent {
    /// A publisher's first packet arrived at this node.
    Up {
        /// The auction.
        auction: String,
        /// The stream's id, new for each publication.
        stream: String,
    },
    /// The publisher ended its session or timed out, and no other has taken over.
    Down {
        /// The auction.
        auction: String,
        /// The stream that ended.
        stream: String,
    },
}

/// Counters for one auction's stream on this node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StreamStats {
    /// The auction.
    pub auction: String,
    /// The publisher is connected to this node.
    pub origin: bool,
    /// The node from which this one receives a relayed stream.
    pub parent: Option<u64>,
    /// Viewers on this node, including those still in their handshake.
    pub viewers: u64,
    /// Packets of the current stream, over all tracks.
    pub packets: u64,
    /// Packets lost on the trunk after all retries.
    pub lost: u64,
    /// Packets lost on the trunk and recovered by FEC.
    pub fec_recovered: u64,
    /// Video layers that do not fit a trunk on the way to this node.
    pub withheld_layers: u32,
    /// Video frames of the current stream.
    pub frames: u64,
}

/// Handle to this node's SFU. Cheap to clone.
#[derive(Clone)]
pub struct Media {
    inner: Arc<Inner>,
}

/// State shared by all clones of `Media` and its tasks.
pub(crate) struct Inner {
    pub(crate) options: Arc<Options>,
    pub(crate) relay: Arc<RelaySocket>,
    pub(crate) publishers: Mutex<HashMap<String, Arc<Publisher>>>,
    /// The publisher sessions that offered video. Ended ones are removed at the next offer.
    video_sessions: Mutex<HashSet<String>>,
    pub(crate) port_pool: PortPool,
    /// Publication counter. It starts at the Unix time in seconds, so that it keeps increasing across restarts.
    pub(crate) epoch: AtomicU32,
    pub(crate) stop: CancellationToken,
    /// Cancelled when draining begins. Leases on relayed streams are then no longer renewed.
    draining: CancellationToken,
    drain_began: OnceLock<Instant>,
    pub(crate) tasks: TaskTracker,
    pub(crate) clock: MediaClock,
    identity: Arc<DtlsIdentity>,
    hls: Arc<HlsOrigin>,
    mux: Arc<ViewerMux>,
    wakers: Arc<Vec<WorkerWaker>>,
    upstream_context: Arc<UpstreamContext>,
    hubs: Mutex<HashMap<String, Arc<StreamHub>>>,
    /// Incremented whenever a hub is created.
    hubs_created: watch::Sender<u64>,
    ingest_reports: ingest_reports::IngestReports,
    events: mpsc::Sender<StreamEvent>,
    workers: Mutex<Vec<JoinHandle<()>>>,
    udp: SocketAddr,
    candidates: Candidates,
    trunk: SocketAddr,
}

impl Media {
    /// Binds the sockets and starts the workers, the relay socket and the sweeper. `peers` follows the roster, and
    /// `control` reaches the peers' relay services (normally a `TonicControl`).
    #[erased::boxed]
    pub async fn start(
        options: Options,
        peers: watch::Receiver<Vec<Peer>>,
        events: mpsc::Sender<StreamEvent>,
        control: Arc<dyn RelayControl>,
    ) -> Result<Media, MediaError> {
        metrics::initialize();
        let options = Arc::new(options);
        let clock = MediaClock(Instant::now());
        let sockets = Listeners::bind(&options).map_err(unavailable)?;
        let trunk = SocketAddr::new(options.ip, options.trunk_port);
        let trunk = listeners::bind_udp(trunk, options.socket_buffer, false).map_err(unavailable)?;
        let udp = sockets.address().map_err(unavailable)?;
        let candidates = sockets.candidates(&options).map_err(unavailable)?;
        let trunk_addr = trunk.local_addr().map_err(unavailable)?;
        let (mux, workers) = pool::start(&options, &sockets, clock).map_err(unavailable)?;
        let wakers = (0..mux.send_workers())
            .map(|worker| {
                let mux = mux.clone();
                WorkerWaker {
                    wake: Box::new(move |hub, wakeup| mux.try_send(worker, Input::Wake(hub.clone(), wakeup))),
                }
            })
            .collect();
        let trunk = Socket::new(trunk).map_err(unavailable)?;
        let relay = Arc::new(RelaySocket::new(trunk, clock, &options));
        let upstream_context = Arc::new(UpstreamContext {
            options: options.clone(),
            relay: relay.clone(),
            control,
            peers,
            trunk: options.announced(trunk_addr)[0],
            first_contacts: Mutex::default(),
        });
        let (stop, tasks) = (CancellationToken::new(), TaskTracker::new());
        sockets.serve(&mux, &options, &stop, &tasks).map_err(unavailable)?;
        tasks.spawn(relay.clone().run(stop.clone()));
        let epoch = SystemTime::now()
            .duration_since(UNIX_EPOCH)
            .map_or(1, |wall| wall.as_secs() as u32);
        let inner = Arc::new(Inner {
            identity: Arc::new(DtlsIdentity::generate()?),
            hls: HlsOrigin::new(options.node, options.hls.clone(), clock, tasks.clone(), stop.clone()),
            options,
            relay,
            publishers: Mutex::default(),
            video_sessions: Mutex::default(),
            port_pool: PortPool::default(),
            epoch: AtomicU32::new(epoch),
            stop,
            draining: CancellationToken::new(),
            drain_began: OnceLock::new(),
            tasks,
            clock,
            mux,
            wakers: Arc::new(wakers),
            upstream_context,
            hubs: Mutex::default(),
            hubs_created: watch::channel(0).0,
            ingest_reports: ingest_reports::IngestReports::default(),
            events,
            workers: Mutex::new(workers),
            udp,
            candidates,
            trunk: trunk_addr,
        });
        inner.tasks.spawn(sweep(Arc::downgrade(&inner), inner.stop.clone()));
        tracing::info!(%udp, trunk = %trunk_addr, "SFU started");
        Ok(Media { inner })
    }

    /// Answers a WHIP offer. A second publisher for the same auction takes over with its first packet.
    #[erased::boxed]
    pub async fn publish(&self, auction: &str, offer: &str) -> Result<Answer, MediaError> {
        let span = tracing::info_span!("sfu.publish", auction, outcome = Empty);
        let answer = self.inner.publish(auction, offer).instrument(span.clone()).await;
        span.record("outcome", outcome(&answer));
        count_refusal(answer)
    }

    /// Answers a WHEP offer. If the stream is not up yet, the viewer connects and waits for it. `origin` is the node
    /// that the auction names as the stream's origin.
    #[erased::boxed]
    pub async fn watch(&self, auction: &str, origin: Option<u64>, offer: &str) -> Result<Answer, MediaError> {
        let span = tracing::info_span!("sfu.watch", auction, origin, outcome = Empty);
        let answer = span.in_scope(|| self.inner.watch(auction, origin, offer));
        span.record("outcome", outcome(&answer));
        count_refusal(answer)
    }

    /// Sets the origin node and stream id that the auction's events report. Earlier streams are fenced off, even if
    /// some node still offers them. A local publisher that the auction had confirmed is stopped when another node
    /// becomes the origin.
    pub fn set_origin(&self, auction: &str, origin: Option<(u64, &str)>) {
        let hub = self.inner.hubs.lock().get(auction).cloned();
        let Some(hub) = hub else { return };
        match origin {
            Some((_, stream)) => hub.fence.lock().set_current(progress::original_stream_id(stream)),
            None => hub.fence.lock().end_current(),
        }
        self.inner.set_origin(&hub, origin.map(|(node, _)| node));
    }

    /// The auction's hub, if this node is the origin of `stream`.
    fn origin_hub(&self, auction: &str, stream: &str) -> Option<Arc<StreamHub>> {
        let hub = self.inner.hubs.lock().get(auction).cloned()?;
        let live = hub.live.load_full()?;
        (live.origin && live.id == progress::original_stream_id(stream)).then_some(hub)
    }

    /// Whether this node is the origin of `stream`.
    pub fn is_origin_of(&self, auction: &str, stream: &str) -> bool {
        self.origin_hub(auction, stream).is_some()
    }

    /// The ids of the streams whose origin is this node.
    pub fn origin_streams(&self) -> Vec<String> {
        let hubs = self.inner.hubs.lock();
        let live = hubs.values().filter_map(|hub| hub.live.load_full());
        live.filter(|live| live.origin).map(|live| live.id.clone()).collect()
    }

    /// Stops the local publisher of a stream that the auction considers down, possibly because another node reported
    /// it. The seller then republishes, which raises a new `StreamEvent::Up`.
    pub fn stop_publisher(&self, auction: &str, stream: &str) {
        let Some(hub) = self.origin_hub(auction, stream) else {
            return;
        };
        if let Some(local) = hub.publisher.lock().as_ref() {
            tracing::info!(auction, stream, "stopping the publisher: its stream was declared down");
            local.stop.cancel();
        }
    }

    /// Changes whenever this node starts carrying another auction's stream (see `stats`). The caller must keep
    /// `set_origin` up to date for that auction from then on.
    pub fn streams_added(&self) -> watch::Receiver<u64> {
        self.inner.hubs_created.subscribe()
    }

    /// Applies trickled candidates or an ICE restart (`application/trickle-ice-sdpfrag`).
    #[erased::boxed]
    pub async fn patch(&self, session: &str, fragment: &str) -> Result<Option<String>, MediaError> {
        let fragment = count_refusal(Fragment::parse(fragment, self.inner.options.sdp_max))?;
        if let Some(viewer) = self.inner.mux.find_session(session) {
            return count_refusal(self.inner.patch_viewer(viewer, &fragment));
        }
        let publisher = self.inner.publishers.lock().get(session).cloned();
        let publisher = publisher.ok_or(MediaError::NotFound)?;
        count_refusal(publisher.patch(fragment).await)
    }

    /// Sets a viewer's simulcast layer preference, which applies until it is set again.
    pub fn set_layer_preference(&self, session: &str, preference: LayerPreference) -> Result<(), MediaError> {
        let viewer = self.inner.mux.find_session(session).ok_or(MediaError::NotFound);
        let viewer = count_refusal(viewer)?;
        if self
            .inner
            .mux
            .send_to_viewer(viewer, Input::SetLayer { viewer, preference })
        {
            Ok(())
        } else {
            count_refusal(Err(MediaError::Busy("worker queue")))
        }
    }

    /// Ends a publisher's or viewer's session.
    #[erased::boxed]
    pub async fn end(&self, session: &str) -> Result<(), MediaError> {
        if let Some(viewer) = self.inner.mux.find_session(session) {
            self.inner.mux.send_to_viewer(viewer, Input::Close { viewer });
            return Ok(());
        }
        let publisher = self.inner.publishers.lock().get(session).cloned();
        publisher.ok_or(MediaError::NotFound)?.stop.cancel();
        Ok(())
    }

    /// The capture time mapping for a viewer. `None` if the session is unknown or has no video yet.
    pub fn capture_info(&self, session: &str) -> Option<CaptureInfo> {
        self.inner.mux.timeline(session)?.capture_info(self.inner.clock)
    }

    /// Counters for every stream that this node carries.
    pub fn stats(&self) -> Vec<StreamStats> {
        let hubs: Vec<Arc<StreamHub>> = self.inner.hubs.lock().values().cloned().collect();
        let mut stats: Vec<StreamStats> = hubs.iter().map(|hub| stream_stats(hub)).collect();
        stats.sort_by(|a, b| a.auction.cmp(&b.auction));
        stats
    }

    /// Viewer sessions, and their limit.
    pub fn viewer_load(&self) -> placement::roster::Load {
        placement::roster::Load {
            used: self.stats().iter().map(|stream| stream.viewers).sum(),
            capacity: self.inner.options.viewers_max as u64,
        }
    }

    /// Publisher sessions, and their limit.
    pub fn publisher_load(&self) -> placement::roster::Load {
        placement::roster::Load {
            used: self.inner.publishers.lock().len() as u64,
            capacity: self.inner.options.publishers_max as u64,
        }
    }

    /// Address of the viewers' UDP socket.
    pub fn udp_addr(&self) -> SocketAddr {
        self.inner.udp
    }

    /// Address of the trunk socket.
    pub fn trunk_addr(&self) -> SocketAddr {
        self.inner.trunk
    }

    /// The service through which other nodes subscribe. Mount it on the node's gRPC server.
    pub fn relay_service(&self) -> RelayServer {
        relay_service::server(self.clone())
    }

    /// Begins draining. Child relays move to other parents while this node still forwards to them. Streams published to
    /// this node continue to be served.
    pub fn begin_drain(&self) {
        self.inner.drain_began.get_or_init(Instant::now);
        self.inner.draining.cancel();
    }

    /// Whether `begin_drain` was called.
    pub fn is_draining(&self) -> bool {
        self.inner.draining.is_cancelled()
    }

    /// Waits until all viewers and publishers have disconnected, at most `timeout`. Clients that were notified of the
    /// shutdown connect to another node before they leave.
    #[erased::boxed]
    pub async fn wait_until_empty(&self, timeout: Duration) {
        let is_empty = || self.inner.mux.is_empty() && self.inner.publishers.lock().is_empty();
        poll_until(timeout, is_empty).await;
    }

    /// Waits until all publishers have disconnected, at most `timeout`.
    #[erased::boxed]
    pub async fn wait_for_publishers(&self, timeout: Duration) {
        poll_until(timeout, || self.inner.publishers.lock().is_empty()).await;
    }

    /// Ends all sessions, tasks and threads, and waits for them.
    #[erased::boxed]
    pub async fn shutdown(&self) {
        self.inner.stop.cancel();
        self.inner.tasks.close();
        let hubs: Vec<Arc<StreamHub>> = self.inner.hubs.lock().drain().map(|(_, hub)| hub).collect();
        hubs.iter().for_each(|hub| hub.stop.cancel());
        let mux = self.inner.mux.clone();
        let workers = std::mem::take(&mut *self.inner.workers.lock());
        let ended = erased::spawn_blocking(move || {
            // The handshake workers stop first, because they pass viewers to the others.
            for worker in (0..workers.len()).rev() {
                mux.send(worker, Input::Stop);
            }
            for worker in workers {
                let _ = worker.join();
            }
        });
        let _ = ended.await;
        self.inner.tasks.wait().await;
    }

    pub(crate) async fn subscribe(&self, request: SubscribeRequest) -> Result<SubscribeReply, MediaError> {
        count_refusal(self.inner.subscribe(request).await)
    }

    pub(crate) fn unsubscribe(&self, request: &UnsubscribeRequest) {
        let hub = self.inner.hubs.lock().get(&request.auction).cloned();
        if let Some(hub) = hub {
            hub.demand(|demand| demand.release(request.node));
        }
    }
}

async fn poll_until(timeout: Duration, is_done: impl Fn() -> bool) {
    let done = async {
        let mut tick = tokio::time::interval(DRAIN_POLL_INTERVAL);
        while !is_done() {
            tick.tick().await;
        }
    };
    let _ = tokio::time::timeout(timeout, done).await;
}

fn count_refusal<T>(result: Result<T, MediaError>) -> Result<T, MediaError> {
    if let Err(error) = &result {
        metrics::refused(error.code());
        tracing::debug!(code = error.code(), %error, "media request refused");
    }
    result
}

fn stream_stats(hub: &StreamHub) -> StreamStats {
    let live = hub.live.load_full();
    let tracks = live.as_ref().map(|live| live.tracks.load_full()).unwrap_or_default();
    let parent = *hub.parent.borrow();
    StreamStats {
        parent,
        auction: hub.auction.clone(),
        origin: live.as_ref().is_some_and(|live| live.origin),
        viewers: hub.demand.lock().viewers(),
        packets: tracks.iter().map(|t| t.packets.load(Ordering::Relaxed)).sum(),
        lost: tracks.iter().map(|t| t.lost.load(Ordering::Relaxed)).sum(),
        fec_recovered: tracks.iter().map(|t| t.fec_recovered.load(Ordering::Relaxed)).sum(),
        withheld_layers: tracks.iter().filter(|t| t.is_withheld()).count() as u32,
        // Simulcast layers carry the same frames, so take the maximum and not the sum.
        frames: tracks
            .iter()
            .map(|t| t.frames.load(Ordering::Relaxed))
            .max()
            .unwrap_or(0),
    }
}

/// Expires leases and removes idle hubs.
async fn sweep(media: Weak<Inner>, stop: CancellationToken) {
    let mut tick = tokio::time::interval(SWEEP_INTERVAL);
    loop {
        tokio::select! {
            () = stop.cancelled() => return,
            _ = tick.tick() => {}
        }
        let Some(media) = media.upgrade() else { return };
        let now = media.clock.ms();
        media.hubs.lock().retain(|_, hub| {
            let (ended, _) = hub.demand(|demand| demand.expire(now));
            for node in ended {
                tracing::info!(auction = %hub.auction, node, "child relay's lease expired");
            }
            let keep = !hub.is_idle();
            if !keep {
                hub.stop.cancel();
            }
            keep
        });
    }
}

impl Inner {
    /// Gets or creates the auction's hub. `enter` runs under the table's lock, to mark the hub as in use before the
    /// sweeper can remove it.
    fn hub<R>(
        &self,
        auction: &str,
        enter: impl FnOnce(&Arc<StreamHub>) -> R,
    ) -> Result<(Arc<StreamHub>, R), MediaError> {
        let mut hubs = self.hubs.lock();
        if self.stop.is_cancelled() {
            return Err(MediaError::Unavailable("shutting down".into()));
        }
        if let Some(hub) = hubs.get(auction) {
            return Ok((hub.clone(), enter(hub)));
        }
        if hubs.len() >= self.options.streams_max {
            return Err(MediaError::Busy("streams"));
        }
        let age = self.options.replay_age;
        let hub = StreamHub::new(auction, self.wakers.clone(), self.relay.clone(), self.clock, age);
        hubs.insert(auction.into(), hub.clone());
        self.tasks
            .spawn(upstream::run(self.upstream_context.clone(), hub.clone()));
        let entered = enter(&hub);
        self.hubs_created.send_modify(|count| *count += 1);
        Ok((hub, entered))
    }

    /// Time since this node began to drain, for log lines; `None` unless it is draining.
    pub(crate) fn drain_ms(&self) -> Option<u64> {
        self.drain_began.get().map(|began| began.elapsed().as_millis() as u64)
    }

    /// Emits a stream event. Waits for channel capacity, because events must not be lost.
    pub(crate) async fn emit(&self, event: StreamEvent) {
        tracing::info!(?event, "stream event");
        if self.events.send(event).await.is_err() {
            tracing::warn!("stream event dropped: the receiver is closed");
        }
    }

    async fn publish(self: &Arc<Self>, auction: &str, offer: &str) -> Result<Answer, MediaError> {
        if self.publishers.lock().len() >= self.options.publishers_max {
            return Err(MediaError::Busy("publishers"));
        }
        let sections = Offer::parse(offer, self.options.sdp_max)?.sections;
        let has_video = sections
            .iter()
            .any(|section| section.kind == Kind::Video && section.sends);
        let (hub, ()) = self.hub(auction, |hub| {
            hub.pins.fetch_add(1, Ordering::AcqRel);
        })?;
        let session = format!("p-{}", random_id(20));
        let stream = format!("{}-{}", self.options.node, random_id(12));
        let (inner, offer) = (self.clone(), offer.to_owned());
        // Spawned for cancellation safety: dropping the future midway would leak the socket and the pin. If the caller
        // is gone, the publisher ends by its handshake timeout.
        let answer = self.tasks.spawn(async move {
            let answer = ingest::publish(&inner, hub.clone(), session, stream, &offer).await;
            hub.pins.fetch_sub(1, Ordering::AcqRel);
            answer
        });
        let answer = answer.await.map_err(unavailable)??;
        let mut video_sessions = self.video_sessions.lock();
        video_sessions.retain(|session| self.publishers.lock().contains_key(session));
        video_sessions.extend(has_video.then(|| answer.session.clone()));
        Ok(answer)
    }

    fn set_origin(&self, hub: &Arc<StreamHub>, origin: Option<u64>) {
        let mut previous = None;
        let changed = hub.status.send_if_modified(|status| {
            previous = std::mem::replace(&mut status.origin, origin);
            previous != origin
        });
        if changed {
            let drain_ms = self.drain_ms();
            tracing::info!(auction = %hub.auction, ?previous, ?origin, drain_ms, "stream origin changed");
        }
        let mut publisher = hub.publisher.lock();
        let Some(local) = publisher.as_mut() else { return };
        match origin {
            Some(node) if node == self.options.node => local.confirmed = true,
            Some(node) if local.confirmed => {
                tracing::info!(auction = %hub.auction, node, "stopping the publisher: the seller moved to another node");
                local.stop.cancel();
            }
            // Stale: the auction has not yet seen the local publisher's first packet.
            _ => {}
        }
    }
}

/// The result of an offer, for its span.
fn outcome(answer: &Result<Answer, MediaError>) -> &'static str {
    answer.as_ref().err().map_or("accepted", MediaError::code)
}

/// An unguessable URL-safe id of `length` characters.
fn random_id(length: usize) -> String {
    secret(length).replace('+', "-").replace('/', "_")
}
