//! The task that logs new auction rules in each shard after the cluster version was raised.

use super::Group;
use crate::{
    state::{cluster_version::rules_of, replicated_log::ReplicatedLog},
    types::{ApplyResponse, Payload},
};
use placement::{ClusterMap, ShardId};
use std::{sync::Arc, time::Duration};
use tokio::sync::watch;

/// Retry delay after a rules change could not be logged.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// Logs the cluster version's rules in each shard that this node leads and that lacks them. Runs until aborted.
pub(crate) async fn run(
    groups: impl Fn() -> Vec<Arc<Group>>,
    mut maps: watch::Receiver<Arc<ClusterMap>>,
    mut leader_changes: watch::Receiver<u64>,
) {
    loop {
        leader_changes.borrow_and_update();
        let version = maps.borrow_and_update().cluster_version();
        let done = raise_all(groups(), rules_of(version)).await;
        tokio::select! {
            changed = maps.changed() => if changed.is_err() { return },
            changed = leader_changes.changed() => if changed.is_err() { return },
            () = tokio::time::sleep(RETRY_DELAY), if !done => {}
        }
    }
}

/// Returns whether every shard that this node leads now has `rules`.
async fn raise_all(groups: Vec<Arc<Group>>, rules: u32) -> bool {
    let mut done = true;
    for group in groups {
        let known = group.current_leadership();
        if group.shard == ShardId::META || !known.leading || group.state().read().shard.rules() >= rules {
            continue;
        }
        match group.write_with_timeout(known.term, Payload::Rules(rules)).await {
            Ok(ApplyResponse::Empty) => {
                tracing::info!(shard = group.shard.0, rules, "raised the shard's rules version")
            }
            // Leadership changed or the outcome is unknown. The current leader will retry.
            Ok(_) | Err(_) => done = false,
        }
    }
    done
}
