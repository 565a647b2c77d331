//! The cluster version, which gates new protocol features, log formats and auction rules during a rolling upgrade.
//!
//! ```text
//!   a build supports 1..=NEWEST      rolling upgrade: nodes restart with a newer build, but use nothing new yet
//!   cluster_version, in shard 0      raised by an operator once every node supports it; irreversible
//!        '--> each leader: writes entries in that version's format, and logs Rules{…} once per shard
//!        '--> each node:   writes DIR/format, so that an old build refuses the data directory
//!                          heartbeats: an old build that rejoins stops itself, and its peers ignore it
//! ```
//!
//! One number covers everything, so that an operator decides once and tests cover one step instead of every
//! combination. It is not raised automatically, because until then a rollback is just a restart, and only the operator
//! knows when that is no longer needed. Rules versions are logged so that a later replay applies each entry under the
//! rules that were in force at its position.
//!
//! A new protobuf field that is safe to ignore needs no version, because readers skip unknown fields. `codec` rejects
//! anything that must not be ignored (an entry format, a rules version, a step of a move) with `[version_newer]`.
//!
//! `host::steer` checks that every node supports a version before it is raised.

use crate::{
    group::Group,
    port::Log,
    types::{Answer, Payload},
    wal::disk::{Disk, replace_file},
};
use parking_lot::Mutex;
use placement::{ClusterMap, NodeId, ShardId};
use std::{
    collections::BTreeSet,
    io,
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering},
    },
    time::Duration,
};
use tokio::sync::watch;

/// The newest cluster version that this build supports. The `next` feature adds one, for testing rolling upgrades.
pub const NEWEST: u32 = if cfg!(feature = "next") { 5 } else { 4 };
/// The first cluster version with accounts.
pub(crate) const PEOPLE: u32 = 3;
/// The first cluster version with orders, and in which accounts track their auctions.
pub(crate) const ORDERS: u32 = 4;
/// The newest log entry format that this build reads.
pub(crate) const FORMAT: u32 = if cfg!(feature = "next") { 2 } else { 1 };
/// This build's version string.
pub const BUILD: &str = if cfg!(feature = "next") {
    concat!(env!("CARGO_PKG_VERSION"), "-next")
} else {
    env!("CARGO_PKG_VERSION")
};

/// Retry delay after a rules change could not be logged.
const AGAIN: Duration = Duration::from_secs(1);

/// The log entry format of a cluster version.
fn format_of(version: u32) -> u32 {
    match version {
        0..5 => 1,
        5.. => FORMAT,
    }
}

/// The auction rules version of a cluster version.
fn rules_of(version: u32) -> u32 {
    match version {
        0..2 => 1,
        2..4 => 2,
        4 => auction::terms::SINCE,
        5.. => auction::RULES_VERSION,
    }
}

/// The active cluster version, as this node knows it.
pub(crate) struct Agreed {
    /// 0 until the node has a cluster map.
    version: AtomicU32,
    /// Outdated nodes that have already been logged.
    told: Mutex<BTreeSet<NodeId>>,
    /// Receives the reason when this node must stop.
    failed: watch::Sender<Option<String>>,
}

impl Agreed {
    pub(crate) fn new(failed: watch::Sender<Option<String>>) -> Agreed {
        Agreed {
            version: AtomicU32::new(0),
            told: Mutex::default(),
            failed,
        }
    }

    /// Adopts the version from the cluster map. It never decreases.
    pub(crate) fn take(&self, version: u32) {
        self.version.fetch_max(version.max(1), Ordering::Release);
    }

    /// The cluster version, or 0 if this node has no map yet.
    pub(crate) fn version(&self) -> u32 {
        self.version.load(Ordering::Acquire)
    }

    /// The format in which log entries are written.
    pub(crate) fn format(&self) -> u32 {
        format_of(self.version())
    }

    /// Whether to accept a peer, given the versions in its heartbeat. Stops this node if `cluster` exceeds `NEWEST`.
    pub(crate) fn hears(&self, node: NodeId, cluster: u32, newest: u32) -> bool {
        if cluster > NEWEST {
            let why = format!(
                "[version_newer] the cluster is at version {cluster} (says node {}); this build knows up to {NEWEST}",
                node.0
            );
            self.failed.send_if_modified(|present| {
                let first = present.is_none();
                present.get_or_insert(why);
                first
            });
            return false;
        }
        let (newest, version) = (newest.max(1), self.version());
        if newest < version && self.told.lock().insert(node) {
            tracing::error!(
                node = node.0,
                newest,
                version,
                "a node's build is too old for this cluster: it isn't heard"
            );
        }
        newest >= version
    }
}

