//! Keeps the audit entries of overrides in a local file until shard 0 has a quorum and commits them.
//!
//! Each line has four tab-separated fields: Unix time in milliseconds, the missing node, the requester and the reason.

use placement::{MapChange, NodeId, TEXT_MAX};
use raft_store::state::cluster_version::MAX_CLUSTER_VERSION;
use raft_store::{ChangeRequest, Host};
use std::path::{Path, PathBuf};
use tokio::sync::Mutex;

/// A decision to stop waiting for one node.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct WaitOverride {
    at_ms: u64,
    missing: NodeId,
    who: String,
    reason: String,
}

impl WaitOverride {
    pub(super) fn new(at_ms: u64, missing: NodeId, who: &str, reason: &str) -> WaitOverride {
        let field = |text: &str| -> String { text.replace(['\t', '\r', '\n'], " ").chars().take(TEXT_MAX).collect() };
        WaitOverride {
            at_ms,
            missing,
            who: field(who),
            reason: field(reason),
        }
    }

    fn to_line(&self) -> String {
        format!("{}\t{}\t{}\t{}\n", self.at_ms, self.missing.0, self.who, self.reason)
    }

    fn parse(line: &str) -> Option<WaitOverride> {
        let mut fields = line.split('\t');
        let at_ms = fields.next()?.parse().ok()?;
        let missing = NodeId(fields.next()?.parse().ok()?);
        Some(WaitOverride::new(at_ms, missing, fields.next()?, fields.next()?))
    }

    /// Returns whether the audit log has the entry now. The write is conditional on the version of the map that lacks
    /// it, so a retry after a crash or a lost response adds no duplicate.
    async fn commit(&self, host: &Host) -> bool {
        let map = host.map().borrow().clone();
        let change = MapChange::StopWaiting {
            node: host.node(),
            missing: self.missing,
        };
        let description = change.to_string();
        let is_recorded = map.rebalance.audit_log.iter().any(|entry| {
            entry.at_ms >= self.at_ms
                && entry.actor == self.who
                && entry.description == description
                && entry.force_reason.as_ref() == Some(&self.reason)
        });
        let request = ChangeRequest {
            change,
            requester: self.who.clone(),
            force: Some(self.reason.clone()),
            version: Some(map.rebalance.version),
            dry_run: false,
            max_cluster_version: MAX_CLUSTER_VERSION,
        };
        is_recorded || host.apply_change(request).await.is_ok()
    }
}

pub(super) struct PendingAudit {
    path: PathBuf,
    /// Oldest first. The lock also serializes the writes of the file.
    entries: Mutex<Vec<WaitOverride>>,
}

impl PendingAudit {
    pub(super) fn open(path: PathBuf) -> PendingAudit {
        let text = std::fs::read_to_string(&path).unwrap_or_else(|error| {
            if error.kind() != std::io::ErrorKind::NotFound {
                tracing::error!(path = %path.display(), %error, "cannot read the pending audit entries");
            }
            String::new()
        });
        let entries = Mutex::new(text.lines().filter_map(WaitOverride::parse).collect());
        PendingAudit { path, entries }
    }

    pub(super) async fn add(&self, entry: WaitOverride) {
        let mut entries = self.entries.lock().await;
        entries.push(entry);
        self.save(&entries).await;
    }

    /// Makes one attempt to move the oldest entry to the cluster's audit log.
    pub(super) async fn commit_oldest(&self, host: &Host) {
        let oldest = self.entries.lock().await.first().cloned();
        if let Some(oldest) = oldest
            && oldest.commit(host).await
        {
            let mut entries = self.entries.lock().await;
            entries.retain(|entry| *entry != oldest);
            self.save(&entries).await;
        }
    }

    /// A full disk must not prolong an outage, so after a failure the entries are committed from memory.
    async fn save(&self, entries: &[WaitOverride]) {
        let path = self.path.clone();
        let text: String = entries.iter().map(WaitOverride::to_line).collect();
        if let Ok(Err(error)) = erased::spawn_blocking(move || write_durably(&path, &text)).await {
            tracing::error!("cannot store the pending audit entries, so a restart would lose them: {error:#}");
        }
    }
}

fn write_durably(path: &Path, text: &str) -> anyhow::Result<()> {
    rushroom_tls::write_atomically(path, text.as_bytes(), 0o600)?;
    std::fs::File::open(path.parent().unwrap_or(Path::new(".")))?.sync_all()?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn uncommitted_entries_survive_a_restart() {
        let dir = tempfile::tempdir().unwrap();
        let open = || PendingAudit::open(dir.path().join("pending-audit"));
        open()
            .add(WaitOverride::new(5, NodeId(3), "olga", "rack\t7\nburnt"))
            .await;
        open().add(WaitOverride::new(6, NodeId(4), "", "gone")).await;
        let expected = [
            WaitOverride::new(5, NodeId(3), "olga", "rack 7 burnt"),
            WaitOverride::new(6, NodeId(4), "", "gone"),
        ];
        assert_eq!(open().entries.into_inner(), expected);
    }
}
