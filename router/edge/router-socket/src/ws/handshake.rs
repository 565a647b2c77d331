//! Accepts WebSocket connections: the origin check, connection limits and the upgrade.

use super::{SocketState, serve, upgrade::Upgrade};
use admission::Permit;
use axum::{
    Extension,
    body::Body,
    extract::{State, ws::rejection::WebSocketUpgradeRejection},
    http::{HeaderMap, HeaderValue, header},
    response::{IntoResponse, Response},
};
use reqwest::Url;
use router_core::{
    http::{
        Peer,
        problem::{EdgeCode, Problem},
    },
    metrics,
};
use std::{
    net::IpAddr,
    sync::{Arc, atomic::Ordering},
};

/// Retry delay for an address with too many connections.
const RETRY_AFTER_MS: u64 = 2_000;

/// A problem with the edges to try instead.
#[derive(serde::Serialize)]
struct Refusal<'a> {
    #[serde(flatten)]
    problem: &'a Problem,
    edges: Vec<String>,
}

/// `GET /ws`: checks the origin and upgrades the connection.
pub(crate) async fn connect(
    State(state): State<Arc<SocketState>>,
    Peer(peer): Peer,
    slot: Option<Extension<Arc<Permit>>>,
    headers: HeaderMap,
    upgrade: Result<Upgrade, WebSocketUpgradeRejection>,
) -> Response {
    let origin = headers.get(header::ORIGIN).map(HeaderValue::to_str);
    let host = headers.get(header::HOST).and_then(|host| host.to_str().ok());
    if let Some(origin) = origin
        && !origin
            .as_ref()
            .is_ok_and(|origin| state.is_origin_allowed(origin, host))
    {
        state.log_refused_origin(origin.unwrap_or_default());
        let problem = Problem::reason(auction::Reason::Auth).with_detail("this origin may not open a WebSocket");
        return problem.into_response();
    }
    // Also for a plain request, which is the only way for a browser to read the refusal.
    if *state.draining.borrow() {
        return state.refusal("this edge is shutting down");
    }
    if state.sockets.load(Ordering::Relaxed) >= state.options.sockets_max {
        return state.refusal("this edge has reached limits.sockets");
    }
    match upgrade {
        Ok(upgrade) => accept(state, peer, upgrade, slot.map(|slot| slot.0)),
        Err(why) => Problem::edge(EdgeCode::BadRequest)
            .with_detail(why.body_text())
            .into_response(),
    }
}

impl SocketState {
    /// Whether pages from `origin` may open a WebSocket to `host`. Clients other than browsers send no origin.
    fn is_origin_allowed(&self, origin: &str, host: Option<&str>) -> bool {
        let (allowed, roster) = (&self.options.origins, self.routes.roster());
        // Browsers send an origin in lower case and Punycode, without a default port.
        let is_origin = |url: &str| {
            url.trim_end_matches('/') == origin
                || Url::parse(url).is_ok_and(|url| url.origin().ascii_serialization() == origin)
        };
        let Some((_, authority)) = origin.split_once("://") else {
            return allowed.iter().any(|any| any == "*");
        };
        let name = authority.rsplit_once(':').map_or(
            authority,
            |(name, port)| if port.ends_with(']') { authority } else { name },
        );
        let mut nodes = roster.edges();
        host == Some(authority)
            // The user's own machine: a demo or a development server.
            || ["localhost", "127.0.0.1", "[::1]"].contains(&name)
            || allowed.iter().any(|url| url == "*" || is_origin(url))
            || is_origin(&self.routes.public_url(&self.options.public_url))
            || nodes.any(|node| is_origin(&node.http))
    }

    /// Any web page can cause a refusal, so the log lines are limited in rate and length.
    fn log_refused_origin(&self, origin: &str) {
        if self.refusal_log.take(&(), self.uptime.ms()).is_ok() {
            let origin: String = origin.chars().take(200).collect();
            tracing::warn!(
                ?origin,
                "refused a WebSocket; if this origin is yours, set auth.url or http.origins"
            );
        }
    }

    /// Other edges that a client may try. Behind a load balancer their URLs are internal.
    pub(crate) fn public_edges(&self) -> Vec<String> {
        if self.options.public_url.is_empty() || self.options.demo {
            self.routes.suggested_edges(&self.options.region)
        } else {
            Vec::new()
        }
    }

    /// The 503 response of a full or draining edge.
    pub(crate) fn refusal(&self, cause: &str) -> Response {
        let edges = self.public_edges();
        let problem = Problem {
            retry_after_s: Some(2),
            ..Problem::edge(EdgeCode::Unavailable).with_detail(format!("{cause}; retry on a new connection"))
        };
        let problem = &problem;
        let body = serde_json::to_vec(&Refusal { problem, edges }).unwrap_or_default();
        let mut response = problem.clone().into_response().map(|_| Body::from(body));
        // The next attempt must not reuse this connection, or a load balancer cannot choose another edge.
        response
            .headers_mut()
            .insert(header::CONNECTION, HeaderValue::from_static("close"));
        response
    }
}

/// Upgrades to a WebSocket if the address's connection limit allows it.
fn accept(state: Arc<SocketState>, peer: IpAddr, upgrade: Upgrade, slot: Option<Arc<Permit>>) -> Response {
    let Some(guard) = ConnectionGuard::new(state.clone(), peer) else {
        metrics::limited("socket");
        return Problem::rate(RETRY_AFTER_MS).into_response();
    };
    upgrade.on_upgrade(move |stream| async move {
        serve(state, peer, stream, slot).await;
        drop(guard);
    })
}

/// Counts a connection against the limits, from before the upgrade until it closes.
struct ConnectionGuard {
    state: Arc<SocketState>,
    /// `None` if the address is exempt.
    rate_limit_key: Option<IpAddr>,
}

impl ConnectionGuard {
    /// `None` if the address is at its limit.
    fn new(state: Arc<SocketState>, peer: IpAddr) -> Option<ConnectionGuard> {
        let rate_limit_key = state.limits.rate_limit_key(peer);
        if let Some(rate_limit_key) = rate_limit_key {
            let mut all = state.address_sockets.lock();
            let count = all.get(&rate_limit_key).copied().unwrap_or_default();
            if count >= state.options.address_sockets_max {
                return None;
            }
            all.insert(rate_limit_key, count + 1);
        }
        metrics::sockets(state.sockets.fetch_add(1, Ordering::Relaxed) + 1);
        Some(ConnectionGuard { state, rate_limit_key })
    }
}

impl Drop for ConnectionGuard {
    fn drop(&mut self) {
        if let Some(rate_limit_key) = &self.rate_limit_key {
            let mut all = self.state.address_sockets.lock();
            if let Some(count) = all.get_mut(rate_limit_key) {
                *count -= 1;
                if *count == 0 {
                    all.remove(rate_limit_key);
                }
            }
        }
        metrics::sockets(self.state.sockets.fetch_sub(1, Ordering::Relaxed) - 1);
    }
}
