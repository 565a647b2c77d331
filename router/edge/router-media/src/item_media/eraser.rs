//! Applies the shards' [tombstones](super::tombstones) to a store that missed a deletion, or got deleted files back.
//!
//! Only a tombstone erases files. That no gallery lists them proves nothing, because their shard may await a restore.
//! The store keeps a cursor for each shard, so old tombstones are read again only after an import or a restore.

use super::{
    ItemMediaState, is_migrated,
    tombstones::{self, MediaTombstone},
    unlisted, worker,
};
use auction::Id;
use commerce_core::{ports::Consistency, records::Page};
use media_store::{ErasureCursor, MediaStore};
use placement::ShardId;
use router_core::{
    http::problem::{EdgeCode, Problem},
    util::time::wall_ms,
};
use std::{sync::Weak, time::Duration};

/// A restore copies files before it replaces the shards, whose tombstones may name files that are about to be live.
const IMPORT_GRACE_MS: u64 = 24 * 3_600_000;
const PASS_INTERVAL: Duration = Duration::from_mins(1);
const TOMBSTONES_PER_READ: usize = 100;

fn unavailable(cause: impl std::fmt::Display) -> Problem {
    Problem::edge(EdgeCode::Unavailable).with_detail(cause.to_string())
}

/// The last import into the store and the last restore of a shard. A tombstone is valid only while neither changes.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Generation {
    imported_ms: u64,
    restore_epoch: u64,
}

async fn generation(state: &ItemMediaState, store: &MediaStore, partition: &Id) -> Result<Generation, Problem> {
    let restore = state.commerce.last_restore(partition).await?;
    Ok(Generation {
        imported_ms: store.imported_ms().await.map_err(unavailable)?,
        restore_epoch: restore.map_or(0, |restore| restore.epoch),
    })
}

async fn erase(
    state: &ItemMediaState,
    store: &MediaStore,
    tombstone: &MediaTombstone,
    read_in: Generation,
) -> Result<(), Problem> {
    let MediaTombstone { auction, media } = tombstone;
    let listed = unlisted::read_at_leader(state, auction).await?;
    // Deleting nothing would still renew the tombstone in the backup.
    let has_files = store
        .has_files(auction.as_str(), media.as_str())
        .await
        .map_err(unavailable)?;
    if generation(state, store, auction).await? != read_in {
        return Err(unavailable("a restore or a handover has begun"));
    }
    match listed {
        Ok(gallery) if unlisted::find(&gallery, media).is_some() => return Ok(()),
        Ok(_) => unlisted::correct_manifest(state, store, auction).await,
        // It fails if the manifest does not list the media.
        Err(_) => drop(worker::remove_from_manifest(state, auction, media).await),
    }
    if !has_files {
        return Ok(());
    }
    tracing::info!(%auction, %media, "erasing a remaining copy of deleted media");
    store
        .delete_media(auction.as_str(), media.as_str())
        .await
        .map_err(unavailable)
}

async fn catch_up(state: &ItemMediaState, store: &MediaStore, shard: u32) -> Result<(), Problem> {
    let log = tombstones::partition(shard)?;
    let records = state.commerce.records.with_consistency(Consistency::Leader);
    loop {
        let read_in = generation(state, store, &log).await?;
        let Generation {
            imported_ms,
            restore_epoch,
        } = read_in;
        if wall_ms().saturating_sub(imported_ms) < IMPORT_GRACE_MS {
            return Ok(());
        }
        let saved = store.erasure_cursor(shard).await.map_err(unavailable)?;
        let is_valid = saved.imported_ms == imported_ms && saved.restore_epoch == restore_epoch;
        let page = Page {
            after: saved.after.as_deref().filter(|_| is_valid),
            ..Page::first(TOMBSTONES_PER_READ)
        };
        let mut after = None;
        for entry in records.list::<MediaTombstone>(&log, page).await? {
            Box::pin(erase(state, store, &entry.value, read_in)).await?;
            after = Some(entry.name);
        }
        if after.is_none() {
            return Ok(());
        }
        let cursor = ErasureCursor {
            imported_ms,
            restore_epoch,
            after,
        };
        store.save_erasure_cursor(shard, &cursor).await.map_err(unavailable)?;
    }
}

/// Runs until the edge is dropped.
#[erased::boxed]
pub async fn run(state: Weak<ItemMediaState>, store: MediaStore) {
    loop {
        tokio::time::sleep(PASS_INTERVAL).await;
        let Some(state) = state.upgrade() else { return };
        let map = state.routes.map();
        if !is_migrated(&map) {
            continue;
        }
        let shards = map.shards;
        let mut failure = None;
        for shard in 1..=shards {
            let is_ours = !store.is_shared() || state.routes.clocks.leader(ShardId(shard)) == Some(state.routes.me());
            if is_ours && let Err(problem) = Box::pin(catch_up(&state, &store, shard)).await {
                failure = Some((shard, problem));
            }
        }
        if let Some((shard, problem)) = failure {
            router_core::metrics::media_erasure_failed();
            let why = problem.detail.as_deref().unwrap_or(problem.title);
            tracing::warn!(
                shard,
                why,
                "cannot erase the remaining copies of deleted media; will retry"
            );
        }
    }
}
