//! Loads the CA, certificate and key files, validates them together, and builds the rustls configurations.

use super::error::TlsError;
use super::files::{bytes, certificates, private_key};
use super::identity::Identity;
use super::pair::{PairFiles, PairPem};
use rushroom_storage::wall_clock::unix_time;
use rustls::client::{Resumption, WebPkiServerVerifier, verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::{ClientConfig, RootCertStore, ServerConfig};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use x509_parser::prelude::{FromDer as _, X509Certificate};

/// The paths of the files, and the node id that the certificate must name, if any.
pub struct TlsFiles {
    pub ca: PathBuf,
    pub(super) pair: PairFiles,
    pub node: Option<u64>,
}

/// A validated set of certificates, with the server and client configurations built from it.
pub struct LoadedCerts {
    pub server: Arc<ServerConfig>,
    pub client: Arc<ClientConfig>,
    pub identity: Identity,
    /// The certificate's expiry in Unix seconds.
    pub not_after: i64,
    pub(super) ca_not_after: i64,
    pub(super) pair: PairPem,
    ca_pem: Vec<u8>,
    roots: Arc<RootCertStore>,
}

impl LoadedCerts {
    /// Reads and validates the files.
    pub fn read(files: &TlsFiles) -> Result<LoadedCerts, TlsError> {
        LoadedCerts::with_pair(files, files.pair.read()?)
    }

    /// Validates `pair` in place of the one in the files.
    pub(super) fn with_pair(files: &TlsFiles, pair: PairPem) -> Result<LoadedCerts, TlsError> {
        let ca_pem = bytes(&files.ca)?;
        let authorities = certificates(&files.ca, &ca_pem)?;
        let chain = certificates(&pair.cert_path, &pair.cert)?;
        let key = private_key(&pair.key_path, &pair.key)?;
        let (identity, not_after) = Identity::from_certificate(&chain[0])?;
        if let Some(node) = files.node
            && identity.node_id() != Some(node)
        {
            let message = format!(
                "{} was issued to {identity}, not to node {node}",
                pair.cert_path.display()
            );
            return Err(TlsError::new("tls_wrong_name", message));
        }
        let mut roots = RootCertStore::empty();
        let mut ca_not_after = i64::MIN;
        for authority in authorities {
            // Report the latest expiry, because the other CAs are being rotated out.
            ca_not_after = ca_not_after.max(expiry(&authority)?);
            roots.add(authority).map_err(|error| TlsError::from(&error))?;
        }
        let roots = Arc::new(roots);
        let (server, client) = configs(roots.clone(), &chain, key)?;
        Ok(LoadedCerts {
            server: Arc::new(server),
            client: Arc::new(client),
            identity,
            not_after,
            ca_not_after,
            pair,
            ca_pem,
            roots,
        })
    }

    /// Whether the files are unchanged. An unreadable file counts as changed.
    pub fn is_current(&self, files: &TlsFiles) -> bool {
        bytes(&files.ca).is_ok_and(|now| now == self.ca_pem) && files.pair.read().is_ok_and(|now| now == self.pair)
    }

    /// Whether one of the CAs issued this server certificate. It may have expired since.
    pub(super) fn trusts_server(&self, leaf: &CertificateDer<'_>) -> bool {
        let (Ok(parsed), Ok(not_after)) = (ParsedCertificate::try_from(leaf), expiry(leaf)) else {
            return false;
        };
        let at = unix_time().min(Duration::from_secs(not_after.max(0).cast_unsigned()));
        let algorithms = rustls::crypto::aws_lc_rs::default_provider().signature_verification_algorithms;
        let at = UnixTime::since_unix_epoch(at);
        verify_server_cert_signed_by_trust_anchor(&parsed, &self.roots, &[], at, algorithms.all).is_ok()
    }

    /// The certificate's expiry date, for logs.
    pub(super) fn expiry_date(&self) -> String {
        jiff::Timestamp::from_second(self.not_after)
            .map_or_else(|_| self.not_after.to_string(), |at| at.strftime("%Y-%m-%d").to_string())
    }
}

/// A certificate's expiry in Unix seconds.
pub fn expiry(der: &CertificateDer<'_>) -> Result<i64, TlsError> {
    let (_, parsed) =
        X509Certificate::from_der(der).map_err(|error| TlsError::new("tls_bad_certificate", error.to_string()))?;
    Ok(parsed.validity().not_after.timestamp())
}

/// The earliest and the latest expiry among the certificates in a PEM file, in Unix seconds.
pub fn read_expiry(path: &Path) -> Result<(i64, i64), TlsError> {
    let (mut earliest, mut latest) = (i64::MAX, i64::MIN);
    for certificate in certificates(path, &bytes(path)?)? {
        let not_after = expiry(&certificate)?;
        (earliest, latest) = (earliest.min(not_after), latest.max(not_after));
    }
    Ok((earliest, latest))
}

/// Whether the first certificate in a PEM file names `host`, which is a DNS name or an IP address.
pub fn is_valid_for_host(path: &Path, host: &str) -> Result<bool, TlsError> {
    let chain = certificates(path, &bytes(path)?)?;
    let leaf = ParsedCertificate::try_from(&chain[0]).map_err(|error| TlsError::from(&error))?;
    Ok(ServerName::try_from(host).is_ok_and(|name| verify_server_name(&leaf, &name).is_ok()))
}

fn configs(
    roots: Arc<RootCertStore>,
    chain: &[CertificateDer<'static>],
    key: PrivateKeyDer<'static>,
) -> Result<(ServerConfig, ClientConfig), TlsError> {
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let to_tls_error = |error: rustls::Error| match error {
        rustls::Error::InconsistentKeys(_) => TlsError::new(
            "tls_key_mismatch",
            "the key does not match the certificate; use files that were issued together",
        ),
        error => TlsError::from(&error),
    };
    let build = |error: rustls::server::VerifierBuilderError| TlsError::new("tls_file", error.to_string());
    let clients = WebPkiClientVerifier::builder_with_provider(roots.clone(), provider.clone())
        .build()
        .map_err(build)?;
    let servers = WebPkiServerVerifier::builder_with_provider(roots, provider.clone())
        .build()
        .map_err(build)?;
    // Verify our own certificate as a peer would, to reject one that has expired or is from another CA.
    let (own, intermediates) = (&chain[0], &chain[1..]);
    clients
        .verify_client_cert(own, intermediates, UnixTime::since_unix_epoch(unix_time()))
        .map_err(to_tls_error)?;
    let mut server = ServerConfig::builder_with_provider(provider.clone())
        .with_protocol_versions(&[&rustls::version::TLS13])
        .map_err(to_tls_error)?
        .with_client_cert_verifier(clients)
        .with_single_cert(chain.to_vec(), key.clone_key())
        .map_err(to_tls_error)?;
    server.alpn_protocols = vec![b"h2".to_vec()];
    server.send_tls13_tickets = 0;
    let mut client = ClientConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&rustls::version::TLS13])
        .map_err(to_tls_error)?
        .with_webpki_verifier(servers)
        .with_client_auth_cert(chain.to_vec(), key)
        .map_err(to_tls_error)?;
    client.alpn_protocols = vec![b"h2".to_vec()];
    client.resumption = Resumption::disabled();
    Ok((server, client))
}
