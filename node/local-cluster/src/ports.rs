//! Finds free loopback ports. Callers pass a range below the ephemeral ports, so that an outgoing connection cannot
//! take a node's port before the node binds it or while it restarts.

use anyhow::{Context as _, Result};
use std::net::{Ipv4Addr, TcpListener, UdpSocket};
use std::ops::Range;

const BLOCK_SIZE: u16 = 100;

/// The ports of one node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ports {
    /// HTTP and WebSocket.
    pub http: u16,
    /// gRPC, between nodes and for the admin CLI.
    pub grpc: u16,
    /// WebRTC media, for publishers and viewers.
    pub media: u16,
    /// Media relays between nodes.
    pub trunk: u16,
}

impl Ports {
    /// Takes the four ports from `next`, in the order of the fields.
    pub fn from_fn(mut next: impl FnMut() -> Result<u16>) -> Result<Ports> {
        Ok(Ports {
            http: next()?,
            grpc: next()?,
            media: next()?,
            trunk: next()?,
        })
    }

    /// Distinct random free ports in `range` for `nodes` nodes.
    pub fn random(nodes: usize, range: Range<u16>) -> Result<Vec<Ports>> {
        let mut taken = Vec::new();
        let mut next = || -> Result<u16> {
            let port = random_free_port(range.clone(), &taken)?;
            taken.push(port);
            Ok(port)
        };
        (0..nodes).map(|_| Ports::from_fn(&mut next)).collect()
    }
}

/// A random port in `range` that is free and not in `taken`.
pub fn random_free_port(range: Range<u16>, taken: &[u16]) -> Result<u16> {
    let mut candidates = (0..1_000).map(|_| rand::random_range(range.clone()));
    let port = candidates.find(|port| !taken.contains(port) && is_free(*port));
    port.with_context(|| format!("no free port in {range:?}"))
}

/// Whether a port is free for both TCP and UDP.
fn is_free(port: u16) -> bool {
    let address = (Ipv4Addr::LOCALHOST, port);
    TcpListener::bind(address).is_ok() && UdpSocket::bind(address).is_ok()
}

/// Consecutive ports reserved for one cluster. When clusters run in parallel processes, a port that is free right now
/// may belong to a killed node that is about to restart.
pub struct PortBlock {
    /// A listener on the block's first port, which acts as a lock across processes.
    _lock: TcpListener,
    unused: Range<u16>,
}

impl PortBlock {
    /// Reserves a random block in `range`. Retries until one is available.
    pub fn reserve(range: Range<u16>) -> PortBlock {
        loop {
            let first = BLOCK_SIZE * rand::random_range(range.start / BLOCK_SIZE..range.end / BLOCK_SIZE);
            if let Ok(lock) = TcpListener::bind((Ipv4Addr::LOCALHOST, first)) {
                let unused = first + 1..first + BLOCK_SIZE;
                return PortBlock { _lock: lock, unused };
            }
        }
    }

    /// Takes free ports for one node.
    pub fn take(&mut self) -> Result<Ports> {
        Ports::from_fn(|| {
            self.unused
                .find(|port| is_free(*port))
                .context("the port block is used up")
        })
    }
}
