//! The record that tells `commerce` that a shard was rewound, while the outside world remembers what happened since.

use super::{
    JOB_KIND, MIGRATION_QUEUE, after_recovery, is_enabled, job_value, job_write, queue_and_type, shard_partition,
    wake_all_shows,
};
use crate::record::{Change, RecordCommit, RecordTable, RecordWrite};
use alloc::{collections::BTreeSet, format, string::String, sync::Arc, vec, vec::Vec};
use auction::{AuctionId, AuctionView, Event, Outcome, Phase, Shard, ShardTime};

/// The kind of the record of one restore. It is in the shard's own partition, and its name sorts like its epoch.
pub const RESTORE_KIND: &str = "restore";
/// The queue of the job that follows a restore.
pub const RESTORE_QUEUE: &str = "restores";
/// The type of that job.
pub const SHARD_RESTORED: &str = "shard.restored";
/// The type of the job that takes the place of `shard.upgraded` after a restore of all shards to one moment.
pub const VERIFY_CUT: &str = "sales.verify_cut";
/// How many of a shard's sales that job compares with their sellers' records.
const VERIFIED_SALES: usize = 64;

/// The auctions of a shard that sold last.
#[derive(Clone, Debug, Default)]
pub struct LatestSales(BTreeSet<(ShardTime, AuctionId)>);

impl LatestSales {
    /// Adds an auction if it has sold, and forgets the oldest one beyond the limit.
    pub fn note(&mut self, view: &AuctionView, events: &[Arc<Event>]) {
        if let (Phase::Closed(Outcome::Sold), Some(close)) = (view.phase, events.last()) {
            self.0.insert((close.shard_time, view.id.clone()));
        }
        if self.0.len() > VERIFIED_SALES {
            self.0.pop_first();
        }
    }
}

/// A shard's part in a restore of all shards to one moment.
#[derive(Clone, Debug, Default)]
pub struct ConsistentCut {
    /// Equal for all shards of one restore. The moment would not do: two restores of it diverge as soon as they serve.
    pub id: u64,
    /// The latest start of an auction that is paged out, or 0.
    pub cold_start_ms: u64,
    /// The latest sales that are paged out.
    pub cold_sales: LatestSales,
}

/// Takes the place of [`after_recovery`] and [`record_restore`], and spares the cluster the scan of all its sales. A
/// state from before the outbox, or with an unfinished scan, gets the scan all the same.
pub fn record_cut(records: &mut RecordTable, auctions: &Shard, cut: ConsistentCut, shard: u32, epoch: u64) {
    let since_ms = latest_start_ms(auctions, u64::MAX).max(cut.cold_start_ms);
    let is_scanning = records
        .of_kind(JOB_KIND)
        .any(|job| queue_and_type(&job.name).0 == MIGRATION_QUEUE);
    if is_scanning || !is_enabled(records) {
        after_recovery(records, shard);
        record_rewind(records, shard, epoch, since_ms);
        return;
    }
    let mut sales = cut.cold_sales;
    for view in auctions.views() {
        sales.note(&view, auctions.events(&view.id, 0, usize::MAX).unwrap_or_default());
    }
    // An id has no character that JSON escapes.
    let sales: Vec<String> = sales.0.iter().map(|(_, auction)| format!(r#""{auction}""#)).collect();
    let body = format!(r#"{{"failures":0,"data":{{"sales":[{}]}}}}"#, sales.join(","));
    let mut writes = restore_writes(epoch, since_ms, Some(cut.id));
    writes.push(RecordWrite {
        change: Change::Put(job_value(0, body.as_bytes())),
        ..job_write(MIGRATION_QUEUE, VERIFY_CUT)
    });
    commit(records, shard, writes);
    wake_all_shows(records);
}

/// Records a restore or an unsafe recovery in the state that is about to be installed, so that no transaction can run
/// before it. `epoch` is the Unix time of the restore, and exceeds that of every earlier one.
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
    commit(records, shard, restore_writes(epoch, since_ms, None));
}

fn restore_writes(epoch: u64, since_ms: u64, cut: Option<u64>) -> Vec<RecordWrite> {
    let since_ms = since_ms.min(epoch);
    let cut = cut.map(|id| format!(r#","cut":{id}"#)).unwrap_or_default();
    let value = format!(r#"{{"epoch":{epoch},"since_ms":{since_ms}{cut}}}"#);
    let restore = RecordWrite {
        kind: RESTORE_KIND.into(),
        name: format!("{epoch:016}"),
        if_version: None,
        change: Change::Put(value.as_bytes().into()),
    };
    vec![restore, job_write(RESTORE_QUEUE, SHARD_RESTORED)]
}

fn commit(records: &mut RecordTable, shard: u32, writes: Vec<RecordWrite>) {
    if let Some(partition) = shard_partition(shard) {
        records.apply(&RecordCommit { partition, writes });
    }
}
