//! Keeps the media plane and the auctions in sync about which stream is live, and on which node.
//!
//! ```text
//!   seller's stream up/down --StreamEvent--> `submit_event`: a command to the auction's shard, as SYSTEM, retried
//!   its frames stop or return -->            `VideoWatch`: the same commands
//!   auction's `stream` event --feed-->       `follow_origin`: Media::set_origin, while this node carries the video
//! ```
//!
//! Every node that carries an auction's video follows its feed, even a pure relay. Otherwise the relay would keep its
//! downstream nodes on an origin that the seller has left.
//!
//! Stream events are delivered at least once and in order per auction, across leader changes. The idempotency key is
//! derived from the stream id, so a duplicate has no effect.

mod frame_flow;
mod video_watch;

use auction::{Action, Actor, AuctionId, Command, EventKind, FeedItem, Id, Outcome, Phase, Reply, Rights};
use futures_util::StreamExt as _;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use placement::{ClusterMap, NodeId};
use router_core::ports::{Auctions as _, OutgoingCommand, ShardClocks as _};
use rushroom_metrics as metrics;
use rushroom_rpc::adapters::ShardAdapter;
use sfu::{Media, StreamEvent};
use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Notify, Semaphore, mpsc, watch};
use tokio::task::JoinHandle;
use tracing::Instrument as _;
use video_watch::VideoWatch;

/// Maximum stream events in flight. Beyond it, backpressure reaches the media plane.
const MAX_EVENTS_IN_FLIGHT: usize = 256;
/// Retry delay.
const RETRY_DELAY: Duration = Duration::from_millis(50);
/// An event is dropped if its shard is unavailable for this long.
const SUBMIT_TIMEOUT: Duration = Duration::from_secs(120);
/// Interval for checking whether this node still carries a followed auction's video.
const IDLE_CHECK: Duration = Duration::from_secs(10);
/// How long a stream may outlast its auction. Bans and sign-outs find only the streams of unclosed auctions.
const LINGER_AFTER_CLOSE: Duration = Duration::from_secs(60);

/// Whether the publisher of an auction's stream, which has this age and is down, may continue. `None` if unknown.
pub type ResumeCheck = Arc<dyn Fn(AuctionId, Duration) -> BoxFuture<'static, Option<bool>> + Send + Sync>;
/// Whether an auction, or the running lot of a show, pauses without video. `None` if unknown.
pub type VideoCheck = Arc<dyn Fn(AuctionId) -> BoxFuture<'static, Option<bool>> + Send + Sync>;

/// The edge's checks for a stream without video frames.
#[derive(Clone)]
pub struct StreamChecks {
    pub may_resume: ResumeCheck,
    pub requires_video: VideoCheck,
}

/// Submits stream events to their auctions' shards.
#[derive(Clone)]
pub(super) struct StreamReporter {
    pub(super) shards: ShardAdapter,
    pub(super) map: watch::Receiver<Arc<ClusterMap>>,
}

impl StreamReporter {
    /// Submits one stream event, and retries until it gets a verdict or `SUBMIT_TIMEOUT` expires.
    /// Returns whether it was accepted.
    pub(super) async fn submit_event(&self, event: StreamEvent) -> bool {
        let me = self.shards.me.0;
        let (auction, stream, up) = match event {
            StreamEvent::Up { auction, stream } => (auction, stream, true),
            StreamEvent::Down { auction, stream } => (auction, stream, false),
        };
        let prefix = if up { "up" } else { "down" };
        let ids = (
            Id::parse(&auction),
            Id::parse(&stream),
            Id::parse("system"),
            Id::parse(&format!("{prefix}-{stream}")),
        );
        let (Some(auction), Some(stream), Some(system), id @ Some(_)) = ids else {
            tracing::error!("dropping a stream event with an invalid id");
            return false;
        };
        let action = if up {
            Action::StreamUp { node: me, stream }
        } else {
            Action::StreamDown { stream }
        };
        let actor = Actor {
            id: system,
            rights: Rights::SYSTEM,
        };
        let command = Command {
            auction,
            actor,
            id,
            first_sent: None,
            action,
        };
        let span = tracing::info_span!("node.stream_event", auction = %command.auction, up);
        let outcome = tokio::time::timeout(
            SUBMIT_TIMEOUT,
            self.submit_with_retries(&command).instrument(span.clone()),
        )
        .await;
        let result = match outcome {
            Ok(Ok(())) => "accepted",
            Ok(Err(reason)) => reason.code(),
            Err(_) => "gave_up",
        };
        metrics::stream_command(result);
        span.in_scope(|| tracing::info!(result, "submitted a stream event"));
        matches!(outcome, Ok(Ok(())))
    }

