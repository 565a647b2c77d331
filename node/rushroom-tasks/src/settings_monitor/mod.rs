//! Compares this node's settings with its peers' and with the cluster map, for `/readyz` and `admin status`.
//!
//! Each node polls the shard nodes for a `SettingsReport`. A peer that is down is left out.

mod fingerprints;
mod removal;
mod shared;
mod wall_clock;

use archive::Archive;
use fingerprints::{fingerprint, mismatch};
use futures_util::future::join_all;
use parking_lot::Mutex;
use placement::{ClusterMap, NodeId, NodeState};
use proto::cluster::v1::SettingsReport;
use router_core::options::Secret;
use router_core::util::time::wall_ms;
use rushroom_config::{Config, is_wildcard};
use rushroom_observability::health::ReadinessState;
use rushroom_rpc::grpc::PeerPool;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::{Notify, watch};
use tokio::time::{sleep, timeout};

const POLL_INTERVAL: Duration = Duration::from_secs(5);
/// While secrets differ, so that a fix takes effect soon.
const MISMATCH_POLL_INTERVAL: Duration = Duration::from_secs(1);
const STARTUP_CHECK_INTERVAL: Duration = Duration::from_millis(20);
/// Also the longest time by which a hung peer delays this node's readiness at startup.
const REPORT_TIMEOUT: Duration = Duration::from_secs(1);

/// The outcome of the latest poll.
#[derive(Default)]
struct Poll {
    reports: BTreeMap<NodeId, SettingsReport>,
    /// Computed together with `reports`: new local secrets must not be compared with old reports during a rotation.
    mismatch: Option<fingerprints::Mismatch>,
    is_clock_skewed: bool,
}

pub struct SettingsMonitor {
    config: Config,
    map: watch::Receiver<Arc<ClusterMap>>,
    peers: Arc<PeerPool>,
    archive: Archive,
    fingerprints: Mutex<Vec<u64>>,
    /// Empty on a stateless node without `backup.url`, which is optional there.
    shared_settings: HashMap<String, u64>,
    secrets_changed: Notify,
    latest: Mutex<Poll>,
    has_compared: AtomicBool,
    handover_status: Mutex<Option<String>>,
}

impl SettingsMonitor {
    /// Call `set_secrets` before `run`.
    pub fn new(
        config: &Config,
        map: watch::Receiver<Arc<ClusterMap>>,
        peers: Arc<PeerPool>,
        archive: Archive,
    ) -> Arc<SettingsMonitor> {
        Arc::new(SettingsMonitor {
            config: config.clone(),
            map,
            peers,
            archive,
            fingerprints: Mutex::default(),
            shared_settings: match config.node_roles.shard || !config.backup_url.is_empty() {
                true => shared::fingerprints(&config.backup_url, &config.backup_recipients),
                false => HashMap::new(),
            },
            secrets_changed: Notify::new(),
            latest: Mutex::default(),
            has_compared: AtomicBool::new(false),
            handover_status: Mutex::default(),
        })
    }

    /// The first secret signs tokens, and all are accepted.
    pub fn set_secrets(&self, secrets: &[Secret]) {
        *self.fingerprints.lock() = secrets.iter().map(fingerprint).collect();
        self.secrets_changed.notify_one();
    }

    /// What the handover of this node's data is doing or waiting for.
    pub fn set_handover_status(&self, status: Option<String>) {
        *self.handover_status.lock() = status;
    }

    /// Whether the peers were polled after the shards first had leaders, which shows that peers are reachable.
    pub(crate) fn has_compared(&self) -> bool {
        self.has_compared.load(Ordering::Relaxed)
    }

