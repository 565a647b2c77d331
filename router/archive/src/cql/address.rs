//! Where a shared archive is: `cql://[USER:PASSWORD@]HOST[:PORT][,HOST…]/KEYSPACE[?OPTION[&OPTION]]`, an option `replicas=N` or `ca=FILE`.
//!
//! With `ca` it is spoken to by TLS, and never without. There is no default of public authorities: the driver knows nodes by their addresses, so
//! certificates must name those, and no public authority vouches for a private one.

use crate::Failed;
use rustls::{
    ClientConfig, RootCertStore,
    pki_types::{CertificateDer, pem::PemObject},
};
use std::{error::Error, sync::Arc};

/// What an address says.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Where {
    pub(super) nodes: Vec<String>,
    pub(super) user: Option<(String, String)>,
    pub(super) keyspace: String,
    pub(super) replicas: u32,
    /// A PEM file of those who vouch for its nodes.
    pub(super) ca: Option<String>,
}

/// Never with the address in its words: it may have a password.
pub(super) fn parse(url: &str) -> Option<Where> {
    let rest = url.strip_prefix("cql://")?;
    let (before, query) = rest.split_once('?').unwrap_or((rest, ""));
    let (hosts, keyspace) = before.rsplit_once('/')?;
    let (user, hosts) = match hosts.rsplit_once('@') {
        Some((user, hosts)) => (Some(user.split_once(':')?), hosts),
        None => (None, hosts),
    };
    let (mut replicas, mut ca) = (3, None);
    for setting in query.split_terminator('&') {
        match setting.split_once('=')? {
            ("replicas", number) => replicas = number.parse().ok().filter(|number| *number > 0)?,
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
    (is_name && hosts.split(',').all(|host| !host.is_empty())).then(|| Where {
        nodes: hosts.split(',').map(node).collect(),
        user: user.map(|(name, password)| (name.to_owned(), password.to_owned())),
        keyspace: keyspace.to_owned(),
        replicas,
        ca,
    })
}

/// TLS that believes the authorities in a PEM file, and no others.
pub(super) fn tls(ca: &str) -> Result<Arc<ClientConfig>, Failed> {
    let config = || -> Result<ClientConfig, Box<dyn Error>> {
        let mut roots = RootCertStore::empty();
        for authority in CertificateDer::pem_file_iter(ca)? {
            roots.add(authority?)?;
        }
        if roots.is_empty() {
            return Err("it has no certificate".into());
        }
        let builder = ClientConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()));
        let builder = builder.with_safe_default_protocol_versions()?;
        Ok(builder.with_root_certificates(roots).with_no_client_auth())
    };
    config().map(Arc::new).map_err(|why| Failed(format!("ca={ca}: {why}")))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn addresses_are_read_and_wrong_ones_refused() {
        let told = |nodes: &[&str], user: Option<(&str, &str)>, replicas| Where {
            nodes: nodes.iter().map(|&node| node.to_owned()).collect(),
            user: user.map(|(name, password)| (name.to_owned(), password.to_owned())),
            keyspace: "rushroom".into(),
            replicas,
            ca: None,
        };
        assert_eq!(parse("cql://a/rushroom"), Some(told(&["a:9042"], None, 3)));
        let all = "cql://ann:p@ss:1@a:1,b/rushroom?replicas=1";
        assert_eq!(parse(all), Some(told(&["a:1", "b:9042"], Some(("ann", "p@ss:1")), 1)));
        for (query, replicas) in [("ca=/etc/db.pem", 3), ("replicas=2&ca=/etc/db.pem", 2)] {
            let (ca, plain) = (Some("/etc/db.pem".into()), told(&["a:9042"], None, replicas));
            assert_eq!(parse(&format!("cql://a/rushroom?{query}")), Some(Where { ca, ..plain }));
        }
        for wrong in [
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
            assert_eq!(parse(wrong), None, "{wrong}");
        }
    }

    #[test]
    fn a_file_that_names_no_authority_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("db.pem");
        let rubbish = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n";
        for text in [None, Some(""), Some("words"), Some(rubbish)] {
            text.inspect(|text| std::fs::write(&file, text).unwrap());
            let why = tls(file.to_str().unwrap()).unwrap_err();
            assert!(why.0.contains("db.pem"), "{text:?}: {why}");
        }
    }
}
