//! One pass over a group's viewers, with one non-blocking write for each.
//!
//! Up to one worker task per core claims slices of the viewers. A write takes some microseconds, and a hundred in a row
//! would delay other tasks, such as another auction's bid or close, so a worker yields after each slice.

use super::{Group, member::Member};
use crate::room::event_buffer::{Cursor, Head, ReadOutcome, ReadRequest};
use bytes::Bytes;
use parking_lot::Mutex;
use router_core::{metrics, util::frame_buffer::FrameBuffer};
use std::{
    collections::{HashMap, HashSet},
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};
use tokio::{
    runtime::Handle,
    task::{self, JoinSet, coop},
    time::Instant,
};

/// Viewers served between two yields, which is a fraction of a millisecond of writes.
pub(super) const SLICE_LEN: usize = 16;
const MAX_SLICE_LEN: usize = 512;
/// While a yield takes longer than this, the slice length doubles.
const LAG_THRESHOLD: Duration = Duration::from_millis(2);
/// Fewer viewers are not worth waking another core for.
const VIEWERS_PER_WORKER: usize = 256;
/// Distinct cursors whose bytes a round keeps.
const CACHED_DELIVERIES: usize = 64;

/// What takes a viewer from one cursor to the round's head.
struct Delivery {
    from: Cursor,
    to: Cursor,
    bytes: Bytes,
    frames: u64,
    outcome: ReadOutcome,
    /// Users who need other bytes, because sampling withheld a chat message of theirs.
    authors: HashSet<u64>,
}

pub(super) struct Round {
    group: Arc<Group>,
    head: Head,
    first_slot: usize,
    /// The number of slots when the round began. Viewers that join later read for themselves.
    slots: usize,
    /// Slots that workers have claimed, counted from `first_slot`.
    claimed: AtomicUsize,
    deliveries: Mutex<HashMap<Cursor, Arc<Delivery>>>,
}

impl Round {
    pub(super) fn new(group: Arc<Group>, first_slot: usize) -> Round {
        // In this order, a viewer that the round leaves out has joined after `head`.
        let head = group.buffers.lock().head();
        let slots = group.members.read().slots.len();
        Round {
            group,
            head,
            first_slot,
            slots,
            claimed: AtomicUsize::new(0),
            deliveries: Mutex::default(),
        }
    }

    /// The first slot that no worker has claimed.
    pub(super) fn next_slot(&self) -> usize {
        let claimed = self.claimed.load(Ordering::Relaxed).min(self.slots);
        (self.first_slot + claimed) % self.slots.max(1)
    }

    /// Serves all viewers. If the future is dropped, each worker stops after its current slice.
    pub(super) async fn run(self: &Arc<Self>) {
        let cores = Handle::current().metrics().num_workers();
        let mut workers = JoinSet::new();
        // Tokio's cooperative budget would make a writable socket look full. The workers yield by themselves.
        for _ in 1..cores.min(self.group.len().div_ceil(VIEWERS_PER_WORKER)) {
            let round = self.clone();
            workers.spawn(coop::unconstrained(async move { round.work().await }));
        }
        coop::unconstrained(self.work()).await;
        while workers.join_next().await.is_some() {}
    }

    async fn work(&self) {
        let (mut slice, mut slice_len) = (Vec::new(), SLICE_LEN);
        let mut latest = None;
        loop {
            let has_more = self.claim(slice_len, &mut slice);
            let frames: u64 = slice.drain(..).map(|member| self.serve(&member, &mut latest)).sum();
            metrics::sent(frames);
            if !has_more {
                return;
            }
            let began = Instant::now();
            task::yield_now().await;
            // On a saturated node, longer slices keep the last viewer from waiting through a hundred yields.
            slice_len = if began.elapsed() > LAG_THRESHOLD {
                (slice_len * 2).min(MAX_SLICE_LEN)
            } else {
                SLICE_LEN
            };
        }
    }

    /// Claims the members of the next `len` slots, skipping vacant stretches. Returns whether slots remain.
    fn claim(&self, len: usize, slice: &mut Vec<Arc<Member>>) -> bool {
        let members = self.group.members.read();
        loop {
            let from = self.claimed.fetch_add(len, Ordering::Relaxed);
            let to = (from + len).min(self.slots);
            slice.extend((from..to).filter_map(|n| members.slots[(self.first_slot + n) % self.slots].clone()));
            if to == self.slots || !slice.is_empty() {
                return to < self.slots;
            }
        }
    }

    /// Writes to one viewer or hands it over to its session, and returns the number of frames written. `latest` is the
    /// worker's previous delivery, which nearly always fits again.
    fn serve(&self, member: &Member, latest: &mut Option<Arc<Delivery>>) -> u64 {
        let mut progress = member.progress.lock();
        if progress.is_handed_over {
            return 0;
        }
        if !progress.awaits_snapshot {
            latest.take_if(|delivery| delivery.from != progress.cursor);
            let shared: &Delivery = latest.get_or_insert_with(|| self.shared_delivery(progress.cursor));
            let author = progress.author.filter(|author| shared.authors.contains(author));
            let personal = author.map(|author| self.delivery(progress.cursor, Some(author)));
            let delivery = personal.as_ref().unwrap_or(shared);
            if !delivery.outcome.snapshot && (delivery.frames == 0 || member.outlet.try_write(&delivery.bytes)) {
                progress.cursor = delivery.to;
                if delivery.outcome.skipped > 0 {
                    metrics::chat_skipped(delivery.outcome.skipped);
                }
                return delivery.frames;
            }
        }
        progress.is_handed_over = true;
        member.outlet.wake();
        0
    }

    fn shared_delivery(&self, from: Cursor) -> Arc<Delivery> {
        let mut deliveries = self.deliveries.lock();
        if deliveries.len() >= CACHED_DELIVERIES && !deliveries.contains_key(&from) {
            deliveries.clear();
        }
        let entry = deliveries.entry(from).or_insert_with(|| {
            let mut delivery = self.delivery(from, None);
            delivery.authors = self.group.buffers.lock().withheld_authors(&from, &delivery.to);
            Arc::new(delivery)
        });
        entry.clone()
    }

    fn delivery(&self, from: Cursor, author: Option<u64>) -> Delivery {
        let (mut to, mut out) = (from, FrameBuffer::default());
        let request = ReadRequest {
            author,
            ..self.group.request()
        };
        let outcome = self.group.read(&mut to, &self.head, request, &mut out);
        Delivery {
            from,
            to,
            bytes: out.bytes.into(),
            frames: out.frames,
            outcome,
            authors: HashSet::new(),
        }
    }
}
