//! The accept loop: connections in, bounded in number and in patience.
//!
//! Our own instead of `axum::serve` for two reasons: a client that sends its request's head byte by byte, or nothing, is let go, and a
//! flood of connections is turned away before it costs memory. What an accept can fail with (no more files, a peer that
//! hung up) never ends the loop.

use crate::{admin::dependency_probe, edge::State, item_media::worker, metrics, orders::settlement, push, redis_state};
use axum::{Router, extract::ConnectInfo, extract::Request};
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
    sync::Semaphore,
    time,
};
use tower::ServiceExt;

/// How often the other side of a connection with many requests (HTTP/2) is asked whether it is there, and how long it may take.
const PING: Duration = Duration::from_secs(30);

/// Pause after an accept that failed: what it failed with (no more files) doesn't pass at once.
const AGAIN: Duration = Duration::from_millis(50);

pub(crate) async fn serve(state: &Arc<State>, listener: TcpListener, app: Router) -> io::Result<()> {
    let options = &state.options;
    look_round(state);
    let mut http = auto::Builder::new(TokioExecutor::new());
    let head = Duration::from_millis(options.head_ms);
    http.http1()
        .timer(TokioTimer::new())
        .header_read_timeout(head)
        .max_buf_size(options.head_max);
    http.http2()
        .timer(TokioTimer::new())
        .keep_alive_interval(PING)
        .keep_alive_timeout(PING);
    let room = Arc::new(Semaphore::new(options.connections_max));
    let graceful = GracefulShutdown::new();
    let mut draining = state.draining.subscribe();
    loop {
        let accepted = tokio::select! {
            accepted = listener.accept() => accepted,
            () = async { let _ = draining.wait_for(|d| *d).await; } => break,
        };
        let (stream, peer) = match accepted {
            Ok(accepted) => accepted,
            Err(error) => {
                tracing::warn!(%error, "a connection could not be accepted");
                time::sleep(AGAIN).await;
                continue;
            }
        };
        let Ok(permit) = room.clone().try_acquire_owned() else {
            metrics::connection("turned_away");
            continue;
        };
        metrics::connection("accepted");
        let asked = Arc::new(AtomicBool::new(false));
        let app = service(&app, peer, asked.clone());
        let connection = http.serve_connection_with_upgrades(TokioIo::new(nodelay(stream)), app);
        let connection = graceful.watch(connection.into_owned());
        // Hyper's own patience begins with the first byte.
        let silence = async move {
            time::sleep(head).await;
            if asked.load(Ordering::Relaxed) {
                std::future::pending::<()>().await;
            }
        };
        tokio::spawn(async move {
            tokio::select! {
                // Ends in an error for every client that hangs up in mid-air: not worth a line.
                _ = connection => {}
                () = silence => metrics::connection("silent"),
            }
            drop(permit);
        });
    }
    drop(listener);
    // A client that keeps its connection busy must not keep the process.
    let patience = Duration::from_millis(options.drain_ms + options.deadline_ms);
    if time::timeout(patience, graceful.shutdown()).await.is_err() {
        tracing::warn!("connections were cut off: they outlasted the drain");
    }
    Ok(())
}

/// What an edge does by itself, as long as it lives.
fn look_round(state: &Arc<State>) {
    let push_look = Duration::from_millis(state.options.push_look_ms);
    tokio::spawn(push::run(Arc::downgrade(state), push_look));
    if let Some(goods) = state.ports.goods.clone() {
        // Pages must be let speak to the bucket before they ask for a door there.
        tokio::spawn(async move { goods.door("none", 0).await });
        tokio::spawn(worker::run(Arc::downgrade(state)));
    }
    tokio::spawn(dependency_probe::run(Arc::downgrade(state)));
    tokio::spawn(settlement::run(Arc::downgrade(state)));
    if state.commons.is_there() {
        tokio::spawn(redis_state::run(Arc::downgrade(state)));
    }
}

fn nodelay(stream: TcpStream) -> TcpStream {
    if let Err(error) = stream.set_nodelay(true) {
        tracing::debug!(%error, "TCP_NODELAY was not set");
    }
    stream
}

/// The app, telling each request whom it comes from. `asked`: whether there was one.
fn service(
    app: &Router,
    peer: SocketAddr,
    asked: Arc<AtomicBool>,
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
        asked.store(true, Ordering::Relaxed);
        request.extensions_mut().insert(ConnectInfo(peer));
        app.clone().oneshot(request.map(axum::body::Body::new))
    }))
}