    /// Polls the peers and logs each new finding. `is_connected` tells whether the node has found its cluster.
    pub async fn run(self: Arc<Self>, is_connected: impl Fn() -> bool + Send + Sync) {
        let mut logged = Vec::new();
        loop {
            let has_leaders = is_connected();
            let poll = self.poll().await;
            let interval = if poll.mismatch.is_some() {
                MISMATCH_POLL_INTERVAL
            } else {
                POLL_INTERVAL
            };
            *self.latest.lock() = poll;
            self.has_compared.fetch_or(has_leaders, Ordering::Relaxed);
            let ReadinessState { reasons, warnings } = self.state();
            let findings = [reasons, warnings].concat();
            for finding in findings.iter().filter(|finding| !logged.contains(*finding)) {
                tracing::warn!("{finding}");
            }
            logged = findings;
            let first_leaders = async {
                while !is_connected() {
                    sleep(STARTUP_CHECK_INTERVAL).await;
                }
            };
            tokio::select! {
                () = sleep(interval) => {}
                () = self.secrets_changed.notified() => {}
                () = first_leaders, if !self.has_compared() => {}
            }
        }
    }

    async fn poll(&self) -> Poll {
        let map = self.map.borrow().clone();
        let is_peer = |node: &NodeId| *node != self.me() && !is_decommissioned(&map, *node);
        let requests = map.nodes.keys().copied().filter(is_peer).map(|node| async move {
            let peer = self.peers.get(node).ok()?;
            Some((node, timeout(REPORT_TIMEOUT, peer.settings()).await.ok()??))
        });
        let sent_ms = wall_ms();
        let reports: BTreeMap<_, _> = join_all(requests).await.into_iter().flatten().collect();
        let peers_ms: Vec<u64> = reports.values().filter_map(|report| report.wall_ms).collect();
        let is_clock_skewed = wall_clock::is_skewed(sent_ms, wall_ms(), &peers_ms);
        let theirs = reports
            .iter()
            .map(|(node, report)| (*node, &report.secret_fingerprints[..]));
        let mismatch = mismatch(&self.fingerprints.lock(), &theirs.collect::<Vec<_>>());
        Poll {
            reports,
            mismatch,
            is_clock_skewed,
        }
    }

    fn me(&self) -> NodeId {
        NodeId(self.config.node_id)
    }

    /// The findings for `/readyz`. That route is public, so it omits the config warnings, which can describe a weakness.
    pub fn state(&self) -> ReadinessState {
        let map = self.map.borrow().clone();
        let latest = self.latest.lock();
        let mut state = ReadinessState {
            reasons: Vec::new(),
            warnings: ignored_settings(&self.config, &map),
        };
        state
            .warnings
            .extend(shared::differences(&self.shared_settings, &latest.reports));
        if latest.is_clock_skewed {
            state.warnings.push(wall_clock::WARNING.into());
        }
        // A node that was down when it was decommissioned gets no new map, and learns it only from its peers.
        let mut reports = latest.reports.values();
        if is_decommissioned(&map, self.me()) || reports.any(|report| report.decommissioned.contains(&self.me().0)) {
            let reason = "this node is decommissioned; stop it once `admin status` shows that no moves remain";
            state.reasons.push(reason.into());
        } else if map.node_state(self.me()) == NodeState::Decommissioning {
            let reason = "this node is decommissioning; keep it running until it has handed its data over";
            state.reasons.push(reason.into());
        }
        if let Some(mismatch) = &latest.mismatch {
            let list = if mismatch.is_minority {
                &mut state.reasons
            } else {
                &mut state.warnings
            };
            list.push(mismatch.to_string());
        }
        state
    }

    /// What this node reports to its peers.
    pub fn report(&self) -> SettingsReport {
        let map = self.map.borrow().clone();
        let config = self.config.warnings().into_iter();
        let mut warnings: Vec<String> = config
            .map(|warning| format!("{}: {}", warning.key, warning.message))
            .collect();
        warnings.extend(ignored_settings(&self.config, &map));
        warnings.extend(self.archive.warning());
        warnings.extend(missing_peers(&self.config, &map));
        warnings.extend(removal::stale_join(&self.config.cluster_join, self.me(), &map));
        warnings.extend(removal::progress(
            &map,
            self.me(),
            self.handover_status.lock().as_deref(),
        ));
        warnings.extend(self.latest.lock().mismatch.as_ref().map(ToString::to_string));
        warnings.extend(shared::differences(&self.shared_settings, &self.latest.lock().reports));
        let decommissioned = map.nodes.keys().filter(|node| is_decommissioned(&map, **node));
        SettingsReport {
            secret_fingerprints: self.fingerprints.lock().clone(),
            warnings,
            decommissioned: decommissioned.map(|node| node.0).collect(),
            shared_settings: self.shared_settings.clone(),
            backup_error: None,
            backup_history: 0,
            wall_ms: Some(wall_ms()),
        }
    }

