//! The admin backend for HTTP and gRPC: cluster overview, node status, leadership transfer and the demo's node kill.

mod changes;
mod decommission;
mod leaders;
mod overview;
mod stateless_warnings;
mod stop_waiting;

pub(crate) use changes::apply_change;

use self::leaders::ReplicaReports;
use super::ActivityMonitor;
use super::convert::encode_change;
use super::handover::LocalStores;
use super::rejection::{self, Rejection, RejectionCode};
use super::responses;
use auction::ShardTime;
use futures_util::stream::BoxStream;
use placement::{
    ChangeRejection, ClusterMap, NodeId, ShardId, plan::MANUAL_MOVE_PIN_MS, roster::Roster, rtt::RoundTrip,
};
use proto::cluster::v1::{Replica, SettingsReport, StatusReply, Stream};
use raft_store::{ChangeError, ChangeRequest, ClusterHealth, Host};
use router::ports::{
    Admin, AdminChange, AdminProgress, AdminTransfer, BackupUploadError, PortError, Refusal, RestoreRequest,
    ShardBackup, ShardClocks as _, admin_api as api,
};
use rushroom_observability::backup::BackupMonitor;
use rushroom_rpc::adapters::ShardAdapter;
use rushroom_rpc::grpc::PeerPool;
use rushroom_rpc::roster::RosterHub;
use rushroom_storage::wall_clock::wall_ms;
use rushroom_tasks::migration::MigrationStatus;
use rushroom_tasks::settings_monitor::SettingsMonitor;
use rushroom_tasks::voter_waits::VoterWaitMonitor;
use sfu::Media;
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// Delay before the kill, so that the response can be sent.
const KILL_DELAY: Duration = Duration::from_millis(50);
/// Timeout for a peer's status or overview on a LAN.
const PEER_TIMEOUT: Duration = Duration::from_millis(100);

/// Backups by the same operator within this window share one audit entry.
const BACKUP_AUDIT_WINDOW_MS: u64 = 600_000;

/// Timeout for the new leader to become known after a transfer.
const NEW_LEADER_TIMEOUT: Duration = Duration::from_secs(3);

/// This node's implementation of the admin port.
pub struct NodeAdmin {
    /// Whether demo mode is on, which allows stopping nodes.
    pub demo: bool,
    /// `demo.control_dir`, which may be empty.
    pub demo_control_dir: String,
    /// The local shard replicas.
    pub host: Host,
    /// The local media plane, if this node has the `sfu` role.
    pub media: Option<Media>,
    /// Access to all shards, local or remote.
    pub shards: ShardAdapter,
    /// The cluster map.
    pub map: watch::Receiver<Arc<ClusterMap>>,
    /// The roles and load of all nodes.
    pub roster: watch::Receiver<Arc<Roster>>,
    /// The reports of the stateless nodes.
    pub hub: Arc<RosterHub>,
    /// The state of continuous backup.
    pub backup: BackupMonitor,
    /// The other nodes.
    pub peers: Arc<PeerPool>,
    /// Configuration problems of this node and its peers.
    pub settings: Arc<SettingsMonitor>,
    /// Ends the local replicas' wait for missing voters.
    pub voter_waits: Arc<VoterWaitMonitor>,
    /// What the migration of an older release's data waits for.
    pub migration: Arc<MigrationStatus>,
    /// The cluster's recent traffic.
    pub activity: Arc<ActivityMonitor>,
    /// This node's item media, recordings and archive.
    pub stores: LocalStores,
}

/// Simulates a crash: sends SIGKILL to this process, without flushing or notifying peers.
pub(super) fn stop_in_demo(demo: bool) -> Result<(), PortError> {
    if !demo {
        return Err(PortError::Refused(Refusal::Other("allowed only in demo mode".into())));
    }
    tracing::warn!("killing this node, as requested from the demo's console");
    erased::spawn(async {
        tokio::time::sleep(KILL_DELAY).await;
        let _ = rustix::process::kill_process(rustix::process::getpid(), rustix::process::Signal::KILL);
    });
    Ok(())
}

