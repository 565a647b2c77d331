//! What happens to an API request around its endpoint: authentication, idempotency, faults and the resulting webhooks.
//!
//! A request is first admitted and then executed. The server waits between the two if the request is slow, so that
//! other requests can overtake it or collide with its key.

use crate::error::{ApiError, ApiResult};
use crate::faults::Fault;
use crate::idempotency::{Claim, KEY_TTL_MS, Keys, Response};
use crate::params::Params;
use crate::platform::books::Books;
use crate::platform::endpoints::{self, Endpoint};
use crate::platform::{API_VERSION, Call, Card, Platform};
use crate::traffic::Meter;
use crate::webhooks::{RETRY_DELAYS_MS, SignedWebhook, sign};
use fake_provider::{Delivery, Injector, Provider, WebhookQueue};
use serde_json::json;
use std::collections::BTreeMap;
use std::time::Duration;

#[derive(Clone, Default)]
pub(crate) struct Request {
    pub(crate) method: String,
    pub(crate) path: String,
    pub(crate) params: Params,
    pub(crate) api_key: Option<String>,
    pub(crate) account: Option<String>,
    pub(crate) version: Option<String>,
    pub(crate) idempotency_key: Option<String>,
}

/// A request that holds its idempotency key. It must be executed.
pub(crate) struct Admitted {
    endpoint: &'static Endpoint,
    call: Call,
    key: Option<String>,
    pub(crate) fault: Option<Fault>,
}

pub(crate) enum Admission {
    Admitted(Admitted),
    /// A refusal or a replay.
    Answered(Response),
}

pub(crate) struct Gateway {
    platform: Platform,
    /// The only key that is accepted. `None` accepts every test key.
    secret_key: Option<String>,
    webhook_secret: String,
    errors: BTreeMap<String, u64>,
    pub(crate) keys: Keys,
    pub(crate) meter: Meter,
    pub(crate) injector: Injector<Fault>,
    webhooks: WebhookQueue,
}

impl Gateway {
    pub(crate) fn new(platform: Platform, seed: u64, secret_key: Option<String>, webhook_secret: String) -> Gateway {
        Gateway {
            platform,
            secret_key,
            webhook_secret,
            errors: BTreeMap::new(),
            keys: Keys::default(),
            meter: Meter::default(),
            injector: Injector::new(seed),
            webhooks: WebhookQueue::new(&RETRY_DELAYS_MS),
        }
    }

    pub(crate) fn admit(&mut self, request: Request, now_ms: u64) -> Admission {
        self.try_admit(request, now_ms)
            .unwrap_or_else(|error| Admission::Answered(self.respond(Err(error))))
    }

