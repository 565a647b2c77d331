//! Appends records to the history from any task, and allocates process, operation and connection ids.

use harness::clock;
use judge::history::{AcknowledgedWrite, Backlog, ClockStall, Completion, Invocation, Nanos, Record, Writer};
use parking_lot::Mutex;
use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
    sync::atomic::{AtomicU64, Ordering},
};

/// The history writer that all tasks of a run share.
pub(crate) struct Recorder {
    writer: Mutex<Option<Writer>>,
    ops: AtomicU64,
    processes: AtomicU64,
    connections: AtomicU64,
    /// Clock stalls already recorded, by (shard, shard time). Every auction of the shard reports the same stall.
    stalls: Mutex<BTreeSet<(u32, u64)>>,
    /// Backlogs already recorded, by (node, shard, leader epoch, auction).
    backlogs: Mutex<BTreeSet<(u64, u32, (u64, u32), String)>>,
    /// Present while writes are tracked for a disaster.
    inventory: Mutex<Option<Inventory>>,
}

/// What the clients have written, so that a restored cluster can be searched for it.
#[derive(Default)]
pub(crate) struct Inventory {
    /// The seller's token for each auction.
    pub(crate) sellers: BTreeMap<String, String>,
    facts: Vec<String>,
}

impl Inventory {
    /// The subjects of the facts of one kind.
    pub(crate) fn subjects(&self, kind: &str) -> BTreeSet<&str> {
        let facts = self.facts.iter().filter_map(|fact| fact.split_once(' '));
        let of_kind = facts.filter(|(other, _)| *other == kind);
        of_kind.filter_map(|(_, rest)| rest.split(' ').next()).collect()
    }
}

/// An operation whose invocation is recorded and whose completion is not.
pub(crate) struct PendingOp {
    p: u64,
    op: u64,
}

impl Recorder {
    pub(crate) fn create(path: &Path) -> std::io::Result<Recorder> {
        let writer = Mutex::new(Some(Writer::create(path)?));
        let (ops, processes, connections) = (AtomicU64::new(0), AtomicU64::new(0), AtomicU64::new(0));
        Ok(Recorder {
            writer,
            ops,
            processes,
            connections,
            stalls: Mutex::default(),
            backlogs: Mutex::default(),
            inventory: Mutex::default(),
        })
    }

    /// Allocates a process id. It is valid until one of its operations has an unknown outcome.
    pub(crate) fn new_process(&self) -> u64 {
        self.processes.fetch_add(1, Ordering::Relaxed) + 1
    }

    /// Allocates an id for a viewer's connection.
    pub(crate) fn new_connection(&self) -> u64 {
        self.connections.fetch_add(1, Ordering::Relaxed) + 1
    }

    pub(crate) fn ops(&self) -> u64 {
        self.ops.load(Ordering::Relaxed)
    }

    pub(crate) fn write(&self, record: &Record) {
        if let Some(writer) = self.writer.lock().as_mut()
            && let Err(error) = writer.write(record)
        {
            tracing::error!(%error, "failed to write the history");
        }
    }

    /// Records an invocation. Call it just before sending the request.
    pub(crate) fn invoke(&self, p: u64, inv: Invocation) -> PendingOp {
        let op = self.ops.fetch_add(1, Ordering::Relaxed) + 1;
        self.write(&Record::Invocation(Invocation {
            t: clock::now(),
            p,
            op,
            ..inv
        }));
        PendingOp { p, op }
    }

    /// Records a completion. Call it just after parsing the response.
    pub(crate) fn complete(&self, pending: PendingOp, ret: Completion) {
        self.write(&Record::Completion(Completion {
            t: clock::now(),
            p: pending.p,
            op: pending.op,
            ..ret
        }));
    }

    /// Records a clock stall, unless another viewer has already reported it.
    pub(crate) fn record_stall(&self, t: i64, shard: u32, shard_time: u64, dms: u64) {
        if self.stalls.lock().insert((shard, shard_time)) {
            self.write(&Record::ClockStall(ClockStall { t, node: 0, shard, dms }));
        }
    }

    /// Records a backlog, once per replica.
    pub(crate) fn record_backlog(&self, backlog: Backlog) {
        let epoch = (backlog.term, backlog.turn);
        let key = (backlog.node, backlog.shard, epoch, backlog.a.clone());
        if self.backlogs.lock().insert(key) {
            self.write(&Record::Backlog(backlog));
        }
    }

    /// Starts to record `write` records.
    pub(crate) fn track_writes(&self) {
        *self.inventory.lock() = Some(Inventory::default());
    }

    /// Stops recording `write` records.
    pub(crate) fn take_inventory(&self) -> Inventory {
        self.inventory.lock().take().unwrap_or_default()
    }

    /// Records that a request has made `fact` true. Call it just after parsing the response.
    pub(crate) fn acknowledge(&self, began: Nanos, fact: String) {
        self.record_write(Some(began), fact);
    }

    /// Records that the seller with `token` has created the auction `a`.
    pub(crate) fn acknowledge_lot(&self, began: Nanos, a: &str, token: &str) {
        self.acknowledge(began, format!("created {a}"));
        if let Some(inventory) = self.inventory.lock().as_mut() {
            inventory.sellers.insert(a.into(), token.into());
        }
    }

    /// Records a fact that the cluster has made true by itself, such as a close.
    pub(crate) fn observe(&self, fact: String) {
        self.record_write(None, fact);
    }

    fn record_write(&self, t: Option<Nanos>, fact: String) {
        if let Some(inventory) = self.inventory.lock().as_mut() {
            inventory.facts.push(fact.clone());
            let until = clock::now();
            self.write(&Record::AcknowledgedWrite(AcknowledgedWrite { t, until, fact }));
        }
    }

    /// Syncs and closes the history. Later writes are ignored.
    pub(crate) fn finish(&self) -> std::io::Result<()> {
        self.writer.lock().take().map_or(Ok(()), Writer::finish)
    }
}
