//! Gives each publisher its own UDP port from a fixed range, which a firewall can allow.

use crate::config::Options;
use std::net::{SocketAddr, UdpSocket};
use std::sync::atomic::{AtomicU32, Ordering};

/// Allocates publisher ports.
#[derive(Debug, Default)]
pub(crate) struct PortPool {
    /// Round-robin cursor, so that concurrent publishers do not probe the same port.
    cursor: AtomicU32,
}

impl PortPool {
    /// The addresses for the next publisher to bind. `None` if every port in the range is in use.
    pub(crate) fn next(&self, options: &Options) -> Option<Vec<SocketAddr>> {
        let all = |port| {
            let ips = std::iter::once(options.ip).chain(options.secondary_ip);
            ips.map(|ip| SocketAddr::new(ip, port)).collect::<Vec<_>>()
        };
        if options.publisher_port == 0 {
            return Some(all(0));
        }
        let count = u32::try_from(options.publishers_max).unwrap_or(u32::MAX).max(1);
        (0..count).find_map(|_| {
            let offset = self.cursor.fetch_add(1, Ordering::Relaxed) % count;
            let port = u16::try_from(u32::from(options.publisher_port) + offset).ok()?;
            let addresses = all(port);
            let free = |address: &SocketAddr| UdpSocket::bind(address).is_ok();
            addresses.iter().all(free).then_some(addresses)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::{Ipv4Addr, Ipv6Addr};

    fn options(publisher_port: u16, publishers_max: usize) -> Options {
        Options {
            publisher_port,
            publishers_max,
            ..Options::default()
        }
    }

    /// Binds two consecutive ports.
    fn pair() -> (u16, UdpSocket, UdpSocket) {
        for _ in 0..100 {
            let first = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
            let port = first.local_addr().unwrap().port();
            if let Some(next) = port.checked_add(1)
                && let Ok(second) = UdpSocket::bind((Ipv4Addr::LOCALHOST, next))
            {
                return (port, first, second);
            }
        }
        panic!("found no two consecutive free ports");
    }

    #[test]
    fn each_publisher_gets_a_free_port_in_the_range() {
        let (port, first, second) = pair();
        let (port_pool, options) = (PortPool::default(), options(port, 2));
        assert_eq!(port_pool.next(&options), None, "both ports are in use");
        drop(second);
        for _ in 0..2 {
            let given = port_pool.next(&options).unwrap();
            assert_eq!(given, [SocketAddr::new(options.ip, port + 1)]);
        }
        drop(first);
        let both = [port_pool.next(&options).unwrap(), port_pool.next(&options).unwrap()];
        assert_ne!(both[0], both[1], "concurrent publishers get different ports");
    }

    #[test]
    fn without_a_range_each_family_binds_an_ephemeral_port() {
        let mut options = options(0, 2);
        options.secondary_ip = Some(Ipv6Addr::LOCALHOST.into());
        let given = PortPool::default().next(&options).unwrap();
        let given: Vec<String> = given.iter().map(ToString::to_string).collect();
        assert_eq!(given, ["127.0.0.1:0", "[::1]:0"]);
    }
}
