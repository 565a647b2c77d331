//! The two-phase commit: a `Transaction` appends blocks, and is `Prepared` while the caller writes its head.

use super::{Store, UnreadableBlock, WriterLock, ledger::without_empty_packs};
use crate::{
    error::{corrupt, invalid_input},
    format::{
        block::{BlockSummary, EntryDigest},
        state::{Roots, StoredState},
    },
    read::{
        pin::{BlockSource, Pin},
        tree::{Tree, View},
    },
    write::{blocks::BlockWriter, compact::compact, import::import_tree, merge::Merge},
};
use bytes::Bytes;
use std::{
    collections::{BTreeMap, BTreeSet},
    io, mem,
    sync::Arc,
};

const MAX_NAME_BYTES: usize = 255;
/// Lets merges succeed while compaction cannot, for example because it needs a damaged block.
const COMPACTIONS_SKIPPED_AFTER_FAILURE: u32 = 16;

/// A tree, as its writer knows it.
#[derive(Clone, Copy, Debug)]
pub struct Table {
    /// The tree's name, which is persisted.
    pub name: &'static str,
    /// Must never change for a tree that has entries. Without it, the digest sum is 0.
    pub digest: Option<EntryDigest>,
}

/// What dropping a transaction does with the blocks that it has appended.
#[derive(Clone, Copy)]
enum Outcome {
    Aborted,
    InDoubt,
    Committed,
}

/// Changes to any of a store's trees. All methods block. After an error it can only be dropped, which aborts it.
pub struct Transaction {
    writer: BlockWriter,
    /// Lacks the trees in `merges`.
    roots: Roots,
    merges: BTreeMap<&'static str, Merge>,
    /// The packs in which this transaction has dropped a corrupt block.
    damaged_packs: BTreeSet<u32>,
    /// The pin of the prepared view, if it differs from the store's.
    new_pin: Option<Arc<Pin>>,
    has_failed: bool,
    outcome: Outcome,
    lock: WriterLock,
}

impl Store {
    /// Starts a transaction, without I/O. Fails with `ResourceBusy` during another, or during `reclaim` or `erase`.
    pub fn begin(&self) -> io::Result<Transaction> {
        let lock = self.lock_writer()?;
        let ledger = self.ledger.lock();
        let mut layout = ledger.layout.clone();
        layout
            .appendable
            .take_if(|pack| self.files.suspects.lock().contains(pack));
        Ok(Transaction {
            writer: BlockWriter::new(self.files.clone(), layout),
            roots: (*ledger.view.roots).clone(),
            merges: BTreeMap::new(),
            damaged_packs: BTreeSet::new(),
            new_pin: None,
            has_failed: false,
            outcome: Outcome::Aborted,
            lock,
        })
    }
}

impl Transaction {
    /// Calls `throttle` with the size of each write, before it. An error cancels the transaction.
    pub fn set_throttle(&mut self, throttle: impl FnMut(usize) -> io::Result<()> + Send + 'static) {
        self.writer.throttle = Some(Box::new(throttle));
    }

    /// Sets a key, and returns its old value. Keys must strictly ascend within each table, until `end_run`.
    pub fn put(&mut self, table: &Table, key: &[u8], value: &[u8]) -> io::Result<Option<Bytes>> {
        self.apply(table, key, Some(value))
    }

    /// Deletes a key, in the same order as `put`, and returns its old value.
    pub fn delete(&mut self, table: &Table, key: &[u8]) -> io::Result<Option<Bytes>> {
        self.apply(table, key, None)
    }

    /// Lets a table's keys start from the beginning again.
    pub fn end_run(&mut self, name: &str) -> io::Result<()> {
        self.step(|this| this.finish_merge(name))
    }

    /// A tree with the changes so far. It is valid only until the transaction ends, and ends the table's run.
    pub fn tree(&mut self, name: &str) -> io::Result<Tree> {
        self.end_run(name)?;
        self.step(|this| this.writer.tree(this.roots.get(name).cloned()))
    }

