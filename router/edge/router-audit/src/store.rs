//! The audit entries in the shards.
//!
//! The log is striped over the own partitions of the first [`STRIPES`] shards. An entry has a unique name, so
//! writers share no head record and any stripe can take it. An action's entry is written twice: provisionally, and then
//! with its outcome. A list merges the stripes, and keeps the final version of each name.

use super::entry::{AuditEntry, AuditKind, AuditRecord};
use archive::Cursor;
use auction::Id;
use commerce_core::records::{Erasure, Export, Page, RecordKind, Retention};
use commerce_core::{
    ports::Cluster,
    records::{RecordStore, kind::encode},
};
use commerce_types::{
    error::{Error, Result},
    ids::{short_hash, stable_hash},
};
use futures_util::future::{select_ok, try_join_all};
use marketplace::{
    outbox::shard_partition,
    record::{Change, RecordWrite},
};
use placement::ShardId;
use serde::{Deserialize, Serialize};
use std::{sync::Arc, time::Duration};
use tokio::time::{sleep, timeout};

/// Part of the stored format: lowering it would hide entries.
const STRIPES: u32 = 8;
/// The stripe of the entries that are copied from the cluster map or the archive. A fixed one lets a node see what
/// another has copied.
pub(super) const COPY_SHARD: ShardId = ShardId(1);

/// Marks a batch of the archive's entries as copied. Its name is a hash of their names.
#[derive(Serialize, Deserialize)]
pub(super) struct ImportedBatch {}

impl RecordKind for ImportedBatch {
    const KIND: &'static str = "audit_import";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("only a marker");
    const ERASURE: Erasure = Erasure::Keep("only a marker");
    const RETENTION: Retention = Retention::Permanent;
}

pub struct AuditStore {
    pub cluster: Arc<dyn Cluster>,
    records: RecordStore,
    /// The time within which an append must succeed.
    deadline: Duration,
}

fn partition(shard: u32) -> Result<Id> {
    shard_partition(shard).ok_or_else(|| Error::Unavailable(format!("shard {shard} has no partition")))
}

/// An unconditional write. A name has one final value, so a repeat changes nothing.
fn put<T: RecordKind>(name: String, value: &T) -> Result<RecordWrite> {
    Ok(RecordWrite {
        kind: T::KIND.into(),
        name,
        if_version: None,
        change: Change::Put(encode(value)?),
    })
}

impl AuditStore {
    pub fn new(cluster: Arc<dyn Cluster>, deadline: Duration) -> AuditStore {
        AuditStore {
            records: RecordStore::new(cluster.clone()),
            cluster,
            deadline,
        }
    }

    fn stripes(&self) -> u32 {
        self.cluster.shard_count().clamp(1, STRIPES)
    }

    /// Commits an entry. The write is hedged: each tenth of the deadline without success adds another stripe.
    #[erased::boxed]
    pub async fn append(&self, entry: &AuditEntry) -> Result<()> {
        let write = &RecordWrite {
            // A delayed attempt must not replace the final version.
            if_version: entry.is_provisional().then_some(0),
            ..put(entry.name(), &entry.record)?
        };
        let stripes = self.stripes();
        let first = (stable_hash(&entry.id) % u64::from(stripes)) as u32;
        let attempts = (0..stripes).map(|turn| {
            Box::pin(async move {
                if turn > 0 {
                    sleep(self.deadline / 10 * turn).await;
                }
                let partition = partition((first + turn) % stripes + 1)?;
                self.records.commit(&partition, vec![write.clone()]).await
            })
        });
        let committed = timeout(self.deadline, select_ok(Vec::from_iter(attempts))).await;
        committed.map_err(|_| Error::Timeout)?.map(drop)
    }

    /// Stores an entry that other nodes copy too, unless it is there already.
    pub(super) async fn copy(&self, entry: &AuditEntry) -> Result<()> {
        let partition = partition(COPY_SHARD.0)?;
        self.records.put(&partition, &entry.name(), &entry.record).await
    }

    /// Stores a batch of the archive's entries in one commit, unless it is there already.
    pub(super) async fn import(&self, entries: &[AuditEntry]) -> Result<()> {
        let partition = partition(COPY_SHARD.0)?;
        let batch = short_hash(&entries.iter().map(AuditEntry::name).collect::<String>(), 16);
        if self.records.get::<ImportedBatch>(&partition, &batch).await?.is_some() {
            return Ok(());
        }
        let mut writes = vec![put(batch, &ImportedBatch {})?];
        for entry in entries {
            writes.push(put(entry.name(), &entry.record)?);
        }
        self.records.commit(&partition, writes).await.map(drop)
    }

    /// Up to `limit` entries after a position, newest first. It reads at most `limit` records for each stripe and
    /// kind, and fails unless every stripe responds.
    #[erased::boxed]
    pub async fn list(&self, only: Option<AuditKind>, after: Option<&Cursor>, limit: usize) -> Result<Vec<AuditEntry>> {
        let mut reads = Vec::new();
        for kind in AuditKind::ALL {
            if only.is_none_or(|only| only == kind) {
                reads.extend((1..=self.stripes()).map(|shard| self.list_stripe(shard, kind, after, limit)));
            }
        }
        let mut entries: Vec<AuditEntry> = try_join_all(reads).await?.into_iter().flatten().collect();
        entries.sort_by(|a, b| (a.sort_key(), a.is_provisional()).cmp(&(b.sort_key(), b.is_provisional())));
        entries.dedup_by(|a, b| a.sort_key() == b.sort_key());
        entries.truncate(limit);
        Ok(entries)
    }

    async fn list_stripe(
        &self,
        shard: u32,
        kind: AuditKind,
        after: Option<&Cursor>,
        limit: usize,
    ) -> Result<Vec<AuditEntry>> {
        let (partition, start) = (partition(shard)?, kind.name_at(after));
        let page = Page {
            after: Some(&start),
            limit,
            descending: false,
        };
        let records = self.records.list::<AuditRecord>(&partition, page).await?.into_iter();
        Ok(records.map_while(|one| AuditEntry::from_stored(kind, one)).collect())
    }
}
