//! Deletes cards and customers at the processor, once no charge needs them.
//!
//! A charge names its card when it starts, and the processor may be called much later. Deleting the card in between
//! would let the buyer escape the charge.

use super::{DAY_MS, MINUTE_MS, QUEUE, require_saved_methods};
use auction::Id;
use commerce_core::{
    context::{Context, Transaction},
    jobs::{Job, JobAttempt, JobOutcome, RunJob},
    registry::Registry,
    wallet::{CardProvider, Unused, Wallet},
};
use commerce_orders::lists::purchases;
use commerce_types::error::{Error, Result};
use order_model::Order;
use serde::{Deserialize, Serialize};

/// The time for a handover that has read the wallet to commit its charge, and to list the order as a purchase.
const GRACE_MS: u64 = 10 * MINUTE_MS;
/// How often a deletion checks whether its processor is configured again.
const PROVIDER_RECHECK_MS: u64 = 7 * DAY_MS;
const PURCHASES_PER_READ: usize = 100;

pub(super) fn register(registry: &mut Registry) {
    registry.job::<DetachCard>().job::<DeleteCustomer>();
}

/// Schedules the deletion of an object that belongs to the transaction's partition.
pub(super) fn schedule(tx: &mut Transaction<'_>, provider: CardProvider, unused: Unused) -> Result<()> {
    let due_ms = tx.now_ms() + GRACE_MS;
    match unused {
        Unused::Card(card) => tx.schedule_at(&DetachCard { card, provider }, due_ms),
        Unused::Customer(customer) => tx.schedule_at(&DeleteCustomer { customer, provider }, due_ms),
    }
}

/// Fails while a saved card of the account is being charged. An erasure deletes the list of purchases, after which no
/// job could wait for that charge.
pub(crate) async fn check_erasable(cx: &Context, account: &Id) -> Result<()> {
    if Wallet::stored(cx, account).await?.customer.is_some() && is_being_charged(cx, account).await? {
        let why = "a charge of the account's card is in progress; try again once it has finished";
        return Err(Error::WrongState(why.into()));
    }
    Ok(())
}

/// Schedules the deletion of the customer, with its cards, in the transaction that erases the wallet.
pub(crate) async fn erase_customer(tx: &mut Transaction<'_>) -> Result<()> {
    let Wallet { provider, customer, .. } = tx.get::<Wallet>("").await?.unwrap_or_default();
    customer.map_or(Ok(()), |customer| schedule(tx, provider, Unused::Customer(customer)))
}

fn is_charging_saved_card(order: &Order) -> bool {
    let mut pending = order.pending_authorizations().into_iter();
    pending.any(|payment| !order.payments[payment].is_on_page())
}

/// Whether one of the user's orders waits for the result of charging a saved card.
async fn is_being_charged(cx: &Context, user: &Id) -> Result<bool> {
    let mut before = None;
    loop {
        let lines = purchases(cx, user, before.as_deref(), PURCHASES_PER_READ).await?;
        if lines.iter().any(|line| is_charging_saved_card(&line.order)) {
            return Ok(true);
        }
        match lines.get(PURCHASES_PER_READ - 1) {
            Some(last) => before = Some(last.cursor.clone()),
            None => return Ok(false),
        }
    }
}

#[derive(Serialize, Deserialize)]
struct DetachCard {
    card: String,
    #[serde(default, skip_serializing_if = "CardProvider::is_default")]
    provider: CardProvider,
}

impl Job for DetachCard {
    const TYPE: &'static str = "wallet.detach_card";

    fn queue(&self) -> String {
        QUEUE.into()
    }

    fn key(&self) -> String {
        self.card.clone()
    }
}

#[erased::boxed]
impl RunJob for DetachCard {
    async fn run(&self, cx: &Context, attempt: JobAttempt<'_>) -> Result<JobOutcome> {
        if !self.provider.is_usable(cx) {
            return Ok(JobOutcome::RunAt(cx.now_ms() + PROVIDER_RECHECK_MS));
        }
        // A processor may give a card that is saved again its old id.
        if Wallet::of(cx, attempt.partition).await?.has_card(&self.card) {
            return Ok(JobOutcome::Done);
        }
        if is_being_charged(cx, attempt.partition).await? {
            return Ok(JobOutcome::RunAt(cx.now_ms() + GRACE_MS));
        }
        require_saved_methods(cx)?.remove_card(&self.card).await?;
        Ok(JobOutcome::Done)
    }
}

#[derive(Serialize, Deserialize)]
struct DeleteCustomer {
    customer: String,
    #[serde(default, skip_serializing_if = "CardProvider::is_default")]
    provider: CardProvider,
}

impl Job for DeleteCustomer {
    const TYPE: &'static str = "wallet.delete_customer";

    fn queue(&self) -> String {
        QUEUE.into()
    }

    fn key(&self) -> String {
        self.customer.clone()
    }
}

#[erased::boxed]
impl RunJob for DeleteCustomer {
    async fn run(&self, cx: &Context, attempt: JobAttempt<'_>) -> Result<JobOutcome> {
        if !self.provider.is_usable(cx) {
            return Ok(JobOutcome::RunAt(cx.now_ms() + PROVIDER_RECHECK_MS));
        }
        // A lot may have closed during the erasure.
        if is_being_charged(cx, attempt.partition).await? {
            return Ok(JobOutcome::RunAt(cx.now_ms() + GRACE_MS));
        }
        require_saved_methods(cx)?.delete_customer(&self.customer).await?;
        Ok(JobOutcome::Done)
    }
}
