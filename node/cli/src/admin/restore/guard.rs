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
const POLL_INTERVAL: Duration = Duration::from_secs(1);

type Observation = BTreeMap<ClusterId, Activity>;

/// Watches all clusters in a location, not only the one that is restored: a successor is the same site.
pub(super) struct SourceWatch {
    store: BackupStore,
    /// The target cluster, whose own writes do not count.
    own: ClusterId,
    first: Observation,
    quiet_at: Instant,
}

impl SourceWatch {
    pub(super) async fn start(store: BackupStore, own: ClusterId) -> Result<SourceWatch> {
        let first = observe(&store, own).await?;
        let longest_pause = first.values().map(|activity| activity.longest_pause).max();
        let quiet_at = Instant::now() + longest_pause.map_or(Duration::ZERO, |pause| pause + MARGIN);
        Ok(SourceWatch {
            store,
            own,
            first,
            quiet_at,
        })
    }

    /// Returns once no other cluster has written since the start, and for long enough. `advice` ends the refusal.
    pub(super) async fn until_quiet(&self, advice: &str) -> Result<()> {
        let left = self.quiet_at.saturating_duration_since(Instant::now());
        if !left.is_zero() {
            let seconds = left.as_millis().div_ceil(1_000);
            print_stderr(&format!(
                "watching the backup for {seconds} s, to be sure that its cluster has stopped"
            ));
        }
        loop {
            // A listing shows only what was stored before it began.
            let is_last = Instant::now() >= self.quiet_at;
            if let Some(cluster) = writer(&self.first, &observe(&self.store, self.own).await?) {
                bail!(RejectionCode::SourceRunning.because(format!(
                    "cluster {cluster} is still writing to this backup, and two live copies would both charge cards and \
                     send webhooks. {advice}. If you are sure that it cannot act as the site, pass \
                     --allow-running-source REASON"
                )));
            }
            if is_last {
                return Ok(());
            }
            sleep(POLL_INTERVAL.min(self.quiet_at.saturating_duration_since(Instant::now()))).await;
        }
    }
}

async fn observe(store: &BackupStore, own: ClusterId) -> Result<Observation> {
    let mut observed = store.activity().await?;
    observed.remove(&own);
    Ok(observed)
}

/// A cluster that has written between two observations.
fn writer(before: &Observation, after: &Observation) -> Option<ClusterId> {
    let has_written = |(cluster, now): &(&ClusterId, &Activity)| before.get(cluster).is_none_or(|then| then.mark != now.mark);
    after.iter().find(has_written).map(|(cluster, _)| *cluster)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_or_a_new_cluster_is_a_write_but_a_deleted_backup_is_not() {
        let observation = |marks: &[(u64, u64)]| -> Observation {
            let longest_pause = Duration::ZERO;
            let entry = |&(cluster, mark)| (ClusterId(cluster), Activity { mark, longest_pause });
            marks.iter().map(entry).collect()
        };
        let before = observation(&[(1, 10), (2, 20)]);
        for (after, expected) in [
            (&[(1, 10), (2, 20)][..], None),
            (&[(1, 10), (2, 19)], Some(2)),
            (&[(1, 10), (2, 20), (3, 1)], Some(3)),
            (&[(2, 20)], None),
        ] {
            assert_eq!(writer(&before, &observation(after)), expected.map(ClusterId));
        }
    }
}
