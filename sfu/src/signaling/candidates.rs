//! The local ICE candidates advertised to viewers (RFC 8839, RFC 6544).
//!
//! UDP has the higher priority. A viewer whose network blocks UDP falls back to the passive TCP candidates.

use std::fmt::Write as _;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

/// Type preferences of host candidates (RFC 8445, section 5.1.2.1). TCP ranks below all UDP.
const HOST: u32 = 126;
const HOST_TCP: u32 = 90;
/// The direction preference of a passive candidate (RFC 6544, section 4.2).
const PASSIVE: u32 = 4;

/// The advertised addresses, most preferred first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Candidates {
    pub(crate) udp: Vec<SocketAddr>,
    pub(crate) tcp: Vec<SocketAddr>,
}

fn priority(kind: u32, local: u32) -> u32 {
    // With rtcp-mux there is only component 1.
    (kind << 24) + (local << 8) + 255
}

impl Candidates {
    /// The default candidate, for the `m=` and `c=` lines.
    pub(crate) fn default_address(&self) -> SocketAddr {
        let discard = SocketAddr::new(IpAddr::V4(Ipv4Addr::UNSPECIFIED), 9);
        self.udp.first().or(self.tcp.first()).copied().unwrap_or(discard)
    }

    /// The `a=candidate` lines.
    pub(crate) fn lines(&self) -> String {
        let mut out = String::new();
        let mut foundation = 0;
        for (address, index) in self.udp.iter().zip(0..) {
            foundation += 1;
            let (ip, port, priority) = (address.ip(), address.port(), priority(HOST, 65_535 - index));
            let _ = write!(
                out,
                "a=candidate:{foundation} 1 udp {priority} {ip} {port} typ host\r\n"
            );
        }
        for (address, index) in self.tcp.iter().zip(0..) {
            foundation += 1;
            let local = PASSIVE * 8_192 + 8_191 - index;
            let (ip, port, priority) = (address.ip(), address.port(), priority(HOST_TCP, local));
            let _ = write!(
                out,
                "a=candidate:{foundation} 1 tcp {priority} {ip} {port} typ host tcptype passive\r\n"
            );
        }
        out
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn candidates(udp: &[&str], tcp: &[&str]) -> Candidates {
        let read = |list: &[&str]| list.iter().map(|a| a.parse().unwrap()).collect();
        Candidates {
            udp: read(udp),
            tcp: read(tcp),
        }
    }

    #[test]
    fn candidates_are_ordered_by_priority() {
        let all = candidates(
            &["192.0.2.1:5000", "[2001:db8::1]:5000"],
            &["192.0.2.1:443", "[2001:db8::1]:443"],
        );
        let lines = all.lines();
        assert_eq!(
            lines.lines().collect::<Vec<_>>(),
            [
                "a=candidate:1 1 udp 2130706431 192.0.2.1 5000 typ host",
                "a=candidate:2 1 udp 2130706175 2001:db8::1 5000 typ host",
                "a=candidate:3 1 tcp 1520435199 192.0.2.1 443 typ host tcptype passive",
                "a=candidate:4 1 tcp 1520434943 2001:db8::1 443 typ host tcptype passive",
            ]
        );
        assert_eq!(all.default_address().to_string(), "192.0.2.1:5000");
        assert_eq!(
            candidates(&[], &["[::1]:443"]).default_address().to_string(),
            "[::1]:443"
        );
    }

    #[test]
    fn rtc_crate_parses_the_candidates() {
        let all = candidates(&["192.0.2.1:5000"], &["[2001:db8::1]:443"]);
        for (line, tcp) in all.lines().lines().zip([false, true]) {
            let text = line.strip_prefix("a=candidate:").unwrap();
            let read = rtc::ice::candidate::unmarshal_candidate(text).unwrap();
            assert_eq!(read.network_type().is_tcp(), tcp, "{line}");
            let passive = read.tcp_type() == rtc::ice::tcp_type::TcpType::Passive;
            assert_eq!(passive, tcp, "{line}");
        }
    }
}
