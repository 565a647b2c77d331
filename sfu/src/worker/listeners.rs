//! Binds the viewers' sockets: UDP and optionally TCP, for one or both address families.
//!
//! ```text
//!   bind --> candidates (advertised in SDP answers)
//!        --> egresses   (the UDP sockets of each send worker)
//!        --> serve      (an accept task per TCP port)
//! ```
//!
//! The workers' sockets share one port with `SO_REUSEPORT`. A connected socket per viewer would steer exactly, but it
//! takes a file descriptor and sends no faster.
//!
//! With two families, the IPv6 sockets are `IPV6_V6ONLY` so that both can use the same port. A single IPv6 socket keeps
//! the system default and may be dual-stack.

use crate::config::Options;
use crate::net::send_batch::Egress;
use crate::net::tcp::TcpConnections;
use crate::signaling::candidates::Candidates;
use crate::worker::mux::ViewerMux;
use crate::worker::tcp_listener;
use socket2::{Domain, SockRef, Socket, Type};
use std::io;
use std::net::{SocketAddr, TcpListener, UdpSocket};
use std::sync::Arc;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// All sockets that viewers connect to. The family of `Options::ip` comes first.
pub(crate) struct Listeners {
    /// One socket per send worker.
    udp: Vec<UdpSocket>,
    /// The same for the other family, or empty.
    also: Vec<UdpSocket>,
    tcp: Vec<TcpListener>,
}

fn unbound_udp(address: SocketAddr, buffer: usize, v6_only: bool) -> io::Result<Socket> {
    let socket = Socket::new(Domain::for_address(address), Type::DGRAM, None)?;
    if v6_only && address.is_ipv6() {
        socket.set_only_v6(true)?;
    }
    // The kernel may grant less, which only makes bursts drop sooner.
    let _ = socket.set_recv_buffer_size(buffer);
    let _ = socket.set_send_buffer_size(buffer);
    socket.set_nonblocking(true)?;
    Ok(socket)
}

/// Binds a non-blocking UDP socket. Port 0 picks a free port.
pub(crate) fn bind_udp(address: SocketAddr, buffer: usize, v6_only: bool) -> io::Result<UdpSocket> {
    let socket = unbound_udp(address, buffer, v6_only)?;
    socket.bind(&address.into())?;
    Ok(socket.into())
}

/// Binds a socket for each send worker to the same port. The first binds without `SO_REUSEPORT`, so that a second node
/// on this port fails to start instead of taking a share of the datagrams.
fn bind_udp_group(address: SocketAddr, options: &Options, v6_only: bool) -> io::Result<Vec<UdpSocket>> {
    let first = bind_udp(address, options.socket_buffer, v6_only)?;
    let address = first.local_addr()?;
    SockRef::from(&first).set_reuse_port(options.send_threads > 1)?;
    let mut sockets = vec![first];
    for _ in 1..options.send_threads {
        let socket = unbound_udp(address, options.socket_buffer, v6_only)?;
        socket.set_reuse_port(true)?;
        socket.bind(&address.into())?;
        sockets.push(socket.into());
    }
    Ok(sockets)
}

/// Adds the protocol and address to a bind error, since several ports are configured.
fn bind_error(transport: &str, address: SocketAddr, error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("{transport} {address}: {error}"))
}

impl Listeners {
    pub(crate) fn bind(options: &Options) -> io::Result<Listeners> {
        if options
            .secondary_ip
            .is_some_and(|also| also.is_ipv4() == options.ip.is_ipv4())
        {
            return Err(io::Error::new(
                io::ErrorKind::InvalidInput,
                "the two media addresses must be of different families (IPv4 and IPv6)",
            ));
        }
        let v6_only = options.secondary_ip.is_some();
        let ips = std::iter::once(options.ip).chain(options.secondary_ip);
        let tcp = match options.tcp_port {
            Some(port) => ips
                .map(|ip| SocketAddr::new(ip, port))
                .map(|address| tcp_listener::bind(address, v6_only).map_err(|error| bind_error("TCP", address, &error)))
                .collect::<io::Result<Vec<_>>>()?,
            None => Vec::new(),
        };
        let datagrams = |ip| {
            let address = SocketAddr::new(ip, options.udp_port);
            bind_udp_group(address, options, v6_only).map_err(|error| bind_error("UDP", address, &error))
        };
        Ok(Listeners {
            udp: datagrams(options.ip)?,
            also: options.secondary_ip.map(datagrams).transpose()?.unwrap_or_default(),
            tcp,
        })
    }

    /// Address of the primary UDP socket.
    pub(crate) fn address(&self) -> io::Result<SocketAddr> {
        self.udp[0].local_addr()
    }

