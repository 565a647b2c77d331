//! Counts the messages and bytes that a gRPC service receives and sends, by reading the length prefixes of its bodies.

use futures_util::{FutureExt as _, TryFutureExt as _, future::BoxFuture};
use http_body_util::BodyExt as _;
use rushroom_metrics::ShardTraffic;
use std::task::{Context, Poll};
use tonic::{body::Body, codegen::http, server::NamedService};

/// A gRPC message starts with a compression flag and a big-endian 32-bit length.
const PREFIX_BYTES: usize = 5;

/// A service whose traffic counts towards the node's shard traffic metrics.
#[derive(Clone)]
pub struct Metered<S> {
    inner: S,
    traffic: ShardTraffic,
}

impl<S> Metered<S> {
    /// Wraps `inner`. Call it after the metrics recorder is installed.
    pub fn new(inner: S) -> Metered<S> {
        let traffic = ShardTraffic::register();
        Metered { inner, traffic }
    }
}

impl<S: NamedService> NamedService for Metered<S> {
    const NAME: &'static str = S::NAME;
}

impl<S> tower::Service<http::Request<Body>> for Metered<S>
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

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        let traffic = self.traffic.clone();
        let response = self.inner.call(request.map(|body| meter(body, traffic.clone())));
        response
            .map_ok(|response: http::Response<Body>| response.map(|body| meter(body, traffic)))
            .boxed()
    }
}

fn meter(body: Body, traffic: ShardTraffic) -> Body {
    let mut framing = Framing::default();
    Body::new(body.map_frame(move |frame| {
        if let Some(data) = frame.data_ref() {
            traffic.add(framing.count_messages(data), data.len() as u64);
        }
        frame
    }))
}

/// The position within a body. HTTP/2 may split a message, or its prefix, anywhere.
#[derive(Default)]
struct Framing {
    prefix_read: usize,
    /// The low four bytes of the prefix so far. The flag is shifted out.
    length: u32,
    payload_left: usize,
}

impl Framing {
    /// Consumes a chunk, and returns the number of messages whose prefix ends in it.
    fn count_messages(&mut self, mut chunk: &[u8]) -> u64 {
        let mut messages = 0;
        loop {
            let skipped = self.payload_left.min(chunk.len());
            self.payload_left -= skipped;
            let Some((byte, rest)) = chunk[skipped..].split_first() else {
                return messages;
            };
            chunk = rest;
            self.length = (self.length << 8) | u32::from(*byte);
            self.prefix_read += 1;
            if self.prefix_read == PREFIX_BYTES {
                (self.prefix_read, self.payload_left) = (0, self.length as usize);
                messages += 1;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Framing;

    #[test]
    fn messages_are_counted_however_the_body_is_split() {
        let mut body = Vec::new();
        for length in [3_u32, 0, 300, 1] {
            body.push(0);
            body.extend(length.to_be_bytes());
            body.resize(body.len() + length as usize, 7);
        }
        for size in 1..=body.len() {
            let mut framing = Framing::default();
            let messages: u64 = body.chunks(size).map(|chunk| framing.count_messages(chunk)).sum();
            assert_eq!(messages, 4, "chunks of {size}");
        }
    }
}
