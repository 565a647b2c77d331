//! Propagates the hybrid logical clock with calls to the shards, so that an effect in one shard has a higher timestamp
//! than its cause in another, whatever the nodes' wall clocks say. Consistent backups depend on that.
//!
//! Each request and response has the sender's clock in a header. The command and subscription streams have it in each
//! batch instead.

use super::cluster_fence::ClusterFence;
use futures_util::{FutureExt as _, TryFutureExt as _, future::BoxFuture};
use raft_store::HybridClock;
use std::task::{Context, Poll};
use tonic::{
    body::Body,
    codegen::http::{self, HeaderMap},
    server::NamedService,
    transport::Channel,
};

const TIMESTAMP_HEADER: &str = "rushroom-timestamp-us";

/// A channel or a service that exchanges clock readings with its peer.
#[derive(Clone)]
pub struct Clocked<S> {
    inner: S,
    pub clock: HybridClock,
    fence: ClusterFence,
    is_server: bool,
}

impl Clocked<Channel> {
    pub fn client(inner: Channel, clock: HybridClock) -> Clocked<Channel> {
        let is_server = false;
        Clocked {
            inner,
            clock,
            fence: ClusterFence::default(),
            is_server,
        }
    }
}

impl<S> Clocked<S> {
    /// Wraps a service that only nodes may call, because a caller can advance the clock.
    pub fn server(inner: S, clock: HybridClock) -> Clocked<S> {
        let is_server = true;
        Clocked {
            inner,
            clock,
            fence: ClusterFence::default(),
            is_server,
        }
    }

    /// Limits the calls, and so the exchange of clock readings, to one cluster.
    #[must_use]
    pub fn fenced(self, fence: ClusterFence) -> Clocked<S> {
        Clocked { fence, ..self }
    }
}

/// The clock of the [`Clocked`] service that received a request, for the batches of a stream.
pub(in crate::grpc) fn clock_of<T>(request: &tonic::Request<T>) -> HybridClock {
    request.extensions().get().cloned().unwrap_or_default()
}

fn send(clock: &HybridClock, headers: &mut HeaderMap) {
    headers.insert(TIMESTAMP_HEADER, clock.latest().into());
}

fn receive(clock: &HybridClock, headers: &HeaderMap) {
    let value = headers.get(TIMESTAMP_HEADER);
    if let Some(timestamp_us) = value.and_then(|value| value.to_str().ok()?.parse().ok()) {
        clock.observe(timestamp_us);
    }
}

impl<S: NamedService> NamedService for Clocked<S> {
    const NAME: &'static str = S::NAME;
}

impl<S> tower::Service<http::Request<Body>> for Clocked<S>
where
    S: tower::Service<http::Request<Body>, Response = http::Response<Body>>,
    S::Future: Send + 'static,
{
    type Response = S::Response;
    type Error = S::Error;
    type Future = BoxFuture<'static, Result<S::Response, S::Error>>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.inner.poll_ready(cx)
    }

    fn call(&mut self, mut request: http::Request<Body>) -> Self::Future {
        let (clock, is_server) = (self.clock.clone(), self.is_server);
        if is_server {
            if let Err(refusal) = self.fence.check_caller(request.headers()) {
                return async { Ok(refusal.into_http()) }.boxed();
            }
            receive(&clock, request.headers());
            request.extensions_mut().insert(clock.clone());
        } else {
            self.fence.identify_caller(request.headers_mut());
            send(&clock, request.headers_mut());
        }
        // A unary response's headers follow its handler, so they cover whatever it has read or committed.
        let on_response = move |mut response: http::Response<Body>| {
            if is_server {
                send(&clock, response.headers_mut());
            } else {
                receive(&clock, response.headers());
            }
            response
        };
        self.inner.call(request).map_ok(on_response).boxed()
    }
}
