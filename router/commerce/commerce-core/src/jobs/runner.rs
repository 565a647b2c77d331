//! The job runner: one task per node, for the shards that the node leads.
//!
//! It keeps no durable state. What is due is read from the local replicas each time a job is written, a job finishes,
//! leadership changes or the earliest timer fires, so a new leader simply carries on.

use super::{JobAttempt, JobBody, JobOutcome, stored_failures};
use crate::{context::Context, metrics::PAYMENT_QUEUES, ports::Consistency, records::write};
use admission::{Class, Controller};
use auction::Id;
use commerce_types::{
    error::{Error, Result},
    payments::extra_call_time,
};
use futures_util::{FutureExt as _, future::BoxFuture};
use marketplace::{
    outbox::{AUCTION_QUEUE, JOB_KIND, MARKER_KIND, SHOW_PUBLISH_QUEUE, SHOW_STEP_QUEUE, due_and_body, queue_and_type},
    record::{Change, Record},
};
use parking_lot::Mutex;
use std::{
    collections::{BTreeMap, BTreeSet},
    panic::AssertUnwindSafe,
    sync::Arc,
    time::Duration,
};
use tokio::{task::JoinSet, time::sleep};

/// Jobs of one queue that a node runs at a time.
const QUEUE_CONCURRENCY: usize = 32;
/// The queues of the jobs that a sale has for its buyer, whose deletions share other commits.
const BUYER_QUEUES: [&str; 2] = ["indexes", "bidders"];
const FIRST_RETRY_MS: u64 = 100;
const MAX_RETRY_MS: u64 = 30_000;
/// Consecutive failures after which a job is reported. Fewer are normal during a failover.
pub const FAILURES_TO_REPORT: u32 = 6;
/// How long a job stays blocked if its outcome cannot be stored, which would otherwise repeat it at once.
const UNRECORDED_PAUSE: Duration = Duration::from_secs(1);
/// Timers are in wall time, which can step.
const MAX_SLEEP_MS: u64 = 60_000;

/// Decodes a job's JSON and runs it.
pub type JobHandler = for<'a> fn(&'a Context, &'a str, JobAttempt<'a>) -> BoxFuture<'a, Result<JobOutcome>>;

/// A job's partition and record name.
type JobId = (Id, String);

/// The priority of a queue's jobs: that of the users who wait for them.
fn class_of(queue: &str) -> Class {
    match queue {
        SHOW_STEP_QUEUE | SHOW_PUBLISH_QUEUE => Class::Command,
        AUCTION_QUEUE | "orders" | "charges" => Class::Order,
        _ => Class::Background,
    }
}

/// Runs the due jobs of the shards that this node leads.
pub struct JobRunner {
    cx: Arc<Context>,
    handlers: BTreeMap<&'static str, JobHandler>,
    /// For each job that keeps failing on this node: when its next attempt is overdue, which means that it has moved.
    failing: Mutex<BTreeMap<JobId, u64>>,
    /// The shards that this node led when the failing jobs were last counted.
    counted_shards: Mutex<BTreeSet<Id>>,
}

impl JobRunner {
    /// A runner for these job types. It starts no job until [`JobRunner::run`] is polled.
    pub fn new(cx: Arc<Context>, handlers: BTreeMap<&'static str, JobHandler>) -> Arc<JobRunner> {
        Arc::new(JobRunner {
            cx,
            handlers,
            failing: Mutex::default(),
            counted_shards: Mutex::default(),
        })
    }

    /// The number of jobs that keep failing on this node, by queue.
    pub fn failing(&self) -> BTreeMap<String, usize> {
        self.recount_after_leader_change();
        let (mut failing, now_ms, mut counts) = (self.failing.lock(), self.cx.now_ms(), BTreeMap::new());
        failing.retain(|_, overdue_ms| *overdue_ms > now_ms);
        for (_, name) in failing.keys() {
            *counts.entry(queue_and_type(name).0.to_owned()).or_default() += 1;
        }
        counts
    }

