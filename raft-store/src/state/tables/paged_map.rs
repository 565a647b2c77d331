//! A map by id that holds its changes since the last merge in memory, and everything else in a block tree.
//!
//! A pin holds an id's current value, and every write updates it. It is therefore valid across merges.

use super::pins::{KeyPin, Pins};
use crate::storage::run_blocking;
use auction::{DigestSum, Id};
use block_tree::{BlockSource, Table, Transaction, Tree, View};
use bytes::Bytes;
use std::{collections::BTreeMap, fmt::Display, io, sync::Arc};

/// A value of a `PagedMap`.
pub(crate) trait TreeValue: Clone + PartialEq + Send + Sync + 'static {
    const TABLE: Table;

    fn encode(&self, id: &Id) -> Bytes;

    fn decode(encoded: Bytes) -> io::Result<(Id, Self)>;

    /// The value's term in the state digest.
    fn entry_digest(&self, id: &Id) -> [u8; 32];

    /// An estimate of the value's memory.
    fn memory_bytes(&self) -> usize;
}

/// Values by id. `None` is a tombstone.
pub(super) type Overlay<V> = BTreeMap<Id, Option<Arc<V>>>;

/// The estimated memory of an overlay's entry without its value.
const ENTRY_BYTES: usize = 96;

pub(super) fn corrupt(error: impl Display) -> io::Error {
    let message = format!("invalid stored account or order: {error}");
    io::Error::new(io::ErrorKind::InvalidData, message)
}

pub(super) fn key_of(id: &Id) -> &[u8] {
    id.as_str().as_bytes()
}

pub(super) fn parse_key(key: &[u8]) -> io::Result<Id> {
    let id = str::from_utf8(key).ok().and_then(Id::parse);
    id.ok_or_else(|| corrupt("its key is not an id"))
}

/// The `EntryDigest` of a tree of `V`.
pub(super) fn stored_digest<V: TreeValue>(_key: &[u8], encoded: &[u8]) -> io::Result<[u8; 32]> {
    let (id, value) = V::decode(Bytes::copy_from_slice(encoded))?;
    Ok(value.entry_digest(&id))
}

fn find<V: TreeValue>(tree: &Tree, id: &Id, source: BlockSource) -> io::Result<Option<Arc<V>>> {
    let found = tree.reader(source).find(key_of(id))?.map(V::decode).transpose()?;
    Ok(found.map(|(_, value)| Arc::new(value)))
}

fn entry_bytes<V: TreeValue>(value: &Option<Arc<V>>) -> u64 {
    (ENTRY_BYTES + value.as_deref().map_or(0, V::memory_bytes)) as u64
}

/// A read that began under the state lock, and is finished without it.
#[must_use]
pub(crate) enum Lookup<V> {
    /// `None` if the entry is known not to exist.
    Known(Option<Arc<V>>),
    /// Only the tree knows whether the entry exists.
    InTree(Box<Tree>, Id),
}

impl<V: TreeValue> Lookup<V> {
    /// Only a cache miss goes to a blocking thread.
    pub(crate) async fn finish(self) -> io::Result<Option<Arc<V>>> {
        match self.read(BlockSource::Cache) {
            Ok(value) => Ok(value),
            Err(_) => run_blocking(move || self.read(BlockSource::CacheOrFile)).await,
        }
    }

    pub(super) fn read(&self, source: BlockSource) -> io::Result<Option<Arc<V>>> {
        match self {
            Lookup::Known(value) => Ok(value.clone()),
            Lookup::InTree(tree, id) => find(tree, id, source),
        }
    }
}

/// Once loaded, keeps an entry, or the fact that there is none, in memory until it is dropped.
pub(crate) struct PinnedEntry<V> {
    pin: KeyPin<Id, Option<Arc<V>>>,
    unread: Option<Box<Tree>>,
}

impl<V: TreeValue> PinnedEntry<V> {
    pub(crate) fn is_loaded(&self) -> bool {
        self.unread.is_none()
    }

    pub(crate) fn load(&mut self, source: BlockSource) -> io::Result<()> {
        if let Some(tree) = &self.unread {
            // A value that was written since the pin is newer than the tree's.
            self.pin.fill(find(tree, self.pin.key(), source)?, |_| true);
        }
        self.unread = None;
        Ok(())
    }
}

#[derive(Clone, Debug)]
pub(super) struct PagedMap<V> {
    overlay: Overlay<V>,
    overlay_bytes: u64,
    tree: Tree,
    /// Covers all current values, including those in the tree.
    sum: DigestSum,
    pins: Pins<Id, Option<Arc<V>>>,
}

impl<V> Default for PagedMap<V> {
    fn default() -> PagedMap<V> {
        PagedMap {
            overlay: Overlay::new(),
            overlay_bytes: 0,
            tree: Tree::default(),
            sum: DigestSum::default(),
            pins: Pins::default(),
        }
    }
}

impl<V: TreeValue> PagedMap<V> {
    /// Reopens a map from what its `overlay` and `digest` returned.
    pub(super) fn open(overlay: Overlay<V>, sum: &[u8], trees: &View) -> io::Result<PagedMap<V>> {
        let sum = sum.try_into().map_err(|_| corrupt("the head has no digest sum"))?;
        let map = PagedMap {
            overlay_bytes: overlay.values().map(entry_bytes).sum(),
            overlay,
            tree: trees.tree(V::TABLE.name),
            sum: DigestSum(sum),
            pins: Pins::default(),
        };
        Ok(map)
    }

