//! What the workload needs of a processor's stand-in. The stand-in for Stripe lends its names for cards and faults.

use crate::run::{marketplace::orders::OrderClient, plan::Payments, testbed::Environment};
use anyhow::Result;
use client::Session;
use fake_stripe::{Card, DisputeStatus, FakeStripe, Faults};
use judge::history::{ProviderCharge, ProviderMovement};
use std::collections::{BTreeMap, HashMap};

/// The records of the processor, and of the bank if that pays the sellers.
pub(crate) struct ProviderBooks {
    pub(crate) charges: Vec<ProviderCharge>,
    /// The payouts from each seller's balance.
    pub(crate) credits: HashMap<String, Vec<ProviderMovement>>,
    /// The operator's balance at the processor, without their own deposit.
    pub(crate) balance: i64,
    /// The position of the next movement.
    pub(crate) position: usize,
    pub(crate) faults: BTreeMap<String, u64>,
    pub(crate) errors: BTreeMap<String, u64>,
}

#[erased::boxed]
pub(super) trait Provider: Send + Sync {
    fn configure(&self, spec: &Payments, environment: &mut Environment);

    fn send_webhooks_to(&self, nodes: &[String]);

    fn set_faults(&self, faults: Faults);

    fn expire_keys(&self);

    /// Gives a seller an account for their payouts.
    async fn onboard(&self, client: &OrderClient, seller: &Session) -> Result<()>;

    /// Pays or saves a card, and returns whether the user sees a success.
    async fn submit_page(&self, client: &OrderClient, user: &Session, url: &str, card: Card) -> Result<bool>;

    /// Opens or decides a chargeback of the charge with this total.
    fn set_dispute(&self, total: u64, status: DisputeStatus) -> Result<()>;

    /// Does the staff's part of the payouts until it is dropped. Returns at once if they have none.
    async fn pay_sellers(&self, client: &OrderClient, operator: &Session) -> Result<()>;

    fn books(&self) -> ProviderBooks;

    /// For the faults and schemes that only this stand-in has.
    fn as_stripe(&self) -> Option<&FakeStripe>;
}
