//! `Media`, the SFU's public handle. It starts the sockets, workers and relay, and owns the table of stream hubs.

mod lease;

use crate::error::unavailable;
use crate::net::tcp::Streams;
use crate::net::udp::Socket;
use crate::publisher::ingest;
use crate::publisher::port_pool::Berths;
use crate::publisher::session::Publisher;
use crate::relay::grpc::{self, RelayControl, RelayServer};
use crate::relay::socket::Carrier;
use crate::relay::upstream::{self, Pulling};
use crate::signaling::candidates::Doors;
use crate::signaling::sdp::Offer;
use crate::signaling::subscriber_answer::{self, Ours, Ssrcs};
use crate::signaling::trickle_ice::{self, Fragment};
use crate::stream::capture_time::Captured;
use crate::stream::{Clock, LaneHook, Stage};
use crate::subscriber::layer_allocator::Choice;
use crate::subscriber::{Presence, Viewer};
use crate::transport::Agent;
use crate::transport::ice_lite::{Identity, LeanViewer, secret};
use crate::worker::listeners::{self, Ports};
use crate::worker::mux::Edge;
use crate::worker::{Input, Lane};
use crate::{MediaError, Options, Peer, metrics};
use parking_lot::Mutex;
use proto::relay::v1::{SubscribeReply, SubscribeRequest, UnsubscribeRequest};
use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::mpsc::sync_channel;
use std::sync::{Arc, OnceLock, Weak};
use std::thread::JoinHandle;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// Interval at which expired leases and idle hubs are removed.
const SWEEP: Duration = Duration::from_millis(250);
/// Interval at which a draining node checks for remaining sessions.
const EMPTY_LOOK: Duration = Duration::from_millis(20);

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
    /// The publisher ended its session or was disconnected for `publisher_grace`, and no other has taken over.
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
    /// Viewers on this node, including those still in their handshake.
    pub viewers: u64,
    /// Packets of the current stream, over all tracks.
    pub packets: u64,
    /// Packets lost on the trunk after all retries.
    pub lost: u64,
    /// Packets lost on the trunk and recovered by FEC.
    pub mended: u64,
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
    pub(crate) carrier: Arc<Carrier>,
    pub(crate) publishers: Mutex<HashMap<String, Arc<Publisher>>>,
    pub(crate) berths: Berths,
    /// Publication counter. It starts at the Unix time in seconds, so that it keeps increasing across restarts.
    pub(crate) epoch: AtomicU32,
    pub(crate) stop: CancellationToken,
    /// Cancelled when draining begins. Leases on relayed streams are then no longer renewed.
    retiring: CancellationToken,
    drain_began: OnceLock<Instant>,
    pub(crate) tasks: TaskTracker,
    pub(crate) clock: Clock,
    identity: Arc<Identity>,
    edge: Arc<Edge>,
    hooks: Arc<Vec<LaneHook>>,
    pulling: Arc<Pulling>,
    stages: Mutex<HashMap<String, Arc<Stage>>>,
    /// Incremented whenever a hub is created.
    carried: watch::Sender<u64>,
    events: mpsc::Sender<StreamEvent>,
    lanes: Mutex<Vec<JoinHandle<()>>>,
    udp: SocketAddr,
    doors: Doors,
    trunk: SocketAddr,
}

fn start_lanes(
    options: &Arc<Options>,
    ports: &Ports,
    clock: Clock,
) -> Result<(Arc<Edge>, Vec<JoinHandle<()>>), MediaError> {
    let media_lanes = options.lanes.max(1);
    let (senders, receivers): (Vec<_>, Vec<_>) = (0..=media_lanes)
        .map(|_| sync_channel::<Input>(options.lane_queue.max(16)))
        .unzip();
    let streams = Arc::new(Streams::new(options));
    let edge = Arc::new(Edge::new(senders, options.viewers_max, streams.clone()));
    let exit = Arc::new(ports.exit(streams).map_err(unavailable)?);
    let mut threads = Vec::new();
    for (index, inputs) in receivers.into_iter().enumerate() {
        let joins = index == media_lanes;
        let name = if joins {
            "media-joins".to_string()
        } else {
            format!("media-lane-{index}")
        };
        let lane = Lane::new(index, joins, inputs, exit.clone(), edge.clone(), options.clone(), clock);
        threads.push(
            std::thread::Builder::new()
                .name(name)
                .spawn(move || lane.run())
                .map_err(unavailable)?,
        );
    }
    Ok((edge, threads))
}

