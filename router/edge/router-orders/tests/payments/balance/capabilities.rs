//! A provider that only charges and refunds, alone or beside a bank that pays the sellers.

use super::{
    super::site::{CardSite, DAY_MS, MINUTE_MS},
    immediate_policy,
};
use auction::{Currency, Id, Money};
use commerce::ports::{
    Charges, FormSubmission, Payments, Payouts, ProviderEvents, WebhookRequest,
    cards::{
        AttemptPage, ChargeOutcome, ChargePage, ChargeRecord, ChargeRequest, EventError, PaymentRef, PreparedCharge,
        ProcessorEvent, ProviderResult,
    },
    payments::TransferRequest,
    payouts::{PayoutReport, PayoutRequest, PayoutStatus},
    platform::ListingPage,
};
use fake_stripe::Card;
use parking_lot::Mutex;
use reqwest::Method;
use router::{WebhookConfig, WebhookEndpoint};
use router_testkit::{
    fake::Fake,
    harness::{TestUser, send_json, site_options},
    shop::address,
};
use serde_json::{Value, json};
use std::sync::Arc;
use stripe_client::Stripe;

#[derive(Default)]
struct ProviderState {
    has_bank: bool,
    /// The site has been configured with another provider.
    is_replaced: bool,
    charge_reads: usize,
    has_bank_details: bool,
    payee: Option<Id>,
    payouts: Vec<PayoutReport>,
}

type SharedState = Arc<Mutex<ProviderState>>;

/// Charges at the stand-in, and reports no fees.
struct Acquirer {
    client: Stripe,
    bank: Bank,
    state: SharedState,
}

/// Onboards by a form on our site, and finishes its payouts later.
struct Bank(SharedState);

#[erased::boxed]
impl Payments for Acquirer {
    fn name(&self) -> &'static str {
        if self.state.lock().is_replaced {
            "successor"
        } else {
            "acquirer"
        }
    }

    fn charges(&self) -> Option<&dyn Charges> {
        Some(self)
    }

    fn payouts(&self) -> Option<&dyn Payouts> {
        self.state.lock().has_bank.then_some(&self.bank)
    }

    fn events(&self, party: &str) -> Option<&dyn ProviderEvents> {
        match party {
            "acquirer" => Some(&self.client),
            "bank" => Some(&self.bank),
            _ => None,
        }
    }

    async fn refund(&self, request: &TransferRequest<'_>) -> ProviderResult<String> {
        self.client.refund(request).await
    }
}

#[erased::boxed]
impl Charges for Acquirer {
    fn is_simulated(&self) -> bool {
        true
    }

    fn reports_fees(&self) -> bool {
        false
    }

    fn check_amount(&self, currency: Currency, amount: Money) -> Result<(), String> {
        self.client.check_amount(currency, amount)
    }

    async fn charge(&self, hold: &str) -> ProviderResult<Option<ChargeRecord>> {
        self.state.lock().charge_reads += 1;
        let mut found = self.client.charge(hold).await?;
        if let Some(record) = &mut found {
            record.activity.fee = None;
        }
        Ok(found)
    }

    async fn prepare_charge(&self, request: &ChargeRequest<'_>) -> ProviderResult<PreparedCharge> {
        self.client.prepare_charge(request).await
    }

    async fn collect(&self, charge: &PreparedCharge) -> ProviderResult<ChargeOutcome> {
        self.client.collect(charge).await
    }

    async fn close_page(&self, charge: &PreparedCharge) -> ProviderResult<ChargeOutcome> {
        self.client.close_page(charge).await
    }

    async fn list_charges(&self, since_ms: u64, cursor: Option<&str>) -> ProviderResult<ChargePage> {
        self.client.list_charges(since_ms, cursor).await
    }

    async fn attempts(&self, since_ms: u64, cursor: Option<&str>) -> ProviderResult<AttemptPage> {
        self.client.attempts(since_ms, cursor).await
    }

    async fn changed_payments(&self, since_ms: u64, cursor: Option<&str>) -> ProviderResult<ListingPage<PaymentRef>> {
        self.client.changed_payments(since_ms, cursor).await
    }
}

#[erased::boxed]
impl Payouts for Bank {
    async fn create_payout_account(&self, _: &Id, _: &str) -> ProviderResult<String> {
        Ok("payee".into())
    }

    async fn onboarding_url(&self, account: &str, _: &str) -> ProviderResult<String> {
        Ok(format!("/bank-details/{account}"))
    }

    async fn is_payout_account_ready(&self, _: &str) -> ProviderResult<bool> {
        Ok(self.0.lock().has_bank_details)
    }

