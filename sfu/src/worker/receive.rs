//! A worker's receive path: reads its own sockets, and handles its viewers' datagrams.
//!
//! ```text
//!   socket --recvmmsg--> RTCP from one of this worker's viewers --> handled in place: no lock, queue or allocation
//!                        anything else --> ViewerMux --> the queue of the viewer's worker
//! ```
//!
//! The kernel picks the socket by a hash of the source address, and `balancer` gives most viewers to the worker that
//! reads it. The queue carries ICE checks, handshakes, ICE-TCP, and the RTCP of viewers that were placed elsewhere or
//! changed their address.

use super::Worker;
use crate::net::path::Path;
use crate::transport::{TransportState, is_srtcp};
use std::net::SocketAddr;
use std::time::{Duration, Instant};

/// Maximum reads of one socket in a row, so that a flood cannot stop the sending.
const READS_MAX: usize = 8;
/// While datagrams keep arriving, a busy worker reads at this interval instead of waking for each.
const BUSY_READ_INTERVAL: Duration = Duration::from_millis(5);

impl Worker {
    /// Reads and handles the datagrams that are waiting on this worker's sockets.
    pub(super) fn receive(&mut self) {
        let Some(mut batch) = self.receive_batch.take() else {
            return;
        };
        let egress = self.egress.clone();
        let (mut has_received, mut is_drained) = (false, true);
        for socket in egress.sockets() {
            let mut has_more = true;
            for _ in 0..READS_MAX {
                has_more = batch.fill(socket);
                for (from, bytes) in batch.datagrams() {
                    has_received = true;
                    self.route(from, bytes);
                }
                self.flush();
                if !has_more {
                    break;
                }
            }
            is_drained &= !has_more;
        }
        self.receive_batch = Some(batch);
        self.next_read = (has_received && is_drained && self.is_busy()).then(|| Instant::now() + BUSY_READ_INTERVAL);
    }

    fn route(&mut self, from: SocketAddr, bytes: &[u8]) {
        let cached = self.routes.get(from);
        if let Some(viewer) = cached.filter(|_| is_srtcp(bytes)) {
            self.on_srtcp(viewer, bytes);
            return;
        }
        let routed = self.mux.dispatch(Path::Udp(from), bytes, Some(self.index));
        // Another session is checking from this address, so the cached route may be about to change.
        if let Some((cached, routed)) = cached.zip(routed)
            && cached != routed
        {
            self.routes.remove(cached);
        }
    }

    fn on_srtcp(&mut self, number: u64, bytes: &[u8]) {
        if let Some(viewer) = self.viewers.get_mut(&number)
            && viewer.on_srtcp(bytes, &mut self.rtcp_buffers, self.clock, &mut self.send_batch)
        {
            self.close_viewer(number, "RTCP BYE");
        }
    }

    /// Handles a datagram that `ViewerMux` has routed. `reader` is the worker on whose socket it arrived.
    pub(super) fn on_datagram(&mut self, number: u64, from: Path, bytes: &[u8], reader: Option<usize>) {
        let Some(viewer) = self.viewers.get_mut(&number) else {
            return;
        };
        if is_srtcp(bytes) {
            if reader == Some(self.index) {
                self.routes.insert(from.peer(), number);
            }
            self.on_srtcp(number, bytes);
            return;
        }
        let before = viewer.transport.state();
        if viewer
            .transport
            .receive(Instant::now(), from, bytes, &mut self.send_batch)
        {
            self.mux.add_path(number, from);
        }
        if let Some(transaction) = viewer.transport.challenge() {
            self.mux.expect_response(number, transaction);
        }
        match viewer.transport.state() {
            TransportState::Closed => self.close_viewer(number, "transport closed"),
            TransportState::Open if before == TransportState::Handshaking => self.on_connected(number, reader),
            _ => {}
        }
    }

    /// Moves a viewer whose handshake has completed to a send worker, preferably `reader`.
    fn on_connected(&mut self, number: u64, reader: Option<usize>) {
        // The final DTLS flight must leave before the first RTP packet.
        self.flush();
        if let Some(viewer) = self.viewers.remove(&number) {
            viewer.record_join();
            self.mux.transfer(viewer, reader);
        }
    }
}
