//! `rushroom admin backup`: copies shard backups from their leaders to an object store, and lists and verifies them.
//!
//! Only the CLI has the object store's credentials. The leader verifies each backup before it sends it. The
//! CLI verifies it again before the upload, to catch corruption in transit.

use super::args::{BackupArgs, BackupCommand};
use super::client::{NodeClient, RequestError};
use crate::admin::json;
use crate::cli::{print_stderr, print_stdout};
use crate::storage::backup::{BackupEntry, BackupManifest, BackupStore, missing_shards, shard_ranges};
use crate::wall_clock::wall_ms;
use anyhow::{Context as _, Result};
use bytes::Bytes;
use placement::ShardId;
use proto::cluster::v1 as pb;
use serde_json::{Value, json};
use std::fmt::Write as _;
use std::process::ExitCode;
use std::time::Duration;

/// Attempts per shard, so that a backup survives a leader change.
const MAX_ATTEMPTS: usize = 5;
const RETRY_DELAY: Duration = Duration::from_millis(300);

/// Backs up the selected shards. A shard that fails does not stop the others, but makes the exit code 1.
pub(crate) async fn create(client: &NodeClient, args: &BackupArgs, as_json: bool) -> Result<ExitCode> {
    let url = args.to.as_deref().unwrap_or_default();
    let store = if args.dry_run {
        BackupStore::validate_url(url)?;
        None
    } else {
        if let Err(error) = crate::app::permissions::restrict_backups(url) {
            print_stderr(&format!(
                "warning: other users may be able to read earlier backups in {url}: {error}"
            ));
        }
        Some(BackupStore::open(url)?)
    };
    let map = client.overview().await?.map;
    let shards: Vec<ShardId> = if args.all {
        map.placement.keys().copied().collect()
    } else {
        args.shard.iter().copied().map(ShardId).collect()
    };
    let taken_ms = wall_ms();
    if let (Some(store), true) = (&store, args.all) {
        store.begin_cluster_backup(map.shards, taken_ms).await?;
    }
    let mut done = Vec::new();
    let mut failed = 0;
    for (n, shard) in shards.iter().enumerate() {
        let result = match &store {
            Some(store) => back_up_shard(client, store, *shard, taken_ms).await,
            None => match dry_run_shard(client, *shard, as_json).await {
                Ok(head) => {
                    done.push(json::backup_header(&head));
                    continue;
                }
                Err(error) => Err(error),
            },
        };
        match result {
            Ok((name, manifest)) => {
                if !as_json {
                    let (at, of) = (n + 1, shards.len());
                    print_stdout(&format!("[{at}/{of}] {}\n", summary_line(&name, &manifest)))?;
                }
                done.push(backup_json(&name, Some(&manifest)));
            }
            Err(error) => {
                failed += 1;
                print_stderr(&format!("shard {}: {error:#}", shard.0));
            }
        }
    }
    if as_json {
        let key = if args.dry_run { "would_be" } else { "backups" };
        print_stdout(&format!("{:#}\n", json!({key: done, "failed": failed})))?;
    } else if args.dry_run {
        print_stderr("dry run: nothing was written");
    }
    Ok(if failed == 0 {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    })
}

/// Dry run: the leader builds and verifies the backup, but returns only its header.
async fn dry_run_shard(client: &NodeClient, shard: ShardId, as_json: bool) -> Result<pb::BackupHeader> {
    let (head, _) = with_retries(|| download(client, shard, true)).await?;
    if !as_json {
        let (index, auctions, events, bytes) = (head.index, head.auctions, head.events, head.size);
        print_stdout(&format!(
            "shard {} would be backed up: index {index}, {auctions} auctions, {events} events, {bytes} bytes\n",
            shard.0
        ))?;
    }
    Ok(head)
}

