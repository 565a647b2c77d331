//! What happens to an API request around its endpoint: authentication, idempotency, faults and the resulting webhooks.
//!
//! A request is first admitted and then executed. The server waits between the two if the request is slow, so that
//! other requests can overtake it or collide with its key.

use crate::api::{self, Call, Endpoint};
use crate::books::{self, Books};
use crate::error::{ApiError, ApiResult};
use crate::faults::Fault;
use crate::idempotency::{Claim, KEY_TTL_MS, Keys, Response};
use crate::model::settings::check_store_id;
use crate::model::store::Store;
use crate::webhooks::{RETRY_DELAYS_MS, SignedWebhook, sign};
use crate::wire::without_nulls;
use fake_provider::{Delivery, Injector, Provider, WebhookQueue};
use ring::hmac;
use serde_json::json;
use std::collections::BTreeMap;
use std::time::Duration;

pub(crate) struct Request {
    pub(crate) method: String,
    pub(crate) path: String,
    /// The fields of the body and the query, or why they cannot be parsed.
    pub(crate) input: ApiResult,
    pub(crate) authorization: Option<String>,
    pub(crate) idempotency_key: Option<String>,
}

/// A request that holds its idempotency key. It must be executed.
pub(crate) struct Admitted {
    endpoint: &'static Endpoint,
    key: Option<String>,
    pub(crate) call: Call,
}

pub(crate) enum Admission {
    Admitted(Admitted),
    /// A refusal or a replay.
    Answered(Response),
}

pub(crate) struct Gateway {
    store: Store,
    api_secret: String,
    errors: BTreeMap<String, u64>,
    pub(crate) requests: BTreeMap<String, u64>,
    keys: Keys,
    pub(crate) injector: Injector<Fault>,
    webhooks: WebhookQueue,
    webhook_key: hmac::Key,
    pub(crate) webhook_urls: Vec<String>,
}

impl Gateway {
    pub(crate) fn new(store: Store, api_secret: String, webhook_key: hmac::Key, webhook_urls: Vec<String>) -> Gateway {
        Gateway {
            injector: Injector::new(store.seed),
            store,
            api_secret,
            errors: BTreeMap::new(),
            requests: BTreeMap::new(),
            keys: Keys::default(),
            webhooks: WebhookQueue::new(&RETRY_DELAYS_MS),
            webhook_key,
            webhook_urls,
        }
    }

    pub(crate) fn admit(&mut self, request: Request, wall_ms: u64) -> Admission {
        self.set_time(wall_ms);
        self.try_admit(request)
            .unwrap_or_else(|error| Admission::Answered(self.respond(Err(error))))
    }

    fn try_admit(&mut self, request: Request) -> ApiResult<Admission> {
        if self.injector.faults.outage {
            self.injector.count("outage");
            return Err(ApiError::new(503, "SERVICE_UNAVAILABLE", "The service is unavailable."));
        }
        let request_line = format!("{} {}", request.method, request.path);
        let (endpoint, path) = api::find(&request_line)?;
        *self.requests.entry(endpoint.route.to_owned()).or_default() += 1;
        self.authorize(&request)?;
        let input = request.input?;
        endpoint.check_fields(&input)?;
        check_store_id(input["storeId"].as_str())?;
        let is_write = request.method != "GET";
        let key = request.idempotency_key.filter(|_| is_write);
        if let Some(key) = &key {
            let ttl_ms = self.injector.faults.key_ttl_ms.unwrap_or(KEY_TTL_MS);
            match self
                .keys
                .claim(key, json!([request_line, input]), self.store.now_ms, ttl_ms)?
            {
                Claim::New => {}
                Claim::Expired => self.injector.count("expired_key"),
                Claim::Replay(response) => {
                    if response.status == 500 {
                        self.injector.count("replayed_error");
                    }
                    return Ok(Admission::Answered(response));
                }
            }
        }
        let fault = self.injector.choose(is_write, &request.path);
        let call = Call { path, input, fault };
        Ok(Admission::Admitted(Admitted { endpoint, key, call }))
    }

