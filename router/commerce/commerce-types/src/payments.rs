//! The payment provider interface: authorize an amount, and later pay it out or refund it, in whole or in parts.
//!
//! Every call has an idempotency key that the order has committed beforehand, and is repeated until it succeeds. Card
//! and account details stay on the provider's own pages. [`Direct`] and [`Fake`] are the built-in providers.

pub use crate::error::PaymentError;

use crate::{
    charges::Charges,
    payouts::{AccountHolders, Payouts},
    provider_books::ProviderBooks,
    provider_events::ProviderEvents,
    saved_methods::SavedMethods,
    tax::Tax,
};
use auction::{AuctionId, Currency, Id, Money};
use std::time::Duration;

const DEFAULT_CALL_TIMEOUT: Duration = Duration::from_secs(10);

/// How much longer than usual a provider's calls may take. Timeouts around such a call grow by this much.
#[must_use]
pub fn extra_call_time(provider: &dyn Payments) -> Duration {
    provider.call_timeout().saturating_sub(DEFAULT_CALL_TIMEOUT)
}

/// A request to authorize a payment.
#[derive(Clone, Debug)]
pub struct AuthorizeRequest<'a> {
    /// The first of the lots that the payment covers.
    pub auction: &'a AuctionId,
    /// The buyer.
    pub buyer: &'a Id,
    /// The amount in minor units, including shipping.
    pub amount: Money,
    /// The currency.
    pub currency: Currency,
    /// The idempotency key. Repeating it must return the same result. A key always has the same amount and method.
    pub key: &'a str,
    /// The payment method, as the provider's page names it.
    pub method: &'a str,
}

/// A request to move part of a hold.
#[derive(Clone, Debug)]
pub struct TransferRequest<'a> {
    /// The provider's id of the hold.
    pub hold: &'a str,
    /// The idempotency key. Repeating it must move nothing more, however much later.
    pub key: &'a str,
    /// Names the lot. A lot has at most one payout from each hold.
    pub line: &'a str,
    /// The amount in ISO 4217 minor units.
    pub amount: Money,
    /// The currency.
    pub currency: Currency,
    /// The part of a payout that the operator keeps, as fees or to repay a debt, or of a reversal that the operator
    /// returns. The seller's account gains or loses `amount - commission`, which may be 0.
    pub commission: Money,
    /// The seller's payout account, if the provider is a card processor and the transfer is a payout.
    pub destination: &'a str,
}

