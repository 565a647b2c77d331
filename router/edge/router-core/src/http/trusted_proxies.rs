//! Determines the client's address from `X-Forwarded-For` behind trusted proxies.
//!
//! ```text
//!   client 203.0.113.9 --> 10.0.0.7 (trusted) --> edge    X-Forwarded-For: 6.6.6.6, 203.0.113.9
//!                                                        spoofed ---^        ^--- appended by 10.0.0.7
//! ```
//!
//! Each proxy appends its peer's address. The list is therefore read from the right, and the first untrusted address is
//! the client's. Entries to the left of it can be forged.

use axum::http::HeaderMap;
use ipnet::IpNet;
use std::{
    fmt,
    net::{IpAddr, SocketAddr},
    str::FromStr,
};

/// Maximum entries examined.
const HOPS_MAX: usize = 16;

/// The networks of trusted proxies.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Proxies(Vec<IpNet>);

/// A list entry that is neither an address nor a CIDR block.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InvalidNetwork(String);

impl fmt::Display for InvalidNetwork {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} is not an address or a network such as 10.0.0.0/8", self.0)
    }
}

impl FromStr for Proxies {
    type Err = InvalidNetwork;

    /// Parses comma-separated addresses and CIDR blocks.
    fn from_str(text: &str) -> Result<Proxies, InvalidNetwork> {
        let parts = text.split(',').map(str::trim).filter(|part| !part.is_empty());
        let network = |part: &str| {
            let parsed = part.parse().or_else(|_| part.parse::<IpAddr>().map(IpNet::from));
            parsed.map_err(|_| InvalidNetwork(part.into()))
        };
        parts.map(network).collect::<Result<_, _>>().map(Proxies)
    }
}

impl Proxies {
    fn trusted(&self, address: IpAddr) -> bool {
        self.0.iter().any(|network| network.contains(&address))
    }

    /// The client's address for a request received from `peer`.
    pub fn client(&self, peer: IpAddr, headers: &HeaderMap) -> IpAddr {
        let mut client = peer.to_canonical();
        if !self.trusted(client) {
            return client;
        }
        let lines: Vec<&str> = headers
            .get_all("x-forwarded-for")
            .iter()
            .filter_map(|line| line.to_str().ok())
            .collect();
        let entries = lines.iter().rev().flat_map(|line| line.rsplit(','));
        for entry in entries.take(HOPS_MAX) {
            // After a malformed entry, the proxy that wrote it is the last known hop.
            let Some(address) = parse_entry(entry.trim()) else {
                break;
            };
            client = address.to_canonical();
            if !self.trusted(client) {
                break;
            }
        }
        client
    }
}

/// Parses `IP`, `IPv4:port`, `[IPv6]` or `[IPv6]:port`. Some proxies, such as Azure Application Gateway, add the port.
fn parse_entry(entry: &str) -> Option<IpAddr> {
    if let Ok(address) = entry.parse::<SocketAddr>() {
        return Some(address.ip());
    }
    let unbracketed = entry.strip_prefix('[').and_then(|rest| rest.strip_suffix(']'));
    unbracketed.unwrap_or(entry).parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// trusted | peer | X-Forwarded-For, line by line | client
    #[track_caller]
    fn check(trusted: &str, peer: &str, lines: &[&str], client: &str) {
        let mut headers = HeaderMap::new();
        for line in lines {
            headers.append("x-forwarded-for", line.parse().unwrap());
        }
        let proxies: Proxies = trusted.parse().unwrap();
        let found = proxies.client(peer.parse().unwrap(), &headers);
        assert_eq!(found, client.parse::<IpAddr>().unwrap(), "{trusted} {peer} {lines:?}");
    }

    #[test]
    fn only_trusted_proxies_can_forward_an_address() {
        check("", "1.1.1.1", &["9.9.9.9"], "1.1.1.1");
        check("10.0.0.0/8", "1.1.1.1", &["9.9.9.9"], "1.1.1.1");
        check("10.0.0.0/8", "10.2.3.4", &["9.9.9.9"], "9.9.9.9");
        check("10.0.0.0/8", "10.2.3.4", &[], "10.2.3.4");
        check("10.0.0.0/8", "::ffff:10.2.3.4", &["9.9.9.9"], "9.9.9.9");
        check(
            "fd00::/8, 10.0.0.1",
            "fd00::7",
            &["2001:db8::9, 10.0.0.1"],
            "2001:db8::9",
        );
        check("0.0.0.0/0", "1.1.1.1", &["9.9.9.9"], "9.9.9.9");
    }

    #[test]
    fn client_supplied_entries_are_ignored() {
        check("10.0.0.0/8", "10.0.0.7", &["6.6.6.6, 9.9.9.9"], "9.9.9.9");
        check("10.0.0.0/8", "10.0.0.7", &["6.6.6.6", "9.9.9.9, 10.0.0.8"], "9.9.9.9");
        check("10.0.0.0/8", "10.0.0.7", &["9.9.9.9, nonsense"], "10.0.0.7");
        check("10.0.0.0/8", "10.0.0.7", &["9.9.9.9, nonsense, 10.0.0.8"], "10.0.0.8");
        let long = vec!["10.0.0.1"; 100].join(",");
        check("10.0.0.0/8", "10.0.0.7", &[&format!("9.9.9.9,{long}")], "10.0.0.1");
    }

    #[test]
    fn entries_may_have_ports_and_brackets() {
        for (line, client) in [
            ("9.9.9.9:51234", "9.9.9.9"),
            ("6.6.6.6, 9.9.9.9:1, 10.0.0.8:443", "9.9.9.9"),
            ("[2001:db8::9]:51234", "2001:db8::9"),
            ("[2001:db8::9]", "2001:db8::9"),
            ("2001:db8::9:443", "2001:db8::9:443"),
            ("[::ffff:9.9.9.9]:80", "9.9.9.9"),
            ("9.9.9.9:port", "10.0.0.7"),
            ("[2001:db8::9", "10.0.0.7"),
        ] {
            check("10.0.0.0/8", "10.0.0.7", &[line], client);
        }
    }

    #[test]
    fn malformed_lists_are_rejected() {
        for text in [
            "a",
            "10.0.0.0/33",
            "::/129",
            "10.0.0.0/",
            "10.0.0.0/-1",
            "10.0.0.1;10.0.0.2",
        ] {
            assert!(text.parse::<Proxies>().is_err(), "{text}");
        }
    }
}
