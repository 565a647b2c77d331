//! Implements commerce's ports, and turns this crate's errors into theirs.

use crate::{
    api::{self, Error, REQUEST_TIMEOUT},
    billing_keys,
    client::{Client, PROVIDER_NAME},
    holders,
    payments::{
        charges, listings, page,
        refunds::{self, Refund, RefundOutcome},
        ticket::PAGE_LIFETIME,
    },
    settings::{Secrets, Settings},
    webhook,
};
use auction::{Currency, Id, Money};
use commerce_types::{
    cards::{
        AccountLimits, AttemptPage, CardSetup, ChargeOutcome, ChargePage, ChargeRecord, ChargeRequest, ChargeSource,
        EventError, HostedPage, PaymentRef, PreparedCharge, ProcessorEvent, ProviderResult,
    },
    charges::Charges,
    payments::{PaymentError, Payments, TransferRequest},
    payouts::{AccountHolders, HolderLookup},
    platform::ListingPage,
    provider_events::{FormOrigins, FormPage, FormSubmission, ProviderEvents, WebhookRequest},
    saved_methods::SavedMethods,
};
use std::{sync::Arc, time::Duration};

/// For the reads around a request that waits for the gateway.
const READ_ALLOWANCE: Duration = Duration::from_secs(25);
/// For a buyer who is in the gateway's window when the page expires.
const WINDOW_ALLOWANCE: Duration = Duration::from_hours(2);

/// The payment provider for `payments.provider = "portone"`.
pub struct PortOne {
    pub(crate) client: Client,
}

impl PortOne {
    /// Validates the settings, without a request.
    pub fn new(settings: Settings) -> Result<PortOne, String> {
        Ok(PortOne {
            client: Client::new(settings)?,
        })
    }

    /// A request that `egress` withholds fails like one during an outage.
    #[must_use]
    pub fn with_egress(mut self, egress: egress::Egress) -> PortOne {
        self.client.api.egress = egress;
        self
    }

    /// Switches to other secrets of the same store. They should have passed [`Secrets::validate`].
    pub fn replace_secrets(&self, secrets: Secrets) {
        self.client.api.secrets.store(Arc::new(secrets));
    }
}

fn unavailable(error: Error) -> PaymentError {
    tracing::warn!(%error, "a call to PortOne failed");
    PaymentError::Unavailable
}

/// For a call that moves no money.
fn refused_or_unavailable(error: Error) -> PaymentError {
    if error.is_refusal() || matches!(error, Error::Invalid(_)) {
        tracing::warn!(%error, "a call to PortOne was refused");
        return PaymentError::Refused(error.to_string());
    }
    unavailable(error)
}

/// For a call whose input comes from a browser or a webhook.
fn for_sender<T>(result: api::Result<T>) -> Result<T, EventError> {
    result.map_err(|error| match error {
        Error::Invalid(why) => EventError::Invalid(why),
        other => EventError::Provider(unavailable(other)),
    })
}

#[erased::boxed]
impl Payments for PortOne {
    fn name(&self) -> &'static str {
        PROVIDER_NAME
    }

    fn call_timeout(&self) -> Duration {
        REQUEST_TIMEOUT + READ_ALLOWANCE
    }

    fn charges(&self) -> Option<&dyn Charges> {
        Some(self)
    }

    fn saved_methods(&self) -> Option<&dyn SavedMethods> {
        self.client
            .channels
            .billing
            .is_some()
            .then_some(self as &dyn SavedMethods)
    }

    fn account_holders(&self) -> Option<&dyn AccountHolders> {
        Some(self)
    }

    fn events(&self, party: &str) -> Option<&dyn ProviderEvents> {
        (party == PROVIDER_NAME).then_some(self as &dyn ProviderEvents)
    }

    async fn refund(&self, request: &TransferRequest<'_>) -> ProviderResult<String> {
        let refund = Refund {
            payment_id: request.hold,
            key: request.key,
            line: request.line,
            amount: request.amount,
            currency: request.currency.as_str(),
        };
        match refunds::refund(&self.client, &refund).await.map_err(unavailable)? {
            RefundOutcome::Done(id) => Ok(id),
            RefundOutcome::Pending => Err(PaymentError::Pending("processing".into())),
            RefundOutcome::Refused(reason) => {
                tracing::warn!(key = request.key, reason, "PortOne refused a refund");
                Err(PaymentError::Refused(reason))
            }
        }
    }
}

#[erased::boxed]
impl Charges for PortOne {
    fn is_simulated(&self) -> bool {
        self.client.is_test()
    }

    fn check_amount(&self, currency: Currency, amount: Money) -> Result<(), String> {
        charges::check_amount(currency, amount)
    }

