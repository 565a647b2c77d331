//! What a ban and the erasure of an account do to its sales and its records.

mod bids;
pub mod handles;
mod late_writes;
mod pre_bids;
mod restored;

pub(crate) use late_writes::DeleteLateRecords;
pub use late_writes::erase_late_writes;
pub use pre_bids::{pre_bid_auctions, withdraw_pre_bids};

use crate::processor;
use auction::{Action, Actor, AuctionId, AuctionView, Command, Id, Phase, Rights};
use commerce_core::{
    bidders::card_links,
    context::{Context, Operation, Transaction},
    jobs::{Job, JobAttempt, JobOutcome, RunJob},
    ports::Consistency,
    registry::Registry,
    seller_status::SellerStatus,
};
use commerce_orders::{
    debts, effects::ErasePurchases, erasure::erase_purchases, guests::party_ids, handover::hand_over, sellers,
};
use commerce_shows as shows;
use commerce_types::{
    error::{Error, Result},
    ids::{RoomId, system_actor},
};
use futures_util::{StreamExt as _, TryStreamExt as _, future::join_all, stream};
use marketplace::{
    account::{Account, AccountOp, Relations},
    outbox::{ACCOUNT_CHANGED, ACCOUNT_QUEUE},
};
use serde::{Deserialize, Serialize};
use std::time::Duration;

const MAX_CONCURRENT_READS: usize = 16;
/// How long a request works on an erasure before it leaves the rest to the job.
const ERASURE_WAIT: Duration = Duration::from_secs(3);

pub(crate) fn register(registry: &mut Registry) {
    registry
        .job::<AccountChanged>()
        .job::<bids::RemoveErasedBids>()
        .job::<pre_bids::ReviewBidder<false>>()
        .job::<pre_bids::ReviewBidder<true>>();
    registry.operation::<RefreshSeller>().operation::<EraseUser>();
    late_writes::register(registry);
    restored::register(registry);
}

/// Whether an account with this id was ever erased. Its strikes and ratings are still stored under the id.
#[erased::boxed]
pub async fn was_erased(cx: &Context, account: &Id) -> Result<bool> {
    let status = cx.records.get::<SellerStatus>(account, "").await?;
    Ok(status.is_some_and(|status| status.value.erased_ms.is_some()))
}

/// The auctions that the account lists as its own.
fn own_auctions(account: &Account) -> Vec<AuctionId> {
    let all = account.auctions.iter();
    let own = all.filter(|(_, entry)| entry.relations.any(Relations::SELLS));
    own.map(|(id, _)| id.clone()).collect()
}

async fn read_auctions(cx: &Context, ids: &[AuctionId]) -> Result<Vec<AuctionView>> {
    let reads: Vec<_> = ids
        .iter()
        .map(|id| cx.ports.cluster.auction(id, Consistency::Linearizable))
        .collect();
    let views: Vec<_> = stream::iter(reads).buffered(MAX_CONCURRENT_READS).try_collect().await?;
    Ok(views.into_iter().flatten().collect())
}

/// Whether an auction is scheduled or running.
pub(crate) fn is_open(view: &AuctionView) -> bool {
    !matches!(view.phase, Phase::Draft | Phase::Closed(_))
}

/// Written by the account's shard when the account is banned, unbanned or erased, and by a restore that repeats that.
#[derive(Serialize, Deserialize)]
struct AccountChanged {}

impl Job for AccountChanged {
    const TYPE: &'static str = ACCOUNT_CHANGED;

    fn queue(&self) -> String {
        ACCOUNT_QUEUE.into()
    }
}

#[erased::boxed]
impl RunJob for AccountChanged {
    async fn run(&self, cx: &Context, attempt: JobAttempt<'_>) -> Result<JobOutcome> {
        let erased = restored::finish_erasure(cx, attempt.partition).await;
        let banned = enforce_ban(cx, attempt.partition).await;
        erased.and(banned).map(|()| JobOutcome::Done)
    }
}

/// Copies the account's ban to its partition, and stops its shows and sales if it is banned or erased.
async fn enforce_ban(cx: &Context, seller: &Id) -> Result<()> {
    let status = cx.call(&RefreshSeller(seller.clone())).await?;
    if status.is_banned {
        commerce_core::bidders::reviews::request(cx, seller).await?;
        // Not `try_join`: a show's unavailable shard must not keep the seller's orders open.
        let (shows, sales) = tokio::join!(shows::end_all(cx, seller), stop_sales(cx, seller));
        return shows.and(sales).and(cancel_in_all_shards(cx, seller).await);
    }
    if status.erased_ms.is_some() && !has_account(cx, seller).await? {
        // A lot can open and sell between the erasure of the records and that of the account.
        let sales = sellers::cancel_unpaid(cx, seller).await;
        cancel_in_all_shards(cx, seller).await.and(sales)?;
    }
    Ok(())
}

async fn has_account(cx: &Context, user: &Id) -> Result<bool> {
    let account = cx.ports.cluster.account(user, AccountOp::Read).await?;
    Ok(account.is_ok_and(|account| !account.issuer.is_empty()))
}

/// Cancels the open auctions that the account does not list. Its list is bounded, and is written after the auction.
async fn cancel_in_all_shards(cx: &Context, seller: &Id) -> Result<()> {
    let cancel = |shard| async move {
        for view in cx.ports.cluster.unclosed_auctions(shard).await? {
            if view.definition.seller == *seller && is_open(&view) && RoomId::of(&view.id).auction().is_some() {
                // Read after the auction, which therefore cannot be that of a seller who has returned.
                let account = cx.ports.cluster.account(seller, AccountOp::Read).await?;
                if account.is_ok_and(|account| !account.issuer.is_empty() && account.ban_reason.is_none()) {
                    break;
                }
                cx.ports.cluster.submit(cancel_command(view.id)).await?;
            }
        }
        Ok::<(), Error>(())
    };
    let results = join_all((1..=cx.ports.cluster.shard_count()).map(cancel)).await;
    results.into_iter().collect()
}

