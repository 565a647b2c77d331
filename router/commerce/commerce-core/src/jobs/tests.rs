//! The runner's timers, retries and queues, in virtual time.

use super::*;
use crate::{
    context::Operation,
    records::write,
    registry::Registry,
    testing::{CommitFault, MemoryCluster},
};
use commerce_types::ids::fixed_id;
use marketplace::outbox::MARKER_KIND;
use std::{cell::RefCell, sync::Arc, time::Duration};
use tokio::{task::JoinHandle, time::sleep};

thread_local! {
    /// The key of each job that has started. A test's runtime has one thread.
    static STARTED: RefCell<Vec<u32>> = const { RefCell::new(Vec::new()) };
}

/// A job, and the operation that schedules it.
#[derive(Clone, Serialize, Deserialize)]
struct TestJob {
    partition: Id,
    queue: String,
    key: u32,
    after_ms: u64,
    takes_ms: u64,
    fails_times: u32,
}

fn job(queue: &str, key: u32) -> TestJob {
    TestJob {
        partition: fixed_id("ann"),
        queue: queue.into(),
        key,
        after_ms: 0,
        takes_ms: 0,
        fails_times: 0,
    }
}

impl Job for TestJob {
    const TYPE: &'static str = "test";

    fn queue(&self) -> String {
        self.queue.clone()
    }

    fn key(&self) -> String {
        self.key.to_string()
    }
}

#[erased::boxed]
impl RunJob for TestJob {
    async fn run(&self, _: &Context, attempt: JobAttempt<'_>) -> Result<JobOutcome> {
        STARTED.with_borrow_mut(|started| started.push(self.key));
        sleep(Duration::from_millis(self.takes_ms)).await;
        if attempt.failures < self.fails_times {
            return Err(Error::Timeout);
        }
        Ok(JobOutcome::Done)
    }
}

#[erased::boxed]
impl Operation for TestJob {
    const NAME: &'static str = "test.schedule";
    type Output = ();

    fn partition(&self) -> &Id {
        &self.partition
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        tx.schedule_at(self, tx.now_ms() + self.after_ms)
    }
}

fn start(cluster: &Arc<MemoryCluster>) -> (Arc<Context>, Arc<JobRunner>, JoinHandle<()>) {
    let (cx, mut registry) = (cluster.context(), Registry::default());
    registry.job::<TestJob>();
    let runner = JobRunner::new(cx.clone(), registry.jobs);
    (
        cx,
        runner.clone(),
        tokio::spawn(runner.run(admission::Controller::new(1_000))),
    )
}

/// The jobs that start within the next `ms` milliseconds, or have started since the last call.
async fn started_within(ms: u64) -> Vec<u32> {
    sleep(Duration::from_millis(ms)).await;
    STARTED.take()
}

#[tokio::test(start_paused = true)]
async fn waiting_jobs_cause_no_requests() {
    const DAY_MS: u64 = 86_400_000;
    let cluster = MemoryCluster::new();
    let (cx, ..) = start(&cluster);
    for key in 0..100 {
        let after_ms = DAY_MS + u64::from(key) * 1_000;
        cx.call(&TestJob {
            after_ms,
            ..job("a", key)
        })
        .await
        .unwrap();
    }
    let requests = cluster.requests();
    assert!(started_within(DAY_MS - 1).await.is_empty());
    assert_eq!(cluster.requests(), requests);
    assert_eq!(started_within(1_500).await, [0, 1]);
}

