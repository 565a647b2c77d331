//! Outgoing gRPC connections: a tonic connector that uses the currently loaded certificates for each handshake.
//!
//! The server certificate must name the intended node, whatever the address resolves to. A client that does not know
//! the node id (a joining node or an operator) accepts any node of the cluster.
//!
//! In TLS 1.3 a client learns that its own certificate was rejected only on its first read. An HTTP/2 server sends its
//! SETTINGS frame unprompted, so the connector waits for the first bytes. Otherwise a rejection would surface only as a
//! broken connection on every call.

use super::addressee::addressed_to;
use super::error;
use super::lifetime::ConnectionDeadline;
use super::{Identity, Tls, TlsError, identity};
use futures_util::TryFutureExt as _;
use hyper_util::rt::TokioIo;
use rustls::pki_types::ServerName;
use std::future::Future;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::io::{AsyncBufReadExt as _, AsyncRead, AsyncWrite, BufReader, ReadBuf};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tonic::transport::{Channel, Endpoint, Uri};
use tower::{Service as _, service_fn};

/// Creates a lazily connected channel, with TLS if `tls` is given. `node` is the id that the server must have.
pub fn channel(tls: Option<&Tls>, node: Option<u64>, endpoint: &Endpoint) -> Channel {
    let endpoint = addressed_to(node, endpoint);
    match tls {
        None => endpoint.connect_lazy(),
        Some(tls) => endpoint.connect_with_connector_lazy(Connector::new(tls.clone(), node)),
    }
}

/// A channel to `node` that opens new connections only while `is_member` returns true. `tcp_timeout` limits the part
/// of the endpoint's connect timeout that precedes TLS.
///
/// It must not be generic: the whole HTTP/2 client would be compiled in the caller's crate, which is not optimised.
pub fn member_channel(
    tls: Option<&Tls>,
    node: u64,
    endpoint: &Endpoint,
    tcp_timeout: Option<Duration>,
    is_member: Box<dyn Fn() -> bool + Send>,
) -> Channel {
    let endpoint = addressed_to(Some(node), endpoint);
    let check = move || match is_member() {
        true => Ok(()),
        false => Err(io::Error::other(format!("node {node} has left the cluster"))),
    };
    let Some(tls) = tls.cloned() else {
        return endpoint.connect_with_connector_lazy(service_fn(move |to: Uri| {
            let allowed = check();
            async move {
                allowed?;
                connect_tcp(&to, 80, tcp_timeout).await.map(TokioIo::new)
            }
        }));
    };
    let mut connector = Connector {
        tls,
        node: Some(node),
        tcp_timeout,
    };
    endpoint.connect_with_connector_lazy(service_fn(move |to: Uri| {
        let connecting = check().map(|()| connector.call(to));
        async move { connecting?.await }
    }))
}

async fn connect_tcp(to: &Uri, default_port: u16, timeout: Option<Duration>) -> io::Result<TcpStream> {
    let (host, port) = (to.host().unwrap_or_default(), to.port_u16().unwrap_or(default_port));
    let connecting = TcpStream::connect((host.trim_matches(['[', ']']), port));
    let stream = match timeout {
        Some(timeout) => tokio::time::timeout(timeout, connecting).await??,
        None => connecting.await?,
    };
    stream.set_nodelay(true)?;
    Ok(stream)
}

/// Like `channel`, but connects now and accepts any node. For one-off callers that need the connection error.
#[erased::boxed]
pub async fn connect(tls: Option<&Tls>, endpoint: &Endpoint) -> Result<Channel, tonic::transport::Error> {
    match tls {
        None => endpoint.connect().await,
        Some(tls) => endpoint.connect_with_connector(Connector::new(tls.clone(), None)).await,
    }
}

