//! Stripe's HTTP API: form-encoded requests (JSON in v2) and cursor pagination. Only a 429 is retried here.

mod endpoint;
mod error;
mod limiter;
pub(crate) mod objects;
mod schedule;

pub(crate) use endpoint::Endpoint;
pub(crate) use error::{Error, ErrorDetails, Result};
pub(crate) use limiter::Limiter;

use crate::settings::{Mode, Secrets};
use arc_swap::ArcSwap;
use commerce_types::platform::ListingPage;
use egress::{Effect, Egress};
use error::ErrorResponse;
use objects::{List, Listed};
use reqwest::{Method, Url, header::CONTENT_TYPE, redirect::Policy};
use schedule::Priority;
use serde::{Deserialize, de::DeserializeOwned};
use std::{fmt::Display, num::NonZeroU32, time::Duration};
use tokio::time::{Instant, sleep};

/// The base URL of Stripe's API.
pub const API_URL: &str = "https://api.stripe.com";
/// The version of the API that every request asks for, whatever the account's default is.
pub const API_VERSION: &str = "2026-08-26.dahlia";

const CONNECT_TIMEOUT: Duration = Duration::from_secs(4);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(8);
/// Half of the time that commerce gives a call.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(5);
/// The waits after a 429, before jitter. Together they outlast the second that Stripe has counted.
const RETRY_DELAYS: [Duration; 2] = [Duration::from_millis(250), Duration::from_millis(750)];
const MAX_RESPONSE_BYTES: usize = 2 << 20;
pub(crate) const MAX_PAGE_SIZE: usize = 100;
const MAX_PAGES: usize = 50;
const KEYS_PER_REQUEST: usize = 3;

pub(crate) struct Api {
    http: reqwest::Client,
    url: Url,
    pub(crate) secrets: ArcSwap<Secrets>,
    pub(crate) egress: Egress,
    pub(crate) limiter: Limiter,
}

/// Stripe's default allowance. Only a stand-in is reached without TLS.
fn default_requests_per_s(url: &Url, secrets: &Secrets) -> NonZeroU32 {
    let rate = match Mode::of_key(&secrets.api_key) {
        _ if url.scheme() == "http" => 10_000,
        Some(Mode::Live) => 100,
        _ => 25,
    };
    NonZeroU32::new(rate).unwrap_or(NonZeroU32::MIN)
}

impl Api {
    pub(crate) fn new(url: &str, secrets: Secrets) -> std::result::Result<Api, String> {
        let url = Url::parse(url).map_err(|error| format!("Stripe's URL is invalid: {error}"))?;
        // `reqwest` panics without a default provider. An error means that one is already installed.
        let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
        let mut builder = reqwest::Client::builder()
            .redirect(Policy::none())
            .connect_timeout(CONNECT_TIMEOUT)
            .timeout(REQUEST_TIMEOUT)
            .user_agent(concat!("Rushroom/", env!("CARGO_PKG_VERSION")));
        if url.scheme() == "http" {
            // A stand-in on loopback needs no CA certificates, and a proxy would see the key in plain text.
            builder = builder.tls_certs_only([]).no_proxy();
        }
        let http = builder.build().map_err(|error| {
            let cause = describe(error);
            format!("cannot create an HTTPS client for Stripe; install ca-certificates: {cause}")
        })?;
        let limiter = Limiter::new(default_requests_per_s(&url, &secrets));
        let secrets = ArcSwap::from_pointee(secrets);
        Ok(Api {
            http,
            url,
            secrets,
            limiter,
            egress: Egress::unrestricted(),
        })
    }

    pub(crate) fn request(&self, endpoint: Endpoint) -> Request<'_> {
        self.request_on(endpoint, "")
    }

    /// A request whose path names the object `id`.
    pub(crate) fn request_on<'a>(&'a self, endpoint: Endpoint, id: &'a str) -> Request<'a> {
        Request {
            api: self,
            endpoint,
            id,
            params: Vec::new(),
            json: None,
            key: None,
            account: None,
            is_background: false,
        }
    }
}

#[derive(Clone)]
pub(crate) struct Request<'a> {
    api: &'a Api,
    endpoint: Endpoint,
    id: &'a str,
    params: Vec<(String, String)>,
    json: Option<serde_json::Value>,
    key: Option<String>,
    account: Option<String>,
    is_background: bool,
}

