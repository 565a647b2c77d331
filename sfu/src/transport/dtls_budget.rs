//! Limits the DTLS bytes and handshake fragments that a peer may send.
//!
//! `rtc::dtls` reassembles fragments recursively and buffers out-of-order handshake messages, both without a limit.
//! About 60,000 empty fragments overflow the stack. Each connection therefore has a budget, far above what a handshake
//! over a lossy link needs, and DTLS beyond it is discarded unread.
//!
//! `ice_lite` applies the budget to viewers. A publisher's peer connection reads its own socket, so `BudgetedRuntime`
//! wraps that socket.
//!
//! The wrapper also ends each burst of reads at a DTLS datagram. The `webrtc` crate installs the SRTP keys only between
//! bursts, so it would discard the media that directly follows the handshake: the publisher's first keyframe.

use crate::net::publisher_paths::PublisherPaths;
use parking_lot::Mutex;
use quinn_udp::{RecvMeta, Transmit};
use std::future::Future;
use std::io::{self, IoSliceMut};
use std::net::{SocketAddr, TcpListener, UdpSocket};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};
use std::time::{Duration, Instant};
use webrtc::runtime::{
    AsyncInterval, AsyncTcpListener, AsyncTcpStream, AsyncUdpSocket, JoinHandle, Runtime, TokioRuntime,
};

/// A handshake takes about 4,000 bytes, and each retransmitted flight less.
const BYTES_MAX: usize = 65_536;
/// A handshake has about ten fragments.
const FRAGMENTS_MAX: usize = 512;
/// Lengths of the DTLS record header and the handshake fragment header.
const RECORD_HEADER: usize = 13;
const FRAGMENT_HEADER: usize = 12;
const HANDSHAKE: u8 = 22;

/// What one connection has used of its budget.
#[derive(Debug, Default)]
pub(crate) struct DtlsBudget {
    bytes: usize,
    fragments: usize,
}

impl DtlsBudget {
    /// Charges a DTLS datagram to the budget. Returns whether it may be processed.
    pub(crate) fn allows(&mut self, datagram: &[u8]) -> bool {
        self.bytes = self.bytes.saturating_add(datagram.len());
        let mut rest = datagram;
        while let Some((head, more)) = rest.split_first_chunk::<RECORD_HEADER>() {
            let length = usize::from(u16::from_be_bytes([head[11], head[12]])).min(more.len());
            let (record, next) = more.split_at(length);
            if head[0] == HANDSHAKE {
                let is_plain = head[3..5] == [0, 0];
                // Encrypted fragments cannot be counted, so assume as many as fit.
                let count = if is_plain {
                    fragments(record)
                } else {
                    length / FRAGMENT_HEADER
                };
                self.fragments = self.fragments.saturating_add(count);
            }
            rest = next;
        }
        self.bytes <= BYTES_MAX && self.fragments <= FRAGMENTS_MAX
    }
}

/// Counts a record's fragments as the library does: it skips the whole message's length after each header.
fn fragments(mut record: &[u8]) -> usize {
    let mut count = 0;
    while let Some((head, rest)) = record.split_first_chunk::<FRAGMENT_HEADER>() {
        let length = u32::from_be_bytes([0, head[1], head[2], head[3]]) as usize;
        record = rest.get(length..).unwrap_or(&[]);
        count += 1;
    }
    count
}

/// The Tokio runtime, with a DTLS budget on each of a publisher's sockets. It covers ICE-TCP frames too.
#[derive(Debug)]
pub(crate) struct BudgetedRuntime(pub(crate) Arc<PublisherPaths>);

#[derive(Debug)]
struct BudgetedSocket {
    inner: Arc<dyn AsyncUdpSocket>,
    budget: Mutex<DtlsBudget>,
    /// The last read returned DTLS, so the next one yields.
    ends_burst: AtomicBool,
}

