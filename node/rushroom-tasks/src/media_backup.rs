//! This node's stores of item media and recordings, and their continuous backup (`storage::media_backup`).

use crate::migration::wait_for_served_version;
use anyhow::{Context as _, Result};
use egress::{Effect, Egress};
use erased::JoinSetExt as _;
use futures_util::FutureExt as _;
use placement::{ClusterMap, NodeId, NodeState};
use raft_store::Host;
use rushroom_config::Config;
use rushroom_metrics as metrics;
use rushroom_rpc::grpc::PeerPool;
use rushroom_storage::backup::{BackupLocation, Recipients};
use rushroom_storage::media_backup::{ClusterView, Collection, CopyStore, LiveStore, Mirror, MirrorStatus};
use rushroom_storage::wall_clock::wall_ms;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::JoinSet;

/// A store that hangs reports no failure, so a backlog of this age causes a warning too.
const BACKLOG_WARNING_MS: u64 = 60_000;
const HISTORY_POLL_INTERVAL: Duration = Duration::from_millis(500);

pub struct NodeStore {
    pub collection: Collection,
    pub live: LiveStore,
    /// Whether backups include this store.
    pub is_included: bool,
    /// Present if the node backs it up continuously.
    pub mirror: Option<Arc<Mirror>>,
}

#[derive(Clone)]
pub struct MediaBackup(pub Arc<[NodeStore]>);

struct Cluster {
    me: NodeId,
    map: watch::Receiver<Arc<ClusterMap>>,
    host: Option<Host>,
    peers: Arc<PeerPool>,
    /// The id under which this node may write tombstones, or 0.
    history: watch::Sender<u64>,
}

impl Cluster {
    /// Maintains `history`. A copied disk has its source's id, so an id counts only once a running node has compared
    /// the log with the backup.
    async fn follow_history(&self) {
        wait_for_served_version(self.map.clone()).await;
        let mut maps = self.map.clone();
        loop {
            let map = maps.borrow_and_update().clone();
            if map.cluster_id == *self.history.borrow() {
                let Ok(()) = maps.changed().await else { return };
            } else if self.has_joined_history(&map).await {
                self.history.send_replace(map.cluster_id);
            } else {
                self.history.send_replace(0);
                tokio::time::sleep(HISTORY_POLL_INTERVAL).await;
            }
        }
    }

    async fn has_joined_history(&self, map: &ClusterMap) -> bool {
        if let Some(host) = &self.host {
            return host.joined_backup_history() == Some(map.cluster_id);
        }
        for node in map.nodes.keys().copied() {
            if self.peers.is_alive(node)
                && let Ok(peer) = self.peers.get(node)
                && let Some(report) = peer.settings().await
                && report.backup_history == map.cluster_id
            {
                return true;
            }
        }
        false
    }

    /// Runs a task, and starts it again in each new history, whose first sweep records which files it has.
    async fn rerun_in_each_history<F: Future<Output = ()>>(&self, start: impl Fn() -> F) {
        let mut histories = self.history.subscribe();
        loop {
            let id = self.cluster_id();
            let has_changed = async { histories.wait_for(|history| *history != id).await.is_ok() };
            tokio::select! {
                true = has_changed => {}
                () = start() => return,
            }
        }
    }
}

impl ClusterView for Cluster {
    fn cluster_id(&self) -> u64 {
        *self.history.borrow()
    }

    /// The live shard node with the lowest id does. Two nodes that disagree only repeat each other's listings.
    fn sweeps_shared_stores(&self) -> bool {
        let map = self.map.borrow().clone();
        let is_up = |node: &NodeId| map.node_state(*node) != NodeState::Decommissioned && self.peers.is_alive(*node);
        map.nodes.keys().copied().find(is_up) == Some(self.me)
    }
}

