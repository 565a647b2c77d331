//! PortOne's HTTP API. Nothing is retried here, because a caller must read the payment before it repeats a request.

mod endpoint;
mod error;
pub(crate) mod objects;
pub(crate) mod timestamps;

pub(crate) use endpoint::Endpoint;
pub(crate) use error::{Error, Result};

use crate::settings::Secrets;
use arc_swap::ArcSwap;
use commerce_types::ids::short_hash;
use egress::{Effect, Egress};
use reqwest::{
    Method, Url,
    header::{AUTHORIZATION, HeaderValue},
    redirect::Policy,
};
use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::{Value, json};
use std::time::Duration;
use tokio::{sync::Semaphore, time::timeout};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// PortOne asks for a read timeout of at least 60 s, because it waits for the gateway. This includes connecting.
pub(crate) const REQUEST_TIMEOUT: Duration = Duration::from_secs(65);
/// PortOne publishes no rate limit. This bounds the sockets that a slow gateway can occupy.
const MAX_IN_FLIGHT: usize = 64;
const QUEUE_TIMEOUT: Duration = Duration::from_secs(10);
/// A full page of payments with the largest tickets fits.
const MAX_RESPONSE_BYTES: usize = 16 << 20;
/// How many idempotency keys one request may use. Every node tries them in the same order, and takes the next only
/// after [`Error::blocks_key`] and a read that shows no effect.
pub(crate) const KEYS_PER_REQUEST: usize = 6;

pub(crate) struct Api {
    http: reqwest::Client,
    url: Url,
    in_flight: Semaphore,
    pub(crate) secrets: ArcSwap<Secrets>,
    pub(crate) egress: Egress,
}

impl Api {
    pub(crate) fn new(url: Url, secrets: Secrets) -> std::result::Result<Api, String> {
        // This fails only if the process has a provider already.
        let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
        let builder = match url.scheme() {
            // Only a stand-in lacks TLS. Its requests must not show the secret to a proxy.
            "http" => reqwest::Client::builder().no_proxy().tls_certs_only([]),
            _ => reqwest::Client::builder(),
        };
        let http = builder
            .user_agent(concat!("Rushroom/", env!("CARGO_PKG_VERSION")))
            .connect_timeout(CONNECT_TIMEOUT)
            .timeout(REQUEST_TIMEOUT)
            .redirect(Policy::none())
            .build()
            .map_err(|error| format!("cannot set up HTTPS; install ca-certificates: {}", root_cause(error)))?;
        Ok(Api {
            http,
            url,
            in_flight: Semaphore::new(MAX_IN_FLIGHT),
            secrets: ArcSwap::from_pointee(secrets),
            egress: Egress::unrestricted(),
        })
    }

    /// `ids` fill the path's placeholders in order, percent-encoded.
    pub(crate) fn request(&self, endpoint: Endpoint, ids: &[&str]) -> Request<'_> {
        let mut url = self.url.clone();
        if let Ok(mut path) = url.path_segments_mut() {
            path.clear();
            let mut ids = ids.iter().copied();
            for segment in endpoint.route().1.split('/').skip(1) {
                path.push(if segment.starts_with('{') {
                    ids.next().unwrap_or_default()
                } else {
                    segment
                });
            }
        }
        Request {
            api: self,
            endpoint,
            url,
            body: None,
            key: None,
            private: None,
        }
    }
}

pub(crate) struct Request<'a> {
    api: &'a Api,
    endpoint: Endpoint,
    url: Url,
    body: Option<Value>,
    key: Option<String>,
    private: Option<String>,
}

impl Request<'_> {
    pub(crate) fn query(mut self, name: &str, value: &str) -> Self {
        self.url.query_pairs_mut().append_pair(name, value);
        self
    }

    /// Leaves out the fields that are null. A GET carries its body in the query, as PortOne's own SDK sends it.
    pub(crate) fn body(mut self, mut body: Value) -> Self {
        remove_nulls(&mut body);
        if self.endpoint.route().0 == Method::GET {
            return self.query("requestBody", &body.to_string());
        }
        self.body = Some(body);
        self
    }

    /// Derives the idempotency key from the path, `name`, and a number below [`KEYS_PER_REQUEST`].
    pub(crate) fn idempotent(mut self, name: &str, number: usize) -> Self {
        let hash = short_hash(&json!([self.url.path(), name, number]).to_string(), 24);
        self.key = Some(format!("\"rushroom-{hash}\""));
        self
    }

    /// Keeps a text out of errors, in case PortOne's message repeats it.
    pub(crate) fn redact(mut self, text: &str) -> Self {
        self.private = Some(text.into());
        self
    }

    pub(crate) async fn send<T: DeserializeOwned>(self) -> Result<T> {
        let body = Box::pin(self.exchange()).await?;
        serde_json::from_slice(&body).map_err(|error| self.failure(format!("unexpected response: {error}")))
    }

    /// For a request whose response holds nothing of use.
    pub(crate) async fn execute(self) -> Result<()> {
        self.send::<IgnoredAny>().await.map(|_| ())
    }

    fn failure(&self, cause: impl std::fmt::Display) -> Error {
        Error::Unknown(format!("{} failed: {cause}", self.endpoint))
    }

    async fn exchange(&self) -> Result<Vec<u8>> {
        let Ok(Ok(_permit)) = timeout(QUEUE_TIMEOUT, self.api.in_flight.acquire()).await else {
            return Err(self.failure("too many requests are waiting for PortOne"));
        };
        let effect = if self.endpoint.route().0 == Method::GET {
            Effect::PaymentRead
        } else {
            Effect::PaymentWrite
        };
        self.api.egress.admit(effect).await.map_err(|why| self.failure(why))?;
        let secrets = self.api.secrets.load_full();
        let broken = |error| self.failure(root_cause(error));
        let mut response = self.build(&secrets.api_secret)?.send().await.map_err(broken)?;
        let mut body = Vec::new();
        while let Some(chunk) = response.chunk().await.map_err(broken)? {
            body.extend_from_slice(&chunk);
            if body.len() > MAX_RESPONSE_BYTES {
                return Err(self.failure(format!("the response exceeds {MAX_RESPONSE_BYTES} bytes")));
            }
        }
        if response.status().is_success() {
            return Ok(body);
        }
        let mut private = vec![secrets.api_secret.as_str()];
        private.extend(self.private.as_deref());
        Err(Error::of_response(
            self.endpoint,
            response.status().as_u16(),
            &body,
            &private,
        ))
    }

    fn build(&self, api_secret: &str) -> Result<reqwest::RequestBuilder> {
        let mut authorization = HeaderValue::try_from(format!("PortOne {api_secret}"))
            .map_err(|_| self.failure("the API secret is malformed"))?;
        authorization.set_sensitive(true);
        let mut request = self.api.http.request(self.endpoint.route().0, self.url.clone());
        if let Some(body) = &self.body {
            request = request.json(body);
        }
        if let Some(key) = &self.key {
            request = request.header("Idempotency-Key", key);
        }
        Ok(request.header(AUTHORIZATION, authorization))
    }
}

fn remove_nulls(value: &mut Value) {
    if let Value::Object(fields) = value {
        fields.retain(|_, field| !field.is_null());
        fields.values_mut().for_each(remove_nulls);
    }
}

fn root_cause(error: reqwest::Error) -> String {
    let error = error.without_url();
    let mut cause: &dyn std::error::Error = &error;
    while let Some(source) = cause.source() {
        cause = source;
    }
    cause.to_string()
}
