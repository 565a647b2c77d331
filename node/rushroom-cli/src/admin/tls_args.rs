//! The flags that name the client certificate of `rushroom admin`.

use clap::Args;
use rushroom_tls::{Tls, TlsError};
use std::path::PathBuf;

/// The client certificate for a cluster that uses mutual TLS. `rushroom node cert --operator NAME` issues one.
#[derive(Args, Debug, Clone, Default)]
pub(crate) struct TlsArgs {
    /// The cluster's CA certificate.
    #[arg(
        long,
        value_name = "FILE",
        env = "RUSHROOM_ADMIN_CA",
        global = true,
        requires = "cert"
    )]
    ca: Option<PathBuf>,
    /// An operator or auditor certificate, from `rushroom node cert`.
    #[arg(
        long,
        value_name = "FILE",
        env = "RUSHROOM_ADMIN_CERT",
        global = true,
        requires = "key"
    )]
    cert: Option<PathBuf>,
    /// The certificate's private key.
    #[arg(
        long,
        value_name = "FILE",
        env = "RUSHROOM_ADMIN_KEY",
        global = true,
        requires = "ca"
    )]
    key: Option<PathBuf>,
}

impl TlsArgs {
    /// Loads the client certificate for mutual TLS. Returns `None` if no TLS files are given.
    pub(crate) fn load(&self) -> Result<Option<Tls>, TlsError> {
        match (&self.ca, &self.cert, &self.key) {
            (Some(ca), Some(cert), Some(key)) => Tls::open(ca.clone(), cert.clone(), key.clone(), None).map(Some),
            _ => Ok(None),
        }
    }
}
