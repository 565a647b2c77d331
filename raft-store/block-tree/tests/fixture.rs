//! A store with a head file, and the checks that tests share.

use auction::DigestSum;
use block_tree::{
    BlockCache, BlockRef, BlockSizes, CacheStats, Prepared, Store, StoreConfig, Table, Transaction, Tree, join_key,
};
use disk::{AnyDisk, Disk, faulty::FaultyDisk};
use sha2::{Digest, Sha256};
use std::{
    collections::BTreeMap,
    io,
    ops::Range,
    path::{Path, PathBuf},
};
use testkit::Rng;

pub(crate) type Model = BTreeMap<Vec<u8>, Vec<u8>>;
/// `None` deletes its key.
pub(crate) type Changes = BTreeMap<Vec<u8>, Option<Vec<u8>>>;

pub(crate) const RECORDS: Table = Table {
    name: "records",
    digest: Some(digest),
};
pub(crate) const ACCOUNTS: Table = Table {
    name: "accounts",
    digest: None,
};
pub(crate) const PACK_HEADER_BYTES: usize = 16;

pub(crate) fn digest(key: &[u8], value: &[u8]) -> io::Result<[u8; 32]> {
    Ok(Sha256::new().chain_update(key).chain_update(value).finalize().into())
}

pub(crate) fn key(number: u64) -> Vec<u8> {
    join_key(&[
        "order".to_owned(),
        format!("{:06}", number / 4),
        format!("line-{}", number % 4),
    ])
}

pub(crate) fn puts(numbers: impl Iterator<Item = u64>, version: &str) -> Changes {
    let value = |number: u64| format!("{version} {:x}", Rng::new(number).next_u64()).into_bytes();
    numbers.map(|number| (key(number), Some(value(number)))).collect()
}

pub(crate) fn deletes(numbers: impl Iterator<Item = u64>) -> Changes {
    numbers.map(|number| (key(number), None)).collect()
}

/// Scattered changes, or the deletion or rewrite of a whole range.
pub(crate) fn random_changes(rng: &mut Rng, keys: u64) -> Changes {
    let middle = rng.below(keys);
    let range: Range<u64> = rng.pick(&[0..middle, middle..keys, middle..middle + 20]);
    match rng.below(6) {
        0 => return deletes(range),
        1 | 2 => return puts(range, rng.pick(&["a", "a longer version"])),
        _ => {}
    }
    let mut changes = Changes::new();
    for _ in 0..rng.below(30) {
        let len = rng.pick(&[0, 5, 20, 60, 2_000]);
        let value = vec![rng.next_u64() as u8; len];
        changes.insert(key(rng.below(keys)), rng.chance(70).then_some(value));
    }
    changes
}

/// Applies changes to the model, and returns the old values.
pub(crate) fn update(model: &mut Model, changes: &Changes) -> Vec<Option<Vec<u8>>> {
    let old_values = changes.iter().map(|(key, value)| match value {
        Some(value) => model.insert(key.clone(), value.clone()),
        None => model.remove(key),
    });
    old_values.collect()
}

/// Applies changes to `RECORDS`, and returns the old values.
pub(crate) fn apply(transaction: &mut Transaction, changes: &Changes) -> io::Result<Vec<Option<Vec<u8>>>> {
    let old_values = changes.iter().map(|(key, value)| match value {
        Some(value) => transaction.put(&RECORDS, key, value),
        None => transaction.delete(&RECORDS, key),
    });
    old_values.map(|old| Ok(old?.map(Vec::from))).collect()
}

pub(crate) fn contents(tree: &Tree) -> io::Result<Model> {
    tree.iter()
        .map(|entry| entry.map(|entry| (entry.key.to_vec(), entry.value.to_vec())))
        .collect()
}

pub(crate) fn blocks(tree: &Tree) -> Vec<BlockRef> {
    let mut pending: Vec<BlockRef> = tree.root().into_iter().cloned().collect();
    let mut all = Vec::new();
    while let Some(block) = pending.pop() {
        pending.extend(tree.children(&block).unwrap().into_iter().rev());
        all.push(block);
    }
    all
}

pub(crate) fn error_kind<T>(result: io::Result<T>) -> Option<io::ErrorKind> {
    result.err().map(|error| error.kind())
}

pub(crate) fn default_config(disk: &FaultyDisk) -> StoreConfig {
    StoreConfig::new(
        AnyDisk::Faulty(disk.clone()),
        "/blocks",
        "shard-1",
        BlockCache::default(),
    )
}

/// Gives tall trees in many packs.
pub(crate) fn small_config(disk: &FaultyDisk) -> StoreConfig {
    StoreConfig {
        pack_bytes: 16 << 10,
        block_sizes: BlockSizes {
            leaf_bytes: 128,
            index_bytes: 192,
        },
        max_dead_extents: 32,
        ..default_config(disk)
    }
}

