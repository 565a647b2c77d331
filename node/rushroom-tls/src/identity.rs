//! The identity of a certificate's holder, and its encoding as subject alternative names (SANs).
//!
//! | holder | SANs |
//! |---|---|
//! | node 3 | DNS `node-3.rushroom.internal`, and `node.rushroom.internal` for clients that do not know its id |
//! | stateless node 3 | the same, and URI `rushroom:stateless` |
//! | the operator alice | URI `rushroom:operator:alice` |
//! | the auditor bob | URI `rushroom:auditor:bob` |
//!
//! A certificate with two identities is rejected, because the caller would be ambiguous.

use super::error::TlsError;
use rustls::pki_types::CertificateDer;
use x509_parser::prelude::{FromDer as _, GeneralName, X509Certificate};

const DOMAIN: &str = "rushroom.internal";
/// Marks a node certificate as that of a stateless node.
const STATELESS_URI: &str = "rushroom:stateless";
/// Maximum length of an operator's or auditor's name.
const NAME_MAX: usize = 64;

/// An authenticated principal.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Identity {
    /// A shard node, by its id.
    Node(u64),
    /// A node without the `shard` role, which may not take part in Raft.
    StatelessNode(u64),
    /// A person who may change the cluster.
    Operator(String),
    /// A person with read-only access.
    Auditor(String),
}

impl std::fmt::Display for Identity {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Identity::Node(id) => write!(f, "node {id}"),
            Identity::StatelessNode(id) => write!(f, "stateless node {id}"),
            Identity::Operator(name) => write!(f, "operator {name}"),
            Identity::Auditor(name) => write!(f, "auditor {name}"),
        }
    }
}

/// The DNS name of a node. `None` gives the name that all nodes share.
pub(super) fn dns_name(node: Option<u64>) -> String {
    node.map_or_else(|| format!("node.{DOMAIN}"), |id| format!("node-{id}.{DOMAIN}"))
}

impl Identity {
    /// The id, if this is a node of either kind.
    pub fn node_id(&self) -> Option<u64> {
        match self {
            Identity::Node(id) | Identity::StatelessNode(id) => Some(*id),
            Identity::Operator(_) | Identity::Auditor(_) => None,
        }
    }

    /// Validates a person's name for use in certificates and the audit log.
    pub fn validate_name(text: &str) -> Result<String, String> {
        let good = |c: char| c.is_ascii_alphanumeric() || "-_.@+".contains(c);
        if text.is_empty() || text.len() > NAME_MAX || !text.chars().all(good) {
            return Err(format!(
                "a name must have 1 to {NAME_MAX} characters from a-z A-Z 0-9 - _ . @ +"
            ));
        }
        Ok(text.to_owned())
    }

    /// The SANs for this identity: (DNS names, URIs).
    pub(super) fn subject_alt_names(&self) -> (Vec<String>, Vec<String>) {
        match self {
            Identity::Node(id) => (vec![dns_name(Some(*id)), dns_name(None)], Vec::new()),
            Identity::StatelessNode(id) => (vec![dns_name(Some(*id)), dns_name(None)], vec![STATELESS_URI.into()]),
            Identity::Operator(name) => (Vec::new(), vec![format!("rushroom:operator:{name}")]),
            Identity::Auditor(name) => (Vec::new(), vec![format!("rushroom:auditor:{name}")]),
        }
    }

    fn from_dns(name: &str) -> Option<Identity> {
        let id = name.strip_suffix(DOMAIN)?.strip_suffix('.')?.strip_prefix("node-")?;
        // Accept only the canonical spelling, and not `node-03`.
        let parsed: u64 = id.parse().ok().filter(|id| *id > 0)?;
        (parsed.to_string() == id).then_some(Identity::Node(parsed))
    }

    fn from_uri(uri: &str) -> Option<Identity> {
        let (role, name) = uri.strip_prefix("rushroom:")?.split_once(':')?;
        let name = Identity::validate_name(name).ok()?;
        match role {
            "operator" => Some(Identity::Operator(name)),
            "auditor" => Some(Identity::Auditor(name)),
            _ => None,
        }
    }

    /// Extracts a certificate's identity and its expiry in Unix seconds. Does not verify the signature.
    pub(super) fn from_certificate(der: &CertificateDer<'_>) -> Result<(Identity, i64), TlsError> {
        let bad = |message: String| TlsError::new("tls_bad_certificate", message);
        let (_, parsed) = X509Certificate::from_der(der).map_err(|error| bad(error.to_string()))?;
        let names = parsed
            .subject_alternative_name()
            .map_err(|error| bad(error.to_string()))?;
        let names = names
            .map(|names| names.value.general_names.as_slice())
            .unwrap_or_default();
        let mut found = names.iter().filter_map(|name| match name {
            GeneralName::DNSName(name) => Identity::from_dns(name),
            GeneralName::URI(uri) => Identity::from_uri(uri),
            _ => None,
        });
        let is_stateless = names.iter().any(|name| matches!(name, GeneralName::URI(STATELESS_URI)));
        let not_after = parsed.validity().not_after.timestamp();
        match (found.next(), found.next()) {
            (Some(Identity::Node(id)), None) if is_stateless => Ok((Identity::StatelessNode(id), not_after)),
            (Some(one), None) => Ok((one, not_after)),
            (None, _) => Err(TlsError::new(
                "tls_nobody",
                "the certificate names no node, operator or auditor; issue it with `rushroom node cert`",
            )),
            (Some(one), Some(other)) => Err(TlsError::new(
                "tls_nobody",
                format!("the certificate names two identities: {one} and {other}"),
            )),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Identity;

    #[test]
    fn only_canonical_names_parse() {
        let dns_name: &[(&str, Option<u64>)] = &[
            ("node-3.rushroom.internal", Some(3)),
            ("node-03.rushroom.internal", None),
            ("node-0.rushroom.internal", None),
            ("node-+3.rushroom.internal", None),
            ("node-3.rushroom.internal.example.com", None),
            ("xnode-3.rushroom.internal", None),
            ("node-3rushroom.internal", None),
            ("node.rushroom.internal", None),
        ];
        for (name, expect) in dns_name {
            assert_eq!(Identity::from_dns(name), expect.map(Identity::Node), "{name}");
        }
        let alice = || "alice".to_owned();
        let uris: &[(&str, Option<Identity>)] = &[
            ("rushroom:operator:alice", Some(Identity::Operator(alice()))),
            ("rushroom:auditor:alice", Some(Identity::Auditor(alice()))),
            ("rushroom:node:3", None),
            ("rushroom:operator:", None),
            ("rushroom:operator:a b", None),
            ("rushroom:operator:a\nb", None),
            ("https://operator:alice", None),
        ];
        for (uri, expect) in uris {
            assert_eq!(Identity::from_uri(uri), *expect, "{uri}");
        }
    }
}
