//! The closed loop that finds the peak, and the open loop that exceeds it.

use super::{
    retry::{Failure, REQUEST_PATIENCE, Requests, Retry},
    tally::{Phases, Sample, WARM_UP},
    workload::{Kind, Workload},
};
use anyhow::{Result, bail, ensure};
use harness::pacing::{self, FAILURE_PAUSE, LATENESS_MAX};
use parking_lot::Mutex;
use std::{sync::Arc, time::Duration};
use tokio::{
    task::JoinSet,
    time::{self, Instant},
};
use tokio_util::{sync::CancellationToken, task::TaskTracker};

/// The load after the overload, relative to the peak.
const RECOVERY_LOAD: f64 = 0.6;
/// The recovery phase lasts this much longer than the retries of the overload.
const RECOVERY_STEP: Duration = Duration::from_secs(5);

/// The operations per second that `clients` complete when each waits for its last one. `only` replaces the mix.
pub(super) async fn closed(workload: &Arc<Workload>, only: Option<Kind>, clients: u16, time: Duration) -> Result<f64> {
    let from = Instant::now() + WARM_UP;
    let mut tasks = JoinSet::new();
    for _ in 0..clients {
        let workload = workload.clone();
        tasks.spawn(async move {
            let mut served = 0u32;
            while Instant::now() < from + time {
                let mut requests = Requests::new(Retry::Never);
                let kind = only.unwrap_or_else(|| workload.next_kind());
                match workload.run(kind, &mut requests).await {
                    Ok(()) => served += u32::from((from..from + time).contains(&Instant::now())),
                    Err(Failure::Refused(_) | Failure::TimedOut) => time::sleep(FAILURE_PAUSE).await,
                    Err(failure) => bail!("an operation of the closed loop failed: {failure}"),
                }
            }
            Ok(served)
        });
    }
    let served: u32 = tasks.join_all().await.into_iter().sum::<Result<_>>()?;
    ensure!(served > 0, "the closed loop completed nothing; raise --peak-seconds");
    Ok(f64::from(served) / time.as_secs_f64())
}

/// The open loop's plan.
pub(super) struct Schedule {
    /// Operations per second.
    pub(super) peak: f64,
    pub(super) multiple: f64,
    pub(super) overload: Duration,
    /// Without it, the recovery phase outlasts every retry.
    pub(super) recovery: Option<Duration>,
}

/// Starts operations at even intervals, whether or not earlier ones have ended.
struct OpenLoop {
    workload: Arc<Workload>,
    start: Instant,
    /// The end of the last phase, from the start.
    scheduled: Duration,
    samples: Arc<Mutex<Vec<Sample>>>,
    give_up: CancellationToken,
}

impl OpenLoop {
    /// Returns when the last operation has started.
    async fn offer(&mut self, per_s: f64, duration: Duration, tasks: &TaskTracker) {
        let spawn = |due: Instant| {
            let (workload, samples) = (self.workload.clone(), self.samples.clone());
            let (start, give_up) = (self.start, self.give_up.clone());
            tasks.spawn(async move {
                let sample = run_one(&workload, start, due - start, &give_up).await;
                samples.lock().push(sample);
            });
        };
        pacing::open_loop(per_s, self.start + self.scheduled, duration, spawn).await;
        self.scheduled += duration;
    }
}

/// Offers the overload, and then a load that the nodes can serve.
pub(super) async fn open(workload: &Arc<Workload>, schedule: &Schedule) -> (Vec<Sample>, Phases) {
    let mut open = OpenLoop {
        workload: workload.clone(),
        start: Instant::now(),
        scheduled: Duration::ZERO,
        samples: Arc::default(),
        give_up: CancellationToken::new(),
    };
    let (crowd, later) = (TaskTracker::new(), TaskTracker::new());
    let recovery_per_s = schedule.peak * RECOVERY_LOAD;
    open.offer(schedule.peak * schedule.multiple, schedule.overload, &crowd)
        .await;
    open.offer(recovery_per_s, schedule.recovery.unwrap_or(REQUEST_PATIENCE), &later)
        .await;
    let mut is_retrying = schedule.recovery.is_none();
    while is_retrying {
        is_retrying = !crowd.is_empty();
        open.offer(recovery_per_s, RECOVERY_STEP, &later).await;
    }
    crowd.close();
    later.close();
    // Whatever takes longer has not been served promptly.
    let _ = time::timeout(RECOVERY_STEP, later.wait()).await;
    open.give_up.cancel();
    tokio::join!(crowd.wait(), later.wait());
    let phases = Phases {
        overload: schedule.overload,
        recovery: open.scheduled - schedule.overload,
    };
    (std::mem::take(&mut *open.samples.lock()), phases)
}

async fn run_one(workload: &Workload, start: Instant, due: Duration, give_up: &CancellationToken) -> Sample {
    let (kind, mut requests) = (workload.next_kind(), Requests::new(workload.retry));
    let lateness = start.elapsed().saturating_sub(due);
    let result = if lateness > LATENESS_MAX {
        Err(Failure::NotSent)
    } else {
        let finished = give_up.run_until_cancelled(workload.run(kind, &mut requests)).await;
        finished.unwrap_or(Err(Failure::Refused(None)))
    };
    Sample {
        kind,
        due,
        lateness,
        ended: start.elapsed(),
        result,
        requests,
    }
}
