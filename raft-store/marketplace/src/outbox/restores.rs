//! The record that tells `commerce` that a shard was rewound, while the outside world remembers what happened since.

use super::{job_write, shard_partition};
use crate::record::{Change, RecordCommit, RecordTable, RecordWrite};
use alloc::{format, vec};
use auction::Shard;

/// The kind of the record of one restore. It is in the shard's own partition, and its name sorts like its epoch.
pub const RESTORE_KIND: &str = "restore";
/// The queue of the job that follows a restore.
pub const RESTORE_QUEUE: &str = "restores";
/// The type of that job.
pub const SHARD_RESTORED: &str = "shard.restored";

/// Records a restore or an unsafe recovery in the state that is about to be installed, so that no transaction can run
/// before it. `epoch` is the Unix time of the restore, and exceeds that of every earlier one. Needs cluster version 6.
///
/// A state does not say when it was captured. The latest start of one of its auctions is a lower bound for that time.
/// `cold_start_ms` is the latest start of those that are paged out, or 0.
pub fn record_restore(records: &mut RecordTable, auctions: &Shard, cold_start_ms: u64, shard: u32, epoch: u64) {
    let since_ms = latest_start_ms(auctions, u64::MAX).max(cold_start_ms);
    record_rewind(records, shard, epoch, since_ms);
}

/// The latest start before `cutoff_ms` of an auction that is in memory, or 0.
#[must_use]
pub fn latest_start_ms(auctions: &Shard, cutoff_ms: u64) -> u64 {
    let starts = auctions
        .views()
        .filter_map(|view| auctions.events(&view.id, 0, 1)?.first()?.at_ms);
    starts.filter(|at_ms| *at_ms < cutoff_ms).max().unwrap_or(0)
}

/// Writes the record and the job of a shard that has lost nothing from before `since_ms`.
pub fn record_rewind(records: &mut RecordTable, shard: u32, epoch: u64, since_ms: u64) {
    let Some(partition) = shard_partition(shard) else {
        return;
    };
    let since_ms = since_ms.min(epoch);
    let value = format!(r#"{{"epoch":{epoch},"since_ms":{since_ms}}}"#);
    let restore = RecordWrite {
        kind: RESTORE_KIND.into(),
        name: format!("{epoch:016}"),
        if_version: None,
        change: Change::Put(value.as_bytes().into()),
    };
    records.apply(&RecordCommit {
        partition,
        writes: vec![restore, job_write(RESTORE_QUEUE, SHARD_RESTORED)],
    });
}
