//! A UDP socket that many threads send by and one task reads.
//!
//! The runtime is asked to say when something can be read, and nothing else. A runtime's own UDP socket also hears each time that
//! there is room to send again: with each picture, for every viewer (docs/design/media.md).

use std::io;
use std::net::{SocketAddr, UdpSocket};
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;

pub(crate) struct Socket(AsyncFd<UdpSocket>);

impl Socket {
    /// `socket` must be non-blocking; to be called within the runtime that reads it.
    // Deprecated as it trusts any type to keep its descriptor. This one does, and the way that replaces it is `unsafe` for all.
    #[allow(deprecated)]
    pub(crate) fn new(socket: UdpSocket) -> io::Result<Socket> {
        AsyncFd::with_interest(socket, Interest::READABLE).map(Socket)
    }

    /// The next datagram's length, and from where it is.
    pub(crate) async fn receive(&self, buffer: &mut [u8]) -> io::Result<(usize, SocketAddr)> {
        let read = |socket: &UdpSocket| socket.recv_from(buffer);
        self.0.async_io(Interest::READABLE, read).await
    }

    /// Sends at once, or not at all: a full socket is an error.
    pub(crate) fn send(&self, datagram: &[u8], to: SocketAddr) -> io::Result<usize> {
        self.0.get_ref().send_to(datagram, to)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use std::net::Ipv4Addr;
    use tokio::runtime::Builder;

    fn bound() -> UdpSocket {
        UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).unwrap()
    }

    /// How often this thread has gone to sleep.
    fn sleeps() -> u32 {
        let status = std::fs::read_to_string("/proc/thread-self/status").unwrap();
        let line = status.lines().find_map(|l| l.strip_prefix("voluntary_ctxt_switches:"));
        line.unwrap().trim().parse().unwrap()
    }

    #[test]
    fn what_comes_is_read_and_what_leaves_wakes_nobody() {
        let (ours, theirs) = (bound(), bound());
        let (here, there) = (ours.local_addr().unwrap(), theirs.local_addr().unwrap());
        ours.set_nonblocking(true).unwrap();
        let lane = ours.try_clone().unwrap();
        let reader = std::thread::spawn(move || {
            let runtime = Builder::new_current_thread().enable_io().build().unwrap();
            let mut buffer = [0; 64];
            let socket = runtime.block_on(async { Socket::new(ours).unwrap() });
            let (length, from) = runtime.block_on(socket.receive(&mut buffer)).unwrap();
            (buffer[..length].to_vec(), from, sleeps())
        });
        let mut buffer = [0; 64];
        for _ in 0..1_000 {
            lane.send_to(b"picture", there).unwrap();
            theirs.recv(&mut buffer).unwrap();
        }
        theirs.send_to(b"report", here).unwrap();
        let (read, from, sleeps) = reader.join().unwrap();
        assert_eq!((read.as_slice(), from), (b"report".as_slice(), there));
        assert!(sleeps < 50, "the reader woke {sleeps} times for one datagram");
    }
}