    /// The ICE candidates to advertise.
    pub(crate) fn candidates(&self, options: &Options) -> io::Result<Candidates> {
        let mut candidates = Candidates::default();
        for socket in self.udp.first().into_iter().chain(self.also.first()) {
            candidates.udp.extend(options.announced(socket.local_addr()?));
        }
        for listener in &self.tcp {
            candidates.tcp.extend(options.announced(listener.local_addr()?));
        }
        Ok(candidates)
    }

    /// The sockets of each send worker.
    pub(crate) fn egresses(&self, tcp_connections: &Arc<TcpConnections>) -> io::Result<Vec<Egress>> {
        let mut egresses = Vec::new();
        for (index, socket) in self.udp.iter().enumerate() {
            let also = self.also.get(index).map(UdpSocket::try_clone).transpose()?;
            egresses.push(Egress::new(socket.try_clone()?)?.with(also, tcp_connections.clone()));
        }
        Ok(egresses)
    }

    /// Spawns the accept tasks, which run until `stop` is cancelled.
    pub(crate) fn serve(
        self,
        mux: &Arc<ViewerMux>,
        options: &Arc<Options>,
        stop: &CancellationToken,
        tasks: &TaskTracker,
    ) -> io::Result<()> {
        for listener in self.tcp {
            let listener = tokio::net::TcpListener::from_std(listener)?;
            let listening = tcp_listener::listen(listener, mux.clone(), options.clone(), stop.clone(), tasks.clone());
            tasks.spawn(listening);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

    const V4: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);
    const V6: IpAddr = IpAddr::V6(Ipv6Addr::LOCALHOST);

    fn options(ip: IpAddr, secondary_ip: Option<IpAddr>, tcp: bool) -> Options {
        Options {
            ip,
            secondary_ip,
            tcp_port: tcp.then_some(0),
            send_threads: 3,
            ..Options::default()
        }
    }

    /// Asserts the advertised IP addresses.
    #[track_caller]
    fn check(options: &Options, udp: &[IpAddr], tcp: &[IpAddr]) {
        let listeners = Listeners::bind(options).unwrap();
        let candidates = listeners.candidates(options).unwrap();
        let ips = |list: &[SocketAddr]| list.iter().map(SocketAddr::ip).collect::<Vec<_>>();
        assert_eq!(
            (ips(&candidates.udp), ips(&candidates.tcp)),
            (udp.to_vec(), tcp.to_vec())
        );
        assert!(
            candidates
                .udp
                .iter()
                .chain(&candidates.tcp)
                .all(|address| address.port() != 0)
        );
        assert_eq!(listeners.address().unwrap().ip(), options.ip);
    }

    #[test]
    fn bound_addresses_are_advertised() {
        check(&options(V4, None, false), &[V4], &[]);
        check(&options(V6, None, true), &[V6], &[V6]);
        check(&options(V4, Some(V6), true), &[V4, V6], &[V4, V6]);
        check(&options(V6, Some(V4), false), &[V6, V4], &[]);
    }

    #[test]
    fn announced_address_replaces_only_its_own_family() {
        let announce: IpAddr = "192.0.2.1".parse().unwrap();
        let mut both = options(V4, Some(V6), true);
        both.announce = vec![announce];
        check(&both, &[announce, V6], &[announce, V6]);
        both.announce = vec![announce, V4];
        check(&both, &[announce, V4, V6], &[announce, V4, V6]);
        // A single socket may be dual-stack, so the configured address is advertised whatever its family.
        let mut lone = options(V6, None, false);
        lone.announce = vec![announce];
        check(&lone, &[announce], &[]);
    }

    #[test]
    fn bind_error_names_the_address() {
        let held = Listeners::bind(&options(V4, None, true)).unwrap();
        let (udp, tcp) = (held.address().unwrap(), held.tcp[0].local_addr().unwrap());
        let mut same = options(V4, None, true);
        same.udp_port = udp.port();
        let message = Listeners::bind(&same).err().unwrap().to_string();
        assert!(message.starts_with(&format!("UDP {udp}: ")), "{message}");
        (same.udp_port, same.tcp_port) = (0, Some(tcp.port()));
        let message = Listeners::bind(&same).err().unwrap().to_string();
        assert!(message.starts_with(&format!("TCP {tcp}: ")), "{message}");
    }

    #[test]
    fn two_addresses_of_one_family_are_rejected() {
        let error = Listeners::bind(&options(V4, Some(V4), false)).err().unwrap();
        assert_eq!(error.kind(), io::ErrorKind::InvalidInput);
    }
}