    /// Retries until the command gets a verdict. Tries the leader hint, the known leader, or else each replica in turn.
    async fn submit_with_retries(&self, command: &Command) -> Result<(), auction::Reason> {
        let outgoing = OutgoingCommand::new(&self.shards, command.clone());
        let mut hint = None;
        for attempt in 0_usize.. {
            let map = self.map.borrow().clone();
            // An empty map hashes every auction to shard 1, which would reject the command for good.
            if map.shards == 0 {
                tokio::time::sleep(RETRY_DELAY).await;
                continue;
            }
            let shard = placement::shard_of(command.auction.as_str(), map.shards);
            let replicas = map
                .placement
                .get(&shard)
                .map(|p| p.replicas.as_slice())
                .unwrap_or_default();
            let next = replicas.get(attempt % replicas.len().max(1)).map(|(node, _)| *node);
            let Some(node) = hint.take().or_else(|| self.shards.leader(shard)).or(next) else {
                tokio::time::sleep(RETRY_DELAY).await;
                continue;
            };
            match self.shards.submit(node, shard, map.epoch, outgoing.clone()).await {
                Reply::Verdict(verdict) => return verdict.outcome,
                Reply::NotLeader { hint: Some(leader), .. } => hint = Some(NodeId(leader)),
                _ => {}
            }
            tokio::time::sleep(RETRY_DELAY).await;
        }
        Ok(())
    }
}

/// A seller may talk to the room briefly after a single auction's result, but not after its cancellation, as by a ban.
fn ends_stream(auction: &AuctionId, outcome: Outcome) -> bool {
    outcome == Outcome::Cancelled
        || matches!(
            commerce_types::ids::RoomId::of(auction),
            commerce_types::ids::RoomId::Show(_)
        )
}

/// Exchanges stream events between this node's media plane and the shards.
#[derive(Clone)]
pub struct StreamSync {
    media: Media,
    reporter: StreamReporter,
    /// The auctions that have a running `follow_origin` task.
    following: Arc<Mutex<HashSet<AuctionId>>>,
    /// For each local stream that has had an outage, the id under which it is up or will return.
    current_ids: Arc<Mutex<HashMap<String, String>>>,
}

impl StreamSync {
    pub fn new(media: Media, shards: ShardAdapter, map: watch::Receiver<Arc<ClusterMap>>) -> StreamSync {
        StreamSync {
            media,
            reporter: StreamReporter { shards, map },
            following: Arc::default(),
            current_ids: Arc::default(),
        }
    }

    /// Submits stream events to their auctions, in order per auction, until the media plane stops.
    #[erased::boxed]
    pub async fn submit_events(self, mut events: mpsc::Receiver<StreamEvent>, checks: StreamChecks) {
        let permits = Arc::new(Semaphore::new(MAX_EVENTS_IN_FLIGHT));
        let mut newest: HashMap<String, (JoinHandle<()>, Arc<Notify>)> = HashMap::new();
        while let Some(event) = events.recv().await {
            let Ok(permit) = permits.clone().acquire_owned().await else {
                return;
            };
            newest.retain(|_, (task, _)| !task.is_finished());
            let (StreamEvent::Up { auction, .. } | StreamEvent::Down { auction, .. }) = &event;
            let previous = newest.remove(auction);
            let (auction, sync) = (auction.clone(), self.clone());
            let video_watch = self.video_watch(&event, &checks);
            let next_event = Arc::new(Notify::new());
            let wake = next_event.clone();
            let task = erased::spawn(async move {
                if let Some((previous, wake_previous)) = previous {
                    wake_previous.notify_one();
                    // Wait for the previous event, whatever its outcome.
                    let _ = previous.await;
                }
                if let Some(video_watch) = video_watch {
                    drop(permit);
                    video_watch.run(&next_event).await;
                } else {
                    sync.reporter.submit_event(event).await;
                    drop(permit);
                }
            });
            newest.insert(auction, (task, wake));
        }
    }

    /// The watch that reports a new stream in place of `event`. An audio-only stream is up for its whole session.
    fn video_watch(&self, event: &StreamEvent, checks: &StreamChecks) -> Option<VideoWatch> {
        let StreamEvent::Up { auction, stream } = event else {
            return None;
        };
        let is_watched = self.media.ingest_progress(auction)?.expects_video;
        let auction = AuctionId::parse(auction)?;
        is_watched.then(|| VideoWatch::new(self.clone(), checks.clone(), auction, stream.clone()))
    }

