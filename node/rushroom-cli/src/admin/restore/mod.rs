//! `rushroom admin restore` and `unsafe-recover`: recreates shards from a backup or a surviving replica.
//!
//! ```text
//!   restore:         object store --> CLI replays and verifies --> target node: verify again, fence, install, bootstrap
//!   unsafe-recover:  list the replicas --(--force)--> node with the longest log: fence, install, bootstrap
//! ```
//!
//! Both commands print their plan first. An interrupted run leaves shards fenced on all nodes (`[shard_sealed]` in
//! `admin status`), and running the same command again resumes it.
//!
//! Neither command waits for the other replicas. The reconciler rebuilds them, as it does after any replica loss.

mod all;
mod guard;
mod media;
mod mode;
mod prepare;
mod regions;
mod source;
mod unsafe_recover;

pub(super) use all::all_shards;
pub(super) use media::only_media;
pub(crate) use mode::ModeCommand;
pub(super) use mode::run as set_mode;
pub(super) use unsafe_recover::recover;

use super::args::{AdminArgs, RestoreArgs};
use super::client::NodeClient;
use super::run::{print_rejection_json, progress_bar};
use super::{check, payments, tables};
use crate::{print_stderr, print_stdout};
use anyhow::{Context as _, Result, bail};
use placement::{NodeId, ShardId};
use proto::cluster::v1 as pb;
use raft_store::BackupFile;
use router::ports::admin_api::LostAuctions;
use rushroom_admin::convert::ClusterOverview;
use rushroom_admin::rejection::{self, RejectionCode};
use serde_json::{Value, json};
use std::{
    fmt::Write as _,
    process::ExitCode,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::{Duration, Instant, UNIX_EPOCH},
};
use time::{OffsetDateTime, format_description::well_known::Rfc3339};

/// Interval between progress reports.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(2);
/// Exit code of a restore that succeeded, but left something for the operator to check or repair.
const EXIT_NEEDS_ATTENTION: u8 = 5;

/// Converts an RFC 3339 time to Unix milliseconds.
pub(super) fn parse_time(text: &str) -> Result<u64, String> {
    let time = OffsetDateTime::parse(text, &Rfc3339).ok();
    let ms = time.and_then(|time| u64::try_from(time.unix_timestamp_nanos() / 1_000_000).ok());
    ms.ok_or_else(|| "expected a time with a zone, such as 2026-01-31T09:00:00Z or 2026-01-31T18:00:00+09:00".into())
}

/// The inverse of `parse_time`.
pub(super) fn format_time(ms: u64) -> String {
    /// The last millisecond of the year 9999, which RFC 3339 ends with.
    const MAX_MS: u64 = 253_402_300_799_999;
    humantime::format_rfc3339_millis(UNIX_EPOCH + Duration::from_millis(ms.min(MAX_MS))).to_string()
}

/// Restores one shard.
pub(super) async fn one_shard(
    client: &NodeClient,
    shard: ShardId,
    request: &RestoreArgs,
    args: &AdminArgs,
) -> Result<ExitCode> {
    let overview = client.overview().await?;
    if shard == ShardId::META || shard.0 > overview.map.shards {
        bail!(RejectionCode::UnknownShard.because(format!(
            "cannot restore shard {}: the auction shards are 1 to {}",
            shard.0, overview.map.shards
        )));
    }
    let prepared = mode::prepare_guarded(request, &[shard], &overview.map).await?;
    let (backup, node) = (&prepared.shards[0], target_node(&overview, shard, request.on)?);
    let (auctions, index) = (backup.auctions, backup.index);
    let age = tables::ago(backup.taken_ms, rushroom_storage::wall_clock::wall_ms());
    print_stderr(&format!(
        "restoring shard {} on node {} from a backup taken {age} ({auctions} auctions, log index {index})",
        shard.0, node.0
    ));
    if request.dry_run {
        print_stderr("dry run: nothing was changed");
        if args.json {
            let output = json!({
                "shard": shard.0, "node": node.0, "backup": backup.name, "taken_ms": backup.taken_ms, "index": index,
                "auctions": auctions, "done": false,
            });
            print_stdout(&format!("{output:#}\n"))?;
        }
        return Ok(ExitCode::SUCCESS);
    }
    let head = request_header(shard, request.force.as_deref(), args);
    if mode::is_involved(request, &overview.map) {
        // A refused restore must leave the run state as it is.
        let mut check = head.clone();
        (check.fence_only, check.dry_run) = (true, true);
        let reply = send(client, &overview, node, check, None).await?;
        if !reply.refused.is_empty() {
            return report(shard, node, &reply, Value::Null, args);
        }
        mode::begin(client, request, &args.who).await?;
        mode::pause(client, request, &args.who).await?;
    }
    let reply = send(client, &overview, node, head, Some(backup.body.clone())).await?;
    if !reply.refused.is_empty() {
        return report(shard, node, &reply, Value::Null, args);
    }
    mode::finish(client, &args.who).await?;
    let (code, follow_up) = follow_up(client, backup.taken_ms, args).await;
    report(shard, node, &reply, follow_up, args)?;
    Ok(code)
}

