//! The node's HTTP listener, with its optional TLS.

use super::listen::listen;
use crate::config::Config;
use crate::tls::HttpsCertificate;
use anyhow::{Context as _, Result};
use axum::Router;
use router::Edge;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::task::{JoinHandle, JoinSet};

/// Bound listeners that do not accept yet.
pub(super) struct HttpListeners {
    pub(super) public: TcpListener,
    certificate: Option<Arc<HttpsCertificate>>,
    tls: Option<Arc<rustls::ServerConfig>>,
    reload_interval: Duration,
}

impl HttpListeners {
    /// Binds the ports and loads the certificate, so that a mistake fails before anything has started.
    pub(super) fn bind(config: &Config) -> Result<HttpListeners> {
        let certificate = match config.http_tls_cert.as_str() {
            "" => None,
            cert => Some(HttpsCertificate::open(cert, &config.http_tls_key).context("reading http.tls_*")?),
        };
        Ok(HttpListeners {
            public: listen("http.listen", config.http_listen, config.listen_backlog)?,
            tls: certificate.clone().map(HttpsCertificate::server_config).transpose()?,
            certificate,
            reload_interval: Duration::from_millis(config.tls_reload_interval_ms),
        })
    }

    /// Serves the edge and the `health` routes. Returns the public listener's task, and adds the others to `tasks`.
    pub(super) fn serve(self, edge: Edge, health: Router, tasks: &mut JoinSet<()>) -> JoinHandle<io::Result<()>> {
        if let Some(certificate) = self.certificate {
            tasks.spawn(certificate.watch_files(self.reload_interval));
        }
        let (listener, tls) = (self.public, self.tls);
        tokio::spawn(async move { edge.serve_with_tls(listener, tls, health).await })
    }
}