impl BudgetedSocket {
    fn admits(&self, datagram: &[u8]) -> bool {
        match *datagram {
            [20..=63, ..] => {
                let is_allowed = self.budget.lock().allows(datagram);
                if is_allowed {
                    self.ends_burst.store(true, Ordering::Relaxed);
                }
                is_allowed
            }
            _ => true,
        }
    }
}

impl AsyncUdpSocket for BudgetedSocket {
    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.inner.local_addr()
    }

    fn poll_send(&self, cx: &mut Context<'_>, transmit: &Transmit<'_>) -> Poll<io::Result<usize>> {
        self.inner.poll_send(cx, transmit)
    }

    fn poll_recv(
        &self,
        cx: &mut Context<'_>,
        bufs: &mut [IoSliceMut<'_>],
        meta: &mut [RecvMeta],
    ) -> Poll<io::Result<usize>> {
        if self.ends_burst.swap(false, Ordering::Relaxed) {
            cx.waker().wake_by_ref();
            return Poll::Pending;
        }
        let polled = self.inner.poll_recv(cx, bufs, meta);
        if let Poll::Ready(Ok(count)) = &polled {
            for (buffer, meta) in bufs.iter_mut().zip(meta.iter()).take(*count) {
                let filled = buffer.get_mut(..meta.len).unwrap_or_default();
                for datagram in filled.chunks_mut(meta.stride.max(1)) {
                    if !self.admits(datagram) {
                        // No protocol starts with this byte (RFC 7983), so the demultiplexer discards the datagram.
                        datagram[0] = 0xff;
                    }
                }
            }
        }
        polled
    }

    fn max_gso_segments(&self) -> usize {
        self.inner.max_gso_segments()
    }

    fn max_gro_segments(&self) -> usize {
        self.inner.max_gro_segments()
    }
}

type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

impl Runtime for BudgetedRuntime {
    fn spawn(&self, future: BoxFuture<'static, ()>) -> Box<dyn JoinHandle> {
        TokioRuntime.spawn(future)
    }

    fn spawn_reactor(&self, pool: usize, future: BoxFuture<'static, ()>) -> Box<dyn JoinHandle> {
        TokioRuntime.spawn_reactor(pool, future)
    }

    fn wrap_udp_socket(&self, socket: UdpSocket) -> io::Result<Arc<dyn AsyncUdpSocket>> {
        // Linux's default holds under 100 packets, which is one keyframe. The kernel may grant less than this.
        const RECEIVE_BUFFER_BYTES: usize = 1 << 20;
        let _ = socket2::SockRef::from(&socket).set_recv_buffer_size(RECEIVE_BUFFER_BYTES);
        Ok(Arc::new(BudgetedSocket {
            inner: self.0.wrap(TokioRuntime.wrap_udp_socket(socket)?),
            budget: Mutex::default(),
            ends_burst: AtomicBool::new(false),
        }))
    }

    fn wrap_tcp_listener(&self, listener: TcpListener) -> io::Result<Arc<dyn AsyncTcpListener>> {
        TokioRuntime.wrap_tcp_listener(listener)
    }

