//! Reports the local replicas that wait for missing voters after a restart, and ends that wait on an operator's request
//! or after `cluster.stop_waiting_after_ms`.

mod pending_audit;
mod policy;

use self::pending_audit::{PendingAudit, WaitOverride};
use crate::holds::local_voter_wait;
use placement::{NodeId, ShardId};
use raft_store::Host;
use rushroom_config::Config;
use rushroom_storage::wall_clock::wall_ms;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::time::sleep;

const POLL_INTERVAL: Duration = Duration::from_secs(1);
const LOG_INTERVAL: Duration = Duration::from_secs(30);

pub struct VoterWaitMonitor {
    host: Host,
    /// Zero means never.
    stop_after: Duration,
    audit: PendingAudit,
}

impl VoterWaitMonitor {
    pub fn new(config: &Config, host: Host) -> Arc<VoterWaitMonitor> {
        Arc::new(VoterWaitMonitor {
            host,
            stop_after: Duration::from_millis(config.cluster_stop_waiting_after_ms),
            audit: PendingAudit::open(config.node_dir.join("pending-audit")),
        })
    }

    /// Runs until it is aborted.
    #[erased::boxed]
    pub async fn run(self: Arc<Self>) {
        let commit_audit = async {
            loop {
                self.audit.commit_oldest(&self.host).await;
                sleep(POLL_INTERVAL).await;
            }
        };
        tokio::select! {
            () = self.watch() => {}
            () = commit_audit => {}
        }
    }

    async fn watch(&self) {
        let mut logged_at: Option<Instant> = None;
        loop {
            let waits = self.host.voter_waits();
            rushroom_metrics::waiting_replicas(waits.len());
            if logged_at.is_none_or(|at| at.elapsed() >= LOG_INTERVAL)
                && let Some(hold) = local_voter_wait(&self.host)
            {
                tracing::warn!("{hold}");
                logged_at = Some(Instant::now());
            }
            let voters = |shard: ShardId| self.host.map().borrow().replicas_of(shard).len();
            let mut overdue = policy::overdue_nodes(&waits, self.stop_after, voters);
            overdue.retain(|node| !self.host.is_peer_alive(*node));
            if !overdue.is_empty() {
                let reason = format!("no response within {} ms", self.stop_after.as_millis());
                self.stop_waiting(&overdue, "cluster.stop_waiting_after_ms", &reason)
                    .await;
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Ends the local replicas' wait for `nodes`, and keeps later restarts from waiting until those return.
    ///
    /// # Errors
    /// If the decision cannot be stored. The current wait has ended even then.
    #[erased::boxed]
    pub async fn give_up(&self, nodes: &BTreeSet<NodeId>, who: &str, reason: &str) -> std::io::Result<()> {
        self.stop_waiting(nodes, who, reason).await;
        for &node in nodes {
            self.host.give_up_node(node).await?;
            tracing::warn!(target: "rushroom::audit", who, forced = reason, missing = node.0, "gave up a node until it returns");
        }
        Ok(())
    }

    /// Records in the cluster's audit log that `missing` was given up, as soon as shard 0 can commit.
    #[erased::boxed]
    pub async fn audit(&self, missing: NodeId, who: &str, reason: &str) {
        self.audit.add(WaitOverride::new(wall_ms(), missing, who, reason)).await;
    }

    /// Ends the local replicas' wait for `nodes`. A node for which no replica waits leaves no audit entry.
    async fn stop_waiting(&self, nodes: &BTreeSet<NodeId>, who: &str, reason: &str) {
        for &missing in nodes {
            if !self
                .host
                .voter_waits()
                .iter()
                .any(|wait| wait.missing.contains(&missing))
            {
                continue;
            }
            // Stored first, so that a crash cannot leave an override without its entry.
            self.audit(missing, who, reason).await;
            let shards: Vec<u32> = self
                .host
                .stop_waiting_for(&[missing])
                .iter()
                .map(|shard| shard.0)
                .collect();
            rushroom_metrics::admin_change("done".into(), true);
            tracing::warn!(
                target: "rushroom::audit",
                who,
                forced = reason,
                missing = missing.0,
                ?shards,
                "stopped waiting for a missing voter"
            );
        }
    }
}
