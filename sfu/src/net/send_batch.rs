//! Batched sending with UDP generic segmentation offload (GSO). Datagrams are queued back to back in a reused buffer.
//!
//! ```text
//!   bytes  | 1140 | 1140 | 1140 | 312 | 96 | 1140 ...      a GSO batch has one destination and one segment size;
//!            \______ one GSO batch ___/   \_ the next ...     only its last datagram may be shorter
//! ```
//!
//! A packet is written and encrypted in this buffer, so it is copied once and needs no allocation. `sendmmsg`
//! measured no better than one GSO call per viewer.

use crate::metrics;
use crate::net::path::Path;
use crate::net::tcp::TcpConnections;
use quinn_udp::{Transmit, UdpSockRef, UdpSocketState};
use socket2::{Domain, Socket, Type};
use std::io::ErrorKind;
use std::net::{SocketAddr, UdpSocket};
use std::sync::Arc;

/// Maximum bytes per system call: the largest UDP payload over IPv4.
const GSO_BYTES_MAX: usize = 65_507;
/// The smallest path MTU that is expected, which is the minimum of IPv6.
const PATH_MTU_MIN: usize = 1_280;

/// Larger datagrams are sent individually and may be fragmented. The kernel rejects segments above the path MTU, and
/// one rejected call would disable GSO for all viewers. Over IPv4, OBS's payloads of 1,200 bytes fit with any extension.
fn segment_max(to: Path) -> usize {
    const UDP_HEADER_LEN: usize = 8;
    let ip_header_len = if to.peer().ip().to_canonical().is_ipv4() {
        20
    } else {
        40
    };
    PATH_MTU_MIN - ip_header_len - UDP_HEADER_LEN
}

/// Datagrams waiting to be sent, in order.
#[derive(Debug, Default)]
pub(crate) struct SendBatch {
    bytes: Vec<u8>,
    /// Each datagram's destination and end offset. It starts where the previous one ends.
    datagrams: Vec<(Path, usize)>,
}

/// Consecutive datagrams that are sent in one system call.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct GsoBatch<'a> {
    pub(crate) to: Path,
    /// Size of every datagram but the last.
    pub(crate) segment: usize,
    pub(crate) bytes: &'a [u8],
}

impl GsoBatch<'_> {
    fn count(&self) -> u64 {
        self.bytes.len().div_ceil(self.segment.max(1)) as u64
    }
}

impl SendBatch {
    /// Queues a copy of a datagram.
    pub(crate) fn push(&mut self, to: impl Into<Path>, datagram: &[u8]) {
        self.bytes.extend_from_slice(datagram);
        self.datagrams.push((to.into(), self.bytes.len()));
    }

    /// Queues the datagram that `write` appends. If `write` returns false, its output is discarded.
    pub(crate) fn write(&mut self, to: impl Into<Path>, write: impl FnOnce(&mut Vec<u8>) -> bool) -> bool {
        let start = self.bytes.len();
        let written = write(&mut self.bytes);
        if written {
            self.datagrams.push((to.into(), self.bytes.len()));
        } else {
            self.bytes.truncate(start);
        }
        written
    }

    /// Splits the queue into GSO batches of at most `segments_max` datagrams.
    pub(crate) fn gso_batches(&self, segments_max: usize) -> impl Iterator<Item = GsoBatch<'_>> {
        let (mut index, mut start) = (0, 0);
        std::iter::from_fn(move || {
            let (to, mut end) = *self.datagrams.get(index)?;
            let (begin, segment, mut count) = (start, end - start, 1);
            let segments_max = if segment > segment_max(to) { 1 } else { segments_max };
            while let Some((next_to, next_end)) = self.datagrams.get(index + count) {
                let length = next_end - end;
                let full = count >= segments_max || next_end - begin > GSO_BYTES_MAX;
                // GSO cannot produce an empty datagram.
                if full || *next_to != to || length > segment || length == 0 {
                    break;
                }
                (end, count) = (*next_end, count + 1);
                if length < segment {
                    break;
                }
            }
            (index, start) = (index + count, end);
            Some(GsoBatch {
                to,
                segment,
                bytes: &self.bytes[begin..end],
            })
        })
    }

    /// The size of the largest datagram that could join the last GSO batch, and so needs no system call of its own.
    pub(crate) fn gso_room(&self) -> usize {
        let last = self.gso_batches(usize::MAX).last();
        let open = last
            .filter(|batch| batch.segment <= segment_max(batch.to) && batch.bytes.len().is_multiple_of(batch.segment));
        open.map_or(0, |batch| batch.segment)
    }

    pub(crate) fn clear(&mut self) {
        self.bytes.clear();
        self.datagrams.clear();
    }
}

