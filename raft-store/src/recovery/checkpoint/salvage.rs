//! Opens a checkpoint without its unreadable blocks, as the last resort of a restore.
//!
//! A block's parent has its last key and its number of entries, so the loss is known although the keys are not.

use super::{cold, read_head, tables};
use crate::{
    recovery::{
        backup_file::BackupFile,
        replay::{ShardReplay, StagedAuctions},
    },
    state::{
        detached::DetachedStore,
        records::stored::RECORDS,
        snapshot::{self, StateSnapshot},
    },
    storage::{scratch::ScratchDir, snapshot::fields::malformed},
};
use auction::{DigestSum, RejectionLimits};
use block_tree::{BlockSummary, FrameContents, Table, Transaction, UnreadableBlock};
use bytes::Bytes;
use prost::Message as _;
use proto::log::v1 as pb;
use std::{fmt, io};

/// The contents of a checkpoint's blocks in pre-order. `None` stands for an unreadable block and everything below it.
pub(super) type PartialBlocks<'a> = &'a mut dyn Iterator<Item = Option<Bytes>>;

/// Consecutive entries that a checkpoint or a replica has lost.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LostRange {
    /// `records`, `accounts` or `orders`, which are ordered by key, or `auctions`, by when they were finalized.
    pub table: &'static str,
    /// The key before the range, unless the range starts the table.
    pub after: Option<Bytes>,
    /// The last key of the range. It is unknown for auctions.
    pub last: Option<Bytes>,
    /// The number of entries.
    pub count: u64,
}

impl LostRange {
    /// A key as text. That of a record is `KIND/PARTITION/NAME`.
    #[must_use]
    pub fn format_key(key: &[u8]) -> String {
        let parts = key.strip_suffix(&[0]).unwrap_or(key);
        let text = String::from_utf8_lossy(parts).replace('\0', "/");
        text.escape_debug().to_string()
    }

    /// What is lost with these blocks. Those of a derived table lose nothing.
    pub(in crate::recovery) fn of_blocks(blocks: &[UnreadableBlock]) -> Vec<LostRange> {
        let original = blocks.iter().filter(|lost| lost.table.digest.is_some());
        let ranges = original.map(|lost| LostRange {
            table: lost.table.name,
            after: lost.after.clone(),
            last: Some(lost.block.summary.last_key.clone()),
            count: lost.block.summary.count,
        });
        ranges.collect()
    }

    pub(in crate::recovery) fn has_record(&self, key: &[u8]) -> bool {
        self.table == RECORDS.name && self.after.as_deref() < Some(key) && Some(key) <= self.last.as_deref()
    }
}

impl fmt::Display for LostRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let LostRange { table, count, .. } = self;
        let after = self.after.as_deref().map(LostRange::format_key);
        let last = self.last.as_deref().map(LostRange::format_key);
        match (after, last) {
            (_, Some(last)) if *count == 1 => write!(f, "{table}: {last}"),
            (Some(after), Some(last)) => write!(f, "{table}: the {count} after {after}, up to and including {last}"),
            (None, Some(last)) => write!(f, "{table}: the first {count}, up to and including {last}"),
            (Some(after), None) => write!(f, "{table}: the {count} that finished next after {after}"),
            (None, None) => write!(f, "{table}: the first {count} that finished"),
        }
    }
}

/// Copies the readable entries of the tables.
struct TableSalvage<'a> {
    transaction: &'a mut Transaction,
    blocks: PartialBlocks<'a>,
    /// The current table's last key so far, whether it was copied or lost.
    previous_key: Option<Bytes>,
    lost: Vec<LostRange>,
    lost_record_sum: DigestSum,
}

impl TableSalvage<'_> {
    fn copy_tables(&mut self) -> io::Result<()> {
        let roots = self.blocks.next().flatten();
        let mut roots = roots.ok_or_else(|| malformed("the checkpoint's root is unreadable"))?;
        while !roots.is_empty() {
            let (table, root) = tables::take_root(&mut roots)?;
            self.previous_key = None;
            self.copy_subtree(&table, &root)?;
        }
        Ok(())
    }

    fn copy_subtree(&mut self, table: &Table, block: &BlockSummary) -> io::Result<()> {
        let frame = self.blocks.next();
        let frame = frame.ok_or_else(|| malformed("the checkpoint is truncated"))?;
        let contents = frame.map(|frame| block.open_frame(&frame)).transpose();
        match contents.map_err(malformed)? {
            Some(FrameContents::Index(children)) => {
                children.iter().try_for_each(|child| self.copy_subtree(table, child))?;
            }
            // A table without a digest is derived from the accounts, and is rebuilt from them.
            _ if table.digest.is_none() => {}
            Some(FrameContents::Leaf(entries)) => {
                for entry in entries {
                    self.transaction.put(table, &entry.key, &entry.value)?;
                }
            }
            None => self.give_up(table, block),
        }
        self.previous_key = Some(block.last_key.clone());
        Ok(())
    }

    fn give_up(&mut self, table: &Table, block: &BlockSummary) {
        if table.name == RECORDS.name {
            self.lost_record_sum = self.lost_record_sum.plus(&block.sum.0);
        }
        self.lost.push(LostRange {
            table: table.name,
            after: self.previous_key.clone(),
            last: Some(block.last_key.clone()),
            count: block.count,
        });
    }
}

impl ShardReplay {
    /// Like `from_checkpoint`, where `None` stands for an unreadable block and everything below it.
    /// [`ShardReplay::lost_ranges`] lists what the state lacks.
    ///
    /// # Errors
    /// `InvalidData` if the root is unreadable or the rest fails verification, or a failure to write to `scratch`.
    pub fn salvage_checkpoint(
        head: &BackupFile,
        blocks: &mut dyn Iterator<Item = Option<Bytes>>,
        scratch: &ScratchDir,
    ) -> io::Result<ShardReplay> {
        let mut head = pb::State::decode(read_head(head)?).map_err(malformed)?;
        let mut store = DetachedStore::new(scratch)?;
        let (trees, mut lost) = store.write(|transaction| {
            let mut salvage = TableSalvage {
                transaction,
                blocks,
                previous_key: None,
                lost: Vec::new(),
                lost_record_sum: DigestSum::default(),
            };
            salvage.copy_tables()?;
            snapshot::subtract_lost(&mut head, &salvage.lost_record_sum)?;
            Ok(salvage.lost)
        })?;
        let mut state = snapshot::from_decoded_head(head, trees, RejectionLimits::default())?;
        let mut staged = StagedAuctions::new(scratch.clone())?;
        let stored = state.shard.cold();
        let salvaged = cold::salvage(&mut staged, blocks, stored, &mut lost)?;
        state.lost_auctions.unnamed += stored.count - salvaged.count;

        let captured = StateSnapshot::capture(&state).with_cold(salvaged);
        drop((state, store));
        ShardReplay::from_partial(captured, staged, lost, scratch)
    }

    /// Starts from a state whose trees lack `lost`. Blocks.
    pub(in crate::recovery) fn from_partial(
        state: StateSnapshot,
        cold: StagedAuctions,
        lost: Vec<LostRange>,
        scratch: &ScratchDir,
    ) -> io::Result<ShardReplay> {
        // Loading a whole backup recomputes the digests and the derived tables from the entries that are left.
        let whole = BackupFile::write(scratch, |out| state.write_with_cold(&cold.store, out))?;
        drop(cold);
        let (_, mut replay) = ShardReplay::open(&whole, scratch)?;
        replay.give_up(lost);
        Ok(replay)
    }
}
