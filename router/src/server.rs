//! The HTTP accept loop .
//!
//! It replaces `axum::serve` to add a header timeout against slow or silent clients (Slowloris) and a connection limit
//! that applies before memory is allocated. Accept errors, such as running out of file descriptors, never end the loop.

use crate::{metrics, options::Options};
use axum::{
    Router,
    extract::{ConnectInfo, Request},
};
use hyper::body::Incoming;
use hyper_util::{
    rt::{TokioExecutor, TokioIo, TokioTimer},
    server::{conn::auto, graceful::GracefulShutdown},
    service::TowerToHyperService,
};
use std::{
    io,
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};
use tokio::{
    net::{TcpListener, TcpStream},
    sync::{Semaphore, watch},
    time,
};
use tower::ServiceExt;

/// Interval and timeout of HTTP/2 keep-alive pings.
const KEEP_ALIVE: Duration = Duration::from_secs(30);

/// Backoff after a failed accept, because causes such as `EMFILE` persist for a while.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(50);

pub(crate) async fn serve(
    options: &Options,
    mut draining: watch::Receiver<bool>,
    listener: TcpListener,
    app: Router,
) -> io::Result<()> {
    let mut http = auto::Builder::new(TokioExecutor::new());
    let head = Duration::from_millis(options.header_timeout_ms);
    http.http1()
        .timer(TokioTimer::new())
        .header_read_timeout(head)
        .max_buf_size(options.header_bytes_max);
    http.http2()
        .timer(TokioTimer::new())
        .keep_alive_interval(KEEP_ALIVE)
        .keep_alive_timeout(KEEP_ALIVE);
    let permits = Arc::new(Semaphore::new(options.connections_max));
    let graceful = GracefulShutdown::new();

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
        let Ok(permit) = permits.clone().try_acquire_owned() else {
            metrics::connection("turned_away");
            continue;
        };
        metrics::connection("accepted");
        let got_request = Arc::new(AtomicBool::new(false));
        let app = service(&app, peer, got_request.clone());
        let connection = http.serve_connection_with_upgrades(TokioIo::new(nodelay(stream)), app);
        let connection = graceful.watch(connection.into_owned());
        // Hyper's header timeout starts only at the first byte.
        let idle_timeout = async move {
            time::sleep(head).await;
            if got_request.load(Ordering::Relaxed) {
                std::future::pending::<()>().await;
            }
        };
        tokio::spawn(async move {
            tokio::select! {
                // Fails whenever a client disconnects abruptly, which is not worth logging.
                _ = connection => {}
                () = idle_timeout => metrics::connection("silent"),
            }
            drop(permit);
        });
    }
    drop(listener);
    // A busy connection must not delay shutdown indefinitely.
    let grace = Duration::from_millis(options.drain_ms + options.deadline_ms);
    if time::timeout(grace, graceful.shutdown()).await.is_err() {
        tracing::warn!("closing connections that outlasted the drain timeout");
    }
    Ok(())
}

fn nodelay(stream: TcpStream) -> TcpStream {
    if let Err(error) = stream.set_nodelay(true) {
        tracing::debug!(%error, "failed to set TCP_NODELAY");
    }
    stream
}

/// Wraps the app to attach the peer address to each request and to record that a request arrived.
fn service(
    app: &Router,
    peer: SocketAddr,
    got_request: Arc<AtomicBool>,
) -> impl hyper::service::Service<
    Request<Incoming>,
    Response = axum::response::Response,
    Error = std::convert::Infallible,
    Future: Send + 'static,
> + Clone
+ Send
+ 'static {
    let app = app.clone();
    TowerToHyperService::new(tower::service_fn(move |mut request: Request<Incoming>| {
        got_request.store(true, Ordering::Relaxed);
        request.extensions_mut().insert(ConnectInfo(peer));
        app.clone().oneshot(request.map(axum::body::Body::new))
    }))
}
