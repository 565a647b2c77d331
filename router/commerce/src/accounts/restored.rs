//! Repeats an erasure that a restore has undone.
//!
//! The restore erases the account itself, and leaves a [`PendingErasure`] and the job `account.changed`. The user may
//! have had running auctions and unfinished sales at the restored time. A request would be refused then, but this
//! erasure has already been promised. So those are stopped as for a ban, and paid orders are left to the operator.

use super::{EraseUser, cancel_open, handles, has_account};
use auction::{AuctionId, Id};
use commerce_core::{
    context::{Context, Operation, Transaction},
    records::{Erasure, Export, RecordKind, Retention},
    registry::Registry,
    wallet::Wallet,
};
use commerce_orders::sellers;
use commerce_shows as shows;
use commerce_types::error::Result;
use marketplace::account::{AccountOp, LinkOp};
use serde::{Deserialize, Serialize};

pub(super) fn register(registry: &mut Registry) {
    registry.kind::<PendingErasure>().operation::<RepeatErasure>();
}

/// In the partition of an erased account or claimed guest. `raft_store::recovery::revocations` writes it.
#[derive(Serialize, Deserialize)]
struct PendingErasure {
    /// The handle and the linked identities that still point to the account.
    aliases: Vec<Id>,
    /// The auctions that the account listed as its own.
    auctions: Vec<AuctionId>,
}

impl RecordKind for PendingErasure {
    const KIND: &'static str = "pending_erasure";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("the account is erased");
    const ERASURE: Erasure = Erasure::Delete;
    const RETENTION: Retention = Retention::Until("the erasure has been repeated");
}

/// Completes the user's pending erasure, if there is one.
pub(super) async fn finish_erasure(cx: &Context, user: &Id) -> Result<()> {
    let Some(pending) = cx.records.get::<PendingErasure>(user, "").await? else {
        return Ok(());
    };
    let step = |is_last| RepeatErasure {
        user: user.clone(),
        is_last,
    };
    // This needs no other shard, so no card is charged for a lot that closes while the rest is being retried.
    cx.call(&step(false)).await?;
    let handle = pending
        .value
        .aliases
        .iter()
        .find(|alias| alias.as_str().starts_with("h-"));
    let elsewhere = async {
        if !has_account(cx, user).await? {
            handles::detach_all(cx, user, handle).await?;
        }
        for alias in &pending.value.aliases {
            let (to, from) = (None, Some(user.clone()));
            let release = AccountOp::Link(LinkOp::SetAlias { to, from });
            // The only possible rejection is that the alias is gone.
            drop(cx.ports.cluster.account(alias, release).await?);
        }
        match cx.erasure_hook {
            Some(erase) => erase(cx, user).await,
            None => Ok(()),
        }
    };
    // Not `try_join`: one part's unavailable shard must not hold up the others.
    let (shows, auctions, orders, elsewhere) = tokio::join!(
        shows::end_all(cx, user),
        cancel_open(cx, &pending.value.auctions),
        sellers::cancel_unpaid(cx, user),
        elsewhere
    );
    shows.and(auctions).and(orders).and(elsewhere)?;
    cx.call(&step(true)).await
}

/// Closes the partition and deletes the wallet. The last step deletes the other records, which list the user's shows.
#[derive(Serialize, Deserialize)]
struct RepeatErasure {
    user: Id,
    is_last: bool,
}

#[erased::boxed]
impl Operation for RepeatErasure {
    const NAME: &'static str = "user.repeat_erasure";
    type Output = ();

    fn partition(&self) -> &Id {
        &self.user
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        if tx.get::<PendingErasure>("").await?.is_none() {
            return Ok(());
        }
        EraseUser::close_partition(tx).await?;
        if self.is_last {
            EraseUser::delete_records(tx);
        } else {
            tx.clear(Wallet::KIND);
        }
        Ok(())
    }
}
