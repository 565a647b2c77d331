//! The cluster's run state around a restore, and the commands that change it: `start-fresh`, `promote` and `resume`.

use super::guard::SourceWatch;
use super::prepare::PreparedRestore;
use crate::admin::args::{AdminArgs, ModeCommand, PromoteArgs, RestoreArgs};
use crate::admin::client::{NodeClient, RequestError};
use crate::{print_stderr, print_stdout};
use anyhow::{Context as _, Result, ensure};
use futures_util::future::{join_all, try_join_all};
use placement::{ClusterMap, ClusterMode, MapChange, ModeChange, ShardId};
use proto::cluster::v1 as pb;
use rushroom_admin::convert::encode_change;
use rushroom_admin::rejection::{self, RejectionCode};
use rushroom_storage::backup::{BackupStore, ClusterId};
use rushroom_tasks::holds::{HoldContext, holds};
use serde_json::{Value, json};
use std::process::ExitCode;
use std::time::Duration;

/// How long a change waits for a reachable node to learn of it.
const SPREAD_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(25);

async fn change(client: &NodeClient, change: ModeChange, who: &str, reason: Option<&str>) -> Result<()> {
    commit(client, &MapChange::Mode(change), who, reason).await
}

/// Commits a change, and waits until the reachable nodes act on it.
pub(super) async fn commit(client: &NodeClient, change: &MapChange, who: &str, reason: Option<&str>) -> Result<()> {
    let (change, who) = encode_change(change, who).context("only a node makes this change")?;
    let request = pb::ChangeRequest {
        change: Some(change),
        who,
        force: reason.map(str::to_owned),
        ..pb::ChangeRequest::default()
    };
    let reply = client.change(request).await?;
    if let Some(refused) = &reply.refused {
        return Err(RequestError::Rejected(rejection::decode(refused)).into());
    }
    let (epoch, roster) = (reply.map.map_or(0, |map| map.epoch), client.overview().await?.roster);
    let waits = roster.members.values().map(async |member| {
        let learned = async {
            let node = client.connect_to(&member.grpc).await?;
            while node.status().await?.map_epoch < epoch {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
            Ok::<(), RequestError>(())
        };
        if tokio::time::timeout(SPREAD_TIMEOUT, learned).await.is_err() {
            print_stderr(&format!("warning: node {} has an outdated cluster map", member.id.0));
        }
    });
    join_all(waits).await;
    Ok(())
}

/// Builds the shards to restore. Unless the result is a drill, it also makes sure that the site runs nowhere else.
pub(super) async fn prepare_guarded(
    request: &RestoreArgs,
    shards: &[ShardId],
    target: &ClusterMap,
) -> Result<PreparedRestore> {
    const ADVICE: &str = "Stop all of its nodes, or rehearse with --all --drill";
    check_request(request, target)?;
    let prepare = || Box::pin(PreparedRestore::new(request, shards, target));
    let is_drill = request.drill || target.run_state.mode == ClusterMode::Drill;
    if is_drill || request.dry_run || request.allow_running_source.is_some() {
        return prepare().await;
    }
    let own = ClusterId(target.cluster_id);
    let mut watches = vec![SourceWatch::start(&request.from, own).await?];
    // A manual backup or a copy of the bucket shows no writes, but the site that the cluster waits for may.
    let awaited = &target.run_state.source_url;
    if !awaited.is_empty() && *awaited != request.from {
        match SourceWatch::start(awaited, own).await {
            Ok(watch) => watches.push(watch),
            // Its loss may be the reason to restore from elsewhere.
            Err(error) => print_stderr(&format!(
                "warning: cannot tell whether a cluster still writes to {awaited}: {error:#}"
            )),
        }
    }
    let quiet = try_join_all(watches.iter_mut().map(|watch| watch.until_quiet(ADVICE)));
    let prepared = if own == ClusterId(0) {
        // A cluster without a backup cannot be its own source, so it need not know the source to refuse.
        tokio::try_join!(prepare(), quiet)?.0
    } else {
        let prepared = prepare().await?;
        // Rewinding a cluster to its own backup makes no copy.
        if prepared.source == Some(own) {
            return Ok(prepared);
        }
        quiet.await?;
        prepared
    };
    if !watches[0].has_late_writes() {
        return Ok(prepared);
    }
    drop(prepared);
    print_stderr("the source's last upload has arrived meanwhile; reading the backup again");
    prepare().await
}

fn check_request(request: &RestoreArgs, target: &ClusterMap) -> Result<()> {
    // One wrong --node would otherwise replace production.
    ensure!(
        !(request.drill && request.force.is_some() && target.run_state.mode == ClusterMode::Live),
        RejectionCode::WrongMode
            .because("this cluster is live, and a drill never replaces a live site; start a new one")
    );
    Ok(())
}

/// Whether this restore changes the run state, or has something to record in the audit log.
pub(super) fn is_involved(request: &RestoreArgs, prepared: &PreparedRestore, target: &ClusterMap) -> bool {
    let has_options = request.drill || prepared.holds_jobs || request.allow_running_source.is_some();
    !request.dry_run && (has_options || target.run_state.mode != ClusterMode::Live)
}

/// The first step that changes the cluster. It precedes the copying of media.
pub(super) async fn begin(client: &NodeClient, request: &RestoreArgs, who: &str) -> Result<()> {
    // `promote` watches this location. The source writes to `backup.url`, even if the backup comes from elsewhere.
    let awaited = client.overview().await?.map.run_state.source_url;
    let source_url = if awaited.is_empty() {
        request.from.clone()
    } else {
        awaited
    };
    let first = match request.drill {
        true => ModeChange::BeginDrill {
            source_url,
            owns_stores: request.own_stores,
        },
        false => ModeChange::BeginRestore(source_url),
    };
    change(client, first, who, request.allow_running_source.as_deref()).await
}

/// The last step before a shard is taken offline.
pub(super) async fn pause(client: &NodeClient, prepared: &PreparedRestore, who: &str) -> Result<()> {
    match prepared.holds_jobs {
        true => change(client, ModeChange::Pause, who, None).await,
        false => Ok(()),
    }
}

/// Opens a cluster that waited for its restore, unless a shard is still offline.
pub(super) async fn finish(client: &NodeClient, who: &str) -> Result<()> {
    let map = client.overview().await?.map;
    if map.run_state.mode == ClusterMode::Restoring && map.rebalance.fenced.is_empty() {
        let finished = change(client, ModeChange::FinishRestore, who, None).await;
        finished.context("the shards are restored, but the cluster is closed until `admin cluster promote`")?;
    }
    Ok(())
}

/// Prints what the state means on stderr, and returns it for the JSON output.
pub(super) fn report(map: &ClusterMap) -> Value {
    let state = &map.run_state;
    for hold in holds(map, &HoldContext::default()) {
        print_stderr(&format!("note: {hold}"));
    }
    json!({"mode": state.mode.as_str(), "paused": state.is_paused})
}

pub(crate) async fn run(client: &NodeClient, command: &ModeCommand, args: &AdminArgs) -> Result<ExitCode> {
    let before = client.overview().await?.map;
    let (wanted, reason) = match command {
        ModeCommand::StartFresh => (ModeChange::StartFresh, None),
        ModeCommand::Resume { force } => (ModeChange::Resume, force.clone()),
        ModeCommand::Promote(request) => {
            check_promotion(request, &before).await?;
            let reasons = request.force.iter().chain(&request.allow_running_source).cloned();
            (
                ModeChange::Promote,
                reasons.reduce(|first, second| format!("{first}; {second}")),
            )
        }
    };
    change(client, wanted.clone(), &args.who, reason.as_deref()).await?;
    if before.run_state.mode == ClusterMode::Drill && wanted == ModeChange::Promote && !before.run_state.owns_stores {
        print_stderr("next: if items.store or media.record_to is set, copy what it lacks with `admin restore --media`");
    }
    if let Some(history) = before.run_state.newer_history.map(ClusterId) {
        print_stderr(&format!(
            "warning: the cluster goes on without the writes of backup history {history}. If another buyer wins a lot \
             that was paid for there, they are charged too, and you must refund the first"
        ));
    }
    let after = client.overview().await?.map;
    if wanted != ModeChange::StartFresh && after.run_state == placement::RunState::default() {
        print_stderr("next: with a card processor, run `admin payments reconcile` to find the charges that were lost");
    }
    if before.run_state.is_paused && !after.run_state.is_paused {
        print_stderr("next: auctions that a restore paused stay paused until their seller or an operator resumes each");
    }
    let state = report(&after);
    print_stdout(&match args.json {
        true => format!("{:#}\n", json!({"run_state": state})),
        false => format!("{wanted}\n"),
    })
}

async fn check_promotion(request: &PromoteArgs, map: &ClusterMap) -> Result<()> {
    let state = &map.run_state;
    ensure!(
        !matches!(state.mode, ClusterMode::Live | ClusterMode::Checking),
        RejectionCode::WrongMode.because(format!("this cluster is {}, and not a drill", state.mode.as_str()))
    );
    if request.allow_running_source.is_none() {
        let url = request.from.as_ref().unwrap_or(&state.source_url);
        check_source_stopped(url, ClusterId(map.cluster_id)).await?;
    }
    ensure!(
        state.mode != ClusterMode::Drill || request.force.is_some(),
        RejectionCode::DrillDiverged.because(
            "a promotion charges the winners of every lot that closed in this drill, even if they lost at the source, and \
             loses all that the source did after the restored moment. Restore the latest moment into a new cluster \
             instead, or accept that with --force REASON"
        )
    );
    Ok(())
}

async fn check_source_stopped(url: &str, own: ClusterId) -> Result<()> {
    let store = BackupStore::open(url)?;
    // Nobody writes to a mistyped location, or to a directory that is not mounted here.
    ensure!(
        store.holds_a_site().await?,
        RejectionCode::BackupMissing.because(format!(
            "{url} holds no backup, so it cannot show that the source has stopped; name the location with --from"
        ))
    );
    let mut watch = SourceWatch::start(url, own).await?;
    watch.until_quiet("Stop all of its nodes first").await
}
