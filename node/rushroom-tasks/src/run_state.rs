//! Decides whether a new cluster opens or waits for a restore, and tells operators when a cluster is not simply live.

use anyhow::Result;
use placement::{ClusterMap, ClusterMode, MapChange, ModeChange, RunState};
use raft_store::{ChangeRequest, Host};
use rushroom_storage::backup::{BackupLocation, ClusterId};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

const RETRY_DELAY: Duration = Duration::from_secs(1);
/// Every node is unverified for a moment after its start, so only a longer wait is logged.
const UNVERIFIED_LOG_DELAY: Duration = Duration::from_secs(10);
const UNVERIFIED_NOTICE: &str = "[backup_unchecked] jobs, payments and messages wait until backup.url shows that the \
    disks were not rolled back. If the store stays unreachable and you are sure that they were not, run \
    `rushroom admin cluster resume --force REASON`";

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
        tracing::warn!("{UNVERIFIED_NOTICE}");
        check.await;
        tracing::info!("jobs no longer wait for the comparison with backup.url");
    }
}

fn rollback_notice(history: ClusterId) -> String {
    format!(
        "[rolled_back] backup history {history} has writes that this cluster lacks, as after a disk rollback or on a \
         clone. To get them back, run `rushroom admin restore --all --from URL --history {history} --force REASON` \
         with your backup.url, and then resume. To go on without them, only resume: a lot that was sold in that \
         history can then be sold and charged again, and you must refund its first buyer, whose charge \
         `rushroom admin payments reconcile` lists. If this is a clone, stop it"
    )
}

/// What an operator must know about a state, with the commands that end it. `url` stands for the backup location.
pub fn notices(state: &RunState, url: &str) -> Vec<String> {
    let mode = match state.mode {
        ClusterMode::Live => None,
        ClusterMode::Checking => Some(
            "this new cluster takes no users until it has read backup.url; if that lasts, see the log of a shard node, \
             or run `rushroom admin cluster start-fresh`"
                .to_owned(),
        ),
        ClusterMode::Waiting => Some(format!(
            "this cluster is empty but backup.url holds a site, so it takes no users. To restore that site, run \
             `rushroom admin restore --all --from {url}`, with --drill to rehearse. To begin an empty site, run \
             `rushroom admin cluster start-fresh`"
        )),
        ClusterMode::Restoring => Some(
            "this cluster takes no users until its restore has finished; if that was interrupted, run it again".to_owned(),
        ),
        ClusterMode::Drill => Some(
            "this cluster is a restore drill: it makes no payment, sends no message and takes no backup until \
             `rushroom admin cluster promote`"
                .to_owned(),
        ),
    };
    let paused = "jobs, payments, messages and scheduled starts are paused until `rushroom admin cluster resume`";
    let is_unverified = state.is_unverified && state.mode == ClusterMode::Live && !state.is_migrating;
    mode.into_iter()
        .chain(is_unverified.then(|| UNVERIFIED_NOTICE.to_owned()))
        .chain(state.newer_history.map(ClusterId).map(rollback_notice))
        .chain(state.is_paused.then(|| paused.to_owned()))
        .collect()
}

/// Logs the notices whenever the state changes, and exports the state.
#[erased::boxed]
pub async fn report(mut maps: watch::Receiver<Arc<ClusterMap>>) {
    let mut reported = None;
    loop {
        let is_news = |map: &Arc<ClusterMap>| map.epoch > 0 && Some(&map.run_state) != reported.as_ref();
        let Ok(state) = maps.wait_for(is_news).await.map(|map| map.run_state.clone()) else {
            return;
        };
        let modes = ClusterMode::ALL.map(|mode| (mode.as_str(), mode == state.mode));
        rushroom_metrics::run_state(&modes, state.is_paused || state.is_unverified || state.is_migrating);
        // Every new cluster is checking for a moment, and every starting node is unverified.
        if state.mode != ClusterMode::Checking && !state.is_unverified {
            for notice in notices(&state, &state.source_url) {
                tracing::warn!("{notice}");
            }
        }
        reported = Some(state);
    }
}
