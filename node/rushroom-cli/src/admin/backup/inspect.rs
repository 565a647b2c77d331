//! `rushroom admin backup list` and `verify`. Both read only the object store and contact no node.

use super::summary::{backup_json, summary_line};
use crate::admin::args::BackupCommand;
use crate::admin::timestamps::format_time;
use crate::{print_stderr, write_stdout};
use anyhow::Result;
use placement::ShardId;
use rushroom_storage::backup::continuous::{ClusterSurvey, Window};
use rushroom_storage::backup::{
    BackupEntry, BackupError, BackupManifest, BackupStore, Identities, PatrolReport, missing_shards, shard_ranges,
};
use serde_json::{Value, json};
use std::fmt::Write as _;
use std::process::ExitCode;

pub(crate) async fn inspect(args: &BackupCommand, as_json: bool) -> Result<ExitCode> {
    match args {
        BackupCommand::List(at) => list(&BackupStore::open(&at.url)?, at.shard, as_json).await,
        BackupCommand::Verify(at) => {
            let store = BackupStore::open(&at.url)?.decrypt_with(Identities::load(at.identity.as_deref())?);
            verify(&store, at.shard, as_json).await
        }
    }
}

fn exit_code(is_success: bool) -> ExitCode {
    if is_success {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    }
}

async fn list(store: &BackupStore, shard: Option<u32>, as_json: bool) -> Result<ExitCode> {
    let (listed, clusters) = (store.list(shard).await?, store.survey_continuous().await?);
    if as_json {
        let rows: Vec<Value> = listed.iter().map(entry_json).collect();
        let clusters: Vec<Value> = clusters.iter().map(survey_json).collect();
        write_stdout(&format!("{:#}\n", json!({"backups": rows, "continuous": clusters})))?;
    } else {
        for cluster in &clusters {
            write_stdout(&format!(
                "{}{}",
                heading(cluster),
                window_lines(&cluster.windows, "restorable")
            ))?;
        }
        if !listed.is_empty() || clusters.is_empty() {
            write_stdout(&table(&listed))?;
        }
    }
    warn_of_forks(&clusters);
    warn_of_blocks(store).await?;
    let is_damaged = |listed: &BackupEntry| matches!(listed.manifest, Some(Err(_)));
    Ok(exit_code(!listed.iter().any(is_damaged)))
}

fn survey_json(cluster: &ClusterSurvey) -> Value {
    json!({
        "cluster": cluster.store.cluster.to_string(), "shards": cluster.shards, "encrypted": cluster.encrypted,
        "empty": cluster.has_data_since_ms.is_none(), "log_bytes": cluster.log_bytes, "windows": cluster.windows,
        "history": cluster.store.history, "origin": origin_json(cluster), "continued_by": cluster.continued_by,
    })
}

fn origin_json(cluster: &ClusterSurvey) -> Option<Value> {
    cluster
        .origin
        .map(|origin| json!({"parent": origin.parent, "reason": origin.reason}))
}

/// A fork is no damage, because each of its histories can be restored. The operator must know of it beforehand, though.
fn warn_of_forks(clusters: &[ClusterSurvey]) {
    let has_rival =
        |one: &&ClusterSurvey| one.continued_by.is_none() && clusters.iter().any(|other| one.is_fork_of(other));
    let forked: Vec<String> = clusters
        .iter()
        .filter(has_rival)
        .map(|one| one.store.history.to_string())
        .collect();
    if !forked.is_empty() {
        print_stderr(&format!(
            "warning: the backup has forked into the histories {}. A restore needs --history; `admin status` shows the \
             running cluster's.",
            forked.join(", ")
        ));
    }
}

async fn warn_of_blocks(store: &BackupStore) -> Result<()> {
    for warning in store.block_warnings().await? {
        print_stderr(&format!("warning: {warning}"));
    }
    Ok(())
}

fn heading(cluster: &ClusterSurvey) -> String {
    let encrypted = if cluster.encrypted {
        "encrypted"
    } else {
        "not encrypted"
    };
    let empty = cluster.has_data_since_ms.map_or(", no auctions or accounts", |_| "");
    let mut text = format!(
        "continuous backup of cluster {}: {} shards, {} bytes of log, {encrypted}{empty}\n",
        cluster.store.cluster, cluster.shards, cluster.log_bytes
    );
    if cluster.store.history != cluster.store.cluster {
        let _ = writeln!(
            text,
            "  history {}, one of several in this directory",
            cluster.store.history
        );
    }
    if let Some(origin) = cluster.origin {
        let _ = writeln!(text, "  {origin}");
    }
    if let Some(successor) = cluster.continued_by {
        let _ = writeln!(text, "  continued by history {successor}");
    }
    text
}

fn window_lines(windows: &[Window], verb: &str) -> String {
    if windows.is_empty() {
        return "  no moment can be restored\n".into();
    }
    let line = |window: &Window| {
        let (from, until) = (format_time(window.from_ms), format_time(window.until_ms));
        format!("  {verb} from {from} to {until}\n")
    };
    windows.iter().map(line).collect()
}

fn has_damage(copies: &PatrolReport) -> bool {
    copies.damaged.count + copies.lost.count > 0
}

