//! Appends records to the history from any task, and allocates process, operation and connection ids.

use crate::harness::clock;
use judge::history::{Backlog, ClockStall, Completion, Invocation, Record, Writer};
use parking_lot::Mutex;
use std::{
    collections::BTreeSet,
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

    /// Syncs and closes the history. Later writes are ignored.
    pub(crate) fn finish(&self) -> std::io::Result<()> {
        self.writer.lock().take().map_or(Ok(()), Writer::finish)
    }
}
