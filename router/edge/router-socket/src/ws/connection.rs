//! A viewer's socket, shared by its session task and the fan-out rounds of its rooms.
//!
//! While the session sleeps, a round writes to the socket directly. If the socket takes only a part, the rest stays
//! here and the session takes over. So at most one round's bytes are queued, and they are shared with other viewers.

use bytes::{Buf as _, Bytes};
use hyper::upgrade::Upgraded;
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use router_live::room::Outlet;
use std::{
    future::poll_fn,
    io,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, Waker, ready},
};
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    sync::Notify,
};

/// A TCP or TLS stream after the upgrade.
pub(super) type UpgradedStream = TokioIo<Upgraded>;

pub(super) struct Connection<S = UpgradedStream> {
    /// Held only for non-blocking calls. Reads need it too, because TLS has one state for both directions.
    shared: Mutex<SharedStream<S>>,
    wake_session: Arc<Notify>,
}

struct SharedStream<S> {
    stream: S,
    unsent: Bytes,
    /// Only the session may write. Always set while bytes are unsent.
    is_claimed: bool,
}

impl<S: AsyncRead + AsyncWrite + Unpin> Connection<S> {
    pub(super) fn new(stream: S, wake_session: Arc<Notify>) -> Connection<S> {
        let shared = Mutex::new(SharedStream {
            stream,
            unsent: Bytes::new(),
            is_claimed: false,
        });
        Connection { shared, wake_session }
    }

    pub(super) fn poll_read(&self, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.shared.lock().stream).poll_read(cx, buf)
    }

    /// Keeps rounds from writing.
    pub(super) fn claim(&self) {
        self.shared.lock().is_claimed = true;
    }

    /// Lets rounds write again, after a successful [`Connection::flush`].
    pub(super) fn release(&self) {
        self.shared.lock().is_claimed = false;
    }

    /// Queues complete frames on a claimed connection.
    pub(super) fn queue(&self, frames: Vec<u8>) {
        let mut shared = self.shared.lock();
        if shared.unsent.is_empty() {
            shared.unsent = frames.into();
        } else if !frames.is_empty() {
            shared.unsent = [&shared.unsent[..], &frames[..]].concat().into();
        }
    }

    /// Writes everything that is queued. Cancel-safe.
    pub(super) async fn flush(&self) -> io::Result<()> {
        poll_fn(|cx| self.poll_flush(cx)).await
    }

    fn poll_flush(&self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut guard = self.shared.lock();
        let SharedStream { stream, unsent, .. } = &mut *guard;
        while !unsent.is_empty() {
            match ready!(Pin::new(&mut *stream).poll_write(cx, &unsent[..]))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                written => unsent.advance(written),
            }
        }
        // An exhausted `Bytes` still owns its allocation.
        *unsent = Bytes::new();
        Pin::new(stream).poll_flush(cx)
    }
}

impl<S: AsyncWrite + Unpin + Send> Outlet for Connection<S> {
    fn try_write(&self, frames: &Bytes) -> bool {
        let mut shared = self.shared.lock();
        if shared.is_claimed {
            return false;
        }
        // No task waits to write on an unclaimed connection, so this replaces no waker.
        let mut cx = Context::from_waker(Waker::noop());
        let written = match Pin::new(&mut shared.stream).poll_write(&mut cx, frames) {
            Poll::Ready(Ok(written)) => written,
            // The session's own write waits, or fails too.
            Poll::Ready(Err(_)) | Poll::Pending => 0,
        };
        let is_sent =
            written == frames.len() && matches!(Pin::new(&mut shared.stream).poll_flush(&mut cx), Poll::Ready(Ok(())));
        if !is_sent {
            shared.unsent = frames.slice(written..);
            shared.is_claimed = true;
            self.wake_session.notify_one();
        }
        true
    }

    fn wake(&self) {
        self.wake_session.notify_one();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt as _;
    use tokio::io::AsyncReadExt as _;

    #[tokio::test]
    async fn the_session_finishes_a_partial_write_before_anything_else_is_written() {
        let (server, mut client) = tokio::io::duplex(8);
        let wake = Arc::new(Notify::new());
        let connection = Connection::new(server, wake.clone());
        assert!(connection.try_write(&Bytes::from("fits ")));
        assert!(wake.notified().now_or_never().is_none(), "the session sleeps on");

        assert!(connection.try_write(&Bytes::from("too long ")));
        assert!(wake.notified().now_or_never().is_some());
        assert!(!connection.try_write(&Bytes::from("refused ")));

        connection.claim();
        connection.queue(b"verdict".to_vec());
        let mut received = [0; 21];
        let (flushed, read) = tokio::join!(connection.flush(), client.read_exact(&mut received));
        flushed.and(read).unwrap();
        assert_eq!(&received, b"fits too long verdict");
        assert!(!connection.try_write(&Bytes::from("refused ")));
        connection.release();
        assert!(connection.try_write(&Bytes::from("again")));
    }
}