fn copy_lines(copies: &PatrolReport) -> String {
    let mut text = String::new();
    for (findings, label, note) in [
        (&copies.lost, "LOST", "no copy is intact"),
        (&copies.damaged, "DAMAGED", "the other copy is intact"),
    ] {
        for example in &findings.examples {
            let _ = writeln!(text, "  {label:<7}  {example} ({note})");
        }
        let more = findings.count - findings.examples.len() as u64;
        if more > 0 {
            let _ = writeln!(text, "  {label:<7}  {more} more objects ({note})");
        }
    }
    if copies.unpaired.count > 0 {
        let _ = writeln!(text, "  {} objects have no second copy", copies.unpaired.count);
    }
    text
}

/// The outcome of verifying all continuous backups in a location.
#[derive(Default)]
struct ContinuousOutcome {
    rows: Vec<Value>,
    has_window: bool,
    has_problems: bool,
}

async fn verify_continuous(store: &BackupStore, shard: Option<u32>, as_json: bool) -> Result<ContinuousOutcome> {
    let mut outcome = ContinuousOutcome::default();
    let clusters = store.survey_continuous().await?;
    warn_of_forks(&clusters);
    warn_of_blocks(store).await?;
    for cluster in clusters {
        let verified = cluster.verify(shard.map(ShardId)).await?;
        outcome.has_window |= !verified.windows.is_empty();
        outcome.has_problems |= !verified.problems.is_empty() || has_damage(&verified.copies);
        if !as_json {
            let (snapshots, segments, entries) = (verified.snapshots, verified.segments, verified.entries);
            let mut text = heading(&cluster);
            let _ = writeln!(
                text,
                "  read {snapshots} snapshots and {segments} segments, replayed {entries} entries"
            );
            for problem in &verified.problems {
                let _ = writeln!(text, "  CORRUPT  {problem}");
            }
            text += &copy_lines(&verified.copies);
            write_stdout(&(text + &window_lines(&verified.windows, "verified")))?;
        }
        let mut row = json!(verified);
        row["cluster"] = json!(cluster.store.cluster.to_string());
        row["history"] = json!(cluster.store.history);
        row["origin"] = json!(origin_json(&cluster));
        row["continued_by"] = json!(cluster.continued_by);
        outcome.rows.push(row);
    }
    Ok(outcome)
}

/// The outcome of verifying one manual backup.
struct ManualOutcome {
    row: Value,
    /// `None` if it cannot be restored.
    manifest: Option<BackupManifest>,
    has_damage: bool,
}

async fn verify_manual(store: &BackupStore, name: &str, as_json: bool) -> Result<ManualOutcome> {
    let read = store.read(name).await;
    if let Err(error @ BackupError::Key(_)) = read {
        return Err(error.into());
    }
    let copies = match &read {
        Ok(_) => store.compare_copies(name).await?,
        Err(_) => PatrolReport::default(),
    };
    if !as_json {
        let line = match &read {
            Ok((manifest, summary, _)) => format!(
                "valid    {}  {} auctions, {} events verified\n",
                summary_line(name, manifest),
                summary.auctions,
                summary.events
            ),
            Err(error) => format!("CORRUPT  {name}  {error}\n"),
        };
        write_stdout(&(line + &copy_lines(&copies)))?;
    }
    let failure = read.as_ref().err().map(ToString::to_string);
    Ok(ManualOutcome {
        row: json!({"name": name, "sound": failure.is_none(), "why": failure, "copies": copies}),
        manifest: read.ok().map(|(manifest, ..)| manifest),
        has_damage: has_damage(&copies),
    })
}

async fn verify(store: &BackupStore, shard: Option<u32>, as_json: bool) -> Result<ExitCode> {
    let continuous = verify_continuous(store, shard, as_json).await?;
    let listed = store.list(shard).await?;
    let (mut valid, mut rows) = (Vec::new(), Vec::new());
    let finished: Vec<&BackupEntry> = listed.iter().filter(|l| l.manifest.is_some()).collect();
    let runs = store.compare_cluster_manifests().await?;
    let mut is_damaged = has_damage(&runs);
    for listed in &finished {
        let outcome = verify_manual(store, &listed.name, as_json).await?;
        rows.push(outcome.row);
        valid.extend(outcome.manifest);
        is_damaged |= outcome.has_damage;
    }
    let unfinished = listed.len() - finished.len();
    let missing = match shard {
        Some(_) => Vec::new(),
        None => missing_shards(store.latest_cluster_backup(u64::MAX).await?.as_ref(), &valid),
    };
    let (valid, found) = (valid.len(), finished.len());
    if as_json {
        let report = json!({
            "verified": rows, "unfinished": unfinished, "missing_shards": missing, "continuous": continuous.rows,
            "copies": runs,
        });
        write_stdout(&format!("{report:#}\n"))?;
    } else if found + unfinished > 0 || continuous.rows.is_empty() {
        write_stdout(&copy_lines(&runs))?;
        write_stdout(&format!("{valid} of {found} backups valid, {unfinished} unfinished\n"))?;
    }
    if !missing.is_empty() {
        print_stderr(&format!(
            "[backup_incomplete] the latest cluster backup lacks shards {}. Back them up, or verify one shard with --shard.",
            shard_ranges(&missing)
        ));
    }
    // An empty location fails verification.
    let is_sound = valid == found && missing.is_empty() && !continuous.has_problems && !is_damaged;
    Ok(exit_code(is_sound && (valid > 0 || continuous.has_window)))
}

fn entry_json(listed: &BackupEntry) -> Value {
    match &listed.manifest {
        Some(Err(why)) => json!({"name": listed.name, "finished": true, "damaged": why}),
        Some(Ok(manifest)) => backup_json(&listed.name, Some(manifest)),
        None => backup_json(&listed.name, None),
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
