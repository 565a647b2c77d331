//! Implements commerce's ports. This is where errors are logged and reduced to `Declined` or `Unavailable`.

use crate::{
    accounts,
    api::{Error, Result},
    attempts, charges,
    client::Client,
    currency, records,
    settings::{Mode, Secrets, Settings},
    transfers::{self, RefundStatus},
    webhook,
};
use async_trait::async_trait;
use auction::{Currency, Id, Money};
use commerce_types::{
    cards::{
        AttemptPage, CardProcessor, CardSetup, ChargeOutcome, ChargePage, ChargeRecord, ChargeRequest, Chargeback,
        EventError, HostedPage, PreparedCharge, ProcessorEvent, ProviderResult,
    },
    payments::{AuthorizeRequest, PaymentError, Payments, TransferRequest},
};
use std::sync::Arc;
use std::time::UNIX_EPOCH;

/// The payment provider for `payments.provider = "stripe"`.
pub struct Stripe {
    client: Client,
}

impl Stripe {
    /// Makes no request. Fails with the cause if the settings are invalid.
    pub fn new(settings: Settings) -> std::result::Result<Stripe, String> {
        Client::new(settings).map(|client| Stripe { client })
    }

    /// Uses these secrets from now on. The key must belong to the same account and mode as the current one.
    pub fn replace_secrets(&self, secrets: Secrets) {
        self.client.api.secrets.store(Arc::new(secrets));
    }
}

/// For a call that has to be repeated until it succeeds, whatever the error is.
fn retried<T>(result: Result<T>) -> ProviderResult<T> {
    result.map_err(|error| {
        tracing::warn!(%error, "a call to Stripe failed");
        PaymentError::Unavailable
    })
}

/// For a call that Stripe can refuse for good.
fn declinable<T>(result: Result<T>) -> ProviderResult<T> {
    match result {
        Err(error) if error.is_refusal() || matches!(error, Error::Invalid(_)) => {
            tracing::warn!(%error, "a call to Stripe was refused");
            Err(PaymentError::Declined)
        }
        result => retried(result),
    }
}

/// A hold from below cluster version 6 belongs to the previous provider, and waits until that one is configured again.
fn foreign_hold(hold: &str) -> ProviderResult<()> {
    tracing::warn!(hold, "Stripe cannot settle a payment that another provider took");
    Err(PaymentError::Unavailable)
}

#[async_trait]
impl Payments for Stripe {
    fn cards(&self) -> Option<&dyn CardProcessor> {
        Some(self)
    }

    async fn authorize(&self, request: &AuthorizeRequest<'_>) -> ProviderResult<String> {
        tracing::warn!(auction = %request.auction, "payments through Stripe need cluster version 6; finish the upgrade");
        Err(PaymentError::Declined)
    }

    async fn pay_out(&self, request: &TransferRequest<'_>) -> ProviderResult<()> {
        declinable(transfers::pay_out(&self.client, request).await)
    }

    async fn refund(&self, request: &TransferRequest<'_>) -> ProviderResult<()> {
        match retried(transfers::refund(&self.client, request).await)? {
            RefundStatus::Succeeded => Ok(()),
            RefundStatus::Pending => Err(PaymentError::Unavailable),
            RefundStatus::Failed => {
                tracing::error!(
                    hold = request.hold,
                    "a refund failed at Stripe; refund the buyer in another way"
                );
                Err(PaymentError::Declined)
            }
        }
    }

    async fn reverse_payout(&self, request: &TransferRequest<'_>) -> ProviderResult<()> {
        retried(transfers::reverse_payout(&self.client, request).await)
    }

    async fn capture(&self, hold: &str) -> ProviderResult<()> {
        foreign_hold(hold)
    }

    async fn release(&self, hold: &str) -> ProviderResult<()> {
        foreign_hold(hold)
    }

    /// `authorize` never makes a hold, so there is none to release.
    async fn void(&self, _key: &str) -> ProviderResult<()> {
        Ok(())
    }
}

#[async_trait]
impl CardProcessor for Stripe {
    fn is_simulated(&self) -> bool {
        self.client.mode == Mode::Test
    }

    fn check_amount(&self, currency: Currency, amount: Money) -> std::result::Result<(), String> {
        currency::check(&self.client.currencies, currency, amount)
    }

    async fn create_customer(&self, user: &Id) -> ProviderResult<String> {
        retried(accounts::create_customer(&self.client, user).await)
    }

    async fn delete_customer(&self, customer: &str) -> ProviderResult<()> {
        retried(accounts::delete_customer(&self.client, customer).await)
    }

    async fn start_card_setup(&self, user: &Id, customer: &str, return_path: &str) -> ProviderResult<HostedPage> {
        declinable(accounts::start_card_setup(&self.client, user, customer, return_path).await)
    }

    async fn card_setup(&self, page: &str) -> ProviderResult<CardSetup> {
        retried(accounts::card_setup(&self.client, page).await)
    }

    async fn remove_card(&self, card: &str) -> ProviderResult<()> {
        retried(accounts::remove_card(&self.client, card).await)
    }

    async fn create_payout_account(&self, seller: &Id, country: &str) -> ProviderResult<String> {
        declinable(accounts::create_payout_account(&self.client, seller, country).await)
    }

    async fn onboarding_url(&self, account: &str, return_path: &str) -> ProviderResult<String> {
        retried(accounts::onboarding_url(&self.client, account, return_path).await)
    }

    async fn is_payout_account_ready(&self, account: &str) -> ProviderResult<bool> {
        retried(accounts::is_payout_account_ready(&self.client, account).await)
    }

    async fn prepare_charge(&self, request: &ChargeRequest<'_>) -> ProviderResult<PreparedCharge> {
        declinable(charges::prepare(&self.client, request).await)
    }

    async fn collect(&self, charge: &PreparedCharge) -> ProviderResult<ChargeOutcome> {
        retried(charges::collect(&self.client, charge).await)
    }

    async fn close_page(&self, charge: &PreparedCharge) -> ProviderResult<ChargeOutcome> {
        retried(charges::close(&self.client, charge).await)
    }

    async fn chargeback(&self, hold: &str) -> ProviderResult<Option<Chargeback>> {
        retried(records::chargeback(&self.client, hold).await)
    }

    async fn read_event(&self, signature: &str, body: &[u8]) -> std::result::Result<ProcessorEvent, EventError> {
        let (secrets, now) = (
            self.client.api.secrets.load_full(),
            UNIX_EPOCH.elapsed().unwrap_or_default(),
        );
        webhook::verify(&secrets.webhook_secrets, signature, body, now.as_secs()).map_err(EventError::Invalid)?;
        let event = serde_json::from_slice(body).map_err(|_| EventError::Invalid("the body is not an event".into()))?;
        Ok(retried(webhook::interpret(&self.client, &event).await)?)
    }

    async fn charge(&self, hold: &str) -> ProviderResult<Option<ChargeRecord>> {
        retried(records::charge(&self.client, hold).await)
    }

    async fn charges(&self, since_ms: u64, cursor: Option<&str>) -> ProviderResult<ChargePage> {
        retried(records::page(&self.client, since_ms, cursor).await)
    }

    async fn attempts(&self, since_ms: u64, cursor: Option<&str>) -> ProviderResult<AttemptPage> {
        retried(attempts::page(&self.client, since_ms, cursor).await)
    }
}