impl Media {
    /// Binds the sockets and starts the workers, the relay socket and the sweeper. `peers` follows the cluster map, and
    /// `control` reaches the peers' relay services (normally a `TonicControl`).
    pub async fn start(
        options: Options,
        peers: watch::Receiver<Vec<Peer>>,
        events: mpsc::Sender<StreamEvent>,
        control: Arc<dyn RelayControl>,
    ) -> Result<Media, MediaError> {
        metrics::describe();
        let options = Arc::new(options);
        let clock = Clock(Instant::now());
        let ports = Ports::bind(&options).map_err(unavailable)?;
        let trunk = SocketAddr::new(options.ip, options.trunk_port);
        let trunk = listeners::udp(trunk, options.socket_buffer, false).map_err(unavailable)?;
        let udp = ports.address().map_err(unavailable)?;
        let doors = ports.doors(&options).map_err(unavailable)?;
        let trunk_addr = trunk.local_addr().map_err(unavailable)?;
        let (edge, lanes) = start_lanes(&options, &ports, clock)?;
        let hooks = (0..edge.media_lanes())
            .map(|lane| {
                let edge = edge.clone();
                LaneHook {
                    call: Box::new(move |stage, call| edge.offer(lane, Input::Call(stage.clone(), call))),
                }
            })
            .collect();
        let trunk = Socket::new(trunk).map_err(unavailable)?;
        let carrier = Arc::new(Carrier::new(trunk, clock, options.trunk_silence));
        let pulling = Arc::new(Pulling {
            options: options.clone(),
            carrier: carrier.clone(),
            control,
            peers,
            trunk: options.announced(trunk_addr),
            instance: rand::random(),
            contacts: Mutex::default(),
        });
        let (stop, tasks) = (CancellationToken::new(), TaskTracker::new());
        ports.serve(&edge, &options, &stop, &tasks).map_err(unavailable)?;
        tasks.spawn(carrier.clone().run(stop.clone()));
        let epoch = SystemTime::now()
            .duration_since(UNIX_EPOCH)
            .map_or(1, |wall| wall.as_secs() as u32);
        let inner = Arc::new(Inner {
            identity: Arc::new(Identity::generate()?),
            options,
            carrier,
            publishers: Mutex::default(),
            berths: Berths::default(),
            epoch: AtomicU32::new(epoch),
            stop,
            retiring: CancellationToken::new(),
            drain_began: OnceLock::new(),
            tasks,
            clock,
            edge,
            hooks: Arc::new(hooks),
            pulling,
            stages: Mutex::default(),
            carried: watch::channel(0).0,
            events,
            lanes: Mutex::new(lanes),
            udp,
            doors,
            trunk: trunk_addr,
        });
        inner.tasks.spawn(sweep(Arc::downgrade(&inner), inner.stop.clone()));
        tracing::info!(%udp, trunk = %trunk_addr, "media is up");
        Ok(Media { inner })
    }

    /// Answers a WHIP offer. A second publisher for the same auction takes over with its first packet.
    pub async fn publish(&self, auction: &str, offer: &str) -> Result<Answer, MediaError> {
        refusal(self.inner.publish(auction, offer).await)
    }

    /// Answers a WHEP offer. If the stream is not up yet, the viewer connects and waits for it. `origin` is the node
    /// that the auction names as the stream's origin.
    pub async fn watch(&self, auction: &str, origin: Option<u64>, offer: &str) -> Result<Answer, MediaError> {
        refusal(self.inner.watch(auction, origin, offer))
    }

    /// Sets the origin node and stream id that the auction's events report. Earlier streams are fenced off, even if
    /// some node still offers them. A local publisher that the auction had confirmed is stopped when another node
    /// becomes the origin.
    pub fn set_origin(&self, auction: &str, origin: Option<(u64, &str)>) {
        let stage = self.inner.stages.lock().get(auction).cloned();
        let Some(stage) = stage else { return };
        match origin {
            Some((_, stream)) => stage.fence.lock().up(stream),
            None => stage.fence.lock().down(),
        }
        self.inner.set_origin(&stage, origin.map(|(node, _)| node));
    }

    /// The auction's hub, if this node is the origin of `stream`.
    fn origin(&self, auction: &str, stream: &str) -> Option<Arc<Stage>> {
        let stage = self.inner.stages.lock().get(auction).cloned()?;
        let live = stage.live.load_full()?;
        (live.origin && live.id == stream).then_some(stage)
    }

    /// Whether this node is the origin of `stream`.
    pub fn takes_in(&self, auction: &str, stream: &str) -> bool {
        self.origin(auction, stream).is_some()
    }

