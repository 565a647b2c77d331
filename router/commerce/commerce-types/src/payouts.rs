//! The port that pays sellers from their balance. Amounts are in ISO 4217 minor units.
//!
//! A payout belongs to no charge, can finish or fail long after its call, and need not be reversible. The party that
//! pays sellers need not be the one that charges buyers.

use crate::{cards::ProviderResult, platform::ListingPage};
use auction::{Currency, Id, Money};
use serde::{Deserialize, Serialize};

/// A request to pay a seller from the operator's balance, and not from one charge.
#[derive(Clone, Debug)]
pub struct PayoutRequest<'a> {
    /// The seller.
    pub seller: &'a Id,
    /// The idempotency key. Repeating it must move nothing more, however much later, while its payout is among the
    /// seller's latest 100. The caller finds an older one with [`Payouts::payouts_to`], which it reads before each call.
    pub key: &'a str,
    /// The amount.
    pub amount: Money,
    /// The currency.
    pub currency: Currency,
    /// The seller's payout account.
    pub destination: &'a str,
}

/// The progress of a payout.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PayoutStatus {
    /// The provider has accepted it, and will report its end.
    Accepted,
    /// It has reached the seller's account. It can still fail later.
    Paid,
    /// It has failed for this reason, and the money is back in the operator's balance.
    Failed(String),
}

/// A payout as the provider has recorded it. Its JSON crosses between nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PayoutReport {
    /// The provider's id.
    pub id: String,
    /// [`PayoutRequest::key`].
    pub key: String,
    /// What was sent, before reversals.
    pub amount: Money,
    /// The part of `amount` that has been reversed.
    pub returned: Money,
    /// The currency.
    pub currency: Currency,
    /// Its progress.
    pub status: PayoutStatus,
    /// The Unix time at which the provider accepted it.
    pub created_ms: u64,
}

impl PayoutReport {
    /// What it has taken out of the operator's balance.
    #[must_use]
    pub fn net(&self) -> Money {
        match self.status {
            PayoutStatus::Accepted | PayoutStatus::Paid => self.amount.saturating_sub(self.returned),
            PayoutStatus::Failed(_) => 0,
        }
    }
}

/// Pays sellers. Every call may be repeated, also by two nodes at once.
#[erased::boxed]
pub trait Payouts: Send + Sync + 'static {
    /// Creates a seller's payout account, and returns its id. A repeat may create another.
    /// `PaymentError::Declined` means that sellers in this country cannot be paid.
    async fn create_payout_account(&self, seller: &Id, country: &str) -> ProviderResult<String>;

    /// The same with the seller's email address, if they have given one. `None` if the processor needs it.
    async fn open_payout_account(
        &self,
        seller: &Id,
        country: &str,
        _email: Option<&str>,
    ) -> ProviderResult<Option<String>> {
        self.create_payout_account(seller, country).await.map(Some)
    }

    /// Returns a URL that signs the seller in to the processor's pages for their account, once.
    async fn payout_dashboard_url(&self, account: &str) -> ProviderResult<String> {
        self.onboarding_url(account, "/").await
    }

    /// Returns the URL at which the seller completes that account. It returns to `return_path` on our site.
    async fn onboarding_url(&self, account: &str, return_path: &str) -> ProviderResult<String>;

    /// Whether the account can receive payouts.
    async fn is_payout_account_ready(&self, account: &str) -> ProviderResult<bool>;

    /// Pays a seller from the operator's balance. A repeat returns the payout's current state.
    async fn send(&self, request: &PayoutRequest<'_>) -> ProviderResult<PayoutReport>;

    /// Lists the payouts that `send` has made to a seller at or after a Unix time, oldest first.
    async fn payouts_to(&self, seller: &Id, since_ms: u64) -> ProviderResult<Vec<PayoutReport>>;

    /// Lists the sellers whose payouts have failed or were reversed at or after a Unix time. It finds what a lost webhook
    /// would have reported, and may list others too.
    async fn returned_payouts(&self, since_ms: u64, cursor: Option<&str>) -> ProviderResult<ListingPage<Id>>;

    /// What the operator's balance can pay out now. `None` if the provider does not report that.
    async fn available_funds(&self, _currency: Currency) -> ProviderResult<Option<Money>> {
        Ok(None)
    }

    /// The balance of a seller's account, which may be negative. `None` if the provider keeps no such balance.
    async fn account_balance(&self, _account: &str, _currency: Currency) -> ProviderResult<Option<i64>> {
        Ok(None)
    }
}

/// What a bank knows about an account. It has no `Debug`, so that a name cannot reach a log.
#[derive(Clone, PartialEq, Eq)]
pub enum HolderLookup {
    /// The holder's name, as the bank writes it.
    Found(String),
    /// The bank has no such account.
    NoAccount,
    /// The service cannot look up accounts at this bank.
    Unsupported,
}

/// Looks up the holders of Korean bank accounts.
#[erased::boxed]
pub trait AccountHolders: Send + Sync + 'static {
    /// `bank_code` is the three-digit KFTC code, and `number` has only digits.
    async fn holder_of(&self, bank_code: &str, number: &str) -> ProviderResult<HolderLookup>;
}