    async fn send(&self, request: &PayoutRequest<'_>) -> ProviderResult<PayoutReport> {
        let mut state = self.0.lock();
        if let Some(made) = state.payouts.iter().find(|made| made.key == request.key) {
            return Ok(made.clone());
        }
        let made = PayoutReport {
            id: format!("wire-{}", state.payouts.len()),
            key: request.key.into(),
            amount: request.amount,
            returned: 0,
            currency: request.currency,
            status: PayoutStatus::Accepted,
            created_ms: router_core::util::time::wall_ms(),
        };
        state.payee = Some(request.seller.clone());
        state.payouts.push(made.clone());
        Ok(made)
    }

    async fn returned_payouts(&self, _: u64, _: Option<&str>) -> ProviderResult<ListingPage<Id>> {
        let state = self.0.lock();
        let has_returned = state.payouts.iter().any(|made| made.net() < made.amount);
        let items = Vec::from_iter(state.payee.clone().filter(|_| has_returned));
        Ok(ListingPage { items, next: None })
    }

    async fn payouts_to(&self, _: &Id, _: u64) -> ProviderResult<Vec<PayoutReport>> {
        Ok(self.0.lock().payouts.clone())
    }
}

#[erased::boxed]
impl ProviderEvents for Bank {
    async fn read_webhook(&self, request: &WebhookRequest<'_>) -> Result<ProcessorEvent, EventError> {
        match request.header("Bank-Key").zip(request.header("Bank-Payee")) {
            Some(("secret", seller)) => Ok(ProcessorEvent::Payouts(Id::parse(seller).unwrap())),
            _ => Err(EventError::Invalid("the key is wrong".into())),
        }
    }

    async fn submit_form(&self, submission: &FormSubmission<'_>) -> Result<ProcessorEvent, EventError> {
        if submission.form != "payee" || !submission.fields.contains_key("number") {
            return Err(EventError::Invalid("the account number is missing".into()));
        }
        self.0.lock().has_bank_details = true;
        Ok(ProcessorEvent::PayoutAccount(submission.user.clone()))
    }
}

async fn site_of(state: &SharedState) -> CardSite {
    site_with_webhooks(state, WebhookConfig::default()).await
}

async fn site_with_webhooks(state: &SharedState, webhooks: WebhookConfig) -> CardSite {
    let mut options = site_options();
    options.orders.balance_policy = Some(immediate_policy());
    let site = CardSite::with_webhooks(Fake::new(), options, webhooks, |client| {
        Arc::new(Acquirer {
            client,
            bank: Bank(state.clone()),
            state: state.clone(),
        })
    })
    .await;
    site.decide("end_delay").await;
    site
}

async fn send_webhook(site: &CardSite, party: &str, headers: &[(&str, &str)], body: &str) -> u16 {
    let mut request = site
        .edge
        .http
        .post(site.edge.url(&format!("/api/v1/payments/{party}/webhook")));
    for (name, value) in headers {
        request = request.header(*name, *value);
    }
    send_json(request.body(body.to_owned())).await.0.as_u16()
}

/// Returns the buyer, who has paid for `jar` on a page.
async fn sell_jar(site: &CardSite) -> TestUser {
    let ann = site.edge.member("ann");
    site.sell("jar", &ann).await;
    site.ok(Method::PUT, "orders/jar/checkout", &ann, json!({"address": address()}))
        .await;
    site.stripe
        .submit_page(&site.payment_page("jar", &ann).await, Card::Success)
        .unwrap();
    for webhook in site.stripe.take_webhooks() {
        let headers = [("stripe-signature", webhook.signature.as_str())];
        assert_eq!(send_webhook(site, "acquirer", &headers, &webhook.body).await, 204);
        assert_eq!(site.deliver(&webhook).await, 404);
    }
    site.settle().await;
    assert_eq!(site.order("jar").await["state"], "paid");
    ann
}

#[tokio::test]
async fn a_provider_that_only_charges_completes_a_sale_and_is_not_polled_for_fees() {
    let state = SharedState::default();
    let site = site_of(&state).await;
    let ann = sell_jar(&site).await;
    let setup = json!({"return_path": "/wallet"});
    assert_eq!(
        site.send(Method::POST, "me/wallet/card-setup", &ann, setup).await.0,
        409
    );
    site.ship_and_confirm("jar", &ann).await;
    site.skip(DAY_MS).await;
    let reads = state.lock().charge_reads;
    site.skip(2 * DAY_MS).await;
    assert_eq!(state.lock().charge_reads, reads);

    site.act("jar", &site.operator(), json!({"action": "confirm_payout"}))
        .await;
    assert_eq!(site.order("jar").await["payout"]["status"], "paid");
    assert_eq!(site.amounts(), [[4_000, 0, 0]]);
}

