//! Client for the HTTP API, with one method per endpoint and problem details as typed errors.
//!
//! A mutating call keeps one `Idempotency-Key` across its retries. If the response is lost or the error is retryable
//! (`timeout`, `unavailable`, `busy`, `awaiting_restore`), the call is retried until [`ApiOptions::patience`] runs out.
//! It then fails with [`ApiError::Unknown`], which means that it may have taken effect. A retry goes to the next node,
//! except after `busy`. No node is tried again before its `Retry-After` has passed.
//!
//! [`Api::pinned`] makes single attempts at one node, for a test harness that records each attempt.
//! [`Api::with_refresh_token`] signs in with an account and refreshes its short-lived access tokens.

mod auctions;
pub mod bank;
mod bids;
mod cluster;
mod lists;
mod moderation;
mod orders;
mod pre_bids;
mod session;
mod shows;
mod transport;

use crate::{
    rng::SeededRng,
    wire::{Cluster, Problem},
};
pub use api::admin;
pub use api::{BidderLevel, Lot, LotStatus, Show, ShowPhase};
pub use api::{ModerationAction, ModerationList, ModerationListChange, MutedUser, Order, SellerModeration, Session};
pub use cluster::AdminError;
pub use lists::{MyAuction, Search, SearchResult};
pub use moderation::ChatSettings;
pub use orders::{OrderAction, OrderDetails, OrderParty, ShippingAddress};
use parking_lot::Mutex;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use reqwest::Method;
use serde::{Serialize, de::DeserializeOwned};
pub use shows::NewShow;
use std::{
    sync::{Arc, atomic::AtomicUsize},
    time::Duration,
};

/// Configuration of an [`Api`] client.
#[derive(Clone, Debug)]
pub struct ApiOptions {
    /// Base URLs of the nodes (`http://host:port`), in failover order.
    pub nodes: Vec<String>,
    /// Index of the node to try first.
    pub first: usize,
    /// Timeout of one attempt.
    pub attempt: Duration,
    /// Total time allowed for retries. Zero means a single attempt.
    pub patience: Duration,
    /// Maximum size of a response body in bytes.
    pub answer_max: usize,
    /// Maximum number of idle connections per node.
    pub idle_max: usize,
    /// RNG seed for idempotency keys and retry jitter.
    pub seed: u64,
}

impl Default for ApiOptions {
    fn default() -> ApiOptions {
        ApiOptions {
            nodes: Vec::new(),
            first: 0,
            attempt: Duration::from_secs(6),
            patience: Duration::from_secs(15),
            answer_max: 256 << 20,
            idle_max: 64,
            seed: rand::random(),
        }
    }
}

/// Why an API call failed.
#[derive(Clone, Debug, thiserror::Error)]
pub enum ApiError {
    /// The server rejected the request, so it had no effect.
    #[error("refused: {} ({})", .0.code, .0.detail)]
    Refused(Box<Problem>),
    /// The request may or may not have taken effect. It is safe to retry with the same idempotency key.
    #[error("outcome unknown: {0}")]
    Unknown(String),
    /// The response violates the protocol, or the client is misconfigured.
    #[error("invalid response or configuration: {0}")]
    Malformed(String),
}

impl ApiError {
    /// The error code, if the server rejected the request.
    #[must_use]
    pub fn code(&self) -> Option<&str> {
        match self {
            ApiError::Refused(problem) => Some(&problem.code),
            ApiError::Unknown(_) | ApiError::Malformed(_) => None,
        }
    }
}

/// The role that a guest requests.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Role {
    /// May bid.
    Bidder,
    /// May sell.
    Seller,
}

struct Shared {
    http: reqwest::Client,
    options: ApiOptions,
    next: AtomicUsize,
    rng: Mutex<SeededRng>,
}

/// An HTTP API client. Cheap to clone: clones share the connection pool and the current node.
#[derive(Clone)]
pub struct Api {
    shared: Arc<Shared>,
    token: Option<Arc<str>>,
    /// A session that refreshes its own tokens, used instead of `token`.
    account: Option<Arc<session::Account>>,
    /// If set, each call is a single attempt at the node with this index.
    pinned_node: Option<usize>,
}

/// A request that can be sent repeatedly.
struct Call<'a> {
    method: Method,
    path: &'a str,
    body: Option<serde_json::Value>,
    key: Option<&'a str>,
}

impl Api {
    /// Creates a client for the nodes in `options`.
    ///
    /// # Errors
    /// Fails if no node is given or TLS cannot be initialised.
    pub fn new(options: ApiOptions) -> Result<Api, ApiError> {
        if options.nodes.is_empty() {
            return Err(ApiError::Malformed("no node URLs are configured".into()));
        }
        let http = crate::tls::http()
            .timeout(options.attempt)
            .connect_timeout(options.attempt.min(Duration::from_secs(2)))
            .pool_max_idle_per_host(options.idle_max)
            .tcp_nodelay(true)
            .build()
            .map_err(|e| ApiError::Malformed(e.to_string()))?;
        let (next, rng) = (
            AtomicUsize::new(options.first),
            Mutex::new(SeededRng::new(options.seed)),
        );
        Ok(Api {
            shared: Arc::new(Shared {
                http,
                options,
                next,
                rng,
            }),
            token: None,
            account: None,
            pinned_node: None,
        })
    }

