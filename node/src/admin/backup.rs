//! `rushroom admin backup`: copies shard backups from their leaders to an object store, and lists and verifies them.
//!
//! Only the CLI has the object store's credentials. The leader verifies each backup ("image") before it sends it. The
//! CLI verifies it again before the upload, to catch corruption in transit.

use super::args::{Backup, BackupCommand};
use super::client::{Client, NotReached};
use super::{json, wall_ms};
use crate::backup::{Listed, Manifest, Store, missing_shards, shard_ranges};
use crate::cli::{complain, say};
use anyhow::{Context as _, Result};
use bytes::Bytes;
use placement::ShardId;
use proto::cluster::v1 as pb;
use serde_json::{Value, json as told};
use std::fmt::Write as _;
use std::process::ExitCode;
use std::time::Duration;

/// Attempts per shard, so that a backup survives a leader change.
const TRIES: usize = 5;
const AGAIN: Duration = Duration::from_millis(300);

/// Backs up the selected shards. A shard that fails does not stop the others, but makes the exit code 1.
pub(super) async fn take(client: &Client, what: &Backup, as_json: bool) -> Result<ExitCode> {
    let url = what.to.as_deref().unwrap_or_default();
    let store = if what.dry_run {
        Store::could_open(url)?;
        None
    } else {
        if let Err(error) = crate::permissions::restrict_backups(url) {
            complain(&format!(
                "warning: other users may be able to read earlier backups in {url}: {error}"
            ));
        }
        Some(Store::open(url)?)
    };
    let map = client.overview().await?.map;
    let wanted: Vec<ShardId> = if what.all {
        map.placement.keys().copied().collect()
    } else {
        what.shard.iter().copied().map(ShardId).collect()
    };
    let taken_ms = wall_ms();
    if let (Some(store), true) = (&store, what.all) {
        store.begin_cluster_backup(map.shards, taken_ms).await?;
    }
    let mut done = Vec::new();
    let mut failed = 0;
    for (n, shard) in wanted.iter().enumerate() {
        let kept = match &store {
            Some(store) => one(client, store, *shard, taken_ms).await,
            None => match shown(client, *shard, as_json).await {
                Ok(head) => {
                    done.push(json::image(&head));
                    continue;
                }
                Err(error) => Err(error),
            },
        };
        match kept {
            Ok((name, manifest)) => {
                if !as_json {
                    let (at, of) = (n + 1, wanted.len());
                    say(&format!("[{at}/{of}] {}\n", line(&name, &manifest)))?;
                }
                done.push(row(&name, Some(&manifest)));
            }
            Err(error) => {
                failed += 1;
                complain(&format!("shard {}: {error:#}", shard.0));
            }
        }
    }
    if as_json {
        let key = if what.dry_run { "would_be" } else { "backups" };
        say(&format!("{:#}\n", told!({key: done, "failed": failed})))?;
    } else if what.dry_run {
        complain("nothing was put");
    }
    Ok(if failed == 0 {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    })
}

/// Dry run: the leader builds and verifies the backup, but returns only its header.
async fn shown(client: &Client, shard: ShardId, as_json: bool) -> Result<pb::ImageHead> {
    let (head, _) = tried(client, shard, true).await?;
    if !as_json {
        let (index, auctions, events, bytes) = (head.index, head.auctions, head.events, head.size);
        say(&format!(
            "shard {} would be kept: index {index}, {auctions} auctions, {events} events, {bytes} bytes\n",
            shard.0
        ))?;
    }
    Ok(head)
}

async fn one(client: &Client, store: &Store, shard: ShardId, taken_ms: u64) -> Result<(String, Manifest)> {
    let (head, body) = tried(client, shard, false).await?;
    let body = Bytes::from(body);
    let proven = raft_store::prove(body.clone()).context("the image that came is not sound")?;
    anyhow::ensure!(
        proven.digest[..] == head.digest[..] && proven.index == head.index,
        "the image that came is not the one that was sent"
    );
    Ok(store.put(shard.0, head.shards, &proven, &body, taken_ms).await?)
}

async fn tried(client: &Client, shard: ShardId, dry_run: bool) -> Result<(pb::ImageHead, Vec<u8>)> {
    let mut last = None;
    for _ in 0..TRIES {
        match image(client, shard, dry_run).await {
            Ok(image) => return Ok(image),
            Err(error) => last = Some(error),
        }
        tokio::time::sleep(AGAIN).await;
    }
    Err(last.map_or_else(|| anyhow::anyhow!("no answer"), anyhow::Error::from))
}

