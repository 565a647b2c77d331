//! The payment provider interface: authorize an amount, and later capture or release it.
//!
//! An authorization is requested before the order records it, under an idempotency key made of the auction and the
//! offer. Providers must honor that key. Card and account details stay on the provider's own pages. [`Direct`] and
//! [`Fake`] are the built-in providers.

use async_trait::async_trait;
use auction::{AuctionId, Currency, Id, Money};

/// A request to authorize a payment.
#[derive(Clone, Debug)]
pub struct AuthorizeRequest<'a> {
    /// The auction.
    pub auction: &'a AuctionId,
    /// The buyer.
    pub buyer: &'a Id,
    /// The amount in minor units, including shipping.
    pub amount: Money,
    /// The currency.
    pub currency: Currency,
    /// The idempotency key. Repeating it must return the same authorization. A key always has the same amount.
    pub key: &'a str,
    /// The payment method, as the provider's page names it.
    pub method: &'a str,
}

/// Why a provider call failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PaymentError {
    /// The payment was declined.
    #[error("declined")]
    Declined,
    /// The outcome is unknown, and the call should be retried.
    #[error("the payment provider is unavailable")]
    Unavailable,
}

/// A payment provider.
#[async_trait]
pub trait Payments: Send + Sync + 'static {
    /// Whether buyers pay sellers themselves, so that only the seller can confirm a payment.
    fn is_direct(&self) -> bool {
        false
    }
    /// Authorizes the amount and returns the provider's reference to the hold.
    async fn authorize(&self, request: &AuthorizeRequest<'_>) -> Result<String, PaymentError>;
    /// Pays a hold out to the seller. Idempotent.
    async fn capture(&self, hold: &str) -> Result<(), PaymentError>;
    /// Releases a hold to the buyer. Idempotent.
    async fn release(&self, hold: &str) -> Result<(), PaymentError>;
    /// Releases the hold made under `key`, if any. For offers that ended unpaid, whose order may have missed a hold.
    async fn void(&self, key: &str) -> Result<(), PaymentError>;
}

/// No provider: buyer and seller arrange payment themselves.
#[derive(Clone, Copy, Debug)]
pub struct Direct;

#[async_trait]
impl Payments for Direct {
    fn is_direct(&self) -> bool {
        true
    }
    async fn authorize(&self, _request: &AuthorizeRequest<'_>) -> Result<String, PaymentError> {
        Ok(String::new())
    }
    async fn capture(&self, _hold: &str) -> Result<(), PaymentError> {
        Ok(())
    }
    async fn release(&self, _hold: &str) -> Result<(), PaymentError> {
        Ok(())
    }
    async fn void(&self, _key: &str) -> Result<(), PaymentError> {
        Ok(())
    }
}

/// For demos and tests. Authorizes every method except `declined` and moves no money.
#[derive(Clone, Copy, Debug)]
pub struct Fake;

#[async_trait]
impl Payments for Fake {
    async fn authorize(&self, request: &AuthorizeRequest<'_>) -> Result<String, PaymentError> {
        if request.method == "declined" {
            return Err(PaymentError::Declined);
        }
        tracing::info!(auction = %request.auction, amount = request.amount, "simulated a payment: payments.provider is fake");
        Ok(format!("fake-{}", request.key))
    }
    async fn capture(&self, _hold: &str) -> Result<(), PaymentError> {
        Ok(())
    }
    async fn release(&self, _hold: &str) -> Result<(), PaymentError> {
        Ok(())
    }
    async fn void(&self, _key: &str) -> Result<(), PaymentError> {
        Ok(())
    }
}
