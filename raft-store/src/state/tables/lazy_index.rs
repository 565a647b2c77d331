//! In-memory indexes of accounts, each loaded from its own tree on first use and then updated by every write.
//!
//! Neither a start nor a caller waits for the load. Writes during the load are buffered, and applied after it.

use super::paged_map::{Overlay, TreeValue, corrupt, parse_key};
use auction::Id;
use block_tree::Tree;
use marketplace::account::{Account, PushSubscribers, SellerNames};
use parking_lot::Mutex;
use std::{io, sync::Arc};

/// An index that can be loaded from a tree.
pub(crate) trait AccountIndex: Sized + Send + 'static {
    /// `generation` counts the loads of this index. Blocks, unless the tree is empty.
    fn load(tree: &Tree, generation: u64) -> io::Result<Self>;

    fn record_write(&mut self, id: &Id, account: Option<&Arc<Account>>);
}

impl AccountIndex for PushSubscribers {
    fn load(tree: &Tree, generation: u64) -> io::Result<PushSubscribers> {
        let mut accounts = Vec::new();
        for entry in tree.iter() {
            let (_, account) = Account::decode(entry?.value)?;
            accounts.push(Arc::new(account));
        }
        Ok(PushSubscribers::new(generation, accounts))
    }

    fn record_write(&mut self, id: &Id, account: Option<&Arc<Account>>) {
        self.update(id, account);
    }
}

impl AccountIndex for Arc<SellerNames> {
    fn load(tree: &Tree, _generation: u64) -> io::Result<Arc<SellerNames>> {
        let mut names = SellerNames::new();
        for entry in tree.iter() {
            let entry = entry?;
            let name = str::from_utf8(&entry.value).map_err(corrupt)?;
            names.insert(parse_key(&entry.key)?, name.to_owned());
        }
        Ok(Arc::new(names))
    }

    fn record_write(&mut self, id: &Id, account: Option<&Arc<Account>>) {
        let name = account.and_then(|account| account.seller_name());
        if self.get(id) == name {
            return;
        }
        match name {
            Some(name) => Arc::make_mut(self).insert(id.clone(), name.clone()),
            None => Arc::make_mut(self).remove(id),
        };
    }
}

#[derive(Debug)]
enum LoadPhase<I> {
    Unloaded,
    /// Holds the writes that the tree lacks.
    Loading(Overlay<Account>),
    Loaded(I),
}

#[derive(Debug)]
struct IndexState<I> {
    generation: u64,
    phase: LoadPhase<I>,
}

#[derive(Debug)]
pub(super) struct LazyIndex<I>(Arc<Mutex<IndexState<I>>>);

impl<I> Default for LazyIndex<I> {
    fn default() -> LazyIndex<I> {
        let phase = LoadPhase::Unloaded;
        LazyIndex(Arc::new(Mutex::new(IndexState { generation: 0, phase })))
    }
}

/// A copy of a table loads its own index.
impl<I> Clone for LazyIndex<I> {
    fn clone(&self) -> LazyIndex<I> {
        LazyIndex::default()
    }
}

/// The result of reading an index.
#[must_use]
pub(crate) enum IndexRead<T, I> {
    Ready(T),
    /// Another caller is loading the index.
    Loading,
    /// The caller must run this load, without the state lock.
    NeedsLoad(Box<IndexLoad<I>>),
}

impl<I: AccountIndex> LazyIndex<I> {
    pub(super) fn read<T>(
        &self,
        tree: &Tree,
        overlay: &Overlay<Account>,
        read: impl FnOnce(&I) -> T,
    ) -> IndexRead<T, I> {
        if let Some(mut load) = self.begin_load(tree, overlay)
            && (!tree.is_empty() || load.run().is_err())
        {
            return IndexRead::NeedsLoad(Box::new(load));
        }
        match &self.0.lock().phase {
            LoadPhase::Loaded(index) => IndexRead::Ready(read(index)),
            LoadPhase::Unloaded | LoadPhase::Loading(_) => IndexRead::Loading,
        }
    }

    fn begin_load(&self, tree: &Tree, overlay: &Overlay<Account>) -> Option<IndexLoad<I>> {
        let mut state = self.0.lock();
        if !matches!(state.phase, LoadPhase::Unloaded) {
            return None;
        }
        state.generation += 1;
        state.phase = LoadPhase::Loading(overlay.clone());
        Some(IndexLoad {
            state: self.0.clone(),
            generation: state.generation,
            tree: Some(tree.clone()),
        })
    }

    pub(super) fn record_write(&self, id: &Id, account: Option<&Arc<Account>>) {
        match &mut self.0.lock().phase {
            LoadPhase::Unloaded => {}
            LoadPhase::Loading(writes) => drop(writes.insert(id.clone(), account.cloned())),
            LoadPhase::Loaded(index) => index.record_write(id, account),
        }
    }

    pub(super) fn unload(&self) {
        self.0.lock().phase = LoadPhase::Unloaded;
    }
}

/// The load of an index. If it is dropped without having succeeded, the next read begins another.
pub(crate) struct IndexLoad<I> {
    state: Arc<Mutex<IndexState<I>>>,
    generation: u64,
    /// Released by the first run, so that a failed load does not delay an erasure.
    tree: Option<Tree>,
}

impl<I: AccountIndex> IndexLoad<I> {
    /// Blocks.
    pub(crate) fn run(&mut self) -> io::Result<()> {
        let tree = self.tree.take().ok_or(io::ErrorKind::Interrupted)?;
        let mut index = I::load(&tree, self.generation)?;
        let mut state = self.state.lock();
        if let LoadPhase::Loading(writes) = &state.phase
            && state.generation == self.generation
        {
            for (id, account) in writes {
                index.record_write(id, account.as_ref());
            }
            state.phase = LoadPhase::Loaded(index);
        }
        Ok(())
    }
}

impl<I> Drop for IndexLoad<I> {
    fn drop(&mut self) {
        let mut state = self.state.lock();
        if state.generation == self.generation && matches!(state.phase, LoadPhase::Loading(_)) {
            state.phase = LoadPhase::Unloaded;
        }
    }
}
