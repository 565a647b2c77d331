//! Accepts gRPC connections, performs the TLS handshake, and passes them to the server with the client's identity.
//!
//! ```text
//!   listener --accept--> handshake (at most `MAX_HANDSHAKES`, each within `HANDSHAKE_TIMEOUT`) --> queue --> server
//! ```
//!
//! Each handshake has its own task, so that a silent client does not block others. At the concurrency limit, new
//! connections wait in the kernel's accept backlog.

mod socket;

use super::error::{self, TlsError};
use super::lifetime::ConnectionDeadline;
use super::{Identity, Tls};
use socket::{MovableSocket, RuntimeSwitch};
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;
use tonic::transport::server::Connected;

/// Maximum concurrent handshakes.
const MAX_HANDSHAKES: usize = 128;
/// Handshake timeout.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
/// Established connections queued for the server.
const READY_MAX: usize = 64;
/// Retry delay after an accept error, usually "too many open files".
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);

/// The client of a connection, available in the extensions of every request.
#[derive(Clone, Debug)]
pub struct Caller {
    /// The identity in the client certificate, or `None` if TLS is disabled.
    pub identity: Option<Identity>,
}

/// An accepted connection, plaintext or TLS.
pub struct Conn {
    io: Io,
    caller: Caller,
    pub switch: RuntimeSwitch,
}

enum Io {
    Plain(MovableSocket),
    Tls(Box<TlsStream<MovableSocket>>, ConnectionDeadline),
}

impl Connected for Conn {
    type ConnectInfo = Caller;
    fn connect_info(&self) -> Caller {
        self.caller.clone()
    }
}

/// The stream of a listener's established connections. Dropping it closes the listener.
pub struct Incoming {
    ready: mpsc::Receiver<Conn>,
}

impl Incoming {
    /// Starts accepting connections. With `tls`, clients need a certificate from the cluster's CA.
    pub fn new(listener: TcpListener, tls: Option<Tls>) -> Incoming {
        let (out, ready) = mpsc::channel(READY_MAX);
        erased::spawn(async move {
            let taken = out.clone();
            tokio::select! { () = taken.closed() => {}, () = accept(listener, tls, out) => {} }
        });
        Incoming { ready }
    }
}

impl futures_util::Stream for Incoming {
    type Item = io::Result<Conn>;
    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.ready.poll_recv(cx).map(|conn| conn.map(Ok))
    }
}

async fn accept(listener: TcpListener, tls: Option<Tls>, out: mpsc::Sender<Conn>) {
    let permits = Arc::new(Semaphore::new(MAX_HANDSHAKES));
    loop {
        let Ok(permit) = permits.clone().acquire_owned().await else {
            return;
        };
        match listener.accept().await {
            Ok((stream, from)) => {
                // Disable Nagle's algorithm, so that a small response does not wait for the previous ACK.
                let _ = stream.set_nodelay(true);
                erased::spawn(establish(stream, from, tls.clone(), out.clone(), permit));
            }
            Err(error) => {
                tracing::warn!(%error, "cannot accept a gRPC connection");
                tokio::time::sleep(ACCEPT_RETRY_DELAY).await;
            }
        }
    }
}

async fn establish(
    stream: TcpStream,
    from: SocketAddr,
    tls: Option<Tls>,
    out: mpsc::Sender<Conn>,
    permit: OwnedSemaphorePermit,
) {
    let switch = RuntimeSwitch::default();
    let stream = MovableSocket::new(stream, switch.clone());
    let established = match tls {
        None => Ok(Conn {
            io: Io::Plain(stream),
            caller: Caller { identity: None },
            switch,
        }),
        Some(tls) => match tokio::time::timeout(HANDSHAKE_TIMEOUT, handshake(stream, switch, &tls)).await {
            Ok(result) => result,
            Err(_) => Err(io::Error::new(io::ErrorKind::TimedOut, "the handshake timed out")),
        },
    };
    match established {
        // The send fails only if the server has stopped.
        Ok(conn) => drop(out.send(conn).await),
        Err(cause) => {
            let error = error::from_io(&cause).unwrap_or_else(|| TlsError::new("tls_handshake", cause.to_string()));
            rushroom_metrics::tls_failed("accept", error.code);
            if error::is_disconnect(&cause) {
                tracing::debug!(%from, %error, "a client closed the connection during the TLS handshake");
            } else {
                tracing::warn!(code = error.code, %from, %error, "rejected a gRPC connection");
            }
        }
    }
    drop(permit);
}

async fn handshake(stream: MovableSocket, switch: RuntimeSwitch, tls: &Tls) -> io::Result<Conn> {
    let ours = tls.current();
    let acceptor = TlsAcceptor::from(ours.server.clone());
    let stream = acceptor.accept(stream).await?;
    let certificate = stream.get_ref().1.peer_certificates().and_then(|chain| chain.first());
    let missing = || TlsError::new("tls_no_certificate", "the client presented no certificate");
    let identified = certificate.ok_or_else(missing).and_then(Identity::from_certificate);
    let (identity, not_after) = identified.map_err(io::Error::other)?;
    let lifetime = ConnectionDeadline::new([ours.not_after, not_after]);
    Ok(Conn {
        io: Io::Tls(Box::new(stream), lifetime),
        caller: Caller {
            identity: Some(identity),
        },
        switch,
    })
}

impl AsyncRead for Conn {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        match &mut self.io {
            Io::Plain(io) => Pin::new(io).poll_read(cx, buf),
            Io::Tls(io, lifetime) => {
                lifetime.check(cx)?;
                Pin::new(io.as_mut()).poll_read(cx, buf)
            }
        }
    }
}

impl AsyncWrite for Conn {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        match &mut self.io {
            Io::Plain(io) => Pin::new(io).poll_write(cx, buf),
            Io::Tls(io, _) => Pin::new(io.as_mut()).poll_write(cx, buf),
        }
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match &mut self.io {
            Io::Plain(io) => Pin::new(io).poll_flush(cx),
            Io::Tls(io, _) => Pin::new(io.as_mut()).poll_flush(cx),
        }
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match &mut self.io {
            Io::Plain(io) => Pin::new(io).poll_shutdown(cx),
            Io::Tls(io, _) => Pin::new(io.as_mut()).poll_shutdown(cx),
        }
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        match &mut self.io {
            Io::Plain(io) => Pin::new(io).poll_write_vectored(cx, bufs),
            Io::Tls(io, _) => Pin::new(io.as_mut()).poll_write_vectored(cx, bufs),
        }
    }

    fn is_write_vectored(&self) -> bool {
        match &self.io {
            Io::Plain(io) => io.is_write_vectored(),
            Io::Tls(io, _) => io.is_write_vectored(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::StreamExt as _;

    /// Tonic's `tcp_nodelay` applies only to listeners that tonic binds itself, and ours are bound earlier.
    #[tokio::test]
    async fn accepted_sockets_have_tcp_nodelay() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let mut incoming = Incoming::new(listener, None);
        let _client = TcpStream::connect(address).await.unwrap();
        let Io::Plain(stream) = incoming.next().await.unwrap().unwrap().io else {
            panic!("expected a plaintext connection")
        };
        assert!(stream.has_nodelay(), "Nagle's algorithm is still enabled");
    }
}
