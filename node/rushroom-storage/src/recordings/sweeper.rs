//! Chooses the auctions that a sweep opens, so that old recordings cost only their line in one listing.
//!
//! An auction is settled once it has closed and this node has no open recording of it. Only expiry is left. A local
//! file caches the settled auctions, and losing it costs one full sweep. A restore can reopen an auction, so each sweep
//! also checks a few of them again, in rotation.

use super::{RecordingStorage, SweepStats};
use object_store::{ObjectStoreExt as _, path::Path};
use serde::{Deserialize, Serialize};
use sfu::record::MANIFEST;
use std::{collections::BTreeMap, io, path::PathBuf, sync::Arc};

pub(super) const RECHECKS_PER_SWEEP: usize = 100;

/// What an auction's shard reports about it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AuctionStatus {
    /// It can still change, or it could not be read.
    Undecided,
    /// It keeps its recordings until they expire.
    Closed,
    /// A deleted draft.
    Deleted,
}

#[derive(Default, Serialize, Deserialize)]
struct SettledAuctions {
    /// By auction: when its oldest recording was last written.
    written_ms: BTreeMap<String, u64>,
    /// The rotation continues after this auction.
    rechecked: String,
}

fn auction_of(dir: &Path) -> String {
    dir.filename().unwrap_or_default().to_owned()
}

impl SettledAuctions {
    /// Returns the directories to open, and keeps only the other listed ones as settled.
    fn take_due(&mut self, mut listed: Vec<Path>, oldest_ms: Option<u64>) -> Vec<Path> {
        let known = std::mem::take(&mut self.written_ms);
        let mut rechecks = 0;
        let mut due = Vec::new();
        listed.sort_unstable();
        for dir in listed {
            let auction = auction_of(&dir);
            match known.get(&auction).filter(|ms| **ms >= oldest_ms.unwrap_or(0)) {
                None => due.push(dir),
                Some(_) if rechecks < RECHECKS_PER_SWEEP && auction > self.rechecked => {
                    rechecks += 1;
                    self.rechecked = auction;
                    due.push(dir);
                }
                Some(written_ms) => {
                    self.written_ms.insert(auction, *written_ms);
                }
            }
        }
        if rechecks < RECHECKS_PER_SWEEP {
            self.rechecked.clear();
        }
        due
    }
}

/// One node's sweeps of a recording store.
pub struct Sweeper {
    /// The store.
    pub storage: Arc<RecordingStorage>,
    /// This node's id.
    pub node: u64,
    /// When this process started. The node's open recordings from before then are finalized.
    pub started_ms: u64,
    /// The cache of the settled auctions.
    pub cache_file: PathBuf,
}

impl Sweeper {
    /// Finalizes interrupted recordings, and deletes those of deleted drafts and those last written before `oldest_ms`.
    pub async fn sweep<F: Future<Output = AuctionStatus>>(
        &self,
        oldest_ms: Option<u64>,
        status_of: impl Fn(String) -> F,
    ) -> object_store::Result<SweepStats> {
        let listed = self.storage.auctions().await?;
        let mut settled = self.load().await.unwrap_or_default();
        let due = settled.take_due(listed, oldest_ms);
        if due.is_empty() && settled.written_ms.is_empty() {
            return Ok(SweepStats::default());
        }
        let mut stats = self
            .storage
            .sweep(due.clone(), self.node, self.started_ms, oldest_ms)
            .await;
        let mut drafts = Vec::new();
        for dir in due {
            match status_of(auction_of(&dir)).await {
                AuctionStatus::Undecided => {}
                AuctionStatus::Deleted => drafts.push(dir),
                AuctionStatus::Closed => {
                    if let Some(written_ms) = self.settled_ms(&dir).await {
                        settled.written_ms.insert(auction_of(&dir), written_ms);
                    }
                }
            }
        }
        let drafts = self.storage.delete_drafts(drafts).await;
        stats.deleted += drafts.deleted;
        stats.skipped += drafts.skipped;
        stats.first_error = stats.first_error.or(drafts.first_error);
        if let Err(error) = self.save(settled).await {
            let file = self.cache_file.display();
            tracing::warn!(%file, %error, "cannot save the sweep's progress; the next sweep repeats its work");
        }
        Ok(stats)
    }

    /// When an auction's oldest recording was last written. `None` if one is unreadable, or open on this node.
    async fn settled_ms(&self, auction: &Path) -> Option<u64> {
        let mut times_ms = Vec::new();
        for recording in self.storage.subdirectories(auction).await.ok()? {
            let manifest = self.storage.manifest(&recording).await.ok()??;
            if manifest.node == self.node && !manifest.complete {
                return None;
            }
            let file = self.storage.store.head(&recording.join(MANIFEST)).await.ok()?;
            times_ms.push(u64::try_from(file.last_modified.timestamp_millis()).ok()?);
        }
        times_ms.into_iter().min()
    }

    async fn load(&self) -> Option<SettledAuctions> {
        let file = self.cache_file.clone();
        let read = move || serde_json::from_slice::<SettledAuctions>(&std::fs::read(file).ok()?).ok();
        erased::spawn_blocking(read).await.ok()?
    }

    /// A torn write leaves invalid JSON, which counts as an empty cache.
    async fn save(&self, settled: SettledAuctions) -> io::Result<()> {
        let file = self.cache_file.clone();
        erased::spawn_blocking(move || std::fs::write(file, serde_json::to_vec(&settled)?)).await?
    }
}
