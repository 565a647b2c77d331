//! The HTTP accept loop.
//!
//! It replaces `axum::serve` to add a header timeout against slow or silent clients (Slowloris) and a connection limit
//! that applies before memory is allocated. A connection beyond the limit gets a 503 response from a small, separate
//! pool. Accept errors, such as running out of file descriptors, never end the loop.
//!
//! It accepts as fast as it can under any load, because the kernel's backlog knows no priorities and no deadlines.

mod head_timer;
mod http2;
mod slots;

use crate::ws::SocketState;
use axum::{
    Router,
    extract::{ConnectInfo, Request},
    http::header,
    response::Response,
};
use head_timer::HeadTimer;
use http2::Http2Activity;
use hyper::body::Incoming;
use hyper_util::{
    rt::{TokioExecutor, TokioIo, TokioTimer},
    server::conn::auto,
    service::TowerToHyperService,
};
use router_core::metrics;
use slots::ConnectionSlots;
use std::{
    convert::Infallible,
    io,
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::{TcpListener, TcpStream},
    sync::{Semaphore, watch},
    time,
};
use tokio_rustls::TlsAcceptor;
use tokio_util::{either::Either, io::InspectReader};
use tower::{ServiceExt, util::BoxCloneSyncService};

/// Interval and timeout of HTTP/2 keep-alive pings.
const KEEP_ALIVE: Duration = Duration::from_secs(30);

/// Backoff after a failed accept, because causes such as `EMFILE` persist for a while.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(50);

/// Maximum connections that are being refused at once. Further ones wait in the accept backlog.
const REFUSALS_MAX: usize = 128;
/// How long a refused connection has to send its request and read the response.
const REFUSAL_TIMEOUT: Duration = Duration::from_secs(2);

/// What a listener serves.
pub type App = BoxCloneSyncService<Request, Response, Infallible>;

/// Changes when the listener shuts down, which then waits until every connection has dropped its own.
type Watcher = watch::Receiver<()>;

#[erased::boxed]
pub async fn serve(
    edge: Arc<SocketState>,
    listener: TcpListener,
    tls: Option<Arc<rustls::ServerConfig>>,
    app: App,
) -> io::Result<()> {
    let (options, mut draining) = (edge.options.clone(), edge.draining.subscribe());
    let server = Arc::new(Server {
        app,
        refusing_app: App::new(refusing_app(edge.clone())),
        slots: ConnectionSlots::new(edge),
        refusals: Arc::new(Semaphore::new(REFUSALS_MAX)),
        tls: tls.map(TlsAcceptor::from),
        header_timeout: Duration::from_millis(options.header_timeout_ms),
        keep_alive: Duration::from_millis(options.keep_alive_ms),
        header_bytes_max: options.header_bytes_max,
    });
    let graceful = watch::Sender::new(());

    loop {
        let accepted = tokio::select! {
            accepted = listener.accept() => accepted,
            () = async { let _ = draining.wait_for(|d| *d).await; } => break,
        };
        let (stream, peer) = match accepted {
            Ok(accepted) => accepted,
            Err(error) => {
                tracing::warn!(%error, "failed to accept a connection");
                time::sleep(ACCEPT_BACKOFF).await;
                continue;
            }
        };
        let Some(permit) = server.slots.take() else {
            metrics::connection("turned_away");
            server.spawn_refusal(stream, peer, graceful.subscribe()).await;
            continue;
        };
        metrics::connection("accepted");
        let (server, watcher) = (server.clone(), graceful.subscribe());
        erased::spawn(async move {
            let got_request = Arc::new(AtomicBool::new(false));
            tokio::select! {
                // Fails whenever a client disconnects abruptly, which is not worth logging.
                _ = server.serve_connection(&server.app, nodelay(stream), peer, got_request.clone(), watcher) => {}
                () = server.first_request_timeout(&got_request) => metrics::connection("silent"),
            }
            drop(permit);
        });
    }
    drop(listener);
    // A busy connection must not delay shutdown indefinitely.
    let grace = Duration::from_millis(options.drain_ms + options.deadline_ms);
    graceful.send_replace(());
    if time::timeout(grace, graceful.closed()).await.is_err() {
        tracing::warn!("closing connections that outlasted the drain timeout");
    }
    Ok(())
}

/// Responds to every request with 503.
fn refusing_app(edge: Arc<SocketState>) -> Router {
    Router::new().fallback(move || {
        let response = edge.refusal("this edge has reached limits.connections or its open-file limit");
        let headers = [
            (header::ACCESS_CONTROL_ALLOW_ORIGIN, "*"),
            (header::ACCESS_CONTROL_EXPOSE_HEADERS, "retry-after"),
            (header::CACHE_CONTROL, "no-store"),
        ];
        std::future::ready((headers, response))
    })
}