    /// Deletes the entries of the blocks that `Store::find_unreadable` has returned since the last commit. It must be
    /// the first step. `compact` then evacuates their packs.
    pub fn drop_unreadable(&mut self, blocks: &[UnreadableBlock]) -> io::Result<()> {
        self.damaged_packs = blocks.iter().map(|lost| lost.block.location.pack).collect();
        self.step(|this| {
            for of_table in blocks.chunk_by(|a, b| a.table.name == b.table.name) {
                let table = of_table[0].table;
                let subtrees: Vec<_> = of_table.iter().map(|lost| &lost.block).collect();
                let mut merge = Merge::new(this.roots.remove(table.name), table.digest);
                merge.drop_subtrees(&mut this.writer, &subtrees)?;
                this.merges.insert(table.name, merge);
                this.finish_merge(table.name)?;
            }
            // Only a lost index block knew where its children are, and they may hold values that must be erased.
            if blocks.iter().any(|lost| lost.block.summary.level > 0) {
                this.writer.release_unreachable(this.roots.values().cloned())?;
            }
            Ok(())
        })
    }

    /// Deletes all entries of one tree. Reads its index blocks.
    pub fn clear(&mut self, name: &str) -> io::Result<()> {
        self.end_run(name)?;
        self.step(|this| match this.roots.remove(name) {
            Some(root) => this.writer.release_tree(&root, &BTreeSet::new()),
            None => Ok(()),
        })
    }

    /// Deletes all trees. Reads no block, so it works on a corrupt store.
    pub fn clear_all(&mut self) -> io::Result<()> {
        self.merges.clear();
        self.roots.clear();
        self.step(|this| this.writer.release_all())
    }

    /// Replaces a tree with the one below `root`.
    ///
    /// `fetch` returns the frames that the current tree lacks. It is called depth first, in key order, for a parent
    /// before its children. A frame that fails its checks gives `InvalidInput`. Without `digest`, the sums of leaves
    /// are trusted.
    pub fn import(
        &mut self,
        name: &str,
        root: Option<&BlockSummary>,
        digest: Option<EntryDigest>,
        mut fetch: impl FnMut(&BlockSummary) -> io::Result<Bytes>,
    ) -> io::Result<()> {
        let Some(root) = root else {
            return self.clear(name);
        };
        self.end_run(name)?;
        self.step(|this| {
            let root = import_tree(&mut this.writer, this.roots.remove(name), root, digest, &mut fetch)?;
            this.roots.insert(name.to_owned(), root);
            Ok(())
        })
    }

    /// Replaces all trees with those of another store, copying only the blocks that this one lacks.
    pub fn copy_from(&mut self, source: &View) -> io::Result<()> {
        self.finish_merges()?;
        let names: BTreeSet<String> = self.roots.keys().cloned().chain(source.names()).collect();
        for name in names {
            let tree = source.tree(&name);
            let mut reader = tree.reader(BlockSource::File);
            self.import(&name, tree.root().map(|root| &root.summary), None, |summary| {
                let block = reader.find_block(summary.level, &summary.last_key)?;
                tree.export(&block.ok_or_else(|| corrupt("the source's index blocks are inconsistent"))?)
            })?;
        }
        Ok(())
    }

    /// Moves the live blocks out of packs that are less than half live. Call it after the changes of each transaction.
    /// It does nothing if the disk lacks the space, or if it failed recently.
    pub fn compact(&mut self) -> io::Result<()> {
        self.finish_merges()?;
        let mut ledger = self.lock.store.ledger.lock();
        if ledger.compactions_to_skip > 0 && self.damaged_packs.is_empty() {
            ledger.compactions_to_skip -= 1;
            return Ok(());
        }
        let faulty_packs = &ledger.unzeroable | &self.damaged_packs;
        drop(ledger);
        let result = self.step(|this| compact(&mut this.writer, &mut this.roots, &faulty_packs));
        if result.is_err() {
            self.lock.store.ledger.lock().compactions_to_skip = COMPACTIONS_SKIPPED_AFTER_FAILURE;
        }
        result
    }

    /// Makes the new blocks durable. A transaction without changes does no I/O, and keeps the store's view.
    pub fn prepare(mut self) -> io::Result<Prepared> {
        self.finish_merges()?;
        if self.roots.keys().any(|name| name.len() > MAX_NAME_BYTES) {
            return Err(invalid_input(format_args!(
                "the name of a tree may have {MAX_NAME_BYTES} bytes"
            )));
        }
        self.writer.sync()?;

        let mut dead = self.lock.store.ledger.lock().unerased();
        dead.insert_all(&self.writer.released);
        let stored = StoredState {
            roots: mem::take(&mut self.roots),
            layout: without_empty_packs(&self.writer.layout),
            dead,
        };
        let state = stored.encode();
        let mut view = self.lock.store.view();
        if !are_same_blocks(&view.roots, &stored.roots) {
            self.new_pin = Some(Pin::new(self.writer.files.clone(), view.generation() + 1));
            view = View {
                pin: self.new_pin.clone(),
                roots: Arc::new(stored.roots),
            };
        }
        self.outcome = Outcome::InDoubt;
        Ok(Prepared {
            transaction: Box::new(self),
            state,
            view,
        })
    }