    /// Forgets the failing jobs of lost shards, and counts the blocked payment jobs of gained ones, whose next attempt
    /// can be hours away. In other queues, a stored job does not show whether its failure was reported.
    fn recount_after_leader_change(&self) {
        let cluster = &self.cx.ports.cluster;
        let markers = cluster.led_records(MARKER_KIND);
        let shards: BTreeSet<Id> = markers.into_iter().map(|marker| marker.partition).collect();
        let mut counted_shards = self.counted_shards.lock();
        if *counted_shards == shards {
            return;
        }
        *counted_shards = shards;
        // An error's backoff, with its jitter, ends before this.
        let backoff_end_ms = self.cx.now_ms() + 2 * MAX_RETRY_MS;
        let mut failing = self.failing.lock();
        let before = std::mem::take(&mut *failing);
        for job in cluster.led_records(JOB_KIND) {
            let due_ms = due_and_body(&job.value).0;
            let is_payment = PAYMENT_QUEUES.contains(&queue_and_type(&job.name).0);
            let is_blocked = is_payment && due_ms > backoff_end_ms && stored_failures(&job) > 0;
            let id = (job.partition, job.name);
            if let Some(overdue_ms) = before.get(&id) {
                failing.insert(id, *overdue_ms);
            } else if is_blocked {
                failing.insert(id, self.overdue_ms(due_ms));
            }
        }
    }

    /// When an attempt that is due at `due_ms` should have ended. One that waits for a slow provider must not clear the
    /// alert.
    fn overdue_ms(&self, due_ms: u64) -> u64 {
        due_ms + MAX_RETRY_MS + extra_call_time(self.cx.ports.payments.as_ref()).as_secs() * 1_000
    }

    /// Runs jobs until the future is dropped, which also cancels those in progress.
    #[erased::boxed]
    pub async fn run(self: Arc<Self>, admission: Controller) {
        let mut changes = self.cx.ports.cluster.job_changes();
        let mut tasks: JoinSet<JobId> = JoinSet::new();
        let mut running: BTreeMap<String, BTreeSet<JobId>> = BTreeMap::new();
        loop {
            changes.mark_unchanged();
            let now_ms = self.cx.now_ms();
            // Twice the limit, because the first jobs of a queue may be the running ones.
            let mut due = self.cx.ports.cluster.due_jobs(now_ms, 2 * QUEUE_CONCURRENCY);
            due.jobs.sort_by_key(|job| due_and_body(&job.value).0);
            for job in due.jobs {
                let queue = running.entry(queue_and_type(&job.name).0.into()).or_default();
                if queue.len() < QUEUE_CONCURRENCY && queue.insert((job.partition.clone(), job.name.clone())) {
                    tasks.spawn(self.clone().run_job(job, admission.clone()));
                }
            }
            let wait_ms = due.next_due_ms.map(|due_ms| due_ms.saturating_sub(now_ms));
            let first_finished = tokio::select! {
                biased;
                Some(finished) = tasks.join_next() => Some(finished),
                Ok(()) = changes.changed() => None,
                () = sleep(Duration::from_millis(wait_ms.unwrap_or(u64::MAX).min(MAX_SLEEP_MS))) => None,
            };
            let finished = first_finished
                .into_iter()
                .chain(std::iter::from_fn(|| tasks.try_join_next()));
            for id in finished.flatten() {
                if let Some(queue) = running.get_mut(queue_and_type(&id.1).0) {
                    queue.remove(&id);
                }
            }
        }
    }

    async fn run_job(self: Arc<Self>, job: Record, admission: Controller) -> JobId {
        let permit = admission.admit_job(class_of(queue_and_type(&job.name).0)).await;
        let body: JobBody = serde_json::from_slice(due_and_body(&job.value).1).unwrap_or_default();
        let outcome = match self.attempt(&job, &body).await {
            Ok(JobOutcome::Blocked(due_ms, why)) => self.report(&job, due_ms, &why),
            Ok(outcome) => {
                self.failing.lock().remove(&(job.partition.clone(), job.name.clone()));
                outcome
            }
            Err(error) => self.after_error(&job, body.failures, &error),
        };
        // A deletion waits for another write's log entry, which takes no CPU.
        drop(permit);
        if let Err(error) = self.store_outcome(&job, body, outcome).await {
            tracing::debug!(job = job.name, %error, "cannot store a job's outcome; it will run again");
            sleep(UNRECORDED_PAUSE).await;
        }
        (job.partition, job.name)
    }