/// The streams that this node carries.
pub(super) fn stream_statuses(media: Option<&Media>) -> Vec<Stream> {
    let streams = media.into_iter().flat_map(Media::stats).map(|stream| Stream {
        auction: stream.auction,
        viewers: stream.viewers as u32,
        origin: stream.origin,
    });
    streams.collect()
}

/// Options of a leadership transfer.
pub struct TransferOptions<'a> {
    /// The requester, for the audit log.
    pub who: &'a str,
    /// A reason to transfer despite an imminent close.
    pub force: Option<String>,
    /// Validate and report only.
    pub dry_run: bool,
    /// How long the successor stays the preferred leader. The default and maximum is a week.
    pub(crate) for_ms: Option<u64>,
}

fn change_request(change: placement::MapChange, who: &str, force: Option<String>, dry_run: bool) -> ChangeRequest {
    ChangeRequest {
        change,
        requester: who.to_owned(),
        force,
        version: None,
        dry_run,
        max_cluster_version: raft_store::state::cluster_version::MAX_CLUSTER_VERSION,
    }
}

impl NodeAdmin {
    /// Whether a shard node is up, according to Raft's failure detector.
    pub(crate) fn is_alive(&self, node: NodeId) -> bool {
        node == self.shards.me || self.host.is_peer_alive(node)
    }

    /// Allows for two round trips to the farthest node, so that a lost packet can be retransmitted.
    fn peer_timeout(&self) -> Duration {
        let roster = self.roster.borrow().clone();
        let stateless = roster.members.values().filter(|member| !member.roles.shard);
        let reported = stateless.filter_map(|member| member.round_trips.get(&self.shards.me));
        let reported = reported.map(|&ms| RoundTrip {
            typical_ms: ms,
            upper_ms: ms,
        });
        let round_trips = self.host.round_trips().into_values().chain(reported);
        PEER_TIMEOUT + 2 * Duration::from_millis(round_trips.map(RoundTrip::allowance_ms).max().unwrap_or(0))
    }