/// Like `connect`, but over the byte streams that `open` creates instead of TCP.
pub async fn connect_over<S, F>(
    tls: Option<&Tls>,
    endpoint: &Endpoint,
    open: impl Fn() -> F + Send + 'static,
) -> Result<Channel, tonic::transport::Error>
where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    F: Future<Output = io::Result<S>> + Send + 'static,
{
    let Some(tls) = tls.cloned() else {
        let plaintext = service_fn(move |_: Uri| open().map_ok(TokioIo::new));
        return endpoint.connect_with_connector(plaintext).await;
    };
    let connector = Connector::new(tls, None);
    let encrypted = service_fn(move |_: Uri| {
        let (connector, opening) = (connector.clone(), open());
        async move { connector.handshake(opening.await?).await.map(TokioIo::new) }
    });
    endpoint.connect_with_connector(encrypted).await
}

#[derive(Clone)]
struct Connector {
    tls: Tls,
    node: Option<u64>,
    tcp_timeout: Option<Duration>,
}

impl tower::Service<Uri> for Connector {
    type Response = TokioIo<ClientStream<TcpStream>>;
    type Error = io::Error;
    type Future = Pin<Box<dyn Future<Output = io::Result<Self::Response>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, to: Uri) -> Self::Future {
        let this = self.clone();
        Box::pin(async move {
            let dialled = this.dial(&to).await;
            if let Err(cause) = &dialled
                && let Some(error) = error::from_io(cause)
            {
                rushroom_metrics::tls_failed("dial", error.code);
                if error::is_disconnect(cause) {
                    tracing::debug!(%to, %error, "a node closed the connection during the TLS handshake");
                } else {
                    tracing::warn!(code = error.code, %to, %error, "the TLS handshake with a node failed");
                }
            }
            dialled.map(TokioIo::new)
        })
    }
}

impl Connector {
    fn new(tls: Tls, node: Option<u64>) -> Connector {
        Connector {
            tls,
            node,
            tcp_timeout: None,
        }
    }

    async fn dial(&self, to: &Uri) -> io::Result<ClientStream<TcpStream>> {
        self.handshake(connect_tcp(to, 443, self.tcp_timeout).await?).await
    }

    async fn handshake<S: AsyncRead + AsyncWrite + Unpin>(&self, stream: S) -> io::Result<ClientStream<S>> {
        let name = ServerName::try_from(identity::dns_name(self.node)).map_err(io::Error::other)?;
        let ours = self.tls.current();
        let connector = TlsConnector::from(ours.client.clone());
        let session = connector.connect(name, stream).await;
        let session = session.map_err(|error| {
            // A plaintext server closes the connection when it receives a TLS handshake.
            let plain = || {
                TlsError::new(
                    "tls_plain",
                    format!("the handshake failed, so the peer may not use TLS: {error}"),
                )
            };
            io::Error::new(error.kind(), error::from_io(&error).unwrap_or_else(plain))
        })?;
        let theirs = session.get_ref().1.peer_certificates().and_then(|chain| chain.first());
        let theirs = theirs.and_then(|certificate| Identity::from_certificate(certificate).ok());
        let not_after = theirs.map_or(ours.not_after, |(_, not_after)| not_after);
        let lifetime = ConnectionDeadline::new([ours.not_after, not_after]);
        let mut buffered = BufReader::new(session);
        match buffered.fill_buf().await {
            Ok([]) => {
                let error = TlsError::new("tls_handshake", "the peer closed the connection after the handshake");
                Err(io::Error::new(io::ErrorKind::UnexpectedEof, error))
            }
            Ok(_) => Ok(ClientStream {
                stream: buffered,
                lifetime,
            }),
            Err(error) => Err(error::with_code(error)),
        }
    }
}

/// A TLS stream that adds codes to its errors, and fails reads once its `ConnectionDeadline` expires.
pub(crate) struct ClientStream<S> {
    stream: BufReader<TlsStream<S>>,
    lifetime: ConnectionDeadline,
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncRead for ClientStream<S> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        self.lifetime.check(cx)?;
        Pin::new(&mut self.stream).poll_read(cx, buf).map_err(error::with_code)
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncWrite for ClientStream<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, buf).map_err(error::with_code)
    }
    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx).map_err(error::with_code)
    }
    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream)
            .poll_write_vectored(cx, bufs)
            .map_err(error::with_code)
    }
    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }
}