    async fn attempt(&self, job: &Record, body: &JobBody) -> Result<JobOutcome> {
        let job_type = queue_and_type(&job.name).1;
        let Some((job_type, handler)) = self.handlers.get_key_value(job_type) else {
            return Err(Error::NewerFormat(JOB_KIND.into()));
        };
        let attempt = JobAttempt {
            partition: &job.partition,
            failures: body.failures,
        };
        let data = body.data.as_ref().map_or("{}", |data| data.get());
        let result = AssertUnwindSafe(handler(&self.cx, data, attempt)).catch_unwind().await;
        let result = result.unwrap_or_else(|_| Err(Error::Unavailable("the job panicked".into())));
        let outcome = match &result {
            Ok(JobOutcome::Done | JobOutcome::RunAt(_)) => "done",
            Ok(JobOutcome::RetryAt(_) | JobOutcome::Blocked(..)) | Err(_) => "failed",
        };
        crate::metrics::job(job_type, outcome);
        result
    }

    fn after_error(&self, job: &Record, failures: u32, error: &Error) -> JobOutcome {
        let delay_ms = (FIRST_RETRY_MS << failures.min(16)).min(MAX_RETRY_MS);
        let due_ms = self.cx.now_ms() + delay_ms + self.cx.ports.cluster.random_up_to(delay_ms / 4);
        if failures + 1 >= FAILURES_TO_REPORT {
            return self.report(job, due_ms, &error.to_string());
        }
        tracing::debug!(partition = %job.partition, job = job.name, %error, "a job failed; will retry");
        JobOutcome::RetryAt(due_ms)
    }

    /// Counts a job as failing until its next attempt, at `due_ms`, is overdue.
    fn report(&self, job: &Record, due_ms: u64, error: &str) -> JobOutcome {
        let (partition, name) = (&job.partition, &job.name);
        let id = (partition.clone(), name.clone());
        if self.failing.lock().insert(id, self.overdue_ms(due_ms)).is_none() {
            tracing::warn!(%partition, job = name, error, "a job keeps failing; will retry");
        } else {
            tracing::debug!(%partition, job = name, error, "a job failed; will retry");
        }
        JobOutcome::RetryAt(due_ms)
    }

    async fn store_outcome(&self, job: &Record, body: JobBody, outcome: JobOutcome) -> Result<()> {
        let cluster = &self.cx.ports.cluster;
        let queue = queue_and_type(&job.name).0;
        let can_share = outcome == JobOutcome::Done && BUYER_QUEUES.contains(&queue);
        // A lot's job may have been deleted by `JobVersion::complete`, and an outdated deletion would fail the commit
        // that it shares.
        if can_share || queue == AUCTION_QUEUE {
            let records = self.cx.records.with_consistency(Consistency::Leader);
            let current = records.get_raw(JOB_KIND, &job.partition, &job.name).await?;
            if current.is_none_or(|current| current.version != job.version) {
                return Ok(());
            }
        }
        let failures = body.failures.saturating_add(1);
        let change = match outcome {
            JobOutcome::Done => Change::Delete,
            JobOutcome::RunAt(due_ms) => JobBody { failures: 0, ..body }.to_change(due_ms)?,
            JobOutcome::RetryAt(due_ms) | JobOutcome::Blocked(due_ms, _) => {
                JobBody { failures, ..body }.to_change(due_ms)?
            }
        };
        // A conflict means that the job was scheduled again while it ran.
        let write = write(JOB_KIND, &job.name, Some(job.version), change);
        let shard = cluster.shard_number(&job.partition);
        if can_share && self.cx.finished_jobs.offer(shard, &job.partition, &write).await {
            return Ok(());
        }
        self.cx.records.commit(&job.partition, vec![write]).await.map(drop)
    }
}
