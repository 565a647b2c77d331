//! Ports that stay a cluster's while its nodes are dead. Tests run side by side, each in a process of its own: a port that is merely free
//! may be that of a node which is to come back.

use std::net::{Ipv4Addr, TcpListener, UdpSocket};
use std::ops::Range;

const BLOCK: u16 = 100;
/// From port 11,000 to 20,000: above them `rushroom demo` and the services take theirs, and then the kernel.
const BLOCKS: Range<u16> = 110..200;

/// A block of ports. It belongs to whoever listens on its first.
pub(super) struct Ports {
    _claim: TcpListener,
    left: Range<u16>,
}

impl Ports {
    pub(super) fn claim() -> Ports {
        loop {
            let first = BLOCK * rand::random_range(BLOCKS);
            if let Ok(claim) = TcpListener::bind((Ipv4Addr::LOCALHOST, first)) {
                return Ports {
                    _claim: claim,
                    left: first + 1..first + BLOCK,
                };
            }
        }
    }

    /// So many that no other program has, neither for TCP nor for UDP.
    pub(super) fn take(&mut self, many: usize) -> Vec<u16> {
        let is_free = |port: &u16| {
            let at = (Ipv4Addr::LOCALHOST, *port);
            TcpListener::bind(at).is_ok() && UdpSocket::bind(at).is_ok()
        };
        let ports: Vec<u16> = self.left.by_ref().filter(is_free).take(many).collect();
        assert_eq!(ports.len(), many, "the block is used up");
        ports
    }
}
