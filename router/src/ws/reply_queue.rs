//! The queue of verdicts and other replies that helper tasks leave for a session.
//!
//! Replies are never dropped silently. On overflow the connection is closed with 4408, and the client reconnects and
//! retries with the same ids.

use crate::room::{Seat, Start};
use axum::extract::ws::Utf8Bytes;
use parking_lot::Mutex;
use std::{
    collections::VecDeque,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
};
use tokio::sync::Notify;

pub(super) enum Item {
    Frame(Utf8Bytes),
    Ping,
    /// A join succeeded.
    Seated {
        join: u64,
        seat: Box<Seat>,
        frames: Vec<Utf8Bytes>,
    },
    /// A join failed. The error frame is queued separately.
    Refused {
        join: u64,
    },
    /// The snapshot for a lagging viewer.
    Snapshot {
        join: u64,
        start: Option<Start>,
    },
}

#[derive(Default)]
struct Waiting {
    items: VecDeque<Item>,
    bytes: usize,
}

pub(super) struct Inbox {
    /// Notified by both helper tasks and rooms.
    pub(super) wake: Arc<Notify>,
    waiting: Mutex<Waiting>,
    bytes_max: usize,
    /// In-flight bids.
    pub(super) bids: Arc<AtomicUsize>,
    /// In-flight joins.
    pub(super) joins: Arc<AtomicUsize>,
}

impl Inbox {
    pub(super) fn new(bytes_max: usize) -> Inbox {
        Inbox {
            wake: Arc::default(),
            waiting: Mutex::default(),
            bytes_max,
            bids: Arc::default(),
            joins: Arc::default(),
        }
    }

    pub(super) fn push(&self, frame: Utf8Bytes) {
        self.put(Item::Frame(frame));
    }

    /// Queues a frame without a wake-up. For the session's own task, which drains the queue before it sleeps.
    pub(super) fn push_own(&self, frame: Utf8Bytes) {
        self.keep(Item::Frame(frame));
    }

    pub(super) fn ping(&self) {
        self.put(Item::Ping);
    }

    pub(super) fn put(&self, item: Item) {
        self.keep(item);
        self.wake.notify_one();
    }

    fn keep(&self, item: Item) {
        let mut waiting = self.waiting.lock();
        // Only frames can pile up. There is at most one join or snapshot per subscription.
        if let Item::Frame(frame) = &item {
            waiting.bytes += frame.len();
        }
        if waiting.bytes <= self.bytes_max {
            waiting.items.push_back(item);
        }
    }

    /// Whether a reply did not fit, in which case the session must close.
    pub(super) fn overflown(&self) -> bool {
        self.waiting.lock().bytes > self.bytes_max
    }

    pub(super) fn take(&self) -> VecDeque<Item> {
        let mut waiting = self.waiting.lock();
        waiting.bytes = 0;
        std::mem::take(&mut waiting.items)
    }
}

/// Counts one in-flight operation against a limit, until it is dropped.
pub(super) struct OnItsWay(Arc<AtomicUsize>);

impl OnItsWay {
    pub(super) fn begin(count: &Arc<AtomicUsize>, max: usize) -> Option<OnItsWay> {
        let room = |n: usize| (n < max).then_some(n + 1);
        count.fetch_update(Ordering::Relaxed, Ordering::Relaxed, room).ok()?;
        Some(OnItsWay(count.clone()))
    }
}

impl Drop for OnItsWay {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::expect_used)]
    use super::*;

    #[test]
    fn verdicts_beyond_the_bound_end_the_session_instead_of_being_dropped_unseen() {
        let inbox = Inbox::new(10);
        inbox.push("12345".into());
        inbox.push("12345".into());
        assert!(!inbox.overflown());
        assert_eq!(inbox.take().len(), 2);
        for _ in 0..3 {
            inbox.push("12345".into());
        }
        assert!(inbox.overflown());
    }

    #[test]
    fn what_is_on_its_way_is_bounded_and_counted_down() {
        let count = Arc::default();
        let one = OnItsWay::begin(&count, 2).unwrap();
        let _two = OnItsWay::begin(&count, 2).unwrap();
        assert!(OnItsWay::begin(&count, 2).is_none());
        drop(one);
        assert!(OnItsWay::begin(&count, 2).is_some());
    }
}