    fn limits(&self) -> AccountLimits {
        AccountLimits {
            currencies: vec![charges::WON],
            ..AccountLimits::default()
        }
    }

    fn late_payment_window(&self) -> Option<Duration> {
        Some(PAGE_LIFETIME + WINDOW_ALLOWANCE)
    }

    fn reports_fees(&self) -> bool {
        false
    }

    async fn prepare_charge(&self, request: &ChargeRequest<'_>) -> ProviderResult<PreparedCharge> {
        if *request.source != ChargeSource::PaymentPage && self.client.channels.billing.is_none() {
            return Err(PaymentError::Declined);
        }
        charges::prepare(&self.client, request)
            .await
            .map_err(refused_or_unavailable)
    }

    async fn collect(&self, charge: &PreparedCharge) -> ProviderResult<ChargeOutcome> {
        charges::collect(&self.client, charge).await.map_err(unavailable)
    }

    async fn close_page(&self, charge: &PreparedCharge) -> ProviderResult<ChargeOutcome> {
        charges::close(&self.client, charge).await.map_err(unavailable)
    }

    fn payment_of_form(&self, form: &str) -> Option<PaymentRef> {
        page::payment_of_form(form)
    }

    fn payment_form(&self, user: &Id, form: &str, charge: &PreparedCharge) -> Result<FormPage, EventError> {
        for_sender(page::describe(&self.client, user, form, charge))
    }

    async fn confirm(
        &self,
        submission: &FormSubmission<'_>,
        charge: &PreparedCharge,
    ) -> Result<ProcessorEvent, EventError> {
        match page::confirm(&self.client, submission, charge).await {
            // A buyer can cause this at will, so it is no outage. The first copy reports one if there is one.
            Err(error) if error.is_duplicate() => Err(EventError::InFlight),
            result => for_sender(result),
        }
    }

    async fn charge(&self, hold: &str) -> ProviderResult<Option<ChargeRecord>> {
        listings::charge(&self.client, hold).await.map_err(unavailable)
    }

    async fn list_charges(&self, since_ms: u64, cursor: Option<&str>) -> ProviderResult<ChargePage> {
        listings::charges(&self.client, since_ms, cursor)
            .await
            .map_err(unavailable)
    }

    async fn attempts(&self, since_ms: u64, cursor: Option<&str>) -> ProviderResult<AttemptPage> {
        listings::attempts(&self.client, since_ms, cursor)
            .await
            .map_err(unavailable)
    }

    async fn changed_payments(&self, since_ms: u64, cursor: Option<&str>) -> ProviderResult<ListingPage<PaymentRef>> {
        listings::changed(&self.client, since_ms, cursor)
            .await
            .map_err(unavailable)
    }
}

#[erased::boxed]
impl SavedMethods for PortOne {
    fn is_optional(&self) -> bool {
        true
    }

    /// PortOne has no customer objects, only an id that the site chooses.
    async fn create_customer(&self, _user: &Id) -> ProviderResult<String> {
        Ok(billing_keys::random_id())
    }

    async fn delete_customer(&self, customer: &str) -> ProviderResult<()> {
        billing_keys::delete_all(&self.client, customer)
            .await
            .map_err(unavailable)
    }

    async fn start_card_setup(&self, user: &Id, customer: &str, return_path: &str) -> ProviderResult<HostedPage> {
        billing_keys::start(&self.client, user, customer, return_path).map_err(refused_or_unavailable)
    }

    async fn card_setup(&self, page: &str) -> ProviderResult<CardSetup> {
        billing_keys::progress(&self.client, page).await.map_err(unavailable)
    }

    async fn remove_card(&self, card: &str) -> ProviderResult<()> {
        billing_keys::delete(&self.client, card).await.map_err(unavailable)
    }
}

#[erased::boxed]
impl ProviderEvents for PortOne {
    async fn read_webhook(&self, request: &WebhookRequest<'_>) -> Result<ProcessorEvent, EventError> {
        for_sender(webhook::read(&self.client, request).await)
    }

    fn form_origins(&self) -> FormOrigins {
        self.client.form_origins()
    }

    async fn read_form(&self, user: &Id, form: &str) -> Result<FormPage, EventError> {
        for_sender(billing_keys::describe(&self.client, user, form))
    }

    async fn submit_form(&self, submission: &FormSubmission<'_>) -> Result<ProcessorEvent, EventError> {
        for_sender(billing_keys::submit(&self.client, submission).await)
    }
}

#[erased::boxed]
impl AccountHolders for PortOne {
    async fn holder_of(&self, bank_code: &str, number: &str) -> ProviderResult<HolderLookup> {
        holders::look_up(&self.client, bank_code, number)
            .await
            .map_err(unavailable)
    }
}