    /// Returns a client that authenticates with this bearer token.
    #[must_use]
    pub fn with_token(&self, token: &str) -> Api {
        Api {
            token: Some(token.into()),
            account: None,
            ..self.clone()
        }
    }

    /// Returns a client that makes a single attempt per call, at the node with this index.
    #[must_use]
    pub fn pinned(&self, node: usize) -> Api {
        Api {
            pinned_node: Some(node),
            ..self.clone()
        }
    }

    /// The nodes' base URLs.
    #[must_use]
    pub fn nodes(&self) -> &[String] {
        &self.shared.options.nodes
    }

    /// Generates an idempotency key.
    #[must_use]
    pub fn key(&self) -> String {
        self.shared.rng.lock().id("k-")
    }

    /// Signs in as a guest. If this client already has a guest token, issues a new token for the same guest.
    ///
    /// # Errors
    /// See [`ApiError`].
    pub async fn guest(&self, name: &str, role: Role) -> Result<Session, ApiError> {
        let body = serde_json::json!({ "name": name, "role": role });
        self.post("/api/v1/auth/guest", body, None).await
    }

    /// Returns the responding node's view of the cluster. [`Api::cluster_status`] returns every field.
    ///
    /// # Errors
    /// See [`ApiError`].
    pub async fn cluster(&self) -> Result<Cluster, ApiError> {
        self.get("/api/v1/cluster").await
    }

    /// Kills a node as `kill -9` would. Available in the demo only.
    ///
    /// # Errors
    /// See [`ApiError`].
    pub async fn stop_node(&self, node: u64) -> Result<(), ApiError> {
        let path = format!("/api/v1/admin/nodes/{node}/stop");
        let key = self.key();
        let call = Call {
            method: Method::POST,
            path: &path,
            body: Some(serde_json::json!({})),
            key: Some(&key),
        };
        self.send_call(&call).await.map(|_| ())
    }

    /// Whether the node with this index passes its readiness check.
    pub async fn ready(&self, node: usize) -> bool {
        let call = Call {
            method: Method::GET,
            path: "/readyz",
            body: None,
            key: None,
        };
        self.pinned(node).send_call(&call).await.is_ok()
    }

    async fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T, ApiError> {
        self.call(Call {
            method: Method::GET,
            path,
            body: None,
            key: None,
        })
        .await
    }

    async fn post<T: DeserializeOwned>(
        &self,
        path: &str,
        body: serde_json::Value,
        key: Option<&str>,
    ) -> Result<T, ApiError> {
        let generated = self.key();
        let key = Some(key.unwrap_or(&generated));
        self.call(Call {
            method: Method::POST,
            path,
            body: Some(body),
            key,
        })
        .await
    }

    async fn call<T: DeserializeOwned>(&self, call: Call<'_>) -> Result<T, ApiError> {
        parse_body(&call, &self.send_call(&call).await?)
    }

    /// Sends a call with this client's credentials and returns the response body.
    async fn send_call(&self, call: &Call<'_>) -> Result<Vec<u8>, ApiError> {
        let Some(account) = &self.account else {
            return self.send_with_token(self.token.as_deref(), call).await;
        };
        let token = account.token();
        match self.send_with_token(Some(&token), call).await {
            // The token expired early. A 401 had no effect, so refresh it and retry once.
            Err(ApiError::Refused(problem)) if problem.status == 401 => {
                let next = account.refresh_after(&token).await?;
                self.send_with_token(Some(&next.token), call).await
            }
            result => result,
        }
    }
}

fn to_value<T: Serialize>(body: &T) -> Result<serde_json::Value, ApiError> {
    serde_json::to_value(body).map_err(|e| ApiError::Malformed(e.to_string()))
}

fn parse_body<T: DeserializeOwned>(call: &Call<'_>, bytes: &[u8]) -> Result<T, ApiError> {
    serde_json::from_slice(bytes).map_err(|e| ApiError::Malformed(format!("{}: {e}", call.path)))
}

/// Appends the non-null fields of `query` to a path as a query string.
fn with_query(path: &str, query: &serde_json::Value) -> String {
    let fields = query.as_object().into_iter().flatten();
    let present = fields.filter(|(_, value)| !value.is_null());
    let parts = present.map(|(name, value)| {
        let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        format!("{name}={}", escape(&text))
    });
    format!("{path}?{}", parts.collect::<Vec<_>>().join("&"))
}

/// Percent-encodes a query value.
fn escape(text: &str) -> String {
    const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC
        .remove(b'-')
        .remove(b'.')
        .remove(b'_')
        .remove(b'~')
        .remove(b',');
    utf8_percent_encode(text, ESCAPED).to_string()
}
