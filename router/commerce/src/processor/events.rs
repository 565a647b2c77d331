//! The processor's webhooks. An event changes nothing itself: it schedules a job that reads the current state.

use super::{onboarding, require_cards, wallets};
use commerce_core::{context::Context, metrics};
use commerce_orders::provider::refresh_payment;
use commerce_types::{
    cards::{EventError, ProcessorEvent},
    error::{Error, Result},
};

/// Verifies a webhook and commits its job. `Error::Invalid` means that it is not authentic or not readable. After any
/// other error, the processor must send it again.
#[erased::boxed]
pub async fn receive(cx: &Context, signature: &str, body: &[u8]) -> Result<()> {
    let result = schedule(cx, signature, body).await;
    metrics::processor_webhook(match result {
        Ok(()) => "accepted",
        Err(Error::Invalid { .. }) => "rejected",
        Err(_) => "failed",
    });
    result
}

async fn schedule(cx: &Context, signature: &str, body: &[u8]) -> Result<()> {
    match require_cards(cx)?.read_event(signature, body).await {
        Ok(ProcessorEvent::Payment(payment)) => refresh_payment(cx, &payment).await,
        Ok(ProcessorEvent::CardSetup(user)) => wallets::poll_setups_now(cx, &user).await,
        Ok(ProcessorEvent::PayoutAccount(seller)) => onboarding::refresh_soon(cx, &seller).await,
        Ok(ProcessorEvent::Ignored) => Ok(()),
        Err(EventError::Invalid(why)) => Err(Error::invalid("webhook", why)),
        Err(EventError::Provider(error)) => Err(error.into()),
    }
}