    /// Stops the local publisher of a stream that the auction considers down, possibly because another node reported
    /// it. The seller then republishes, which raises a new `StreamEvent::Up`.
    pub fn give_up(&self, auction: &str, stream: &str) {
        let Some(stage) = self.origin(auction, stream) else {
            return;
        };
        if let Some(held) = stage.publisher.lock().as_ref() {
            tracing::info!(auction, stream, "stopping the publisher: its stream was declared down");
            held.stop.cancel();
        }
    }

    /// Changes whenever this node starts carrying another auction's stream (see `stats`). The caller must keep
    /// `set_origin` up to date for that auction from then on.
    pub fn carried(&self) -> watch::Receiver<u64> {
        self.inner.carried.subscribe()
    }

    /// Applies trickled candidates or an ICE restart (`application/trickle-ice-sdpfrag`).
    pub async fn patch(&self, session: &str, fragment: &str) -> Result<Option<String>, MediaError> {
        let fragment = refusal(Fragment::parse(fragment, self.inner.options.sdp_max))?;
        if let Some(viewer) = self.inner.edge.find(session) {
            return refusal(self.inner.patch_viewer(viewer, &fragment));
        }
        let publisher = self.inner.publishers.lock().get(session).cloned();
        let publisher = publisher.ok_or(MediaError::NotFound)?;
        refusal(publisher.patch(fragment).await)
    }

    /// Sets a viewer's simulcast layer preference, which applies until it is set again.
    pub fn choose(&self, session: &str, choice: Choice) -> Result<(), MediaError> {
        let viewer = self.inner.edge.find(session).ok_or(MediaError::NotFound);
        let viewer = refusal(viewer)?;
        if self.inner.edge.give(viewer, Input::Choose { viewer, choice }) {
            Ok(())
        } else {
            refusal(Err(MediaError::Busy("lane")))
        }
    }

    /// Ends a publisher's or viewer's session.
    pub async fn end(&self, session: &str) -> Result<(), MediaError> {
        if let Some(viewer) = self.inner.edge.find(session) {
            self.inner.edge.give(viewer, Input::Leave { viewer });
            return Ok(());
        }
        let publisher = self.inner.publishers.lock().get(session).cloned();
        publisher.ok_or(MediaError::NotFound)?.stop.cancel();
        Ok(())
    }

    /// The capture time mapping for a viewer. `None` if the session is unknown or has no video yet.
    pub fn captured(&self, session: &str) -> Option<Captured> {
        self.inner.edge.shown(session)?.captured(self.inner.clock)
    }

    /// Counters for every stream that this node carries.
    pub fn stats(&self) -> Vec<StreamStats> {
        let stages: Vec<Arc<Stage>> = self.inner.stages.lock().values().cloned().collect();
        let mut stats: Vec<StreamStats> = stages.iter().map(|stage| stage_stats(stage)).collect();
        stats.sort_by(|a, b| a.auction.cmp(&b.auction));
        stats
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
        grpc::server(self.clone())
    }

    /// Begins draining. Child relays move to other parents while this node still forwards to them. Streams published to
    /// this node continue to be served.
    pub fn retire(&self) {
        self.inner.drain_began.get_or_init(Instant::now);
        self.inner.retiring.cancel();
    }

    /// Waits until all viewers and publishers have disconnected, at most `timeout`. Clients that were notified of the
    /// shutdown connect to another node before they leave.
    pub async fn emptied(&self, patience: Duration) {
        let is_empty = || self.inner.edge.is_empty() && self.inner.publishers.lock().is_empty();
        poll_until(patience, is_empty).await;
    }

    /// Waits until all publishers have disconnected, at most `timeout`.
    pub async fn wait_for_publishers(&self, timeout: Duration) {
        poll_until(timeout, || self.inner.publishers.lock().is_empty()).await;
    }

    /// Ends all sessions, tasks and threads, and waits for them.
    pub async fn shutdown(&self) {
        self.inner.stop.cancel();
        self.inner.tasks.close();
        let stages: Vec<Arc<Stage>> = self.inner.stages.lock().drain().map(|(_, stage)| stage).collect();
        stages.iter().for_each(|stage| stage.stop.cancel());
        let edge = self.inner.edge.clone();
        let lanes = std::mem::take(&mut *self.inner.lanes.lock());
        let ended = tokio::task::spawn_blocking(move || {
            // The handshake worker stops first, because it passes viewers to the others.
            for lane in (0..=edge.media_lanes()).rev() {
                edge.send(lane, Input::Stop);
            }
            for lane in lanes {
                let _ = lane.join();
            }
        });
        let _ = ended.await;
        self.inner.tasks.wait().await;
    }

