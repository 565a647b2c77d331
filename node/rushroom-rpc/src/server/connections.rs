//! Serves gRPC connections, each on the runtime that suits its traffic.
//!
//! Raft shares the port with everything else, but has its own connections. A connection starts on the consensus
//! runtime, and moves to the general one at its first call that is not Raft's. So an append never waits for a thread
//! that serves clients, and peers need not announce what a connection is for.
//!
//! A call that is meant for another node is refused, and its connection is closed so that the caller resolves that
//! node's address again. A call from a release that is too old is refused too (`old_releases`).

use super::calls;
use crate::old_releases;
use admission::Controller;
use futures_util::future::{BoxFuture, Either};
use futures_util::{FutureExt as _, StreamExt as _};
use hyper::{body::Incoming as RequestBody, server::conn::http2, service::service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use placement::NodeId;
use rushroom_tls::{AuthzLayer, Conn, Incoming, Tls, intended_node};
use std::convert::Infallible;
use std::future::{poll_fn, ready};
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Once};
use std::task::Poll;
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::runtime::Handle;
use tokio::sync::{Notify, oneshot, watch};
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::http;
use tonic::service::{Routes, RoutesBuilder};
use tonic::transport::server::Connected as _;
use tower::{Layer as _, ServiceExt as _};

/// HTTP/2 stream window.
const STREAM_WINDOW_BYTES: u32 = 1 << 20;
/// The services that `raft-store` calls over its own connections.
const CONSENSUS_SERVICES: [&str; 2] = ["/rushroom.raft.v1.Raft/", "/rushroom.cluster.v1.Moves/"];

/// What the server needs besides its services.
pub struct ServerOptions {
    pub node: NodeId,
    pub tls: Option<Tls>,
    /// The runtime of the node's replicas.
    pub consensus: Handle,
    pub admission: Controller,
}

#[derive(Clone)]
struct Server {
    node: NodeId,
    routes: Routes,
    admission: Controller,
    general: Handle,
    /// Closes when the server stops.
    running: watch::Receiver<()>,
}

/// Serves gRPC until the sender is used or dropped. The caller's runtime is the general one.
pub fn serve(routes: RoutesBuilder, listener: TcpListener, options: ServerOptions) -> io::Result<oneshot::Sender<()>> {
    let (is_running, running) = watch::channel(());
    let server = Server {
        node: options.node,
        routes: routes.routes().prepare(),
        admission: options.admission,
        general: Handle::current(),
        running,
    };
    let _entered = options.consensus.enter();
    let mut incoming = Incoming::new(TcpListener::from_std(listener.into_std()?)?, options.tls);
    let (stop, mut stopped) = oneshot::channel::<()>();
    erased::spawn(async move {
        loop {
            tokio::select! {
                Some(Ok(conn)) = incoming.next() => drop(erased::spawn(server.clone().place(conn))),
                _ = &mut stopped => break,
            }
        }
        drop(is_running);
    });
    Ok(stop)
}

/// Refuses a call that names another node than `me`. To the caller, the intended node is unavailable.
fn refuse_misdirected(me: NodeId, headers: &http::HeaderMap) -> Option<http::Response<Body>> {
    let intended = intended_node(headers).filter(|node| *node != me.0)?;
    rushroom_metrics::misdirected_call();
    let why = format!("[wrong_node] node {} has the address of node {intended}", me.0);
    Some(Status::unavailable(why).into_http())
}

/// Spawns one connection's calls.
#[derive(Clone)]
struct CallExecutor {
    general: Handle,
    /// Set by the first call that is not Raft's.
    is_general: Arc<AtomicBool>,
}

impl<F: Future<Output = ()> + Send + 'static> hyper::rt::Executor<F> for CallExecutor {
    fn execute(&self, call: F) {
        if self.is_general.load(Ordering::Relaxed) {
            self.general.spawn(call);
        } else {
            tokio::spawn(call);
        }
    }
}

impl Server {
    /// Drives a connection until it ends or must move, and then hands it to the general runtime.
    async fn place(self, conn: Conn) {
        let (general, switch, is_general) = (
            self.general.clone(),
            conn.switch.clone(),
            Arc::new(AtomicBool::new(false)),
        );
        let mut connection: BoxFuture<'static, ()> = self.serve_connection(conn, is_general.clone()).boxed();
        let must_move = poll_fn(|cx| match connection.as_mut().poll(cx) {
            Poll::Ready(()) => Poll::Ready(false),
            Poll::Pending if is_general.load(Ordering::Relaxed) => Poll::Ready(true),
            Poll::Pending => Poll::Pending,
        });
        if must_move.await {
            switch.request();
            general.spawn(connection);
        }
    }

    async fn serve_connection(mut self, conn: Conn, is_general: Arc<AtomicBool>) {
        let executor = CallExecutor {
            general: self.general,
            is_general: is_general.clone(),
        };
        let caller = conn.connect_info();
        let misdirected = Arc::new(Notify::new());
        let must_close = misdirected.clone();
        let old_release_log = Once::new();
        let service = service_fn(move |mut request: http::Request<RequestBody>| {
            if let Some(refusal) = refuse_misdirected(self.node, request.headers()) {
                misdirected.notify_one();
                return Either::Left(ready(Ok::<_, Infallible>(refusal)));
            }
            if let Some(refusal) = old_releases::refusal(request.headers()) {
                old_release_log.call_once(|| {
                    let caller = caller.identity.as_ref().map(tracing::field::display);
                    tracing::error!(caller, "refused a peer: {}", refusal.message());
                });
                return Either::Left(ready(Ok(refusal.into_http())));
            }
            if !CONSENSUS_SERVICES
                .iter()
                .any(|name| request.uri().path().starts_with(name))
            {
                is_general.store(true, Ordering::Relaxed);
            }
            request.extensions_mut().insert(caller.clone());
            let (routes, admission) = (AuthzLayer.layer(self.routes.clone()), self.admission.clone());
            let handle = |request| -> BoxFuture<'static, http::Response<Body>> {
                Box::pin(routes.oneshot(request).map(|Ok(response)| response))
            };
            Either::Right(calls::serve(admission, request.map(Body::new), handle).map(Ok::<_, Infallible>))
        });
        let connection = http2::Builder::new(executor)
            .timer(TokioTimer::new())
            .max_concurrent_streams(None)
            .initial_connection_window_size(STREAM_WINDOW_BYTES * 4)
            .initial_stream_window_size(STREAM_WINDOW_BYTES)
            // Only frees the resources of vanished clients. Clients detect a dead connection with their own keepalive.
            .keep_alive_interval(Duration::from_secs(10))
            .keep_alive_timeout(Duration::from_secs(5))
            // A peer cancels all of its calls at once when a leader changes. The default of 20 would end the connection.
            .max_pending_accept_reset_streams(4_096)
            .serve_connection(TokioIo::new(conn), service);
        let mut connection = std::pin::pin!(connection);
        let ended = tokio::select! {
            biased;
            ended = &mut connection => ended,
            () = must_close.notified() => {
                connection.as_mut().graceful_shutdown();
                connection.await
            }
            _ = self.running.changed() => {
                connection.as_mut().graceful_shutdown();
                connection.await
            }
        };
        if let Err(error) = ended {
            tracing::debug!(%error, "a gRPC connection failed");
        }
    }
}