async fn image(client: &Client, shard: ShardId, dry_run: bool) -> Result<(pb::ImageHead, Vec<u8>), NotReached> {
    let overview = client.overview().await?;
    let leader = overview
        .leaders
        .get(&shard)
        .and_then(|node| overview.map.nodes.get(node));
    let leader = leader.ok_or_else(|| NotReached::Silent {
        node: format!("the leader of shard {}", shard.0),
        why: "nobody leads it".into(),
    })?;
    client.elsewhere(&leader.grpc).await?.image(shard.0, dry_run).await
}

/// Runs `backup list` or `backup verify`. Both read only the object store and contact no node.
pub(super) async fn look(what: &BackupCommand, as_json: bool) -> Result<ExitCode> {
    match what {
        BackupCommand::List(at) => {
            let listed = Store::open(&at.url)?.list(at.shard).await?;
            if as_json {
                let rows: Vec<Value> = listed.iter().map(row_of).collect();
                say(&format!("{:#}\n", told!({ "backups": rows })))?;
            } else {
                say(&table(&listed))?;
            }
            let is_damaged = |listed: &Listed| matches!(listed.manifest, Some(Err(_)));
            Ok(if listed.iter().any(is_damaged) {
                ExitCode::FAILURE
            } else {
                ExitCode::SUCCESS
            })
        }
        BackupCommand::Verify(at) => verify(&Store::open(&at.url)?, at.shard, as_json).await,
    }
}

async fn verify(store: &Store, shard: Option<u32>, as_json: bool) -> Result<ExitCode> {
    let listed = store.list(shard).await?;
    let (mut sound, mut rows) = (Vec::new(), Vec::new());
    let whole: Vec<&Listed> = listed.iter().filter(|l| l.manifest.is_some()).collect();
    for listed in &whole {
        let read = store.read(&listed.name).await;
        let told = read.as_ref().err().map(ToString::to_string);
        match &read {
            Ok((manifest, proven, _)) => {
                sound.push(manifest.clone());
                if !as_json {
                    let (auctions, events) = (proven.auctions, proven.events);
                    say(&format!(
                        "sound    {}  {auctions} auctions, {events} events recomputed\n",
                        line(&listed.name, manifest)
                    ))?;
                }
            }
            Err(error) if !as_json => {
                say(&format!("DAMAGED  {}  {error}\n", listed.name))?;
            }
            Err(_) => {}
        }
        rows.push(told!({"name": listed.name, "sound": told.is_none(), "why": told}));
    }
    let unfinished = listed.len() - whole.len();
    let missing = match shard {
        Some(_) => Vec::new(),
        None => missing_shards(store.latest_cluster_backup().await?.as_ref(), &sound),
    };
    let (sound, found) = (sound.len(), whole.len());
    if as_json {
        let report = told!({"verified": rows, "unfinished": unfinished, "missing_shards": missing});
        say(&format!("{report:#}\n"))?;
    } else {
        say(&format!("{sound} of {found} sound; {unfinished} were not finished\n"))?;
    }
    if !missing.is_empty() {
        complain(&format!(
            "[backup_incomplete] the latest cluster backup lacks shards {}. Back them up, or verify one shard with --shard.",
            shard_ranges(&missing)
        ));
    }
    // An empty location fails verification.
    Ok(if sound == found && sound > 0 && missing.is_empty() {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    })
}

fn line(name: &str, m: &Manifest) -> String {
    format!("{name}  shard {}, index {}, {} bytes", m.shard, m.index, m.bytes)
}

fn row_of(listed: &Listed) -> Value {
    match &listed.manifest {
        Some(Err(why)) => told!({"name": listed.name, "finished": true, "damaged": why}),
        Some(Ok(manifest)) => row(&listed.name, Some(manifest)),
        None => row(&listed.name, None),
    }
}

fn row(name: &str, manifest: Option<&Manifest>) -> Value {
    match manifest {
        None => told!({"name": name, "finished": false}),
        Some(m) => told!({
            "name": name, "finished": true, "shard": m.shard, "index": m.index, "bytes": m.bytes, "auctions": m.auctions,
            "events": m.events, "digest": m.digest, "taken_ms": m.taken_ms,
        }),
    }
}

fn table(listed: &[Listed]) -> String {
    let mut out = String::from("SHARD        INDEX  AUCTIONS    EVENTS         BYTES  NAME\n");
    for l in listed {
        let _ = match &l.manifest {
            Some(Err(why)) => writeln!(out, "    -  DAMAGED  {why}"),
            Some(Ok(m)) => writeln!(
                out,
                "{:>5}  {:>11}  {:>8}  {:>8}  {:>12}  {}",
                m.shard, m.index, m.auctions, m.events, m.bytes, l.name
            ),
            None => writeln!(out, "    -  not finished: no manifest                     {}", l.name),
        };
    }
    out
}
