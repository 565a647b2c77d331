//! Finds a user's pre-bids, and removes them when the user is erased or may no longer bid.

use super::read_auctions;
use auction::{AuctionId, AuctionView, Id, Phase};
use commerce_core::{
    bidders::{
        card_links::linked_accounts, history::BidderHistory, reservations::new_bidder_limit, reviews,
        unpaid_wins::UnpaidWins,
    },
    context::Context,
    jobs::{Job, JobAttempt, JobOutcome, RunJob},
};
use commerce_orders::guests::{party_ids, same_person};
use commerce_shows::pre_bids;
use commerce_types::{
    error::Result,
    ids::{is_guest, is_registered},
};
use marketplace::account::{Account, AccountOp, Relations};
use serde::{Deserialize, Serialize};

/// The unopened auctions on which an account or a guest may have a pre-bid.
#[erased::boxed]
pub async fn pre_bid_auctions(cx: &Context, bidder: &Id) -> Result<Vec<AuctionView>> {
    let mut ids = pre_bids::indexed_auctions(cx, bidder).await?;
    // Only the account lists the pre-bids of releases before 0.4.0.
    if is_registered(bidder)
        && let Ok(account) = cx.ports.cluster.account(bidder, AccountOp::Read).await?
    {
        let all = account.auctions.iter();
        let bid_on = all.filter(|(_, entry)| entry.relations.any(Relations::BIDS));
        ids.extend(bid_on.map(|(id, _)| id.clone()));
    }
    let mut views = read_auctions(cx, &Vec::from_iter(ids)).await?;
    views.retain(|view| matches!(view.phase, Phase::Draft | Phase::Scheduled));
    Ok(views)
}

/// Withdraws the pre-bids of an account that is about to be erased, and those of its guests. They could otherwise win
/// weeks later.
#[erased::boxed]
pub async fn withdraw_pre_bids(cx: &Context, account: &Account) -> Result<()> {
    for bidder in party_ids(cx, &account.id).await? {
        for view in pre_bid_auctions(cx, &bidder).await? {
            withdraw_pre_bid(cx, &bidder, &view.id).await?;
        }
    }
    Ok(())
}

pub(super) async fn withdraw_pre_bid(cx: &Context, bidder: &Id, auction: &AuctionId) -> Result<()> {
    // The review that this schedules corrects the seller's count.
    pre_bids::before_withdrawal(cx, bidder, auction).await?;
    pre_bids::withdraw(cx, bidder, auction).await?;
    pre_bids::record_withdrawal(cx, bidder, auction).await?;
    Ok(())
}

/// In the partition of a bidder whose standing has become worse: drops the pre-bids that would now be rejected, and
/// reports those that a ban has dropped. Unpaid wins count only once the time to pay them is over.
#[derive(Serialize, Deserialize)]
pub(super) struct ReviewBidder<const IS_PAYMENT_DUE: bool> {}

impl<const IS_PAYMENT_DUE: bool> Job for ReviewBidder<IS_PAYMENT_DUE> {
    const TYPE: &'static str = if IS_PAYMENT_DUE {
        reviews::PAYMENT_JOB
    } else {
        reviews::SUSPENSION_JOB
    };

    fn queue(&self) -> String {
        reviews::QUEUE.into()
    }
}

#[erased::boxed]
impl<const IS_PAYMENT_DUE: bool> RunJob for ReviewBidder<IS_PAYMENT_DUE> {
    async fn run(&self, cx: &Context, attempt: JobAttempt<'_>) -> Result<JobOutcome> {
        review_person(cx, attempt.partition, IS_PAYMENT_DUE).await?;
        let linked = linked_accounts(cx, attempt.partition).await?;
        for account in linked.iter().filter(|account| *account != attempt.partition) {
            review_person(cx, account, false).await?;
        }
        for view in pre_bid_auctions(cx, attempt.partition).await? {
            if view.bidders.iter().any(|(bidder, _)| bidder == attempt.partition) {
                pre_bids::request_review(cx, &view.id).await?;
            }
        }
        Ok(JobOutcome::Done)
    }
}

/// Reviews all ids of one person.
async fn review_person(cx: &Context, user: &Id, is_payment_due: bool) -> Result<()> {
    let mut ids = same_person(cx, user).await?;
    ids.sort_by_key(is_guest);
    let history = BidderHistory::of(cx, &ids).await?;
    let is_stopped = history.shared_card.is_blocked || is_payment_due && history.is_stopped();
    let is_suspended = is_stopped || history.suspended_until_ms(cx.options.suspension_strikes).is_some();
    for bidder in &ids {
        let unpaid = cx.records.get::<UnpaidWins>(bidder, "").await?;
        let is_at_limit = is_payment_due
            && unpaid.is_some_and(|stored| stored.value.is_at_limit)
            && !history.is_established(bidder, cx.options.established_orders);
        if !is_suspended && !is_at_limit {
            continue;
        }
        for view in pre_bid_auctions(cx, bidder).await? {
            let has_limit = new_bidder_limit(&view, bidder).is_some();
            if view.definition.terms.vetting.is_some() && (is_suspended || has_limit) {
                pre_bids::discard_of(cx, &view.id, std::slice::from_ref(bidder)).await?;
            }
        }
    }
    Ok(())
}
