//! Records a claim in the auctions where the guest leads or has a pre-bid, so that their shards can keep the account from
//! bidding against the guest without reading anything.
//!
//! A guest's bids are not indexed, so every shard is queried. That costs each claim, instead of each bid.

use auction::{Action, AuctionId, Command, Id, Reason};
use commerce_core::{
    bidders,
    context::Context,
    jobs::{Job, JobAttempt, JobOutcome, RunJob},
};
use commerce_types::{
    error::{Error, Result},
    ids::system_actor,
};
use futures_util::future::join_all;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// How long the request that makes a claim waits for the shards.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);

/// The job that reaches the auctions which the request has missed.
#[derive(Serialize, Deserialize)]
pub(super) struct ClaimBids {
    account: Id,
    guest: Id,
}

impl ClaimBids {
    pub(super) fn new(account: &Id, guest: &Id) -> ClaimBids {
        ClaimBids {
            account: account.clone(),
            guest: guest.clone(),
        }
    }

    /// Protects the account's very next bid. An unavailable shard is left to the job, so it does not fail the claim.
    #[erased::boxed]
    pub(super) async fn try_now(&self, cx: &Context) {
        let result = tokio::time::timeout(REQUEST_TIMEOUT, self.in_all_shards(cx)).await;
        if let Err(error) = result.unwrap_or(Err(Error::Timeout)) {
            tracing::debug!(guest = %self.guest, %error, "cannot record a claim in all auctions; a job will retry");
        }
    }

    /// One shard's failure does not cancel the others.
    async fn in_all_shards(&self, cx: &Context) -> Result<()> {
        let shards = 1..=cx.ports.cluster.shard_count();
        let results = join_all(shards.map(|shard| self.in_shard(cx, shard))).await;
        results.into_iter().collect()
    }

    async fn in_shard(&self, cx: &Context, shard: u32) -> Result<()> {
        for auction in cx.ports.cluster.active_bids(shard, &self.guest).await? {
            record_claim(cx, &auction, &self.guest, &self.account).await?;
        }
        Ok(())
    }
}

impl Job for ClaimBids {
    const TYPE: &'static str = "guest.claim_bids";

    fn queue(&self) -> String {
        bidders::CLAIM_QUEUE.into()
    }
}

#[erased::boxed]
impl RunJob for ClaimBids {
    async fn run(&self, cx: &Context, _: JobAttempt<'_>) -> Result<JobOutcome> {
        self.in_all_shards(cx).await.map(|()| JobOutcome::Done)
    }
}

/// Records a claim in one auction. Idempotent.
pub(super) async fn record_claim(cx: &Context, auction: &AuctionId, guest: &Id, account: &Id) -> Result<()> {
    let command = Command {
        auction: auction.clone(),
        actor: system_actor(),
        id: None,
        first_sent: None,
        action: Action::ClaimGuest {
            guest: guest.clone(),
            account: account.clone(),
        },
    };
    match cx.ports.cluster.submit(command).await?.outcome {
        Ok(()) | Err(Reason::Closed) => Ok(()),
        Err(reason) => Err(Error::rejected(reason)),
    }
}