    pub(crate) async fn subscribe(&self, request: SubscribeRequest) -> Result<SubscribeReply, MediaError> {
        refusal(self.inner.subscribe(request).await)
    }

    pub(crate) fn unsubscribe(&self, request: &UnsubscribeRequest) {
        let stage = self.inner.stages.lock().get(&request.auction).cloned();
        if let Some(stage) = stage {
            stage.demand(|demand| demand.release(request.node));
        }
    }
}

async fn poll_until(timeout: Duration, is_done: impl Fn() -> bool) {
    let done = async {
        let mut tick = tokio::time::interval(EMPTY_LOOK);
        while !is_done() {
            tick.tick().await;
        }
    };
    let _ = tokio::time::timeout(timeout, done).await;
}

fn refusal<T>(result: Result<T, MediaError>) -> Result<T, MediaError> {
    if let Err(error) = &result {
        metrics::refused(error.code());
        tracing::debug!(code = error.code(), %error, "a media request is refused");
    }
    result
}

fn stage_stats(stage: &Stage) -> StreamStats {
    let live = stage.live.load_full();
    let tracks = live.as_ref().map(|live| live.tracks.load_full()).unwrap_or_default();
    StreamStats {
        auction: stage.auction.clone(),
        origin: live.as_ref().is_some_and(|live| live.origin),
        viewers: stage.demand.lock().viewers(),
        packets: tracks.iter().map(|t| t.packets.load(Ordering::Relaxed)).sum(),
        lost: tracks.iter().map(|t| t.lost.load(Ordering::Relaxed)).sum(),
        mended: tracks.iter().map(|t| t.mended.load(Ordering::Relaxed)).sum(),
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
    let mut tick = tokio::time::interval(SWEEP);
    loop {
        tokio::select! {
            () = stop.cancelled() => return,
            _ = tick.tick() => {}
        }
        let Some(media) = media.upgrade() else { return };
        let now = media.clock.ms();
        media.stages.lock().retain(|_, stage| {
            let (ended, _) = stage.demand(|demand| demand.expire(now));
            for node in ended {
                tracing::info!(auction = %stage.auction, node, "a relay's lease ended");
            }
            let keep = !stage.is_idle();
            if !keep {
                stage.stop.cancel();
            }
            keep
        });
    }
}

impl Inner {
    /// Gets or creates the auction's hub. `enter` runs under the table's lock, to mark the hub as in use before the
    /// sweeper can remove it.
    fn stage<R>(&self, auction: &str, enter: impl FnOnce(&Arc<Stage>) -> R) -> Result<(Arc<Stage>, R), MediaError> {
        let mut stages = self.stages.lock();
        if self.stop.is_cancelled() {
            return Err(MediaError::Unavailable("shutting down".into()));
        }
        if let Some(stage) = stages.get(auction) {
            return Ok((stage.clone(), enter(stage)));
        }
        if stages.len() >= self.options.stages_max {
            return Err(MediaError::Busy("stages"));
        }
        let age = self.options.replay_age;
        let stage = Stage::new(auction, self.hooks.clone(), self.carrier.clone(), self.clock, age);
        stages.insert(auction.into(), stage.clone());
        self.tasks.spawn(upstream::run(self.pulling.clone(), stage.clone()));
        let entered = enter(&stage);
        self.carried.send_modify(|count| *count += 1);
        Ok((stage, entered))
    }

    /// Time since this node began to drain, for log lines; `None` unless it is draining.
    pub(crate) fn drain_ms(&self) -> Option<u64> {
        self.drain_began.get().map(|began| began.elapsed().as_millis() as u64)
    }

    /// Emits a stream event. Waits for channel capacity, because events must not be lost.
    pub(crate) async fn tell(&self, event: StreamEvent) {
        tracing::info!(?event, "stream");
        if self.events.send(event).await.is_err() {
            tracing::warn!("nobody listens to stream events");
        }
    }

    async fn publish(self: &Arc<Self>, auction: &str, offer: &str) -> Result<Answer, MediaError> {
        if self.publishers.lock().len() >= self.options.publishers_max {
            return Err(MediaError::Busy("publishers"));
        }
        let (stage, ()) = self.stage(auction, |stage| {
            stage.pins.fetch_add(1, Ordering::AcqRel);
        })?;
        let session = format!("p-{}", name(20));
        let stream = format!("{}-{}", self.options.node, name(12));
        let (inner, offer) = (self.clone(), offer.to_owned());
        // Spawned for cancellation safety: dropping the future midway would leak the socket and the pin. If the caller
        // is gone, the publisher ends by its handshake timeout.
        let answer = self.tasks.spawn(async move {
            let answer = ingest::publish(&inner, stage.clone(), session, stream, &offer).await;
            stage.pins.fetch_sub(1, Ordering::AcqRel);
            answer
        });
        answer.await.map_err(unavailable)?
    }

    fn watch(&self, auction: &str, origin: Option<u64>, offer: &str) -> Result<Answer, MediaError> {
        let offer = Offer::parse(offer, self.options.sdp_max)?;
        let (stage, presence) = self.stage(auction, Presence::new)?;
        if origin.is_some() && stage.news.borrow().origin.is_none() {
            self.set_origin(&stage, origin);
        }
        let (ufrag, password) = (secret(12), secret(24));
        let session = format!("v-{}", name(20));
        let wanted = stage
            .live
            .load()
            .as_ref()
            .and_then(|live| live.video())
            .map(|track| (track.codec, track.fmtp.clone()));
        let ours = Ours {
            ufrag: &ufrag,
            password: &password,
            fingerprint: &self.identity.fingerprint,
            doors: &self.doors,
            ssrcs: Ssrcs::from(rand::random()),
            wanted,
        };
        let client = subscriber_answer::is_client(offer.setup);
        let (sdp, legs) = subscriber_answer::answer(&offer, &ours, client)?;
        let now = Instant::now();
        let (own, peer) = (ufrag.clone(), offer.ufrag.clone());
        let theirs = Agent {
            ufrag: offer.ufrag,
            password: offer.password,
        };
        let agents = (Agent { ufrag, password }, theirs);
        let transport = LeanViewer::new(self.identity.clone(), agents, client, offer.fingerprint, now)?;
        let number = self.edge.admit(&session, &own, &peer)?;
        let viewer = Viewer::new(number, Box::new(transport), presence, legs, now);
        self.edge.show(number, &viewer.shown);
        // Do not block: a full handshake queue means that the node is at capacity.
        if !self
            .edge
            .offer(self.edge.media_lanes(), Input::Arrive(Box::new(viewer)))
        {
            self.edge.forget(number);
            return Err(MediaError::Busy("joins"));
        }
        tracing::debug!(viewer = number, auction, "a viewer joins");
        Ok(Answer { session, sdp })
    }

    fn patch_viewer(&self, viewer: u64, fragment: &Fragment) -> Result<Option<String>, MediaError> {
        // An ICE-lite agent ignores remote candidates and waits for checks. Only new credentials matter: they restart
        // ICE.
        let Some(known) = self.edge.peer(viewer) else {
            return Err(MediaError::NotFound);
        };
        let Some((theirs, their_password)) = fragment.restart(&known)? else {
            return Ok(None);
        };
        let (ufrag, password) = (secret(12), secret(24));
        if !self.edge.restart(viewer, theirs, &ufrag) {
            return Err(MediaError::Busy("restarts"));
        }
        let answer = trickle_ice::of_doors(&ufrag, &password, &self.doors);
        let input = Input::Restart {
            viewer,
            ours: Agent { ufrag, password },
            theirs: Agent {
                ufrag: theirs.into(),
                password: their_password.into(),
            },
        };
        if !self.edge.give(viewer, input) {
            return Err(MediaError::Busy("lane"));
        }
        Ok(Some(answer))
    }

    fn set_origin(&self, stage: &Arc<Stage>, origin: Option<u64>) {
        let mut previous = None;
        let changed = stage.news.send_if_modified(|news| {
            previous = std::mem::replace(&mut news.origin, origin);
            previous != origin
        });
        if changed {
            let drain_ms = self.drain_ms();
            tracing::info!(auction = %stage.auction, ?previous, ?origin, drain_ms, "stream origin changed");
        }
        let mut publisher = stage.publisher.lock();
        let Some(held) = publisher.as_mut() else { return };
        match origin {
            Some(node) if node == self.options.node => held.confirmed = true,
            Some(node) if held.confirmed => {
                tracing::info!(auction = %stage.auction, node, "stopping the publisher: the seller moved to another node");
                held.stop.cancel();
            }
            // Stale: the auction has not yet seen the local publisher's first packet.
            _ => {}
        }
    }
}

/// An unguessable URL-safe id of `length` characters.
fn name(length: usize) -> String {
    secret(length).replace('+', "-").replace('/', "_")
}
