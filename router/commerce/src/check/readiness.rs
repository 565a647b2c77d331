//! Whether every shard serves, and has finished the scan of its sales that follows a restore or an upgrade.

use commerce_core::context::Context;
use commerce_orders::restores::{cut, scan, shard_partitions};
use commerce_types::error::{Error, Result};
use futures_util::future::join_all;
use marketplace::outbox::MARKER_KIND;
use std::time::Duration;

const PROBE_TIMEOUT: Duration = Duration::from_secs(3);

/// Returns whether every shard has its outbox marker, or an error that names the shards that do not respond.
async fn probe(cx: &Context) -> Result<bool> {
    let (partitions, mut reads) = (shard_partitions(cx), Vec::new());
    for partition in &partitions {
        let marker = cx.records.get_raw(MARKER_KIND, partition, "");
        reads.push(tokio::time::timeout(PROBE_TIMEOUT, marker));
    }
    let (mut unavailable, mut is_marked) = (Vec::new(), true);
    for (shard, read) in (1_u32..).zip(join_all(reads).await) {
        match read {
            Ok(Ok(marker)) => is_marked &= marker.is_some(),
            _ => unavailable.push(shard.to_string()),
        }
    }
    match unavailable.as_slice() {
        [] => Ok(is_marked),
        [shard] => Err(Error::Unavailable(format!("shard {shard} is unavailable"))),
        shards => Err(Error::Unavailable(format!(
            "shards {} are unavailable",
            shards.join(", ")
        ))),
    }
}

/// Whether a scan of the sales is due or running. Until it ends, orders are missing that it will create.
pub(super) async fn is_scanning(cx: &Context) -> Result<bool> {
    Ok(!probe(cx).await? || scan::is_running(cx, &shard_partitions(cx)).await?)
}

/// Whether all shards were last restored to one moment.
pub(super) async fn is_consistent_cut(cx: &Context) -> Result<bool> {
    cut::is_intact(cx, &shard_partitions(cx)).await
}

/// Replaces a step's error with one that names the unavailable shards, if there are any.
pub(super) async fn explain(cx: &Context, error: Error) -> Error {
    if !error.is_transient() {
        return error;
    }
    probe(cx).await.err().unwrap_or(error)
}
