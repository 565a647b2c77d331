//! The task that brings each shard up to the cluster map, by logging its rules, its outbox marker and a rollback.

use super::Group;
use crate::{
    state::{cluster_version::rules_of, replicated_log::ReplicatedLog},
    types::{LogPayload, Payload},
};
use auction::Action;
use futures_util::future::join_all;
use marketplace::outbox;
use placement::{ClusterMap, ShardId, SiteRollback};
use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};
use tokio::sync::watch;

/// Retry delay after a change could not be logged.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// Upgrades each shard that this node leads. Runs until aborted.
pub(crate) async fn run(
    groups: impl Fn() -> Vec<Arc<Group>>,
    mut maps: watch::Receiver<Arc<ClusterMap>>,
    mut leader_changes: watch::Receiver<u64>,
) {
    loop {
        leader_changes.borrow_and_update();
        let map = maps.borrow_and_update().clone();
        let upgrades = groups().into_iter().map(|group| upgrade(group, &map));
        let done = join_all(upgrades).await.into_iter().all(|done| done);
        tokio::select! {
            changed = maps.changed() => if changed.is_err() { return },
            changed = leader_changes.changed() => if changed.is_err() { return },
            () = tokio::time::sleep(RETRY_DELAY), if !done => {}
        }
    }
}

/// Logs what the shard lacks, if this node leads it. Returns `false` if that failed or its outcome is unknown.
async fn upgrade(group: Arc<Group>, map: &ClusterMap) -> bool {
    let known = group.current_leadership();
    if group.shard == ShardId::META || !known.leading {
        return true;
    }
    let version = map.cluster_version();
    let mut missing = missing_entries(&group, version);
    let is_upgrade = !missing.is_empty();
    missing.extend(map.rollback.and_then(|rollback| rollback_entry(&group, rollback)));
    if missing.is_empty() {
        return true;
    }
    let writes = missing
        .into_iter()
        .map(|payload| group.write_with_timeout(known.term, payload));
    let done = join_all(writes).await.iter().all(Result::is_ok);
    if done && is_upgrade {
        tracing::info!(
            shard = group.shard.0,
            version,
            "upgraded the shard to the cluster version"
        );
    }
    done
}

/// Upgrades the shard if possible, and returns whether it now has the map's rules. A replica that does not lead yet
/// cannot upgrade it, although its proposer would hold a command and log it as soon as it does.
pub(crate) async fn ensure_rules(group: &Arc<Group>, map: &ClusterMap) -> bool {
    upgrade(group.clone(), map).await;
    group.state().read().shard.rules() >= rules_of(map.cluster_version())
}

/// Whether the shard has logged its outbox marker. Until then it writes no jobs, and shows none of its migration's.
pub(crate) fn has_outbox(group: &Group) -> bool {
    if !group.has_outbox.load(Ordering::Relaxed) && outbox::is_enabled(&group.state().read().records) {
        group.has_outbox.store(true, Ordering::Relaxed);
    }
    group.has_outbox.load(Ordering::Relaxed)
}

/// Upgrades the shard if possible, and returns whether it now has its outbox marker.
pub(crate) async fn ensure_outbox(group: &Arc<Group>, map: &ClusterMap) -> bool {
    upgrade(group.clone(), map).await;
    has_outbox(group)
}

/// Whether the shard's current rules would reject `action` as invalid, for good, although an upgrade may be due.
pub(crate) fn needs_newer_rules(group: &Group, action: &Action) -> bool {
    let needed = action.min_rules_version();
    // A bid needs only the first version, and so takes no lock.
    needed > 1 && needed > group.state().read().shard.rules()
}

/// The leader decides `since_ms`, because replicas differ in the entries and auctions that they have in memory.
fn rollback_entry(group: &Group, rollback: SiteRollback) -> Option<Payload> {
    let state = group.state().read();
    if !rollback.is_due(state.feed_epoch) {
        return None;
    }
    let started_ms = outbox::latest_start_ms(&state.shard, rollback.cutoff_ms);
    let applied = state.applied;
    drop(state);
    let entries = group.log.range(0..=applied, usize::MAX);
    let logged_ms = entries.iter().filter_map(|entry| match &entry.payload {
        LogPayload::Normal(encoded) => Some(encoded.timestamp() / 1_000),
        LogPayload::Blank | LogPayload::Membership(_) => None,
    });
    let since_ms = logged_ms
        .filter(|ms| *ms < rollback.cutoff_ms)
        .fold(started_ms, u64::max);
    Some(Payload::Rollback {
        shard: group.shard.0,
        epoch: rollback.epoch,
        since_ms,
    })
}

fn missing_entries(group: &Group, version: u32) -> Vec<Payload> {
    let (state, mut missing) = (group.state().read(), Vec::new());
    if state.shard.rules() < rules_of(version) {
        missing.push(Payload::Rules(rules_of(version)));
    }
    if !outbox::is_enabled(&state.records) {
        missing.extend(outbox::marker_commit(group.shard.0).map(Payload::Records));
    }
    missing
}

#[cfg(test)]
impl Group {
    /// Sets `Leadership::leading` without notifying its watchers. `false` models the moment just after an election.
    pub(crate) fn override_leading(&self, leading: bool) {
        self.leadership.send_if_modified(|leadership| {
            leadership.leading = leading;
            false
        });
    }
}
