//! Places new WHIP and WHEP sessions on an SFU, and routes later requests to it, so that clients need no redirect and a
//! load balancer needs no affinity.
//!
//! Only the node that received an offer chooses. The SFU that it calls accepts or refuses and never forwards, so an
//! offer cannot loop. The id that clients see is `NODE-ID`, where `ID` is the SFU's own. An id without a known node is
//! looked up locally.

use super::hls_disk::DiskStandby;
use super::hls_peers::HlsStandbys;
use super::sfu_ranking::{Observed, SessionKind, SessionRequest};
use super::spare_capacity::{self, SfuLoad};
use super::streams::StreamAdapter;
use crate::grpc::PeerPool;
use auction::AuctionId;
use futures_util::future::{BoxFuture, join_all};
use parking_lot::Mutex;
use placement::{ClusterMap, NodeId, roster::Roster};
use router_core::ports::{
    CaptureMapping, EncoderStatus, HlsError, HlsFile, HlsRequest, LayerLimit, MediaAnswer, MediaRefusal, PortError,
    Refusal, Streams,
};
use rushroom_metrics as metrics;
use std::collections::HashMap;
use std::hash::Hash;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::{Semaphore, watch};
use tokio::time::timeout;

/// How long an SFU that refused is tried last. The roster has its new load by then.
const REFUSAL_TTL: Duration = Duration::from_secs(2);
/// How long an SFU is assumed to have a stream after it accepted a session for it.
const PLACEMENT_TTL: Duration = Duration::from_secs(300);
/// Maximum remembered refusals, and likewise placements.
const HINTS_MAX: usize = 8_192;
/// Maximum capture mappings being fetched from other nodes. Further viewers go without until they ask again.
const CAPTURE_FETCHES_MAX: usize = 256;
/// Copies of an ingest report, so that a replaced publisher stays stopped when an SFU fails.
const REPORT_COPIES: usize = 2;
/// Shorter than the edge's timeout, so that a frozen SFU does not hide the other copy.
const REPORT_TIMEOUT: Duration = Duration::from_millis(400);

/// A bounded set whose keys expire. It only guides the ranking, so it may forget early.
struct ExpiringSet<K>(Mutex<HashMap<K, Instant>>);

impl<K: Hash + Eq> ExpiringSet<K> {
    fn insert(&self, key: K, ttl: Duration) {
        let mut keys = self.0.lock();
        if keys.len() >= HINTS_MAX {
            keys.clear();
        }
        keys.insert(key, Instant::now() + ttl);
    }

    fn contains(&self, key: &K, now: Instant) -> bool {
        self.0.lock().get(key).is_some_and(|expiry| now < *expiry)
    }
}

/// The `Streams` port over the whole cluster.
pub struct SessionRouter {
    me: NodeId,
    local: Option<StreamAdapter>,
    peers: Arc<PeerPool>,
    map: watch::Receiver<Arc<ClusterMap>>,
    roster: watch::Receiver<Arc<Roster>>,
    standbys: Arc<HlsStandbys>,
    refusals: ExpiringSet<NodeId>,
    placements: ExpiringSet<(AuctionId, NodeId)>,
    capture_fetches: Arc<Semaphore>,
    /// The share of a region's viewer capacity that spectators may not use.
    reserve_percent: u32,
}

/// Splits an id of the form `NODE-REST`.
pub(super) fn split_owner(id: &str) -> Option<(NodeId, &str)> {
    let (node, rest) = id.split_once('-')?;
    Some((NodeId(node.parse().ok()?), rest))
}

/// Whether the error is about the SFU and not the offer, so that another SFU may accept it.
fn is_retryable(error: &PortError) -> bool {
    match error {
        PortError::Refused(why) => matches!(
            why,
            Refusal::Media {
                kind: MediaRefusal::Busy | MediaRefusal::Unavailable,
                ..
            }
        ),
        PortError::Unreachable(_) | PortError::NotLeader { .. } => true,
        PortError::NotFound => false,
    }
}

impl SessionRouter {
    /// `media` is `None` on a node without the `sfu` role. A cluster's only SFU saves its playlists in `hls_dir`.
    pub fn new(
        me: NodeId,
        media: Option<sfu::Media>,
        peers: Arc<PeerPool>,
        map: watch::Receiver<Arc<ClusterMap>>,
        roster: watch::Receiver<Arc<Roster>>,
        reserve_percent: u32,
        hls_dir: PathBuf,
    ) -> SessionRouter {
        let standbys = Arc::new(HlsStandbys {
            me,
            peers: peers.clone(),
            roster: roster.clone(),
            disk: DiskStandby::new(hls_dir),
        });
        if let Some(media) = &media {
            media.set_hls_peers(standbys.clone());
        }
        SessionRouter {
            me,
            standbys,
            local: media.map(|media| StreamAdapter { media }),
            peers,
            map,
            roster,
            refusals: ExpiringSet(Mutex::default()),
            placements: ExpiringSet(Mutex::default()),
            capture_fetches: Arc::new(Semaphore::new(CAPTURE_FETCHES_MAX)),
            reserve_percent,
        }
    }

