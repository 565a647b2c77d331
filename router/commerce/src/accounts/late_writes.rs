//! Undoes what requests that were authorized before an erasure wrote after it.
//!
//! Such a request can schedule a show or a lot, follow a seller, or save a card or an e-mail address. Each of those
//! would go on acting for the account.
//!
//! The same person can sign up again at any moment, and gets the same id. Each step therefore reads what it will undo
//! before it checks that there is no account.

use super::{cancel_in_all_shards, has_account, sellers};
use crate::processor;
use auction::Id;
use commerce_core::{
    context::{Context, Operation, Transaction},
    follows::{Follower, Following},
    inbox::contact::Contact,
    jobs::{Job, JobAttempt, JobOutcome, RunJob},
    records::Page,
    registry::Registry,
    wallet::Wallet,
};
use commerce_identity::{retention, status::IdentityStatus};
use commerce_orders::bank::BankAccount;
use commerce_types::error::Result;
use marketplace::outbox::ACCOUNT_QUEUE;
use serde::{Deserialize, Serialize};

/// Longer than the rest of the erasure and a request that begins just before its end.
const DELAY_MS: u64 = 5 * 60_000;
const FOLLOWS_PER_READ: usize = 100;

pub(super) fn register(registry: &mut Registry) {
    registry.job::<EraseLateWrites>();
    registry
        .operation::<ScheduleLateErasure>()
        .operation::<DeleteLateRecords>();
}

/// Schedules the job. Call it before erasing the account itself: if that fails, the job does nothing.
#[erased::boxed]
pub async fn erase_late_writes(cx: &Context, account: &Id) -> Result<()> {
    cx.call(&ScheduleLateErasure(account.clone())).await
}

#[derive(Serialize, Deserialize)]
struct ScheduleLateErasure(Id);

#[erased::boxed]
impl Operation for ScheduleLateErasure {
    const NAME: &'static str = "user.schedule_late_erasure";
    type Output = ();

    fn partition(&self) -> &Id {
        &self.0
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        tx.schedule_at(&EraseLateWrites {}, tx.now_ms() + DELAY_MS)
    }
}

/// In the user's partition. It leaves a user alone who has signed in again.
#[derive(Serialize, Deserialize)]
struct EraseLateWrites {}

impl Job for EraseLateWrites {
    const TYPE: &'static str = "account.erase_late_writes";

    fn queue(&self) -> String {
        ACCOUNT_QUEUE.into()
    }
}

#[erased::boxed]
impl RunJob for EraseLateWrites {
    async fn run(&self, cx: &Context, attempt: JobAttempt<'_>) -> Result<JobOutcome> {
        let user = attempt.partition;
        if has_account(cx, user).await? {
            return Ok(JobOutcome::Done);
        }
        sellers::cancel_unpaid(cx, user).await?;
        cx.call(&DeleteLateRecords(user.clone())).await?;
        // Not `try_join`: one part's unavailable shard must not hold up the others.
        let (shows, auctions, follows) =
            tokio::join!(end_shows(cx, user), cancel_in_all_shards(cx, user), unfollow(cx, user));
        shows.and(auctions).and(follows).map(|()| JobOutcome::Done)
    }
}

async fn end_shows(cx: &Context, user: &Id) -> Result<()> {
    let shows = commerce_shows::possibly_open(cx, user).await?;
    if shows.is_empty() || has_account(cx, user).await? {
        return Ok(());
    }
    commerce_shows::end_each(cx, &shows).await
}

async fn unfollow(cx: &Context, user: &Id) -> Result<()> {
    loop {
        let follows = cx
            .records
            .list::<Following>(user, Page::first(FOLLOWS_PER_READ))
            .await?;
        for follow in &follows {
            let entry = match Id::parse(&follow.name) {
                Some(seller) => cx.records.get::<Follower>(&seller, user.as_str()).await?,
                None => None,
            };
            if has_account(cx, user).await? {
                return Ok(());
            }
            if let Some(entry) = entry {
                cx.records.delete_unchanged(&entry).await?;
            }
            cx.records.delete_unchanged(follow).await?;
        }
        if follows.len() < FOLLOWS_PER_READ {
            return Ok(());
        }
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) struct DeleteLateRecords(pub(crate) Id);

#[erased::boxed]
impl Operation for DeleteLateRecords {
    const NAME: &'static str = "user.delete_late_records";
    type Output = ();

    fn partition(&self) -> &Id {
        &self.0
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        // The records are read before the account, so they cannot be those of a new account.
        let has_wallet = tx.get::<Wallet>("").await?.is_some();
        let has_contact = tx.get::<Contact>("").await?.is_some();
        let has_identity = tx
            .get::<IdentityStatus>("")
            .await?
            .is_some_and(|status| status.latest.is_some());
        let has_bank_account = tx.get::<BankAccount>("").await?.is_some();
        if (has_wallet || has_bank_account || has_contact || has_identity)
            && !has_account(tx.context(), &self.0).await?
        {
            retention::start(tx).await?;
            processor::cleanup::erase_customer(tx).await?;
            tx.delete::<Wallet>("").await?;
            tx.delete::<BankAccount>("").await?;
            tx.delete::<Contact>("").await?;
        }
        Ok(())
    }
}
