//! The cluster version, which gates new protocol features, log formats and auction rules during a rolling upgrade.
//!
//! ```text
//!   a build serves MIN..=MAX         rolling upgrade: nodes restart with a newer build, but use nothing new yet
//!   cluster_version, in shard 0      raised by an operator once every node supports it; irreversible
//!        '--> each leader: uses that version's entry format, and logs Rules{…} and the outbox marker once per shard
//!        '--> each node:   writes DIR/format, so that an old build refuses the data directory
//!                          heartbeats: an old build that rejoins stops itself, and its peers ignore it
//! ```
//!
//! One number covers everything, so that an operator decides once and tests cover one step instead of every
//! combination. It is not raised automatically, because until then a rollback is just a restart, and only the operator
//! knows when that is no longer needed. Rules versions are logged so that a later replay applies each entry under the
//! rules that were in force at its position.
//!
//! The exception is a cluster below `MIN_CLUSTER_VERSION`, which this build cannot serve. It raises itself that far and
//! no further. See `host::migration`.
//!
//! A new protobuf field that is safe to ignore needs no version, because readers skip unknown fields. `codec` rejects
//! anything that must not be ignored (an entry format, a rules version, a step of a move) with `[version_newer]`.
//!
//! `host::admin` checks that every node supports a version before it is raised.

pub use crate::codec::MAX_CLUSTER_VERSION;

use crate::codec::MAX_ENTRY_FORMAT;
use disk::{Disk, OsDisk, replace_file};
use parking_lot::Mutex;
use placement::NodeId;
use std::{
    collections::BTreeSet,
    io,
    path::{Path, PathBuf},
    sync::atomic::{AtomicU32, Ordering},
};
use tokio::sync::watch;

/// The oldest cluster version at which this build serves. It is the newest of the previous release.
pub const MIN_CLUSTER_VERSION: u32 = 8;
/// The cluster version of this release's formats. A node may write one only once its cluster has this version.
pub const RELEASE_CLUSTER_VERSION: u32 = 9;
/// This build's version string.
pub const BUILD_VERSION: &str = if cfg!(feature = "next") {
    concat!(env!("CARGO_PKG_VERSION"), "-next")
} else {
    env!("CARGO_PKG_VERSION")
};

/// What a leader writes at a cluster version.
struct Formats {
    log_entry: u32,
    auction_rules: u32,
}

fn formats_of(version: u32) -> Formats {
    if version > RELEASE_CLUSTER_VERSION {
        Formats {
            log_entry: MAX_ENTRY_FORMAT,
            auction_rules: auction::RULES_VERSION,
        }
    } else {
        Formats {
            log_entry: 1,
            auction_rules: auction::rules::RULES_V4,
        }
    }
}

/// The auction rules version of a cluster version that this build serves.
pub(crate) fn rules_of(version: u32) -> u32 {
    formats_of(version).auction_rules
}

/// The active cluster version, as this node knows it.
pub(crate) struct ClusterVersion {
    /// 0 until the node has a cluster map.
    current: AtomicU32,
    /// Outdated nodes that have already been logged.
    logged_outdated: Mutex<BTreeSet<NodeId>>,
    /// Receives the reason when this node must stop.
    failed: watch::Sender<Option<String>>,
}

impl ClusterVersion {
    pub(crate) fn new(failed: watch::Sender<Option<String>>) -> ClusterVersion {
        ClusterVersion {
            current: AtomicU32::new(0),
            logged_outdated: Mutex::default(),
            failed,
        }
    }

    /// Adopts the version from the cluster map. It never decreases.
    pub(crate) fn adopt(&self, version: u32) {
        self.current.fetch_max(version.max(1), Ordering::Release);
    }

    /// The cluster version, or 0 if this node has no map yet.
    pub(crate) fn current(&self) -> u32 {
        self.current.load(Ordering::Acquire)
    }

    /// The format in which log entries are written.
    pub(crate) fn entry_format(&self) -> u32 {
        formats_of(self.current()).log_entry
    }

    /// Whether to accept a peer, given the versions in its heartbeat. Stops this node if `cluster` exceeds
    /// `MAX_CLUSTER_VERSION`.
    pub(crate) fn accepts_peer(&self, node: NodeId, cluster: u32, newest: u32) -> bool {
        if cluster > MAX_CLUSTER_VERSION {
            let reason = format!(
                "[version_newer] the cluster is at version {cluster} (reported by node {}); this build supports up to {MAX_CLUSTER_VERSION}",
                node.0
            );
            self.failed.send_if_modified(|present| {
                let first = present.is_none();
                present.get_or_insert(reason);
                first
            });
            return false;
        }
        let (newest, version) = (newest.max(1), self.current());
        let is_outdated = newest < version;
        if is_outdated && self.logged_outdated.lock().insert(node) {
            tracing::error!(
                node = node.0,
                newest,
                version,
                "ignoring a node whose build is too old for this cluster; upgrade it"
            );
        }
        !is_outdated
    }
}

