//! The two block trees that map auctions to cold record numbers, their overlays, and the head file that commits them.
//!
//! ```text
//!   head: "RUSHCIX1" · covered count u64 · covered digest sum [32] · the block store's state · crc32c u32
//! ```
//!
//! A merge syncs its blocks and then replaces the head by rename. The trees hold nothing that must be erased.

use crate::storage::cold::corruption_error;
use auction::{AuctionId, ColdSummary, DigestSum};
use block_tree::{BlockSource, Store, StoreConfig, Table, Tree, View};
use disk::{Disk, bad_sector};
use parking_lot::Mutex;
use std::{collections::BTreeMap, io, ops::Bound};

const MAGIC: [u8; 8] = *b"RUSHCIX1";

/// One of the two trees. Each value is a record number.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum ColdTable {
    /// By auction id.
    Ids,
    /// By the seller's hash and the auction id.
    Sellers,
}

impl ColdTable {
    fn name(self) -> &'static str {
        match self {
            ColdTable::Ids => "ids",
            ColdTable::Sellers => "sellers",
        }
    }
}

/// A change that has not been merged.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Change {
    pub(super) number: u64,
    pub(super) is_removal: bool,
}

struct TreeState {
    view: View,
    covered: ColdSummary,
    overlay: BTreeMap<(ColdTable, Vec<u8>), Change>,
}

/// The lookup trees of one cold store. The lock is never held during I/O.
pub(super) struct ColdTrees {
    store: Store,
    /// A scratch store has no head.
    has_head: bool,
    state: Mutex<TreeState>,
}

impl Drop for ColdTrees {
    fn drop(&mut self) {
        if self.has_head {
            self.store.close();
        }
    }
}

impl ColdTrees {
    fn new(store: Store, covered: ColdSummary, has_head: bool) -> ColdTrees {
        let state = Mutex::new(TreeState {
            view: store.view(),
            covered,
            overlay: BTreeMap::new(),
        });
        ColdTrees { store, has_head, state }
    }

    pub(super) fn empty(config: StoreConfig) -> ColdTrees {
        ColdTrees::new(Store::empty(config), ColdSummary::default(), true)
    }

    pub(super) fn in_scratch(store: Store) -> ColdTrees {
        ColdTrees::new(store, ColdSummary::default(), false)
    }

    /// Opens the trees that the head names. Blocks.
    pub(super) fn open(config: StoreConfig) -> io::Result<ColdTrees> {
        let (covered, state) = read_head(&config)?;
        config.disk.sync_dir(&config.dir)?;
        let store = Store::open(config, &state)?;
        if store.has_suspect_packs() {
            return Err(corruption_error("a pack of the lookup trees is missing or truncated"));
        }
        Ok(ColdTrees::new(store, covered, true))
    }

    /// The location of the files, unless this is a scratch store.
    pub(super) fn config(&self) -> Option<&StoreConfig> {
        self.has_head.then(|| self.store.config())
    }

    /// Fails all later reads of blocks, so that the files can be replaced.
    pub(super) fn close(&self) {
        self.store.close();
    }

    /// Blocks.
    pub(super) fn verify_head(&self) -> io::Result<()> {
        if self.covered().count == 0 {
            return Ok(());
        }
        read_head(self.store.config())
            .map(drop)
            .map_err(|error| match error.kind() {
                io::ErrorKind::NotFound => corruption_error("the head of the lookup trees is missing"),
                _ => error,
            })
    }

    /// The records that are in the trees. All later ones are in the overlay.
    pub(super) fn covered(&self) -> ColdSummary {
        self.state.lock().covered
    }

    pub(super) fn tree(&self, table: ColdTable) -> Tree {
        self.state.lock().view.tree(table.name())
    }

    pub(super) fn change(&self, table: ColdTable, key: Vec<u8>, change: Change) {
        self.state.lock().overlay.insert((table, key), change);
    }

    /// The number of unmerged changes for the records below `below`.
    pub(super) fn unmerged(&self, below: u64) -> u64 {
        let state = self.state.lock();
        state.overlay.values().filter(|change| change.number < below).count() as u64
    }

    pub(super) fn find(&self, table: ColdTable, key: &[u8], source: BlockSource) -> io::Result<Option<u64>> {
        let tree = {
            let state = self.state.lock();
            if let Some(change) = state.overlay.get(&(table, key.to_vec())) {
                return Ok((!change.is_removal).then_some(change.number));
            }
            state.view.tree(table.name())
        };
        tree.reader(source)
            .find(key)?
            .map(|value| parse_number(&value))
            .transpose()
    }

