//! A crowd that overloads CPU-limited nodes while the other workloads run, and what C27 needs to judge it.
//!
//! ```text
//!   0 -- closed loop: the peak -- at_ms -- open loop: a multiple of it -- + for_ms -- 30 % of it -- seconds
//! ```
//!
//! The nodes are limited only for that time, so that the setup and the final reads are not refused.

mod crowd;
mod effects;
mod quiet;

use super::{Plan, Recorder, plan::OverloadSpec, testbed::Testbed};
use anyhow::{Context as _, Result};
use client::Api;
use crowd::{Crowd, Sent};
use harness::{clock, pacing};
use judge::history::{Nanos, OverloadPeriod, Record};
use quiet::QuietAuctions;
use std::{sync::Arc, time::Duration};
use tokio::{
    task::JoinSet,
    time::{Instant, sleep},
};

const CLOSED_LOOP_CLIENTS: usize = 32;
const WARM_UP: Duration = Duration::from_secs(2);
/// The load after the overload, relative to the peak.
const RECOVERY_LOAD: f64 = 0.3;

/// The crowd and the quiet auctions, ready to start.
pub(super) struct Overload {
    spec: OverloadSpec,
    duration: Duration,
    crowd: Arc<Crowd>,
    quiet: QuietAuctions,
}

impl Overload {
    /// Returns `None` for a plan without an `[overload]` section.
    pub(super) async fn prepare(plan: &Plan, api: &Api) -> Result<Option<Overload>> {
        let Some(spec) = plan.overload.clone() else {
            return Ok(None);
        };
        Ok(Some(Overload {
            crowd: Arc::new(Crowd::gather(api).await.context("gathering the crowd")?),
            quiet: QuietAuctions::list(api).await.context("listing the quiet auctions")?,
            duration: Duration::from_secs(plan.seconds),
            spec,
        }))
    }

    /// Runs for the plan's duration, and then records every request with its effect.
    pub(super) async fn run(self, testbed: &Testbed, recorder: &Recorder) -> Result<()> {
        let began = Instant::now();
        let start = began + Duration::from_millis(self.spec.at_ms);
        let end = start + Duration::from_millis(self.spec.for_ms);
        let environment = &testbed.environment;
        environment.limit_cpu(Some(self.spec.cores))?;
        let (crowd, multiple, last) = (self.crowd.clone(), self.spec.multiple, began + self.duration);
        // A task, because the nemesis blocks this thread while it kills or starts a node.
        let load = tokio::spawn(async move {
            let peak_per_s = closed_loop(&crowd, began + WARM_UP, start).await;
            tracing::info!(peak_per_s, "the overload starts");
            let mut operations = JoinSet::new();
            open_loop(&crowd, &mut operations, peak_per_s * multiple, start, end).await;
            tracing::info!("the overload ends");
            open_loop(&crowd, &mut operations, peak_per_s * RECOVERY_LOAD, end, last).await;
            (peak_per_s, operations.join_all().await)
        });
        let (load, closes) = tokio::join!(load, self.quiet.run(start, end));
        environment.limit_cpu(None)?;

        let (peak_per_s, operations) = load?;
        recorder.write(&Record::OverloadPeriod(OverloadPeriod {
            t: nanos(start),
            until: nanos(end),
            peak_per_s,
        }));
        let sent = operations.into_iter().flatten().collect();
        let requests = effects::look_up(&self.crowd, sent).await;
        for request in requests.context("reading the effects of the crowd's requests")? {
            recorder.write(&Record::CrowdRequest(request));
        }
        for close in closes.iter().flatten() {
            recorder.write(&Record::QuietClose(close.clone()));
        }
        closes.into_iter().try_for_each(|close| close.map(drop))
    }
}

/// An instant on the history's clock.
fn nanos(instant: Instant) -> Nanos {
    clock::at(instant.into_std())
}

/// The requests per second that are served between `from` and `until` to clients that each wait for their last one.
async fn closed_loop(crowd: &Arc<Crowd>, from: Instant, until: Instant) -> f64 {
    let (mut clients, window) = (JoinSet::new(), nanos(from)..nanos(until));
    for _ in 0..CLOSED_LOOP_CLIENTS {
        let (crowd, window) = (crowd.clone(), window.clone());
        clients.spawn(async move {
            let mut served = 0;
            // Abandoned at the end, so that a slow response does not delay the overload.
            while let Ok(sent) = tokio::time::timeout_at(until, crowd.act(clock::now())).await {
                let is_counted = |sent: &&Sent| sent.is_served() && window.contains(&sent.record.until);
                served += sent.iter().filter(is_counted).count();
                if !sent.iter().all(Sent::is_served) {
                    sleep(pacing::FAILURE_PAUSE.min(until.duration_since(Instant::now()))).await;
                }
            }
            served
        });
    }
    clients.join_all().await.iter().sum::<usize>() as f64 / (until - from).as_secs_f64()
}

/// Starts operations at even intervals, whether or not earlier ones have ended.
async fn open_loop(crowd: &Arc<Crowd>, operations: &mut JoinSet<Vec<Sent>>, per_s: f64, from: Instant, until: Instant) {
    let spawn = |due: Instant| {
        let crowd = crowd.clone();
        operations.spawn(async move { crowd.act(nanos(due)).await });
    };
    pacing::open_loop(per_s, from, until - from, spawn).await;
}
