//! The queue of verdicts and other replies that helper tasks leave for a session.
//!
//! Replies are never dropped silently. On overflow the connection is closed with 4408, and the client reconnects and
//! retries with the same ids.

use super::shows::JoinedShow;
use axum::extract::ws::Utf8Bytes;
use parking_lot::Mutex;
use router_live::room::{RoomGuard, StartPoint};
use router_watch::FrameQueue;
use std::{
    collections::VecDeque,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
};
use tokio::sync::Notify;

pub(super) enum Reply {
    Frame(Utf8Bytes),
    Ping,
    /// A join succeeded.
    Joined {
        join: u64,
        guard: RoomGuard,
        start: StartPoint,
    },
    /// A join of a show has its first `show` frame. `Joined` follows.
    ShowJoined {
        join: u64,
        show: Box<JoinedShow>,
    },
    /// A join failed. The error frame is queued separately.
    Refused {
        join: u64,
    },
    /// The snapshot for a lagging viewer.
    Snapshot {
        join: u64,
        start: Option<StartPoint>,
    },
}

#[derive(Default)]
struct Queued {
    items: VecDeque<Reply>,
    bytes: usize,
}

pub(super) struct ReplyQueue {
    /// Notified by both helper tasks and rooms.
    pub(super) wake: Arc<Notify>,
    queued: Mutex<Queued>,
    bytes_max: usize,
    /// In-flight bids.
    pub(super) bids: Arc<AtomicUsize>,
    /// In-flight joins.
    pub(super) joins: Arc<AtomicUsize>,
}

impl ReplyQueue {
    pub(super) fn new(bytes_max: usize) -> ReplyQueue {
        ReplyQueue {
            wake: Arc::default(),
            queued: Mutex::default(),
            bytes_max,
            bids: Arc::default(),
            joins: Arc::default(),
        }
    }

    pub(super) fn push(&self, frame: Utf8Bytes) {
        self.push_reply(Reply::Frame(frame));
    }

    /// Queues a frame without a wake-up. For the session's own task, which drains the queue before it sleeps.
    pub(super) fn push_without_wake(&self, frame: Utf8Bytes) {
        self.enqueue(Reply::Frame(frame));
    }

    pub(super) fn ping(&self) {
        self.push_reply(Reply::Ping);
    }

    pub(super) fn push_reply(&self, item: Reply) {
        self.enqueue(item);
        self.wake.notify_one();
    }

    fn enqueue(&self, item: Reply) {
        let mut queued = self.queued.lock();
        // Only frames can pile up. There is at most one join or snapshot per subscription.
        if let Reply::Frame(frame) = &item {
            queued.bytes += frame.len();
        }
        if queued.bytes <= self.bytes_max {
            queued.items.push_back(item);
        }
    }

    /// Whether a reply did not fit, in which case the session must close.
    pub(super) fn has_overflowed(&self) -> bool {
        self.queued.lock().bytes > self.bytes_max
    }

    pub(super) fn take(&self) -> VecDeque<Reply> {
        let mut queued = self.queued.lock();
        // An overflow since the session's last check must still close the connection.
        if queued.bytes <= self.bytes_max {
            queued.bytes = 0;
        }
        std::mem::take(&mut queued.items)
    }
}

impl FrameQueue for ReplyQueue {
    fn enqueue_frame(&self, frame: Utf8Bytes) {
        self.push(frame);
    }
}

/// Counts one in-flight operation against a limit, until it is dropped.
pub(super) struct InFlightGuard(Arc<AtomicUsize>);

impl InFlightGuard {
    pub(super) fn begin(count: &Arc<AtomicUsize>, max: usize) -> Option<InFlightGuard> {
        let room = |n: usize| (n < max).then_some(n + 1);
        count.try_update(Ordering::Relaxed, Ordering::Relaxed, room).ok()?;
        Some(InFlightGuard(count.clone()))
    }
}

impl Drop for InFlightGuard {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn overflow_is_reported_instead_of_dropping_verdicts() {
        let replies = ReplyQueue::new(10);
        replies.push("12345".into());
        replies.push("12345".into());
        assert!(!replies.has_overflowed());
        assert_eq!(replies.take().len(), 2);
        for _ in 0..3 {
            replies.push("12345".into());
        }
        assert!(replies.has_overflowed());
        assert_eq!(replies.take().len(), 2);
        assert!(replies.has_overflowed(), "the third was dropped");
    }

    #[test]
    fn in_flight_guards_are_bounded_and_released() {
        let count = Arc::default();
        let one = InFlightGuard::begin(&count, 2).unwrap();
        let _two = InFlightGuard::begin(&count, 2).unwrap();
        assert!(InFlightGuard::begin(&count, 2).is_none());
        drop(one);
        assert!(InFlightGuard::begin(&count, 2).is_some());
    }
}
