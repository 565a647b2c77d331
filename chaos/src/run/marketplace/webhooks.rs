//! A webhook endpoint on the harness's loopback address. It accepts every delivery.

use super::{POLL_INTERVAL, TIMEOUT};
use crate::run::{Recorder, testbed::retry};
use anyhow::{Result, ensure};
use axum::{Json, Router, extract::State, http::HeaderMap, routing::post};
use judge::history::{OrderAction, OrderWebhook, Record};
use parking_lot::Mutex;
use serde_json::Value;
use std::{
    collections::{BTreeSet, HashSet},
    net::Ipv4Addr,
    sync::Arc,
};
use tokio::{net::TcpListener, task::JoinSet};

#[derive(Default)]
struct Received {
    orders: Vec<OrderWebhook>,
    /// Every distinct delivery: (id, its type and data).
    events: BTreeSet<(String, String)>,
}

type Deliveries = Arc<Mutex<Received>>;

/// Serves until it is dropped.
pub(crate) struct WebhookReceiver {
    /// The value of `webhooks.endpoints`.
    pub(crate) endpoint: String,
    deliveries: Deliveries,
    _server: JoinSet<std::io::Result<()>>,
}

impl WebhookReceiver {
    pub(crate) async fn start() -> Result<WebhookReceiver> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        // 32 hex digits are also the base64 encoding of 24 bytes.
        let endpoint = format!(
            "http://{}/ whsec_{:032x}",
            listener.local_addr()?,
            rand::random::<u128>()
        );
        let (deliveries, mut server) = (Deliveries::default(), JoinSet::new());
        let routes = Router::new().route("/", post(receive)).with_state(deliveries.clone());
        server.spawn(axum::serve(listener, routes).into_future());
        Ok(WebhookReceiver {
            endpoint,
            deliveries,
            _server: server,
        })
    }

    /// Waits for the webhooks of `actions`, and records all that have arrived. C20 reports any that is missing.
    pub(crate) async fn finish(&self, actions: &[&OrderAction], recorder: &Recorder) {
        let is_complete = async || {
            let deliveries = self.deliveries.lock();
            let received: HashSet<_> = deliveries
                .orders
                .iter()
                .map(|webhook| (&webhook.a, &webhook.event))
                .collect();
            let has_arrived =
                |action: &&OrderAction| action.lots.iter().all(|a| received.contains(&(a, &action.event)));
            ensure!(actions.iter().all(has_arrived), "a webhook has not arrived");
            Ok(())
        };
        if let Err(error) = retry(TIMEOUT, POLL_INTERVAL, is_complete).await {
            tracing::warn!("{error:#}");
        }
        for webhook in self.deliveries.lock().orders.drain(..) {
            recorder.write(&Record::OrderWebhook(webhook));
        }
    }

    /// Every distinct delivery so far: (id, its type and data).
    pub(crate) fn events(&self) -> Vec<(String, String)> {
        self.deliveries.lock().events.iter().cloned().collect()
    }
}

async fn receive(State(deliveries): State<Deliveries>, headers: HeaderMap, Json(body): Json<Value>) {
    let id = headers.get("webhook-id").and_then(|id| id.to_str().ok());
    let (id, kind) = (id.unwrap_or_default(), body["type"].as_str().unwrap_or_default());
    let mut received = deliveries.lock();
    received.events.insert((id.into(), format!("{kind} {}", body["data"])));
    if let Some(event) = kind.strip_prefix("order.") {
        received.orders.push(OrderWebhook {
            id: id.into(),
            a: body["data"]["auction"].as_str().unwrap_or_default().into(),
            event: event.into(),
        });
    }
}
