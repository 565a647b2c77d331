//! `rushroom admin restore --shard`: restores one shard.

use super::mode;
use super::outcome::{follow_up, report};
use super::request::{request_header, send, target_node};
use crate::admin::args::{AdminArgs, RestoreArgs};
use crate::admin::client::NodeClient;
use crate::admin::timestamps::ago;
use crate::{print_stderr, write_stdout};
use anyhow::{Result, bail};
use placement::ShardId;
use rushroom_admin::rejection::RejectionCode;
use serde_json::{Value, json};
use std::process::ExitCode;

/// Restores one shard.
pub(crate) async fn one_shard(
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
    let age = ago(backup.taken_ms, rushroom_storage::wall_clock::wall_ms());
    print_stderr(&format!(
        "restoring shard {} on node {} from a backup taken {age} ({auctions} auctions, log index {index})",
        shard.0, node.0
    ));
    if request.dry_run {
        print_stderr("dry run: nothing was changed");
        if args.json {
            let output = json!({
                "shard": shard.0, "node": node.0, "backup": backup.name, "taken_ms": backup.taken_ms, "index": index,
                "auctions": auctions, "done": false, "given_up": backup.given_up_json(),
            });
            write_stdout(&format!("{output:#}\n"))?;
        }
        return Ok(ExitCode::SUCCESS);
    }
    let head = request_header(shard, request.force.as_deref(), args);
    if mode::is_involved(request, &prepared, &overview.map) {
        // A refused restore must leave the run state as it is.
        let mut check = head.clone();
        (check.fence_only, check.dry_run) = (true, true);
        let reply = send(client, &overview, node, check, None).await?;
        if !reply.refused.is_empty() {
            return report(shard, node, &reply, Value::Null, args);
        }
        mode::begin(client, request, &args.who).await?;
        mode::pause(client, &prepared, &args.who).await?;
    }
    let reply = send(client, &overview, node, head, Some(backup.body.clone())).await?;
    if !reply.refused.is_empty() {
        return report(shard, node, &reply, Value::Null, args);
    }
    mode::finish(client, &args.who).await?;
    let (code, mut follow_up) = follow_up(client, backup.taken_ms, false, args).await;
    follow_up["given_up"] = backup.given_up_json();
    report(shard, node, &reply, follow_up, args).map(|_| code)
}