/// A payment provider.
#[erased::boxed]
pub trait Payments: Send + Sync + 'static {
    /// The name that is stored with each payment, such as `stripe`. It must never change.
    fn name(&self) -> &'static str;
    /// Whether buyers pay sellers themselves, so that only the seller can confirm a payment.
    fn is_direct(&self) -> bool {
        false
    }
    /// How long one call to any of this provider's ports may take, with all its requests. A caller may give up
    /// sooner, so every call must be safe to cancel and repeat.
    fn call_timeout(&self) -> Duration {
        DEFAULT_CALL_TIMEOUT
    }
    /// Charges buyers. If it exists, `authorize` is not called.
    fn charges(&self) -> Option<&dyn Charges> {
        None
    }
    /// Saves cards. Without it, buyers pay each order on a payment page.
    fn saved_methods(&self) -> Option<&dyn SavedMethods> {
        None
    }
    /// Pays sellers from their balance.
    fn payouts(&self) -> Option<&dyn Payouts> {
        None
    }
    /// Checks the bank accounts that sellers enter for payouts by bank file.
    fn account_holders(&self) -> Option<&dyn AccountHolders> {
        None
    }
    /// Reads the operator's balance.
    fn books(&self) -> Option<&dyn ProviderBooks> {
        None
    }
    /// Calculates and records tax, if the site's settings choose that over their rate table.
    fn tax(&self) -> Option<&dyn Tax> {
        None
    }
    /// Reads the webhooks of the party with this name. The party that pays sellers may have a name of its own.
    fn events(&self, _party: &str) -> Option<&dyn ProviderEvents> {
        None
    }
    /// Authorizes the amount and returns the provider's id of the hold.
    async fn authorize(&self, _request: &AuthorizeRequest<'_>) -> Result<String, PaymentError> {
        Err(PaymentError::Declined)
    }
    /// Pays the seller from one hold. Like the next two, it returns the provider's id of the transfer, which may be empty.
    async fn pay_out(&self, _request: &TransferRequest<'_>) -> Result<String, PaymentError> {
        Err(PaymentError::Refused(
            "this provider makes no payout from a charge".into(),
        ))
    }
    /// Refunds the buyer.
    async fn refund(&self, request: &TransferRequest<'_>) -> Result<String, PaymentError>;
    /// Takes back all or part of a lot's payout, because the buyer is refunded. It must be refused if the seller no
    /// longer has the money, even if the provider would let their balance go negative.
    async fn reverse_payout(&self, _request: &TransferRequest<'_>) -> Result<String, PaymentError> {
        Err(PaymentError::Refused("this provider cannot reverse a payout".into()))
    }
    /// Pays out all of a hold that a release before 0.3.0 has made. Idempotent.
    async fn capture(&self, _hold: &str) -> Result<(), PaymentError> {
        Err(PaymentError::Unavailable)
    }
    /// Refunds all of a hold that a release before 0.3.0 has made. Idempotent.
    async fn release(&self, _hold: &str) -> Result<(), PaymentError> {
        Err(PaymentError::Unavailable)
    }
    /// Releases the hold made under `key`, if any. Releases before 0.3.0 could make a hold without recording it.
    async fn void(&self, _key: &str) -> Result<(), PaymentError> {
        Ok(())
    }
}

/// No provider: buyer and seller arrange payment themselves.
#[derive(Clone, Copy, Debug)]
pub struct Direct;

#[erased::boxed]
impl Payments for Direct {
    fn name(&self) -> &'static str {
        "direct"
    }
    fn is_direct(&self) -> bool {
        true
    }
    /// A transfer can only be left over from a provider that is no longer configured. It waits until that one is back.
    async fn pay_out(&self, _: &TransferRequest<'_>) -> Result<String, PaymentError> {
        Err(PaymentError::Unavailable)
    }
    async fn refund(&self, _: &TransferRequest<'_>) -> Result<String, PaymentError> {
        Err(PaymentError::Unavailable)
    }
    async fn reverse_payout(&self, _: &TransferRequest<'_>) -> Result<String, PaymentError> {
        Err(PaymentError::Unavailable)
    }
    async fn capture(&self, _: &str) -> Result<(), PaymentError> {
        Ok(())
    }
    async fn release(&self, _: &str) -> Result<(), PaymentError> {
        Ok(())
    }
}

/// For demos and tests. Authorizes every method except `declined` and moves no money.
#[derive(Clone, Copy, Debug)]
pub struct Fake;

#[erased::boxed]
impl Payments for Fake {
    fn name(&self) -> &'static str {
        "fake"
    }
    async fn authorize(&self, request: &AuthorizeRequest<'_>) -> Result<String, PaymentError> {
        if request.method == "declined" {
            return Err(PaymentError::Declined);
        }
        tracing::info!(auction = %request.auction, amount = request.amount, "simulated a payment: payments.provider is fake");
        Ok(format!("fake-{}", request.key))
    }
    async fn pay_out(&self, _: &TransferRequest<'_>) -> Result<String, PaymentError> {
        Ok(String::new())
    }
    async fn refund(&self, _: &TransferRequest<'_>) -> Result<String, PaymentError> {
        Ok(String::new())
    }
    async fn reverse_payout(&self, _: &TransferRequest<'_>) -> Result<String, PaymentError> {
        Ok(String::new())
    }
    async fn capture(&self, _: &str) -> Result<(), PaymentError> {
        Ok(())
    }
    async fn release(&self, _: &str) -> Result<(), PaymentError> {
        Ok(())
    }
}
