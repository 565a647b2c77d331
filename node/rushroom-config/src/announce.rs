//! The value of `media.announce`: IP addresses and hostnames, which the node resolves when it starts.

use super::value::Value;
use anyhow::{Context as _, Result, ensure};
use std::net::IpAddr;

/// The hosts to advertise for the media ports, most preferred first.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct AnnouncedHosts(Vec<Host>);

#[derive(Clone, PartialEq, Eq, Debug)]
enum Host {
    Ip(IpAddr),
    Name(String),
}

/// Whether `text` is a hostname (RFC 1123, section 2.1). A numeric last label marks a mistyped IPv4 address.
fn is_hostname(text: &str) -> bool {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || c == '-';
    let is_label = |label: &str| (1..=63).contains(&label.len()) && label.chars().all(is_allowed);
    let mut labels = text.strip_suffix('.').unwrap_or(text).rsplit('.');
    labels.clone().all(is_label)
        && labels
            .next()
            .is_some_and(|last| !last.chars().all(|c| c.is_ascii_digit()))
}

impl Value for AnnouncedHosts {
    const TYPE_NAME: &'static str = "IP addresses and hostnames";
    fn parse(text: &str) -> Result<AnnouncedHosts, String> {
        let host = |word: &str| match word.parse() {
            Ok(ip) => Ok(Host::Ip(ip)),
            Err(_) if is_hostname(word) => Ok(Host::Name(word.to_ascii_lowercase())),
            Err(_) => Err(format!("`{word}` is neither an IP address nor a hostname")),
        };
        let words = text.split(',').flat_map(str::split_whitespace);
        words.map(host).collect::<Result<_, _>>().map(AnnouncedHosts)
    }
}

impl AnnouncedHosts {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn has_wildcard(&self) -> bool {
        self.0
            .iter()
            .any(|host| matches!(host, Host::Ip(ip) if ip.is_unspecified()))
    }

    /// Whether only loopback addresses are advertised for ports that are bound to `bound`.
    pub(super) fn is_loopback(&self, bound: IpAddr) -> bool {
        let is_loopback = |host: &Host| match host {
            Host::Ip(ip) => ip.is_loopback(),
            Host::Name(name) => name == "localhost",
        };
        if self.is_empty() {
            bound.is_loopback()
        } else {
            self.0.iter().all(is_loopback)
        }
    }

    /// The addresses in order, without duplicates. A hostname contributes those in the IP families of `bound`.
    #[erased::boxed]
    pub async fn resolve(&self, bound: &[IpAddr]) -> Result<Vec<IpAddr>> {
        let mut addresses = Vec::new();
        for host in &self.0 {
            let found = match host {
                Host::Ip(ip) => vec![*ip],
                Host::Name(name) => {
                    let found = tokio::net::lookup_host((name.as_str(), 0)).await;
                    let found = found.with_context(|| format!("media.announce: cannot resolve `{name}`"))?;
                    usable(name, found.map(|address| address.ip()), bound)?
                }
            };
            for ip in found {
                if !addresses.contains(&ip) {
                    addresses.push(ip);
                }
            }
        }
        Ok(addresses)
    }
}

/// Those of a hostname's addresses that can lead to a socket on one of `bound`.
fn usable(name: &str, found: impl Iterator<Item = IpAddr>, bound: &[IpAddr]) -> Result<Vec<IpAddr>> {
    let is_served = |ip: &IpAddr| !ip.is_unspecified() && bound.iter().any(|own| own.is_ipv4() == ip.is_ipv4());
    let usable: Vec<IpAddr> = found.filter(is_served).collect();
    ensure!(
        !usable.is_empty(),
        "media.announce: `{name}` has no address in the IP family of media.ip or media.secondary_ip"
    );
    Ok(usable)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ips(list: &str) -> Vec<IpAddr> {
        list.split_whitespace().map(|ip| ip.parse().unwrap()).collect()
    }

    #[tokio::test]
    async fn hosts_resolve_in_order() {
        for (text, expect) in [
            ("", ""),
            ("2001:db8::1", "2001:db8::1"),
            ("203.0.113.7, 10.0.0.5\n192.0.2.1 ", "203.0.113.7 10.0.0.5 192.0.2.1"),
            ("203.0.113.7,localhost,127.0.0.1", "203.0.113.7 127.0.0.1"),
        ] {
            let hosts = AnnouncedHosts::parse(text).unwrap();
            assert_eq!(hosts.resolve(&ips("0.0.0.0")).await.unwrap(), ips(expect), "{text}");
        }
    }

    #[test]
    fn a_malformed_host_is_named() {
        for word in [
            "203.0.113",
            "203.0.113.256",
            "sfu.example:5000",
            "https://sfu.example",
            "a..b",
            "[::1]",
        ] {
            let error = AnnouncedHosts::parse(&format!("sfu-1.example.,{word}")).unwrap_err();
            assert!(error.starts_with(&format!("`{word}` ")), "{error}");
        }
    }

    #[test]
    fn a_hostname_needs_an_address_in_a_bound_family() {
        let filter = |found, bound| usable("sfu.example", ips(found).into_iter(), &ips(bound));
        let both = "2001:db8::1 192.0.2.1";
        assert_eq!(filter(both, "10.0.0.5").unwrap(), ips("192.0.2.1"));
        assert_eq!(filter(both, "10.0.0.5 fd00::5").unwrap(), ips(both));
        let error = filter("2001:db8::1 0.0.0.0", "10.0.0.5").unwrap_err().to_string();
        assert!(error.contains("`sfu.example` has no address"), "{error}");
    }
}