    fn try_admit(&mut self, request: Request, now_ms: u64) -> ApiResult<Admission> {
        if self.injector.faults.outage {
            self.injector.count("outage");
            return Err(ApiError::new(
                503,
                "api_error",
                "The service is temporarily unavailable.",
            ));
        }
        self.check_headers(&request)?;
        let (endpoint, id) = endpoints::find(&request.method, &request.path)?;
        // The limits come before the idempotency layer, so a 429 is never saved under a key.
        self.meter.check(endpoint.route, now_ms)?;
        request.params.check_names(endpoint.params)?;
        let is_post = request.method == "POST";
        let key = request.idempotency_key.filter(|_| is_post);
        if let Some(key) = &key {
            let expired_ms = now_ms.saturating_sub(self.injector.faults.key_ttl_ms.unwrap_or(KEY_TTL_MS));
            match self.keys.claim(key, &request.path, &request.params, expired_ms)? {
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
        let fault = self.injector.choose(is_post, &request.path);
        let call = Call {
            id,
            params: request.params,
            account: request.account,
            card_override: match fault {
                Some(Fault::Decline) => Some(Card::Declined),
                Some(Fault::RequireAuthentication) => Some(Card::Authentication),
                _ => None,
            },
        };
        self.meter.running += 1;
        Ok(Admission::Admitted(Admitted {
            endpoint,
            call,
            key,
            fault,
        }))
    }

    fn check_headers(&self, request: &Request) -> ApiResult<()> {
        let is_valid = request.api_key.as_ref().is_some_and(|key| match &self.secret_key {
            Some(expected) => key == expected,
            None => key.starts_with("sk_test_") || key.starts_with("rk_test_"),
        });
        if !is_valid {
            return Err(ApiError::new(401, "invalid_request_error", "Invalid API Key provided."));
        }
        let denied = &self.platform.settings.denied_paths;
        if denied.iter().any(|prefix| request.path.starts_with(prefix)) {
            let message = "The provided key does not have the required permissions for this endpoint.";
            return Err(ApiError::new(403, "invalid_request_error", message));
        }
        match &request.version {
            Some(version) if version != API_VERSION => {
                Err(ApiError::invalid(format!("Invalid Stripe API version: {version}")))
            }
            _ => Ok(()),
        }
    }

    pub(crate) fn execute(&mut self, admitted: Admitted, now_ms: u64) -> Response {
        self.meter.running -= 1;
        let mut run = || self.update(now_ms, |platform| (admitted.endpoint.run)(platform, &admitted.call));
        let result = match admitted.fault {
            Some(Fault::ErrorWithoutEffect) => Err(ApiError::internal()),
            Some(Fault::ErrorAfterEffect) => run().and(Err(ApiError::internal())),
            _ => run(),
        };
        let has_run = !result.as_ref().is_err_and(ApiError::is_validation);
        let response = self.respond(result);
        match &admitted.key {
            Some(key) if has_run => self.keys.save(key, &response, now_ms),
            Some(key) => self.keys.release(key),
            None => {}
        }
        response
    }

    fn respond(&mut self, result: ApiResult) -> Response {
        let (status, body) = match result {
            Ok(body) => (200, body),
            Err(error) => {
                *self.errors.entry(error.name().to_owned()).or_default() += 1;
                (error.status, json!({"error": error.to_json()}))
            }
        };
        Response {
            status,
            body,
            is_replay: false,
        }
    }

    /// Changes the platform, and queues the events that the change causes.
    pub(crate) fn update<T>(&mut self, now_ms: u64, change: impl FnOnce(&mut Platform) -> T) -> T {
        self.platform.set_time(now_ms);
        self.platform.settle();
        let result = change(&mut self.platform);
        self.platform.settle();
        for event in self.platform.take_events() {
            let id = event["id"].as_str().unwrap_or_default();
            let event_type = event["type"].as_str().unwrap_or_default();
            for delay_ms in self.injector.webhook_delays_ms(event_type) {
                self.webhooks
                    .push(id, event_type, event.to_string(), now_ms.saturating_add(delay_ms));
            }
        }
        result
    }

    pub(crate) fn platform(&self) -> &Platform {
        &self.platform
    }

    pub(crate) fn take_webhooks(&mut self, wall_ms: u64) -> Vec<SignedWebhook> {
        let queued = self.webhooks.take_all();
        queued
            .iter()
            .map(|delivery| sign(delivery, &self.webhook_secret, wall_ms))
            .collect()
    }

    pub(crate) fn books(&self) -> Books {
        Books {
            faults: self.injector.counts.clone(),
            errors: self.errors.clone(),
            requests: self.meter.counts.clone(),
            ..self.platform.books()
        }
    }
}

impl Provider for Gateway {
    type Fault = Fault;

    const WEBHOOK_TIMEOUT: Duration = Duration::from_secs(10);

    fn injector(&mut self) -> &mut Injector<Fault> {
        &mut self.injector
    }

    fn webhooks(&mut self) -> &mut WebhookQueue {
        &mut self.webhooks
    }

    fn webhook_urls(&mut self) -> &mut Vec<String> {
        &mut self.platform.webhook_urls
    }

    fn webhook_headers(&self, delivery: &Delivery, wall_ms: u64) -> Vec<(&'static str, String)> {
        let signature = sign(delivery, &self.webhook_secret, wall_ms).signature;
        vec![
            ("content-type", "application/json; charset=utf-8".into()),
            ("stripe-signature", signature),
        ]
    }

    fn expire_keys(&mut self) {
        self.keys.expire_all();
    }
}
