//! Implements commerce's ports. This is where errors are logged and reduced to a `PaymentError`.

use crate::{
    api::{Error, Limiter, Result},
    attempts, buyers, charges,
    client::Client,
    currency,
    money::{
        balance, evidence, payouts, records,
        transfers::{self, Outcome},
    },
    profile,
    sellers::{self, Creation},
    settings::{Mode, Secrets, Settings},
    tax::{entries, quotes},
    webhook,
};
use auction::{Currency, Id, Money};
use commerce_types::{
    cards::{
        AccountLimits, AttemptPage, CardSetup, ChargeOutcome, ChargePage, ChargeRecord, ChargeRequest, EventError,
        HostedPage, PaymentRef, PreparedCharge, ProcessorEvent, ProviderResult,
    },
    charges::{Charges, DisputeEvidence},
    payments::{PaymentError, Payments, TransferRequest},
    payouts::{PayoutReport, PayoutRequest, Payouts},
    platform::{BalanceEntry, ListingPage},
    provider_books::ProviderBooks,
    provider_events::{ProviderEvents, WebhookRequest},
    saved_methods::SavedMethods,
    tax::{QuoteRequest, Reversal, Tax, TaxEntry, TaxError, TaxQuote, TaxResult, TaxedPayment},
};
use std::num::NonZeroU32;
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

/// Stripe limits an account's reads per month, and its currencies and country rarely change.
const PROFILE_INTERVAL: Duration = Duration::from_hours(6);
const PROFILE_RETRY_MIN: Duration = Duration::from_secs(1);
const PROFILE_RETRY_MAX: Duration = Duration::from_mins(5);

/// The payment provider for `payments.provider = "stripe"`.
pub struct Stripe {
    client: Client,
}

impl Stripe {
    /// Makes no request. Fails with the cause if the settings are invalid.
    pub fn new(settings: Settings) -> std::result::Result<Stripe, String> {
        Client::new(settings).map(|client| Stripe { client })
    }

    /// Makes only the requests that `egress` allows. The others fail as they do while Stripe is unreachable.
    #[must_use]
    pub fn with_egress(mut self, egress: egress::Egress) -> Stripe {
        self.client.api.egress = egress;
        self
    }

    /// Sets the account's allowance of requests per second. 0 keeps Stripe's default for the key's mode.
    #[must_use]
    pub fn with_requests_per_s(mut self, rate: u32) -> Stripe {
        if let Some(rate) = NonZeroU32::new(rate) {
            self.client.api.limiter = Limiter::new(rate);
        }
        self
    }

    /// Uses these secrets from now on. The key must belong to the same account and mode as the current one.
    pub fn replace_secrets(&self, secrets: Secrets) {
        self.client.api.secrets.store(Arc::new(secrets));
    }

    pub(crate) async fn read_event(
        &self,
        signature: &str,
        body: &[u8],
    ) -> std::result::Result<ProcessorEvent, EventError> {
        let (secrets, now) = (
            self.client.api.secrets.load_full(),
            UNIX_EPOCH.elapsed().unwrap_or_default(),
        );
        webhook::verify(&secrets.webhook_secrets, signature, body, now.as_secs()).map_err(EventError::Invalid)?;
        let event = serde_json::from_slice(body).map_err(|_| EventError::Invalid("the body is not an event".into()))?;
        Ok(retried(webhook::interpret(&self.client, &event).await)?)
    }

    /// Keeps [`Charges::limits`] up to date, and never returns. Until the first read succeeds, a lot may use any
    /// supported currency, so that Stripe's outage stops no show. A charge or a new payout account waits for that read.
    #[erased::boxed]
    pub async fn watch_account(self: Arc<Self>) {
        let mut backoff = PROFILE_RETRY_MIN;
        loop {
            if self.read_account().await.is_ok() {
                backoff = PROFILE_RETRY_MIN;
                tokio::time::sleep(PROFILE_INTERVAL).await;
            } else {
                tokio::time::sleep(backoff).await;
                backoff = PROFILE_RETRY_MAX.min(backoff * 2);
            }
        }
    }

