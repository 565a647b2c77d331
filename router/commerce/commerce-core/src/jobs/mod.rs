//! Jobs: the effects of a transaction, which commit with it and then run at least once (the transactional outbox).
//!
//! `marketplace::outbox` defines how they are stored. The body of that record is a [`JobBody`].

mod completion;
mod runner;
#[cfg(test)]
mod tests;

pub use completion::{JobVersion, can_share_commit};
pub use runner::FAILURES_TO_REPORT;
pub use runner::JobHandler;
pub use runner::JobRunner;

use crate::context::{Context, Transaction};
use auction::Id;
use commerce_types::error::{Error, Result};
use marketplace::{
    outbox::{JOB_KIND, due_and_body, job_name, job_value},
    record::{Change, Record, RecordWrite},
};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::value::RawValue;

/// The payload of an effect. Its JSON is a stored format, and must hold no personal data, because erasure does not
/// visit jobs. The jobs that state machines write have the body `{}`. Implement [`RunJob`] for each type too, and
/// register it in its feature's `register`.
pub trait Job: Serialize + DeserializeOwned + Send + Sync + 'static {
    /// The unique name of the type, without a slash.
    const TYPE: &'static str;

    /// The queue, without a slash. A slow job delays only its own queue.
    fn queue(&self) -> String;

    /// Distinguishes the jobs of this type in one partition. Scheduling a job replaces the one with the same key.
    fn key(&self) -> String {
        String::new()
    }
}

/// The handler of a [`Job`]. Scheduling needs only the payload, so a handler can be in a higher layer than the code
/// that schedules it, and call that code.
#[erased::boxed]
pub trait RunJob: Job {
    /// Performs the effect. It must be idempotent, and two nodes may run it at once. An error retries it with backoff.
    async fn run(&self, cx: &Context, attempt: JobAttempt<'_>) -> Result<JobOutcome>;
}

/// The circumstances of one run of a job.
#[derive(Clone, Copy, Debug)]
pub struct JobAttempt<'a> {
    /// The partition in which the job was scheduled.
    pub partition: &'a Id,
    /// The number of consecutive runs that failed before this one.
    pub failures: u32,
}

/// What happens to a job after it has run. If it was scheduled again meanwhile, that wins.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum JobOutcome {
    /// It is deleted.
    Done,
    /// It succeeded, and runs again at this Unix time.
    RunAt(u64),
    /// It failed, and runs again at this Unix time instead of after the default backoff.
    RetryAt(u64),
    /// Like `RetryAt`, but it will probably keep failing for this reason until an operator acts, so it is reported.
    Blocked(u64, String),
}

/// The stored form of a job, after its due time. An empty body stands for the default.
#[derive(Default, Serialize, Deserialize)]
struct JobBody {
    #[serde(default)]
    failures: u32,
    /// Kept as it is across retries, so that an older node drops no field.
    data: Option<Box<RawValue>>,
}

impl JobBody {
    fn to_change(&self, due_ms: u64) -> Result<Change> {
        let body = serde_json::to_vec(self).map_err(|_| corrupt_job())?;
        Ok(Change::Put(job_value(due_ms, &body)))
    }
}

/// The write that schedules a job, for a commit outside a transaction.
pub fn scheduling_write<J: Job>(job: &J, due_ms: u64) -> Result<RecordWrite> {
    retry_write(job, 0, due_ms)
}

/// Like [`scheduling_write`], for a job whose first attempts have failed.
pub(crate) fn retry_write<J: Job>(job: &J, failures: u32, due_ms: u64) -> Result<RecordWrite> {
    let data = Some(serde_json::value::to_raw_value(job).map_err(|_| corrupt_job())?);
    let name = job_name(&job.queue(), J::TYPE, &job.key());
    let change = JobBody { failures, data }.to_change(due_ms)?;
    Ok(crate::records::write(JOB_KIND, &name, None, change))
}

/// How many of a stored job's latest runs have failed in a row.
#[must_use]
pub fn stored_failures(job: &Record) -> u32 {
    serde_json::from_slice::<JobBody>(due_and_body(&job.value).1).map_or(0, |body| body.failures)
}

pub(crate) fn corrupt_job() -> Error {
    Error::Corrupt(JOB_KIND.into())
}

/// How many of a job's latest runs have failed in a row. `None` if it is not scheduled.
pub async fn failures_of<J: Job>(cx: &Context, partition: &Id, job: &J) -> Result<Option<u32>> {
    let name = job_name(&job.queue(), J::TYPE, &job.key());
    let stored = cx.records.get_raw(JOB_KIND, partition, &name).await?;
    Ok(stored.as_ref().map(stored_failures))
}

/// Whether the job with this record name has work left: it is due, running or being retried. A job that has succeeded
/// and sleeps until a later time has none.
#[erased::boxed]
pub async fn is_pending(cx: &Context, partition: &Id, name: &str) -> Result<bool> {
    /// The node that scheduled the job may have a clock that is ahead.
    const CLOCK_SKEW_MS: u64 = 5_000;
    let Some(job) = cx.records.get_raw(JOB_KIND, partition, name).await? else {
        return Ok(false);
    };
    Ok(stored_failures(&job) > 0 || due_and_body(&job.value).0 <= cx.now_ms() + CLOCK_SKEW_MS)
}

impl Transaction<'_> {
    /// Schedules a job to run right after the commit.
    pub fn schedule<J: Job>(&mut self, job: &J) -> Result<()> {
        self.schedule_at(job, self.now_ms())
    }

    /// Schedules a job for a Unix time.
    pub fn schedule_at<J: Job>(&mut self, job: &J, due_ms: u64) -> Result<()> {
        let body = JobBody {
            failures: 0,
            data: Some(serde_json::value::to_raw_value(job).map_err(|_| corrupt_job())?),
        };
        self.write_job(job, body.to_change(due_ms)?);
        Ok(())
    }

    /// Whether this transaction has scheduled a job with the same key.
    #[must_use]
    pub fn has_scheduled<J: Job>(&self, job: &J) -> bool {
        self.puts(JOB_KIND, job_name(&job.queue(), J::TYPE, &job.key()))
    }

    /// Deletes the job with the same key, which may be running already.
    pub fn unschedule<J: Job>(&mut self, job: &J) {
        self.write_job(job, Change::Delete);
    }

    fn write_job<J: Job>(&mut self, job: &J, change: Change) {
        self.buffer(JOB_KIND, &job_name(&job.queue(), J::TYPE, &job.key()), None, change);
    }
}
