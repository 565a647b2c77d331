//! The closed loop that finds the peak, and the open loop that exceeds it.

use super::{
    retry::{Failure, Requests, Retry},
    tally::{Sample, WARM_UP},
    workload::Workload,
};
use anyhow::{Result, bail, ensure};
use harness::pacing::{self, FAILURE_PAUSE, LATENESS_MAX};
use parking_lot::Mutex;
use std::{sync::Arc, time::Duration};
use tokio::{
    task::JoinSet,
    time::{self, Instant},
};
use tokio_util::task::TaskTracker;

/// The operations per second that `clients` complete when each waits for its last one.
pub(super) async fn closed(workload: &Arc<Workload>, clients: u16, time: Duration) -> Result<f64> {
    let from = Instant::now() + WARM_UP;
    let mut tasks = JoinSet::new();
    for _ in 0..clients {
        let workload = workload.clone();
        tasks.spawn(async move {
            let mut served = 0u32;
            while Instant::now() < from + time {
                let mut requests = Requests::new(Retry::Never);
                match workload.run(workload.next_kind(), &mut requests).await {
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

/// Starts operations at even intervals, whether or not earlier ones have ended, and waits for all of them. Each entry
/// of the schedule is a rate per second and its duration.
pub(super) async fn open(workload: &Arc<Workload>, schedule: &[(f64, Duration)]) -> Vec<Sample> {
    let (start, tasks) = (Instant::now(), TaskTracker::new());
    let samples = Arc::new(Mutex::new(Vec::new()));
    let mut phase_start = start;
    for (rate, duration) in schedule {
        let spawn = |due: Instant| {
            let (workload, samples) = (workload.clone(), samples.clone());
            tasks.spawn(async move {
                let sample = run_one(&workload, start, due - start).await;
                samples.lock().push(sample);
            });
        };
        pacing::open_loop(*rate, phase_start, *duration, spawn).await;
        phase_start += *duration;
    }
    tasks.close();
    tasks.wait().await;
    std::mem::take(&mut *samples.lock())
}

async fn run_one(workload: &Workload, start: Instant, due: Duration) -> Sample {
    let (kind, mut requests) = (workload.next_kind(), Requests::new(workload.retry));
    let lateness = start.elapsed().saturating_sub(due);
    let result = if lateness > LATENESS_MAX {
        Err(Failure::NotSent)
    } else {
        workload.run(kind, &mut requests).await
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
