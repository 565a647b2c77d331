//! Binds the viewers' sockets: UDP and optionally TCP, for one or both address families.
//!
//! ```text
//!   bind --> candidates (advertised in SDP answers)
//!        --> egress     (used by workers to send)
//!        --> serve      (a reader task per UDP socket, an accept task per TCP port)
//! ```
//!
//! With two families, the IPv6 sockets are `IPV6_V6ONLY` so that both can use the same port. A single IPv6 socket keeps
//! the system default and may be dual-stack.

use crate::config::Options;
use crate::net::send_batch::Exit;
use crate::net::tcp::{self, Streams};
use crate::signaling::candidates::Doors;
use crate::worker::mux::{self, Edge};
use socket2::{Domain, Socket, Type};
use std::io;
use std::net::{SocketAddr, TcpListener, UdpSocket};
use std::sync::Arc;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// All sockets that viewers connect to. The family of `Options::ip` comes first.
pub(crate) struct Ports {
    udp: UdpSocket,
    also: Option<UdpSocket>,
    tcp: Vec<TcpListener>,
}

/// Binds a non-blocking UDP socket. Port 0 picks a free port.
pub(crate) fn udp(address: SocketAddr, buffer: usize, alone: bool) -> io::Result<UdpSocket> {
    let socket = Socket::new(Domain::for_address(address), Type::DGRAM, None)?;
    if alone && address.is_ipv6() {
        socket.set_only_v6(true)?;
    }
    // The kernel may grant less, which only makes bursts drop sooner.
    let _ = socket.set_recv_buffer_size(buffer);
    let _ = socket.set_send_buffer_size(buffer);
    socket.set_nonblocking(true)?;
    socket.bind(&address.into())?;
    Ok(socket.into())
}

/// Adds the protocol and address to a bind error, since several ports are configured.
fn at(transport: &str, address: SocketAddr, error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("{transport} {address}: {error}"))
}

impl Ports {
    pub(crate) fn bind(options: &Options) -> io::Result<Ports> {
        if options
            .ip_also
            .is_some_and(|also| also.is_ipv4() == options.ip.is_ipv4())
        {
            return Err(io::Error::new(
                io::ErrorKind::InvalidInput,
                "the second address must be of the other family",
            ));
        }
        let alone = options.ip_also.is_some();
        let ips = std::iter::once(options.ip).chain(options.ip_also);
        let tcp = match options.tcp_port {
            Some(port) => ips
                .map(|ip| SocketAddr::new(ip, port))
                .map(|address| tcp::bind(address, alone).map_err(|error| at("TCP", address, &error)))
                .collect::<io::Result<Vec<_>>>()?,
            None => Vec::new(),
        };
        let datagrams = |ip| {
            let address = SocketAddr::new(ip, options.udp_port);
            udp(address, options.socket_buffer, alone).map_err(|error| at("UDP", address, &error))
        };
        Ok(Ports {
            udp: datagrams(options.ip)?,
            also: options.ip_also.map(datagrams).transpose()?,
            tcp,
        })
    }

    /// Address of the primary UDP socket.
    pub(crate) fn address(&self) -> io::Result<SocketAddr> {
        self.udp.local_addr()
    }

    /// The ICE candidates to advertise.
    pub(crate) fn doors(&self, options: &Options) -> io::Result<Doors> {
        let mut doors = Doors::default();
        for socket in std::iter::once(&self.udp).chain(&self.also) {
            doors.udp.push(options.announced(socket.local_addr()?));
        }
        for listener in &self.tcp {
            doors.tcp.push(options.announced(listener.local_addr()?));
        }
        Ok(doors)
    }

    /// The sending side of the sockets.
    pub(crate) fn exit(&self, streams: Arc<Streams>) -> io::Result<Exit> {
        let also = self.also.as_ref().map(UdpSocket::try_clone).transpose()?;
        Ok(Exit::new(self.udp.try_clone()?)?.with(also, streams))
    }

    /// Spawns the reader and accept tasks, which run until `stop` is cancelled.
    pub(crate) fn serve(
        self,
        edge: &Arc<Edge>,
        options: &Arc<Options>,
        stop: &CancellationToken,
        tasks: &TaskTracker,
    ) -> io::Result<()> {
        for socket in std::iter::once(self.udp).chain(self.also) {
            let socket = crate::net::udp::Socket::new(socket)?;
            tasks.spawn(mux::read(socket, edge.clone(), stop.clone()));
        }
        for listener in self.tcp {
            let listener = tokio::net::TcpListener::from_std(listener)?;
            let listening = tcp::listen(listener, edge.clone(), options.clone(), stop.clone(), tasks.clone());
            tasks.spawn(listening);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

    const V4: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);
    const V6: IpAddr = IpAddr::V6(Ipv6Addr::LOCALHOST);

    fn options(ip: IpAddr, ip_also: Option<IpAddr>, tcp: bool) -> Options {
        Options {
            ip,
            ip_also,
            tcp_port: tcp.then_some(0),
            ..Options::default()
        }
    }

    /// Asserts the advertised IP addresses.
    #[track_caller]
    fn check(options: &Options, udp: &[IpAddr], tcp: &[IpAddr]) {
        let ports = Ports::bind(options).unwrap();
        let doors = ports.doors(options).unwrap();
        let ips = |list: &[SocketAddr]| list.iter().map(SocketAddr::ip).collect::<Vec<_>>();
        assert_eq!((ips(&doors.udp), ips(&doors.tcp)), (udp.to_vec(), tcp.to_vec()));
        assert!(doors.udp.iter().chain(&doors.tcp).all(|door| door.port() != 0));
        assert_eq!(ports.address().unwrap().ip(), options.ip);
    }

    #[test]
    fn what_is_bound_is_announced() {
        check(&options(V4, None, false), &[V4], &[]);
        check(&options(V6, None, true), &[V6], &[V6]);
        check(&options(V4, Some(V6), true), &[V4, V6], &[V4, V6]);
        check(&options(V6, Some(V4), false), &[V6, V4], &[]);
    }

    #[test]
    fn an_announced_address_stands_for_its_own_family() {
        let announce: IpAddr = "192.0.2.1".parse().unwrap();
        let mut both = options(V4, Some(V6), true);
        both.announce = Some(announce);
        check(&both, &[announce, V6], &[announce, V6]);
        // A single socket may be dual-stack, so the configured address is advertised whatever its family.
        let mut lone = options(V6, None, false);
        lone.announce = Some(announce);
        check(&lone, &[announce], &[]);
    }

    #[test]
    fn a_port_that_is_taken_is_named() {
        let held = Ports::bind(&options(V4, None, true)).unwrap();
        let (udp, tcp) = (held.address().unwrap(), held.tcp[0].local_addr().unwrap());
        let mut same = options(V4, None, true);
        same.udp_port = udp.port();
        let told = Ports::bind(&same).err().unwrap().to_string();
        assert!(told.starts_with(&format!("UDP {udp}: ")), "{told}");
        (same.udp_port, same.tcp_port) = (0, Some(tcp.port()));
        let told = Ports::bind(&same).err().unwrap().to_string();
        assert!(told.starts_with(&format!("TCP {tcp}: ")), "{told}");
    }

    #[test]
    fn two_of_one_family_are_refused() {
        let error = Ports::bind(&options(V4, Some(V4), false)).err().unwrap();
        assert_eq!(error.kind(), io::ErrorKind::InvalidInput);
    }
}