#[tokio::test]
async fn another_party_onboards_the_seller_by_a_form_and_pays_them() {
    let state = SharedState::default();
    state.lock().has_bank = true;
    let site = site_of(&state).await;
    assert_eq!(site.onboarding_page().await, "/bank-details/payee");
    for (fields, status) in [(json!({}), 422), (json!({"number": "110-123"}), 204)] {
        let form = json!({"form": "payee", "fields": fields});
        assert_eq!(
            site.send(Method::POST, "payments/bank/forms", &site.seller, form)
                .await
                .0,
            status
        );
    }
    site.settle().await;
    let ann = sell_jar(&site).await;
    site.ship_and_confirm("jar", &ann).await;
    site.settle().await;
    assert_eq!(state.lock().payouts[0].amount, 3_900);

    state.lock().payouts[0].status = PayoutStatus::Paid;
    for (key, status) in [("wrong", 400), ("secret", 204)] {
        let headers = [("bank-key", key), ("bank-payee", site.seller.id.as_str())];
        assert_eq!(send_webhook(&site, "bank", &headers, "{}").await, status);
    }
    site.settle().await;
    assert_eq!(site.order("jar").await["payout"]["status"], "paid");
    assert_eq!(site.amounts(), [[4_000, 0, 0]]);
}

#[tokio::test]
async fn a_refund_waits_for_the_provider_that_took_the_payment() {
    let state = SharedState::default();
    let site = site_of(&state).await;
    sell_jar(&site).await;
    state.lock().is_replaced = true;
    site.stripe.take_requests();
    site.act("jar", &site.seller, json!({"action": "refund"})).await;
    site.skip(MINUTE_MS).await;
    assert_eq!(
        site.get("orders/jar", &site.operator()).await["payment_provider"],
        "acquirer"
    );
    let requests = site.stripe.take_requests();
    assert!(requests.is_empty(), "{requests:?}");
    let differences = site.reconcile(0).await["differences"].to_string();
    assert!(
        differences.contains("until payments.provider is acquirer again"),
        "{differences}"
    );

    state.lock().is_replaced = false;
    site.skip(10 * MINUTE_MS).await;
    assert_eq!(site.amounts(), [[4_000, 4_000, 0]]);
}

/// Starts a receiver that accepts every webhook, and keeps those about payouts.
async fn receive_payout_events(events: Arc<Mutex<Vec<Value>>>) -> WebhookConfig {
    let keep = move |body: String| {
        let event: Value = serde_json::from_str(&body).unwrap();
        if event["type"].as_str().unwrap().starts_with("payout.") {
            events.lock().push(event);
        }
        std::future::ready(())
    };
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let endpoint = format!(
        "http://{}/hook whsec_{}",
        listener.local_addr().unwrap(),
        "BwcH".repeat(11)
    );
    tokio::spawn(async move { axum::serve(listener, axum::Router::new().fallback(keep)).await });
    WebhookConfig {
        endpoints: WebhookEndpoint::parse_list(&endpoint).unwrap(),
        ..WebhookConfig::default()
    }
}

#[tokio::test]
async fn each_change_of_a_batch_sends_one_webhook_although_the_bank_announces_none() {
    let state = SharedState::default();
    state.lock().has_bank = true;
    let events = Arc::new(Mutex::new(Vec::new()));
    let site = site_with_webhooks(&state, receive_payout_events(events.clone()).await).await;
    site.onboarding_page().await;
    state.lock().has_bank_details = true;
    assert_eq!(site.get("me/payout-account", &site.seller).await["status"], "ready");
    let ann = sell_jar(&site).await;
    site.ship_and_confirm("jar", &ann).await;
    site.settle().await;
    for (status, returned) in [
        (PayoutStatus::Paid, 0),
        (PayoutStatus::Paid, 900),
        (PayoutStatus::Failed("closed".into()), 900),
    ] {
        state.lock().payouts[0].status = status;
        state.lock().payouts[0].returned = returned;
        site.skip(DAY_MS).await;
        site.skip(DAY_MS).await;
    }
    let batch = site.get("payouts", &site.seller).await["items"][0].take();
    let received = events.lock().clone();
    let kinds = Vec::from_iter(received.iter().map(|event| event["type"].as_str().unwrap()));
    assert_eq!(
        kinds,
        ["payout.accepted", "payout.paid", "payout.reversed", "payout.failed"]
    );
    for field in ["id", "currency", "amount", "reversed", "status"] {
        assert_eq!(received[3]["data"][field], batch[field], "{field}");
    }
}
