//! Reserves a block of ports for each test cluster. Tests run in parallel processes, so a port that is free right now
//! may belong to a killed node that is about to restart.

use std::net::{Ipv4Addr, TcpListener, UdpSocket};
use std::ops::Range;

const BLOCK: u16 = 100;
/// Ports 11,000 to 20,000, below those of `rushroom demo`, the test services and the ephemeral range.
const BLOCKS: Range<u16> = 110..200;

/// A block of ports. The listener on its first port acts as a lock across processes.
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

    /// Takes `many` ports that are free for both TCP and UDP.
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
