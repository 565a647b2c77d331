//! Decides whether a new cluster opens or waits for a restore, and tells operators when a cluster is not simply live.

use crate::holds::{self, HoldContext, HoldKind};
use anyhow::Result;
use placement::{ClusterMap, ClusterMode, MapChange, ModeChange};
use raft_store::{ChangeRequest, Host};
use rushroom_storage::backup::BackupLocation;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

const RETRY_DELAY: Duration = Duration::from_secs(1);
/// Every node is unverified for a moment after its start, so only a longer wait is logged.
const UNVERIFIED_LOG_DELAY: Duration = Duration::from_secs(10);

/// Ends the mode `Checking`. Every shard node with `backup.url` tries, and the first one decides. While the store cannot
/// be read the cluster stays closed, because the store may hold a site.
#[erased::boxed]
pub async fn check_backup_location(host: Host, location: BackupLocation) {
    let (mut maps, mut logged) = (host.map(), None);
    if maps.wait_for(|map| map.epoch > 0).await.is_err() {
        return;
    }
    while maps.borrow().run_state.mode == ClusterMode::Checking {
        let error = match decide(&host, &location).await {
            Ok(()) => None,
            Err(_) if maps.borrow().run_state.mode != ClusterMode::Checking => return,
            Err(error) => Some(format!("{error:#}")),
        };
        if let Some(error) = error.filter(|error| logged.as_ref() != Some(error)) {
            tracing::warn!(error, "cannot tell whether backup.url holds a site; will retry");
            logged = Some(error);
        }
        tokio::time::sleep(RETRY_DELAY).await;
    }
}

async fn decide(host: &Host, location: &BackupLocation) -> Result<()> {
    let store = location.open().await?;
    let site = store.holds_a_site().await?.then(|| location.url().to_owned());
    let request = ChangeRequest {
        change: MapChange::Mode(ModeChange::Checked(site)),
        requester: format!("node {}", host.node().0),
        force: None,
        version: None,
        dry_run: false,
        max_cluster_version: 0,
    };
    Ok(host.apply_change(request).await.map(drop)?)
}

/// Releases this node's jobs once it has ruled out a rollback.
pub(crate) async fn check_for_rollback(host: Host) {
    let mut check = std::pin::pin!(host.rule_out_rollback());
    if tokio::time::timeout(UNVERIFIED_LOG_DELAY, &mut check).await.is_err() {
        tracing::warn!("{}", holds::backup_unchecked());
        check.await;
        tracing::info!("jobs no longer wait for the comparison with backup.url");
    }
}

/// Logs the holds whenever the state changes, and exports the state.
#[erased::boxed]
pub async fn report(mut maps: watch::Receiver<Arc<ClusterMap>>) {
    let mut reported = None;
    loop {
        let is_news = |map: &Arc<ClusterMap>| map.epoch > 0 && Some(&map.run_state) != reported.as_ref();
        let Ok(map) = maps.wait_for(is_news).await.map(|map| map.clone()) else {
            return;
        };
        let state = map.run_state.clone();
        let modes = ClusterMode::ALL.map(|mode| (mode.as_str(), mode == state.mode));
        rushroom_metrics::run_state(&modes, state.is_paused || state.is_unverified || state.is_migrating);
        // Every new cluster is checking for a moment, and every starting node is unverified.
        if state.mode != ClusterMode::Checking && !state.is_unverified {
            // The migrator logs its own hold, with the progress.
            let holds = holds::holds(&map, &HoldContext::default());
            for hold in holds.iter().filter(|hold| hold.kind != HoldKind::Upgrading) {
                tracing::warn!("{hold}");
            }
        }
        reported = Some(state);
    }
}
