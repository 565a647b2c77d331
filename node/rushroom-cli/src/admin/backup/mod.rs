//! `rushroom admin backup`: copies shard backups from the nodes to an object store, and lists and verifies them.
//!
//! Only the CLI has the object store's credentials. A node verifies each backup before it sends it. The CLI verifies it
//! again before the upload, to catch corruption in transit.
//!
//! `--all` first has the nodes capture every shard as of one moment, so the order and the pace of the downloads do not
//! matter.

mod inspect;
mod media;
pub(super) mod node_stores;
mod summary;

pub(crate) use inspect::inspect;

use super::args::BackupArgs;
use super::client::{NodeClient, RequestError};
use crate::{print_stderr, write_stdout};
use anyhow::{Context as _, Result, anyhow};
use placement::{ClusterMap, ShardId};
use proto::cluster::v1::{self as pb, update_captures_request::Action};
use rushroom_admin::{rejection::RejectionCode, responses};
use rushroom_storage::backup::{BackupStore, Recipients};
use rushroom_storage::wall_clock::wall_ms;
use serde_json::{Value, json};
use std::process::ExitCode;
use std::time::Duration;
use summary::{backup_json, summary_line};

/// Attempts per shard, so that a backup survives a leader change.
const MAX_ATTEMPTS: usize = 10;
const RETRY_DELAY: Duration = Duration::from_millis(300);
/// Interval at which the lease of the nodes' captures is renewed.
const RENEW_INTERVAL: Duration = Duration::from_secs(raft_store::CAPTURE_LEASE.as_secs() / 20);

/// The copying of the selected shards.
struct BackupRun<'a> {
    client: &'a NodeClient,
    /// `None` in a dry run.
    store: Option<BackupStore>,
    shards: Vec<ShardId>,
    /// The time as of which the nodes have captured all shards. Without it, each is copied as it is at its turn.
    at_ms: Option<u64>,
    taken_ms: u64,
    as_json: bool,
}

/// Backs up the selected shards. A shard that fails does not stop the others, but makes the exit code 1.
pub(crate) async fn create(client: &NodeClient, args: &BackupArgs, as_json: bool) -> Result<ExitCode> {
    let recipients = Recipients::parse(&args.encrypt_to.join(",")).map_err(|why| anyhow!("--encrypt-to: {why}"))?;
    // An unset shell variable must not turn encryption off.
    anyhow::ensure!(
        args.encrypt_to.is_empty() || !recipients.is_empty(),
        "--encrypt-to: the key is empty"
    );
    let store = open_store(args)?.map(|store| store.encrypt_to(recipients.clone()));
    let map = client.overview().await?.map;
    if let Some(store) = &store {
        check_backup_target(&map, store).await?;
    }
    let (shards, at_ms) = match (args.all, args.dry_run) {
        (true, false) => (map.placement.keys().copied().collect(), begin(client).await),
        (true, true) => (map.placement.keys().copied().collect(), None),
        (false, _) => (args.shard.iter().copied().map(ShardId).collect(), None),
    };
    let run = BackupRun {
        client,
        store,
        shards,
        at_ms,
        taken_ms: at_ms.unwrap_or_else(wall_ms),
        as_json,
    };
    let copy = async {
        if let (Some(store), true) = (&run.store, args.all) {
            store
                .begin_cluster_backup(map.shards, run.taken_ms, at_ms.is_some())
                .await?;
        }
        run.copy_shards().await
    };
    let done = while_captured(client, at_ms, copy).await?;
    let failed = run.shards.len() - done.len();
    let key = if args.dry_run { "would_be" } else { "backups" };
    let mut report = json!({key: done, "failed": failed});
    let mut is_complete = failed == 0;
    if args.all {
        let media = media::run(client, args, &recipients).await;
        is_complete &= media.is_ok();
        report["media"] = media.unwrap_or_else(|error| {
            print_stderr(&format!("media: {error:#}"));
            json!({"error": format!("{error:#}")})
        });
    }
    if args.all && !args.dry_run {
        (report["consistent"], report["at_ms"]) = (json!(at_ms.is_some()), json!(at_ms));
    }
    if as_json {
        write_stdout(&format!("{report:#}\n"))?;
    } else if args.dry_run {
        print_stderr("dry run: nothing was written");
    }
    Ok(if is_complete {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    })
}

/// A dry run only validates the URL.
fn open_store(args: &BackupArgs) -> Result<Option<BackupStore>> {
    let url = args.to.as_deref().unwrap_or_default();
    if args.dry_run {
        BackupStore::validate_url(url)?;
        return Ok(None);
    }
    if let Err(error) = rushroom_app::permissions::restrict_backups(url) {
        print_stderr(&format!(
            "warning: other users may be able to read earlier backups in {url}: {error}"
        ));
    }
    Ok(Some(BackupStore::open(url)?))
}

/// Refuses a manual backup of an empty cluster or a drill beside a site's backups, where it would be the latest one.
async fn check_backup_target(map: &ClusterMap, store: &BackupStore) -> Result<()> {
    let mode = map.run_state.mode;
    anyhow::ensure!(
        mode == placement::ClusterMode::Live || !store.holds_a_site().await?,
        RejectionCode::WrongMode.because(format!(
            "this cluster is not the live site (mode: {}), so it can be backed up only to an empty location",
            mode.as_str()
        ))
    );
    Ok(())
}

