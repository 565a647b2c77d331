//! Decides whether a new cluster opens or waits for a restore, and tells operators when a cluster is not simply live.

use anyhow::Result;
use placement::{ClusterMap, ClusterMode, MapChange, ModeChange, RunState};
use raft_store::{ChangeRequest, Host};
use rushroom_storage::backup::BackupLocation;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

const RETRY_DELAY: Duration = Duration::from_secs(1);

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
    mode.into_iter()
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
        rushroom_metrics::run_state(&modes, state.is_paused);
        // Every new cluster is checking for a moment.
        if state.mode != ClusterMode::Checking {
            for notice in notices(&state, &state.source_url) {
                tracing::warn!("{notice}");
            }
        }
        reported = Some(state);
    }
}
