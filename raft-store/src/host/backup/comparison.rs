//! Compares all local replicas with the backup store, before the cluster continues a history or leaves it.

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

impl Host {
    /// Compares the local replicas with what is `stored`. [`Host::collect_log`] checks the remaining shards on their
    /// leaders.
    #[erased::boxed]
    pub async fn compare_with_backup(&self, stored: &BTreeMap<ShardId, BackupPosition>) -> Continuity {
        for _ in 0..COMPARE_ATTEMPTS {
            let map = self.map().borrow().clone();
            let reports: Vec<NodeReport> = self.poll_live_nodes().await.into_iter().flatten().collect();
            let mut locals = self.inner.serving_replicas();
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
