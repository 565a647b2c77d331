//! A worker's bounded input queue. It signals an eventfd, so that one `poll` waits for both inputs and sockets.

use crate::worker::Input;
use rustix::event::{EventfdFlags, PollFd, PollFlags, Timespec, eventfd, poll};
use std::io;
use std::net::UdpSocket;
use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, TrySendError, sync_channel};
use std::time::Duration;

struct Signal {
    eventfd: OwnedFd,
    /// Whether a write to the eventfd is pending, which makes further ones unnecessary.
    is_raised: AtomicBool,
}

/// The sending half.
pub(crate) struct InboxSender {
    queue: SyncSender<Input>,
    signal: Arc<Signal>,
}

/// The worker's half.
pub(crate) struct Inbox {
    queue: Receiver<Input>,
    signal: Arc<Signal>,
    /// Whether the last `try_recv` found the queue empty.
    is_drained: bool,
}

pub(crate) fn inbox(capacity: usize) -> io::Result<(InboxSender, Inbox)> {
    let signal = Arc::new(Signal {
        eventfd: eventfd(0, EventfdFlags::CLOEXEC | EventfdFlags::NONBLOCK)?,
        is_raised: AtomicBool::new(false),
    });
    let (sender, queue) = sync_channel(capacity);
    let sender = InboxSender {
        queue: sender,
        signal: signal.clone(),
    };
    let is_drained = true;
    Ok((
        sender,
        Inbox {
            queue,
            signal,
            is_drained,
        },
    ))
}

impl InboxSender {
    /// Queues an input without blocking.
    pub(crate) fn try_send(&self, input: Input) -> Result<(), TrySendError<Input>> {
        self.queue.try_send(input).map(|()| self.raise())
    }

    /// Queues an input, blocking while the queue is full. Returns false if the worker has stopped.
    pub(crate) fn send(&self, input: Input) -> bool {
        self.queue.send(input).map(|()| self.raise()).is_ok()
    }

    fn raise(&self) {
        if !self.signal.is_raised.swap(true, Ordering::AcqRel) {
            // Fails only if the counter would overflow, and it is at most 1.
            let _ = rustix::io::write(&self.signal.eventfd, &1u64.to_ne_bytes());
        }
    }
}

impl Inbox {
    pub(crate) fn try_recv(&mut self) -> Option<Input> {
        let input = self.queue.try_recv().ok();
        self.is_drained = input.is_none();
        input
    }

    /// Waits for an input, a datagram on one of at most two sockets, or the timeout. Returns whether a socket is
    /// readable. Call `try_recv` before the next `wait`.
    pub(crate) fn wait<'a>(&self, sockets: impl Iterator<Item = &'a UdpSocket>, timeout: Option<Duration>) -> bool {
        let mut fds: [PollFd<'_>; 3] = std::array::from_fn(|_| PollFd::new(&self.signal.eventfd, PollFlags::IN));
        let mut count = 1;
        for (fd, socket) in fds[1..].iter_mut().zip(sockets) {
            fd.set_fd(socket);
            count += 1;
        }
        let timeout = if self.is_drained { timeout } else { Some(Duration::ZERO) };
        let timeout = timeout.and_then(|timeout| Timespec::try_from(timeout).ok());
        // An interrupted call is a spurious wakeup.
        let _ = poll(&mut fds[..count], timeout.as_ref());
        if !fds[0].revents().is_empty() {
            let _ = rustix::io::read(&self.signal.eventfd, &mut [0u8; 8]);
            // Acquires the inputs of all senders that found the signal raised.
            self.signal.is_raised.swap(false, Ordering::AcqRel);
        }
        fds[1..count].iter().any(|fd| !fd.revents().is_empty())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A lost wakeup would block this test, since it waits without a timeout.
    #[test]
    fn every_input_wakes_the_worker() {
        const INPUTS: u64 = 10_000;
        let (sender, mut inbox) = inbox(4).unwrap();
        std::thread::scope(|scope| {
            for _ in 0..2 {
                scope.spawn(|| (1..=INPUTS).for_each(|viewer| assert!(sender.send(Input::Close { viewer }))));
            }
            let (mut count, mut sum) = (0, 0);
            while count < 2 * INPUTS {
                assert!(!inbox.wait(std::iter::empty(), None));
                // One input a turn leaves the rest queued without a signal.
                if let Some(Input::Close { viewer }) = inbox.try_recv() {
                    (count, sum) = (count + 1, sum + viewer);
                }
            }
            assert_eq!(sum, INPUTS * (INPUTS + 1));
        });
    }
}
