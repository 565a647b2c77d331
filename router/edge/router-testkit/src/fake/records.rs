//! Test controls for the fake cluster's records and jobs.

use super::{Fake, id};
use commerce_core::testing::MemoryShard;
use marketplace::{
    outbox,
    record::{Change, Record, RecordCommit, RecordWrite},
};
use serde_json::Value;

fn put(kind: &str, partition: &str, name: &str, value: &Value) -> RecordCommit {
    let write = RecordWrite {
        kind: kind.into(),
        name: name.into(),
        if_version: None,
        change: Change::Put(value.to_string().into_bytes().into()),
    };
    RecordCommit {
        partition: id(partition),
        writes: vec![write],
    }
}

/// Both shards' markers in one commit, because the shards share a table. A shard whose marker is not its first commit
/// counts as upgraded, and starts a scan of all sales five seconds later.
fn outbox_markers() -> RecordCommit {
    let mut both = outbox::marker_commit(1).unwrap();
    let RecordCommit { partition, writes } = outbox::marker_commit(2).unwrap();
    for write in writes {
        both.writes.push(write.in_partition(&partition));
    }
    both
}

/// The auctions and records at one moment.
pub struct Backup {
    shard: MemoryShard,
    now: auction::ShardTime,
}

impl Fake {
    pub fn back_up(&self) -> Backup {
        let inner = self.inner.lock();
        Backup {
            shard: inner.shard.clone(),
            now: inner.now,
        }
    }

    /// Restores both shards from a backup. The wall clock keeps running.
    pub fn rewind(&self, backup: &Backup) {
        self.restore();
        let mut inner = self.inner.lock();
        let mut shard = backup.shard.clone();
        for number in 1..=2 {
            shard.mark_restored(number, None, inner.wall_ms());
        }
        inner.shard = shard;
        inner.now = backup.now;
        inner.wake_job_runners();
    }

    /// Blocks queries of one partition's records. `None` releases them.
    pub fn block_partition(&self, partition: Option<&str>) {
        self.blocked_partition.send_replace(partition.map(id));
    }

    /// Commits the shards' outbox markers, as their leaders do before any other write.
    pub fn start_outbox(&self) {
        let mut inner = self.inner.lock();
        assert!(inner.shard.commit(&outbox_markers()));
        inner.wake_job_runners();
    }

    /// Lets the edges run the outbox's jobs, and gives events a wall time.
    pub fn run_jobs(&self) {
        let mut inner = self.inner.lock();
        inner.runs_jobs = true;
        inner.wake_job_runners();
    }

    /// Waits until no job is due.
    pub async fn finish_jobs(&self) {
        let mut changes = self.inner.lock().job_changes.subscribe();
        let is_idle = || {
            let inner = self.inner.lock();
            let is_idle = inner.shard.records.due_jobs(inner.wall_ms(), 1).jobs.is_empty();
            assert!(is_idle || inner.runs_jobs, "call `run_jobs` before `finish_jobs`");
            is_idle
        };
        while !is_idle() {
            changes.changed().await.unwrap();
        }
    }

    /// Waits until an edge has started both shards' migrations, which it does even while no job runs.
    pub async fn wait_until_migrations_started(&self) {
        let mut changes = self.inner.lock().job_changes.subscribe();
        let has_started = |kind: &str| self.inner.lock().shard.records.of_kind(kind).count() == 2;
        while !(has_started("ledger_migration") && has_started("order_key_backfill")) {
            changes.changed().await.unwrap();
        }
    }

    /// Advances the wall clock, which orders and jobs use.
    pub fn skip_wall_time(&self, ms: u64) {
        let mut inner = self.inner.lock();
        inner.skipped_ms += ms;
        inner.wake_job_runners();
    }

    pub fn record_reads(&self) -> usize {
        self.inner.lock().record_reads
    }

    /// Gives the records' background work to the edge's node, or takes it away.
    pub fn lead_records(&self, leads: bool) {
        let mut inner = self.inner.lock();
        inner.leads_records = leads;
        inner.wake_job_runners();
    }

    /// Writes a record as an earlier release may have left it. It schedules no job.
    pub fn put_record(&self, kind: &str, partition: &str, name: &str, value: &Value) {
        self.inner
            .lock()
            .shard
            .records
            .apply(&put(kind, partition, name, value));
    }

    /// Deletes all records of these kinds, which leaves the data of a release that did not write them.
    pub fn remove_records(&self, kinds: &[&str]) {
        let mut inner = self.inner.lock();
        let found: Vec<Record> = kinds
            .iter()
            .flat_map(|kind| inner.shard.records.of_kind(kind))
            .cloned()
            .collect();
        for record in found {
            let delete = RecordWrite {
                kind: record.kind,
                name: record.name,
                if_version: None,
                change: Change::Delete,
            };
            inner.shard.records.apply(&RecordCommit {
                partition: record.partition,
                writes: vec![delete],
            });
        }
    }

    /// The values of all records of one kind.
    pub fn stored(&self, kind: &str) -> Vec<Value> {
        let inner = self.inner.lock();
        let records = inner.shard.records.of_kind(kind);
        records
            .map(|record| serde_json::from_slice(&record.value).unwrap())
            .collect()
    }

    /// Writes a show, which schedules its jobs.
    pub fn put_show(&self, show: &str, value: &Value) {
        let mut inner = self.inner.lock();
        assert!(inner.shard.commit(&put("show", show, "show", value)));
        inner.wake_job_runners();
    }
}
