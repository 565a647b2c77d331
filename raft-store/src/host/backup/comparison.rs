//! Compares all local replicas with the backup store, before the cluster continues a history or leaves it.
//!
//! During a store outage, a rolled-back log can overtake the stored one, and lose the entry that would show the
//! difference to compaction. A node therefore remembers where its logs ended when it found the session without writers.
//! Unless the cluster has lost entries, that session has stored none beyond those ends.

use super::continuity::{Continuity, compare, confirm_last_index, has_longest_log};
use crate::{
    group::{BackupPosition, Group},
    host::Host,
    rebalance::rpc::NodeReport,
};
use futures_util::future::join_all;
use placement::{ClusterMap, ShardId};
use std::{collections::BTreeMap, time::Duration};

/// How often, and at what interval, replicas that are still catching up are compared with the store.
const COMPARE_ATTEMPTS: u32 = 8;
const COMPARE_INTERVAL: Duration = Duration::from_millis(200);

/// Where a shard's log ended after the last write of a session.
#[derive(Clone, Copy, Debug)]
pub(in crate::host) struct LogEnd {
    session: u64,
    epoch: u64,
    end_index: u64,
}

impl Host {
    /// Remembers where the local logs end, if no node is in the session. Returns whether all their ends are known.
    #[erased::boxed]
    pub async fn record_log_ends(&self) -> bool {
        let map = self.map().borrow().clone();
        let session = map.backup_session;
        // Any node may join session 0 at any time.
        if session == 0 {
            return false;
        }
        let mut locals = self.inner.replicas();
        locals.retain(|local| self.log_end(local.group.shard, session).is_none());
        if locals.is_empty() {
            return true;
        }
        let reports: Vec<NodeReport> = self.poll_live_nodes().await.into_iter().flatten().collect();
        if reports.len() != map.nodes.len() || reports.iter().any(|report| report.backup.session == Some(session)) {
            return false;
        }
        let current = join_all(locals.iter().map(|local| is_current(&local.group, &map, &reports))).await;
        for (local, _) in locals.iter().zip(&current).filter(|(_, is_current)| **is_current) {
            let state = local.group.replica.state.read();
            let end = LogEnd {
                session,
                epoch: state.feed_epoch,
                end_index: state.applied + 1,
            };
            self.inner.log_ends.lock().insert(local.group.shard, end);
        }
        !current.contains(&false)
    }

    fn log_end(&self, shard: ShardId, session: u64) -> Option<LogEnd> {
        let end = self.inner.log_ends.lock().get(&shard).copied();
        end.filter(|end| end.session == session)
    }

    /// Compares the local replicas with what `session` has `stored`. [`Host::collect_log`] checks the remaining shards
    /// on their leaders.
    #[erased::boxed]
    pub async fn compare_with_backup(&self, session: u64, stored: &BTreeMap<ShardId, BackupPosition>) -> Continuity {
        for (shard, position) in stored {
            let end = self.log_end(*shard, session);
            if end.is_some_and(|end| (position.epoch, position.end_index) > (end.epoch, end.end_index)) {
                return Continuity::Diverged;
            }
        }
        for _ in 0..COMPARE_ATTEMPTS {
            let map = self.map().borrow().clone();
            let reports: Vec<NodeReport> = self.poll_live_nodes().await.into_iter().flatten().collect();
            let mut locals = self.inner.replicas();
            locals.retain(|local| stored.contains_key(&local.group.shard));
            let current = join_all(locals.iter().map(|local| is_current(&local.group, &map, &reports))).await;
            let mut is_decided = true;
            for (local, is_current) in locals.iter().zip(current) {
                match compare(&local.group, stored[&local.group.shard], is_current) {
                    Continuity::Diverged => return Continuity::Diverged,
                    Continuity::Unknown => is_decided = false,
                    Continuity::Continues => {}
                }
            }
            if is_decided {
                return Continuity::Continues;
            }
            tokio::time::sleep(COMPARE_INTERVAL).await;
        }
        Continuity::Unknown
    }
}

/// Whether a replica has applied every entry that was committed before the poll. A majority cannot show that, because
/// it may consist of a rolled-back replica and a lagging one. The leader or all replicas must have reported.
async fn is_current(group: &Group, map: &ClusterMap, reports: &[NodeReport]) -> bool {
    let has_leader = reports.iter().any(|report| report.led.contains_key(&group.shard));
    let reported = reports
        .iter()
        .filter(|report| report.tails.contains_key(&group.shard))
        .count();
    let have_all_reported = reported >= map.replicas_of(group.shard).len();
    (has_leader || have_all_reported)
        && has_longest_log(group, reports)
        && confirm_last_index(group, reports).await.is_some()
}