    /// Reads the account's country and currencies once.
    pub async fn read_account(&self) -> ProviderResult<()> {
        retried(profile::refresh(&self.client).await).map(drop)
    }
}

/// For a call that has to be repeated until it succeeds, whatever the error is.
fn retried<T>(result: Result<T>) -> ProviderResult<T> {
    result.map_err(|error| {
        tracing::warn!(%error, "a call to Stripe failed");
        PaymentError::Unavailable
    })
}

/// For a call that moves no money when it fails, and that Stripe can refuse until the operator acts.
fn refusable<T>(result: Result<T>) -> ProviderResult<T> {
    match result {
        Err(error) if error.is_refusal() || matches!(error, Error::Invalid(_)) => {
            tracing::warn!(%error, "Stripe refused a call");
            Err(PaymentError::Refused(error.reason()))
        }
        result => retried(result),
    }
}

/// For a call that moves money under `key`.
fn moved<T>(key: &str, result: Result<Outcome<T>>) -> ProviderResult<T> {
    let outcome = match result {
        // Such a request is never sent.
        Err(Error::Invalid(reason)) => Outcome::Refused(reason),
        result => retried(result)?,
    };
    match outcome {
        Outcome::Done(object) => Ok(object),
        Outcome::Pending(reason) => Err(PaymentError::Pending(reason)),
        Outcome::Refused(reason) => {
            tracing::warn!(key, reason, "Stripe refused a payout, reversal or refund");
            Err(PaymentError::Refused(reason))
        }
    }
}

fn tax_error(error: Error) -> TaxError {
    let is_about_address = error
        .param()
        .is_some_and(|name| name.starts_with("customer_details[address]"));
    if error.code() == Some("customer_tax_location_invalid") || (error.is_refusal() && is_about_address) {
        return TaxError::Address;
    }
    tracing::warn!(%error, "a call to Stripe Tax failed");
    let is_denied = matches!(error.status(), Some(401 | 403));
    if error.is_refusal() || is_denied || matches!(error, Error::Invalid(_) | Error::Unexpected(_)) {
        TaxError::Refused(error.reason())
    } else {
        TaxError::Unavailable
    }
}

/// A hold of a release before 0.3.0 belongs to the previous provider, and waits until that one is configured again.
fn foreign_hold(hold: &str) -> ProviderResult<()> {
    tracing::warn!(hold, "Stripe cannot settle a payment that another provider took");
    Err(PaymentError::Unavailable)
}

#[erased::boxed]
impl Payments for Stripe {
    fn name(&self) -> &'static str {
        "stripe"
    }

    fn charges(&self) -> Option<&dyn Charges> {
        Some(self)
    }

    fn saved_methods(&self) -> Option<&dyn SavedMethods> {
        Some(self)
    }

    fn payouts(&self) -> Option<&dyn Payouts> {
        Some(self)
    }

    fn books(&self) -> Option<&dyn ProviderBooks> {
        Some(self)
    }

    fn tax(&self) -> Option<&dyn Tax> {
        Some(self)
    }

    fn events(&self, party: &str) -> Option<&dyn ProviderEvents> {
        (party == self.name()).then_some(self)
    }

    async fn pay_out(&self, request: &TransferRequest<'_>) -> ProviderResult<String> {
        moved(request.key, transfers::pay_out(&self.client, request).await)
    }

    async fn refund(&self, request: &TransferRequest<'_>) -> ProviderResult<String> {
        moved(request.key, transfers::refund(&self.client, request).await)
    }

    async fn reverse_payout(&self, request: &TransferRequest<'_>) -> ProviderResult<String> {
        moved(request.key, transfers::reverse_payout(&self.client, request).await)
    }

    async fn capture(&self, hold: &str) -> ProviderResult<()> {
        foreign_hold(hold)
    }

    async fn release(&self, hold: &str) -> ProviderResult<()> {
        foreign_hold(hold)
    }

    /// Stripe declines every `authorize`, so there is no hold to release.
    async fn void(&self, _key: &str) -> ProviderResult<()> {
        Ok(())
    }
}