impl Request<'_> {
    pub(crate) fn param(mut self, name: &str, value: impl ToString) -> Self {
        self.params.push((name.to_owned(), value.to_string()));
        self
    }

    /// Adds the parameters `name[key]=value`.
    pub(crate) fn map<K: Display>(self, name: &str, entries: &[(K, String)]) -> Self {
        let add = |request: Self, (key, value): &(K, String)| request.param(&format!("{name}[{key}]"), value);
        entries.iter().fold(self, add)
    }

    /// Adds the parameters `name[index]=value`.
    pub(crate) fn array(self, name: &str, values: &[&str]) -> Self {
        let entries: Vec<_> = values.iter().map(ToString::to_string).enumerate().collect();
        self.map(name, &entries)
    }

    /// Sets the body of a request to API v2.
    pub(crate) fn json(mut self, body: serde_json::Value) -> Self {
        self.json = Some(body);
        self
    }

    /// Makes the request as a connected account.
    pub(crate) fn on_account(mut self, account: &str) -> Self {
        self.account = Some(account.to_owned());
        self
    }

    /// Lets charges go first, although they use the same endpoint.
    pub(crate) fn in_background(mut self) -> Self {
        self.is_background = true;
        self
    }

    /// Sets the idempotency key to a hash of the endpoint and `parts`, because Stripe allows only 255 characters.
    pub(crate) fn idempotent(mut self, parts: [&str; 2]) -> Self {
        let input = serde_json::json!([self.endpoint.route().1, parts]).to_string();
        self.key = Some(format!("rushroom-{}", commerce_types::ids::short_hash(&input, 32)));
        self
    }

    pub(crate) async fn send<T: DeserializeOwned>(&self) -> Result<T> {
        let body = Box::pin(self.send_paced()).await?;
        let malformed = |error| Error::Unexpected(format!("{} returned an unexpected body: {error}", self.name()));
        serde_json::from_slice(&body).map_err(malformed)
    }

    /// For a request that is safe to repeat, and whose key recovers a lost response. It skips the keys under which
    /// Stripe has saved an error, and uses none once all have one.
    pub(crate) async fn send_under_next_key<T: DeserializeOwned>(&self, name: &str) -> Result<T> {
        for attempt in 0..KEYS_PER_REQUEST {
            let keyed = self.clone().idempotent([name, &attempt.to_string()]);
            match keyed.send().await {
                Err(error) if error.is_replay() => {}
                result => return result,
            }
        }
        self.send().await
    }

    fn name(&self) -> String {
        let (method, path) = self.endpoint.route();
        format!("{method} {}", path.replace("{id}", self.id))
    }

    fn priority(&self) -> Priority {
        match self.endpoint {
            _ if self.is_background => Priority::Other,
            Endpoint::CreateCalculation
            | Endpoint::ListCalculationLines
            | Endpoint::CreateIntent
            | Endpoint::ConfirmIntent
            | Endpoint::CancelIntent
            | Endpoint::CreateSession
            | Endpoint::GetSession
            | Endpoint::ExpireSession
            | Endpoint::CreateCustomer
            | Endpoint::GetSetupIntent
            | Endpoint::GetPaymentMethod => Priority::Charge,
            // Only the reads for the books expand the intent.
            Endpoint::GetIntent if self.params.is_empty() => Priority::Charge,
            _ => Priority::Other,
        }
    }

    async fn send_paced(&self) -> Result<Vec<u8>> {
        let deadline = Instant::now() + QUEUE_TIMEOUT;
        let mut delays = RETRY_DELAYS.into_iter();
        loop {
            let result = self.send_once(deadline).await;
            if !result.as_ref().is_err_and(Error::is_rate_limited) {
                return result;
            }
            self.api.limiter.back_off();
            let Some(delay) = delays.next() else {
                return result;
            };
            sleep(delay + Duration::from_millis(rand::random::<u8>().into())).await;
        }
    }

    async fn send_once(&self, deadline: Instant) -> Result<Vec<u8>> {
        let request = self.name();
        let Some(_permit) = self.api.limiter.acquire(self.priority(), self.endpoint, deadline).await else {
            let cause = "too many requests wait for Stripe's rate limit; see payments.stripe_requests_per_s";
            return Err(Error::Transport(format!("{request} was not sent: {cause}")));
        };
        let effect = match self.endpoint.route().0 {
            Method::GET => Effect::PaymentRead,
            _ => Effect::PaymentWrite,
        };
        let admitted = self.api.egress.admit(effect).await;
        admitted.map_err(|why| Error::Transport(format!("{request} was {why}")))?;
        let failed = |error| Error::Transport(format!("{request} failed: {}", describe(error)));
        let mut response = self.build()?.send().await.map_err(failed)?;
        let mut body = Vec::new();
        while let Some(chunk) = response.chunk().await.map_err(failed)? {
            if body.len() + chunk.len() > MAX_RESPONSE_BYTES {
                let cause = format!("{request} returned more than {MAX_RESPONSE_BYTES} bytes");
                return Err(Error::Unexpected(cause));
            }
            body.extend_from_slice(&chunk);
        }
        if response.status().is_success() {
            return Ok(body);
        }
        let request_id = response.headers().get("request-id").and_then(|id| id.to_str().ok());
        Err(Error::Response(Box::new(ErrorResponse {
            request,
            status: response.status().as_u16(),
            request_id: request_id.map(String::from),
            is_replay: response
                .headers()
                .get("idempotent-replayed")
                .is_some_and(|value| value == "true"),
            details: serde_json::from_slice::<ErrorBody>(&body).unwrap_or_default().error,
        })))
    }

    /// Reads the page of a list that follows the cursor.
    pub(crate) async fn page<T: Listed>(self, size: usize, cursor: Option<&str>) -> Result<ListingPage<T>> {
        let mut request = self.param("limit", size);
        if let Some(cursor) = cursor {
            request = request.param("starting_after", cursor);
        }
        let List::<T> { data, has_more } = request.send().await?;
        let next = data.last().filter(|_| has_more).map(|last| last.id().to_owned());
        Ok(ListingPage { items: data, next })
    }

    /// Reads every page of a list. It fails rather than return a part, in which a caller could miss a transfer.
    pub(crate) async fn list<T: Listed>(self) -> Result<Vec<T>> {
        let (mut all, mut cursor) = (Vec::new(), None::<String>);
        for _ in 0..MAX_PAGES {
            let page = self.clone().page(MAX_PAGE_SIZE, cursor.as_deref()).await?;
            all.extend(page.items);
            cursor = page.next;
            if cursor.is_none() {
                return Ok(all);
            }
        }
        let path = self.endpoint.route().1;
        Err(Error::Unexpected(format!("{path} has more than {MAX_PAGES} pages")))
    }

    fn build(&self) -> Result<reqwest::RequestBuilder> {
        let (method, path) = self.endpoint.route();
        if path.contains("{id}") && !is_object_id(self.id) {
            return Err(Error::Invalid(format!(
                "{:?} is not the id of a Stripe object",
                self.id
            )));
        }
        let mut url = self.api.url.clone();
        url.set_path(&path.replace("{id}", self.id));
        if !self.params.is_empty() {
            url.query_pairs_mut().extend_pairs(&self.params);
        }
        let mut request = if let Some(body) = &self.json {
            let request = self.api.http.post(url).body(body.to_string());
            request.header(CONTENT_TYPE, "application/json")
        } else if method == Method::POST {
            // A form body has the same encoding as a query.
            let form = url.query().unwrap_or_default().to_owned();
            url.set_query(None);
            let request = self.api.http.post(url).body(form);
            request.header(CONTENT_TYPE, "application/x-www-form-urlencoded")
        } else {
            self.api.http.request(method, url)
        };
        if let Some(key) = &self.key {
            request = request.header("Idempotency-Key", key);
        }
        if let Some(account) = &self.account {
            request = request.header("Stripe-Account", account);
        }
        let request = request.header("Stripe-Version", API_VERSION);
        Ok(request.bearer_auth(&self.api.secrets.load().api_key))
    }
}

#[derive(Default, Deserialize)]
struct ErrorBody {
    error: ErrorDetails,
}

/// Whether `id` can be put into a path without changing its meaning.
pub(crate) fn is_object_id(id: &str) -> bool {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'_';
    (1..=255).contains(&id.len()) && id.bytes().all(is_plain)
}

/// The error with its causes, since `reqwest`'s own message says little.
fn describe(error: reqwest::Error) -> String {
    let error = error.without_url();
    let causes = std::iter::successors(Some(&error as &dyn std::error::Error), |error| error.source());
    causes.map(ToString::to_string).collect::<Vec<_>>().join(": ")
}