/// The kernel's support for GSO and batched receiving. It probes a throwaway socket, because probing enables GRO, with
/// which a reader would receive coalesced datagrams. The socket stays unbound, because a host may have no
/// loopback address.
pub(crate) fn offload_state() -> std::io::Result<UdpSocketState> {
    let open = |domain| Socket::new(domain, Type::DGRAM, None);
    let probe = open(Domain::IPV4).or_else(|_| open(Domain::IPV6))?;
    UdpSocketState::new(UdpSockRef::from(&probe))
}

/// One send worker's UDP sockets, and the sending side of the TCP connections.
pub(crate) struct Egress {
    socket: UdpSocket,
    is_v4: bool,
    /// Socket of the other address family.
    secondary: Option<UdpSocket>,
    tcp: Option<Arc<TcpConnections>>,
    offload: UdpSocketState,
}

impl Egress {
    pub(crate) fn new(socket: UdpSocket) -> std::io::Result<Egress> {
        let offload = offload_state()?;
        let is_v4 = socket.local_addr()?.is_ipv4();
        Ok(Egress {
            socket,
            is_v4,
            secondary: None,
            tcp: None,
            offload,
        })
    }

    /// Adds the other family's socket, if any, and the ICE-TCP connections.
    pub(crate) fn with(self, secondary: Option<UdpSocket>, tcp: Arc<TcpConnections>) -> Egress {
        Egress {
            secondary,
            tcp: Some(tcp),
            ..self
        }
    }

    /// The UDP socket of each address family.
    pub(crate) fn sockets(&self) -> impl Iterator<Item = &UdpSocket> {
        std::iter::once(&self.socket).chain(&self.secondary)
    }

    fn socket(&self, to: SocketAddr) -> Option<&UdpSocket> {
        if to.is_ipv4() == self.is_v4 {
            Some(&self.socket)
        } else {
            self.secondary.as_ref()
        }
    }

