//! A store: named trees that share packs and are committed together.

mod damage;
mod ledger;
mod reclaim;
pub(crate) mod transaction;

pub use damage::UnreadableBlock;

use crate::{
    format::state::StoredState,
    pack::{
        cache::BlockCache,
        files::{Backing, PackFiles, StoreConfig},
    },
    read::tree::View,
};
use bytes::Bytes;
use disk::{AnyDisk, AnyFile, Disk};
use ledger::Ledger;
use parking_lot::Mutex;
use std::{fmt, fs::File, io, path::PathBuf, sync::Arc};

/// A store's use of the disk.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct StoreStats {
    /// The number of pack files.
    pub packs: u64,
    /// Their total size.
    pub file_bytes: u64,
    /// The compressed size of the current trees.
    pub live_bytes: u64,
    /// Bytes that wait to be zeroed or deleted.
    pub unerased_bytes: u64,
}

/// A handle to a store. It has any number of readers, and one writer at a time.
#[derive(Clone)]
pub struct Store {
    files: Arc<PackFiles>,
    /// Is never held during I/O.
    ledger: Arc<Mutex<Ledger>>,
}

impl Store {
    fn new(config: StoreConfig, backing: Backing, state: StoredState) -> Store {
        let files = Arc::new(PackFiles::new(config, backing));
        let ledger = Arc::new(Mutex::new(Ledger::new(files.clone(), state)));
        Store { files, ledger }
    }

    /// A missing or short pack becomes a suspect.
    fn open_checked(config: StoreConfig, backing: Backing, state: &[u8]) -> io::Result<Store> {
        let store = Store::new(config, backing, StoredState::decode(state)?);
        let lengths = store.ledger.lock().file_lengths();
        for (pack, len) in lengths {
            match store.files.open_checked(pack, len) {
                Err(error) if error.kind() != io::ErrorKind::InvalidData => return Err(error),
                _ => {}
            }
        }
        Ok(store)
    }

    /// Opens a store without reading a block, and removes whatever `state` does not name. An empty `state` gives an
    /// empty store. If a pack is missing or short, it removes nothing, and `has_suspect_packs` holds.
    ///
    /// The head that holds `state` must be durable, and any other `Store` of this name must be closed.
    pub fn open(config: StoreConfig, state: &[u8]) -> io::Result<Store> {
        let store = Store::open_checked(config, Backing::Durable, state)?;
        if !store.has_suspect_packs() {
            store.lock_writer()?.trim()?;
        }
        Ok(store)
    }

    /// Opens a store that never changes a file.
    pub fn open_read_only(config: StoreConfig, state: &[u8]) -> io::Result<Store> {
        Store::open_checked(config, Backing::ReadOnly, state)
    }

    /// An empty store, without I/O. Its first change or reclamation deletes any old packs of this name.
    pub fn empty(config: StoreConfig) -> Store {
        Store::new(config, Backing::Durable, StoredState::default())
    }

    /// An empty temporary store. It unlinks each pack as soon as it has created it, and never syncs. `guard`, such as
    /// the temporary directory, lives as long as the store or any of its views.
    pub fn scratch(config: StoreConfig, guard: impl Send + Sync + 'static) -> Store {
        let place = config.clone();
        let create = move |pack| {
            let _guard = &guard;
            let path = place.pack_path(pack);
            place.disk.create_dir_all(&place.dir)?;
            let file = place.disk.create(&path)?;
            place.disk.remove(&path)?;
            Ok(file)
        };
        Store::new(config, Backing::Unlinked(Box::new(create)), StoredState::default())
    }

    /// An empty temporary store on the anonymous files that `create` returns. It never syncs.
    pub fn unlinked(cache: BlockCache, create: impl Fn() -> io::Result<File> + Send + Sync + 'static) -> Store {
        let config = StoreConfig::new(AnyDisk::Os, "", "scratch", cache);
        let backing = Backing::Unlinked(Box::new(move |_| create().map(AnyFile::Os)));
        Store::new(config, backing, StoredState::default())
    }

    /// The configuration that the store was opened with.
    pub fn config(&self) -> &StoreConfig {
        &self.files.config
    }

    /// The trees as of the last commit.
    pub fn view(&self) -> View {
        self.ledger.lock().view.clone()
    }

    /// The state to persist for the last commit. A head with it must not replace the head of a later commit.
    pub fn state(&self) -> Bytes {
        let ledger = self.ledger.lock();
        let state = StoredState {
            roots: (*ledger.view.roots).clone(),
            layout: ledger.layout.clone(),
            dead: ledger.unerased(),
        };
        state.encode()
    }

    /// Returns the current figures, without I/O.
    pub fn stats(&self) -> StoreStats {
        let ledger = self.ledger.lock();
        let lengths = ledger.file_lengths();
        let dead = ledger
            .dead
            .values()
            .chain(&ledger.in_doubt)
            .flat_map(|extents| extents.iter());
        let to_zero = dead.filter(|(pack, _)| !ledger.retired.contains_key(pack));
        let bytes_to_zero: u64 = to_zero.map(|(_, extent)| extent.end - extent.start).sum();
        let bytes_to_delete: u64 = ledger.retired.values().map(|pack| pack.len).sum();
        StoreStats {
            packs: lengths.len() as u64,
            file_bytes: lengths.values().sum(),
            live_bytes: ledger.layout.packs.values().map(|usage| usage.live_bytes).sum(),
            unerased_bytes: bytes_to_zero + bytes_to_delete,
        }
    }

    /// The files that `state` names. Neither they nor the state contain the store's name or directory.
    pub fn pack_paths(&self) -> Vec<PathBuf> {
        let ledger = self.ledger.lock();
        ledger
            .layout
            .packs
            .keys()
            .map(|pack| self.config().pack_path(*pack))
            .collect()
    }

    /// Revokes the views that are older than `generation`, but never the current one.
    pub fn revoke_before(&self, generation: u64) {
        let ledger = self.ledger.lock();
        for pin in ledger.old_pins().filter(|pin| pin.generation < generation) {
            pin.revoke();
        }
    }

    /// Revokes all views. After it returns, not even a running transaction changes a file.
    pub fn close(&self) {
        self.files.close();
    }

    fn lock_writer(&self) -> io::Result<WriterLock> {
        self.files.check_writable()?;
        if std::mem::replace(&mut self.ledger.lock().has_writer, true) {
            return Err(io::Error::new(
                io::ErrorKind::ResourceBusy,
                format!("{self:?} has another writer"),
            ));
        }
        Ok(WriterLock { store: self.clone() })
    }
}

impl fmt::Debug for Store {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the block store {}", self.config().name)
    }
}

/// The exclusive right to change a store's files.
struct WriterLock {
    store: Store,
}

impl WriterLock {
    /// Removes what a crash or an aborted transaction has left in the files.
    fn trim(&self) -> io::Result<()> {
        let ledger = self.store.ledger.lock();
        if !ledger.needs_trim {
            return Ok(());
        }
        let lengths = ledger.file_lengths();
        drop(ledger);
        self.store.files.trim(&lengths)?;
        self.store.ledger.lock().needs_trim = false;
        Ok(())
    }
}

impl Drop for WriterLock {
    fn drop(&mut self) {
        self.store.ledger.lock().has_writer = false;
    }
}
