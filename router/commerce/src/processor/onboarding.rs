//! Creates a seller's payout account, and tracks whether it can receive payouts.
//!
//! Two reads of the processor can commit in the wrong order. Every commit that changes the readiness therefore schedules
//! [`RefreshAccount`], which reads it again, so the last read always follows the last write.

use super::{DAY_MS, QUEUE, REFRESH_TIMEOUT, next_poll_ms, require_cards};
use async_trait::async_trait;
use auction::Id;
use commerce_core::{
    context::{Context, Operation, Transaction},
    jobs::{Job, JobAttempt, JobOutcome},
    payout_accounts::PayoutAccount,
    registry::Registry,
};
use commerce_orders::provider::release_payouts;
use commerce_types::{
    error::{Error, Result},
    payments::PaymentError,
};
use serde::{Deserialize, Serialize};

/// How long an incomplete account is polled after the last sign of activity.
const POLL_PERIOD_MS: u64 = 30 * DAY_MS;

pub(super) fn register(registry: &mut Registry) {
    registry.operation::<ChangeAccount>().job::<RefreshAccount>();
}

async fn change(cx: &Context, seller: &Id, change: AccountChange) -> Result<Option<PayoutAccount>> {
    let seller = seller.clone();
    cx.call(&ChangeAccount { seller, change }).await
}

/// Returns the URL at which the seller completes their payout account. `country` applies only if they have none yet.
#[erased::boxed]
pub async fn start(cx: &Context, seller: &Id, country: &str, return_path: &str) -> Result<String> {
    let cards = require_cards(cx)?;
    let id = match PayoutAccount::of(cx, seller).await? {
        Some(account) => account.id,
        None => match cards.create_payout_account(seller, country).await {
            Err(PaymentError::Declined) => {
                let why = format!("the payment provider refused to create a payout account in {country}");
                return Err(Error::invalid("country", why));
            }
            created => created?,
        },
    };
    let stored = change(cx, seller, AccountChange::Onboard(id.clone())).await?;
    let id = stored.map_or(id, |account| account.id);
    Ok(cards.onboarding_url(&id, return_path).await?)
}

/// Reads the account's readiness from the processor, and stores it. If that is slow or fails, the account is returned
/// as it is.
#[erased::boxed]
pub async fn refresh(cx: &Context, seller: &Id, account: PayoutAccount) -> PayoutAccount {
    match tokio::time::timeout(REFRESH_TIMEOUT, sync_readiness(cx, seller, &account)).await {
        Ok(Ok(is_ready)) => PayoutAccount { is_ready, ..account },
        Ok(Err(_)) | Err(_) => account,
    }
}

/// Schedules a read of the account's readiness.
pub(super) async fn refresh_soon(cx: &Context, seller: &Id) -> Result<()> {
    change(cx, seller, AccountChange::Refresh).await.map(drop)
}

async fn sync_readiness(cx: &Context, seller: &Id, account: &PayoutAccount) -> Result<bool> {
    let is_ready = require_cards(cx)?.is_payout_account_ready(&account.id).await?;
    if is_ready != account.is_ready {
        let id = account.id.clone();
        change(cx, seller, AccountChange::SetReady { id, is_ready }).await?;
    }
    Ok(is_ready)
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum AccountChange {
    /// Stores this id, unless the seller has an account. The loser of a race stays empty at the processor.
    Onboard(String),
    SetReady {
        id: String,
        is_ready: bool,
    },
    Refresh,
}

#[derive(Serialize, Deserialize)]
struct ChangeAccount {
    seller: Id,
    change: AccountChange,
}

#[async_trait]
impl Operation for ChangeAccount {
    const NAME: &'static str = "payout_account.change";
    type Output = Option<PayoutAccount>;

    fn partition(&self) -> &Id {
        &self.seller
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<Option<PayoutAccount>> {
        let now_ms = tx.now_ms();
        let (account, due_ms) = match (&self.change, tx.get::<PayoutAccount>("").await?) {
            (AccountChange::Onboard(id), None) => {
                let (id, is_ready) = (id.clone(), false);
                (PayoutAccount { id, is_ready }, next_poll_ms(now_ms, now_ms))
            }
            (&AccountChange::SetReady { ref id, is_ready }, Some(account)) if account.id == *id => {
                (PayoutAccount { is_ready, ..account }, now_ms)
            }
            (_, Some(account)) => (account, now_ms),
            (_, None) => return Ok(None),
        };
        tx.put("", &account).await?;
        tx.schedule_at(&RefreshAccount { started_ms: now_ms }, due_ms)?;
        Ok(Some(account))
    }
}

/// Polls an incomplete account, and releases the payouts that wait for it once it is ready.
#[derive(Serialize, Deserialize)]
struct RefreshAccount {
    started_ms: u64,
}

#[async_trait]
impl Job for RefreshAccount {
    const TYPE: &'static str = "payout_account.refresh";

    fn queue(&self) -> String {
        QUEUE.into()
    }

    async fn run(&self, cx: &Context, attempt: JobAttempt<'_>) -> Result<JobOutcome> {
        let seller = attempt.partition;
        let Some(account) = PayoutAccount::of(cx, seller).await? else {
            return Ok(JobOutcome::Done);
        };
        if sync_readiness(cx, seller, &account).await? {
            release_payouts(cx, seller).await?;
        } else if cx.now_ms() < self.started_ms + POLL_PERIOD_MS {
            return Ok(JobOutcome::RunAt(next_poll_ms(self.started_ms, cx.now_ms())));
        }
        Ok(JobOutcome::Done)
    }
}
