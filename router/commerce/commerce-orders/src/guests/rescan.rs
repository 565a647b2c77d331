//! Finds the claims that a shard's auctions lack: those of releases before 0.4.0, and those that a restore has lost.

use super::{GuestOwner, OWNER_RECORD, bids::record_claim};
use auction::{AuctionId, Id, Phase};
use commerce_core::{
    bidders::CLAIM_QUEUE,
    context::{Context, Operation, Transaction},
    jobs::{Job, JobAttempt, JobOutcome, RunJob},
    ports::Consistency,
};
use commerce_types::{error::Result, ids::is_guest};
use marketplace::record::{KeyScan, KeySource};
use serde::{Deserialize, Serialize};

const AUCTIONS_PER_RUN: usize = 20;

/// The job that checks a page of a shard's unclosed auctions, and the operation that schedules it.
#[derive(Serialize, Deserialize)]
pub struct RescanClaims {
    partition: Id,
    after: Option<AuctionId>,
}

impl RescanClaims {
    /// The first page of the shard that owns `partition`.
    pub fn first_page(partition: &Id) -> RescanClaims {
        let partition = partition.clone();
        RescanClaims { partition, after: None }
    }
}

#[erased::boxed]
impl Operation for RescanClaims {
    const NAME: &'static str = "guest.rescan_claims";
    type Output = ();

    fn partition(&self) -> &Id {
        &self.partition
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        tx.schedule(self)
    }
}

impl Job for RescanClaims {
    const TYPE: &'static str = "guest.rescan_claims";

    fn queue(&self) -> String {
        CLAIM_QUEUE.into()
    }

    /// Each page is its own job, so that an older scan's next page cannot replace a new scan's first.
    fn key(&self) -> String {
        self.after.as_ref().map(String::from).unwrap_or_default()
    }
}

#[erased::boxed]
impl RunJob for RescanClaims {
    async fn run(&self, cx: &Context, _: JobAttempt<'_>) -> Result<JobOutcome> {
        let scan = KeyScan {
            source: KeySource::UnclosedAuctions,
            after: self.after.clone().map(|auction| (auction, String::new())),
            limit: AUCTIONS_PER_RUN,
        };
        let shard = cx.ports.cluster.shard_number(&self.partition);
        let auctions = cx.ports.cluster.scan_keys(shard, scan).await?;
        for (auction, _) in &auctions {
            record_claims(cx, auction).await?;
        }
        if let Some((last, _)) = auctions.get(AUCTIONS_PER_RUN - 1) {
            let (partition, after) = (self.partition.clone(), Some(last.clone()));
            cx.call(&RescanClaims { partition, after }).await?;
        }
        Ok(JobOutcome::Done)
    }
}

async fn record_claims(cx: &Context, auction: &AuctionId) -> Result<()> {
    let Some(view) = cx.ports.cluster.auction(auction, Consistency::Leader).await? else {
        return Ok(());
    };
    let bidders = match view.phase {
        Phase::Draft | Phase::Scheduled => cx.ports.cluster.pre_bidders(auction).await?,
        _ => Vec::from_iter(view.leader),
    };
    for guest in bidders.into_iter().filter(is_guest) {
        if let Some(owner) = cx.records.get::<GuestOwner>(&guest, OWNER_RECORD).await? {
            record_claim(cx, auction, &guest, &owner.value.account).await?;
        }
    }
    Ok(())
}
