//! The public UDP port: one socket for handshakes, and a connected socket for each authorized caller.
//!
//! The kernel delivers a datagram to the most specific socket. Each stream therefore has its own receive queue, which
//! a flood from another address cannot fill.
//!
//! A caller accepts responses only from the address that it called, which on a host with several need not be the one
//! that the kernel would choose.

use parking_lot::Mutex;
use quinn_udp::{RecvMeta, Transmit, UdpSocketState};
use socket2::{Domain, Socket, Type};
use std::io::{self, IoSliceMut};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use tokio::io::Interest;

/// Holds the burst of a keyframe. The kernel caps it at `net.core.rmem_max`.
const RECEIVE_BUFFER_BYTES: usize = 2 << 20;

/// A caller's address, and the local address that it called.
#[derive(Clone, Copy)]
pub(super) struct CallerPath {
    pub(super) peer: SocketAddr,
    local: Option<IpAddr>,
}

pub(super) struct HandshakeSocket {
    socket: tokio::net::UdpSocket,
    state: UdpSocketState,
}

impl HandshakeSocket {
    /// Cancel-safe. Of datagrams that the kernel has coalesced, it returns the first, and the caller repeats the rest.
    pub(super) async fn receive(&self, buffer: &mut [u8]) -> io::Result<(usize, CallerPath)> {
        let mut meta = [RecvMeta::default()];
        let receive = || {
            self.state
                .recv((&self.socket).into(), &mut [IoSliceMut::new(buffer)], &mut meta)
        };
        self.socket.async_io(Interest::READABLE, receive).await?;
        let path = CallerPath {
            peer: meta[0].addr,
            local: meta[0].dst_ip,
        };
        Ok((meta[0].len.min(meta[0].stride), path))
    }

    /// The caller repeats its request if this fails.
    pub(super) fn send(&self, path: CallerPath, contents: &[u8]) {
        let transmit = Transmit {
            destination: path.peer,
            ecn: None,
            contents,
            segment_size: None,
            src_ip: path.local,
        };
        let _ = self.state.try_send((&self.socket).into(), &transmit);
    }
}

pub(super) struct PublicPort {
    pub(super) address: SocketAddr,
    listening: Mutex<Socket>,
}

impl PublicPort {
    /// `[::]` is dual-stack, or IPv4 on a host without IPv6.
    pub(super) fn bind(mut address: SocketAddr) -> io::Result<Self> {
        let socket = match new_socket(address) {
            Err(_) if address.ip() == Ipv6Addr::UNSPECIFIED => {
                address.set_ip(Ipv4Addr::UNSPECIFIED.into());
                new_socket(address)?
            }
            socket => socket?,
        };
        socket.bind(&address.into())?;
        let socket = UdpSocket::from(socket);
        Ok(Self {
            address: socket.local_addr()?,
            listening: Mutex::new(socket.into()),
        })
    }

    pub(super) fn handshake_socket(&self) -> io::Result<HandshakeSocket> {
        let socket = tokio::net::UdpSocket::from_std(self.listening.lock().try_clone()?.into())?;
        let state = UdpSocketState::new((&socket).into())?;
        Ok(HandshakeSocket { socket, state })
    }

    /// The socket may have queued other sources' datagrams before it was connected, so check each one's source.
    pub(super) fn connect(&self, CallerPath { peer, local }: CallerPath) -> io::Result<UdpSocket> {
        // Starting from the peer's address keeps its family, and the scope of a link-local one.
        let mut called = peer;
        called.set_port(self.address.port());
        called.set_ip(match local.unwrap_or(self.address.ip()) {
            IpAddr::V4(ip) if peer.is_ipv6() => ip.to_ipv6_mapped().into(),
            ip => ip,
        });
        let socket = new_socket(self.address)?;
        socket.set_reuse_address(true)?;
        // The port is shareable only for this moment, so that another process fails to bind it.
        let listening = self.listening.lock();
        listening.set_reuse_address(true)?;
        let connected = socket.bind(&called.into()).and_then(|()| socket.connect(&peer.into()));
        listening.set_reuse_address(false)?;
        connected.map(|()| socket.into())
    }
}

fn new_socket(address: SocketAddr) -> io::Result<Socket> {
    let socket = Socket::new(Domain::for_address(address), Type::DGRAM, None)?;
    if address.is_ipv6() {
        socket.set_only_v6(false)?;
    }
    socket.set_recv_buffer_size(RECEIVE_BUFFER_BYTES)?;
    socket.set_nonblocking(true)?;
    Ok(socket)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[test]
    fn full_queues_of_other_sources_cost_a_caller_nothing() {
        let port = PublicPort::bind(([127, 0, 0, 1], 0).into()).unwrap();
        let [seller, flooder, stranger] = [(); 3].map(|()| UdpSocket::bind("127.0.0.1:0").unwrap());
        let [own, _unread] = [&seller, &flooder].map(|caller| {
            let peer = caller.local_addr().unwrap();
            port.connect(CallerPath { peer, local: None }).unwrap()
        });
        for _ in 0..4 * RECEIVE_BUFFER_BYTES / 1_400 {
            flooder.send_to(&[0; 1_400], port.address).unwrap();
            stranger.send_to(&[0; 1_400], port.address).unwrap();
        }
        seller.send_to(b"frame", port.address).unwrap();
        own.set_nonblocking(false).unwrap();
        own.set_read_timeout(Some(Duration::from_secs(60))).unwrap();
        assert_eq!(own.recv(&mut [0; 1_400]).unwrap(), 5);
        assert_eq!(
            PublicPort::bind(port.address).err().unwrap().kind(),
            io::ErrorKind::AddrInUse
        );
    }
}
