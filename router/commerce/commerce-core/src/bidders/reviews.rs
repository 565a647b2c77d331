//! Schedules the jobs that drop the pre-bids of a bidder who may no longer bid.
//!
//! `commerce::accounts` implements them, because they need orders and shows. This crate knows only their names.

use crate::context::{Context, Operation, Transaction};
use auction::Id;
use commerce_types::error::Result;
use marketplace::{
    outbox::{JOB_KIND, job_name, job_value},
    record::Change,
};
use serde::{Deserialize, Serialize};

/// The job that considers strikes and a blocked card.
pub const SUSPENSION_JOB: &str = "bidder.review_suspension";
/// The job that also considers unpaid wins.
pub const PAYMENT_JOB: &str = "bidder.review_pre_bids";
/// A review can visit many auctions, which must not delay the stop of another bidder.
pub const QUEUE: &str = "bidder-reviews";
/// How long a stopped winner has to pay before their pre-bids are dropped.
const PAYMENT_GRACE_MS: u64 = 120_000;

fn schedule(tx: &mut Transaction<'_>, job_type: &str, delay_ms: u64) {
    let job = job_value(tx.now_ms() + delay_ms, &[]);
    tx.buffer(JOB_KIND, &job_name(QUEUE, job_type, ""), None, Change::Put(job));
}

/// For a transaction that may suspend its partition's bidder.
pub(super) fn schedule_now(tx: &mut Transaction<'_>) {
    schedule(tx, SUSPENSION_JOB, 0);
}

/// For a transaction that stops its partition's bidder until they pay.
pub(super) fn schedule_after_grace(tx: &mut Transaction<'_>) {
    schedule(tx, PAYMENT_JOB, PAYMENT_GRACE_MS);
}

/// For a job that has made a change which may suspend `bidder` or the accounts with the same card.
#[erased::boxed]
pub async fn request(cx: &Context, bidder: &Id) -> Result<()> {
    cx.call(&RequestReview(bidder.clone())).await
}

#[derive(Serialize, Deserialize)]
pub(super) struct RequestReview(Id);

#[erased::boxed]
impl Operation for RequestReview {
    const NAME: &'static str = "bidder.request_review";
    type Output = ();

    fn partition(&self) -> &Id {
        &self.0
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        schedule_now(tx);
        Ok(())
    }
}
