//! Mutual TLS for gRPC, with certificates from the cluster's private CA and rotation without a restart.
//!
//! ```text
//!   files: ca, cert, key --reload--> LoadedCerts (validated together) --atomic swap--> Tls
//!
//!   dial:   tonic connector --handshake with the current certs, verify the node's name--> channel
//!   accept: listener --handshake with the current certs--> Conn + Identity --> authz --> service
//! ```
//!
//! A certificate's SAN identifies its holder (`identity`), such as node 3 or the operator alice. That identity
//! overrides any claim in a request. A client verifies the name of the node that it intends to reach, so a reassigned
//! address cannot connect it to the wrong node. Each call also names that node, with or without TLS (`addressee`).
//!
//! **Rotation.** Replaced files apply from the next handshake. An open connection keeps its certificates until they
//! expire (`lifetime`). New files are used only if they are valid together. A mismatched key (the files are written one
//! at a time), another node's certificate or an expired one is logged, and the old files stay in use. To rotate the CA,
//! use a CA file that contains both the old and the new one for a while. An operator can also renew a running node's
//! certificate over gRPC (`renewal`).
//!
//! Both ends report each rejection with an error code such as `tls_expired` (`error`).
//!
//! Not supported: revocation lists (certificates are short-lived, and a leaked key requires a new CA), TLS 1.2, and
//! session tickets (handshakes are rare, and a ticket would outlive its certificate).

#![allow(missing_docs, reason = "items are public only for the other crates of the node")]

mod accept;
mod addressee;
mod authz;
mod certificates;
mod dial;
mod error;
mod files;
mod https;
mod identity;
pub mod issue;
mod lifetime;
mod load;
mod pair;
mod probe;
mod renewal;
#[cfg(test)]
mod tests;

pub use accept::{Caller, Conn, Incoming};
pub use addressee::intended_node;
pub use authz::AuthzLayer;
pub use certificates::Certificates;
pub use dial::{channel, connect, connect_over, member_channel};
pub use error::TlsError;
pub use files::write_atomically;
pub use https::HttpsCertificate;
pub use identity::Identity;
pub use load::{expiry, is_valid_for_host, read_expiry};
pub use pair::PairFiles;
pub use probe::{claimed_node_id, presented_certificate};
pub use renewal::RenewalService;

use arc_swap::ArcSwap;
use load::{LoadedCerts, TlsFiles};
use std::path::PathBuf;
use std::sync::Arc;

/// This process's current certificate and trusted CAs. Cheap to clone.
#[derive(Clone)]
pub struct Tls {
    files: Arc<TlsFiles>,
    loaded: Arc<ArcSwap<LoadedCerts>>,
}

impl Tls {
    /// Loads and validates the files. If `node` is given, the certificate must name that node.
    pub fn open(ca: PathBuf, cert: PathBuf, key: PathBuf, node: Option<u64>) -> Result<Tls, TlsError> {
        Tls::open_pair(ca, PairFiles::new(cert, key), node)
    }

    /// Like `open`, for a pair that may have been renewed.
    pub fn open_pair(ca: PathBuf, pair: PairFiles, node: Option<u64>) -> Result<Tls, TlsError> {
        let files = TlsFiles { ca, pair, node };
        let loaded = LoadedCerts::read(&files)?;
        rushroom_metrics::initialize_tls(&error::CODES);
        Ok(Tls {
            files: Arc::new(files),
            loaded: Arc::new(ArcSwap::from_pointee(loaded)),
        })
    }

    /// Checks that the certificate is of the kind that the node's roles need.
    pub fn check_roles(&self, has_shard_role: bool) -> Result<(), TlsError> {
        let advice = match (&self.current().identity, has_shard_role) {
            (Identity::StatelessNode(_), true) => "is for a stateless node; issue it without --stateless",
            (Identity::Node(_), false) => "would let this stateless node take part in Raft; issue it with --stateless",
            _ => return Ok(()),
        };
        let message = format!("{} {advice}", self.current().pair.cert_path.display());
        Err(TlsError::new("tls_wrong_name", message))
    }

    /// Reloads the files if they have changed. Keeps the old certificates if the new ones are invalid.
    pub fn reload(&self) -> Result<(), TlsError> {
        let current = self.loaded.load_full();
        if current.is_current(&self.files) {
            return Ok(());
        }
        let new = LoadedCerts::read(&self.files)?;
        self.check_same_node(&new)?;
        tracing::info!(identity = %new.identity, expires = %new.expiry_date(), "reloaded the TLS certificates");
        self.loaded.store(Arc::new(new));
        rushroom_metrics::tls_rotated();
        Ok(())
    }

    /// Stores a renewed pair and starts using it. An invalid pair changes nothing.
    fn install(&self, key_pem: &str, cert_pem: &str) -> Result<(), TlsError> {
        let pair = self.files.pair.prepare_renewed(key_pem, cert_pem)?;
        let new = LoadedCerts::with_pair(&self.files, pair)?;
        self.check_same_node(&new)?;
        new.pair.store_renewed()?;
        self.reload()
    }

    fn check_same_node(&self, new: &LoadedCerts) -> Result<(), TlsError> {
        let current = self.current();
        if self.files.node.is_some() && new.identity != current.identity {
            let message = format!("the certificate is for {}, not for {}", new.identity, current.identity);
            return Err(TlsError::new("tls_wrong_name", message));
        }
        Ok(())
    }

    fn current(&self) -> Arc<LoadedCerts> {
        self.loaded.load_full()
    }

    /// The identity in this process's certificate.
    #[cfg(test)]
    pub fn identity(&self) -> Identity {
        self.current().identity.clone()
    }
}
