//! Cluster backups: the manifest of one `backup --all` run, and which shards a location lacks.
//!
//! The manifest is written before the first shard, so a run that fails or is killed leaves evidence of what it lacks. The
//! shard backups of a run are those that carry its `taken_ms`.

use super::BackupManifest;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

pub(crate) const FORMAT: &str = "rushroom-cluster-backup/1";

/// Declares that shards 0 to `shards` each have a backup with this `taken_ms`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ClusterManifest {
    pub format: String,
    pub shards: u32,
    pub taken_ms: u64,
    /// Whether those backups all show the moment `taken_ms`. Otherwise each shows the time of its download.
    #[serde(default)]
    pub consistent: bool,
}

/// The shards that have no backup among `valid` from the `latest` run or after it.
///
/// A later backup of a single shard completes the run. A location without a cluster manifest (release 0.1.0 wrote none)
/// needs a backup of any age for each shard of the cluster that its newest backup came from.
pub fn missing_shards(latest: Option<&ClusterManifest>, valid: &[BackupManifest]) -> Vec<u32> {
    let newest = valid.iter().max_by_key(|backup| backup.taken_ms);
    let (shards, since_ms) = match (latest, newest) {
        (Some(run), _) => (run.shards, run.taken_ms),
        (None, Some(backup)) => (backup.shards, 0),
        (None, None) => return Vec::new(),
    };
    let counts = |backup: &&BackupManifest| backup.shards == shards && backup.taken_ms >= since_ms;
    let present: BTreeSet<u32> = valid.iter().filter(counts).map(|backup| backup.shard).collect();
    (0..=shards).filter(|shard| !present.contains(shard)).collect()
}

/// Ascending shard ids as ranges, such as `0, 3-5`.
pub fn shard_ranges(shards: &[u32]) -> String {
    let ranges = shards.chunk_by(|a, b| a + 1 == *b).map(|run| match run {
        [first, .., last] => format!("{first}-{last}"),
        single => single[0].to_string(),
    });
    ranges.collect::<Vec<_>>().join(", ")
}
