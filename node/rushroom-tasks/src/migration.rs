//! Upgrades a cluster that has the data of an older release, and tells operators what it waits for.
//!
//! `raft_store::migration` holds the node meanwhile. Every shard node takes the same steps, and each step is a
//! conditional write of the cluster map, so any node may die at any point.

use crate::holds::{Hold, HoldContext, HoldKind, MigrationObstacle, holds};
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use placement::{ClusterMap, MapChange, ModeChange, NodeId};
use raft_store::state::cluster_version::{BUILD_VERSION, MAX_CLUSTER_VERSION, MIN_CLUSTER_VERSION};
use raft_store::{ChangeError, ChangeRequest, Host};
use rushroom_rpc::roster::RosterHub;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

const SILENT: &str = "does not respond";
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The shortest time between two log lines. A node that replays old cluster maps is held for less.
const LOG_INTERVAL: Duration = Duration::from_secs(2);

/// Continues the migration of the shards' data. Returns what remains, or `None` when it has finished.
pub type MigrateData = Box<dyn Fn() -> BoxFuture<'static, Option<String>> + Send + Sync>;

/// Resolves once this node has a cluster map at a version that it serves. Until then it can return to its old binary,
/// so a task that writes anything outside the shards must wait for this.
pub(crate) async fn wait_for_served_version(mut maps: tokio::sync::watch::Receiver<Arc<ClusterMap>>) {
    if maps
        .wait_for(|map| !raft_store::migration::is_waiting(map))
        .await
        .is_err()
    {
        std::future::pending::<()>().await;
    }
}

/// What this node last found its cluster to wait for.
#[derive(Default)]
pub struct MigrationStatus(Mutex<Option<MigrationObstacle>>);

impl MigrationStatus {
    pub fn obstacle(&self) -> Option<MigrationObstacle> {
        self.0.lock().clone()
    }
}

fn obstacle(description: String) -> MigrationObstacle {
    MigrationObstacle {
        description,
        silent_nodes: Vec::new(),
    }
}

/// The task of one shard node.
pub struct Migrator {
    pub host: Host,
    pub hub: Arc<RosterHub>,
    pub status: Arc<MigrationStatus>,
    pub migrate_data: MigrateData,
}

impl Migrator {
    /// Runs until it is aborted, because the restore of an old backup begins another migration.
    #[erased::boxed]
    pub async fn run(self) {
        let mut maps = self.host.map();
        while maps.wait_for(|map| map.run_state.is_migrating).await.is_ok() {
            let mut logged_at = Instant::now();
            let mut logged = None;
            while maps.borrow().run_state.is_migrating {
                self.step().await;
                let notice = self.hold();
                if let Some(text) = notice.as_ref().filter(|_| notice != logged)
                    && logged_at.elapsed() >= LOG_INTERVAL
                {
                    tracing::warn!("{text}");
                    (logged, logged_at) = (notice, Instant::now());
                }
                let _ = tokio::time::timeout(POLL_INTERVAL, maps.wait_for(|map| !map.run_state.is_migrating)).await;
            }
            *self.status.0.lock() = None;
            if logged.is_some() {
                tracing::info!("the migration has finished, and the cluster takes users");
            }
        }
    }

    fn hold(&self) -> Option<Hold> {
        let context = HoldContext {
            is_public: false,
            migration: self.status.obstacle(),
            voter_waits: &self.host.voter_waits(),
        };
        let map = self.host.map().borrow().clone();
        let mut holds = holds(&map, &context).into_iter();
        holds.find(|hold| hold.kind == HoldKind::Upgrading)
    }

    async fn step(&self) {
        // Read first: a restore that begins after this makes the result below outdated, and changes the version.
        let map = self.host.map().borrow().clone();
        let (found, change) = if self.host.serves_cluster_version() {
            (
                self.remaining_data(&map).await.map(obstacle),
                MapChange::Mode(ModeChange::FinishMigration),
            )
        } else {
            (self.missing_nodes().await, MapChange::Upgrade(MIN_CLUSTER_VERSION))
        };
        let request = ChangeRequest {
            change,
            requester: format!("node {}", self.host.node().0),
            force: None,
            version: Some(map.rebalance.version),
            dry_run: false,
            max_cluster_version: MAX_CLUSTER_VERSION,
        };
        let found = match found {
            Some(found) => found,
            None => match self.host.apply_change(request).await {
                Ok(_) | Err(ChangeError::Refused(placement::ChangeRejection::StalePlan { .. })) => return,
                Err(error) => obstacle(error.to_string()),
            },
        };
        *self.status.0.lock() = Some(found);
    }

    async fn remaining_data(&self, map: &ClusterMap) -> Option<String> {
        match map.rebalance.fenced.keys().next() {
            Some(shard) => Some(format!("that begins when shard {} is restored", shard.0)),
            None => (self.migrate_data)().await,
        }
    }

    /// Describes the nodes that do not run this build yet.
    async fn missing_nodes(&self) -> Option<MigrationObstacle> {
        // Until shard 0 is confirmed, the local map may lack nodes.
        let waits = self.host.voter_waits();
        let voters = waits.iter().flat_map(|wait| &wait.missing);
        let mut missing: BTreeMap<NodeId, &str> = voters.map(|node| (*node, SILENT)).collect();
        for version in self.host.node_versions().await {
            match version.build {
                None => missing.insert(version.node, SILENT),
                Some((build, _)) if build != BUILD_VERSION => missing.insert(version.node, "runs another release"),
                Some(_) => missing.remove(&version.node),
            };
        }
        if missing.is_empty() {
            return self
                .hub
                .check_upgrade(MIN_CLUSTER_VERSION)
                .err()
                .map(|why| obstacle(why.to_string()));
        }
        let nodes: Vec<String> = missing
            .iter()
            .map(|(node, why)| format!("node {} {why}", node.0))
            .collect();
        let description = format!(
            "that begins when every node runs this release, but {}. Start the others with it, or this one with its \
             old binary",
            nodes.join(" and ")
        );
        missing.retain(|_, why| *why == SILENT);
        Some(MigrationObstacle {
            description,
            silent_nodes: missing.into_keys().collect(),
        })
    }
}