    fn check_usable(&self) -> io::Result<()> {
        if self.has_failed {
            Err(io::Error::other("an earlier step of the transaction failed"))
        } else {
            Ok(())
        }
    }

    /// Runs a step that leaves the transaction inconsistent if it fails.
    fn step<T>(&mut self, run: impl FnOnce(&mut Transaction) -> io::Result<T>) -> io::Result<T> {
        self.check_usable()?;
        self.has_failed = true;
        if !self.writer.has_appended {
            self.lock.trim()?;
        }
        let value = run(self)?;
        self.has_failed = false;
        Ok(value)
    }

    fn apply(&mut self, table: &Table, key: &[u8], value: Option<&[u8]>) -> io::Result<Option<Bytes>> {
        self.step(|this| {
            let start = || Merge::new(this.roots.remove(table.name), table.digest);
            this.merges
                .entry(table.name)
                .or_insert_with(start)
                .apply(&mut this.writer, key, value)
        })
    }

    fn finish_merge(&mut self, name: &str) -> io::Result<()> {
        if let Some(merge) = self.merges.remove(name)
            && let Some(root) = merge.finish(&mut self.writer)?
        {
            self.roots.insert(name.to_owned(), root);
        }
        Ok(())
    }

    fn finish_merges(&mut self) -> io::Result<()> {
        while let Some((&name, _)) = self.merges.first_key_value() {
            self.end_run(name)?;
        }
        self.check_usable()
    }

    fn roll_back(&self) {
        let mut ledger = self.lock.store.ledger.lock();
        ledger.needs_trim = true;
        ledger.layout.last_number = self.writer.layout.last_number;
        if let Some(pack) = self.writer.failed_pack {
            ledger.seal(pack);
        }
        drop(ledger);
        // After a failure, the next writer trims before it changes anything, and reports the error.
        self.lock.trim().ok();
    }
}

fn are_same_blocks(old: &Roots, new: &Roots) -> bool {
    old.keys().eq(new.keys())
        && old
            .values()
            .zip(new.values())
            .all(|(old, new)| old.location == new.location)
}

impl Drop for Transaction {
    fn drop(&mut self) {
        if let Some(uncommitted) = &self.new_pin {
            uncommitted.revoke();
        }
        match self.outcome {
            Outcome::Aborted if self.writer.has_appended => self.roll_back(),
            Outcome::InDoubt => self.lock.store.ledger.lock().keep_in_doubt(&self.writer.layout),
            Outcome::Aborted | Outcome::Committed => {}
        }
    }
}

/// A transaction whose blocks are durable, and that waits for the caller's head.
///
/// Drop it if it is unknown whether the head was replaced. The store then continues from its old state, and both heads
/// stay valid until the next commit.
pub struct Prepared {
    transaction: Box<Transaction>,
    state: Bytes,
    view: View,
}

impl Prepared {
    /// What the head must hold for `Store::open`.
    pub fn state(&self) -> Bytes {
        self.state.clone()
    }

    /// The new trees. If they differ from the old ones, the view is revoked unless the transaction commits.
    pub fn view(&self) -> View {
        self.view.clone()
    }

    /// The compressed size of the new blocks.
    pub fn bytes_written(&self) -> u64 {
        self.transaction.writer.bytes_written
    }

    /// Reports that the head is durable, and returns the store's new view. Does no I/O.
    pub fn commit(mut self) -> View {
        self.transaction.outcome = Outcome::Committed;
        self.transaction.new_pin = None;
        let writer = &self.transaction.writer;
        let ledger = &self.transaction.lock.store.ledger;
        ledger
            .lock()
            .commit(self.view.clone(), &writer.layout, &writer.released);
        for (pack, extent) in writer.released.iter() {
            writer.files.cache.evict_blocks(pack, extent);
        }
        self.view
    }

    /// Reports that the head was certainly not replaced, and removes the new blocks.
    pub fn abort(mut self) {
        self.transaction.outcome = Outcome::Aborted;
    }
}
