//! The demo's sellers. With the simulated services they have accounts, receive payouts and ship what is paid.

use crate::guests::ClientFactory;
use crate::processor::SimulatedProcessor;
use crate::simulated::SimulatedServices;
use anyhow::{Context as _, Result, bail, ensure};
use client::{Role, Session};
use fake_login::{FakeLogin, Persona};
use reqwest::Method;
use serde_json::{Map, Value, json};
use std::sync::Arc;
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(10);
/// How long a paid order waits for its parcel, at most.
const SHIPPING_INTERVAL: Duration = Duration::from_secs(15);

#[derive(Clone)]
pub(crate) struct Sellers {
    clients: ClientFactory,
    services: Option<Arc<SimulatedServices>>,
    http: reqwest::Client,
    /// Gives each run of the demo new accounts, without the unfinished shows of the last run.
    run_id: u64,
}

impl Sellers {
    pub(crate) fn new(clients: ClientFactory, services: Option<Arc<SimulatedServices>>) -> Result<Sellers> {
        Ok(Sellers {
            clients,
            services,
            http: client::tls::http().timeout(TIMEOUT).build()?,
            run_id: rand::random(),
        })
    }

    pub(crate) fn have_accounts(&self) -> bool {
        self.login().is_some()
    }

    pub(crate) fn login(&self) -> Option<&FakeLogin> {
        self.services.as_ref()?.login.as_ref()
    }

    /// Lets a visitor enter this seller's account.
    pub(crate) fn share_account(&self, name: &'static str) {
        if let Some(login) = self.login() {
            login.add_persona(Persona {
                hint: "seller",
                subject: self.subject(name),
                name,
            });
        }
    }

    fn subject(&self, name: &str) -> String {
        format!("seller:{name}:{}", self.run_id)
    }

    /// Signs a seller in, and accepts the terms that a visitor may have published.
    pub(crate) async fn sign_in(&self, name: &str) -> Result<Session> {
        let seller = self.open_session(name).await?;
        let consents = self.call(&seller, Method::GET, "me/consents", None).await?;
        let pending = consents["pending"].as_array().into_iter().flatten();
        let versions: Map<String, Value> = pending
            .filter_map(|entry| Some((entry["document"].as_str()?.to_owned(), entry["version"].clone())))
            .collect();
        if !versions.is_empty() {
            self.call(&seller, Method::POST, "me/consents", Some(versions.into()))
                .await?;
        }
        Ok(seller)
    }

    /// Signs a seller in to their account, which is then ready for payouts, or else as a new guest.
    async fn open_session(&self, name: &str) -> Result<Session> {
        let services = self.services.as_deref();
        let Some((services, login)) = services.and_then(|all| Some((all, all.login.as_ref()?))) else {
            return self.clients.sign_in(name, Role::Seller).await;
        };
        let key = login.sign_in(self.any_node(), &self.subject(name), name).await?;
        let account = self.clients.api().with_refresh_token(&key).await?;
        let session = account.session().context("the login gave no session")?.borrow().clone();
        if !self.can_receive_payouts(&session).await? {
            let rates = json!({
                "shipping": [{"currency": "KRW", "fee": 3_000, "additional_fee": 500}],
                "payment_instructions": "",
            });
            self.call(&session, Method::PUT, "me/seller-settings", Some(rates))
                .await?;
            self.set_up_payouts(&session, &services.processor).await?;
            ensure!(
                self.can_receive_payouts(&session).await?,
                "{name} cannot receive payouts"
            );
        }
        Ok(session)
    }

    async fn set_up_payouts(&self, seller: &Session, processor: &SimulatedProcessor) -> Result<()> {
        let site = self.call(seller, Method::GET, "payments", None).await?;
        match processor {
            SimulatedProcessor::Stripe(stripe) if site["payouts"] != "bank_file" => {
                let request = Some(json!({"country": "US", "return_path": "/studio"}));
                let page = self
                    .call(seller, Method::POST, "me/payout-account/onboarding", request)
                    .await?;
                stripe.complete_onboarding(page["url"].as_str().unwrap_or_default())?;
            }
            _ => {
                let number = format!("000{:09}", rand::random_range(0..1_000_000_000_u32));
                let account = json!({"bank_code": "088", "number": number, "holder": fake_portone::DEFAULT_HOLDER});
                self.call(seller, Method::PUT, "me/bank-account", Some(account)).await?;
            }
        }
        Ok(())
    }

    async fn can_receive_payouts(&self, seller: &Session) -> Result<bool> {
        Ok(self.call(seller, Method::GET, "me/payout-account", None).await?["status"] == "ready")
    }

    /// Ships the seller's paid orders until a request fails, so that a visitor can confirm the delivery.
    pub(crate) async fn ship_orders(&self, name: &str) -> Result<()> {
        // The seller's first round does the onboarding.
        tokio::time::sleep(SHIPPING_INTERVAL).await;
        let seller = self.sign_in(name).await?;
        loop {
            let sales = self.call(&seller, Method::GET, "me/sales?limit=50", None).await?;
            let orders = sales["items"].as_array().into_iter().flatten();
            for order in orders.filter(|order| order["state"] == "paid") {
                let path = format!("orders/{}/actions", order["auction"].as_str().unwrap_or_default());
                let ship = json!({"action": "ship", "carrier": "Simulated post", "tracking_number": "0000000000"});
                self.call(&seller, Method::POST, &path, Some(ship)).await?;
            }
            tokio::time::sleep(SHIPPING_INTERVAL).await;
        }
    }

    /// A failed round is repeated, and then probably meets a node that is up.
    fn any_node(&self) -> &str {
        let urls = self.clients.urls();
        &urls[rand::random_range(0..urls.len())]
    }

    /// Calls the API at the first node that is running.
    pub(crate) async fn call(
        &self,
        seller: &Session,
        method: Method,
        path: &str,
        body: Option<Value>,
    ) -> Result<Value> {
        for node in self.clients.urls() {
            let mut request = self.http.request(method.clone(), format!("{node}/api/v1/{path}"));
            if let Some(body) = &body {
                request = request.json(body);
            }
            let response = match request.bearer_auth(&seller.token).send().await {
                Err(error) if error.is_connect() => continue,
                response => response?,
            };
            let (status, body) = (response.status(), response.json::<Value>().await?);
            ensure!(status.is_success(), "/api/v1/{path} returned {status}: {body}");
            return Ok(body);
        }
        bail!("no node accepts a connection for /api/v1/{path}")
    }
}
