//! `rushroom admin restore --all`: restores every auction shard, and then checks the cluster.
//!
//! ```text
//!   build and verify all shards --> copy the media --> fence all shards --> install each --> check, reconcile
//! ```
//!
//! All shards are fenced before the first is installed. Its jobs start at once, and must find the other shards offline
//! rather than empty. A shard that fails to install does not stop the others.

use super::outcome::follow_up;
use super::prepare::{PreparedRestore, PreparedShard};
use super::request::{grpc_address, request_header, send, target_node};
use super::{media, mode, regions};
use crate::admin::args::{AdminArgs, RestoreArgs};
use crate::admin::client::NodeClient;
use crate::admin::timestamps::{ago, format_time};
use crate::{print_stderr, write_stdout};
use anyhow::{Result, anyhow, ensure};
use placement::ShardId;
use rushroom_admin::rejection;
use rushroom_storage::backup::shard_ranges;
use rushroom_storage::wall_clock::wall_ms;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::process::ExitCode;
use std::sync::Arc;

/// Why each failed shard was not restored.
type Failures = BTreeMap<u32, String>;

struct Restore<'a> {
    client: &'a NodeClient,
    request: &'a RestoreArgs,
    args: &'a AdminArgs,
    prepared: PreparedRestore,
    /// Identifies this run in each shard, if their states are a consistent cut.
    cut: Option<u64>,
}

pub(crate) async fn all_shards(client: &NodeClient, request: &RestoreArgs, args: &AdminArgs) -> Result<ExitCode> {
    let map = client.overview().await?.map;
    print_stderr(&format!("verifying the backups of {} shards", map.shards));
    let shards: Vec<ShardId> = (1..=map.shards).map(ShardId).collect();
    let prepared = mode::prepare_guarded(request, &shards, &map).await?;
    if prepared.at_ms.is_none() {
        print_stderr("warning: these backups are not from one moment, so the check after the restore may make repairs");
    }
    let restore = Restore {
        client,
        request,
        args,
        cut: prepared.is_consistent_cut.then(wall_ms),
        prepared,
    };
    if !request.dry_run {
        restore.fence_all(true).await?;
    }
    let changes_mode = mode::is_involved(request, &restore.prepared, &map);
    if changes_mode {
        mode::begin(client, request, &args.who).await?;
    }
    let source = restore.prepared.history.zip(restore.prepared.at_ms);
    let media = media::run(client, request, &restore.prepared.identities, source).await?;
    if changes_mode {
        mode::pause(client, &restore.prepared, &args.who).await?;
    }
    if !request.dry_run {
        restore.fence_all(false).await?;
    }
    if !request.dry_run && regions::is_wanted(request, &map) {
        regions::restore(client, &restore.prepared.regions, &map, &args.who).await;
    }
    let failures = restore.install_all().await;
    let (code, mut output) = if !failures.is_empty() {
        (ExitCode::FAILURE, json!({}))
    } else if request.dry_run {
        (ExitCode::SUCCESS, json!({}))
    } else {
        mode::finish(client, &args.who).await?;
        let oldest_ms = restore.prepared.shards.iter().map(|shard| shard.taken_ms).min();
        // In a cluster that was serving, a request from before the restore can still write to a restored shard.
        let may_skip_history = request.force.is_none();
        follow_up(client, oldest_ms.unwrap_or(0), may_skip_history, args).await
    };
    output["media"] = media;
    restore.print_outcome(&failures, output)?;
    Ok(code)
}

impl Restore<'_> {
    async fn fence_all(&self, dry_run: bool) -> Result<()> {
        let overview = self.client.overview().await?;
        for PreparedShard { shard, .. } in &self.prepared.shards {
            let mut head = request_header(*shard, self.request.force.as_deref(), self.args);
            (head.fence_only, head.dry_run) = (true, dry_run);
            let address = grpc_address(&overview, target_node(&overview, *shard, None)?)?;
            let refused = self.client.restore(address, head, None, &Arc::default()).await?.refused;
            let state = match dry_run {
                true => "Nothing was changed",
                false => "Some shards are offline until the command is run again",
            };
            if !refused.is_empty() {
                let text = format!("{refused}. {state}.");
                return Err(rejection::decode_text(&text).map_or_else(|| anyhow!("{text}"), anyhow::Error::new));
            }
        }
        Ok(())
    }

    async fn install_all(&self) -> Failures {
        let (mut failures, total) = (Failures::new(), self.prepared.shards.len());
        let now_ms = wall_ms();
        for prepared in &self.prepared.shards {
            let outcome = if self.request.dry_run {
                "would be restored".to_owned()
            } else if let Err(error) = self.install(prepared).await {
                failures.insert(prepared.shard.0, format!("{error:#}"));
                format!("FAILED: {error:#}")
            } else {
                "restored".to_owned()
            };
            let (shard, auctions) = (prepared.shard.0, prepared.auctions);
            let age = ago(prepared.taken_ms, now_ms);
            print_stderr(&format!(
                "[{shard}/{total}] shard {shard}, {auctions} auctions, backed up {age}: {outcome}"
            ));
        }
        failures
    }

    async fn install(&self, prepared: &PreparedShard) -> Result<()> {
        // Each restore changes the cluster map.
        let overview = self.client.overview().await?;
        let node = target_node(&overview, prepared.shard, None)?;
        let mut head = request_header(prepared.shard, self.request.force.as_deref(), self.args);
        head.cut = self.cut;
        let reply = send(self.client, &overview, node, head, Some(prepared.body.clone())).await?;
        ensure!(reply.refused.is_empty(), "{}", reply.refused);
        Ok(())
    }

    fn print_outcome(&self, failures: &Failures, mut output: Value) -> Result<()> {
        let (prepared, failed) = (&self.prepared, failures.keys().copied().collect::<Vec<u32>>());
        if self.args.json {
            let row = |shard: &PreparedShard| {
                let error = failures.get(&shard.shard.0);
                json!({
                    "shard": shard.shard.0, "backup": shard.name, "taken_ms": shard.taken_ms, "auctions": shard.auctions,
                    "done": error.is_none() && !self.request.dry_run, "error": error, "given_up": shard.given_up_json(),
                })
            };
            output["shards"] = prepared.shards.iter().map(row).collect();
            (output["failed"], output["paused"]) = (json!(failed), json!(prepared.paused));
            (output["at_ms"], output["consistent"]) = (json!(prepared.at_ms), json!(prepared.at_ms.is_some()));
            output["reapplied"] = json!({"erased": prepared.reapplied.erased, "banned": prepared.reapplied.banned});
            write_stdout(&format!("{output:#}\n"))?;
        } else if self.request.dry_run {
            write_stdout("dry run: nothing was restored\n")?;
        } else {
            let total = prepared.shards.len();
            let moment = prepared.at_ms.map(|at_ms| format!(" to {}", format_time(at_ms)));
            write_stdout(&format!(
                "restored {} of {total} shards{}; `plan show` follows the rebuild of their replicas\n",
                total - failed.len(),
                moment.unwrap_or_default()
            ))?;
        }
        if !failed.is_empty() {
            let at = prepared.at_ms.map(|at_ms| format!(" --at {}", format_time(at_ms)));
            print_stderr(&format!(
                "shards {} were not restored; retry each with --shard{}",
                shard_ranges(&failed),
                at.unwrap_or_default()
            ));
        }
        Ok(())
    }
}
