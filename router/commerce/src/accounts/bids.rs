//! Keeps an erased account from bidding.
//!
//! A leading bidder must wait, because an erasure would otherwise retract a binding bid. That check cannot see a bid in
//! flight, so a job then removes the leads and pre-bids that appear. Every shard is queried, because an account's list
//! of auctions is bounded, and is written after the bid.
//!
//! A shard no longer lists a lot once the bid is removed, but the lead that this restores must still be checked. Each
//! lot therefore gets a job of its own, which is retried until both steps are done.

use super::{pre_bids::withdraw_pre_bid, read_auctions};
use auction::{ApprovalStatus, AuctionId, AuctionView, Id, Phase};
use commerce_core::{
    bidders::restored_leads::{removal, remove_leads_over_limit},
    context::{Context, Transaction},
    jobs::{Job, JobAttempt, JobOutcome, RunJob, scheduling_write},
    ports::Consistency,
    seller_status::SellerStatus,
};
use commerce_orders::erasure::erase_purchases;
use commerce_types::error::{Cause, Error, Result};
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
    Err(Error::WrongState(why).because(Cause::EraseLeading))
}

/// Schedules the removal of an erased user's leading bids and pre-bids. One shard's failure does not cancel the others.
async fn schedule_removals(cx: &Context, bidder: &Id) -> Result<()> {
    let shards = 1..=cx.ports.cluster.shard_count();
    let scans: Vec<_> = shards.map(|shard| schedule_in_shard(cx, shard, bidder)).collect();
    join_all(scans).await.into_iter().collect()
}

async fn schedule_in_shard(cx: &Context, shard: u32, bidder: &Id) -> Result<()> {
    for lot in cx.ports.cluster.active_bids(shard, bidder).await? {
        let job = scheduling_write(&RemoveErasedBids { lot: Some(lot) }, cx.now_ms())?;
        cx.records.commit(bidder, vec![job]).await?;
    }
    Ok(())
}

async fn remove_from_lot(cx: &Context, bidder: &Id, lot: &AuctionId, has_left: bool) -> Result<()> {
    let Some(view) = cx.ports.cluster.auction(lot, Consistency::Linearizable).await? else {
        return Ok(());
    };
    if has_left {
        if matches!(view.phase, Phase::Draft | Phase::Scheduled) {
            withdraw_pre_bid(cx, bidder, lot).await?;
        }
        // Also for a pre-bid, whose lot may have opened meanwhile. A rejection means that the user does not lead.
        cx.ports.cluster.submit(removal(lot, bidder.clone())).await?;
    }
    // An earlier attempt may have removed the bid, even if the user has since signed up again.
    remove_leads_over_limit(cx, lot).await.map(drop)
}

/// In an erased user's partition.
#[derive(Serialize, Deserialize)]
pub(super) struct RemoveErasedBids {
    /// The lot whose bids to remove. Without one, the job scans all shards at doubling intervals until no bid can be in
    /// flight. A node that does not know this field does that too.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    lot: Option<AuctionId>,
}

impl RemoveErasedBids {
    pub(super) fn schedule(tx: &mut Transaction<'_>) -> Result<()> {
        tx.schedule_at(&RemoveErasedBids { lot: None }, tx.now_ms() + FIRST_DELAY_MS)
    }
}

impl Job for RemoveErasedBids {
    const TYPE: &'static str = "bidder.remove_bids";

    fn queue(&self) -> String {
        "erasure".into()
    }

    fn key(&self) -> String {
        self.lot.as_ref().map(String::from).unwrap_or_default()
    }
}

#[erased::boxed]
impl RunJob for RemoveErasedBids {
    async fn run(&self, cx: &Context, attempt: JobAttempt<'_>) -> Result<JobOutcome> {
        let user = attempt.partition;
        let started_ms = cx.now_ms();
        let stored = cx.records.get::<SellerStatus>(user, "").await?;
        let status = stored.map(|stored| stored.value).unwrap_or_default();
        let has_left = status.has_left(cx, user).await?;
        if let Some(lot) = &self.lot {
            remove_from_lot(cx, user, lot, has_left).await?;
            return Ok(JobOutcome::Done);
        }
        if has_left {
            let scheduled = schedule_removals(cx, user).await;
            // A win may have been indexed between the erasure of the records and that of the account.
            erase_purchases(cx, user).await?;
            scheduled?;
        }
        let elapsed_ms = started_ms.saturating_sub(status.erased_ms.unwrap_or(0));
        Ok(if elapsed_ms < IN_FLIGHT_MAX_MS {
            JobOutcome::RunAt(started_ms + elapsed_ms.max(FIRST_DELAY_MS))
        } else {
            JobOutcome::Done
        })
    }
}
