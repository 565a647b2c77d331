//! Who keeps a buyer's money until the seller has delivered.
//!
//! `Payments` is all that an edge asks of a provider: to hold an amount, and later to pay it out or give it back. A hold is asked for
//! before the order hears of it (`http::orders`), under a key made of auction and offer, so that asking again can't hold twice; a provider
//! must honour that. Here are the two that need nobody: `Direct`, where people see to it themselves, and `Fake`, for demos and tests.
//!
//! Deliberately absent: cards, accounts and their numbers, which a provider's own page takes.

use async_trait::async_trait;
use auction::{AuctionId, Currency, Id, Money};

/// What is to be held.
#[derive(Clone, Debug)]
pub struct Owed<'a> {
    /// For which auction's item.
    pub auction: &'a AuctionId,
    /// Who pays.
    pub buyer: &'a Id,
    /// How much.
    pub amount: Money,
    /// Of which money.
    pub currency: Currency,
    /// The same each time that this is asked: whoever asked before gets the same hold.
    pub key: &'a str,
    /// What the buyer chose to pay with, as the provider's page calls it.
    pub method: &'a str,
}

/// Why money isn't held, paid out or given back.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unpaid {
    /// The buyer's bank, or the like, says no.
    #[error("declined")]
    Declined,
    /// Nobody knows: ask again.
    #[error("the provider gives no answer")]
    Unavailable,
}

/// A payment provider.
#[async_trait]
pub trait Payments: Send + Sync + 'static {
    /// Holds the amount; what the provider calls it.
    async fn hold(&self, owed: &Owed<'_>) -> Result<String, Unpaid>;
    /// Pays it out to the seller. Done before: nothing happens.
    async fn settle(&self, hold: &str) -> Result<(), Unpaid>;
    /// Gives it back to the buyer. Done before: nothing happens.
    async fn release(&self, hold: &str) -> Result<(), Unpaid>;
    /// Gives back what is held under a key, if anything: of an offer that ended unpaid, whose order may not have heard of the hold.
    async fn void(&self, key: &str) -> Result<(), Unpaid>;
}

/// Buyer and seller see to it themselves.
#[derive(Clone, Copy, Debug)]
pub struct Direct;

#[async_trait]
impl Payments for Direct {
    async fn hold(&self, _owed: &Owed<'_>) -> Result<String, Unpaid> {
        Ok(String::new())
    }
    async fn settle(&self, _hold: &str) -> Result<(), Unpaid> {
        Ok(())
    }
    async fn release(&self, _hold: &str) -> Result<(), Unpaid> {
        Ok(())
    }
    async fn void(&self, _key: &str) -> Result<(), Unpaid> {
        Ok(())
    }
}

/// Holds whatever it is asked to, but for the method `declined`. No money moves.
#[derive(Clone, Copy, Debug)]
pub struct Fake;

#[async_trait]
impl Payments for Fake {
    async fn hold(&self, owed: &Owed<'_>) -> Result<String, Unpaid> {
        if owed.method == "declined" {
            return Err(Unpaid::Declined);
        }
        tracing::info!(auction = %owed.auction, amount = owed.amount, "a hold that is none: payments.provider is fake");
        Ok(format!("fake-{}", owed.key))
    }
    async fn settle(&self, _hold: &str) -> Result<(), Unpaid> {
        Ok(())
    }
    async fn release(&self, _hold: &str) -> Result<(), Unpaid> {
        Ok(())
    }
    async fn void(&self, _key: &str) -> Result<(), Unpaid> {
        Ok(())
    }
}
