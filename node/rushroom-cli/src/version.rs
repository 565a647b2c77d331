//! The output of `rushroom -V` and `rushroom --version`.

use super::verify;
use raft_store::state::cluster_version::MAX_CLUSTER_VERSION;
use rushroom_storage::backup;

/// Debug builds are marked, so that benchmarks can refuse them.
pub(super) const SHORT: &str = if cfg!(debug_assertions) {
    concat!(env!("CARGO_PKG_VERSION"), " with assertions")
} else {
    env!("CARGO_PKG_VERSION")
};

/// The version, the commit and the supported formats, one on each line.
pub(super) fn long(commit: &str) -> String {
    [
        SHORT.to_owned(),
        format!("commit: {commit}"),
        format!("cluster versions (log, data directory and protocol): 1 to {MAX_CLUSTER_VERSION}"),
        format!("auction rules: 1 to {}", auction::RULES_VERSION),
        format!("backups: {}", backup::FORMATS.join(", ")),
        format!("exports: {}", verify::FORMATS.join(", ")),
        format!("recordings: {}", sfu::record::manifest::FORMAT),
    ]
    .join("\n")
}
