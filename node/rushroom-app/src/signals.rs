//! The signals that a node handles: SIGTERM and SIGINT stop it, and SIGHUP makes it reload.

use anyhow::{Context as _, Result};
use tokio::signal::unix::{Signal, SignalKind, signal};

/// Keeps SIGHUP from ending the process before the node listens for it. Tokio never uninstalls a signal handler.
pub fn survive_hangup() -> Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build();
    let installed = runtime.and_then(|runtime| runtime.block_on(async { signal(SignalKind::hangup()) }));
    installed.map(drop).context("installing the SIGHUP handler")
}

/// Listens for SIGTERM and SIGINT. It is created before the first port is bound.
pub(super) struct ShutdownSignal {
    term: Signal,
    int: Signal,
}

impl ShutdownSignal {
    pub(super) fn listen() -> Result<ShutdownSignal> {
        Ok(ShutdownSignal {
            term: signal(SignalKind::terminate())?,
            int: signal(SignalKind::interrupt())?,
        })
    }

    pub(super) async fn received(&mut self) {
        tokio::select! { _ = self.term.recv() => {}, _ = self.int.recv() => {} }
    }
}
