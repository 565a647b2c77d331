//! Records a run's history in memory. The edges and the harness share one recorder.
//!
//! The simulation is single-threaded, so records are written in real order. A timestamp is the simulated millisecond
//! plus a counter in its nanosecond digits, which preserves the order within a millisecond.

use judge::history::{Backlog, ClockStall, Completion, Invocation, Nanos, Record};
use parking_lot::Mutex;
use std::{
    collections::BTreeSet,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

#[derive(Default)]
struct RecorderState {
    records: Vec<Record>,
    ms: u64,
    counter: i64,
    ops: u64,
    last_id: u64,
    clock_stalls: BTreeSet<(u32, u64)>,
    /// Backlogs already recorded, as (node, shard, leader epoch, auction).
    backlogs: BTreeSet<(u64, u32, (u64, u32), String)>,
}

/// A shared handle to the history recorder.
#[derive(Clone, Default)]
pub(crate) struct Recorder {
    state: Arc<Mutex<RecorderState>>,
    /// The global simulation time.
    now_ms: Arc<AtomicU64>,
}

/// An operation that has been invoked and has not completed.
pub(crate) struct PendingOp {
    p: u64,
    op: u64,
}

impl Recorder {
    pub(crate) fn set_now(&self, ms: u64) {
        self.now_ms.store(ms, Ordering::Relaxed);
    }

    pub(crate) fn now_ms(&self) -> u64 {
        self.now_ms.load(Ordering::Relaxed)
    }

    fn timestamp(&self, state: &mut RecorderState) -> Nanos {
        let ms = self.now_ms();
        if state.ms != ms {
            (state.ms, state.counter) = (ms, 0);
        }
        state.counter += 1;
        ms as i64 * 1_000_000 + state.counter
    }

    pub(crate) fn write(&self, record: impl FnOnce(Nanos) -> Record) {
        let mut state = self.state.lock();
        let t = self.timestamp(&mut state);
        state.records.push(record(t));
    }

    /// Allocates an id for a sequential client, a viewer or a subscription.
    pub(crate) fn next_id(&self) -> u64 {
        let mut state = self.state.lock();
        state.last_id += 1;
        state.last_id
    }

    pub(crate) fn ops(&self) -> u64 {
        self.state.lock().ops
    }

    pub(crate) fn invoke(&self, p: u64, inv: Invocation) -> PendingOp {
        let op = {
            let mut state = self.state.lock();
            state.ops += 1;
            state.ops
        };
        self.write(|t| Record::Invocation(Invocation { t, p, op, ..inv }));
        PendingOp { p, op }
    }

    pub(crate) fn complete(&self, pending: PendingOp, ret: Completion) {
        let PendingOp { p, op } = pending;
        self.write(|t| Record::Completion(Completion { t, p, op, ..ret }));
    }

    /// Records a clock stall, the first time that any viewer observes it.
    pub(crate) fn clock_stall(&self, shard: u32, stamp: u64, dms: u64) {
        let first = self.state.lock().clock_stalls.insert((shard, stamp));
        if first {
            self.write(|t| Record::ClockStall(ClockStall { t, node: 0, shard, dms }));
        }
    }

    /// Records an auction's backlog at a leader change, once per replica.
    pub(crate) fn backlog(&self, node: u64, shard: u32, b: &raft_store::EpochBacklog) {
        let (epoch, a) = ((b.epoch.term, b.epoch.sub_epoch), b.auction.to_string());
        let first = self.state.lock().backlogs.insert((node, shard, epoch, a.clone()));
        if first {
            let ((term, turn), base) = (epoch, b.base.0);
            let (ct, seq) = (b.watermark.0, b.seq);
            self.write(|t| {
                Record::Backlog(Backlog {
                    t,
                    node,
                    shard,
                    term,
                    turn,
                    base,
                    a,
                    ct,
                    seq,
                })
            });
        }
    }

    pub(crate) fn take(&self) -> Vec<Record> {
        std::mem::take(&mut self.state.lock().records)
    }
}
