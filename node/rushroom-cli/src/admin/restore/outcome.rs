//! Checks the cluster after a restore, and reports the outcome.

use super::mode;
use crate::admin::args::AdminArgs;
use crate::admin::client::NodeClient;
use crate::admin::output::print_rejection_json;
use crate::admin::{check, payments};
use crate::{print_stderr, print_stdout, write_stdout};
use anyhow::{Result, bail};
use placement::{NodeId, ShardId};
use proto::cluster::v1 as pb;
use router::ports::admin_api::LostAuctions;
use rushroom_admin::rejection;
use rushroom_tasks::holds::HoldKind;
use serde_json::{Value, json};
use std::{fmt::Write as _, process::ExitCode, time::Duration};

/// Exit code of a restore that succeeded, but left something for the operator to check or repair.
const EXIT_NEEDS_ATTENTION: u8 = 5;
const MIGRATION_POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Checks and repairs the restored cluster, and looks for the payments made after `restored_to_ms`. The restore stands
/// whatever happens here, so a failure only names the command to repeat.
pub(super) async fn follow_up(
    client: &NodeClient,
    restored_to_ms: u64,
    may_skip_history: bool,
    args: &AdminArgs,
) -> (ExitCode, Value) {
    let failed = |command: &str, error: anyhow::Error| {
        print_stderr(&format!(
            "the restore has finished, but run `{command}` again: {error:#}"
        ));
        json!({"error": format!("{error:#}")})
    };
    let checked = match wait_for_migration(client).await {
        Ok(()) => check::after_restore(client, &args.who, may_skip_history).await,
        Err(error) => Err(error),
    };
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

/// Waits while the cluster migrates the data of an old backup. That cannot finish while a shard is offline.
async fn wait_for_migration(client: &NodeClient) -> Result<()> {
    let mut printed = None;
    loop {
        let overview = client.overview().await?;
        if !overview.map.run_state.is_migrating {
            return Ok(());
        }
        if let Some(shard) = overview.map.rebalance.fenced.keys().next() {
            bail!("the cluster takes no users until shard {} is restored too", shard.0);
        }
        let mut holds = overview.holds.into_iter();
        let hold = holds.find(|hold| hold.kind == HoldKind::Upgrading.as_str());
        let notice = hold.map(|hold| hold.message);
        if let Some(text) = notice.as_ref().filter(|_| notice != printed) {
            print_stderr(text);
        }
        printed = notice;
        tokio::time::sleep(MIGRATION_POLL_INTERVAL).await;
    }
}

/// Formats the lost auctions and ranges of keys, one per line.
pub(super) fn lost_lines(lost: &proto::log::v1::LostAuctions) -> String {
    let mut text = String::new();
    for one in &lost.auctions {
        let _ = writeln!(text, "lost: {} ({})", one.auction, one.what);
    }
    if lost.unnamed > 0 {
        let _ = writeln!(text, "lost: {} more auctions, with unknown ids", lost.unnamed);
    }
    for range in &lost.keys {
        let _ = writeln!(text, "lost: {range}");
    }
    text
}

pub(super) fn lost_auctions(reply: &pb::RestoreReply) -> LostAuctions {
    let lost = reply.lost.clone().unwrap_or_default();
    LostAuctions {
        auctions: lost.auctions.into_iter().map(|one| (one.auction, one.what)).collect(),
        unnamed: lost.unnamed,
        keys: lost.keys,
    }
}

/// Prints the outcome for one shard. The JSON output also gets the fields of `more`.
pub(super) fn report(
    shard: ShardId,
    node: NodeId,
    reply: &pb::RestoreReply,
    more: Value,
    args: &AdminArgs,
) -> Result<ExitCode> {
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
    write_stdout(&lost_lines(&reply.lost.clone().unwrap_or_default()))?;
    print_stdout(&format!(
        "recreated shard {} on node {} as replica {replica}: {auctions} auctions, log index {index}, feed epoch {epoch}\n\
         its other replicas are rebuilt automatically; follow them with `plan show`\n",
        shard.0, node.0
    ))
}
