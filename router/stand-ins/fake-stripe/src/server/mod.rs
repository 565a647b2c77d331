//! The stand-in as a running HTTP server, and the handle that controls it in process.

mod api;
mod control;
mod pages;
mod shared;

use crate::error::ApiError;
use crate::faults::Fault;
use crate::gateway::Gateway;
use crate::platform::books::Books;
use crate::platform::{AccountSettings, Action, Card, DisputeStatus, Platform};
use crate::traffic::Traffic;
use crate::webhooks::SignedWebhook;
use anyhow::Context as _;
use fake_provider::{Faults, Provider as _, serve, wall_ms};
use shared::Shared;
use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use tokio_util::sync::DropGuard;

/// How to start the stand-in.
#[derive(Clone, Debug)]
pub struct Options {
    /// Defaults to a free port on loopback. The control endpoint has no authentication.
    pub listen: SocketAddr,
    /// The seed of ids and faults.
    pub seed: u64,
    /// The only API key that is accepted. By default, every test key is.
    pub secret_key: Option<String>,
    /// As in [`FakeStripe::set_webhook_urls`].
    pub webhook_urls: Vec<String>,
    /// The secret that signs webhooks.
    pub webhook_secret: String,
    /// How the platform's account is set up.
    pub account: AccountSettings,
    /// A [`FakeStripe::snapshot`] to continue from.
    pub snapshot: Option<String>,
}

impl Default for Options {
    fn default() -> Options {
        Options {
            listen: (Ipv4Addr::LOCALHOST, 0).into(),
            seed: 1,
            secret_key: None,
            webhook_urls: Vec::new(),
            webhook_secret: crate::webhooks::WEBHOOK_SECRET.into(),
            account: AccountSettings::default(),
            snapshot: None,
        }
    }
}

/// A running stand-in. Dropping it stops the server.
pub struct FakeStripe {
    url: String,
    shared: Shared,
    _stop: DropGuard,
}

impl FakeStripe {
    /// Starts the server on the current tokio runtime.
    pub async fn start(options: Options) -> anyhow::Result<FakeStripe> {
        let listener = tokio::net::TcpListener::bind(options.listen).await;
        let listener = listener.with_context(|| format!("binding the simulated Stripe to {}", options.listen))?;
        let url = format!("http://{}", listener.local_addr()?);
        let mut platform: Platform = match &options.snapshot {
            Some(snapshot) => serde_json::from_str(snapshot).context("reading the simulated Stripe's snapshot")?,
            None => Platform::default(),
        };
        platform.seed = options.seed;
        platform.settings = options.account;
        platform.base_url.clone_from(&url);
        platform.webhook_urls = options.webhook_urls;
        let shared = Shared::new(Gateway::new(
            platform,
            options.seed,
            options.secret_key,
            options.webhook_secret,
        ));
        let routes = pages::routes().merge(control::routes()).fallback(api::handle);
        let stop = serve(listener, routes.with_state(shared.clone()), shared.gateway.clone())?;
        Ok(FakeStripe {
            url,
            shared,
            _stop: stop,
        })
    }

    /// The base URL, without a final slash.
    pub fn url(&self) -> &str {
        &self.url
    }

    /// Sets where webhooks go. Several URLs take turns, as behind a load balancer. With none, webhooks stay queued.
    pub fn set_webhook_urls(&self, urls: Vec<String>) {
        self.shared.update(|platform| platform.webhook_urls = urls);
    }

    /// Removes the queued webhooks, in the order in which they would be sent.
    pub fn take_webhooks(&self) -> Vec<SignedWebhook> {
        self.shared.lock().take_webhooks(wall_ms())
    }

    /// Replaces the standing faults.
    pub fn set_faults(&self, faults: Faults) {
        self.shared.lock().injector.faults = faults;
    }

    /// Sets the latency and the limits on requests.
    pub fn set_traffic(&self, traffic: Traffic) {
        self.shared.lock().meter.traffic = traffic;
    }

    /// Returns [`Books::requests`], and starts to count again.
    pub fn take_requests(&self) -> BTreeMap<String, u64> {
        std::mem::take(&mut self.shared.lock().meter.counts)
    }

    /// Applies a fault once, to the next POST that runs and whose path ends with `path`.
    pub fn inject(&self, fault: Fault, path: &str) {
        self.shared.lock().injector.script(fault, path);
    }

    /// Expires all idempotency keys, as if a day had passed.
    pub fn expire_keys(&self) {
        self.shared.lock().expire_keys();
    }

    /// Enters a card on a Checkout page. Returns the URL to which the browser would go.
    ///
    /// Each customer has cards of their own, so two customers never get the same fingerprint in this way.
    pub fn submit_page(&self, url: &str, card: Card) -> Result<String, ApiError> {
        self.shared
            .update(|platform| platform.submit_card(last_segment(url), card, None))
    }

    /// The same for the card with this number, which has one fingerprint whoever enters it.
    pub fn submit_page_with_number(&self, url: &str, card: Card, number: u64) -> Result<String, ApiError> {
        self.shared
            .update(|platform| platform.submit_card(last_segment(url), card, Some(number)))
    }

    /// The types of payment methods that a Checkout page offers.
    pub fn page_methods(&self, url: &str) -> Result<Vec<String>, ApiError> {
        let page = self
            .shared
            .update(|platform| platform.checkout_page(last_segment(url)))?;
        Ok(page.methods)
    }

    /// Pays a Checkout page without a card, such as with `ideal`. Returns the URL to which the browser would go.
    pub fn pay_with_method(&self, url: &str, method: &str) -> Result<String, ApiError> {
        self.shared
            .update(|platform| platform.submit_method(last_segment(url), method))
    }

    /// Changes how the platform's account is set up.
    pub fn change_account(&self, change: impl FnOnce(&mut AccountSettings)) {
        self.shared.update(|platform| change(&mut platform.settings));
    }

    /// Acts as a bank, a seller or the operator. Returns the id of the object that is created or changed.
    pub fn perform(&self, action: Action) -> Result<String, ApiError> {
        self.shared.update(|platform| platform.perform(action))
    }

    /// Completes an onboarding page. Returns the URL to which the browser would go.
    pub fn complete_onboarding(&self, url: &str) -> Result<String, ApiError> {
        self.shared
            .update(|platform| platform.complete_onboarding(last_segment(url)))
    }

    /// Opens an inquiry or a chargeback over the unrefunded part of a charge, or escalates or decides the open one.
    /// `Won` after `Lost` is a late win.
    pub fn set_dispute(&self, payment_intent: &str, status: DisputeStatus) -> Result<(), ApiError> {
        self.shared
            .update(|platform| platform.set_dispute(payment_intent, status))
    }

    /// The PaymentIntent of the latest successful charge of this amount.
    pub fn find_payment(&self, amount: u64) -> Option<String> {
        self.shared.lock().platform().find_payment(amount)
    }

    /// Exports the records.
    pub fn books(&self) -> Books {
        self.shared.lock().books()
    }

    /// Serializes all objects. Idempotency keys and queued webhooks are left out.
    pub fn snapshot(&self) -> anyhow::Result<String> {
        Ok(serde_json::to_string(self.shared.lock().platform())?)
    }
}

fn last_segment(url: &str) -> &str {
    url.rsplit('/').next().unwrap_or(url)
}
