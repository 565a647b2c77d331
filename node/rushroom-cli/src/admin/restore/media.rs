//! The media step of a restore: writes the files that the nodes' stores lack.
//!
//! The new cluster's node ids may differ from those in the restored galleries. Without a shared store, every node
//! therefore gets all item media. A recording is larger, and goes only to the node that its id names, if there is one.

use crate::admin::args::{AdminArgs, RestoreArgs};
use crate::admin::backup::node_stores::{NodeStores, Progress, RemoteStore};
use crate::admin::client::NodeClient;
use crate::{print_stderr, write_stdout};
use anyhow::{Context as _, Result, ensure};
use placement::NodeId;
use rushroom_admin::rejection::RejectionCode;
use rushroom_storage::backup::{ClusterId, Identities, Recipients};
use rushroom_storage::media_backup::{Collection, CopyStore, RestorePoint, Transfer, TransferStats};
use rushroom_storage::wall_clock::wall_ms;
use serde_json::{Value, json};
use std::process::ExitCode;

/// `restore --media`. The exit code is 1 if a file was unreadable or a node was skipped.
pub(crate) async fn only_media(client: &NodeClient, request: &RestoreArgs, args: &AdminArgs) -> Result<ExitCode> {
    if let Some(node) = request.on {
        let is_member = client.overview().await?.roster.get(NodeId(node)).is_some();
        ensure!(
            is_member,
            RejectionCode::UnknownNode.because(format!("node {node} is not in the cluster"))
        );
    }
    let identities = Identities::load(request.identity.as_deref())?;
    let own = ClusterId(client.overview().await?.map.cluster_id);
    let report = run(client, request, &identities, Some((own, wall_ms()))).await?;
    let total = |field: &str| -> u64 {
        let counts = Collection::ALL.map(|collection| report[collection.directory()][field].as_u64());
        counts.into_iter().flatten().sum()
    };
    write_stdout(&match (args.json, request.dry_run) {
        (true, _) => format!("{:#}\n", json!({"media": report})),
        (false, true) => "dry run: nothing was restored\n".to_owned(),
        (false, false) => format!("restored {} files\n", total("copied")),
    })?;
    let is_complete = total("unreadable") == 0 && report["skipped_nodes"] == json!([]);
    Ok(if is_complete {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    })
}

/// Files that the history `source` had deleted by that time are not restored. One that cannot be read causes only a
/// warning, so that it does not keep the shards from being restored.
pub(super) async fn run(
    client: &NodeClient,
    request: &RestoreArgs,
    identities: &Identities,
    source: Option<(ClusterId, u64)>,
) -> Result<Value> {
    let (mut report, mut present) = (json!({"skipped_nodes": []}), Vec::new());
    for collection in Collection::ALL {
        report[collection.directory()] = json!(TransferStats::default());
        let copies = CopyStore::preview(&request.from, collection, Recipients::default())?;
        if !copies.is_empty().await? {
            present.push((collection, copies));
        }
    }
    if present.is_empty() {
        return Ok(report);
    }
    let point = restore_point(&present[0].1, request, source).await?;
    let state = client.overview().await?.map.run_state;
    let skips_shared = state.mode == placement::ClusterMode::Drill && !state.owns_stores;
    let nodes = NodeStores::discover(client).await?;
    report["skipped_nodes"] = json!(nodes.warn_of_skipped("is not restored"));
    for (collection, copies) in &present {
        let (stores, mut total) = (nodes.of(*collection, |_| true), TransferStats::default());
        for store in &stores {
            if !store.info.shared && request.on.is_some_and(|node| node != store.node.0) {
                continue;
            }
            if store.info.shared && skips_shared {
                let label = store.label(*collection);
                print_stderr(&format!(
                    "a drill only reads the {label}, and copies none (see --own-stores)"
                ));
                continue;
            }
            let progress = Progress::new(store.label(*collection), "restored", request.dry_run);
            let transfer = Transfer {
                live: *store,
                copies,
                dry_run: request.dry_run,
                on_progress: &|stats| progress.update(stats),
            };
            let is_wanted =
                |directory: &str| *collection == Collection::Items || takes_recording(store, &stores, directory);
            let stats = transfer.restore(identities, &point, &is_wanted).await;
            let stats = stats.with_context(|| format!("restoring {}; run the command again", progress.label))?;
            progress.print(&stats);
            total.add(stats);
        }
        let label = collection.label();
        if stores.is_empty() {
            print_stderr(&format!(
                "warning: the backup has {label}, but no node has a store for them"
            ));
        }
        if let Some(first) = &total.first_unreadable {
            let count = total.unreadable;
            print_stderr(&format!(
                "warning: {count} files of {label} were not restored, such as {first}"
            ));
        }
        report[collection.directory()] = json!(total);
    }
    Ok(report)
}

/// A manual backup does not name its history, so it obeys no tombstone.
async fn restore_point(
    copies: &CopyStore,
    request: &RestoreArgs,
    source: Option<(ClusterId, u64)>,
) -> Result<RestorePoint> {
    let Some((history, at_ms)) = source else {
        return Ok(RestorePoint::default());
    };
    Ok(RestorePoint {
        lineage: copies.lineage(history, at_ms).await?,
        hands_on_deletions: !request.media,
    })
}

/// Nodes read a recording (`AUCTION/NODE-…`) from their own store, or else from that of the node in its id.
fn takes_recording(store: &RemoteStore, stores: &[&RemoteStore], directory: &str) -> bool {
    let owner = directory.split_once('/').and_then(|(_, stream)| stream.split_once('-'));
    let owner = owner.and_then(|(node, _)| node.parse().ok()).map(NodeId);
    store.info.shared || Some(store.node) == owner || stores.iter().all(|other| Some(other.node) != owner)
}
