//! Copies audit entries from the two places that a backup does not cover: the cluster map and the archive.
//!
//! Every shard node copies what it has. An entry keeps its time and id, so it is listed once however often it is copied.

use super::{
    entry::AuditEntry,
    log::{AuditLog, RETRY_DELAY},
    store::COPY_SHARD,
};
use archive::Archive;
use marketplace::outbox::OUTBOX_VERSION;
use placement::{ClusterMap, ReplicaId};
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use tokio::{sync::watch, time::sleep};

/// The map keeps 128 entries, and a restore of all shards adds more than that before any shard can take them.
const MAX_MAP_ENTRIES: usize = 4_096;
const IMPORT_BATCH: usize = 100;
/// Nodes that have not seen the upgrade yet, and their outboxes, can add to the archive after a scan. The scan is
/// therefore repeated, at intervals that double up to this one.
const MAX_IMPORT_INTERVAL: Duration = Duration::from_secs(3_600);
const IMPORT_RETRY_DELAY: Duration = Duration::from_secs(30);

/// The cluster map's entries that this node has seen.
#[derive(Default)]
struct MapEntries {
    by_version: BTreeMap<u64, AuditEntry>,
    copied_version: u64,
    is_replicated: bool,
    /// The replicas of [`COPY_SHARD`].
    replicas: Vec<ReplicaId>,
}

impl MapEntries {
    fn observe(&mut self, map: &ClusterMap) {
        for entry in &map.rebalance.audit_log {
            let known = self.by_version.entry(entry.version);
            known.or_insert_with(|| AuditEntry::of_map(entry));
        }
        while self.by_version.len() > MAX_MAP_ENTRIES {
            self.by_version.pop_first();
        }
        // A restore discards the copies, and gives the shard new replicas. A move replaces one replica at a time.
        let replicas: Vec<ReplicaId> = map.replicas_of(COPY_SHARD).iter().map(|(_, id)| *id).collect();
        let is_restored = !replicas.iter().any(|id| self.replicas.contains(id));
        let is_replicated = map.cluster_version() >= OUTBOX_VERSION;
        if is_replicated && (is_restored || !self.is_replicated) {
            self.copied_version = 0;
        }
        (self.replicas, self.is_replicated) = (replicas, is_replicated);
    }

    /// Cancel safe.
    async fn copy_new(&mut self, log: &AuditLog) {
        for (version, entry) in self.by_version.range(self.copied_version + 1..) {
            if self.is_replicated {
                while log.0.store.copy(entry).await.is_err() {
                    sleep(RETRY_DELAY).await;
                }
            } else {
                log.0.outbox.push(entry.to_archive());
            }
            self.copied_version = *version;
        }
    }
}

impl AuditLog {
    /// Runs until the map's sender is dropped.
    #[erased::boxed]
    pub async fn copy_entries(self, map: watch::Receiver<Arc<ClusterMap>>, archive: Option<Archive>) {
        let mut upgrade = map.clone();
        let import = async {
            let is_upgraded = |map: &Arc<ClusterMap>| map.cluster_version() >= OUTBOX_VERSION;
            let has_upgraded = upgrade.wait_for(is_upgraded).await.is_ok();
            match archive {
                Some(archive) if has_upgraded => self.import_forever(&archive).await,
                _ => std::future::pending().await,
            }
        };
        tokio::select! { () = self.follow_map(map) => {}, () = import => {} }
    }

    async fn follow_map(&self, mut map: watch::Receiver<Arc<ClusterMap>>) {
        let mut entries = MapEntries::default();
        loop {
            entries.observe(&map.borrow_and_update());
            // A change interrupts the copying, so that no entry leaves the map unseen while the shard is unavailable.
            let changed = tokio::select! {
                biased;
                () = entries.copy_new(self) => map.changed().await,
                changed = map.changed() => changed,
            };
            if changed.is_err() {
                return;
            }
        }
    }

    async fn import_forever(&self, archive: &Archive) {
        let (mut interval, mut has_failed) = (RETRY_DELAY, false);
        loop {
            let result = self.import(archive).await;
            interval = (interval * 2).min(MAX_IMPORT_INTERVAL);
            if let Err(error) = &result {
                interval = interval.min(IMPORT_RETRY_DELAY);
                if !has_failed {
                    tracing::warn!(error, "cannot copy the archive's audit entries to the shards; retrying");
                }
            }
            has_failed = result.is_err();
            sleep(interval).await;
        }
    }

    /// Copies the entries that were written below cluster version 6.
    async fn import(&self, archive: &Archive) -> Result<(), String> {
        let mut after = None;
        loop {
            let rows = archive.records("audit", after, IMPORT_BATCH).await;
            let rows = rows.map_err(|error| error.to_string())?;
            let Some(last) = rows.last() else { return Ok(()) };
            after = Some((last.at_ms, last.id.clone()));
            let entries: Vec<AuditEntry> = rows.iter().filter_map(AuditEntry::from_archive).collect();
            self.0.store.import(&entries).await.map_err(|error| error.to_string())?;
        }
    }
}
