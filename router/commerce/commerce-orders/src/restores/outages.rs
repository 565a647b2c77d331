//! Tells a job that waits for a shard from one that is broken.
//!
//! The migration stops waiting for a job that keeps failing. An outage must therefore add no failures, or the site
//! would open as soon as the shard is back, with the job's work undone.

use super::shard_partitions;
use commerce_core::{
    context::Context,
    jobs::{Job, JobAttempt, JobOutcome, RunJob},
};
use commerce_types::error::{Error, Result};
use futures_util::future::try_join_all;
use marketplace::outbox::MARKER_KIND;
use serde::{Deserialize, Serialize};

const OUTAGE_POLL_MS: u64 = 1_000;

/// The job `J`, with the same name and stored format. It fails only while every shard serves.
#[derive(Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct AwaitsShards<J>(J);

impl<J: Job> Job for AwaitsShards<J> {
    const TYPE: &'static str = J::TYPE;

    fn queue(&self) -> String {
        self.0.queue()
    }

    fn key(&self) -> String {
        self.0.key()
    }
}

#[erased::boxed]
impl<J: RunJob> RunJob for AwaitsShards<J> {
    async fn run(&self, cx: &Context, attempt: JobAttempt<'_>) -> Result<JobOutcome> {
        match self.0.run(cx, attempt).await {
            Err(error) if is_outage(cx, &error).await => {
                tracing::debug!(job = J::TYPE, %error, "a job waits for a shard");
                Ok(JobOutcome::RunAt(cx.now_ms() + OUTAGE_POLL_MS))
            }
            outcome => outcome,
        }
    }
}

#[erased::boxed]
async fn is_outage(cx: &Context, error: &Error) -> bool {
    if !error.is_transient() {
        return false;
    }
    let shards = shard_partitions(cx);
    let reads: Vec<_> = (shards.iter())
        .map(|shard| cx.records.get_raw(MARKER_KIND, shard, ""))
        .collect();
    matches!(error, Error::DiskFull) || try_join_all(reads).await.is_err()
}
