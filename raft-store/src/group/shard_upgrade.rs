//! The task that brings each shard up to the cluster map, by logging its rules, its outbox marker and a rollback.
//!
//! The marker also records the cluster version, so that a backup of the shard shows which formats it may contain.

use super::Group;
use crate::{
    state::{cluster_version::rules_of, replicated_log::ReplicatedLog},
    types::{LogPayload, Payload},
};
use auction::Action;
use futures_util::future::join_all;
use marketplace::{
    outbox,
    record::{Change, RecordCommit, RecordTable},
};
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
    missing.extend(marker_commit(&state.records, group.shard, version).map(Payload::Records));
    missing
}

/// The last cluster version whose marker is `{}`.
const UNMARKED_VERSION: u32 = 8;
/// The marker of a later version, up to the number.
const VERSION_PREFIX: &str = r#"{"cluster_version":"#;

/// The cluster version that a shard's marker records.
pub(crate) fn marked_version(records: &RecordTable) -> Option<u32> {
    let marker = records.of_kind(outbox::MARKER_KIND).next()?;
    let number = str::from_utf8(&marker.value).ok()?.strip_prefix(VERSION_PREFIX)?;
    number.strip_suffix('}')?.parse().ok()
}

/// The commit that creates the shard's marker, or raises it to `version`.
fn marker_commit(records: &RecordTable, shard: ShardId, version: u32) -> Option<RecordCommit> {
    let existing = records.of_kind(outbox::MARKER_KIND).next();
    let mut commit = outbox::marker_commit(shard.0)?;
    if version <= marked_version(records).unwrap_or(UNMARKED_VERSION) {
        return existing.is_none().then_some(commit);
    }
    let marker = commit.writes.first_mut()?;
    marker.change = Change::Put(format!("{VERSION_PREFIX}{version}}}").as_bytes().into());
    if let Some(existing) = existing {
        marker.if_version = Some(existing.version);
        // The shard's migration was scheduled with its first marker.
        commit.writes.truncate(1);
    }
    Some(commit)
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
