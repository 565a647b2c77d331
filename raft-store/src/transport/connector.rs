//! Hooks for transport security between nodes.
//!
//! This crate has no TLS code. The `node` crate supplies a `Connector` for outgoing connections, and puts the peer's
//! identity (`PeerIdentity`) in the extensions of each incoming request.

use placement::NodeId;
use std::{fmt, sync::Arc};
use tonic::transport::{Channel, Endpoint};

/// A connector: creates a lazily connected channel to a node's endpoint.
#[derive(Clone)]
pub struct Connector(Arc<dyn Fn(NodeId, &Endpoint) -> Channel + Send + Sync>);

impl Connector {
    /// Wraps a connector function.
    pub fn new(connect: impl Fn(NodeId, &Endpoint) -> Channel + Send + Sync + 'static) -> Connector {
        Connector(Arc::new(connect))
    }

    /// Creates a channel to `node`.
    #[must_use]
    pub fn channel(&self, node: NodeId, endpoint: &Endpoint) -> Channel {
        (self.0)(node, endpoint)
    }
}

/// Plaintext connections.
impl Default for Connector {
    fn default() -> Connector {
        Connector::new(|_, endpoint| endpoint.connect_lazy())
    }
}

impl fmt::Debug for Connector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Dial")
    }
}

/// The peer's mTLS identity, as a request extension. It is absent if peers are not authenticated.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct PeerIdentity(pub NodeId);
