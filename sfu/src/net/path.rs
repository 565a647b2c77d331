//! The way of a datagram to a viewer and back: by UDP, or over a TCP connection that the viewer opened (RFC 6544).
//!
//! An address alone doesn't say it: the same address and port may be used by both.

use std::net::SocketAddr;

/// A way.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(crate) enum Path {
    /// To this address.
    Udp(SocketAddr),
    /// Over this connection of ours, which comes from `peer`.
    Tcp { peer: SocketAddr, connection: u64 },
}

impl Path {
    /// The viewer's address, as we see it.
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
