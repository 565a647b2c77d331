//! The HTTP client of the order routes.

use super::{POLL_INTERVAL, TIMEOUT};
use anyhow::{Context as _, Result, bail, ensure};
use harness::clock;
use judge::history::OrderState;
use reqwest::{Method, RequestBuilder, StatusCode, header::CONTENT_TYPE};
use serde_json::Value;
use std::time::{Duration, Instant};

/// A request to a route below `/api/v1`.
#[derive(Clone)]
pub(crate) struct OrderRequest<'a> {
    pub(crate) method: Method,
    pub(crate) path: String,
    pub(crate) token: &'a str,
    pub(crate) body: Option<Value>,
    /// The `Idempotency-Key`.
    pub(crate) key: Option<String>,
}

impl OrderRequest<'_> {
    pub(crate) fn get(path: String, token: &str) -> OrderRequest<'_> {
        OrderRequest {
            method: Method::GET,
            path,
            token,
            body: None,
            key: None,
        }
    }

    pub(crate) fn post(path: String, token: &str, body: Value) -> OrderRequest<'_> {
        OrderRequest {
            method: Method::POST,
            body: Some(body),
            ..OrderRequest::get(path, token)
        }
    }
}

/// Repeats each request at the next node until its outcome is known.
#[derive(Clone)]
pub(crate) struct OrderClient {
    http: reqwest::Client,
    nodes: Vec<String>,
}

impl OrderClient {
    pub(crate) fn new(nodes: &[String]) -> Result<OrderClient> {
        OrderClient::with_timeout(nodes, Duration::from_secs(3))
    }

    /// `timeout` bounds each attempt.
    pub(crate) fn with_timeout(nodes: &[String], timeout: Duration) -> Result<OrderClient> {
        let http = client::tls::http().timeout(timeout).build()?;
        let nodes = nodes.into();
        Ok(OrderClient { http, nodes })
    }

    /// Reads an order after `steps` acknowledged steps. The status of an order that does not exist is `missing`.
    pub(crate) async fn read(&self, token: &str, a: &str, steps: usize) -> Result<OrderState> {
        let (_, order) = self.send(&OrderRequest::get(format!("orders/{a}"), token), 0).await?;
        Ok(OrderState {
            t: clock::now(),
            a: a.into(),
            steps,
            canceled: false,
            status: order["state"].as_str().unwrap_or("missing").into(),
            buyer: order["buyer"]["id"].as_str().unwrap_or_default().into(),
            amount: order["amount"].as_u64().unwrap_or_default(),
        })
    }

    /// Sends a request that must succeed, and returns the body of its response.
    pub(crate) async fn call(&self, request: &OrderRequest<'_>, first_node: usize) -> Result<Value> {
        let (status, body) = self.send(request, first_node).await?;
        let OrderRequest { method, path, .. } = request;
        ensure!(status.is_success(), "{method} /api/v1/{path} was refused: {body}");
        Ok(body)
    }

    /// Sends a request once, and closes the connection after `delay`. Returns whether it was still in flight.
    pub(super) async fn hang_up(&self, request: &OrderRequest<'_>, node: usize, delay: Duration) -> bool {
        let response = self.build(request, &self.nodes[node % self.nodes.len()]).send();
        tokio::time::timeout(delay, response).await.is_err()
    }

    /// `first_node` is taken modulo the number of nodes. A CSV file is returned as a string.
    pub(crate) async fn send(&self, request: &OrderRequest<'_>, first_node: usize) -> Result<(StatusCode, Value)> {
        let deadline = Instant::now() + TIMEOUT;
        for node in self.nodes.iter().cycle().skip(first_node % self.nodes.len().max(1)) {
            let attempt = async {
                let response = self.build(request, node).send().await?;
                let is_csv = response
                    .headers()
                    .get(CONTENT_TYPE)
                    .is_some_and(|kind| kind.as_bytes().starts_with(b"text/csv"));
                let (status, body) = match response.status() {
                    status @ StatusCode::NO_CONTENT => (status, Value::Null),
                    status if is_csv => (status, Value::String(response.text().await?)),
                    status => (status, response.json().await?),
                };
                let is_transient = status.is_server_error() || status == StatusCode::TOO_MANY_REQUESTS;
                ensure!(!is_transient, "{status}: {body}");
                Ok((status, body))
            };
            match attempt.await {
                Err(_) if Instant::now() < deadline => tokio::time::sleep(POLL_INTERVAL).await,
                result => return result.with_context(|| format!("{} /api/v1/{}", request.method, request.path)),
            }
        }
        bail!("there is no node to send requests to")
    }

    fn build(&self, request: &OrderRequest<'_>, node: &str) -> RequestBuilder {
        let url = format!("{node}/api/v1/{}", request.path);
        let mut builder = self.http.request(request.method.clone(), url);
        if let Some(body) = &request.body {
            builder = builder.json(body);
        }
        if let Some(key) = &request.key {
            builder = builder.header("Idempotency-Key", key);
        }
        builder.bearer_auth(request.token)
    }
}
