//! Parses the URL of a shared archive: `cql://[USER:PASSWORD@]HOST[:PORT][,HOST…]/KEYSPACE[?OPTION[&OPTION]]`, with the
//! options `replicas=N`, `datacenter=NAME` and `ca=FILE`.
//!
//! `ca` makes TLS mandatory. Public CAs are not trusted by default: the driver addresses nodes by IP, so certificates
//! must name those addresses, and no public CA certifies a private one.

use crate::ArchiveError;
use rustls::{ClientConfig, RootCertStore};
use std::{error::Error, sync::Arc};

/// A parsed archive URL.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct CqlAddress {
    pub(super) nodes: Vec<String>,
    pub(super) user: Option<(String, String)>,
    pub(super) keyspace: String,
    pub(super) replicas: u32,
    /// The datacenter that receives all requests.
    pub(super) datacenter: Option<String>,
    /// Path of a PEM file with the CA certificates to trust.
    pub(super) ca: Option<String>,
}

/// `None` if the URL is invalid. Callers must not put the URL in an error, because it may contain a password.
pub(super) fn parse(url: &str) -> Option<CqlAddress> {
    let rest = url.strip_prefix("cql://")?;
    let (before, query) = rest.split_once('?').unwrap_or((rest, ""));
    let (hosts, keyspace) = before.rsplit_once('/')?;
    let (user, hosts) = match hosts.rsplit_once('@') {
        Some((user, hosts)) => (Some(user.split_once(':')?), hosts),
        None => (None, hosts),
    };
    let (mut replicas, mut datacenter, mut ca) = (3, None, None);
    for setting in query.split_terminator('&') {
        match setting.split_once('=')? {
            ("replicas", number) => replicas = number.parse().ok().filter(|number| *number > 0)?,
            ("datacenter", name) if !name.is_empty() => datacenter = Some(name.to_owned()),
            ("ca", file) if !file.is_empty() => ca = Some(file.to_owned()),
            _ => return None,
        }
    }
    let node = |host: &str| {
        if host.contains(':') {
            host.to_owned()
        } else {
            format!("{host}:9042")
        }
    };
    let is_name = keyspace.starts_with(|first: char| first.is_ascii_lowercase())
        && keyspace.len() <= 48
        && keyspace
            .bytes()
            .all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'_');
    (is_name && hosts.split(',').all(|host| !host.is_empty())).then(|| CqlAddress {
        nodes: hosts.split(',').map(node).collect(),
        user: user.map(|(name, password)| (name.to_owned(), password.to_owned())),
        keyspace: keyspace.to_owned(),
        replicas,
        datacenter,
        ca,
    })
}

/// A TLS configuration that trusts only the CAs in a PEM file.
pub(super) fn tls(ca: &str) -> Result<Arc<ClientConfig>, ArchiveError> {
    let config = || -> Result<ClientConfig, Box<dyn Error>> {
        let mut roots = RootCertStore::empty();
        for authority in pem_file::certificates(&std::fs::read(ca)?)? {
            roots.add(authority)?;
        }
        let builder = ClientConfig::builder_with_provider(Arc::new(rustls::crypto::aws_lc_rs::default_provider()));
        let builder = builder.with_safe_default_protocol_versions()?;
        Ok(builder.with_root_certificates(roots).with_no_client_auth())
    };
    config()
        .map(Arc::new)
        .map_err(|error| ArchiveError::Unavailable(format!("ca={ca}: {error}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_valid_urls_and_rejects_invalid_ones() {
        let address = |nodes: &[&str], user: Option<(&str, &str)>, replicas| CqlAddress {
            nodes: nodes.iter().map(|&node| node.to_owned()).collect(),
            user: user.map(|(name, password)| (name.to_owned(), password.to_owned())),
            keyspace: "rushroom".into(),
            replicas,
            datacenter: None,
            ca: None,
        };
        assert_eq!(parse("cql://a/rushroom"), Some(address(&["a:9042"], None, 3)));
        let all = "cql://ann:p@ss:1@a:1,b/rushroom?replicas=1";
        assert_eq!(
            parse(all),
            Some(address(&["a:1", "b:9042"], Some(("ann", "p@ss:1")), 1))
        );
        for (query, replicas) in [("ca=/etc/db.pem", 3), ("replicas=2&ca=/etc/db.pem", 2)] {
            let (ca, plain) = (Some("/etc/db.pem".into()), address(&["a:9042"], None, replicas));
            assert_eq!(
                parse(&format!("cql://a/rushroom?{query}")),
                Some(CqlAddress { ca, ..plain })
            );
        }
        let seoul = parse("cql://a/rushroom?datacenter=seoul").unwrap();
        assert_eq!(seoul.datacenter.as_deref(), Some("seoul"));
        for invalid in [
            "cql://a/x?datacenter=",
            "",
            "a/b",
            "cql://a",
            "cql://a/",
            "cql://a/Big",
            "cql://a/x;y",
            "cql://,a/x",
            "cql://a/x?replicas=0",
            "cql://a/x?tls=1",
            "cql://a/x?ca",
            "cql://a/x?ca=",
            "cql://a/x?replicas=1?ca=db.pem",
        ] {
            assert_eq!(parse(invalid), None, "{invalid}");
        }
    }

    #[test]
    fn reads_a_ca_file_with_a_byte_order_mark() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let authority = rcgen::generate_simple_self_signed(["db".to_owned()]).unwrap();
        std::fs::write(&file, format!("\u{feff}{}", authority.cert.pem())).unwrap();
        tls(file.path().to_str().unwrap()).unwrap();
    }

    #[test]
    fn rejects_a_ca_file_without_a_valid_certificate() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("db.pem");
        let malformed = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n";
        for text in [None, Some(""), Some("words"), Some(malformed)] {
            text.inspect(|text| std::fs::write(&file, text).unwrap());
            let error = tls(file.to_str().unwrap()).unwrap_err();
            assert!(error.to_string().contains("db.pem"), "{text:?}: {error}");
        }
    }
}