    /// Follows the origin of each auction whose video this node carries, until the media plane stops.
    #[erased::boxed]
    pub async fn follow_origins(self) {
        let mut carried = self.media.streams_added();
        while carried.changed().await.is_ok() {
            let auctions = self.media.stats();
            for auction in auctions.iter().filter_map(|stats| AuctionId::parse(&stats.auction)) {
                self.follow_origin(&auction);
            }
        }
    }

    /// Spawns at most one task per auction, which tracks the stream's origin while this node carries the video.
    fn follow_origin(&self, auction: &AuctionId) {
        if !self.following.lock().insert(auction.clone()) {
            return;
        }
        let (sync, auction) = (self.clone(), auction.clone());
        erased::spawn(async move {
            let is_closed = loop {
                let is_closed = sync.apply_origin_changes(&auction).await;
                {
                    let mut following = sync.following.lock();
                    let carried = sync.media.stats().iter().any(|s| s.auction == auction.as_str());
                    if is_closed || !carried {
                        following.remove(&auction);
                        break is_closed;
                    }
                }
                tokio::time::sleep(RETRY_DELAY).await;
            };
            if is_closed {
                tokio::time::sleep(LINGER_AFTER_CLOSE).await;
                // The auction does not know the id of a stream that started after its close.
                for stream in sync.media.origin_streams() {
                    sync.media.stop_publisher(auction.as_str(), &stream);
                }
            }
        });
    }

    /// Disconnects the publisher of a stream, if this node is its origin.
    fn stop_stream(&self, auction: &AuctionId, stream: Option<(u64, Id)>) {
        if let Some((_, stream)) = stream {
            self.stop_publisher(auction, stream.as_str());
        }
    }

    /// Spares a publisher whose id this node has itself taken down for lack of frames.
    fn stop_publisher(&self, auction: &AuctionId, reported: &str) {
        let current = self.current_ids.lock().get(sfu::original_stream_id(reported)).cloned();
        if current.is_none_or(|current| current == reported) {
            self.media.stop_publisher(auction.as_str(), reported);
        }
    }

    /// Applies origin changes from one feed subscription until it ends. Returns true if the auction has closed.
    async fn apply_origin_changes(&self, auction: &AuctionId) -> bool {
        let map = self.reporter.map.borrow().clone();
        let shard = placement::shard_of(auction.as_str(), map.shards);
        let Some(node) = self.reporter.shards.read_replica(&map, shard) else {
            return false;
        };
        let Ok(mut feed) = self.reporter.shards.follow(node, shard, auction, None).await else {
            return false;
        };
        let mut check = tokio::time::interval_at(tokio::time::Instant::now() + IDLE_CHECK, IDLE_CHECK);
        let mut stream: Option<(u64, Id)> = None;
        loop {
            tokio::select! {
                item = feed.next() => match item {
                    Some(FeedItem::Snapshot { view, .. } | FeedItem::Changed(view)) => {
                        let phase = view.phase;
                        let previous = std::mem::replace(&mut stream, view.stream);
                        self.media.set_origin(auction.as_str(), stream.as_ref().map(|(node, id)| (*node, id.as_str())));
                        if stream.is_none() {
                            // A draft, such as a show's stage, emits no `stream` events.
                            self.stop_stream(auction, previous);
                        }
                        if let Phase::Closed(outcome) = phase {
                            self.stop_stream(auction, stream.take().filter(|_| ends_stream(auction, outcome)));
                            return true;
                        }
                    }
                    Some(FeedItem::Event(event)) => match &event.kind {
                        EventKind::Stream { node, stream: id } => {
                            stream = node.map(|node| (node, id.clone()));
                            self.media.set_origin(auction.as_str(), node.map(|node| (node, id.as_str())));
                            if node.is_none() {
                                self.stop_publisher(auction, id.as_str());
                            }
                        }
                        EventKind::Close { outcome } => {
                            self.stop_stream(auction, stream.take().filter(|_| ends_stream(auction, *outcome)));
                            return true;
                        }
                        _ => {}
                    },
                    None => return false,
                },
                _ = check.tick() => {
                    if !self.media.stats().iter().any(|s| s.auction == auction.as_str()) {
                        return false;
                    }
                }
            }
        }
    }
}