/// Checks and repairs the restored cluster, and looks for the payments made after `restored_to_ms`. The restore stands
/// whatever happens here, so a failure only names the command to repeat.
async fn follow_up(client: &NodeClient, restored_to_ms: u64, args: &AdminArgs) -> (ExitCode, Value) {
    let failed = |command: &str, error: anyhow::Error| {
        print_stderr(&format!(
            "the restore has finished, but run `{command}` again: {error:#}"
        ));
        json!({"error": format!("{error:#}")})
    };
    let checked = check::after_restore(client, &args.who).await;
    let (is_clean, check) = checked.unwrap_or_else(|error| (false, failed("admin check --repair", error)));
    let reconciled = payments::after_restore(client, restored_to_ms).await;
    let code = if is_clean && reconciled.is_ok() {
        ExitCode::SUCCESS
    } else {
        ExitCode::from(EXIT_NEEDS_ATTENTION)
    };
    let payments = reconciled.unwrap_or_else(|error| failed("admin payments reconcile", error));
    let run_state = client.overview().await.ok().map(|overview| mode::report(&overview.map));
    (
        code,
        json!({"check": check, "payments": payments, "run_state": run_state}),
    )
}

/// Picks the target node: `named` if given, else a live node with a replica, else any live node that accepts shards.
fn target_node(overview: &ClusterOverview, shard: ShardId, named: Option<u64>) -> Result<NodeId> {
    if let Some(node) = named {
        return Ok(NodeId(node));
    }
    // Resume an interrupted restore on the same node.
    if let Some(seal) = overview.map.rebalance.fenced.get(&shard) {
        return Ok(seal.node);
    }
    let has = overview.map.replicas_of(shard).iter().map(|replica| replica.0);
    let takes = overview
        .map
        .nodes
        .keys()
        .copied()
        .filter(|node| overview.map.effective_weight(*node) > 0);
    let mut alive = has.chain(takes).filter(|node| overview.alive.contains(node));
    alive
        .next()
        .context("no reachable node can host the shard; choose one with --on NODE")
}

fn grpc_address(overview: &ClusterOverview, node: NodeId) -> Result<&str> {
    let known = overview.map.nodes.get(&node);
    let known = known.with_context(|| RejectionCode::UnknownNode.because(format!("there is no node {}", node.0)))?;
    Ok(&known.grpc)
}

/// Formats the lost auctions, one per line.
fn lost_lines(lost: &proto::log::v1::LostAuctions) -> String {
    let mut text = String::new();
    for one in &lost.auctions {
        let _ = writeln!(text, "lost: {} ({})", one.auction, one.what);
    }
    if lost.unnamed > 0 {
        let _ = writeln!(text, "lost: {} more auctions, with unknown ids", lost.unnamed);
    }
    text
}

fn lost_auctions(reply: &pb::RestoreReply) -> LostAuctions {
    let lost = reply.lost.clone().unwrap_or_default();
    LostAuctions {
        auctions: lost.auctions.into_iter().map(|one| (one.auction, one.what)).collect(),
        unnamed: lost.unnamed,
    }
}

fn request_header(shard: ShardId, force: Option<&str>, args: &AdminArgs) -> pb::RestoreHeader {
    pb::RestoreHeader {
        shard: shard.0,
        who: args.who.clone(),
        force: force.map(str::to_owned),
        size: None,
        drop_unreadable: false,
        dry_run: false,
        fence_only: false,
    }
}

