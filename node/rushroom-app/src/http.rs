//! The node's HTTP listeners: the public one with its optional TLS, and an optional private one for `/metrics`.

use super::listen::{bind, listen};
use anyhow::{Context as _, Result};
use axum::Router;
use axum::extract::Request;
use axum::http::StatusCode;
use axum::middleware::{self, Next};
use axum::response::{IntoResponse as _, Response};
use erased::JoinSetExt as _;
use placement::roster::Roles;
use router::{App, Edge};
use rushroom_config::Config;
use rushroom_tls::HttpsCertificate;
use std::io;
use std::sync::Arc;
use tokio::net::{TcpListener, TcpSocket};
use tokio::task::{JoinHandle, JoinSet};

/// Bound listeners that do not accept yet.
pub(super) struct HttpListeners {
    /// Not listening yet. A refused client tries another node, whereas a queued one would wait for the whole startup.
    pub(super) public: TcpSocket,
    backlog: u32,
    private: Option<TcpListener>,
    pub(super) certificate: Option<Arc<HttpsCertificate>>,
    tls: Option<Arc<rustls::ServerConfig>>,
}

impl HttpListeners {
    /// Binds the ports and loads the certificate, so that a mistake fails before anything has started.
    pub(super) fn bind(config: &Config) -> Result<HttpListeners> {
        let certificate = match config.http_tls_cert.as_str() {
            "" => None,
            _ => Some(HttpsCertificate::open(config.https_files()).context("reading http.tls_*")?),
        };
        let private = |address| listen("http.metrics_listen", address, config.listen_backlog);
        Ok(HttpListeners {
            public: bind("http.listen", config.http_listen)?,
            backlog: config.listen_backlog,
            private: config.http_metrics_listen.map(private).transpose()?,
            tls: certificate.clone().map(HttpsCertificate::server_config).transpose()?,
            certificate,
        })
    }

    /// Serves `health`, and the API if `roles` has `edge`. Returns the public listener's task, and adds the others
    /// to `tasks`.
    pub(super) fn serve(
        self,
        edge: Edge,
        roles: Roles,
        mut health: Router,
        tasks: &mut JoinSet<()>,
    ) -> Result<JoinHandle<io::Result<()>>> {
        if let Some(listener) = self.private {
            let routes = health.clone();
            tasks.spawn_boxed(async move {
                if let Err(error) = axum::serve(listener, routes).await {
                    tracing::error!(%error, "the metrics listener failed");
                }
            });
            health = health.route_layer(middleware::from_fn(hide_metrics));
        }
        let (listener, tls) = (
            self.public.listen(self.backlog).context("cannot bind http.listen")?,
            self.tls,
        );
        if roles.edge || roles.shard {
            edge.spawn_background_tasks();
        }
        let routes = if roles.edge { edge.app(health) } else { App::new(health) };
        Ok(tokio::spawn(
            async move { edge.serve_routes(listener, tls, routes).await },
        ))
    }
}

/// Returns 404 for `/metrics`. Without a route, the path would get the web app.
async fn hide_metrics(request: Request, next: Next) -> Response {
    if request.uri().path() == "/metrics" {
        return StatusCode::NOT_FOUND.into_response();
    }
    next.run(request).await
}
