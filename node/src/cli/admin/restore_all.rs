//! `rushroom admin restore --all`: restores every auction shard from its newest backup.
//!
//! All backups are verified before the first shard is changed. They are read again for the restore, so that only one is
//! in memory at a time. Shards are independent, so a shard that fails does not stop the others.

use super::args::{AdminArgs, RestoreArgs};
use super::client::NodeClient;
use super::{restore, tables};
use crate::cli::{print_stderr, print_stdout};
use crate::storage::backup::{BackupStore, shard_ranges};
use crate::wall_clock::wall_ms;
use anyhow::{Result, ensure};
use placement::ShardId;
use serde::Serialize;
use std::process::ExitCode;

/// One shard of the restore, as `--json` prints it.
#[derive(Serialize)]
struct ShardRestore {
    shard: u32,
    backup: String,
    taken_ms: u64,
    auctions: u64,
    done: bool,
    error: Option<String>,
}

pub(crate) async fn run(client: &NodeClient, request: &RestoreArgs, args: &AdminArgs) -> Result<ExitCode> {
    let store = BackupStore::open(&request.from)?;
    let mut shards = verify_newest_backups(client, &store).await?;
    let total = shards.len();
    for restore in &mut shards {
        let outcome = if request.dry_run {
            "would be restored".to_owned()
        } else {
            let result = restore_shard(client, &store, restore, request, args).await;
            restore.done = result.is_ok();
            restore.error = result.err().map(|error| format!("{error:#}"));
            let failure = restore.error.as_ref().map(|error| format!("FAILED: {error}"));
            failure.unwrap_or("restored".to_owned())
        };
        let ShardRestore { shard, auctions, .. } = restore;
        let age = tables::ago(restore.taken_ms, wall_ms());
        print_stderr(&format!(
            "[{shard}/{total}] shard {shard}, {auctions} auctions, backed up {age}: {outcome}"
        ));
    }
    let failed: Vec<u32> = shards.iter().filter(|s| s.error.is_some()).map(|s| s.shard).collect();
    if args.json {
        print_stdout(&format!(
            "{:#}\n",
            serde_json::json!({"shards": shards, "failed": failed})
        ))?;
    } else if request.dry_run {
        print_stdout("dry run: nothing was restored\n")?;
    } else {
        let restored = total - failed.len();
        print_stdout(&format!(
            "restored {restored} of {total} shards; `plan show` follows the rebuild of their replicas\n"
        ))?;
    }
    if failed.is_empty() {
        return Ok(ExitCode::SUCCESS);
    }
    let failed = shard_ranges(&failed);
    print_stderr(&format!("shards {failed} were not restored; retry each with --shard"));
    Ok(ExitCode::FAILURE)
}

async fn verify_newest_backups(client: &NodeClient, store: &BackupStore) -> Result<Vec<ShardRestore>> {
    let overview = client.overview().await?;
    print_stderr(&format!("verifying the backups of {} shards", overview.map.shards));
    let (mut shards, mut missing) = (Vec::new(), Vec::new());
    for shard in 1..=overview.map.shards {
        let Some(backup) = restore::newest_backup(store, ShardId(shard)).await? else {
            missing.push(shard);
            continue;
        };
        let (manifest, ..) = store.read(&backup).await?;
        restore::check_compatible(&manifest, &overview, ShardId(shard))?;
        shards.push(ShardRestore {
            shard,
            backup,
            taken_ms: manifest.taken_ms,
            auctions: manifest.auctions,
            done: false,
            error: None,
        });
    }
    ensure!(
        missing.is_empty(),
        "[backup_incomplete] there is no backup of shards {}, so nothing was restored. Restore the others with --shard.",
        shard_ranges(&missing)
    );
    Ok(shards)
}

async fn restore_shard(
    client: &NodeClient,
    store: &BackupStore,
    restore: &ShardRestore,
    request: &RestoreArgs,
    args: &AdminArgs,
) -> Result<()> {
    let shard = ShardId(restore.shard);
    let (.., image) = store.read(&restore.backup).await?;
    // Each restore changes the cluster map.
    let overview = client.overview().await?;
    let node = restore::target_node(&overview, shard, None)?;
    let head = restore::request_header(shard, request.force.as_deref(), args);
    let reply = restore::send(client, &overview, node, head, Some(image)).await?;
    ensure!(reply.refused.is_empty(), "{}", reply.refused);
    Ok(())
}
