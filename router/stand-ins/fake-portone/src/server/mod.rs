//! The stand-in as a running HTTP server, and the handle that controls it in process.

mod control;
mod rest;
mod shared;
mod window;

pub use window::BROWSER_SDK_PATH;

use crate::actions::{self, Action};
use crate::books::Books;
use crate::browser::{self, WindowKind};
use crate::error::ApiError;
use crate::faults::Fault;
use crate::gateway::Gateway;
use crate::model::channel::Method;
use crate::model::payment::DisputeStatus;
use crate::model::settings::StoreSettings;
use crate::model::store::Store;
use crate::webhooks::{SignedWebhook, WEBHOOK_SECRET, signing_key};
use anyhow::Context as _;
use fake_provider::{Faults, Provider as _, serve, wall_ms};
use serde_json::Value;
use shared::Shared;
use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;
use tokio_util::sync::DropGuard;

/// The default API secret.
pub const API_SECRET: &str = "portone_simulated";

/// How to start the stand-in.
#[derive(Clone, Debug)]
pub struct Options {
    /// Defaults to a free port on loopback. The control endpoint has no authentication.
    pub listen: SocketAddr,
    /// The seed of ids and faults.
    pub seed: u64,
    /// The only API secret that is accepted.
    pub api_secret: String,
    /// As in [`FakePortOne::set_webhook_urls`].
    pub webhook_urls: Vec<String>,
    /// The secret that signs webhooks.
    pub webhook_secret: String,
    /// How the store is set up.
    pub store: StoreSettings,
    /// A [`FakePortOne::snapshot`] to continue from.
    pub snapshot: Option<String>,
}

impl Default for Options {
    fn default() -> Options {
        Options {
            listen: (Ipv4Addr::LOCALHOST, 0).into(),
            seed: 1,
            api_secret: API_SECRET.into(),
            webhook_urls: Vec::new(),
            webhook_secret: WEBHOOK_SECRET.into(),
            store: StoreSettings::default(),
            snapshot: None,
        }
    }
}

/// A running stand-in. Dropping it stops the server.
pub struct FakePortOne {
    url: String,
    shared: Shared,
    _stop: DropGuard,
}

impl FakePortOne {
    /// Starts the server on the current tokio runtime.
    pub async fn start(options: Options) -> anyhow::Result<FakePortOne> {
        let listener = tokio::net::TcpListener::bind(options.listen).await;
        let listener = listener.with_context(|| format!("binding the simulated PortOne to {}", options.listen))?;
        let url = format!("http://{}", listener.local_addr()?);
        let mut store: Store = match &options.snapshot {
            Some(snapshot) => serde_json::from_str(snapshot).context("reading the simulated PortOne's snapshot")?,
            None => Store::default(),
        };
        store.seed = options.seed;
        store.settings = options.store;
        let webhook_key = signing_key(&options.webhook_secret)?;
        let shared = Shared::new(Gateway::new(
            store,
            options.api_secret,
            webhook_key,
            options.webhook_urls,
        ));
        let routes = window::routes().merge(control::routes()).fallback(rest::handle);
        let stop = serve(listener, routes.with_state(shared.clone()), shared.gateway.clone())?;
        Ok(FakePortOne {
            url,
            shared,
            _stop: stop,
        })
    }

    /// The base URL, without a final slash.
    pub fn url(&self) -> &str {
        &self.url
    }

    /// The URL of the stand-in for the browser SDK.
    pub fn browser_sdk_url(&self) -> String {
        format!("{}{BROWSER_SDK_PATH}", self.url)
    }

    /// Sets where webhooks go. Several URLs take turns, as behind a load balancer. With none, webhooks stay queued.
    pub fn set_webhook_urls(&self, urls: Vec<String>) {
        self.shared.lock().webhook_urls = urls;
    }

    /// Removes the queued webhooks, in the order in which they would be sent.
    pub fn take_webhooks(&self) -> Vec<SignedWebhook> {
        self.shared.lock().take_webhooks(wall_ms())
    }

    /// Replaces the standing faults.
    pub fn set_faults(&self, faults: Faults) {
        self.shared.lock().injector.faults = faults;
    }

    /// Applies a fault once, to the next POST or DELETE that runs and whose path ends with `path`.
    pub fn inject(&self, fault: Fault, path: &str) {
        self.shared.lock().injector.script(fault, path);
    }

    /// The number of requests that wait because of [`Fault::Hold`].
    pub fn held_requests(&self) -> usize {
        self.shared.held_requests()
    }

    /// Lets the held requests run. It does not wait for them.
    pub fn release_held(&self) {
        self.shared.release_held();
    }

    /// Expires all idempotency keys, without moving the clock.
    pub fn expire_keys(&self) {
        self.shared.lock().expire_keys();
    }

    /// Moves the clock of idempotency keys, payment tokens and objects. Webhooks are still signed with the real time.
    pub fn advance_clock(&self, step: Duration) {
        self.shared
            .update(|store| store.clock_offset_ms += step.as_millis() as u64);
    }

    /// Returns [`Books::requests`], and starts to count again.
    pub fn take_requests(&self) -> BTreeMap<String, u64> {
        std::mem::take(&mut self.shared.lock().requests)
    }

    /// Acts as a buyer whose browser calls `requestPayment`, and returns the SDK's result.
    pub fn request_payment(&self, request: Value, method: Method) -> Result<Value, ApiError> {
        self.shared
            .update(|store| browser::complete(store, WindowKind::Payment, &request, method))
    }

    /// The same for `requestIssueBillingKey`.
    pub fn request_billing_key(&self, request: Value, method: Method) -> Result<Value, ApiError> {
        self.shared
            .update(|store| browser::complete(store, WindowKind::IssueBillingKey, &request, method))
    }

    /// Acts as a buyer on Rushroom's page for a form of either kind, and returns the fields that the page submits.
    pub fn submit_form(&self, parameters: &Value, method: Method) -> Result<BTreeMap<String, String>, ApiError> {
        self.shared
            .update(|store| browser::submit_form(store, parameters, method))
    }

    /// Changes how the store is set up.
    pub fn change_store(&self, change: impl FnOnce(&mut StoreSettings)) {
        self.shared.update(|store| change(&mut store.settings));
    }

    /// Acts as a bank, a payment gateway or the operator. Returns the id of the object that is created or changed.
    pub fn perform(&self, action: Action) -> Result<String, ApiError> {
        self.shared.update(|store| actions::perform(store, action))
    }

    /// Opens a dispute unless one is open, and gives it this status.
    pub fn set_dispute(&self, payment_id: &str, status: DisputeStatus) -> Result<(), ApiError> {
        self.shared
            .update(|store| actions::set_dispute(store, payment_id, status))
    }

    /// The payment id of the latest successful charge of this amount.
    pub fn find_payment(&self, amount: u64) -> Option<String> {
        let latest = self.books().charges.into_iter().rfind(|charge| charge.amount == amount);
        latest.map(|charge| charge.payment_id)
    }

    /// Exports the records.
    pub fn books(&self) -> Books {
        self.shared.lock().books()
    }

    /// Serializes all objects. Idempotency keys and queued webhooks are left out.
    pub fn snapshot(&self) -> anyhow::Result<String> {
        Ok(self.shared.update(|store| serde_json::to_string(&*store))?)
    }
}
