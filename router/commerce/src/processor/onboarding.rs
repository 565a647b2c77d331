//! Creates a seller's payout account, tracks whether it can receive payouts, and lets an operator reset it.
//!
//! Two reads of the processor can commit in the wrong order. Every commit that changes the readiness therefore schedules
//! [`RefreshAccount`], which reads it again, so the last read always follows the last write.

use super::{DAY_MS, QUEUE, REFRESH_TIMEOUT, next_poll_ms, require_payouts};
use auction::Id;
use commerce_core::{
    context::{Context, Operation, Transaction},
    jobs::{Job, JobAttempt, JobOutcome, RunJob},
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
    registry.operation::<ChangeAccount>().operation::<ResetAccount>();
    registry.job::<RefreshAccount>();
}

async fn change(cx: &Context, seller: &Id, change: AccountChange) -> Result<Option<PayoutAccount>> {
    let seller = seller.clone();
    cx.call(&ChangeAccount { seller, change }).await
}

/// What a new payout account is created with.
pub struct NewAccount {
    /// The seller's country, as an ISO 3166-1 alpha-2 code.
    pub country: String,
    /// The seller's email address. It is passed to the processor, and not stored.
    pub email: Option<String>,
}

/// Returns the URL at which the seller completes their payout account. `new` applies only if they have none yet.
#[erased::boxed]
pub async fn start(cx: &Context, seller: &Id, new: &NewAccount, return_path: &str) -> Result<String> {
    if cx.pays_by_bank_file() {
        return Err(Error::WrongState(
            "this site pays sellers by bank transfer; enter a bank account".into(),
        ));
    }
    let payouts = require_payouts(cx)?;
    // An id that was read here is never written back, because that could undo a concurrent reset.
    let next = match PayoutAccount::of(cx, seller).await? {
        Some(_) => AccountChange::Refresh,
        None => AccountChange::Onboard(create(cx, seller, new).await?),
    };
    let was_reset = || Error::Stale("the payout account has just been reset; try again".into());
    let account = change(cx, seller, next).await?.ok_or_else(was_reset)?;
    Ok(payouts.onboarding_url(&account.id, return_path).await?)
}

async fn create(cx: &Context, seller: &Id, new: &NewAccount) -> Result<String> {
    match require_payouts(cx)?
        .open_payout_account(seller, &new.country, new.email.as_deref())
        .await
    {
        Ok(Some(id)) => Ok(id),
        Ok(None) => Err(Error::invalid(
            "email",
            "the payment provider needs it for a new payout account",
        )),
        Err(PaymentError::Declined) => {
            let why = format!("the payment provider cannot pay this site's sellers in {}", new.country);
            Err(Error::invalid("country", why))
        }
        Err(PaymentError::Refused(_)) => Err(Error::Unavailable(
            "the payment provider does not let this site create payout accounts; its operator's log has the reason"
                .into(),
        )),
        Err(error) => Err(error.into()),
    }
}

/// Returns a URL that signs the seller in to the processor's pages for their account, which must be ready.
#[erased::boxed]
pub async fn dashboard_url(cx: &Context, seller: &Id) -> Result<String> {
    let payouts = require_payouts(cx)?;
    let account = PayoutAccount::of(cx, seller).await?.filter(|account| account.is_ready);
    let account = account.ok_or_else(|| Error::WrongState("the payout account is not ready".into()))?;
    Ok(payouts.payout_dashboard_url(&account.id).await?)
}

/// Forgets a seller's account if its id is `account`, so that they can create another. Returns whether it did.
/// The account stays at the processor with its balance, so earlier payouts can still be reversed.
#[erased::boxed]
pub async fn reset(cx: &Context, seller: &Id, account: &str) -> Result<bool> {
    let (seller, account) = (seller.clone(), account.to_owned());
    cx.call(&ResetAccount { seller, account }).await
}

/// Reads the account's readiness from the processor, and stores it. If that is slow or fails, the account is returned
/// as it is.
#[erased::boxed]
pub async fn refresh(cx: &Context, seller: &Id, account: PayoutAccount) -> PayoutAccount {
    if cx.pays_by_bank_file() {
        return account;
    }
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
    let is_ready = require_payouts(cx)?.is_payout_account_ready(&account.id).await?;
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

#[erased::boxed]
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

#[derive(Serialize, Deserialize)]
struct ResetAccount {
    seller: Id,
    account: String,
}

#[erased::boxed]
impl Operation for ResetAccount {
    const NAME: &'static str = "payout_account.reset";
    type Output = bool;

    fn partition(&self) -> &Id {
        &self.seller
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<bool> {
        match tx.get::<PayoutAccount>("").await? {
            None => Ok(false),
            Some(stored) if stored.id == self.account => tx.delete::<PayoutAccount>("").await.map(|()| true),
            Some(_) => Err(Error::Stale("the seller has another payout account".into())),
        }
    }
}

/// Polls an incomplete account, and releases the payouts that wait for it once it is ready.
#[derive(Serialize, Deserialize)]
struct RefreshAccount {
    started_ms: u64,
}

impl Job for RefreshAccount {
    const TYPE: &'static str = "payout_account.refresh";

    fn queue(&self) -> String {
        QUEUE.into()
    }
}

#[erased::boxed]
impl RunJob for RefreshAccount {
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