    /// The first `limit` wanted auctions after `after`, among the keys with `prefix`, with their numbers. Blocks.
    pub(super) fn page(
        &self,
        table: ColdTable,
        prefix: &[u8],
        after: Option<&AuctionId>,
        limit: usize,
        is_wanted: impl Fn(u64) -> bool,
    ) -> io::Result<Vec<(AuctionId, u64)>> {
        let start = [prefix, after.map_or("", AuctionId::as_str).as_bytes()].concat();
        let mut found = Vec::new();
        let mut changed = Vec::new();
        let tree = {
            let state = self.state.lock();
            for ((of, key), change) in state
                .overlay
                .range((Bound::Excluded((table, start.clone())), Bound::Unbounded))
            {
                if found.len() == limit || *of != table || !key.starts_with(prefix) {
                    break;
                }
                let id = parse_id(&key[prefix.len()..])?;
                if !change.is_removal && is_wanted(change.number) {
                    found.push((id.clone(), change.number));
                }
                changed.push(id);
            }
            state.view.tree(table.name())
        };
        let enough = found.len().saturating_add(limit);
        let mut reader = tree.reader(BlockSource::CacheOrFile);
        let first = reader.partition_point(|key| key <= start.as_slice())?;
        for entry in reader.entries(first..tree.len()) {
            let entry = entry?;
            if found.len() == enough || !entry.key.starts_with(prefix) {
                break;
            }
            let id = parse_id(&entry.key[prefix.len()..])?;
            let number = parse_number(&entry.value)?;
            if is_wanted(number) && changed.binary_search(&id).is_err() {
                found.push((id, number));
            }
        }
        found.sort_unstable();
        found.truncate(limit);
        Ok(found)
    }

    /// Moves the changes for the records of `covered` into the trees. A failure leaves them in the overlay. Blocks.
    pub(super) fn merge(&self, covered: ColdSummary) -> io::Result<()> {
        let mut changes = self.state.lock().overlay.clone();
        changes.retain(|_, change| change.number < covered.count);
        let mut transaction = self.store.begin()?;
        for ((table, key), change) in &changes {
            let table = Table {
                name: table.name(),
                digest: None,
            };
            if change.is_removal {
                transaction.delete(&table, key)?;
            } else {
                transaction.put(&table, key, &change.number.to_le_bytes())?;
            }
        }
        transaction.compact()?;
        let prepared = transaction.prepare()?;
        if let Some(config) = self.config() {
            let head = encode_head(covered, &prepared.state());
            disk::replace_file(&config.disk, &config.dir, &config.name, &head)?;
        }
        let view = prepared.commit();
        {
            let mut state = self.state.lock();
            state.view = view;
            state.covered = covered;
            state.overlay.retain(|key, change| changes.get(key) != Some(&*change));
        }
        // The next merge tries again.
        let _ = self.store.reclaim();
        Ok(())
    }
}

fn parse_id(bytes: &[u8]) -> io::Result<AuctionId> {
    let id = std::str::from_utf8(bytes).ok().and_then(AuctionId::parse);
    id.ok_or_else(|| corruption_error("a lookup tree has a malformed auction id"))
}

fn parse_number(bytes: &[u8]) -> io::Result<u64> {
    let number = bytes.try_into().map(u64::from_le_bytes);
    number.map_err(|_| corruption_error("a lookup tree has a malformed record number"))
}

fn encode_head(covered: ColdSummary, state: &[u8]) -> Vec<u8> {
    let mut head = [&MAGIC[..], &covered.count.to_le_bytes(), &covered.sum.0, state].concat();
    head.extend(crc32c::crc32c(&head).to_le_bytes());
    head
}

fn parse_head(head: &[u8]) -> Option<(ColdSummary, Vec<u8>)> {
    let (body, crc) = head.split_last_chunk()?;
    let (count, rest) = body.strip_prefix(&MAGIC)?.split_first_chunk()?;
    let (sum, state) = rest.split_first_chunk()?;
    let covered = ColdSummary {
        count: u64::from_le_bytes(*count),
        sum: DigestSum(*sum),
    };
    (crc32c::crc32c(body) == u32::from_le_bytes(*crc)).then(|| (covered, state.to_vec()))
}

fn read_head(config: &StoreConfig) -> io::Result<(ColdSummary, Vec<u8>)> {
    let path = config.dir.join(&config.name);
    let head = config
        .disk
        .read(&path)
        .map_err(|error| bad_sector::classify(&path, error))?;
    parse_head(&head).ok_or_else(|| corruption_error(format!("{} fails its checksum", path.display())))
}