#[tokio::test(start_paused = true)]
async fn a_job_survives_failures_a_lost_outcome_and_its_runner() {
    let cluster = MemoryCluster::new();
    let (cx, runner, task) = start(&cluster);
    cx.call(&TestJob {
        fails_times: 8,
        ..job("a", 1)
    })
    .await
    .unwrap();
    assert_eq!(started_within(10_000).await.len(), 7);
    assert_eq!(runner.failing().get("a"), Some(&1));
    assert_eq!(started_within(60_000).await.len(), 2);
    assert!(runner.failing().is_empty());

    cluster.fail_commit(1, CommitFault::Lost);
    cx.call(&job("a", 2)).await.unwrap();
    assert_eq!(started_within(5_000).await, [2, 2]);

    cx.call(&TestJob {
        takes_ms: 1_000,
        ..job("a", 3)
    })
    .await
    .unwrap();
    assert_eq!(started_within(500).await, [3]);
    task.abort();
    start(&cluster);
    assert_eq!(started_within(60_000).await, [3]);
    assert!(cluster.records(JOB_KIND).is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_blocked_payment_job_is_counted_by_the_node_that_leads_its_shard() {
    let cx = MemoryCluster::new().context();
    let runner = JobRunner::new(cx.clone(), Registry::default().jobs);
    assert!(runner.failing().is_empty());

    // The node gains a shard, with the jobs that its previous leader has left.
    let shard = fixed_id("ann");
    let next_hour_ms = cx.now_ms() + 3_600_000;
    let blocked = retry_write(&job("transfers", 1), 1, next_hour_ms).unwrap();
    let blocked_name = blocked.name.clone();
    let waiting = retry_write(&job("transfers", 2), 0, next_hour_ms).unwrap();
    let failed_once = retry_write(&job("transfers", 3), 1, cx.now_ms() + 100).unwrap();
    let unreported = retry_write(&job("webhooks", 4), 1, next_hour_ms).unwrap();
    let marker = write(MARKER_KIND, "", None, Change::Put(b"{}"[..].into()));
    let gained = vec![marker, blocked, waiting, failed_once, unreported];
    assert!(cx.records.commit(&shard, gained).await.unwrap());
    assert_eq!(Vec::from_iter(runner.failing()), [("transfers".to_owned(), 1)]);

    let lost = vec![
        write(MARKER_KIND, "", None, Change::Delete),
        write(JOB_KIND, &blocked_name, None, Change::Delete),
    ];
    assert!(cx.records.commit(&shard, lost).await.unwrap());
    assert!(runner.failing().is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_job_that_is_scheduled_while_it_runs_runs_again() {
    let (cx, ..) = start(&MemoryCluster::new());
    let slow = TestJob {
        takes_ms: 1_000,
        ..job("a", 1)
    };
    cx.call(&slow).await.unwrap();
    assert_eq!(started_within(500).await, [1]);
    cx.call(&slow).await.unwrap();
    assert!(
        started_within(400).await.is_empty(),
        "one node never runs a job twice at once"
    );
    assert_eq!(started_within(60_000).await, [1]);
}

#[tokio::test(start_paused = true)]
async fn a_hung_queue_delays_no_other() {
    let (cx, ..) = start(&MemoryCluster::new());
    for key in 0..200 {
        cx.call(&TestJob {
            takes_ms: 15_000,
            ..job("hung", key)
        })
        .await
        .unwrap();
    }
    assert_eq!(started_within(10).await.len(), 32);
    cx.call(&job("healthy", 1_000)).await.unwrap();
    assert_eq!(started_within(10).await, [1_000]);
}

/// Runs a job whose deletion can share a commit, and returns while that deletion waits.
async fn finish_buyer_job(cluster: &Arc<MemoryCluster>) -> Arc<Context> {
    let (cx, ..) = start(cluster);
    cx.call(&job(crate::bidders::QUEUE, 1)).await.unwrap();
    assert_eq!(started_within(5).await, [1]);
    assert_eq!(cluster.records(JOB_KIND).len(), 1);
    cx
}

fn later_job(partition: &'static str, key: u32) -> TestJob {
    TestJob {
        partition: fixed_id(partition),
        after_ms: 1_000,
        ..job(crate::bidders::QUEUE, key)
    }
}

#[tokio::test(start_paused = true)]
async fn a_finished_job_is_deleted_by_the_next_commit_of_its_shard() {
    let cluster = MemoryCluster::new();
    let cx = finish_buyer_job(&cluster).await;
    cx.call(&later_job("bob", 2)).await.unwrap();
    assert_eq!(cluster.records(JOB_KIND).len(), 1);
    let requests = cluster.requests();
    assert!(started_within(500).await.is_empty());
    assert_eq!(cluster.requests(), requests);
    assert_eq!(started_within(1_000).await, [2]);
    assert!(cluster.records(JOB_KIND).is_empty(), "a quiet shard deletes it too");
}

#[tokio::test(start_paused = true)]
async fn a_shared_deletion_outlives_a_lost_commit() {
    let cluster = MemoryCluster::new();
    let cx = finish_buyer_job(&cluster).await;
    cluster.fail_commit(0, CommitFault::Lost);
    cx.call(&later_job("bob", 2)).await.unwrap_err();
    assert!(started_within(500).await.is_empty());
    assert!(cluster.records(JOB_KIND).is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_shared_deletion_spares_a_job_that_any_node_schedules_again() {
    for is_same_node in [true, false] {
        let cluster = MemoryCluster::new();
        let cx = finish_buyer_job(&cluster).await;
        let scheduler = if is_same_node { cx.clone() } else { cluster.context() };
        scheduler.call(&later_job("ann", 1)).await.unwrap();
        cx.call(&later_job("bob", 1)).await.unwrap();
        assert_eq!(started_within(2_000).await, [1, 1]);
    }
}
