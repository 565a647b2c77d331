//! Finds the corrupt blocks of a store. `Transaction::drop_unreadable` removes them.

use super::{Store, transaction::Table};
use crate::{
    format::block::BlockRef,
    read::{
        pin::{BlockSource, Pin},
        tree::Tree,
        verify::check_block,
    },
};
use bytes::Bytes;
use std::{collections::BTreeSet, io, mem};

/// A corrupt block. Its parent still tells which keys it covers: those above `after`, up to the summary's last key.
#[derive(Clone, Debug)]
pub struct UnreadableBlock {
    /// The tree that it belongs to.
    pub table: Table,
    /// The last key before it, unless it starts the tree.
    pub after: Option<Bytes>,
    /// The block.
    pub block: BlockRef,
}

impl Store {
    /// Whether a read or `open` has met corruption that is not known to be gone.
    pub fn has_suspect_packs(&self) -> bool {
        !self.files.suspects.lock().is_empty()
    }

    /// Makes `find_unreadable` read everything.
    pub fn suspect_all_packs(&self) {
        let packs: Vec<u32> = self.ledger.lock().layout.packs.keys().copied().collect();
        self.files.suspects.lock().extend(packs);
    }

    /// The corrupt blocks of the current trees, by table and key. It reads the leaves in the suspect packs, and all
    /// index blocks if there are any such packs. A pack without a corrupt block stops being a suspect.
    pub fn find_unreadable(&self, tables: &[Table]) -> io::Result<Vec<UnreadableBlock>> {
        let suspects = mem::take(&mut *self.files.suspects.lock());
        let mut found = Vec::new();
        if suspects.is_empty() {
            return Ok(found);
        }
        // A deleted pack stays readable for as long as the cache keeps it open.
        suspects.iter().for_each(|pack| self.files.cache.close_file(*pack));
        let view = self.view();
        for table in tables {
            if let Err(error) = search(&view.tree(table.name), table, &suspects, &mut found) {
                self.files.suspects.lock().extend(&suspects);
                return Err(error);
            }
        }
        self.retire_short_packs(&suspects, &found);
        Ok(found)
    }

    /// A pack can lose its end without losing a live block. It must take no more, and the next compaction deletes it.
    fn retire_short_packs(&self, suspects: &BTreeSet<u32>, found: &[UnreadableBlock]) {
        let mut lengths = self.ledger.lock().file_lengths();
        let has_lost_nothing = |pack: u32| found.iter().all(|lost| lost.block.location.pack != pack);
        lengths.retain(|pack, _| suspects.contains(pack) && has_lost_nothing(*pack));
        for (pack, len) in lengths {
            if self.files.open_checked(pack, len).is_err() {
                self.files.suspects.lock().remove(&pack);
                let mut ledger = self.ledger.lock();
                ledger.seal(pack);
                ledger.unzeroable.insert(pack);
            }
        }
    }
}

fn search(tree: &Tree, table: &Table, suspects: &BTreeSet<u32>, found: &mut Vec<UnreadableBlock>) -> io::Result<()> {
    let mut pending = Vec::from_iter(tree.root().cloned());
    let mut previous_key = None;
    while let Some(block) = pending.pop() {
        if block.summary.level > 0 || suspects.contains(&block.location.pack) {
            match read_children(tree.pin()?, &block, table) {
                Ok(children) if children.is_empty() => {}
                Ok(children) => {
                    pending.extend(children.into_iter().rev());
                    continue;
                }
                Err(error) if error.kind() == io::ErrorKind::InvalidData => found.push(UnreadableBlock {
                    table: *table,
                    after: previous_key,
                    block: block.clone(),
                }),
                Err(error) => return Err(error),
            }
        }
        previous_key = Some(block.summary.last_key);
    }
    Ok(())
}

fn read_children(pin: &Pin, reference: &BlockRef, table: &Table) -> io::Result<Vec<BlockRef>> {
    let block = pin.load(reference, BlockSource::File)?;
    check_block(&block, reference, table.digest, None)
        .map_err(|error| pin.files.corrupt_block(reference.location, error))?;
    Ok(block.children.clone())
}
