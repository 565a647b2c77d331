//! A stand-in's HTTP server.

use crate::provider::Provider;
use crate::{control, delivery};
use axum::Router;
use axum::body::{Body, Bytes};
use axum::response::Response;
use axum::serve::ListenerExt as _;
use parking_lot::Mutex;
use std::sync::Arc;
use tokio::net::TcpListener;
use tokio_util::sync::{CancellationToken, DropGuard};

/// Serves `routes` and the shared control routes, and sends webhooks, until the guard is dropped.
pub fn serve<P: Provider>(
    listener: TcpListener,
    routes: Router,
    provider: Arc<Mutex<P>>,
) -> reqwest::Result<DropGuard> {
    let stop = CancellationToken::new();
    let sender = delivery::run(provider.clone(), delivery::http_client(P::WEBHOOK_TIMEOUT)?);
    tokio::spawn(stop.clone().run_until_cancelled_owned(sender));
    let listener = listener.tap_io(|stream| drop(stream.set_nodelay(true)));
    let server = axum::serve(listener, routes.merge(control::routes(provider)));
    tokio::spawn(
        server
            .with_graceful_shutdown(stop.clone().cancelled_owned())
            .into_future(),
    );
    Ok(stop.drop_guard())
}

/// A response that makes hyper close the connection, because its body fails.
pub fn broken_connection() -> Response {
    let failure = Err::<Bytes, _>(std::io::Error::from(std::io::ErrorKind::ConnectionReset));
    Response::new(Body::from_stream(futures_util::stream::iter([failure])))
}