#[erased::boxed]
impl Charges for Stripe {
    fn is_simulated(&self) -> bool {
        self.client.mode == Mode::Test
    }

    fn check_amount(&self, currency: Currency, amount: Money) -> std::result::Result<(), String> {
        currency::check(&profile::cached(&self.client).currencies, currency, amount)
    }

    fn limits(&self) -> AccountLimits {
        let profile = profile::cached(&self.client);
        AccountLimits {
            currencies: profile::usable_currencies(&profile)
                .filter_map(Currency::parse)
                .collect(),
            payout_countries: profile.payout_countries.clone(),
            max_holding_ms: profile::holding_days(&profile.country).map(|days| days * 86_400_000),
            payout_obstacle: profile::payout_obstacle(&profile.country),
        }
    }

    async fn prepare_charge(&self, request: &ChargeRequest<'_>) -> ProviderResult<PreparedCharge> {
        refusable(charges::prepare(&self.client, request).await)?.ok_or(PaymentError::Declined)
    }

    /// A refusal is `Unavailable` here, because the intent can still succeed.
    async fn collect(&self, charge: &PreparedCharge) -> ProviderResult<ChargeOutcome> {
        retried(charges::collect(&self.client, charge).await)
    }

    async fn close_page(&self, charge: &PreparedCharge) -> ProviderResult<ChargeOutcome> {
        retried(charges::close(&self.client, charge).await)
    }

    async fn charge(&self, hold: &str) -> ProviderResult<Option<ChargeRecord>> {
        retried(records::charge(&self.client, hold).await)
    }

    async fn new_charge(&self, hold: &str) -> ProviderResult<Option<ChargeRecord>> {
        retried(records::new_charge(&self.client, hold).await)
    }

    async fn submit_evidence(&self, dispute: &str, evidence: &DisputeEvidence) -> ProviderResult<()> {
        refusable(evidence::submit(&self.client, dispute, evidence).await)
    }

    async fn list_charges(&self, since_ms: u64, cursor: Option<&str>) -> ProviderResult<ChargePage> {
        retried(records::page(&self.client, since_ms, cursor).await)
    }

    async fn attempts(&self, since_ms: u64, cursor: Option<&str>) -> ProviderResult<AttemptPage> {
        retried(attempts::page(&self.client, since_ms, cursor).await)
    }

    async fn latest_disputed(&self) -> ProviderResult<Vec<String>> {
        retried(webhook::latest_disputed(&self.client).await)
    }

    async fn changed_payments(&self, since_ms: u64, cursor: Option<&str>) -> ProviderResult<ListingPage<PaymentRef>> {
        retried(webhook::changed_payments(&self.client, since_ms, cursor).await)
    }
}

#[erased::boxed]
impl SavedMethods for Stripe {
    async fn create_customer(&self, user: &Id) -> ProviderResult<String> {
        retried(buyers::create_customer(&self.client, user).await)
    }

    async fn delete_customer(&self, customer: &str) -> ProviderResult<()> {
        retried(buyers::delete_customer(&self.client, customer).await)
    }

    async fn start_card_setup(&self, user: &Id, customer: &str, return_path: &str) -> ProviderResult<HostedPage> {
        refusable(buyers::start_card_setup(&self.client, user, customer, return_path).await)
    }

    async fn card_setup(&self, page: &str) -> ProviderResult<CardSetup> {
        retried(buyers::card_setup(&self.client, page).await)
    }

    async fn remove_card(&self, card: &str) -> ProviderResult<()> {
        retried(buyers::remove_card(&self.client, card).await)
    }
}