    /// Whether more than `percent` of the region's viewer capacity is free.
    fn has_more_free_than(&self, percent: u32, region: Option<&str>) -> bool {
        let roster = self.roster.borrow().clone();
        let mut sfus = Vec::new();
        for sfu in roster.sfus().filter(|sfu| !sfu.draining && !self.peers.is_down(sfu.id)) {
            // The roster is a few seconds old, but this node knows its own load exactly.
            let own = self.local.as_ref().filter(|_| sfu.id == self.me);
            sfus.push(SfuLoad {
                region: &sfu.region,
                viewers: own.map_or(sfu.viewers, |own| own.media.viewer_load()),
            });
        }
        let own_region = roster.get(self.me).map(|me| me.region.as_str());
        spare_capacity::has_spare_capacity(&sfus, [region, own_region], percent)
    }

    fn local(&self) -> Result<&StreamAdapter, PortError> {
        self.local.as_ref().ok_or(PortError::NotFound)
    }

    /// Offers the session to one SFU after another, until one accepts it or finds fault with the offer.
    async fn open(
        &self,
        auction: &AuctionId,
        kind: SessionKind,
        region: Option<&str>,
        offer: String,
    ) -> Result<MediaAnswer, PortError> {
        let (roster, now) = (self.roster.borrow().clone(), Instant::now());
        let request = SessionRequest {
            auction: auction.as_str(),
            kind,
            region,
            me: self.me,
        };
        let mut nodes = request.rank(&roster, |sfu| Observed {
            is_down: self.peers.is_down(sfu.id),
            has_refused: self.refusals.contains(&sfu.id, now),
            has_stream: self.placements.contains(&(auction.clone(), sfu.id), now),
        });
        if self.local.is_some() && !nodes.contains(&self.me) {
            // The roster does not list this node yet.
            nodes.insert(0, self.me);
        }
        let mut refusal = if roster.sfus().any(|sfu| request.is_full(sfu)) {
            MediaRefusal::Busy.because("no SFU has room for another session")
        } else {
            MediaRefusal::Unavailable.because("no SFU is reachable")
        };
        for node in nodes {
            match self.open_at(node, auction, kind, offer.clone()).await {
                Ok(mut answer) => {
                    metrics::video_placement(if node == self.me { "local" } else { "remote" });
                    self.placements.insert((auction.clone(), node), PLACEMENT_TTL);
                    answer.session = format!("{}-{}", node.0, answer.session);
                    return Ok(answer);
                }
                Err(error) if is_retryable(&error) => {
                    tracing::debug!(node = node.0, %auction, %error, "an SFU did not accept an offer");
                    self.refusals.insert(node, REFUSAL_TTL);
                    if let PortError::Refused(why) = error {
                        refusal = why;
                    }
                }
                Err(error) => return Err(error),
            }
        }
        metrics::video_placement("refused");
        Err(PortError::Refused(refusal))
    }

    async fn open_at(
        &self,
        node: NodeId,
        auction: &AuctionId,
        kind: SessionKind,
        offer: String,
    ) -> Result<MediaAnswer, PortError> {
        match (self.local.as_ref().filter(|_| node == self.me), kind) {
            (Some(local), SessionKind::Publisher) => local.publish(auction, None, offer).await,
            (Some(local), SessionKind::Viewer { origin }) => local.watch(auction, origin, None, offer).await,
            (None, SessionKind::Publisher) => self.peers.get(node)?.publish(auction, offer).await,
            (None, SessionKind::Viewer { origin }) => self.peers.get(node)?.watch_stream(auction, origin, offer).await,
        }
    }

    /// The SFUs that keep an auction's ingest report, chosen by rendezvous hashing so that all edges agree.
    fn report_keepers(&self, auction: &AuctionId) -> Vec<NodeId> {
        let shard = self.map.borrow().shard_of(auction.as_str());
        let score = |node: &NodeId| placement::rank::score(shard, *node, 1);
        let roster = self.roster.borrow().clone();
        let reachable = roster.sfus().map(|sfu| sfu.id).filter(|id| !self.peers.is_down(*id));
        let mut keepers: Vec<NodeId> = reachable.collect();
        keepers.sort_by(|a, b| score(b).total_cmp(&score(a)));
        keepers.truncate(REPORT_COPIES);
        if keepers.is_empty() {
            keepers.push(self.me);
        }
        keepers
    }

    async fn put_report_at(&self, keeper: NodeId, auction: &AuctionId, report: String) {
        if let Some(local) = self.local.as_ref().filter(|_| keeper == self.me) {
            local.put_ingest_report(auction, report).await;
        } else if let Ok(peer) = self.peers.get(keeper) {
            let _ = timeout(REPORT_TIMEOUT, peer.put_ingest_report(auction, report)).await;
        }
    }

