//! Refuses to make a second live copy of a site whose cluster is still running.
//!
//! A running cluster writes to its backup even while it is idle. The guard therefore watches the store for longer than
//! such a cluster pauses. It compares no timestamp with a clock, because either may be wrong.

use crate::print_stderr;
use anyhow::{Result, bail};
use rushroom_admin::rejection::RejectionCode;
use rushroom_storage::activity::Activity;
use rushroom_storage::backup::{BackupStore, ClusterId};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Added to a cluster's longest pause, for an election and a slow upload.
const MARGIN: Duration = Duration::from_secs(5);
/// For this long, a write may be the last upload of a cluster that has just stopped.
const SETTLE_TIME: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_secs(1);

type Observation = BTreeMap<ClusterId, Activity>;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Liveness {
    Running(ClusterId),
    Stopped,
}

/// Decides from a series of observations whether a cluster is running.
struct LivenessDetector {
    last: Observation,
    settled_at: Instant,
    /// Whether `last` began after `settled_at`, so that any further write proves a running cluster.
    is_settled: bool,
    quiet_at: Instant,
    has_late_writes: bool,
}

impl LivenessDetector {
    fn new(first: Observation, now: Instant) -> LivenessDetector {
        LivenessDetector {
            settled_at: now + SETTLE_TIME,
            is_settled: false,
            quiet_at: now + quiet_time(&first),
            has_late_writes: false,
            last: first,
        }
    }

    /// An observation has all writes from before it `began`, and may have any until it `ended`.
    fn update(&mut self, next: Observation, began: Instant, ended: Instant) -> Option<Liveness> {
        let mut clusters = next.iter();
        let writer = clusters.find(|(cluster, now)| self.last.get(cluster).is_none_or(|then| then.mark != now.mark));
        match writer {
            Some((cluster, _)) if self.is_settled => return Some(Liveness::Running(*cluster)),
            Some(_) => (self.quiet_at, self.has_late_writes) = (ended + quiet_time(&next), true),
            None if began >= self.quiet_at => return Some(Liveness::Stopped),
            None => {}
        }
        (self.last, self.is_settled) = (next, began >= self.settled_at);
        None
    }
}

fn quiet_time(observed: &Observation) -> Duration {
    let pauses = observed.values().map(|activity| activity.longest_pause + MARGIN);
    pauses.max().unwrap_or_default()
}

/// Watches all clusters in a location, not only the one that is restored: a successor is the same site.
pub(super) struct SourceWatch {
    url: String,
    store: BackupStore,
    /// The target cluster, whose own writes do not count.
    own: ClusterId,
    detector: LivenessDetector,
}

impl SourceWatch {
    pub(super) async fn start(url: &str, own: ClusterId) -> Result<SourceWatch> {
        let store = BackupStore::open(url)?;
        Ok(SourceWatch {
            detector: LivenessDetector::new(observe(&store, own).await?, Instant::now()),
            url: url.to_owned(),
            store,
            own,
        })
    }

    /// Whether the backup has grown since the start.
    pub(super) fn has_late_writes(&self) -> bool {
        self.detector.has_late_writes
    }

    /// Returns once no other cluster has written for long enough. `advice` is part of the refusal.
    pub(super) async fn until_quiet(&mut self, advice: &str) -> Result<()> {
        let (url, left) = (&self.url, self.detector.quiet_at.duration_since(Instant::now()));
        if !left.is_zero() {
            let seconds = left.as_millis().div_ceil(1_000);
            print_stderr(&format!(
                "watching {url} for {seconds} s, to be sure that its cluster has stopped"
            ));
        }
        loop {
            let began = Instant::now();
            let observed = observe(&self.store, self.own).await?;
            match self.detector.update(observed, began, Instant::now()) {
                Some(Liveness::Stopped) => return Ok(()),
                Some(Liveness::Running(cluster)) => bail!(RejectionCode::SourceRunning.because(format!(
                    "cluster {cluster} is still writing to {url}, and two live copies would both charge cards and \
                     send webhooks. {advice}. If you are sure that it cannot act as the site, pass \
                     --allow-running-source REASON"
                ))),
                None => sleep(POLL_INTERVAL).await,
            }
        }
    }
}

async fn observe(store: &BackupStore, own: ClusterId) -> Result<Observation> {
    let mut observed = store.activity().await?;
    observed.remove(&own);
    Ok(observed)
}

#[cfg(test)]
mod tests {
    use super::Liveness::{Running, Stopped};
    use super::*;

    /// Polls every `step_s`. `writes` are the second and the cluster of each write, and clusters pause for up to 10 s.
    /// Returns the verdict, its second, and whether there were late writes.
    fn watch(writes: &[(u64, u64)], step_s: u64) -> (Liveness, u64, bool) {
        let (start, longest_pause) = (Instant::now(), Duration::from_secs(10));
        let observe = |second: u64| -> Observation {
            let stored = writes.iter().filter(|(at, _)| *at <= second);
            let entries = stored.map(|&(mark, cluster)| (ClusterId(cluster), Activity { mark, longest_pause }));
            entries.collect()
        };
        let mut detector = LivenessDetector::new(observe(0), start);
        let verdict = (0..100).map(|poll| poll * step_s).find_map(|second| {
            let now = start + Duration::from_secs(second);
            let liveness = detector.update(observe(second), now, now)?;
            Some((liveness, second, detector.has_late_writes))
        });
        verdict.unwrap()
    }

    #[test]
    fn an_idle_source_or_a_successor_is_running() {
        assert_eq!(watch(&[(0, 1), (14, 1)], 1), (Running(ClusterId(1)), 14, false));
        assert_eq!(watch(&[(0, 1), (2, 1), (16, 1)], 1), (Running(ClusterId(1)), 16, true));
        assert_eq!(watch(&[(0, 1), (6, 2)], 1), (Running(ClusterId(2)), 6, false));
        // A slow store does not hide the writes.
        assert_eq!(watch(&[(0, 1), (20, 1), (40, 1)], 20).0, Running(ClusterId(1)));
    }

    #[test]
    fn the_last_upload_of_a_dead_source_only_extends_the_watch() {
        assert_eq!(watch(&[], 1), (Stopped, 0, false));
        assert_eq!(watch(&[(0, 1)], 1), (Stopped, 15, false));
        assert_eq!(watch(&[(0, 1), (2, 1)], 1), (Stopped, 17, true));
        assert_eq!(watch(&[(0, 1), (2, 1)], 20), (Stopped, 40, true));
    }
}
