//! A UDP socket with one async reader and any number of sending threads.
//!
//! It is registered for readability only. Tokio's `UdpSocket` also registers for writability, which would wake the
//! reader after every send: once per packet and child relay.

use std::io;
use std::net::{SocketAddr, UdpSocket};
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;

pub(crate) struct Socket(AsyncFd<UdpSocket>);

impl Socket {
    /// `socket` must be non-blocking. Call this within the runtime that will read it.
    // `with_interest` is deprecated because it trusts the type to keep its descriptor. `UdpSocket` does, and the
    // replacement is `unsafe`.
    #[allow(deprecated)]
    pub(crate) fn new(socket: UdpSocket) -> io::Result<Socket> {
        AsyncFd::with_interest(socket, Interest::READABLE).map(Socket)
    }

    /// Receives a datagram and returns its length and source.
    pub(crate) async fn receive(&self, buffer: &mut [u8]) -> io::Result<(usize, SocketAddr)> {
        let read = |socket: &UdpSocket| socket.recv_from(buffer);
        self.0.async_io(Interest::READABLE, read).await
    }

    /// Sends without blocking. A full send buffer is an error.
    pub(crate) fn send(&self, datagram: &[u8], to: SocketAddr) -> io::Result<usize> {
        self.0.get_ref().send_to(datagram, to)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::Ipv4Addr;
    use tokio::runtime::Builder;

    fn bound() -> UdpSocket {
        UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).unwrap()
    }

    /// Voluntary context switches of the current thread.
    fn sleeps() -> u32 {
        let status = std::fs::read_to_string("/proc/thread-self/status").unwrap();
        let line = status.lines().find_map(|l| l.strip_prefix("voluntary_ctxt_switches:"));
        line.unwrap().trim().parse().unwrap()
    }

    #[test]
    fn sending_does_not_wake_the_reader() {
        let (ours, theirs) = (bound(), bound());
        let (here, there) = (ours.local_addr().unwrap(), theirs.local_addr().unwrap());
        ours.set_nonblocking(true).unwrap();
        let worker = ours.try_clone().unwrap();
        let reader = std::thread::spawn(move || {
            let runtime = Builder::new_current_thread().enable_io().build().unwrap();
            let mut buffer = [0; 64];
            let socket = runtime.block_on(async { Socket::new(ours).unwrap() });
            let (length, from) = runtime.block_on(socket.receive(&mut buffer)).unwrap();
            (buffer[..length].to_vec(), from, sleeps())
        });
        let mut buffer = [0; 64];
        for _ in 0..1_000 {
            worker.send_to(b"picture", there).unwrap();
            theirs.recv(&mut buffer).unwrap();
        }
        theirs.send_to(b"report", here).unwrap();
        let (read, from, sleeps) = reader.join().unwrap();
        assert_eq!((read.as_slice(), from), (b"report".as_slice(), there));
        assert!(sleeps < 50, "the reader woke {sleeps} times for one datagram");
    }
}