pub(crate) struct Replica {
    pub(crate) disk: FaultyDisk,
    pub(crate) store: Store,
}

impl Replica {
    pub(crate) fn open_with(disk: FaultyDisk, config: impl Fn(&FaultyDisk) -> StoreConfig) -> Replica {
        let state = disk.read(Path::new("/head")).unwrap_or_default();
        let store = Store::open(config(&disk), &state).unwrap();
        Replica { disk, store }
    }

    pub(crate) fn open(disk: FaultyDisk) -> Replica {
        Replica::open_with(disk, small_config)
    }

    pub(crate) fn with(changes: &Changes) -> Replica {
        let replica = Replica::open(FaultyDisk::default());
        replica.merge(changes).unwrap();
        replica
    }

    /// Opens a copy of the disk.
    pub(crate) fn restarted(&self) -> Replica {
        Replica::open(self.disk.after_process_crash())
    }

    pub(crate) fn tree(&self) -> Tree {
        self.store.view().tree(RECORDS.name)
    }

    pub(crate) fn contents(&self) -> Model {
        contents(&self.tree()).unwrap()
    }

    pub(crate) fn io(&self) -> CacheStats {
        self.store.config().cache.stats()
    }

    pub(crate) fn begin(&self, changes: &Changes) -> io::Result<Transaction> {
        let mut transaction = self.store.begin()?;
        apply(&mut transaction, changes)?;
        Ok(transaction)
    }

    pub(crate) fn write_head(&self, prepared: &Prepared) -> io::Result<()> {
        disk::replace_file(&self.disk, Path::new("/"), "head", &prepared.state())
    }

    pub(crate) fn commit(&self, mut transaction: Transaction) -> io::Result<()> {
        transaction.compact()?;
        let prepared = transaction.prepare()?;
        self.write_head(&prepared)?;
        prepared.commit();
        Ok(())
    }

    pub(crate) fn merge(&self, changes: &Changes) -> io::Result<()> {
        self.commit(self.begin(changes)?)
    }

    pub(crate) fn packs(&self) -> BTreeMap<PathBuf, Vec<u8>> {
        let paths = self.disk.files_with_extension("pack").into_iter();
        paths
            .map(|(path, _)| (path.clone(), self.disk.read(&path).unwrap()))
            .collect()
    }

    /// All frames on the disk. Panics if the packs hold anything but frames and zeros.
    pub(crate) fn frames(&self) -> Vec<Vec<u8>> {
        let mut frames = Vec::new();
        for pack in self.packs().values() {
            let mut rest = &pack[PACK_HEADER_BYTES..];
            while let Some(start) = rest.iter().position(|byte| *byte != 0) {
                let end = start + zstd::zstd_safe::find_frame_compressed_size(&rest[start..]).unwrap();
                frames.push(rest[start..end].to_vec());
                rest = &rest[end..];
            }
        }
        frames
    }

    pub(crate) fn files_contain(&self, text: &str) -> bool {
        let blocks = self
            .frames()
            .into_iter()
            .map(|frame| zstd::decode_all(&frame[..]).unwrap());
        let mut all = blocks.chain(self.disk.read(Path::new("/head")).ok());
        all.any(|bytes| bytes.windows(text.len()).any(|window| window == text.as_bytes()))
    }

    pub(crate) fn assert_holds(&self, model: &Model) {
        let tree = self.tree();
        assert!(self.contents() == *model, "the tree differs from the model");
        let digests = model.iter().map(|(key, value)| digest(key, value).unwrap());
        assert_eq!(
            tree.sum(),
            digests.fold(DigestSum::default(), |sum, digest| sum.plus(&digest))
        );
        assert_eq!(
            tree.verify(RECORDS.digest, None, u64::MAX).unwrap().position,
            model.len() as u64
        );
    }

    /// Erases, and checks that the files then hold the reachable blocks and nothing else.
    pub(crate) fn assert_erases_to(&self, model: &Model) {
        assert!(self.store.erase().unwrap());
        self.assert_holds(model);
        let view = self.store.view();
        let reachable = view.names().into_iter().flat_map(|name| blocks(&view.tree(&name)));
        let reachable_bytes: u64 = reachable.map(|block| block.stored_bytes()).sum();
        let stats = self.store.stats();
        assert_eq!((stats.live_bytes, stats.unerased_bytes), (reachable_bytes, 0));
        assert_eq!(self.frames().concat().len() as u64, reachable_bytes);
        assert_eq!(
            self.packs().values().map(Vec::len).sum::<usize>() as u64,
            stats.file_bytes
        );
    }
}
