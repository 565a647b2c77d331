//! Takes an order from checkout to delivery over HTTP.

use super::{POLL_INTERVAL, TIMEOUT};
use crate::harness::clock;
use anyhow::{Context as _, Result, bail, ensure};
use judge::history::{ORDER_STATUSES, OrderState};
use reqwest::{Method, StatusCode};
use serde_json::{Value, json};
use std::time::{Duration, Instant};

/// Steps from a sale to delivery.
pub(super) const STEPS: usize = ORDER_STATUSES.len() - 1;

/// A client of the order routes that repeats each request at the next node until its outcome is known.
pub(crate) struct OrderClient {
    http: reqwest::Client,
    nodes: Vec<String>,
}

impl OrderClient {
    pub(crate) fn new(nodes: &[String]) -> Result<OrderClient> {
        let http = client::tls::http().timeout(Duration::from_secs(3)).build()?;
        let nodes = nodes.into();
        Ok(OrderClient { http, nodes })
    }

    /// Reads an order after `steps` acknowledged steps. The status of an order that does not exist is `missing`.
    pub(crate) async fn read(&self, token: &str, a: &str, steps: usize) -> Result<OrderState> {
        let (_, order) = self.request(Method::GET, a, token, None).await?;
        Ok(OrderState {
            t: clock::now(),
            a: a.into(),
            steps,
            status: order["status"].as_str().unwrap_or("missing").into(),
            buyer: order["buyer"]["id"].as_str().unwrap_or_default().into(),
            amount: order["amount"].as_u64().unwrap_or_default(),
        })
    }

    /// Takes the step that follows `done` others, if there is one.
    pub(super) async fn advance(&self, buyer: &str, seller: &str, a: &str, done: usize) -> Result<()> {
        let address = json!({
            "name": "Kim Minji", "phone": "010-1234-5678", "country": "KR", "postal_code": "04524",
            "line1": "110 Sejong-daero, Jung-gu, Seoul",
        });
        let action = |token, body| (Method::POST, "actions", token, body);
        let (method, path, token, body) = match done {
            0 => (Method::PUT, "checkout", buyer, json!({ "address": address })),
            1 => action(buyer, json!({ "action": "report_payment" })),
            2 => action(seller, json!({ "action": "confirm_payment" })),
            3 => action(
                seller,
                json!({ "action": "ship", "carrier": "CJ", "tracking_number": "1234567890" }),
            ),
            4 => action(buyer, json!({ "action": "confirm_delivery" })),
            _ => return Ok(()),
        };
        let (status, response) = self.request(method, &format!("{a}/{path}"), token, Some(&body)).await?;
        ensure!(status.is_success(), "step {} was refused: {response}", done + 1);
        Ok(())
    }

    async fn request(
        &self,
        method: Method,
        path: &str,
        token: &str,
        body: Option<&Value>,
    ) -> Result<(StatusCode, Value)> {
        let deadline = Instant::now() + TIMEOUT;
        for node in self.nodes.iter().cycle() {
            let mut request = self
                .http
                .request(method.clone(), format!("{node}/api/v1/orders/{path}"));
            if let Some(body) = body {
                request = request.json(body);
            }
            let attempt = async {
                let response = request.bearer_auth(token).send().await?;
                let (status, body) = (response.status(), response.json::<Value>().await?);
                let is_transient = status.is_server_error() || status == StatusCode::TOO_MANY_REQUESTS;
                ensure!(!is_transient, "{status}: {body}");
                Ok((status, body))
            };
            match attempt.await {
                Err(_) if Instant::now() < deadline => tokio::time::sleep(POLL_INTERVAL).await,
                result => return result.with_context(|| format!("{method} /api/v1/orders/{path}")),
            }
        }
        bail!("there is no node to send requests to")
    }
}
