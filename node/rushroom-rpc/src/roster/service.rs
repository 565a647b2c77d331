//! The `cluster.v1.Roster` gRPC service. Each stream sends the difference between the hub's latest snapshot and what it
//! has sent, so a slow receiver skips snapshots and nothing queues up for it.

use super::convert::{decode_report, encode_leaders, encode_member, encode_report};
use super::delta::SentRoster;
use super::hub::{RosterHub, Snapshot};
use super::table::Refusal;
use super::{Leaders, VIEW_TIMEOUT};
use placement::{ClusterMap, NodeId};
use proto::cluster::v1::{self as pb, roster_server::Roster};
use raft_store::{PeerIdentity, codec::ProtoCodec as _};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::{mpsc, watch};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status, Streaming};

/// An attached node gets a view at the first snapshot after this much silence. Each view renews its contact lease.
const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(250);
/// An attached node gets at most `LOAD_CHANGES_MAX` load changes in each such interval.
const LOAD_INTERVAL: Duration = Duration::from_secs(1);
const LOAD_CHANGES_MAX: usize = 32;

pub struct RosterService(pub Arc<RosterHub>);

impl RosterHub {
    /// `caller` is the node that the client certificate names, if there is one.
    fn accept_from(&self, caller: Option<PeerIdentity>, report: pb::MemberReport) -> Result<(), Status> {
        let report = decode_report(report);
        if caller.is_some_and(|PeerIdentity(node)| node != report.member.id) {
            return Err(Status::permission_denied(
                "[not_yours] a node can only report its own roster entry",
            ));
        }
        self.accept(report).map_err(|refusal| match refusal {
            Refusal::Invalid(why) => Status::invalid_argument(why),
            Refusal::IdInUse(why) => Status::already_exists(why),
        })
    }
}

#[erased::boxed]
impl Roster for RosterService {
    type AttachStream = ReceiverStream<Result<pb::ClusterView, Status>>;
    type FollowStream = ReceiverStream<Result<pb::PeerUpdate, Status>>;

    async fn attach(
        &self,
        request: Request<Streaming<pb::MemberReport>>,
    ) -> Result<Response<Self::AttachStream>, Status> {
        let (hub, caller) = (self.0.clone(), request.extensions().get::<PeerIdentity>().copied());
        let mut reports = request.into_inner();
        let me = hub.host.node();
        if !hub.snapshots.borrow().map.nodes.contains_key(&me) {
            return Err(Status::unavailable(format!("node {} has no cluster map yet", me.0)));
        }
        let first = tokio::time::timeout(VIEW_TIMEOUT, reports.message()).await;
        let first = first.map_err(|_| Status::deadline_exceeded("no report arrived"))??;
        hub.accept_from(caller, first.unwrap_or_default())?;
        let (out, views) = mpsc::channel(1);
        erased::spawn(async move {
            let receive = async {
                while let Some(report) = reports.message().await? {
                    hub.accept_from(caller, report)?;
                }
                Ok::<(), Status>(())
            };
            let mut encoder = ViewEncoder::default();
            let send = send_changes(hub.snapshots.subscribe(), &out, move |now| encoder.next(me, now));
            let ended = tokio::select! {
                ended = receive => ended,
                () = send => Ok(()),
            };
            if let Err(status) = ended {
                let _ = out.send(Err(status)).await;
            }
        });
        Ok(Response::new(ReceiverStream::new(views)))
    }

    async fn follow(&self, _: Request<pb::FollowPeerRequest>) -> Result<Response<Self::FollowStream>, Status> {
        let (out, updates) = mpsc::channel(1);
        let (snapshots, mut encoder) = (self.0.snapshots.subscribe(), UpdateEncoder::default());
        erased::spawn(async move { send_changes(snapshots, &out, move |now| encoder.next(now)).await });
        Ok(Response::new(ReceiverStream::new(updates)))
    }
}

/// Sends what `encode` makes of each snapshot, until the receiver is gone.
async fn send_changes<T>(
    mut snapshots: watch::Receiver<Arc<Snapshot>>,
    out: &mpsc::Sender<Result<T, Status>>,
    mut encode: impl FnMut(&Snapshot) -> Option<T>,
) {
    while let Ok(permit) = out.reserve().await {
        let snapshot = snapshots.borrow_and_update().clone();
        if let Some(message) = encode(&snapshot) {
            permit.send(Ok(message));
        }
        if snapshots.changed().await.is_err() {
            return;
        }
    }
}

/// Encodes `leaders` if they differ from `sent`, and updates `sent`.
fn changed_leaders(sent: &mut Leaders, leaders: &Leaders) -> Option<pb::ShardLeaders> {
    (*sent != *leaders).then(|| {
        sent.clone_from(leaders);
        encode_leaders(leaders)
    })
}

/// What has been sent to one attached node.
#[derive(Default)]
struct ViewEncoder {
    map: Arc<ClusterMap>,
    leaders: Leaders,
    roster: SentRoster,
    sent_at: Option<Instant>,
    loads_sent_at: Option<Instant>,
}

impl ViewEncoder {
    fn next(&mut self, me: NodeId, snapshot: &Snapshot) -> Option<pb::ClusterView> {
        let is_due = |last: Option<Instant>, interval: Duration| last.is_none_or(|last| last.elapsed() >= interval);
        let mut load_budget = 0;
        if is_due(self.loads_sent_at, LOAD_INTERVAL) {
            (load_budget, self.loads_sent_at) = (LOAD_CHANGES_MAX, Some(Instant::now()));
        }
        let (changed, removed) = self.roster.advance(&snapshot.roster, load_budget);
        let map = (!Arc::ptr_eq(&self.map, &snapshot.map)).then(|| ClusterMap::to_proto(&snapshot.map));
        self.map = snapshot.map.clone();
        let leaders = changed_leaders(&mut self.leaders, &snapshot.leaders);
        let is_empty = map.is_none() && leaders.is_none() && changed.is_empty() && removed.is_empty();
        if is_empty && !is_due(self.sent_at, HEARTBEAT_INTERVAL) {
            return None;
        }
        self.sent_at = Some(Instant::now());
        Some(pb::ClusterView {
            node: me.0,
            current: snapshot.is_current,
            quorum_lease_ms: snapshot.quorum_until.map(|until| {
                let lease = until.saturating_duration_since(Instant::now());
                u32::try_from(lease.as_millis()).unwrap_or(u32::MAX)
            }),
            map,
            leaders,
            changed: changed.iter().map(encode_member).collect(),
            removed: removed.iter().map(|node| node.0).collect(),
        })
    }
}

/// What has been sent to one shard node.
#[derive(Default)]
struct UpdateEncoder {
    leaders: Leaders,
    /// The instance and sequence number of each node's report.
    reports: BTreeMap<NodeId, (u64, u64)>,
}

impl UpdateEncoder {
    fn next(&mut self, snapshot: &Snapshot) -> Option<pb::PeerUpdate> {
        let (sent, mut reports) = (std::mem::take(&mut self.reports), Vec::new());
        for report in &snapshot.direct_reports {
            let version = (report.instance, report.sequence);
            self.reports.insert(report.member.id, version);
            if sent.get(&report.member.id) != Some(&version) {
                reports.push(encode_report(report));
            }
        }
        let leaders = changed_leaders(&mut self.leaders, &snapshot.own_leaders);
        (leaders.is_some() || !reports.is_empty()).then_some(pb::PeerUpdate { leaders, reports })
    }
}
