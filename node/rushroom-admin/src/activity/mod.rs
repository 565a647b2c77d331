//! Recent traffic of the whole cluster, for the operator console: bids, latency, viewers, stalls, shards and streams.
//!
//! Each node samples itself once a second and keeps ten minutes in memory (`history`). The node that serves a request
//! collects the reports of all nodes and sums them (`summary`). Nothing is replicated, so a node's share of the past is
//! lost when it stops. Long-term figures belong in Prometheus.

mod history;
mod summary;

use admission::Controller;
use futures_util::future::join_all;
use history::{History, Reading};
use parking_lot::Mutex;
use placement::{NodeId, roster::Roster};
use proto::cluster::v1::{self as pb, activity_client::ActivityClient, activity_server::Activity};
use raft_store::Host;
use router::{BidStats, Edge, ports::admin_api::ClusterActivity};
use rushroom_rpc::grpc::PeerPool;
use rushroom_storage::wall_clock::wall_ms;
use sfu::Media;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tonic::{Request, Response, Status};

/// A node that takes longer to respond is reported as missing.
const PEER_TIMEOUT: Duration = Duration::from_millis(700);
/// A timer that fired just before the full second would sample the same second twice.
const SAMPLE_MARGIN_MS: u64 = 5;

/// Records this node's activity, and collects that of the others.
pub struct ActivityMonitor {
    me: NodeId,
    host: Option<Host>,
    media: Option<Media>,
    peers: Arc<PeerPool>,
    roster: watch::Receiver<Arc<Roster>>,
    admission: Controller,
    history: Mutex<History>,
}

impl ActivityMonitor {
    pub fn new(
        me: NodeId,
        host: Option<Host>,
        media: Option<Media>,
        peers: Arc<PeerPool>,
        roster: watch::Receiver<Arc<Roster>>,
        admission: Controller,
    ) -> Arc<ActivityMonitor> {
        Arc::new(ActivityMonitor {
            me,
            host,
            media,
            peers,
            roster,
            admission,
            history: Mutex::default(),
        })
    }

    /// Takes a sample at every full second of wall time, so that the samples of different nodes cover the same interval.
    #[erased::boxed]
    pub async fn run(self: Arc<Self>, edge: Edge) {
        loop {
            tokio::time::sleep(Duration::from_millis(1_000 - wall_ms() % 1_000 + SAMPLE_MARGIN_MS)).await;
            let reading = Reading {
                second: wall_ms() / 1_000,
                bids: BidStats::take(),
                sockets: edge.sockets() as u64,
                viewers: self.media.as_ref().map_or(0, |media| media.viewer_load().used),
                refused: admission::metrics::take_refusals(),
                stall_totals_ms: self.host.as_ref().map(Host::stall_totals_ms).unwrap_or_default(),
            };
            self.history.lock().push(reading);
        }
    }

    fn local_report(&self, seconds: u32) -> pb::ActivityReport {
        let groups = self.host.as_ref().map(Host::status).unwrap_or_default();
        let led = groups.iter().filter(|group| group.leader == Some(self.me));
        let streams = self
            .media
            .iter()
            .flat_map(Media::stats)
            .map(|stream| pb::StreamActivity {
                auction: stream.auction,
                viewers: stream.viewers,
                origin: stream.origin,
                parent: stream.parent,
                packets: stream.packets,
                lost: stream.lost,
                withheld_layers: stream.withheld_layers,
            });
        let streams = streams.collect();
        let history = self.history.lock();
        pb::ActivityReport {
            node: self.me.0,
            samples: history.latest(seconds as usize),
            shards: history.shards(led.map(|group| (group.shard, group.live))),
            streams,
            refused: history.refused().into_iter().collect(),
            scheduler_lag_us: self.admission.scheduler_lag().as_micros() as u64,
        }
    }

    /// `None` if the node is down or slow, or runs a release without this service.
    async fn report_of(&self, node: NodeId, seconds: u32) -> Option<pb::ActivityReport> {
        if node == self.me {
            return Some(self.local_report(seconds));
        }
        let peer = self.peers.get(node).ok().filter(|_| self.peers.is_alive(node))?;
        let mut client = ActivityClient::new(peer.channel());
        let reply = tokio::time::timeout(PEER_TIMEOUT, client.report(pb::ActivityRequest { seconds })).await;
        Some(reply.ok()?.ok()?.into_inner())
    }

    /// The last `seconds` of the whole cluster, as the HTTP API returns them.
    pub(crate) async fn cluster_summary(&self, seconds: u32) -> ClusterActivity {
        let nodes: Vec<NodeId> = self.roster.borrow().members.keys().copied().collect();
        // The current second is left out, because some nodes may not have sampled it yet.
        let last = (wall_ms() / 1_000).saturating_sub(1);
        let wanted = seconds.max(history::WINDOW as u32).saturating_add(2);
        let mut requests = Vec::new();
        for node in nodes {
            requests.push(self.report_of(node, wanted));
        }
        let reports: Vec<pb::ActivityReport> = join_all(requests).await.into_iter().flatten().collect();
        summary::summarize(&reports, (last + 1).saturating_sub(u64::from(seconds))..=last)
    }
}

/// Implements `cluster.v1.Activity`.
pub struct ActivityService(pub Arc<ActivityMonitor>);

#[erased::boxed]
impl Activity for ActivityService {
    async fn report(&self, request: Request<pb::ActivityRequest>) -> Result<Response<pb::ActivityReport>, Status> {
        Ok(Response::new(self.0.local_report(request.into_inner().seconds)))
    }
}
