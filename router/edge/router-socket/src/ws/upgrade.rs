//! The WebSocket opening handshake. Axum validates the request, but the session gets the raw stream instead of axum's
//! `WebSocket`, because fan-out rounds write frames that are already serialized.

use super::connection::UpgradedStream;
use axum::{
    extract::{
        FromRequestParts,
        ws::{
            WebSocketUpgrade,
            rejection::{ConnectionNotUpgradable, WebSocketUpgradeRejection},
        },
    },
    http::{StatusCode, header, request::Parts},
    response::{IntoResponse, Response},
};
use hyper::upgrade::OnUpgrade;
use tokio_tungstenite::tungstenite::handshake::derive_accept_key;

/// A valid upgrade request.
pub(crate) struct Upgrade {
    pending: OnUpgrade,
    accept_key: String,
}

impl<S: Send + Sync> FromRequestParts<S> for Upgrade {
    type Rejection = WebSocketUpgradeRejection;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Upgrade, Self::Rejection> {
        let pending = parts.extensions.get::<OnUpgrade>().cloned();
        let _validated = <WebSocketUpgrade as FromRequestParts<S>>::from_request_parts(parts, state).await?;
        let (Some(pending), Some(key)) = (pending, parts.headers.get(header::SEC_WEBSOCKET_KEY)) else {
            return Err(ConnectionNotUpgradable::default().into());
        };
        Ok(Upgrade {
            pending,
            accept_key: derive_accept_key(key.as_bytes()),
        })
    }
}

impl Upgrade {
    /// Returns the 101 response, and spawns a task that runs `serve` once that response is sent.
    pub(super) fn on_upgrade<F>(self, serve: impl FnOnce(UpgradedStream) -> F + Send + 'static) -> Response
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let Upgrade { pending, accept_key } = self;
        erased::spawn(async move {
            let stream = match pending.await {
                Ok(upgraded) => UpgradedStream::new(upgraded),
                Err(error) => {
                    tracing::debug!(%error, "WebSocket upgrade failed");
                    return;
                }
            };
            serve(stream).await;
        });
        let headers = [
            (header::CONNECTION, "upgrade"),
            (header::UPGRADE, "websocket"),
            (header::SEC_WEBSOCKET_ACCEPT, accept_key.as_str()),
        ];
        (StatusCode::SWITCHING_PROTOCOLS, headers).into_response()
    }
}