    /// The first peer on which continuous backup failed at the latest poll, with its error.
    pub fn peer_backup_error(&self) -> Option<(NodeId, String)> {
        let latest = self.latest.lock();
        let mut reports = latest.reports.iter();
        reports.find_map(|(node, report)| Some((*node, report.backup_error.clone()?)))
    }

    /// The warnings of all nodes in `map`, for `admin status`.
    pub fn cluster_warnings(&self, map: &ClusterMap) -> Vec<String> {
        let mut reports = self.latest.lock().reports.clone();
        reports.insert(self.me(), self.report());
        let mut warnings = Vec::new();
        for node in map.nodes.values().filter(|node| !is_decommissioned(map, node.id)) {
            let id = node.id.0;
            match reports.get(&node.id) {
                Some(report) => warnings.extend(report.warnings.iter().map(|text| format!("node {id}: {text}"))),
                None if map.node_state(node.id) == NodeState::Decommissioning => warnings.push(format!(
                    "node {id}: decommissioning: it is unreachable, and is removed without its local data after \
                     cluster.dead_after_ms of silence; start it, keep it with `admin node resume {id}`, or remove it now \
                     with `admin node decommission {id} --force REASON`"
                )),
                None if is_wildcard(&node.grpc) => warnings.push(format!(
                    "node {id}: other machines cannot reach it at {}; set its grpc.advertise and restart it",
                    node.grpc
                )),
                None => {}
            }
        }
        let members = map.nodes.keys().filter(|node| !is_decommissioned(map, **node));
        if self.config.items_store.is_empty() && members.count() > 1 {
            warnings.push(
                "items.store: is empty, so each image and video is on one node only; set a store that all nodes share"
                    .to_owned(),
            );
        }
        warnings
    }
}

/// For the first node of a cluster that has grown. Only its config can tell a lost disk from a first start.
fn missing_peers(config: &Config, map: &ClusterMap) -> Option<String> {
    let mut nodes = map.nodes.values();
    let peer = nodes.find(|node| node.id.0 != config.node_id && !is_decommissioned(map, node.id))?;
    (config.cluster_join.is_empty() && config.initial_members().len() <= 1).then(|| {
        format!(
            "cluster.join: is empty, so this node would start an empty cluster after losing its disk; set it to {}, in \
             place of cluster.initial_members",
            peer.grpc
        )
    })
}

/// Whether a node with `secrets` and the peer that sent `report` reject each other's tokens.
pub fn has_other_secret(secrets: &[Secret], report: &SettingsReport) -> bool {
    let own: Vec<u64> = secrets.iter().map(fingerprint).collect();
    mismatch(&own, &[(NodeId(0), &report.secret_fingerprints[..])]).is_some()
}

fn is_decommissioned(map: &ClusterMap, node: NodeId) -> bool {
    map.node_state(node) == NodeState::Decommissioned
}

/// Settings that were fixed at bootstrap or when the node joined, and have another value in the configuration now.
fn ignored_settings(config: &Config, map: &ClusterMap) -> Vec<String> {
    let (Some(configured), Some(stored)) = (config.own_member(), map.nodes.get(&NodeId(config.node_id))) else {
        return Vec::new();
    };
    let shards = if config.is_set("cluster.shards") {
        config.cluster_shards
    } else {
        map.shards
    };
    let settings = [
        ("node.zone", configured.zone, stored.zone.clone()),
        ("node.region", configured.region, stored.region.clone()),
        ("cluster.shards", shards.to_string(), map.shards.to_string()),
    ];
    let differing = settings
        .into_iter()
        .filter(|(_, configured, stored)| configured != stored);
    let warning = |(key, configured, stored): (&str, String, String)| {
        format!(
            "{key}: is configured as `{configured}`, but the cluster has `{stored}` and cannot change it; set `{stored}`"
        )
    };
    differing.map(warning).collect()
}
