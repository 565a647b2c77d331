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
struct Page {
    lines: Vec<Record>,
    ms: u64,
    within: i64,
    ops: u64,
    people: u64,
    held: BTreeSet<(u32, u64)>,
    /// Backlogs already recorded, as (node, shard, leader epoch, auction).
    behind: BTreeSet<(u64, u32, (u64, u32), String)>,
}

/// A shared handle to the history recorder.
#[derive(Clone, Default)]
pub(super) struct Pen {
    page: Arc<Mutex<Page>>,
    /// The global simulation time.
    now_ms: Arc<AtomicU64>,
}

/// An operation that has been invoked and has not completed.
pub(super) struct Called {
    p: u64,
    op: u64,
}

impl Pen {
    pub(super) fn set_now(&self, ms: u64) {
        self.now_ms.store(ms, Ordering::Relaxed);
    }

    pub(super) fn now_ms(&self) -> u64 {
        self.now_ms.load(Ordering::Relaxed)
    }

    fn moment(&self, page: &mut Page) -> Nanos {
        let ms = self.now_ms();
        if page.ms != ms {
            (page.ms, page.within) = (ms, 0);
        }
        page.within += 1;
        ms as i64 * 1_000_000 + page.within
    }

    pub(super) fn write(&self, record: impl FnOnce(Nanos) -> Record) {
        let mut page = self.page.lock();
        let t = self.moment(&mut page);
        page.lines.push(record(t));
    }

    /// Allocates an id for a sequential client, a viewer or a subscription.
    pub(super) fn person(&self) -> u64 {
        let mut page = self.page.lock();
        page.people += 1;
        page.people
    }

    pub(super) fn ops(&self) -> u64 {
        self.page.lock().ops
    }

    pub(super) fn call(&self, p: u64, inv: Invocation) -> Called {
        let op = {
            let mut page = self.page.lock();
            page.ops += 1;
            page.ops
        };
        self.write(|t| Record::Invocation(Invocation { t, p, op, ..inv }));
        Called { p, op }
    }

    pub(super) fn answer(&self, called: Called, ret: Completion) {
        let Called { p, op } = called;
        self.write(|t| Record::Completion(Completion { t, p, op, ..ret }));
    }

    /// Records a clock stall, the first time that any viewer observes it.
    pub(super) fn held(&self, shard: u32, stamp: u64, dms: u64) {
        let first = self.page.lock().held.insert((shard, stamp));
        if first {
            self.write(|t| Record::ClockStall(ClockStall { t, node: 0, shard, dms }));
        }
    }

    /// Records an auction's backlog at a leader change, once per replica.
    pub(super) fn behind(&self, node: u64, shard: u32, b: &raft_store::Behind) {
        let (office, a) = ((b.office.term, b.office.turn), b.auction.to_string());
        let first = self.page.lock().behind.insert((node, shard, office, a.clone()));
        if first {
            let ((term, turn), base) = (office, b.base.0);
            let (ct, seq) = (b.stamp.0, b.seq);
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

    pub(super) fn take(&self) -> Vec<Record> {
        std::mem::take(&mut self.page.lock().lines)
    }
}