impl MediaBackup {
    /// Opens the node's stores, and spawns their mirrors if `backup.url` is set.
    pub fn start(
        config: &Config,
        location: Option<&BackupLocation>,
        map: watch::Receiver<Arc<ClusterMap>>,
        host: Option<Host>,
        peers: Arc<PeerPool>,
        tasks: &mut JoinSet<()>,
    ) -> Result<MediaBackup> {
        let recipients = Recipients::parse(&config.backup_recipients).map_err(anyhow::Error::msg)?;
        let retention = Duration::from_secs(config.backup_retention_s);
        let (me, egress) = (NodeId(config.node_id), Egress::following(map.clone()));
        let cluster = Arc::new(Cluster {
            me,
            map,
            host,
            peers,
            history: watch::Sender::new(0),
        });
        if !config.backup_url.is_empty() {
            let cluster = cluster.clone();
            tasks.spawn_boxed(async move { cluster.follow_history().await });
        }
        let mut stores = Vec::new();
        for collection in Collection::ALL {
            let Some(store) = open_store(config, collection, &egress)? else {
                continue;
            };
            if let Some((mirror, location)) = store.mirror.clone().zip(location.cloned()) {
                let (recipients, cluster, egress) = (recipients.clone(), cluster.clone(), egress.clone());
                tasks.spawn_boxed(async move {
                    wait_for_served_version(cluster.map.clone()).await;
                    let open = || CopyStore::at(location.clone(), collection, recipients.clone()).boxed();
                    let run = || mirror.run(open, retention, &*cluster).boxed();
                    let run = || cluster.rerun_in_each_history(run);
                    let run = || location.rerun_when_moved(run);
                    egress.while_allowed(Effect::Backup, run).await;
                });
            }
            stores.push(store);
        }
        Ok(MediaBackup(stores.into()))
    }

    pub fn mirror(&self, collection: Collection) -> Option<Arc<Mirror>> {
        let store = self.0.iter().find(|store| store.collection == collection)?;
        store.mirror.clone()
    }

    fn statuses(&self) -> impl Iterator<Item = (Collection, MirrorStatus)> {
        let stores = self.0.iter();
        stores.filter_map(|store| Some((store.collection, store.mirror.as_ref()?.status())))
    }

    pub fn update_metrics(&self) {
        let age_ms = self.statuses().map(|(_, status)| age_ms(status)).max();
        let failures = self.statuses().map(|(_, status)| status.failures).sum();
        metrics::media_backup(Duration::from_millis(age_ms.unwrap_or(0)), failures);
    }

    /// For `/readyz`. That route is public, so the error, which names the location, is only logged.
    pub fn warnings(&self) -> Vec<String> {
        let warning = |(collection, status): (Collection, MirrorStatus)| {
            let problem = match age_ms(status) {
                _ if status.is_failing => "is failing; see this node's log",
                BACKLOG_WARNING_MS.. => "is more than a minute behind",
                _ => return None,
            };
            Some(format!("the backup of {} {problem}", collection.label()))
        };
        self.statuses().filter_map(warning).collect()
    }
}

fn age_ms(status: MirrorStatus) -> u64 {
    status.oldest_ms.map_or(0, |ms| wall_ms().saturating_sub(ms))
}

fn open_store(config: &Config, collection: Collection, egress: &Egress) -> Result<Option<NodeStore>> {
    let (location, free_bytes, is_included) = match collection {
        Collection::Items => (config.item_media_location(), config.items_free_bytes, true),
        Collection::Recordings => (
            config.recordings_location(),
            config.media_record_free_bytes,
            config.backup_recordings,
        ),
    };
    let Some(location) = location.context("node.dir")? else {
        return Ok(None);
    };
    let live = LiveStore::open(&location.url, collection, location.is_shared, free_bytes);
    let live = live.with_context(|| format!("opening the store of {}", collection.label()))?;
    let live = live.guarded_by(egress);
    let is_mirrored = is_included && !config.backup_url.is_empty();
    Ok(Some(NodeStore {
        mirror: is_mirrored.then(|| Arc::new(Mirror::new(live.clone()))),
        collection,
        live,
        is_included,
    }))
}
