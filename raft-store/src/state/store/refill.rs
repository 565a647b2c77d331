//! Replaces the corrupt blocks of a replica's trees with the entries that a peer has for the same keys.
//!
//! TigerBeetle fetches a block by its hash. That is not enough here, because replicas merge at different times, and no
//! peer may have the same block. The peer's entries may instead be from any moment since this replica last rewrote the
//! block: the overlay has every later change. A refill therefore merges the overlay on top of them, and commits only if
//! each table then has the digest sum that the state expects.

use super::{StoreWriter, writer::MergedTrees};
use crate::state::{
    Overlays, ReplicatedState,
    records::stored::{self, RECORDS},
    snapshot::{StateSnapshot, TABLES},
    tables::{self, ACCOUNTS, ORDERS},
};
use block_tree::{BlockSource, Entry, Table, Transaction, Tree, UnreadableBlock, View};
use bytes::Bytes;
use parking_lot::RwLock;
use std::{collections::BTreeMap, io, sync::Arc};

/// A page ends with the leaf that brings it to this size.
const PAGE_BYTES: usize = 512 * 1024;

/// The corrupt blocks of one generation of a replica's trees.
pub(crate) struct LostBlocks {
    pub(crate) blocks: Vec<UnreadableBlock>,
    trees: View,
}

/// A transaction that has dropped the corrupt blocks. Its methods block.
pub(crate) struct Refill {
    transaction: Transaction,
    lost: Arc<LostBlocks>,
    writer: StoreWriter,
}

impl StoreWriter {
    /// Searches the packs in which a read has met corruption.
    pub(crate) fn find_lost_blocks(&self) -> io::Result<LostBlocks> {
        Ok(LostBlocks {
            blocks: self.store.blocks.find_unreadable(&TABLES)?,
            trees: self.store.blocks.view(),
        })
    }

    pub(crate) fn begin_refill(self, lost: Arc<LostBlocks>) -> io::Result<Refill> {
        if !lost.trees.is_same(&self.store.blocks.view()) {
            return Err(io::Error::other("a merge has changed the trees since the search"));
        }
        let mut transaction = self.begin_merge()?;
        transaction.drop_unreadable(&lost.blocks)?;
        Ok(Refill {
            transaction,
            lost,
            writer: self,
        })
    }
}

impl Refill {
    /// Adds a peer's entries for a lost block. Keys must ascend within each table.
    pub(crate) fn put(&mut self, table: &Table, entries: &[Entry]) -> io::Result<()> {
        for entry in entries {
            self.transaction.put(table, &entry.key, &entry.value)?;
        }
        Ok(())
    }

    /// Merges the overlays, and commits if the result is right. `on_success` is as in `StoreWriter::write`.
    pub(crate) fn commit(
        mut self,
        state: &RwLock<ReplicatedState>,
        on_success: impl FnOnce(&StateSnapshot),
    ) -> io::Result<()> {
        for table in TABLES {
            self.transaction.end_run(table.name)?;
        }
        for lost in self.lost.blocks.iter().filter(|lost| lost.table.digest.is_none()) {
            tables::rederive(&mut self.transaction, lost)?;
        }
        let mut captured = self.writer.capture(state, true)?;
        let overlays = captured.overlays.take().ok_or(io::ErrorKind::InvalidInput)?;
        overlays.write_tables(&mut self.transaction)?;
        for (table, sum) in [
            (RECORDS, stored::merged_sum(&overlays.records).0),
            (ACCOUNTS, overlays.accounts.digest()),
            (ORDERS, overlays.orders.digest()),
        ] {
            if self.transaction.tree(table.name)?.sum().0 != sum {
                return Err(io::Error::other(format!(
                    "the peer's {} are from another moment",
                    table.name
                )));
            }
        }
        self.transaction.compact()?;
        let merged = MergedTrees {
            prepared: self.transaction.prepare()?,
            overlays: Some(overlays),
        };
        let staged = self.writer.write_head(captured, merged, None)?;
        self.writer.switch(state, staged, on_success).map(drop)
    }
}

/// A read of one table for a peer's refill. It began under the state lock, and is finished without it.
pub(crate) struct RangeRead {
    tree: Tree,
    table: String,
    overlays: Option<Overlays>,
}

impl RangeRead {
    pub(crate) fn begin(state: &ReplicatedState, table: String, is_merged_only: bool) -> RangeRead {
        RangeRead {
            tree: state.trees.tree(&table),
            table,
            overlays: (!is_merged_only).then(|| state.overlays()),
        }
    }

    /// The first entries above `after` and up to `last_key`, and the key up to which they are complete. Blocks.
    pub(crate) fn page(&self, after: Option<Bytes>, last_key: Bytes) -> io::Result<(Vec<Entry>, Bytes)> {
        let mut reader = self.tree.reader(BlockSource::CacheOrFile);
        let mut entries = BTreeMap::new();
        let mut position = after.clone();
        let mut bytes = 0;
        while bytes < PAGE_BYTES && position.as_ref() < Some(&last_key) {
            let leaf = reader.rest_of_leaf(position.as_deref())?;
            position = Some(leaf.last().map_or(&last_key, |entry| &entry.key).clone());
            for Entry { key, value } in leaf {
                bytes += key.len() + value.len();
                entries.insert(key, Some(value));
            }
        }
        let end = position.map_or(last_key.clone(), |key| key.min(last_key));
        match &self.overlays {
            Some(overlays) if self.table == RECORDS.name => entries.extend(stored::changes(&overlays.records)),
            Some(overlays) if self.table == ACCOUNTS.name => entries.extend(overlays.accounts.changes()),
            Some(overlays) if self.table == ORDERS.name => entries.extend(overlays.orders.changes()),
            _ => {}
        }
        entries.retain(|key, _| Some(key) > after.as_ref() && *key <= end);
        let present = entries
            .into_iter()
            .filter_map(|(key, value)| Some(Entry { key, value: value? }));
        Ok((present.collect(), end))
    }
}