    pub(super) fn digest(&self) -> [u8; 32] {
        self.sum.0
    }

    pub(super) fn overlay(&self) -> &Overlay<V> {
        &self.overlay
    }

    pub(super) fn overlay_bytes(&self) -> u64 {
        self.overlay_bytes
    }

    pub(super) fn tree(&self) -> &Tree {
        &self.tree
    }

    pub(super) fn lookup(&self, id: &Id) -> Lookup<V> {
        match self.overlay.get(id).cloned().or_else(|| self.pins.get(id)) {
            Some(value) => Lookup::Known(value),
            None if self.tree.is_empty() => Lookup::Known(None),
            None => Lookup::InTree(Box::new(self.tree.clone()), id.clone()),
        }
    }

    pub(super) fn is_in_memory(&self, id: &Id) -> bool {
        matches!(self.lookup(id), Lookup::Known(_))
    }

    pub(super) fn pin(&self, id: &Id) -> PinnedEntry<V> {
        let pin = self.pins.pin(id.clone());
        let unread = match self.lookup(id) {
            Lookup::Known(value) => {
                pin.fill(value, |_| true);
                None
            }
            Lookup::InTree(tree, _) => Some(tree),
        };
        PinnedEntry { pin, unread }
    }

    /// Lets `change` replace or delete an entry.
    ///
    /// # Panics
    /// If the entry is not in memory. Treating it as absent would make this replica diverge.
    pub(super) fn update<T>(&mut self, id: &Id, change: impl FnOnce(&mut Option<Arc<V>>) -> T) -> T {
        let Lookup::Known(before) = self.lookup(id) else {
            panic!("an entry of `{}` was written before it was paged in", V::TABLE.name);
        };
        let mut after = before.clone();
        let result = change(&mut after);
        if after == before {
            return result;
        }
        if let Some(before) = &before {
            self.sum = self.sum.minus(&before.entry_digest(id));
        }
        if let Some(after) = &after {
            self.sum = self.sum.plus(&after.entry_digest(id));
        }
        self.pins.set(id, &after);
        self.overlay_bytes += entry_bytes(&after);
        if let Some(replaced) = self.overlay.insert(id.clone(), after) {
            self.overlay_bytes -= entry_bytes(&replaced);
        }
        result
    }

    /// Visits all current entries, by id. Blocks.
    pub(super) fn for_each(&self, mut visit: impl FnMut(&Id, &Arc<V>) -> io::Result<()>) -> io::Result<()> {
        let written = self.overlay.iter();
        let mut written = written.filter_map(|(id, value)| Some((id, value.as_ref()?))).peekable();
        for entry in self.tree.iter() {
            let (id, value) = V::decode(entry?.value)?;
            while let Some((earlier, value)) = written.next_if(|(other, _)| **other < id) {
                visit(earlier, value)?;
            }
            if !self.overlay.contains_key(&id) {
                visit(&id, &Arc::new(value))?;
            }
        }
        written.try_for_each(|(id, value)| visit(id, value))
    }

    /// Adds a new entry to the digest and the tree, past the overlay. Ids must ascend. Blocks.
    pub(super) fn bulk_load(&mut self, id: &Id, value: &V, txn: Option<&mut Transaction>) -> io::Result<()> {
        self.sum = self.sum.plus(&value.entry_digest(id));
        if let Some(txn) = txn {
            // Encoded again, so that equal values give equal blocks whichever release wrote them.
            txn.put(&V::TABLE, key_of(id), &value.encode(id))?;
        }
        Ok(())
    }

    /// The overlay as keys and values of the tree. `None` deletes its key.
    pub(super) fn changes(&self) -> impl Iterator<Item = (Bytes, Option<Bytes>)> {
        self.overlay.iter().map(|(id, value)| {
            let value = value.as_ref().map(|value| value.encode(id));
            (Bytes::copy_from_slice(key_of(id)), value)
        })
    }

    /// Writes the overlay to the tree. Blocks.
    pub(super) fn write_changes(&self, txn: &mut Transaction) -> io::Result<()> {
        for (id, value) in &self.overlay {
            match value {
                Some(value) => txn.put(&V::TABLE, key_of(id), &value.encode(id))?,
                None => txn.delete(&V::TABLE, key_of(id))?,
            };
        }
        Ok(())
    }

    /// Switches to a tree that has the contents of the earlier copy `merged`. Only later writes stay in the overlay.
    pub(super) fn finish_merge(&mut self, merged: &PagedMap<V>, trees: &View) {
        let address = |value: &Option<Arc<V>>| value.as_ref().map(Arc::as_ptr);
        self.overlay
            .retain(|id, value| merged.overlay.get(id).map(address) != Some(address(value)));
        self.overlay_bytes = self.overlay.values().map(entry_bytes).sum();
        self.set_trees(trees);
    }

    pub(super) fn set_trees(&mut self, trees: &View) {
        self.tree = trees.tree(V::TABLE.name);
    }
}
