//! Batched receiving: one `recvmmsg` call fills reused buffers.

use crate::net::send_batch::offload_state;
use quinn_udp::{BATCH_SIZE, RecvMeta, UdpSockRef, UdpSocketState};
use std::io::{self, IoSliceMut};
use std::net::{SocketAddr, UdpSocket};

/// Largest datagram accepted from a viewer.
pub(crate) const DATAGRAM_MAX: usize = 2048;

/// The datagrams of the latest read.
pub(crate) struct ReceiveBatch {
    state: UdpSocketState,
    buffers: [[u8; DATAGRAM_MAX]; BATCH_SIZE],
    metadata: [RecvMeta; BATCH_SIZE],
    count: usize,
}

impl ReceiveBatch {
    pub(crate) fn new() -> io::Result<Box<ReceiveBatch>> {
        Ok(Box::new(ReceiveBatch {
            state: offload_state()?,
            buffers: [[0; DATAGRAM_MAX]; BATCH_SIZE],
            metadata: [RecvMeta::default(); BATCH_SIZE],
            count: 0,
        }))
    }

    /// Reads the datagrams that are waiting on a non-blocking socket. Returns true if there may be more.
    pub(crate) fn fill(&mut self, socket: &UdpSocket) -> bool {
        let mut buffers = self.buffers.each_mut().map(|buffer| IoSliceMut::new(buffer));
        let received = self
            .state
            .recv(UdpSockRef::from(socket), &mut buffers, &mut self.metadata);
        // Besides `WouldBlock`, an error can only report the fate of an earlier send.
        self.count = received.unwrap_or(0);
        self.count == BATCH_SIZE
    }

    /// Each datagram with its source.
    pub(crate) fn datagrams(&self) -> impl Iterator<Item = (SocketAddr, &[u8])> {
        let filled = self.metadata[..self.count].iter().zip(&self.buffers);
        filled.map(|(metadata, buffer)| (metadata.addr, &buffer[..metadata.len.min(DATAGRAM_MAX)]))
    }
}