/// Awaits `work` and periodically prints progress to stderr.
async fn with_progress<T>(progress: impl Fn(Duration) -> String, work: impl Future<Output = T>) -> T {
    let began = Instant::now();
    let mut ticker = tokio::time::interval_at((began + PROGRESS_INTERVAL).into(), PROGRESS_INTERVAL);
    tokio::pin!(work);
    loop {
        tokio::select! {
            done = &mut work => return done,
            _ = ticker.tick() => print_stderr(&progress(began.elapsed())),
        }
    }
}

/// The progress line of a restore that has uploaded `sent` of `of` bytes.
fn progress_line(sent: u64, of: u64, took: Duration) -> String {
    const MIB: u64 = 1 << 20;
    let seconds = took.as_secs();
    if sent < of {
        let bar = progress_bar((sent / 1024) as usize, (of / 1024) as usize);
        return format!("{bar} {} of {} MiB uploaded after {seconds} s", sent / MIB, of / MIB);
    }
    format!("verifying and installing the shard: {seconds} s so far")
}

/// Sends a restore or recovery request to `node`, with progress on stderr.
async fn send(
    client: &NodeClient,
    overview: &ClusterOverview,
    node: NodeId,
    mut head: pb::RestoreHeader,
    image: Option<BackupFile>,
) -> Result<pb::RestoreReply> {
    let address = grpc_address(overview, node)?;
    head.size = image.as_ref().map(BackupFile::size);
    let (of, sent) = (head.size.unwrap_or_default(), Arc::new(AtomicU64::new(0)));
    let reply = with_progress(
        |took| progress_line(sent.load(Ordering::Relaxed), of, took),
        client.restore(address, head, image, &sent),
    )
    .await?;
    Ok(reply)
}

/// Prints the outcome for one shard. The JSON output also gets the fields of `more`.
fn report(shard: ShardId, node: NodeId, reply: &pb::RestoreReply, more: Value, args: &AdminArgs) -> Result<ExitCode> {
    if !reply.refused.is_empty() {
        if let (true, Some(why)) = (args.json, rejection::decode_text(&reply.refused)) {
            print_rejection_json(why)?;
        }
        print_stderr(&format!("refused {}", reply.refused));
        return Ok(ExitCode::FAILURE);
    }
    let (replica, index, auctions, epoch) = (reply.replica, reply.index, reply.auctions, reply.epoch);
    if args.json {
        let mut output = json!({
            "shard": shard.0, "node": node.0, "replica": replica, "index": index, "auctions": auctions, "epoch": epoch,
            "lost": lost_auctions(reply), "done": true,
        });
        for (key, value) in more.as_object().into_iter().flatten() {
            output[key] = value.clone();
        }
        return print_stdout(&format!("{output:#}\n"));
    }
    print_stdout(&lost_lines(&reply.lost.clone().unwrap_or_default()))?;
    print_stdout(&format!(
        "recreated shard {} on node {} as replica {replica}: {auctions} auctions, log index {index}, feed epoch {epoch}\n\
         its other replicas are rebuilt automatically; follow them with `plan show`\n",
        shard.0, node.0
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_needs_a_zone_and_may_have_fractions() {
        assert_eq!(parse_time("2026-01-31T09:00:00Z"), Ok(1_769_850_000_000));
        assert_eq!(parse_time("2026-01-31T18:00:00.25+09:00"), Ok(1_769_850_000_250));
        assert_eq!(parse_time(&format_time(1_769_850_000_250)), Ok(1_769_850_000_250));
        for text in ["2026-01-31T09:00:00", "2026-01-31", "1969-12-31T23:59:59Z", "yesterday"] {
            assert!(parse_time(text).is_err(), "{text}");
        }
    }

    #[test]
    fn progress_line_reports_upload_then_install() {
        let took = Duration::from_secs(4);
        for (sent, of, expect) in [
            (0, 0, "verifying and installing the shard: 4 s so far"),
            (
                8 << 20,
                16 << 20,
                "[############............] 8 of 16 MiB uploaded after 4 s",
            ),
            (16 << 20, 16 << 20, "verifying and installing the shard: 4 s so far"),
        ] {
            assert_eq!(progress_line(sent, of, took), expect);
        }
    }
}
