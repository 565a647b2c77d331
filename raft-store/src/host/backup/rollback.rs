//! Treats a rollback of all disks as a restore. Only the backup can reveal one (`docs/design/storage.md`).
//!
//! ```text
//!   start: unverified --a running node is in the session, and the local replicas continue the store--> verified
//!   the store is ahead --> one map change: new history, pause, `SiteRollback` --> each leader logs `Payload::Rollback`
//! ```
//!
//! The check makes no request to the store. It uses the positions that the session has read from it, so a node that
//! restarts beside running peers does not depend on the store.

use super::BackupSession;
use super::continuity::{Continuity, compare, confirm_last_index};
use crate::{
    group::Group,
    host::{Host, HostInner},
    rebalance::rpc::NodeReport,
};
use placement::{AuditEntry, ClusterMap, ClusterMode, ReplicaId, ShardId, SiteRollback};
use std::{
    collections::BTreeMap,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};
use tokio::time::{Instant, sleep};

/// The check is repeated after a tenth of the time that it has taken so far, within these limits.
const MIN_RETRY_DELAY: Duration = Duration::from_millis(25);
const MAX_RETRY_DELAY: Duration = Duration::from_secs(1);

impl HostInner {
    /// Publishes a stored map, with this node's `RunState::is_unverified`.
    pub(in crate::host) fn publish_map(&self, mut map: Arc<ClusterMap>) {
        self.map.send_modify(|published| {
            if published.run_state.is_unverified {
                Arc::make_mut(&mut map).run_state.is_unverified = true;
            }
            *published = map;
        });
    }

    fn mark_verified(&self) {
        self.map
            .send_modify(|published| Arc::make_mut(published).run_state.is_unverified = false);
    }
}

impl Host {
    /// Ends `RunState::is_unverified` once the backup shows no rollback, the cluster has paused because of one, or an
    /// operator has waived the check. Call [`Host::enable_log_backup`] first.
    #[erased::boxed]
    pub async fn rule_out_rollback(&self) {
        let started_at = Instant::now();
        while self.is_unverified() {
            let reports: Vec<NodeReport> = self.poll_live_nodes().await.into_iter().flatten().collect();
            match self.confirmed_map(&reports).await {
                Some(_) if reports.iter().any(|report| report.is_rollback_check_waived) => self.waive_rollback_check(),
                Some(map) if self.agrees_with_backup(&map, &reports) => {
                    self.inner.context.backup_progress.stop_fencing();
                    self.inner.mark_verified();
                }
                _ => sleep((started_at.elapsed() / 10).clamp(MIN_RETRY_DELAY, MAX_RETRY_DELAY)).await,
            }
        }
    }

    /// Whether this node has yet to rule out a rollback.
    #[must_use]
    pub fn is_unverified(&self) -> bool {
        self.inner.map.borrow().run_state.is_unverified
    }

    /// The waiver spreads between running nodes and is never stored, so that no disk snapshot contains it.
    pub(in crate::host) fn waive_rollback_check(&self) {
        self.inner.is_rollback_check_waived.store(true, Ordering::Release);
        self.inner.mark_verified();
    }

    /// The published map, if it is the latest and its replicas are open. A starting node first replays older ones.
    async fn confirmed_map(&self, reports: &[NodeReport]) -> Option<Arc<ClusterMap>> {
        let meta = self.group(ShardId::META)?;
        confirm_last_index(&meta, reports).await?;
        let latest = meta.replica.state.read().map.as_ref()?.rebalance.version;
        let map = self.inner.map.borrow().clone();
        let is_reconciled = self.inner.reconciled_version.load(Ordering::Acquire) == latest;
        (map.epoch > 0 && map.rebalance.version == latest && is_reconciled).then_some(map)
    }

    fn agrees_with_backup(&self, map: &ClusterMap, reports: &[NodeReport]) -> bool {
        let has_history = map.cluster_id != 0 && map.run_state.mode == ClusterMode::Live;
        // While a rolling restart turns the backup on, the leader of shard 0 may be unable to begin a session.
        let is_turned_off = leader_report(reports, ShardId::META).is_some_and(|leader| leader.backup.store.is_none());
        if !has_history || is_turned_off {
            return true;
        }
        let locals = self.inner.serving_replicas();
        let is_writer = |report: &&NodeReport| report.backup.session == Some(map.backup_session);
        let writers: Vec<&NodeReport> = reports.iter().filter(is_writer).collect();
        !writers.is_empty()
            && locals
                .iter()
                .all(|local| continues_store(&local.group, &writers, reports))
    }

    /// Like [`Host::begin_backup_session`], for the history after a rollback. The same change pauses the cluster,
    /// because the new history no longer shows the rollback. See [`SiteRollback`] for `cutoff_ms`.
    #[erased::boxed]
    pub async fn begin_history_after_rollback(&self, previous: BackupSession, next: BackupSession, cutoff_ms: u64) {
        let mut map = ClusterMap::clone(&self.map().borrow());
        let now_ms = self.timestamp_us() / 1_000;
        let epoch = now_ms.max(map.rollback.map_or(0, |earlier| earlier.epoch + 1));
        map.rollback = Some(SiteRollback { epoch, cutoff_ms });
        map.run_state.is_paused = true;
        map.run_state.newer_history = Some(previous.cluster);
        map.epoch += 1;
        let entry = AuditEntry {
            at_ms: now_ms,
            actor: format!("node {}", self.node().0),
            description: format!(
                "the cluster is paused, because it lacks writes of backup history {:016x}",
                previous.cluster
            ),
            force_reason: None,
            version: map.rebalance.version + 1,
        };
        map.rebalance.append_audit(entry);
        self.store_backup_session(map, previous, next, BTreeMap::new()).await;
    }
}

fn leader_report(reports: &[NodeReport], shard: ShardId) -> Option<&NodeReport> {
    reports.iter().find(|report| report.led.contains_key(&shard))
}

/// Whether a replica has all that the session's `writers` have stored. A voter that lags must catch up first, because
/// the length of its leader's log proves nothing after a store outage.
fn continues_store(group: &Group, writers: &[&NodeReport], reports: &[NodeReport]) -> bool {
    let positions = writers
        .iter()
        .filter_map(|writer| writer.backup.shards.get(&group.shard).copied());
    let stored = positions.max_by_key(|position| position.rank()).unwrap_or_default();
    match compare(group, stored, false) {
        Continuity::Continues => true,
        Continuity::Diverged => false,
        // Such a replica cannot lead, and may receive no entries for as long as its move is paused.
        Continuity::Unknown => is_non_voter(group, reports),
    }
}

/// Whether the shard's leader reports a membership in which this replica has no vote.
fn is_non_voter(group: &Group, reports: &[NodeReport]) -> bool {
    let replica = ReplicaId(group.id);
    let led = reports.iter().find_map(|report| report.led.get(&group.shard));
    led.is_some_and(|led| led.facts.voters.iter().all(|voters| !voters.contains(&replica)))
}
