//! What a shard knows about its own restores. `marketplace::outbox` writes the record before the shard serves anything.

use super::Context;
use crate::{
    ports::Consistency,
    records::{Erasure, Export, Page, RecordKind, Retention, Stored},
};
use auction::Id;
use commerce_types::error::Result;
use marketplace::outbox::shard_partition;
use serde::{Deserialize, Serialize};

/// A restore or an unsafe recovery of one shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Restore {
    /// The Unix time at which it was made. It exceeds that of every earlier restore.
    pub epoch: u64,
    /// The shard has lost nothing from before this Unix time.
    pub since_ms: u64,
    /// The card processor's charges since then have been compared with the shard's orders.
    #[serde(default)]
    pub is_scanned: bool,
    /// When the shard's jobs first ran again, which a pause delays.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub resumed_ms: Option<u64>,
    /// Equal in all shards that were restored together to one moment.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cut: Option<u64>,
}

impl RecordKind for Restore {
    const KIND: &'static str = "restore";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("belongs to a shard");
    const ERASURE: Erasure = Erasure::Keep("holds no personal data");
    const RETENTION: Retention = Retention::Permanent;
}

/// A number above all that a partition's counter has reached in any history before `at_ms`, given fewer than a million
/// numbers a second. It has 16 digits, and is exact in JavaScript.
pub(super) fn sequence_floor(at_ms: u64) -> u64 {
    at_ms.saturating_mul(1_000)
}

impl Context {
    /// The latest restore of a partition's shard. A deposed leader has it too, because a restore replaces all replicas.
    /// After a rollback of the site, a leader runs no job until it has the record.
    #[erased::boxed]
    pub async fn last_restore(&self, partition: &Id) -> Result<Option<Restore>> {
        Ok(self.stored_restore(partition).await?.map(|(_, stored)| stored.value))
    }

    /// The record of that restore, with the shard's own partition, which holds it.
    async fn stored_restore(&self, partition: &Id) -> Result<Option<(Id, Stored<Restore>)>> {
        let Some(shard) = shard_partition(self.ports.cluster.shard_number(partition)) else {
            return Ok(None);
        };
        let records = self.records.with_consistency(Consistency::Leader);
        let last = records.list::<Restore>(&shard, Page::last(1)).await?.pop();
        Ok(last.map(|stored| (shard, stored)))
    }

    /// When a partition's shard resumed after its latest restore. The first call records the time, so only a job that
    /// waits during a pause may call this.
    #[erased::boxed]
    pub async fn resumed_after_restore_ms(&self, partition: &Id) -> Result<Option<u64>> {
        let Some((shard, mut stored)) = self.stored_restore(partition).await? else {
            return Ok(None);
        };
        let restore = &mut stored.value;
        if restore.resumed_ms.is_none() {
            restore.resumed_ms = Some(self.now_ms());
            // After a conflict, a later call records a later time, which only gives buyers longer.
            self.records
                .put_if(&shard, &stored.name, &*restore, stored.version)
                .await?;
        }
        Ok(Some(restore.resumed_ms.unwrap_or(0).max(restore.epoch)))
    }
}