    /// Sends and clears the queue without blocking. Datagrams that do not fit are dropped and counted, and viewers NACK
    /// them.
    pub(crate) fn flush(&self, send_batch: &mut SendBatch) {
        for batch in send_batch.gso_batches(self.offload.max_gso_segments()) {
            let destination = match (batch.to, &self.tcp) {
                (Path::Udp(to), _) => to,
                (Path::Tcp { connection, .. }, Some(tcp)) => {
                    tcp.send(connection, batch.segment, batch.bytes);
                    continue;
                }
                (Path::Tcp { .. }, None) => continue,
            };
            let Some(socket) = self.socket(destination) else {
                metrics::dropped_many("unreachable", batch.count());
                continue;
            };
            let transmit = Transmit {
                destination,
                ecn: None,
                contents: batch.bytes,
                segment_size: (batch.segment < batch.bytes.len()).then_some(batch.segment),
                src_ip: None,
            };
            match self.offload.try_send(UdpSockRef::from(socket), &transmit) {
                Ok(()) => {}
                Err(error) if error.kind() == ErrorKind::WouldBlock => metrics::dropped_many("socket", batch.count()),
                // Typically ICMP port unreachable. The viewer is removed when its consent expires.
                Err(_) => metrics::dropped_many("unreachable", batch.count()),
            }
        }
        send_batch.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::Ipv4Addr;

    fn address(port: u16) -> SocketAddr {
        SocketAddr::from((Ipv4Addr::LOCALHOST, port))
    }

    /// Datagrams are (port, length). Expected batches are (port, segment size, total bytes).
    #[track_caller]
    fn check(datagrams: &[(u16, usize)], expect: &[(u16, usize, usize)]) {
        let mut send_batch = SendBatch::default();
        for (port, length) in datagrams {
            send_batch.push(address(*port), &vec![0; *length]);
        }
        let gso_batches: Vec<_> = send_batch
            .gso_batches(64)
            .map(|batch| (batch.to.peer().port(), batch.segment, batch.bytes.len()))
            .collect();
        assert_eq!(gso_batches, expect, "{datagrams:?}");
    }

    #[test]
    fn gso_batch_has_one_destination_and_ends_at_a_shorter_datagram() {
        check(&[], &[]);
        check(&[(1, 900)], &[(1, 900, 900)]);
        check(&[(1, 900), (1, 900), (1, 900)], &[(1, 900, 2_700)]);
        check(&[(1, 900), (1, 900), (1, 300)], &[(1, 900, 2_100)]);
        check(&[(1, 900), (1, 300), (1, 300)], &[(1, 900, 1_200), (1, 300, 300)]);
        check(&[(1, 300), (1, 900)], &[(1, 300, 300), (1, 900, 900)]);
        check(&[(1, 900), (2, 900)], &[(1, 900, 900), (2, 900, 900)]);
        check(
            &[(1, 900), (2, 900), (1, 900)],
            &[(1, 900, 900), (2, 900, 900), (1, 900, 900)],
        );
    }

    #[test]
    fn gso_batch_respects_kernel_limits() {
        check(&[(1, 100); 65], &[(1, 100, 6_400), (1, 100, 100)]);
        check(&[(1, 1_200); 60], &[(1, 1_200, 64_800), (1, 1_200, 7_200)]);
        check(&[(1, 1_253); 2], &[(1, 1_253, 1_253), (1, 1_253, 1_253)]);
        let mut send_batch = SendBatch::default();
        (0..3).for_each(|_| send_batch.push(address(1), &[0; 9]));
        assert_eq!(send_batch.gso_batches(1).count(), 3, "without GSO");
    }

    #[test]
    fn the_largest_segment_depends_on_the_ip_version() {
        for (to, largest) in [
            ("127.0.0.1:9", 1_252),
            ("[::ffff:127.0.0.1]:9", 1_252),
            ("[::1]:9", 1_232),
        ] {
            for (length, batches) in [(largest, 1), (largest + 1, 2)] {
                let mut send_batch = SendBatch::default();
                (0..2).for_each(|_| send_batch.push(to.parse::<SocketAddr>().unwrap(), &vec![0; length]));
                assert_eq!(send_batch.gso_batches(64).count(), batches, "{length} bytes to {to}");
            }
        }
    }

    #[test]
    fn gso_room_is_the_segment_size_of_an_open_batch() {
        for (lengths, expect) in [
            (vec![], 0),
            (vec![900, 900], 900),
            (vec![900, 300], 0),
            (vec![300, 900], 900),
            (vec![1_253], 0),
        ] {
            let mut send_batch = SendBatch::default();
            lengths
                .iter()
                .for_each(|length| send_batch.push(address(1), &vec![0; *length]));
            assert_eq!(send_batch.gso_room(), expect, "{lengths:?}");
        }
    }

    #[test]
    fn failed_write_is_discarded() {
        let mut send_batch = SendBatch::default();
        let fails = |bytes: &mut Vec<u8>| {
            bytes.extend_from_slice(b"half");
            false
        };
        assert!(!send_batch.write(address(1), fails));
        send_batch.push(address(1), b"whole");
        let gso_batches: Vec<_> = send_batch.gso_batches(64).map(|batch| batch.bytes.to_vec()).collect();
        assert_eq!(gso_batches, [b"whole"]);
        send_batch.clear();
        assert_eq!(send_batch.gso_batches(64).count(), 0);
    }

    #[test]
    fn gso_batch_arrives_as_separate_datagrams() {
        let ours = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let egress = Egress::new(ours).unwrap();
        let theirs = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let to = theirs.local_addr().unwrap();
        let mut send_batch = SendBatch::default();
        let datagrams: Vec<Vec<u8>> = [900, 900, 900, 20, 900]
            .iter()
            .zip(1..)
            .map(|(length, n)| vec![n; *length])
            .collect();
        for datagram in &datagrams {
            send_batch.push(to, datagram);
        }
        egress.flush(&mut send_batch);
        let mut buffer = [0; 2_048];
        for datagram in &datagrams {
            let length = theirs.recv(&mut buffer).unwrap();
            assert_eq!(&buffer[..length], datagram);
        }
    }
}
