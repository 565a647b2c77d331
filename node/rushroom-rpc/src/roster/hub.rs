//! A shard node's side of the roster: collects all reports, and publishes the snapshots that its streams send.

use super::convert::{decode_leaders, decode_report};
use super::table::{Refusal, Report, ReportTable, Source};
use super::{Leaders, LocalMember, publish};
use crate::grpc::PeerPool;
use parking_lot::Mutex;
use placement::roster::Roster;
use placement::{ChangeRejection, ClusterMap, NodeId, ShardId};
use proto::cluster::v1::{FollowPeerRequest, roster_client::RosterClient};
use raft_store::{Host, state::cluster_version::MAX_CLUSTER_VERSION};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::{Notify, watch};
use tokio::task::JoinSet;
use tokio::time::sleep;
use tonic::{Status, transport::Channel};

/// Maximum interval between snapshots. Load changes, expiry and the streams' heartbeats wait for it.
const SNAPSHOT_INTERVAL: Duration = Duration::from_millis(500);
/// Minimum interval between snapshots, which coalesces the elections of many shards.
const COALESCE_DELAY: Duration = Duration::from_millis(20);
const RECONNECT_DELAY: Duration = Duration::from_millis(250);

/// Everything that this node tells other nodes, at one instant.
#[derive(Default)]
pub struct Snapshot {
    pub map: Arc<ClusterMap>,
    /// This node is in contact with the meta leader.
    pub is_current: bool,
    /// When this node's contact with a quorum of shard 0 expires, unless it is renewed.
    pub(super) quorum_until: Option<Instant>,
    pub roster: Arc<Roster>,
    /// According to all reachable shard nodes.
    pub leaders: Leaders,
    /// According to this node's replicas.
    pub(super) own_leaders: Leaders,
    pub(super) direct_reports: Vec<Report>,
}

pub struct RosterHub {
    pub host: Host,
    table: Mutex<ReportTable>,
    /// What each connected peer has reported about its replicas.
    peer_leaders: Mutex<BTreeMap<NodeId, Leaders>>,
    /// Requests a snapshot before the next periodic one.
    changed: Notify,
    roster: watch::Sender<Arc<Roster>>,
    pub snapshots: watch::Sender<Arc<Snapshot>>,
}

impl RosterHub {
    pub fn new(host: Host) -> Arc<RosterHub> {
        let roster = Roster::new(&host.map().borrow(), []);
        Arc::new(RosterHub {
            host,
            table: Mutex::default(),
            peer_leaders: Mutex::default(),
            changed: Notify::new(),
            roster: watch::Sender::new(Arc::new(roster)),
            snapshots: watch::Sender::new(Arc::default()),
        })
    }

    pub fn roster(&self) -> watch::Receiver<Arc<Roster>> {
        self.roster.subscribe()
    }

    /// Publishes snapshots and follows every other shard node, until it is aborted.
    #[erased::boxed]
    pub async fn run(self: Arc<Self>, own: LocalMember, peers: Arc<PeerPool>) {
        let (mut maps, mut leaderships) = (self.host.map(), self.host.leadership_changes());
        let (mut entries, mut followed, mut followers) = (own.0.subscribe(), BTreeSet::new(), JoinSet::new());
        let mut report = Report {
            member: own.get(),
            instance: rand::random(),
            sequence: 0,
            is_admitted: true,
            has_left: false,
            max_cluster_version: MAX_CLUSTER_VERSION,
        };
        loop {
            let (map, member) = (maps.borrow_and_update().clone(), entries.borrow_and_update().clone());
            leaderships.borrow_and_update();
            if member != report.member {
                (report.member, report.sequence) = (member, report.sequence + 1);
            }
            for node in map.nodes.keys().filter(|node| **node != self.host.node()) {
                if followed.insert(*node) {
                    followers.spawn(self.clone().follow_peer(*node, peers.clone()));
                }
            }
            self.publish_snapshot(map, report.clone());
            sleep(COALESCE_DELAY).await;
            tokio::select! {
                Ok(()) = maps.changed() => {}
                Ok(()) = leaderships.changed() => {}
                Ok(()) = entries.changed() => {}
                () = self.changed.notified() => {}
                () = sleep(SNAPSHOT_INTERVAL) => {}
            }
        }
    }

    fn publish_snapshot(&self, map: Arc<ClusterMap>, own: Report) {
        let (mut table, now) = (self.table.lock(), Instant::now());
        table.insert(own, Source::Direct, now);
        table.expire(now);
        let (roster, direct_reports) = (Arc::new(Roster::new(&map, table.members())), table.direct_reports());
        drop(table);
        let replicas = self.host.leaders().into_iter();
        let own_leaders: Leaders = replicas.map(|(shard, term, leader)| (shard, (term, leader))).collect();
        let mut leaders = own_leaders.clone();
        for (shard, theirs) in self.peer_leaders.lock().values().flatten() {
            // The highest term wins, and within a term a replica that knows the leader.
            let best = leaders.entry(*shard).or_insert(*theirs);
            *best = (*best).max(*theirs);
        }
        let meta_leader = own_leaders.get(&ShardId::META).and_then(|(_, leader)| *leader);
        let is_current = meta_leader.is_some_and(|node| node == self.host.node() || self.host.is_peer_alive(node));
        publish(&self.roster, roster.clone());
        self.snapshots.send_replace(Arc::new(Snapshot {
            map,
            is_current,
            quorum_until: Some(now + self.host.meta_quorum_lease()),
            roster,
            leaders,
            own_leaders,
            direct_reports,
        }));
    }

    /// Checks and stores the report of a node that is attached to this one.
    pub fn accept(&self, report: Report) -> Result<(), Refusal> {
        let map = self.host.map().borrow().clone();
        let mut table = self.table.lock();
        table.check(&report, &map)?;
        if table.insert(report, Source::Direct, Instant::now()) {
            self.changed.notify_one();
        }
        Ok(())
    }

    /// Refuses a cluster version that the build of a stateless node does not support. A node that attaches after this
    /// check is refused with its first report under the new version.
    pub fn check_upgrade(&self, to: u32) -> Result<(), ChangeRejection> {
        self.table.lock().check_upgrade(to)
    }

    async fn follow_peer(self: Arc<Self>, node: NodeId, peers: Arc<PeerPool>) {
        loop {
            sleep(RECONNECT_DELAY).await;
            let Some(peer) = peers.get(node).ok().filter(|_| peers.is_alive(node)) else {
                continue;
            };
            let ended = self.receive_updates(node, peer.channel()).await;
            if self.peer_leaders.lock().remove(&node).is_some() {
                self.changed.notify_one();
            }
            if let Err(status) = ended {
                tracing::debug!(node = node.0, %status, "cannot follow a peer's roster");
            }
        }
    }

    async fn receive_updates(&self, node: NodeId, channel: Channel) -> Result<(), Status> {
        let response = RosterClient::new(channel).follow(FollowPeerRequest {}).await?;
        let mut updates = response.into_inner();
        while let Some(update) = updates.message().await? {
            let mut is_significant = update.leaders.is_some();
            if let Some(leaders) = update.leaders {
                self.peer_leaders.lock().insert(node, decode_leaders(leaders));
            }
            for report in update.reports.into_iter().map(decode_report) {
                if report.member.id != self.host.node() {
                    is_significant |= self.table.lock().insert(report, Source::Peer, Instant::now());
                }
            }
            if is_significant {
                self.changed.notify_one();
            }
        }
        Ok(())
    }
}