#[erased::boxed]
impl Payouts for Stripe {
    async fn create_payout_account(&self, seller: &Id, country: &str) -> ProviderResult<String> {
        let id = self.open_payout_account(seller, country, None).await?;
        id.ok_or_else(|| PaymentError::Refused("Accounts v2 needs the seller's email address".into()))
    }

    async fn open_payout_account(
        &self,
        seller: &Id,
        country: &str,
        email: Option<&str>,
    ) -> ProviderResult<Option<String>> {
        match refusable(sellers::create_account(&self.client, seller, country, email).await)? {
            Creation::Created(id, _) => Ok(Some(id)),
            Creation::NeedsEmail => Ok(None),
            Creation::UnpayableCountry => Err(PaymentError::Declined),
        }
    }

    async fn payout_dashboard_url(&self, account: &str) -> ProviderResult<String> {
        refusable(sellers::dashboard_url(&self.client, account).await)
    }

    async fn onboarding_url(&self, account: &str, return_path: &str) -> ProviderResult<String> {
        refusable(sellers::onboarding_url(&self.client, account, return_path).await)
    }

    async fn is_payout_account_ready(&self, account: &str) -> ProviderResult<bool> {
        retried(sellers::is_ready(&self.client, account).await)
    }

    async fn send(&self, request: &PayoutRequest<'_>) -> ProviderResult<PayoutReport> {
        moved(request.key, payouts::send(&self.client, request).await)
    }

    async fn payouts_to(&self, seller: &Id, since_ms: u64) -> ProviderResult<Vec<PayoutReport>> {
        retried(payouts::list(&self.client, seller, since_ms).await)
    }

    async fn returned_payouts(&self, since_ms: u64, cursor: Option<&str>) -> ProviderResult<ListingPage<Id>> {
        retried(webhook::returned_payouts(&self.client, since_ms, cursor).await)
    }

    async fn available_funds(&self, currency: Currency) -> ProviderResult<Option<Money>> {
        retried(balance::available(&self.client, currency).await).map(Some)
    }

    async fn account_balance(&self, account: &str, currency: Currency) -> ProviderResult<Option<i64>> {
        retried(balance::of_account(&self.client, account, currency).await)
    }
}

#[erased::boxed]
impl ProviderBooks for Stripe {
    async fn balance(&self) -> ProviderResult<Vec<(Currency, i64)>> {
        retried(balance::own(&self.client).await)
    }

    async fn balance_entries(
        &self,
        period_ms: Range<u64>,
        cursor: Option<&str>,
    ) -> ProviderResult<ListingPage<BalanceEntry>> {
        retried(balance::entries(&self.client, period_ms, cursor).await)
    }
}

#[erased::boxed]
impl Tax for Stripe {
    async fn quote(&self, request: &QuoteRequest<'_>) -> TaxResult<TaxQuote> {
        quotes::calculate(&self.client, request).await.map_err(tax_error)
    }

    async fn record(&self, payment: &TaxedPayment) -> TaxResult<TaxEntry> {
        entries::record(&self.client, payment).await.map_err(tax_error)
    }

    async fn reverse(&self, payment: &TaxedPayment, earlier: &[TaxEntry], reversal: &Reversal) -> TaxResult<TaxEntry> {
        entries::reverse(&self.client, payment, earlier, reversal)
            .await
            .map_err(tax_error)
    }

    async fn look_up(&self, payment: &TaxedPayment) -> TaxResult<Vec<TaxEntry>> {
        entries::look_up(&self.client, payment).await.map_err(tax_error)
    }
}

#[erased::boxed]
impl ProviderEvents for Stripe {
    async fn read_webhook(&self, request: &WebhookRequest<'_>) -> std::result::Result<ProcessorEvent, EventError> {
        let signature = request.header("stripe-signature").unwrap_or_default();
        self.read_event(signature, request.body).await
    }
}
