//! Separate timeouts for an idle HTTP/1 connection and for a slow request head.
//!
//! Hyper runs one timer from the end of a response to the end of the next request's head. A load balancer needs it to
//! be long, and defence against Slowloris needs it to be short. This timer starts with the keep-alive timeout, and
//! switches to the header timeout once a byte has arrived. Hyper polls it after each read that leaves the head
//! incomplete.

use super::slots::ConnectionSlots;
use hyper::rt::{Sleep, Timer};
use std::{
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Poll},
    time::{Duration, Instant},
};
use tokio::time;

/// The HTTP/1 timer of one connection.
pub(super) struct HeadTimer {
    pub(super) header_timeout: Duration,
    /// Set by the connection's reader whenever bytes arrive.
    pub(super) received: Arc<AtomicBool>,
    /// While they are scarce, idle connections get only the header timeout, so that they cannot crowd out new clients.
    pub(super) slots: ConnectionSlots,
}

impl Timer for HeadTimer {
    fn sleep(&self, duration: Duration) -> Pin<Box<dyn Sleep>> {
        self.sleep_until(Instant::now() + duration)
    }

    fn sleep_until(&self, mut deadline: Instant) -> Pin<Box<dyn Sleep>> {
        if self.slots.is_crowded() {
            deadline = deadline.min(Instant::now() + self.header_timeout);
        }
        self.received.store(false, Ordering::Relaxed);
        Box::pin(HeadSleep {
            sleep: Box::pin(time::sleep_until(deadline.into())),
            header_timeout: Some(self.header_timeout),
            received: self.received.clone(),
        })
    }
}

struct HeadSleep {
    sleep: Pin<Box<time::Sleep>>,
    /// Taken at the first byte, so that later bytes do not extend the deadline.
    header_timeout: Option<Duration>,
    received: Arc<AtomicBool>,
}

impl Future for HeadSleep {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        if self.received.load(Ordering::Relaxed)
            && let Some(timeout) = self.header_timeout.take()
        {
            self.sleep.as_mut().reset(time::Instant::now() + timeout);
        }
        self.sleep.as_mut().poll(cx)
    }
}

impl Sleep for HeadSleep {}