    fn connect_tcp<'a>(&'a self, remote: SocketAddr) -> BoxFuture<'a, io::Result<Arc<dyn AsyncTcpStream>>> {
        TokioRuntime.connect_tcp(remote)
    }

    fn resolve_host<'a>(&'a self, host: &'a str) -> BoxFuture<'a, io::Result<Vec<SocketAddr>>> {
        TokioRuntime.resolve_host(host)
    }

    fn now(&self) -> Instant {
        TokioRuntime.now()
    }

    fn sleep(&self, duration: Duration) -> BoxFuture<'static, ()> {
        TokioRuntime.sleep(duration)
    }

    fn interval(&self, period: Duration) -> Box<dyn AsyncInterval> {
        TokioRuntime.interval(period)
    }

    fn block_on(&self, future: Pin<Box<dyn Future<Output = ()> + '_>>) {
        TokioRuntime.block_on(future);
    }

    fn yield_now(&self) -> BoxFuture<'static, ()> {
        TokioRuntime.yield_now()
    }

    fn name(&self) -> &'static str {
        TokioRuntime.name()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::net::publisher_paths::PublisherDirectory;

    /// A handshake record with fragments of the given lengths. Epoch 0 is plaintext.
    fn record(epoch: u8, fragments: &[usize]) -> Vec<u8> {
        let mut body = Vec::new();
        for length in fragments {
            let [_, high, middle, low] = (*length as u32).to_be_bytes();
            body.extend_from_slice(&[2, high, middle, low, 0, 1, 0, 0, 0, high, middle, low]);
            body.resize(body.len() + length, 7);
        }
        let mut record = vec![HANDSHAKE, 254, 253, 0, epoch, 0, 0, 0, 0, 0, 9];
        record.extend_from_slice(&(body.len() as u16).to_be_bytes());
        record.extend_from_slice(&body);
        record
    }

    /// Asserts how many copies of `datagram` the budget allows.
    #[track_caller]
    fn check(datagram: &[u8], expect: usize) {
        let mut budget = DtlsBudget::default();
        let read = (0..100_000).take_while(|_| budget.allows(datagram)).count();
        assert_eq!(read, expect);
    }

    #[test]
    fn budget_allows_repeated_handshakes_but_not_a_flood() {
        let flight = [record(0, &[90, 800]), record(0, &[70]), record(1, &[12])].concat();
        check(&flight, BYTES_MAX / flight.len());
        check(&record(0, &[0; 100]), FRAGMENTS_MAX / 100);
        check(&record(1, &[0; 100]), FRAGMENTS_MAX / 100);
        check(&[HANDSHAKE; 5], BYTES_MAX / 5);
    }

    #[tokio::test]
    async fn publisher_socket_discards_dtls_beyond_the_budget() {
        let ours = BudgetedRuntime(PublisherDirectory::default().register())
            .wrap_udp_socket(UdpSocket::bind("127.0.0.1:0").unwrap())
            .unwrap();
        let peer = UdpSocket::bind("127.0.0.1:0").unwrap();
        let mut buffer = [0; 2_000];
        let mut first = Vec::new();
        for datagram in [record(0, &[0; 100]), vec![0x80; 20]].iter().cycle().take(14) {
            peer.send_to(datagram, ours.local_addr().unwrap()).unwrap();
            let (length, _) = ours.recv_from(&mut buffer).await.unwrap();
            assert_eq!(length, datagram.len());
            first.push(buffer[0]);
        }
        let (dtls, others): (Vec<_>, Vec<_>) = first.chunks(2).map(|pair| (pair[0], pair[1])).unzip();
        assert_eq!(dtls, [22, 22, 22, 22, 22, 0xff, 0xff]);
        assert_eq!(others, [0x80; 7], "RTP is unaffected");
    }

    #[tokio::test]
    async fn media_is_not_read_in_the_same_burst_as_the_handshake() {
        use futures_util::FutureExt as _;

        let ours = BudgetedRuntime(PublisherDirectory::default().register())
            .wrap_udp_socket(UdpSocket::bind("127.0.0.1:0").unwrap())
            .unwrap();
        let peer = UdpSocket::bind("127.0.0.1:0").unwrap();
        for datagram in [record(1, &[12]), vec![0x80; 20], vec![0x80; 21]] {
            peer.send_to(&datagram, ours.local_addr().unwrap()).unwrap();
        }
        let mut buffer = [0; 2_000];
        ours.recv_from(&mut buffer).await.unwrap();
        assert_eq!(buffer[0], HANDSHAKE);
        assert!(ours.recv_from(&mut buffer).now_or_never().is_none());
        assert_eq!(ours.recv_from(&mut buffer).await.unwrap().0, 20);
        assert_eq!(ours.recv_from(&mut buffer).await.unwrap().0, 21);
    }
}