    fn authorize(&self, request: &Request) -> ApiResult<()> {
        let secret = request
            .authorization
            .as_deref()
            .and_then(|header| header.strip_prefix("PortOne "));
        if secret != Some(self.api_secret.as_str()) {
            return Err(ApiError::new(401, "UNAUTHORIZED", "The API secret is invalid."));
        }
        let denied = &self.store.settings.denied_paths;
        if denied.iter().any(|prefix| request.path.starts_with(prefix)) {
            return Err(ApiError::new(
                403,
                "FORBIDDEN",
                "The secret has no access to this endpoint.",
            ));
        }
        Ok(())
    }

    pub(crate) fn execute(&mut self, admitted: Admitted, wall_ms: u64) -> Response {
        let mut run = || self.update(wall_ms, |store| (admitted.endpoint.run)(store, &admitted.call));
        let result = match admitted.call.fault {
            Some(Fault::ErrorWithoutEffect) => Err(ApiError::internal()),
            Some(Fault::ErrorAfterEffect) => run().and(Err(ApiError::internal())),
            _ => run(),
        };
        let response = self.respond(result);
        if let Some(key) = &admitted.key {
            self.keys.save(key, &response);
        }
        response
    }

    fn respond(&mut self, result: ApiResult) -> Response {
        match result {
            Ok(body) => Response {
                status: 200,
                body: without_nulls(body),
            },
            Err(error) => {
                *self.errors.entry(error.kind.to_owned()).or_default() += 1;
                Response {
                    status: error.status,
                    body: error.to_json(),
                }
            }
        }
    }

    /// Changes the store, and queues the webhooks that the change causes.
    pub(crate) fn update<T>(&mut self, wall_ms: u64, change: impl FnOnce(&mut Store) -> T) -> T {
        self.set_time(wall_ms);
        let result = change(&mut self.store);
        for body in std::mem::take(&mut self.store.outbox) {
            let id = self.store.new_id("webhook");
            let event_type = body["type"].as_str().unwrap_or_default();
            for delay_ms in self.injector.webhook_delays_ms(event_type) {
                self.webhooks
                    .push(&id, event_type, body.to_string(), wall_ms.saturating_add(delay_ms));
            }
        }
        result
    }

    fn set_time(&mut self, wall_ms: u64) {
        self.store.now_ms = self.store.now_ms.max(wall_ms + self.store.clock_offset_ms);
    }

    pub(crate) fn take_webhooks(&mut self, wall_ms: u64) -> Vec<SignedWebhook> {
        let queued = self.webhooks.take_all();
        queued
            .iter()
            .map(|delivery| sign(delivery, &self.webhook_key, wall_ms))
            .collect()
    }

    pub(crate) fn books(&self) -> Books {
        Books {
            faults: self.injector.counts.clone(),
            errors: self.errors.clone(),
            requests: self.requests.clone(),
            ..books::export(&self.store)
        }
    }
}

impl Provider for Gateway {
    type Fault = Fault;

    /// As at PortOne.
    const WEBHOOK_TIMEOUT: Duration = Duration::from_secs(30);

    fn injector(&mut self) -> &mut Injector<Fault> {
        &mut self.injector
    }

    fn webhooks(&mut self) -> &mut WebhookQueue {
        &mut self.webhooks
    }

    fn webhook_urls(&mut self) -> &mut Vec<String> {
        &mut self.webhook_urls
    }

    fn webhook_headers(&self, delivery: &Delivery, wall_ms: u64) -> Vec<(&'static str, String)> {
        let webhook = sign(delivery, &self.webhook_key, wall_ms);
        let headers = webhook
            .headers()
            .into_iter()
            .chain([("content-type", "application/json")]);
        headers.map(|(name, value)| (name, value.to_owned())).collect()
    }

    fn expire_keys(&mut self) {
        self.keys.expire_all();
    }
}
