//! A shard's state as a head and one tree of immutable blocks, of which a backup stores only the new ones.
//!
//! ```text
//!   root: each table's name and root --+--> the block tree of each table, as portable frames (`tables`)
//!                                      '--> the cold auctions, by sequence number (`cold`)
//! ```
//!
//! `ShardReplay::from_checkpoint` takes the contents of all blocks in pre-order. `salvage` does without some.

mod cold;
mod salvage;
mod tables;

pub use salvage::LostRange;

use super::{
    backup::{VerifiedBackup, verify_state},
    backup_file::BackupFile,
    replay::{ShardReplay, StagedAuctions},
};
use crate::{
    state::{
        detached::DetachedStore,
        snapshot::{self, StateSnapshot},
    },
    storage::{cold::ColdStore, scratch::ScratchDir, snapshot::fields::malformed},
};
use auction::RejectionLimits;
use bytes::Bytes;
use std::{
    io::{self, Read as _},
    sync::Arc,
};

/// The level of a checkpoint's root, and of no other block.
pub const ROOT_LEVEL: u8 = u8::MAX;

/// A block of a checkpoint.
pub trait CheckpointBlock: Send + Sync {
    /// 0 for a leaf. A child's level is lower than its parent's.
    fn level(&self) -> u8;

    /// Unique within a checkpoint. Within a shard's feed epoch, blocks with equal identities have the same level and
    /// interchangeable subtrees, on any replica. The root has none.
    fn identity(&self) -> Vec<u8>;

    /// The blocks directly below, in order. Blocks.
    ///
    /// # Errors
    /// If the replica is corrupt or closed, or a scrub round has revoked the checkpoint.
    fn children(&self) -> io::Result<Vec<SharedBlock>>;

    /// The compressed contents. Blocks.
    ///
    /// # Errors
    /// See `children`.
    fn read(&self) -> io::Result<Bytes>;
}

/// Pins the block on the replica's disk.
pub type SharedBlock = Arc<dyn CheckpointBlock>;
/// Receives each failure to read a table.
pub(crate) type DamageReporter = Arc<dyn Fn(&io::Error) + Send + Sync>;

/// A shard's state at one applied index.
pub struct Checkpoint {
    /// A Unix time that no entry in the checkpoint is later than.
    pub taken_ms: u64,
    /// Counts only the events in the head.
    pub summary: VerifiedBackup,
    /// What a replica keeps in memory.
    pub head: BackupFile,
    /// Everything else.
    pub root: SharedBlock,
}

/// How thoroughly the tables of a checkpoint are verified. Auctions are always verified in full.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum TableCheck {
    /// Each block must have the hash that the replica recorded.
    Hashes,
    /// Each entry is also decoded, and its digest recomputed.
    Digests,
}

struct RootBlock {
    contents: Bytes,
    children: Vec<SharedBlock>,
}

impl CheckpointBlock for RootBlock {
    fn level(&self) -> u8 {
        ROOT_LEVEL
    }

    fn identity(&self) -> Vec<u8> {
        Vec::new()
    }

    fn children(&self) -> io::Result<Vec<SharedBlock>> {
        Ok(self.children.clone())
    }

    fn read(&self) -> io::Result<Bytes> {
        Ok(self.contents.clone())
    }
}

impl Checkpoint {
    /// Writes the head, and verifies it by reading it back. Blocks.
    pub(crate) fn new(
        taken_ms: u64,
        captured: &StateSnapshot,
        cold: Arc<ColdStore>,
        scratch: &ScratchDir,
        report_damage: &DamageReporter,
    ) -> io::Result<Checkpoint> {
        let head = BackupFile::write_anywhere(scratch, |out| captured.clone().write_head(out))?;
        let state = snapshot::from_head(read_head(&head)?, captured.trees().clone(), RejectionLimits::default())?;
        let (contents, mut children) = tables::export(captured.trees(), report_damage);
        children.extend(cold::export(cold, captured.cold().count)?);
        Ok(Checkpoint {
            taken_ms,
            summary: verify_state(&state, 0)?,
            head,
            root: Arc::new(RootBlock { contents, children }),
        })
    }
}

fn read_head(head: &BackupFile) -> io::Result<Bytes> {
    let mut body = Vec::new();
    head.contents()?.read_to_end(&mut body)?;
    Ok(body.into())
}

impl ShardReplay {
    /// Verifies a checkpoint and starts from it. The summary equals `Checkpoint::summary`.
    ///
    /// # Errors
    /// `InvalidData` with the first verification failure, or a failure to write to `scratch`.
    pub fn from_checkpoint(
        head: &BackupFile,
        blocks: &mut dyn Iterator<Item = Bytes>,
        check: TableCheck,
        scratch: &ScratchDir,
    ) -> io::Result<(VerifiedBackup, ShardReplay)> {
        let mut store = DetachedStore::new(scratch)?;
        let (trees, ()) = store.write(|transaction| tables::import(transaction, blocks, check))?;
        let state = snapshot::from_head(read_head(head)?, trees, RejectionLimits::default())?;
        let mut staged = StagedAuctions::new(scratch.clone())?;
        if cold::import(&mut staged, blocks)? != state.shard.cold() {
            return Err(malformed("the checkpoint's cold auctions do not match its head"));
        }
        state.shard.views().try_for_each(|view| staged.check_absent(&view.id))?;
        Ok((verify_state(&state, 0)?, ShardReplay::new(state, staged, store)))
    }
}