/// Cancels a banned seller's open auctions and unpaid orders.
async fn stop_sales(cx: &Context, seller: &Id) -> Result<()> {
    if let Ok(account) = cx.ports.cluster.account(seller, AccountOp::Read).await? {
        cancel_open(cx, &own_auctions(&account)).await?;
    }
    sellers::cancel_unpaid(cx, seller).await
}

/// Cancels those of the auctions that are scheduled or running.
async fn cancel_open(cx: &Context, auctions: &[AuctionId]) -> Result<()> {
    let mut open = read_auctions(cx, auctions).await?;
    open.retain(is_open);
    for view in open {
        // The only possible rejection is that the auction has closed meanwhile, and its order is cancelled then.
        cx.ports.cluster.submit(cancel_command(view.id)).await?;
    }
    Ok(())
}

pub(crate) fn cancel_command(auction: AuctionId) -> Command {
    Command {
        auction,
        actor: Actor {
            rights: Rights::OPERATOR,
            ..system_actor()
        },
        id: Id::parse("seller-banned"),
        first_sent: None,
        action: Action::Cancel {
            reason: "The seller can no longer sell.".into(),
        },
    }
}

#[derive(Serialize, Deserialize)]
struct RefreshSeller(Id);

#[erased::boxed]
impl Operation for RefreshSeller {
    const NAME: &'static str = "seller.refresh";
    type Output = SellerStatus;

    fn partition(&self) -> &Id {
        &self.0
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<SellerStatus> {
        let status = SellerStatus::refresh(tx).await?;
        commerce_orders::staff::after_ban_change(tx, status).await?;
        Ok(status)
    }
}

fn unfinished_sales(count: u64) -> Error {
    Error::WrongState(format!(
        "the account has unfinished sales ({count}); deliver, refund or cancel them first"
    ))
}

/// Fails if the account's erasure would leave an auction, a leading bid, a sale, a charge or money behind.
#[erased::boxed]
pub async fn check_erasable(cx: &Context, account: &Account) -> Result<()> {
    let views = read_auctions(cx, &own_auctions(account)).await?;
    if let Some(AuctionView { id: auction, .. }) = views.iter().find(|view| is_open(view)) {
        let why = format!("auction {auction} is scheduled or running; cancel it or let it close first");
        return Err(Error::WrongState(why));
    }
    // A sale whose job has not run yet counts too.
    let handovers: Vec<_> = views.iter().map(|view| hand_over(cx, &view.id)).collect();
    let _: Vec<bool> = stream::iter(handovers)
        .buffered(MAX_CONCURRENT_READS)
        .try_collect()
        .await?;
    processor::cleanup::check_erasable(cx, &account.id).await?;
    for id in party_ids(cx, &account.id).await? {
        bids::check_not_leading(cx, &id).await?;
        match sellers::open_order_count(cx, &id).await? {
            0 => {}
            count => return Err(unfinished_sales(count)),
        }
        debts::check_withdrawals(cx, &id).await?;
        cx.call(&debts::CheckSettled(id)).await?;
    }
    Ok(())
}

/// Applies the erasure policy of every kind of record to an account and its claimed guests. Safe to repeat.
#[erased::boxed]
pub async fn erase_records(cx: &Context, account: &Id) -> Result<()> {
    // The account is last, because it lists the guests.
    let ids: Vec<Id> = party_ids(cx, account).await?.into_iter().rev().collect();
    for id in &ids {
        cx.call(&EraseUser(id.clone())).await?;
    }
    // The caller has ended the account's shows, but another may have been created since.
    shows::end_all(cx, account).await?;
    let finish = async {
        for id in &ids {
            erase_purchases(cx, id).await?;
        }
        Ok::<(), Error>(())
    };
    if let Ok(Err(error)) = tokio::time::timeout(ERASURE_WAIT, finish).await {
        tracing::debug!(%account, %error, "an erasure is left to its job");
    }
    Ok(())
}

/// Closes a partition to the sales of lots that have already opened, and deletes its records.
#[derive(Serialize, Deserialize)]
pub(crate) struct EraseUser(pub(crate) Id);

impl EraseUser {
    async fn close_partition(tx: &mut Transaction<'_>) -> Result<()> {
        let status = SellerStatus {
            erased_ms: Some(tx.now_ms()),
            ..SellerStatus::read(tx).await?
        };
        status.write(tx).await?;
        tx.schedule(&ErasePurchases {})?;
        bids::RemoveErasedBids::schedule(tx)?;
        commerce_identity::retention::start(tx).await?;
        card_links::unlink_later(tx).await?;
        commerce_core::seller_moderation::end_appointments_later(tx).await?;
        processor::cleanup::erase_customer(tx).await
    }

    fn delete_records(tx: &mut Transaction<'_>) {
        for kind in &tx.context().erased_kinds {
            tx.clear(kind);
        }
    }
}

#[erased::boxed]
impl Operation for EraseUser {
    const NAME: &'static str = "user.erase";
    type Output = ();

    fn partition(&self) -> &Id {
        &self.0
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        match sellers::open_orders(tx).await? {
            0 => {}
            count => return Err(unfinished_sales(count)),
        }
        debts::check_settled(tx).await?;
        EraseUser::close_partition(tx).await?;
        EraseUser::delete_records(tx);
        Ok(())
    }
}