    async fn report_at(&self, keeper: NodeId, auction: &AuctionId) -> Option<(String, Duration)> {
        if keeper == self.me {
            return self.local.as_ref()?.ingest_report(auction).await;
        }
        let peer = self.peers.get(keeper).ok()?;
        timeout(REPORT_TIMEOUT, peer.ingest_report(auction)).await.ok()?
    }

    /// The session's owner if it is another node, and the id to look up there.
    fn locate<'a>(&self, session: &'a str) -> (Option<NodeId>, &'a str) {
        let is_sfu = |node| self.roster.borrow().get(node).is_some_and(|member| member.roles.sfu);
        match split_owner(session) {
            Some((node, id)) if node == self.me => (None, id),
            Some((node, id)) if is_sfu(node) => (Some(node), id),
            _ => (None, session),
        }
    }
}

#[erased::boxed]
impl Streams for SessionRouter {
    async fn publish(
        &self,
        auction: &AuctionId,
        region: Option<&str>,
        offer: String,
    ) -> Result<MediaAnswer, PortError> {
        self.open(auction, SessionKind::Publisher, region, offer).await
    }

    async fn watch(
        &self,
        auction: &AuctionId,
        origin: Option<NodeId>,
        region: Option<&str>,
        offer: String,
    ) -> Result<MediaAnswer, PortError> {
        self.open(auction, SessionKind::Viewer { origin }, region, offer).await
    }

    async fn patch(&self, session: &str, fragment: String) -> Result<Option<String>, PortError> {
        match self.locate(session) {
            (Some(node), id) => self.peers.get(node)?.patch_session(id, fragment).await,
            (None, id) => self.local()?.patch(id, fragment).await,
        }
    }

    async fn select_layer(&self, session: &str, choice: LayerLimit) -> Result<(), PortError> {
        match self.locate(session) {
            (Some(node), id) => self.peers.get(node)?.select_layer(id, choice).await,
            (None, id) => self.local()?.select_layer(id, choice).await,
        }
    }

    async fn end(&self, session: &str) -> Result<(), PortError> {
        match self.locate(session) {
            (Some(node), id) => self.peers.get(node)?.end_session(id).await,
            (None, id) => self.local()?.end(id).await,
        }
    }

    async fn put_ingest_report(&self, auction: &AuctionId, report: String) {
        let keepers = self.report_keepers(auction).into_iter();
        join_all(keepers.map(|keeper| self.put_report_at(keeper, auction, report.clone()))).await;
    }

    async fn ingest_report(&self, auction: &AuctionId) -> Option<(String, Duration)> {
        let keepers = self.report_keepers(auction).into_iter();
        let copies = join_all(keepers.map(|keeper| self.report_at(keeper, auction))).await;
        copies.into_iter().flatten().min_by_key(|(_, age)| *age)
    }

    async fn encoder_status(&self, auction: &AuctionId, origin: NodeId) -> Result<EncoderStatus, PortError> {
        if origin == self.me {
            return self.local()?.encoder_status(auction, origin).await;
        }
        self.peers.get(origin)?.encoder_status(auction, origin).await
    }

    fn session_node(&self, session: &str) -> Option<NodeId> {
        Some(self.locate(session).0.unwrap_or(self.me))
    }

    fn hls_node(&self, auction: &AuctionId, origin: Option<NodeId>) -> Option<NodeId> {
        let standby = || self.standbys.ranked(auction.as_str()).first().copied();
        origin
            .filter(|node| self.standbys.is_reachable(*node))
            .or_else(standby)
            .or(origin)
    }

    async fn hls(&self, auction: &AuctionId, origin: NodeId, request: HlsRequest) -> Result<HlsFile, HlsError> {
        if origin == self.me {
            let local = self.local.as_ref().ok_or(HlsError::NotFound)?;
            return local.hls(auction, origin, request).await;
        }
        // The auction names a dead origin for a few seconds more. Its requests would queue for connection attempts.
        if self.peers.is_down(origin) {
            return Err(HlsError::Unavailable);
        }
        let peer = self.peers.get(origin).map_err(|_| HlsError::Unavailable)?;
        peer.hls_file(auction, origin, request).await
    }

    fn has_spare_capacity(&self, region: Option<&str>) -> bool {
        self.has_more_free_than(self.reserve_percent, region)
    }

    fn can_lend_reserve(&self, region: Option<&str>) -> bool {
        self.has_more_free_than(self.reserve_percent.div_ceil(2), region)
    }

    fn capture_mapping(&self, session: &str) -> Option<CaptureMapping> {
        match self.locate(session) {
            (Some(_), _) => None,
            (None, id) => self.local.as_ref()?.capture_mapping(id),
        }
    }

    fn fetch_capture_mapping(&self, session: &str) -> Option<BoxFuture<'static, Option<CaptureMapping>>> {
        let (node, id) = self.locate(session);
        let (peer, id) = (self.peers.get(node?).ok()?, id.to_owned());
        let permit = self.capture_fetches.clone().try_acquire_owned().ok()?;
        Some(Box::pin(async move {
            let mapping = peer.capture_mapping(id).await;
            drop(permit);
            mapping
        }))
    }
}