/// Has the nodes capture all shards as of one time. If they cannot, it warns: any backup is better than none.
async fn begin(client: &NodeClient) -> Option<u64> {
    let why = match with_retries(|| client.begin_backup()).await {
        Ok(at_ms) => return Some(at_ms),
        Err(RequestError::Unreachable { why, .. } | RequestError::Denied(why)) => why,
        Err(RequestError::Rejected(why)) => why.to_string(),
    };
    print_stderr(&format!(
        "warning: the shards cannot be backed up as of one moment ({why}). They are copied one after another, so sales during the backup may be restored in part."
    ));
    None
}

/// Runs `work` while keeping the captures of `at_ms` alive, and then releases them.
async fn while_captured<T>(client: &NodeClient, at_ms: Option<u64>, work: impl Future<Output = T>) -> T {
    let Some(at_ms) = at_ms else { return work.await };
    // Failures are ignored: the lease outlasts many renewals, and frees whatever is not released.
    let renew = async {
        loop {
            tokio::time::sleep(RENEW_INTERVAL).await;
            let _ = client.update_captures(at_ms, Action::Renew).await;
        }
    };
    let result = tokio::select! {
        result = work => result,
        never = renew => never,
    };
    let _ = client.update_captures(at_ms, Action::Release).await;
    result
}

impl BackupRun<'_> {
    /// Returns the JSON of each shard that succeeded, and reports the others on stderr.
    async fn copy_shards(&self) -> Result<Vec<Value>> {
        let mut done = Vec::new();
        for (n, shard) in (1..).zip(&self.shards) {
            let result = match &self.store {
                Some(store) => self.copy_shard(store, *shard, n).await,
                None => self.preview_shard(*shard).await,
            };
            match result {
                Ok((line, row)) => {
                    if !self.as_json {
                        write_stdout(&format!("{line}\n"))?;
                    }
                    done.push(row);
                }
                Err(error) => print_stderr(&format!("shard {}: {error:#}", shard.0)),
            }
        }
        Ok(done)
    }

    /// Dry run: the leader builds and verifies the backup, but returns only its header.
    async fn preview_shard(&self, shard: ShardId) -> Result<(String, Value)> {
        let (head, _) = with_retries(|| self.download(shard)).await?;
        let (index, auctions, events, bytes) = (head.index, head.auctions, head.events, head.size);
        let line = format!(
            "shard {} would be backed up: index {index}, {auctions} auctions, {events} events, {bytes} bytes",
            shard.0
        );
        Ok((line, json!(responses::backup_metadata(&head))))
    }

    /// Copies the run's `n`th shard, and returns its line of output and its JSON.
    async fn copy_shard(&self, store: &BackupStore, shard: ShardId, n: usize) -> Result<(String, Value)> {
        let (head, body) = with_retries(|| self.download(shard)).await?;
        // Verifying a large shard takes minutes, during which the captures must still be renewed.
        let (verified, body) = erased::spawn_blocking(|| (raft_store::verify_backup(&body), body)).await?;
        let summary = verified.context("the downloaded backup failed verification")?;
        anyhow::ensure!(
            summary.digest[..] == head.digest[..] && summary.index == head.index,
            "the downloaded backup does not match the node's digest"
        );
        let (name, manifest) = store.put(shard.0, head.shards, &summary, &body, self.taken_ms).await?;
        let line = format!("[{n}/{}] {}", self.shards.len(), summary_line(&name, &manifest));
        Ok((line, backup_json(&name, Some(&manifest))))
    }

    /// Downloads a shard from its leader or, if it was captured, from any live replica. Returns the first error.
    async fn download(&self, shard: ShardId) -> Result<(pb::BackupHeader, raft_store::BackupFile), RequestError> {
        let request = pb::BackupRequest {
            shard: shard.0,
            dry_run: self.store.is_none(),
            accepts_zstd: true,
            // The cluster map is not captured, because it is never restored.
            at_ms: self.at_ms.filter(|_| shard != ShardId::META),
        };
        let overview = self.client.overview().await?;
        let leader = overview.leaders.get(&shard).copied();
        let mut sources = Vec::from_iter(leader);
        if request.at_ms.is_some() {
            let replicas = overview.map.replicas_of(shard).iter().map(|(node, _)| *node);
            sources.extend(replicas.filter(|node| Some(*node) != leader && overview.alive.contains(node)));
        }
        let mut failure = None;
        for node in sources.iter().filter_map(|node| overview.map.nodes.get(node)) {
            match self.client.download_backup(&node.grpc, request).await {
                Ok(backup) => return Ok(backup),
                Err(error) => failure = failure.or(Some(error)),
            }
        }
        Err(failure.unwrap_or_else(|| RequestError::Unreachable {
            node: format!("the leader of shard {}", shard.0),
            why: "the shard has no leader".into(),
        }))
    }
}

/// Repeats a request while its node is unreachable. A refusal is final.
async fn with_retries<T, F>(mut request: impl FnMut() -> F) -> Result<T, RequestError>
where
    F: Future<Output = Result<T, RequestError>>,
{
    for _ in 1..MAX_ATTEMPTS {
        match request().await {
            Err(RequestError::Unreachable { .. }) => tokio::time::sleep(RETRY_DELAY).await,
            result => return result,
        }
    }
    request().await
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn attempts_after(error: fn() -> RequestError) -> usize {
        let mut attempts = 0;
        let fail = || {
            attempts += 1;
            std::future::ready(Err::<(), _>(error()))
        };
        assert!(with_retries(fail).await.is_err());
        attempts
    }

    #[tokio::test(start_paused = true)]
    async fn a_refusal_is_not_retried() {
        let unreachable = || RequestError::Unreachable {
            node: "a".into(),
            why: "timeout".into(),
        };
        assert_eq!(attempts_after(unreachable).await, MAX_ATTEMPTS);
        assert_eq!(attempts_after(|| RequestError::Denied("[forbidden]".into())).await, 1);
    }
}