/// Why this build cannot use a data directory.
#[derive(Debug, thiserror::Error)]
pub(crate) enum DataDirError {
    #[error(transparent)]
    Io(io::Error),
    #[error(
        "[version_newer] the data directory is at cluster version {0}; this build supports up to {max}",
        max = MAX_CLUSTER_VERSION
    )]
    Newer(u32),
    #[error("[version_newer] {} does not contain a version number", .0.display())]
    Unparsable(PathBuf),
}

/// Rejects a data directory that was written at a cluster version newer than this build supports.
pub(crate) fn check_data_dir(disk: &impl Disk, dir: &Path) -> Result<(), DataDirError> {
    let path = dir.join("format");
    let bytes = match disk.read(&path) {
        Ok(bytes) => bytes,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        Err(error) => return Err(DataDirError::Io(error)),
    };
    match String::from_utf8_lossy(&bytes).trim().parse::<u32>() {
        Ok(found) if found <= MAX_CLUSTER_VERSION => Ok(()),
        Ok(found) => Err(DataDirError::Newer(found)),
        Err(_) => Err(DataDirError::Unparsable(path)),
    }
}

/// The highest cluster version that a node has recorded in the data directory.
pub(crate) fn recorded_version(disk: &impl Disk, dir: &Path) -> Option<u32> {
    let bytes = disk.read(&dir.join("format")).ok()?;
    String::from_utf8_lossy(&bytes).trim().parse().ok()
}

/// Whether the data directory belongs to a cluster whose version locks out every earlier release.
#[must_use]
pub fn excludes_earlier_releases(dir: &Path) -> bool {
    recorded_version(&OsDisk, dir).is_some_and(|version| version > MIN_CLUSTER_VERSION)
}

/// Durably records `version` in the data directory. Must precede any write that uses that version.
///
/// A version that is already recorded needs no write, so that a node can restart on a full disk.
pub(crate) fn mark_data_dir(disk: &impl Disk, dir: &Path, version: u32) -> io::Result<()> {
    if version <= recorded_version(disk, dir).unwrap_or(1) {
        return Ok(());
    }
    replace_file(disk, dir, "format", format!("{version}\n").as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn data_dir_of_a_newer_version_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        assert!(check_data_dir(&OsDisk, dir.path()).is_ok(), "no version file");
        for (version, fits) in [(1, true), (MAX_CLUSTER_VERSION, true), (MAX_CLUSTER_VERSION + 1, false)] {
            mark_data_dir(&OsDisk, dir.path(), version).unwrap();
            let checked = check_data_dir(&OsDisk, dir.path());
            assert_eq!(checked.is_ok(), fits, "{version}: {checked:?}");
            assert!(fits || checked.unwrap_err().to_string().starts_with("[version_newer]"));
        }
    }

    #[test]
    fn a_recorded_version_is_neither_written_again_nor_lowered() {
        let dir = tempfile::tempdir().unwrap();
        mark_data_dir(&OsDisk, dir.path(), 5).unwrap();
        // Every write fails from here on.
        std::fs::create_dir(dir.path().join("format.tmp")).unwrap();
        for (version, is_recorded) in [(4, true), (5, true), (6, false)] {
            assert_eq!(mark_data_dir(&OsDisk, dir.path(), version).is_ok(), is_recorded);
        }
        assert_eq!(std::fs::read(dir.path().join("format")).unwrap(), b"5\n");
    }

    #[test]
    fn a_released_cluster_version_has_fixed_rules_and_a_fixed_entry_format() {
        assert_eq!((rules_of(8), formats_of(8).log_entry), (4, 1));
    }

    #[test]
    fn version_9_keeps_the_rules_and_the_entry_format_of_version_8() {
        assert_eq!((rules_of(9), formats_of(9).log_entry), (4, 1));
    }

    #[test]
    fn outdated_build_is_ignored_and_stops_itself() {
        // (our version, peer's cluster version, peer's newest version, peer accepted, we stop)
        let table = [
            (0, 0, 0, true, false),
            (1, 1, 1, true, false),
            (1, 0, 0, true, false),
            (1, 1, 7, true, false),
            (7, 1, 0, false, false),
            (7, 0, 6, false, false),
            (8, 8, 8, true, false),
            (9, 8, 8, false, false),
            (1, MAX_CLUSTER_VERSION + 1, MAX_CLUSTER_VERSION + 1, false, true),
        ];
        for (ours, cluster, newest, accepted, stops) in table {
            let failed = watch::channel(None).0;
            let cluster_version = ClusterVersion::new(failed.clone());
            cluster_version.current.store(ours, Ordering::Release);
            let row = format!("{ours}, {cluster}, {newest}");
            assert_eq!(
                cluster_version.accepts_peer(NodeId(2), cluster, newest),
                accepted,
                "{row}"
            );
            assert_eq!(failed.borrow().is_some(), stops, "{row}");
        }
    }
}
