//! Gives each publisher its own UDP port from a fixed range, which a firewall can allow.
//!
//! The peer connection lists its bound addresses as candidates. Behind NAT those are unreachable, so the answer is
//! rewritten with `Options::announce`, as for viewers.

use crate::config::Options;
use std::net::{IpAddr, SocketAddr, UdpSocket};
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

/// Replaces the address of every candidate in `announce`'s family with `announce`.
pub(crate) fn announced(sdp: &str, announce: Option<IpAddr>) -> String {
    let Some(announce) = announce else { return sdp.into() };
    let mut out = String::with_capacity(sdp.len());
    for line in sdp.lines() {
        let mut words: Vec<&str> = line.split(' ').collect();
        let own = words.get(4).and_then(|word| word.parse::<IpAddr>().ok());
        let text = announce.to_string();
        if line.starts_with("a=candidate:") && own.is_some_and(|own| own.is_ipv4() == announce.is_ipv4()) {
            words[4] = &text;
        }
        out.push_str(&words.join(" "));
        out.push_str("\r\n");
    }
    out
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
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

    #[test]
    fn only_candidates_of_its_family_get_the_announced_address() {
        let sdp = "v=0\r\no=- 1 1 IN IP4 10.0.0.5\r\n\
                   a=candidate:1 1 udp 2130706431 10.0.0.5 40000 typ host\r\n\
                   a=candidate:2 1 udp 2130706431 2001:db8::5 40000 typ host\r\n";
        let rewritten = announced(sdp, Some("203.0.113.7".parse().unwrap()));
        assert_eq!(rewritten, sdp.replace("10.0.0.5 40000", "203.0.113.7 40000"));
        assert_eq!(announced(sdp, None), sdp);
    }
}
