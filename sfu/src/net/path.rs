//! The network path to a viewer: a UDP address, or an ICE-TCP connection that the viewer opened (RFC 6544).
//!
//! An address alone is ambiguous, because UDP and TCP may use the same one.

use std::net::SocketAddr;

/// Where a viewer's datagrams come from and go to.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(crate) enum Path {
    Udp(SocketAddr),
    /// An accepted connection from `peer`.
    Tcp {
        peer: SocketAddr,
        connection: u64,
    },
}

impl Path {
    /// The viewer's address as seen by this node.
    pub(crate) fn peer(self) -> SocketAddr {
        match self {
            Path::Udp(peer) | Path::Tcp { peer, .. } => peer,
        }
    }
}

impl From<SocketAddr> for Path {
    fn from(peer: SocketAddr) -> Path {
        Path::Udp(peer)
    }
}
