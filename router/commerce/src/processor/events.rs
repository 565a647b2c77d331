//! The processor's webhooks and forms. An event changes nothing itself: it schedules a job that reads the current state.

use super::{onboarding, require_charges, wallets};
use auction::Id;
use commerce_core::{context::Context, metrics};
use commerce_orders::{
    pages::{forms, strays},
    provider::{follow_charge, refresh_payment, refresh_payouts},
};
use commerce_types::{
    cards::{EventError, PaymentRef, ProcessorEvent},
    error::{Error, PaymentError, Result},
    provider_events::{FormPage, FormSubmission, ProviderEvents, WebhookRequest},
};

/// Verifies a webhook and commits its job. `Error::Invalid` means that it is not authentic or not readable. After any
/// other error, the processor must send it again.
#[erased::boxed]
pub async fn receive(cx: &Context, reader: &dyn ProviderEvents, request: &WebhookRequest<'_>) -> Result<()> {
    let result = schedule(cx, reader, request).await;
    metrics::processor_webhook(match result {
        Ok(()) => "accepted",
        Err(Error::Invalid { .. }) => "rejected",
        Err(_) => "failed",
    });
    result
}

async fn schedule(cx: &Context, reader: &dyn ProviderEvents, request: &WebhookRequest<'_>) -> Result<()> {
    follow(cx, reader.read_webhook(request).await, "webhook").await
}

/// The payment that a form of the party with this name takes, if it is a payment form.
#[must_use]
pub fn payment_of_form(cx: &Context, party: &str, form: &str) -> Option<PaymentRef> {
    let provider = &cx.ports.payments;
    provider
        .charges()
        .filter(|_| provider.name() == party)?
        .payment_of_form(form)
}

/// Describes a form for its page. `Error::NotFound` means that it has ended or is not the user's.
#[erased::boxed]
pub async fn read_form(
    cx: &Context,
    party: &str,
    reader: &dyn ProviderEvents,
    user: &Id,
    form: &str,
) -> Result<FormPage> {
    let page = match payment_of_form(cx, party, form) {
        Some(payment) => {
            let open = forms::find_open(cx, &payment, user, form).await?;
            require_charges(cx)?.payment_form(&open.payer, form, &open.charge)
        }
        None => reader.read_form(user, form).await,
    };
    page.map_err(|error| match error {
        EventError::Invalid(why) => Error::NotFound(why),
        EventError::InFlight => Error::Unavailable(error.to_string()),
        EventError::Provider(error) => error.into(),
    })
}

/// Passes a form on to its provider, and commits the job that reads the result. `Error::Invalid` means that the
/// provider has refused it.
#[erased::boxed]
pub async fn submit_form(
    cx: &Context,
    party: &str,
    reader: &dyn ProviderEvents,
    submission: &FormSubmission<'_>,
) -> Result<()> {
    let Some(payment) = payment_of_form(cx, party, submission.form) else {
        return follow(cx, reader.submit_form(submission).await, "fields").await;
    };
    let open = forms::find_open(cx, &payment, submission.user, submission.form).await?;
    let by_payer = FormSubmission {
        user: &open.payer,
        ..*submission
    };
    let event = require_charges(cx)?.confirm(&by_payer, &open.charge).await;
    if event == Err(EventError::Provider(PaymentError::Unavailable)) {
        forms::excuse_payer(cx, &payment).await?;
    }
    follow(cx, event, "fields").await
}

async fn follow(cx: &Context, event: std::result::Result<ProcessorEvent, EventError>, field: &str) -> Result<()> {
    match event {
        Ok(ProcessorEvent::Payment(payment)) => refresh_payment(cx, &payment).await,
        Ok(ProcessorEvent::Charge(payment)) => follow_charge(cx, &payment).await,
        Ok(ProcessorEvent::Paid { payment, hold }) => {
            follow_charge(cx, &payment).await?;
            strays::review(cx, payment, hold).await
        }
        Ok(ProcessorEvent::CardSetup(user)) => wallets::poll_setups_now(cx, &user).await,
        Ok(ProcessorEvent::PayoutAccount(seller)) => onboarding::refresh_soon(cx, &seller).await,
        Ok(ProcessorEvent::Payouts(seller)) => refresh_payouts(cx, &seller).await,
        Ok(ProcessorEvent::Ignored) => Ok(()),
        Err(EventError::Invalid(why)) => Err(Error::invalid(field, why)),
        Err(error @ EventError::InFlight) => Err(Error::Unavailable(error.to_string())),
        Err(EventError::Provider(error)) => Err(error.into()),
    }
}
