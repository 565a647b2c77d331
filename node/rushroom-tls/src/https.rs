//! The certificate of the public HTTP listener, reloaded without a restart.
//!
//! Unlike the cluster's certificates it comes from any CA and names no node, and clients present none. Replaced files
//! apply from the next handshake. Invalid ones are logged, and the current pair stays in use.

use super::error::TlsError;
use super::files::{certificates, private_key};
use super::load::{LoadedCerts, expiry};
use super::pair::{PairFiles, PairPem};
use arc_swap::ArcSwap;
use parking_lot::Mutex;
use rushroom_storage::wall_clock::unix_time;
use rustls::ServerConfig;
use rustls::crypto::aws_lc_rs::default_provider;
use rustls::pki_types::CertificateDer;
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use std::path::PathBuf;
use std::sync::Arc;

/// The files `http.tls_cert` and `http.tls_key`, and the last valid pair that they held.
#[derive(Debug)]
pub struct HttpsCertificate {
    files: PairFiles,
    current: ArcSwap<LoadedPair>,
    /// Keeps a poll that has read the old files from undoing an installation.
    reloading: Mutex<()>,
}

#[derive(Debug)]
struct LoadedPair {
    cert_path: PathBuf,
    certified: Arc<CertifiedKey>,
    /// The leaf's expiry in Unix seconds. Clients often bypass an expired cross-signed certificate later in the chain.
    not_after: i64,
}

impl HttpsCertificate {
    /// Loads and validates the files. An expired certificate is only logged, so that it cannot keep a replica down.
    pub fn open(files: PairFiles) -> Result<Arc<HttpsCertificate>, TlsError> {
        let current = ArcSwap::from_pointee(parse_pair(&files.read()?)?);
        rushroom_metrics::initialize_tls(&super::error::CODES);
        Ok(Arc::new(HttpsCertificate {
            files,
            current,
            reloading: Mutex::new(()),
        }))
    }

    /// Fails if the certificate in use has expired.
    pub fn check_expiry(&self) -> Result<(), TlsError> {
        check_expiry(&self.current.load())
    }

    /// A server configuration that always presents the current certificate.
    pub fn server_config(self: Arc<Self>) -> Result<Arc<ServerConfig>, TlsError> {
        let mut config = ServerConfig::builder_with_provider(Arc::new(default_provider()))
            .with_safe_default_protocol_versions()
            .map_err(|error| TlsError::from(&error))?
            .with_no_client_auth()
            .with_cert_resolver(self);
        // Apple's players use Low-Latency HLS only over HTTP/2. WebSockets open an HTTP/1.1 connection of their own.
        config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
        Ok(Arc::new(config))
    }

    /// When the certificate in use expires, in Unix seconds.
    pub fn not_after(&self) -> i64 {
        self.current.load().not_after
    }

    /// The leaf certificate in use.
    pub(super) fn leaf(&self) -> CertificateDer<'static> {
        self.current.load().certified.cert[0].clone()
    }

    /// Stores a renewed pair from one of the CAs of `cluster`, and starts using it. An invalid pair changes nothing.
    pub fn install(&self, key_pem: &str, cert_pem: &str, cluster: &LoadedCerts) -> Result<(), TlsError> {
        let pem = self.files.prepare_renewed(key_pem, cert_pem)?;
        let new = parse_pair(&pem)?;
        check_expiry(&new)?;
        if !cluster.trusts_server(&new.certified.cert[0]) {
            return Err(TlsError::new(
                "tls_unknown_ca",
                "the certificate is not from the cluster's CA",
            ));
        }
        pem.store_renewed()?;
        self.reload()
    }

    /// Reads the files again. Keeps the current pair if they are invalid.
    pub fn reload(&self) -> Result<(), TlsError> {
        let _reloading = self.reloading.lock();
        let new = parse_pair(&self.files.read()?)?;
        check_expiry(&new)?;
        if new.certified.cert != self.current.load().certified.cert {
            let file = new.cert_path.display().to_string();
            self.current.store(Arc::new(new));
            tracing::info!(%file, "reloaded the HTTPS certificate");
        }
        Ok(())
    }
}

impl ResolvesServerCert for HttpsCertificate {
    fn resolve(&self, _hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        Some(self.current.load().certified.clone())
    }
}

fn parse_pair(pem: &PairPem) -> Result<LoadedPair, TlsError> {
    let chain = certificates(&pem.cert_path, &pem.cert)?;
    let (private, not_after) = (private_key(&pem.key_path, &pem.key)?, expiry(&chain[0])?);
    let (cert, key) = (pem.cert_path.display(), pem.key_path.display());
    let certified = CertifiedKey::from_der(chain, private, &default_provider()).map_err(|error| match error {
        rustls::Error::InconsistentKeys(_) => TlsError::new(
            "tls_key_mismatch",
            format!("{key} is not the key of the first certificate in {cert}"),
        ),
        error => TlsError::new("tls_bad_certificate", format!("{cert} and {key}: {error}")),
    });
    let certified = Arc::new(certified?);
    Ok(LoadedPair {
        cert_path: pem.cert_path.clone(),
        certified,
        not_after,
    })
}

fn check_expiry(pair: &LoadedPair) -> Result<(), TlsError> {
    if pair.not_after < unix_time().as_secs() as i64 {
        return Err(TlsError::new(
            "tls_expired",
            format!("{} has expired", pair.cert_path.display()),
        ));
    }
    Ok(())
}
