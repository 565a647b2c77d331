//! The lasting record that item media were deleted, since a gallery forgets its entry within seconds.
//!
//! The records are in the auction's shard, so a restore to before a deletion takes its tombstone back too.

use super::ItemMediaState;
use auction::{AuctionId, Id};
use commerce_core::{
    context::{Context, Operation, Transaction},
    ports::Consistency,
    records::{Erasure, Export, RecordKind, Retention},
    registry::Registry,
};
use commerce_types::error::{Error, Result};
use marketplace::outbox::shard_partition;
use router_core::http::problem::Problem;
use serde::{Deserialize, Serialize};
use std::{sync::Arc, time::Duration};

/// How long a node may serve a file after another node has deleted it.
const CACHE_TTL: Duration = Duration::from_secs(10);
/// Bounds an auction's record. Older deletions remain in the log.
const DELETED_PER_AUCTION_MAX: usize = 256;

pub fn register(registry: &mut Registry) {
    registry.kind::<MediaTombstone>().kind::<DeletedMedia>();
    registry.operation::<RecordDeletion>();
}

/// An entry of a shard's log of deletions, named by the partition's sequence.
#[derive(Serialize, Deserialize)]
pub(super) struct MediaTombstone {
    pub(super) auction: AuctionId,
    pub(super) media: Id,
}

impl RecordKind for MediaTombstone {
    const KIND: &'static str = "media_tombstone";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("belongs to a shard");
    const ERASURE: Erasure = Erasure::Keep("it erases deleted files, and names no user");
    const RETENTION: Retention = Retention::Permanent;
}

/// The log's index by auction. Both are written in one commit.
#[derive(Default, Serialize, Deserialize)]
struct DeletedMedia {
    /// Newest first.
    ids: Vec<Id>,
}

impl RecordKind for DeletedMedia {
    const KIND: &'static str = "deleted_media";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("belongs to a shard");
    const ERASURE: Erasure = Erasure::Keep("it hides deleted files, and names no user");
    const RETENTION: Retention = Retention::Permanent;
}

pub(super) fn partition(shard: u32) -> Result<Id> {
    shard_partition(shard).ok_or_else(|| Error::Unavailable(format!("shard {shard} has no partition")))
}

/// Idempotent.
pub(super) async fn record(cx: &Context, auction: &AuctionId, media: &Id) -> Result<()> {
    let log = partition(cx.ports.cluster.shard_number(auction))?;
    let tombstone = MediaTombstone {
        auction: auction.clone(),
        media: media.clone(),
    };
    Box::pin(cx.call(&RecordDeletion { log, tombstone })).await
}

/// The auction's deleted media, as its shard's leader had them within [`CACHE_TTL`].
pub(super) async fn of_auction(
    state: &ItemMediaState,
    auction: &AuctionId,
) -> std::result::Result<Arc<Vec<Id>>, Problem> {
    let load = Box::pin(async { Ok(Arc::new(read_deleted(&state.commerce, auction).await?)) });
    state.deleted.get(auction, |_, age| age < CACHE_TTL, load).await
}

async fn read_deleted(cx: &Context, auction: &AuctionId) -> Result<Vec<Id>> {
    let log = partition(cx.ports.cluster.shard_number(auction))?;
    let records = cx.records.with_consistency(Consistency::Leader);
    let stored = records.get::<DeletedMedia>(&log, auction.as_str()).await?;
    Ok(stored.map(|stored| stored.value.ids).unwrap_or_default())
}

#[derive(Serialize, Deserialize)]
struct RecordDeletion {
    log: Id,
    tombstone: MediaTombstone,
}

#[erased::boxed]
impl Operation for RecordDeletion {
    const NAME: &'static str = "media.record_deletion";
    type Output = ();

    fn partition(&self) -> &Id {
        &self.log
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        let MediaTombstone { auction, media } = &self.tombstone;
        let mut deleted = tx.get::<DeletedMedia>(auction.as_str()).await?.unwrap_or_default();
        if deleted.ids.contains(media) {
            return Ok(());
        }
        deleted.ids.insert(0, media.clone());
        deleted.ids.truncate(DELETED_PER_AUCTION_MAX);
        tx.put(auction.as_str(), &deleted).await?;
        let sequence = tx.next_sequence().await?;
        tx.put(&format!("{sequence:016x}"), &self.tombstone).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_stored_formats_do_not_change() {
        let stored = r#"{"auction":"tea","media":"photo"}"#;
        let tombstone: MediaTombstone = serde_json::from_str(stored).unwrap();
        assert_eq!(serde_json::to_string(&tombstone).unwrap(), stored);
        let stored = r#"{"ids":["photo"]}"#;
        let deleted: DeletedMedia = serde_json::from_str(stored).unwrap();
        assert_eq!(serde_json::to_string(&deleted).unwrap(), stored);
    }
}
