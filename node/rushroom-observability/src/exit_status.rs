//! Records how the process exited in a marker file, so that the next run can report crashes and failures.
//!
//! ```text
//!   start: read DIR/life:  missing -> first    "running" -> crashed    otherwise its content
//!          then write "running"
//!   exit:  write "clean", "failed" (the disk or a replica), or "diverged" (state differs from other replicas)
//! ```
//!
//! A file is needed because a stopping node's metrics are gone before the next scrape. The status is only for alerts
//! and operators, so a failed write is not fatal. The full reason is in the log.

use std::path::{Path, PathBuf};

const RUNNING: &str = "running";

/// The last-exit marker file in the data directory.
pub struct ExitMarker(PathBuf);

impl ExitMarker {
    /// Marks this process as running, and returns how the previous one exited.
    pub fn begin(dir: &Path) -> (ExitMarker, &'static str) {
        let path = dir.join("life");
        let before = match std::fs::read_to_string(&path).as_deref().map(str::trim) {
            Ok("clean") => "clean",
            Ok("failed") => "failed",
            Ok("diverged") => "diverged",
            Ok(_) => "crashed",
            Err(_) => "first",
        };
        let marker = ExitMarker(path);
        marker.write(RUNNING);
        (marker, before)
    }

    /// Records the exit status. `failed` is the failure that stopped the node, if any.
    pub fn end(&self, failed: Option<&str>) {
        self.write(match failed {
            None => "clean",
            Some(why) if why.contains(raft_store::DIVERGED) => "diverged",
            Some(_) => "failed",
        });
    }

    fn write(&self, status: &str) {
        if let Err(error) = std::fs::write(&self.0, format!("{status}\n")) {
            tracing::warn!(path = %self.0.display(), %error, "cannot write the exit marker file");
        }
    }
}

/// The error with which a node exits after its shard store stopped for the reason `why`.
pub fn exit_error(why: &str, disk_failed: bool) -> anyhow::Error {
    if why.contains(raft_store::DIVERGED) {
        anyhow::anyhow!(
            "replicas computed different states from the same log ({why}). The cause is a bug, faulty memory or builds that \
             disagree. Halt any upgrade, keep this data directory and replace the node: see RushroomDivergence in \
             docs/operations/runbooks.md"
        )
    } else if disk_failed {
        anyhow::anyhow!("the disk failed: {why}")
    } else {
        anyhow::anyhow!("the shard store stopped: {why}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_exit_error_blames_the_disk_only_when_it_failed() {
        let diverged = format!("shard 3: {}: at index 7", raft_store::DIVERGED);
        for (why, disk_failed, cause) in [
            (diverged.as_str(), false, "replicas computed different states"),
            ("no fsync", true, "the disk failed: "),
            ("shard 3: panicked", false, "the shard store stopped: "),
        ] {
            let error = exit_error(why, disk_failed).to_string();
            assert!(error.starts_with(cause) && error.contains(why), "{error}");
            assert_eq!(error.contains("disk"), disk_failed, "{error}");
        }
    }

    #[test]
    fn the_next_run_reports_the_previous_exit() {
        let dir = tempfile::tempdir().unwrap();
        let diverged = format!("shard 3: {}: at index 7", raft_store::DIVERGED);
        let table: [(Option<Option<&str>>, &str); 4] = [
            (None, "crashed"),
            (Some(None), "clean"),
            (Some(Some("no fsync")), "failed"),
            (Some(Some(&diverged)), "diverged"),
        ];
        assert_eq!(ExitMarker::begin(dir.path()).1, "first");
        for (end, expected) in table {
            let (marker, _) = ExitMarker::begin(dir.path());
            if let Some(failed) = end {
                marker.end(failed);
            }
            assert_eq!(ExitMarker::begin(dir.path()).1, expected, "{end:?}");
        }
    }
}
