//! A TCP stream that can move to another Tokio runtime, also beneath an established TLS session.
//!
//! A stream's readiness comes from the runtime that registered it. If its task moved alone, every read would need a
//! wake-up from a thread of the old runtime.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;

/// Tells a connection that its task is moving to another runtime.
#[derive(Clone, Default)]
pub struct RuntimeSwitch(Arc<AtomicBool>);

impl RuntimeSwitch {
    /// Registers the socket with the runtime that polls it next.
    pub fn request(&self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

pub(crate) struct MovableSocket {
    /// `None` after a failed move.
    stream: Option<TcpStream>,
    switch: RuntimeSwitch,
}

impl MovableSocket {
    pub(crate) fn new(stream: TcpStream, switch: RuntimeSwitch) -> MovableSocket {
        let stream = Some(stream);
        MovableSocket { stream, switch }
    }

    fn stream(&mut self) -> io::Result<Pin<&mut TcpStream>> {
        if self.switch.0.load(Ordering::Relaxed)
            && let Some(stream) = self.stream.take()
        {
            self.switch.0.store(false, Ordering::Relaxed);
            self.stream = Some(TcpStream::from_std(stream.into_std()?)?);
        }
        let stream = self.stream.as_mut().ok_or(io::ErrorKind::NotConnected)?;
        Ok(Pin::new(stream))
    }
}

impl AsyncRead for MovableSocket {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        self.stream()?.poll_read(cx, buf)
    }
}

impl AsyncWrite for MovableSocket {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        self.stream()?.poll_write(cx, buf)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.stream()?.poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.stream()?.poll_shutdown(cx)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.stream()?.poll_write_vectored(cx, bufs)
    }

    fn is_write_vectored(&self) -> bool {
        true
    }
}

#[cfg(test)]
impl MovableSocket {
    pub(super) fn has_nodelay(&self) -> bool {
        self.stream.as_ref().is_some_and(|stream| stream.nodelay().unwrap())
    }
}