/// What the connections of a listener share.
struct Server {
    app: App,
    refusing_app: App,
    slots: ConnectionSlots,
    refusals: Arc<Semaphore>,
    tls: Option<TlsAcceptor>,
    header_timeout: Duration,
    keep_alive: Duration,
    header_bytes_max: usize,
}

impl Server {
    /// Waits for a refusal slot, and sends the 503 response in the background.
    async fn spawn_refusal(self: &Arc<Self>, stream: TcpStream, peer: SocketAddr, watcher: Watcher) {
        let (server, slot) = (self.clone(), self.refusals.clone().acquire_owned().await);
        erased::spawn(async move {
            let refusing = server.serve_connection(&server.refusing_app, stream, peer, Arc::default(), watcher);
            let _ = time::timeout(REFUSAL_TIMEOUT, refusing).await;
            drop(slot);
        });
    }

    async fn serve_connection(
        &self,
        app: &App,
        stream: TcpStream,
        peer: SocketAddr,
        got_request: Arc<AtomicBool>,
        mut watcher: Watcher,
    ) -> Result<(), axum::BoxError> {
        let stream = match &self.tls {
            // Boxed, so that plaintext connections do not pay for the size of the TLS state.
            Some(tls) => Either::Left(Box::new(Box::pin(tls.accept(stream)).await?)),
            None => Either::Right(stream),
        };
        let received = Arc::new(AtomicBool::new(false));
        let mut http = auto::Builder::new(TokioExecutor::new());
        http.http1()
            .timer(HeadTimer {
                header_timeout: self.header_timeout,
                received: received.clone(),
                slots: self.slots.clone(),
            })
            .header_read_timeout(self.keep_alive)
            .max_buf_size(self.header_bytes_max);
        http.http2()
            .timer(TokioTimer::new())
            .max_header_list_size(u32::try_from(self.header_bytes_max).unwrap_or(u32::MAX))
            .keep_alive_interval(KEEP_ALIVE)
            .keep_alive_timeout(KEEP_ALIVE);
        let io = TokioIo::new(flag_reads(stream, received));
        let activity = Arc::new(Http2Activity::default());
        let app = service(app, peer, got_request, activity.clone());
        let mut connection = std::pin::pin!(http.serve_connection_with_upgrades(io, app).into_owned());
        tokio::select! {
            result = connection.as_mut() => return result,
            _ = watcher.changed() => {}
            () = activity.expired(|| self.idle_timeout()) => {}
        }
        connection.as_mut().graceful_shutdown();
        connection.await
    }

    fn idle_timeout(&self) -> Duration {
        if self.slots.is_crowded() {
            self.keep_alive.min(self.header_timeout)
        } else {
            self.keep_alive
        }
    }

    /// Completes if no request arrives in time. It covers the TLS handshake and protocol detection, which precede
    /// hyper's own timer.
    async fn first_request_timeout(&self, got_request: &AtomicBool) {
        time::sleep(self.header_timeout).await;
        if got_request.load(Ordering::Relaxed) {
            std::future::pending::<()>().await;
        }
    }
}

/// Wraps a stream to set `received` at every read.
fn flag_reads<S>(stream: S, received: Arc<AtomicBool>) -> impl AsyncRead + AsyncWrite + Unpin + Send + 'static
where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    InspectReader::new(stream, move |_: &[u8]| received.store(true, Ordering::Relaxed))
}

fn nodelay(stream: TcpStream) -> TcpStream {
    if let Err(error) = stream.set_nodelay(true) {
        tracing::debug!(%error, "failed to set TCP_NODELAY");
    }
    stream
}

/// Wraps the app to attach the peer address to each request and to record that a request arrived.
fn service(
    app: &App,
    peer: SocketAddr,
    got_request: Arc<AtomicBool>,
    activity: Arc<Http2Activity>,
) -> impl hyper::service::Service<Request<Incoming>, Response = Response, Error = Infallible, Future: Send + 'static>
+ Clone
+ Send
+ 'static
+ use<> {
    let app = app.clone();
    TowerToHyperService::new(tower::service_fn(move |mut request: Request<Incoming>| {
        got_request.store(true, Ordering::Relaxed);
        request.extensions_mut().insert(ConnectInfo(peer));
        activity.on_request(&mut request);
        let (response, activity) = (
            app.clone().oneshot(request.map(axum::body::Body::new)),
            activity.clone(),
        );
        futures_util::TryFutureExt::inspect_ok(response, move |response| activity.on_response(response))
    }))
}
