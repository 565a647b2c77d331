//! The media step of `backup --all`: copies the files that the location lacks from the nodes' stores.
//!
//! It runs after the shards' backups, so it finds the files of all media that those list as ready.

use super::node_stores::{NodeStores, Progress};
use crate::admin::args::BackupArgs;
use crate::admin::client::NodeClient;
use anyhow::{Context as _, Result};
use rushroom_storage::backup::Recipients;
use rushroom_storage::media_backup::{Collection, CopyStore, Transfer, TransferStats};
use serde_json::{Value, json};

pub(super) async fn run(client: &NodeClient, args: &BackupArgs, recipients: &Recipients) -> Result<Value> {
    let (url, dry_run) = (args.to.as_deref().unwrap_or_default(), args.dry_run);
    let nodes = NodeStores::discover(client).await?;
    let mut report = json!({"skipped_nodes": nodes.warn_of_skipped("is not in this backup")});
    for collection in Collection::ALL {
        let open = if dry_run { CopyStore::preview } else { CopyStore::open };
        let (copies, mut total) = (open(url, collection, recipients.clone())?, TransferStats::default());
        for store in nodes.of(collection, |store| store.info.included) {
            let progress = Progress::new(store.label(collection), "backed up", dry_run);
            let transfer = Transfer {
                live: store,
                copies: &copies,
                dry_run,
                on_progress: &|stats| progress.update(stats),
            };
            let stats = transfer.back_up().await;
            let stats = stats.with_context(|| format!("backing up {}; run the command again", progress.label))?;
            progress.print(&stats);
            total.add(stats);
        }
        report[collection.directory()] = json!(total);
    }
    Ok(report)
}
