//! Keeps an erased account from bidding.
//!
//! A leading bidder must wait, because an erasure would otherwise retract a binding bid. That check cannot see a bid in
//! flight, so a job then removes the leads and pre-bids that appear. Every shard is queried, because an account's list
//! of auctions is bounded, and is written after the bid.

use super::{pre_bids::withdraw_pre_bid, read_auctions};
use auction::{ApprovalStatus, AuctionView, Id, Phase};
use commerce_core::{
    bidders::restored_leads::{removal, remove_leads_over_limit},
    context::{Context, Transaction},
    jobs::{Job, JobAttempt, JobOutcome, RunJob},
    seller_status::SellerStatus,
};
use commerce_orders::erasure::erase_purchases;
use commerce_types::error::{Error, Result};
use futures_util::future::{join_all, try_join_all};
use serde::{Deserialize, Serialize};

/// The job's first delay. The account itself is erased just after its records.
const FIRST_DELAY_MS: u64 = 1_000;
/// Longer than any request takes to commit or time out.
const IN_FLIGHT_MAX_MS: u64 = 60_000;

/// The auctions of a shard that `bidder` leads, or on which they have a pre-bid.
async fn active_bids(cx: &Context, shard: u32, bidder: &Id) -> Result<Vec<AuctionView>> {
    let ids = cx.ports.cluster.active_bids(shard, bidder).await?;
    read_auctions(cx, &ids).await
}

/// A pause can last forever, and a banned bidder's bid is unwanted, so neither delays an erasure.
fn is_binding_lead(view: &AuctionView, bidder: &Id) -> bool {
    let mut statuses = view.bidders.iter();
    let is_banned = statuses.any(|(user, status)| user == bidder && matches!(status, ApprovalStatus::Banned { .. }));
    view.phase == Phase::Live && view.leader.as_ref() == Some(bidder) && !is_banned
}

/// Fails while `bidder` leads a live auction.
pub(super) async fn check_not_leading(cx: &Context, bidder: &Id) -> Result<()> {
    let shards = 1..=cx.ports.cluster.shard_count();
    let reads: Vec<_> = shards.map(|shard| active_bids(cx, shard, bidder)).collect();
    let views = try_join_all(reads).await?;
    let Some(view) = views.iter().flatten().find(|view| is_binding_lead(view, bidder)) else {
        return Ok(());
    };
    let why = format!(
        "the account leads auction {}; wait until it is outbid or the auction closes",
        view.id
    );
    Err(Error::WrongState(why))
}

/// Removes an erased user's leading bids and pre-bids. One shard's failure does not cancel the others.
async fn remove_all(cx: &Context, bidder: &Id) -> Result<()> {
    let shards = 1..=cx.ports.cluster.shard_count();
    let removals: Vec<_> = shards.map(|shard| remove_in_shard(cx, shard, bidder)).collect();
    join_all(removals).await.into_iter().collect()
}

async fn remove_in_shard(cx: &Context, shard: u32, bidder: &Id) -> Result<()> {
    for view in active_bids(cx, shard, bidder).await? {
        if matches!(view.phase, Phase::Draft | Phase::Scheduled) {
            withdraw_pre_bid(cx, bidder, &view.id).await?;
        }
        // Also for a pre-bid, whose lot may have opened meanwhile. A rejection means that the user does not lead.
        let verdict = cx.ports.cluster.submit(removal(&view.id, bidder.clone())).await?;
        if verdict.outcome.is_ok() {
            remove_leads_over_limit(cx, &view.id).await?;
        }
    }
    Ok(())
}

/// In an erased user's partition. It runs at doubling intervals until no bid can be in flight.
#[derive(Serialize, Deserialize)]
pub(super) struct RemoveErasedBids {}

impl RemoveErasedBids {
    pub(super) fn schedule(tx: &mut Transaction<'_>) -> Result<()> {
        tx.schedule_at(&RemoveErasedBids {}, tx.now_ms() + FIRST_DELAY_MS)
    }
}

impl Job for RemoveErasedBids {
    const TYPE: &'static str = "bidder.remove_bids";

    fn queue(&self) -> String {
        "erasure".into()
    }
}

#[erased::boxed]
impl RunJob for RemoveErasedBids {
    async fn run(&self, cx: &Context, attempt: JobAttempt<'_>) -> Result<JobOutcome> {
        let user = attempt.partition;
        let started_ms = cx.now_ms();
        let stored = cx.records.get::<SellerStatus>(user, "").await?;
        let status = stored.map(|stored| stored.value).unwrap_or_default();
        if status.has_left(cx, user).await? {
            let removed = remove_all(cx, user).await;
            // A win may have been indexed between the erasure of the records and that of the account.
            erase_purchases(cx, user).await?;
            removed?;
        }
        let elapsed_ms = started_ms.saturating_sub(status.erased_ms.unwrap_or(0));
        Ok(if elapsed_ms < IN_FLIGHT_MAX_MS {
            JobOutcome::RunAt(started_ms + elapsed_ms.max(FIRST_DELAY_MS))
        } else {
            JobOutcome::Done
        })
    }
}