    /// Transfers a shard's leadership to `to`, which becomes its preferred leader, or else to any eligible replica.
    pub async fn transfer(
        &self,
        shard: ShardId,
        to: Option<NodeId>,
        options: TransferOptions<'_>,
    ) -> Result<NodeId, ChangeError> {
        let TransferOptions {
            who,
            force,
            dry_run,
            for_ms,
        } = options;
        let map = self.map.borrow().clone();
        let not_now = |why: &str| ChangeError::Refused(ChangeRejection::TransferFailed(shard, why.into()));
        let leader = self.leader(shard).await;
        let (leader, successor) = self
            .pick_successor(&map, shard, leader, to)
            .map_err(ChangeError::Refused)?;
        if to == Some(leader) {
            return Ok(leader);
        }
        if force.is_none() {
            let may = self.host.check_leader_transfer(shard, leader).await;
            may.map_err(ChangeError::Refused)?;
        }
        // Commit the leader preference or the audit entry first, so that the transfer is always recorded.
        let change = if let (Some(to), true) = (to, shard != ShardId::META) {
            let preference = placement::Override {
                shard,
                constraint: placement::Constraint::PreferLeader(to),
                owner: who.to_owned(),
                until_ms: wall_ms() + for_ms.unwrap_or(MANUAL_MOVE_PIN_MS).min(MANUAL_MOVE_PIN_MS),
            };
            placement::MapChange::Override(preference)
        } else {
            placement::MapChange::LeadershipTransferred { shard, from: leader }
        };
        self.host
            .apply_change(change_request(change, who, force, dry_run))
            .await?;
        if dry_run {
            return Ok(successor);
        }
        let transferred = self.host.transfer_leadership(shard, leader, to).await;
        // The reconciler acts on a stored preference too. If its transfer comes first, this one fails although the
        // leadership has moved, so only the outcome counts.
        let failure = match transferred {
            Err(why) if to.is_none() || shard == ShardId::META => return Err(not_now(&why.to_string())),
            Err(why) => why.to_string(),
            Ok(()) => "leadership was transferred, but no new leader is known yet".to_owned(),
        };
        let deadline = tokio::time::Instant::now() + NEW_LEADER_TIMEOUT;
        loop {
            if let Some(successor) = self.leader(shard).await.filter(|now| *now != leader) {
                return Ok(successor);
            }
            if tokio::time::Instant::now() > deadline {
                return Err(not_now(&failure));
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }

    /// Validates a transfer, and returns the current leader and its successor.
    fn pick_successor(
        &self,
        map: &ClusterMap,
        shard: ShardId,
        leader: Option<NodeId>,
        to: Option<NodeId>,
    ) -> Result<(NodeId, NodeId), ChangeRejection> {
        if !map.placement.contains_key(&shard) {
            return Err(ChangeRejection::UnknownShard(shard));
        }
        if let Some(to) = to.filter(|to| map.replica_on(shard, *to).is_none()) {
            let known = map.nodes.contains_key(&to);
            return Err(if known {
                ChangeRejection::NoReplica(shard, to)
            } else {
                ChangeRejection::UnknownNode(to)
            });
        }
        let leader = leader.ok_or_else(|| ChangeRejection::TransferFailed(shard, "it has no known leader".into()))?;
        if to == Some(leader) {
            return Ok((leader, leader));
        }
        let mut others = map.replicas_of(shard).iter().map(|replica| replica.0);
        let successor = others.find(|node| *node != leader && self.is_alive(*node) && to.is_none_or(|to| to == *node));
        match (successor, to) {
            (Some(successor), _) => Ok((leader, successor)),
            (None, Some(to)) => Err(ChangeRejection::Unreachable(to)),
            (None, None) => Err(ChangeRejection::TransferFailed(
                shard,
                "none of its other replicas is reachable".into(),
            )),
        }
    }

    /// Records a backup in the audit log, once per operator and `BACKUP_AUDIT_WINDOW_MS`. Each shard's backup is also logged by
    /// the node that serves it.
    pub(crate) async fn audit_backup(&self, who: &str) -> Result<(), Rejection> {
        let what = placement::MapChange::Backup;
        let (text, now) = (what.to_string(), wall_ms());
        let is_recorded = |map: &ClusterMap| {
            let mut entries = map.rebalance.audit_log.iter().rev();
            entries.any(|entry| {
                entry.actor == who
                    && entry.description == text
                    && now.saturating_sub(entry.at_ms) < BACKUP_AUDIT_WINDOW_MS
            })
        };
        if is_recorded(&self.map.borrow()) {
            return Ok(());
        }
        match self.host.apply_change(change_request(what, who, None, false)).await {
            Ok(_) => Ok(()),
            // Proceed without the audit entry: backups matter most when the meta shard is down.
            Err(ChangeError::Unavailable(why) | ChangeError::Unknown(why)) => {
                tracing::warn!(target: "rushroom::audit", who, why, "cannot record a backup in the audit log; backing up anyway");
                Ok(())
            }
            Err(ChangeError::Refused(why)) => Err(rejection::from_placement(&why)),
        }
    }

    /// This node's own replicas and streams.
    async fn local_status(&self) -> StatusReply {
        let now: BTreeMap<ShardId, ShardTime> = self
            .host
            .clock_readings()
            .into_iter()
            .map(|r| (r.shard, r.now))
            .collect();
        let mut replicas = Vec::new();
        for s in self.host.status() {
            replicas.push(Replica {
                shard: s.shard.0,
                role: s.role.as_str().to_string(),
                term: s.term,
                leader: s.leader.map(|n| n.0),
                applied: s.applied,
                now: now.get(&s.shard).map(|n| n.0),
                stalled_total_ms: s.stalled_total_ms,
                auctions_live: s.live as u32,
                last: s.last_log,
            });
        }
        StatusReply {
            node: self.shards.me.0,
            map_epoch: self.map.borrow().epoch,
            replicas,
            streams: stream_statuses(self.media.as_ref()),
            clock: Some(clock_status(&self.host)),
            ..StatusReply::default()
        }
    }

    fn shard_status(
        &self,
        shard: ShardId,
        map: &ClusterMap,
        own: Option<&Replica>,
        reports: &ReplicaReports,
        health: &ClusterHealth,
    ) -> api::ShardStatus {
        let replicas: Vec<u64> = map
            .placement
            .get(&shard)
            .map(|p| p.replicas.iter().map(|(n, _)| n.0).collect())
            .unwrap_or_default();
        let clock = self.shards.clock(shard);
        let any = own.or(reports.get(shard));
        let backlog = backlog(&self.host, shard);
        api::ShardStatus {
            id: shard.0,
            leader: health.leader(shard).map(|n| n.0),
            offline: health
                .shards
                .get(&shard)
                .map(|health| responses::node_ids(&health.offline))
                .unwrap_or_default(),
            term: any.map(|r| r.term),
            replicas,
            home_region: map.home_region(shard).map(str::to_owned),
            auctions_live: any.map_or(0, |r| r.auctions_live),
            now: any.and_then(|r| r.now).or_else(|| clock.map(|c| c.now.0)),
            stalled_total_ms: any.map(|r| r.stalled_total_ms),
            role: own.map(|r| r.role.clone()),
            applied: own.map(|r| r.applied),
            behind: backlog.clone(),
            backlog,
        }
    }
}

/// The backlogs that the local replica saw at recent leader changes. A history checker needs them to interpret the
/// timestamps around those changes.
fn backlog(host: &raft_store::Host, shard: ShardId) -> Vec<api::EpochBacklog> {
    let describe = |backlog: raft_store::EpochBacklog| api::EpochBacklog {
        term: backlog.epoch.term,
        sub_epoch: backlog.epoch.sub_epoch,
        base: backlog.base.0,
        auction: backlog.auction.as_str().to_owned(),
        watermark: backlog.watermark.0,
        seq: backlog.seq,
    };
    host.epoch_backlogs(shard).into_iter().map(describe).collect()
}

#[erased::boxed]
impl Admin for NodeAdmin {
    async fn status(&self) -> Result<api::ClusterStatus, Rejection> {
        let map = self.map.borrow().clone();
        let own = self.local_status().await;
        let replicas: BTreeMap<u32, &Replica> = own.replicas.iter().map(|r| (r.shard, r)).collect();
        let summary = |node: &placement::Node| api::NodeSummary {
            id: node.id.0,
            zone: node.zone.clone(),
            region: node.region.clone(),
            http: node.http.clone(),
            alive: self.is_alive(node.id),
            weight: node.weight,
        };
        let nodes = map.nodes.values().map(summary).collect();
        // A hung peer must not block the page, so its streams are omitted after a timeout.
        let roster = self.roster.borrow().clone();
        let sfus = roster.sfus().filter(|member| !member.roles.shard);
        let polled: Vec<NodeId> = map.nodes.keys().copied().chain(sfus.map(|member| member.id)).collect();
        let (others, reports, health) = tokio::join!(
            self.peer_statuses(polled, self.peer_timeout()),
            self.remote_reports(&map, map.placement.keys().copied()),
            self.host.cluster_health(&map),
        );
        let shards =
            (0..=map.shards).map(|s| self.shard_status(ShardId(s), &map, replicas.get(&s).copied(), &reports, &health));
        let shards = shards.collect();
        let streams = others.iter().chain([&own]).flat_map(responses::streams).collect();
        let clocks = others.iter().chain([&own]).filter_map(responses::clock).collect();
        Ok(api::ClusterStatus {
            me: own.node,
            demo: self.demo,
            epoch: map.epoch,
            nodes,
            shards,
            streams,
            clocks,
            roster: responses::roster(&roster),
            region_policy: responses::region_policy(&map),
        })
    }

    async fn overview(&self) -> Result<api::ClusterOverview, Rejection> {
        Ok(responses::overview(&self.overview(false).await))
    }

    async fn activity(&self, seconds: u32) -> api::ClusterActivity {
        self.activity.cluster_summary(seconds).await
    }

    async fn explain(&self, shard: ShardId) -> Result<Option<api::PlacementExplanation>, Rejection> {
        let map = self.map.borrow().clone();
        Ok(map.placement.contains_key(&shard).then(|| {
            let rules = placement::PlacementRules::default();
            responses::explanation(&placement::explain(&map, shard, rules, wall_ms()))
        }))
    }

    async fn change(&self, request: AdminChange) -> Result<api::ChangePlan, Rejection> {
        let Some((change, who)) = encode_change(&request.change, &request.who) else {
            return Err(RejectionCode::Invalid.because("not an operator change"));
        };
        let dry_run = request.dry_run;
        let request = proto::cluster::v1::ChangeRequest {
            change: Some(change),
            who,
            force: request.force,
            version: request.version,
            dry_run,
            max_cluster_version: request.max_cluster_version,
        };
        let reply = apply_change(self, request).await;
        match &reply.refused {
            Some(refused) => Err(rejection::decode(refused)),
            None => Ok(responses::change(&reply, dry_run)),
        }
    }

    async fn transfer(&self, shard: ShardId, to: Option<NodeId>, request: AdminTransfer) -> Result<NodeId, Rejection> {
        let AdminTransfer { who, force, dry_run } = request;
        let options = TransferOptions {
            who: &who,
            force,
            dry_run,
            for_ms: None,
        };
        let done = NodeAdmin::transfer(self, shard, to, options).await;
        done.map_err(|error| rejection::from_change_error(&error))
    }

    async fn stop_waiting(
        &self,
        who: String,
        request: api::StopWaitingRequest,
    ) -> Result<api::StopWaitingResult, Rejection> {
        let api::StopWaitingRequest { nodes, force } = request;
        let request = proto::cluster::v1::StopWaitingRequest { nodes, who, force };
        let reply = self.stop_waiting_everywhere(&request).await;
        match &reply.refused {
            Some(refused) => Err(rejection::decode(refused)),
            None => Ok(responses::stop_waiting(reply, request.force.is_some())),
        }
    }

    async fn versions(&self) -> Result<api::ClusterVersions, Rejection> {
        Ok(responses::versions(&NodeAdmin::versions(self).await))
    }

    async fn backup(&self, shard: ShardId, who: &str, dry_run: bool) -> Result<ShardBackup, Rejection> {
        self.backup_for_http(shard, who, dry_run).await
    }

    async fn receive_backup(
        &self,
        chunks: BoxStream<'_, bytes::Bytes>,
    ) -> Result<Arc<std::fs::File>, BackupUploadError> {
        self.store_upload(chunks).await
    }

    fn restore(&self, request: RestoreRequest) -> BoxStream<'static, AdminProgress> {
        self.run_restore(request)
    }

    fn demo_control_dir(&self) -> Option<&Path> {
        (self.demo && !self.demo_control_dir.is_empty()).then(|| Path::new(&self.demo_control_dir))
    }

    async fn stop_node(&self, node: NodeId) -> Result<(), PortError> {
        if node == self.shards.me || !self.demo {
            return stop_in_demo(self.demo);
        }
        self.peers.get(node)?.stop().await
    }
}

fn clock_status(host: &Host) -> proto::cluster::v1::Clock {
    let clock = host.clock_status();
    proto::cluster::v1::Clock {
        wall_ms: clock.wall.ms,
        wall_error_ms: clock.wall.error_ms,
        wall_offset_ms: clock.wall_offset_ms,
        sources: u32::try_from(clock.sources).unwrap_or(u32::MAX),
        rates_ppm: clock.rates_ppm.iter().map(|(node, ppm)| (node.0, *ppm)).collect(),
        health_problems: clock
            .problems
            .into_iter()
            .map(|(reason, why)| (reason.code().to_owned(), why))
            .collect(),
        faulty_peers: clock.faulty_peers.iter().map(|node| node.0).collect(),
    }
}

/// The backend of the `Cluster` gRPC service.
#[erased::boxed]
impl rushroom_rpc::grpc::AdminBackend for NodeAdmin {
    async fn status(&self) -> StatusReply {
        self.local_status().await
    }
    fn settings(&self) -> Option<SettingsReport> {
        let mut report = self.settings.report();
        report.warnings.extend(overview::host_warnings(&self.host));
        Some(SettingsReport {
            backup_error: self.backup.health().error,
            backup_history: self.host.joined_backup_history().unwrap_or(0),
            ..report
        })
    }
    fn stop(&self) -> Result<(), PortError> {
        stop_in_demo(self.demo)
    }
}
