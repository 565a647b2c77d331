//! Copies audit entries from the two places that a backup does not cover: the cluster map and the archive.
//!
//! Every shard node copies what it has. An entry keeps its time and id, so it is listed once however often it is copied.

use super::{
    entry::AuditEntry,
    log::{AuditLog, RETRY_DELAY},
    store::COPY_SHARD,
};
use archive::Archive;
use placement::{ClusterMap, ReplicaId};
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use tokio::{sync::watch, time::sleep};

/// The map keeps 128 entries, and a restore of all shards adds more than that before any shard can take them.
const MAX_MAP_ENTRIES: usize = 4_096;
const IMPORT_BATCH: usize = 100;
/// The archive's write queue can still hold entries of an earlier release, which it adds after a scan. The scan is
/// therefore repeated, at intervals that double up to this one.
const MAX_IMPORT_INTERVAL: Duration = Duration::from_secs(3_600);
const IMPORT_RETRY_DELAY: Duration = Duration::from_secs(30);

/// The cluster map's entries that this node has seen.
#[derive(Default)]
struct MapEntries {
    by_version: BTreeMap<u64, AuditEntry>,
    copied_version: u64,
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
        if is_restored {
            self.copied_version = 0;
        }
        self.replicas = replicas;
    }

    /// Cancel safe.
    async fn copy_new(&mut self, log: &AuditLog) {
        for (version, entry) in self.by_version.range(self.copied_version + 1..) {
            while log.0.store.copy(entry).await.is_err() {
                sleep(RETRY_DELAY).await;
            }
            self.copied_version = *version;
        }
    }
}

impl AuditLog {
    /// Runs until the map's sender is dropped.
    #[erased::boxed]
    pub async fn copy_entries(self, mut map: watch::Receiver<Arc<ClusterMap>>, archive: Option<Archive>) {
        // Until then, an earlier release may lead the shard, or be returned to.
        let is_migrated = |map: &Arc<ClusterMap>| map.shards > 0 && !map.run_state.is_migrating;
        if map.wait_for(is_migrated).await.is_err() {
            return;
        }
        let import = async {
            match archive {
                Some(archive) => self.import_forever(&archive).await,
                None => std::future::pending().await,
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

    /// Copies the entries that the archive took until cluster version 6.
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