async fn back_up_shard(
    client: &NodeClient,
    store: &BackupStore,
    shard: ShardId,
    taken_ms: u64,
) -> Result<(String, BackupManifest)> {
    let (head, body) = with_retries(|| download(client, shard, false)).await?;
    let body = Bytes::from(body);
    let summary = raft_store::verify_backup(body.clone()).context("the downloaded backup failed verification")?;
    anyhow::ensure!(
        summary.digest[..] == head.digest[..] && summary.index == head.index,
        "the downloaded backup does not match the leader's digest"
    );
    Ok(store.put(shard.0, head.shards, &summary, &body, taken_ms).await?)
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

async fn download(
    client: &NodeClient,
    shard: ShardId,
    dry_run: bool,
) -> Result<(pb::BackupHeader, Vec<u8>), RequestError> {
    let overview = client.overview().await?;
    let leader = overview
        .leaders
        .get(&shard)
        .and_then(|node| overview.map.nodes.get(node));
    let leader = leader.ok_or_else(|| RequestError::Unreachable {
        node: format!("the leader of shard {}", shard.0),
        why: "the shard has no leader".into(),
    })?;
    client
        .connect_to(&leader.grpc)
        .await?
        .download_backup(shard.0, dry_run)
        .await
}

/// Runs `backup list` or `backup verify`. Both read only the object store and contact no node.
pub(crate) async fn inspect(args: &BackupCommand, as_json: bool) -> Result<ExitCode> {
    match args {
        BackupCommand::List(at) => {
            let listed = BackupStore::open(&at.url)?.list(at.shard).await?;
            if as_json {
                let rows: Vec<Value> = listed.iter().map(entry_json).collect();
                print_stdout(&format!("{:#}\n", json!({ "backups": rows })))?;
            } else {
                print_stdout(&table(&listed))?;
            }
            let is_damaged = |listed: &BackupEntry| matches!(listed.manifest, Some(Err(_)));
            Ok(if listed.iter().any(is_damaged) {
                ExitCode::FAILURE
            } else {
                ExitCode::SUCCESS
            })
        }
        BackupCommand::Verify(at) => verify(&BackupStore::open(&at.url)?, at.shard, as_json).await,
    }
}

async fn verify(store: &BackupStore, shard: Option<u32>, as_json: bool) -> Result<ExitCode> {
    let listed = store.list(shard).await?;
    let (mut valid, mut rows) = (Vec::new(), Vec::new());
    let finished: Vec<&BackupEntry> = listed.iter().filter(|l| l.manifest.is_some()).collect();
    for listed in &finished {
        let read = store.read(&listed.name).await;
        let failure = read.as_ref().err().map(ToString::to_string);
        match &read {
            Ok((manifest, summary, _)) => {
                valid.push(manifest.clone());
                if !as_json {
                    let (auctions, events) = (summary.auctions, summary.events);
                    print_stdout(&format!(
                        "valid    {}  {auctions} auctions, {events} events verified\n",
                        summary_line(&listed.name, manifest)
                    ))?;
                }
            }
            Err(error) if !as_json => {
                print_stdout(&format!("CORRUPT  {}  {error}\n", listed.name))?;
            }
            Err(_) => {}
        }
        rows.push(json!({"name": listed.name, "sound": failure.is_none(), "why": failure}));
    }
    let unfinished = listed.len() - finished.len();
    let missing = match shard {
        Some(_) => Vec::new(),
        None => missing_shards(store.latest_cluster_backup().await?.as_ref(), &valid),
    };
    let (valid, found) = (valid.len(), finished.len());
    if as_json {
        let report = json!({"verified": rows, "unfinished": unfinished, "missing_shards": missing});
        print_stdout(&format!("{report:#}\n"))?;
    } else {
        print_stdout(&format!("{valid} of {found} backups valid, {unfinished} unfinished\n"))?;
    }
    if !missing.is_empty() {
        print_stderr(&format!(
            "[backup_incomplete] the latest cluster backup lacks shards {}. Back them up, or verify one shard with --shard.",
            shard_ranges(&missing)
        ));
    }
    // An empty location fails verification.
    Ok(if valid == found && valid > 0 && missing.is_empty() {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    })
}

fn summary_line(name: &str, m: &BackupManifest) -> String {
    format!("{name}  shard {}, index {}, {} bytes", m.shard, m.index, m.bytes)
}

fn entry_json(listed: &BackupEntry) -> Value {
    match &listed.manifest {
        Some(Err(why)) => json!({"name": listed.name, "finished": true, "damaged": why}),
        Some(Ok(manifest)) => backup_json(&listed.name, Some(manifest)),
        None => backup_json(&listed.name, None),
    }
}

fn backup_json(name: &str, manifest: Option<&BackupManifest>) -> Value {
    match manifest {
        None => json!({"name": name, "finished": false}),
        Some(m) => json!({
            "name": name, "finished": true, "shard": m.shard, "index": m.index, "bytes": m.bytes, "auctions": m.auctions,
            "events": m.events, "digest": m.digest, "taken_ms": m.taken_ms,
        }),
    }
}

fn table(listed: &[BackupEntry]) -> String {
    let mut out = String::from("SHARD        INDEX  AUCTIONS    EVENTS         BYTES  NAME\n");
    for l in listed {
        let _ = match &l.manifest {
            Some(Err(why)) => writeln!(out, "    -  CORRUPT  {why}"),
            Some(Ok(m)) => writeln!(
                out,
                "{:>5}  {:>11}  {:>8}  {:>8}  {:>12}  {}",
                m.shard, m.index, m.auctions, m.events, m.bytes, l.name
            ),
            None => writeln!(out, "    -  unfinished (no manifest)                      {}", l.name),
        };
    }
    out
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
