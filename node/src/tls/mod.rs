//! Mutual TLS for gRPC, with certificates from the cluster's private CA and rotation without a restart.
//!
//! ```text
//!   files: ca, cert, key --polled--> Loaded (validated together) --atomic swap--> Tls
//!
//!   dial:   tonic connector --handshake with the current Loaded, verify the node's name--> channel
//!   accept: listener --handshake with the current Loaded--> Conn + Identity --> gate (authorization) --> service
//! ```
//!
//! A certificate's SAN identifies its holder (`identity`), such as node 3 or the operator alice. That identity
//! overrides any claim in a request. A client verifies the name of the node that it intends to reach, so a reassigned
//! address cannot connect it to the wrong node.
//!
//! **Rotation.** Replaced files apply from the next handshake. An open connection keeps its certificates until they
//! expire (`lifetime`). New files are used only if they are valid together. A mismatched key (the files are written one
//! at a time), another node's certificate or an expired one is logged, and the old files stay in use. To rotate the CA,
//! use a CA file that contains both the old and the new one for a while.
//!
//! Both ends report each rejection with an error code such as `tls_expired` (`fault`).
//!
//! Not supported: revocation lists (certificates are short-lived, and a leaked key requires a new CA), TLS 1.2, and
//! session tickets (handshakes are rare, and a ticket would outlive its certificate).

mod accept;
mod dial;
mod fault;
mod gate;
mod identity;
pub(crate) mod issue;
mod lifetime;
mod load;
#[cfg(test)]
mod tests;

pub(crate) use accept::{Caller, Incoming};
pub(crate) use dial::{channel, connect, member_channel};
pub(crate) use fault::{CODES, TlsFault};
pub(crate) use gate::GateLayer;
pub(crate) use identity::Identity;
pub(crate) use issue::Issue;

use arc_swap::ArcSwap;
use load::{Files, Loaded};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

/// This process's current certificate and trusted CAs. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Tls {
    files: Arc<Files>,
    loaded: Arc<ArcSwap<Loaded>>,
}

impl Tls {
    /// Loads and validates the files. If `node` is given, the certificate must name that node.
    pub(crate) fn open(ca: PathBuf, cert: PathBuf, key: PathBuf, node: Option<u64>) -> Result<Tls, TlsFault> {
        let files = Files { ca, cert, key, node };
        let loaded = Loaded::read(&files)?;
        crate::metrics::tls_begins();
        loaded.measure();
        Ok(Tls {
            files: Arc::new(files),
            loaded: Arc::new(ArcSwap::from_pointee(loaded)),
        })
    }

    /// Polls the files at the interval `look` and reloads them when they change. Never returns.
    pub(crate) async fn follow(self, look: Duration) {
        let mut every = tokio::time::interval(look);
        every.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        let mut told: Option<String> = None;
        loop {
            every.tick().await;
            let tls = self.clone();
            let looked = tokio::task::spawn_blocking(move || tls.look()).await;
            match looked {
                Ok(Ok(())) => told = None,
                // Log each error once, because it repeats at every poll until the files are fixed.
                Ok(Err(fault)) => {
                    let text = fault.to_string();
                    if told.as_ref() != Some(&text) {
                        tracing::error!(code = fault.code, %fault, "new certificates are not taken; the old ones stay in use");
                        crate::metrics::tls_failed("rotate", fault.code);
                        told = Some(text);
                    }
                }
                Err(_) => {}
            }
        }
    }

    /// Reloads the files if they have changed. Keeps the old certificates if the new ones are invalid.
    pub(crate) fn look(&self) -> Result<(), TlsFault> {
        let now = self.loaded.load_full();
        now.measure();
        if now.is_of(&self.files) {
            return Ok(());
        }
        let new = Loaded::read(&self.files)?;
        tracing::info!(who = %new.identity, until = %new.until(), "new certificates are in use");
        new.measure();
        self.loaded.store(Arc::new(new));
        crate::metrics::tls_rotated();
        Ok(())
    }

    fn now(&self) -> Arc<Loaded> {
        self.loaded.load_full()
    }

    /// The identity in this process's certificate.
    #[cfg(test)]
    pub(crate) fn identity(&self) -> Identity {
        self.now().identity.clone()
    }
}
