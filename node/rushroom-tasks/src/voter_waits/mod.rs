//! Reports the local replicas that wait for missing voters after a restart, and ends that wait on an operator's request
//! or after `cluster.stop_waiting_after_ms`.

mod pending_audit;
mod policy;

use self::pending_audit::{PendingAudit, WaitOverride};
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

/// Tells an operator which of this node's replicas have a lasting wait, for which nodes, and what to do.
pub fn notice(host: &Host) -> Option<String> {
    // The migration's notice names the same nodes, and knows that some may only run another release.
    if host.awaits_upgrade() {
        return None;
    }
    policy::describe(&host.voter_waits())
}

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
                && let Some(notice) = notice(&self.host)
            {
                tracing::warn!("{notice}");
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

    /// Ends the local replicas' wait for `nodes`. A node for which no replica waits leaves no audit entry.
    #[erased::boxed]
    pub async fn stop_waiting(&self, nodes: &BTreeSet<NodeId>, who: &str, reason: &str) {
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
            self.audit.add(WaitOverride::new(wall_ms(), missing, who, reason)).await;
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