/// Rejects a data directory that was written at a cluster version newer than this build supports.
pub(crate) fn check_folder(disk: &impl Disk, dir: &Path) -> io::Result<Result<(), String>> {
    let bytes = match disk.read(&dir.join("format")) {
        Ok(bytes) => bytes,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Ok(())),
        Err(error) => return Err(error),
    };
    let text = String::from_utf8_lossy(&bytes);
    Ok(match text.trim().parse::<u32>() {
        Ok(found) if found <= NEWEST => Ok(()),
        Ok(found) => Err(format!(
            "[version_newer] the folder is at cluster version {found}; this build knows up to {NEWEST}"
        )),
        Err(_) => Err(format!("[version_newer] {}: no version", dir.join("format").display())),
    })
}

/// Durably records `version` in the data directory. Must precede any write that uses that version.
pub(crate) fn mark_folder(disk: &impl Disk, dir: &Path, version: u32) -> io::Result<()> {
    if version <= 1 {
        return Ok(());
    }
    replace_file(disk, dir, "format", format!("{version}\n").as_bytes())
}

/// Logs the cluster version's rules in each shard that this node leads and that lacks them. Runs until aborted.
pub(crate) async fn raise_rules(
    groups: impl Fn() -> Vec<Arc<Group>>,
    mut maps: watch::Receiver<Arc<ClusterMap>>,
    mut led: watch::Receiver<u64>,
) {
    loop {
        led.borrow_and_update();
        let version = maps.borrow_and_update().cluster_version();
        let done = raise_all(groups(), rules_of(version)).await;
        tokio::select! {
            changed = maps.changed() => if changed.is_err() { return },
            changed = led.changed() => if changed.is_err() { return },
            () = tokio::time::sleep(AGAIN), if !done => {}
        }
    }
}

/// Returns whether every shard that this node leads now has `rules`.
async fn raise_all(groups: Vec<Arc<Group>>, rules: u32) -> bool {
    let mut done = true;
    for group in groups {
        let known = group.led();
        if group.shard == ShardId::META || !known.leading || group.state().read().shard.rules() >= rules {
            continue;
        }
        match group.decree(known.term, Payload::Rules(rules)).await {
            Ok(Answer::Nothing) => tracing::info!(shard = group.shard.0, rules, "new rules"),
            // Leadership changed or the outcome is unknown. The current leader will retry.
            Ok(_) | Err(_) => done = false,
        }
    }
    done
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::wal::disk::Os;

    #[test]
    fn a_folder_of_a_newer_version_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        assert_eq!(
            check_folder(&Os, dir.path()).unwrap(),
            Ok(()),
            "before there were others"
        );
        for (version, fits) in [(1, true), (NEWEST, true), (NEWEST + 1, false)] {
            mark_folder(&Os, dir.path(), version).unwrap();
            let checked = check_folder(&Os, dir.path()).unwrap();
            assert_eq!(checked.is_ok(), fits, "{version}: {checked:?}");
            assert!(fits || checked.unwrap_err().starts_with("[version_newer]"));
        }
    }

    #[test]
    fn an_old_build_is_not_heard_and_stops_itself() {
        // (our version, peer's cluster version, peer's newest version, peer accepted, we stop)
        let table = [
            (0, 0, 0, true, false),
            (1, 1, 1, true, false),
            (1, 0, 0, true, false),
            (1, 1, 7, true, false),
            (7, 1, 0, false, false),
            (7, 0, 6, false, false),
            (1, NEWEST + 1, NEWEST + 1, false, true),
        ];
        for (ours, cluster, newest, heard, stops) in table {
            let failed = watch::channel(None).0;
            let agreed = Agreed::new(failed.clone());
            agreed.version.store(ours, Ordering::Release);
            let row = format!("{ours}, {cluster}, {newest}");
            assert_eq!(agreed.hears(NodeId(2), cluster, newest), heard, "{row}");
            assert_eq!(failed.borrow().is_some(), stops, "{row}");
        }
    }
}
