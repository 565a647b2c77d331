//! What hyper does for an HTTP/1 connection but not for an HTTP/2 one: an idle timeout, `Connection: close` and `Host`.

use axum::http::{HeaderValue, Request, Response, Version, header};
use std::time::Duration;
use tokio::{sync::Notify, time::timeout};

/// Observes one connection's requests and responses.
#[derive(Default)]
pub(super) struct Http2Activity {
    requested: Notify,
    refused: Notify,
}

impl Http2Activity {
    pub(super) fn on_request<B>(&self, request: &mut Request<B>) {
        if request.version() != Version::HTTP_2 {
            return;
        }
        self.requested.notify_one();
        let authority = request.uri().authority();
        if let Some(host) = authority.and_then(|host| HeaderValue::from_str(host.as_str()).ok()) {
            request.headers_mut().insert(header::HOST, host);
        }
    }

    pub(super) fn on_response<B>(&self, response: &Response<B>) {
        if response
            .headers()
            .get(header::CONNECTION)
            .is_some_and(|value| value == "close")
        {
            self.refused.notify_one();
        }
    }

    /// Completes when the connection should get a GOAWAY, which lets its open requests finish. Never for HTTP/1.
    pub(super) async fn expired(&self, idle_timeout: impl Fn() -> Duration) {
        self.requested.notified().await;
        tokio::select! {
            () = async { while timeout(idle_timeout(), self.requested.notified()).await.is_ok() {} } => {}
            () = self.refused.notified() => {}
        }
    }
}
