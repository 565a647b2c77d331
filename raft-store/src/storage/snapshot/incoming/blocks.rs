//! The received blocks of a group's snapshot transfers, in the spool `shard-0007-INDEX.spool`.
//!
//! Any later transfer reuses the spool, whatever its sender and snapshot. `INDEX` stays that of the first snapshot.
//! Once the replica has applied that entry, the spool may hold erased values, and a scrub round deletes it.

use super::SnapshotId;
use crate::storage::snapshot::SnapshotDir;
use block_tree::{
    Store, Transaction, View,
    sync::{BlockReceiver, Download, Spool, TreeBlock},
};
use disk::{Disk, DiskFile, remove_matching};
use std::{io, path::PathBuf};

fn is_spool_of(group: u32, name: &str) -> bool {
    name.starts_with(&format!("shard-{group:04}-")) && name.ends_with(".spool")
}

impl SnapshotDir {
    fn find_spool(&self, group: u32) -> io::Result<Option<PathBuf>> {
        let names = self.disk.list_dir(&self.dir)?.into_iter();
        let name = names.filter(|name| is_spool_of(group, name)).min();
        Ok(name.map(|name| self.dir.join(name)))
    }

    /// The size of a group's spool, or 0 if it has no readable one. Blocks.
    pub(crate) fn spool_bytes(&self, group: u32) -> u64 {
        let path = self.find_spool(group).ok().flatten();
        let file = path.and_then(|path| self.disk.open(&path).ok());
        file.and_then(|file| file.len().ok()).unwrap_or(0)
    }

    /// Blocks.
    pub(crate) fn remove_spool(&self, group: u32) -> io::Result<()> {
        remove_matching(&self.disk, &self.dir, |name| is_spool_of(group, name))
    }

    fn open_spool(&self, id: SnapshotId) -> io::Result<Spool> {
        let SnapshotId { group, index, .. } = id;
        if let Some(path) = self.find_spool(group)? {
            match self.disk.open(&path).and_then(Spool::open) {
                Ok(spool) => return Ok(spool),
                Err(error) => tracing::warn!(group, %error, "discarding the unreadable blocks of an earlier transfer"),
            }
            self.remove_spool(group)?;
        }
        let path = self.dir.join(format!("shard-{group:04}-{index:x}.spool"));
        Spool::open(self.disk.create(&path)?)
    }
}

/// A partial download of a snapshot's trees. It pins the replica's current trees, and holds no lock.
pub(crate) struct IncomingBlocks {
    dir: SnapshotDir,
    group: u32,
    /// `None` if the replica's own blocks cannot be trusted, so that all are downloaded.
    store: Option<Store>,
    receiver: BlockReceiver,
    /// The free space that the WAL needs.
    reserved_bytes: u64,
}

impl IncomingBlocks {
    /// Resumes or starts the download of the trees of `roots` for `store`. Blocks.
    pub(crate) fn open(
        dir: SnapshotDir,
        id: SnapshotId,
        store: Option<Store>,
        roots: Vec<TreeBlock>,
        reserved_bytes: u64,
    ) -> io::Result<IncomingBlocks> {
        let base = store.as_ref().map(Store::view).unwrap_or_default();
        let download = Download::new(dir.open_spool(id)?, base, roots);
        Ok(IncomingBlocks {
            dir,
            group: id.group,
            store,
            receiver: BlockReceiver::new(download),
            reserved_bytes,
        })
    }

    /// Stores a chunk, which is empty at first, and returns the blocks to request next. Fails as soon as the import
    /// would not fit. Blocks.
    pub(crate) fn advance(&mut self, chunk: &[u8]) -> io::Result<Vec<TreeBlock>> {
        self.receiver.receive(chunk).inspect_err(|error| {
            if error.kind() != io::ErrorKind::InvalidInput {
                // On a full disk, free space matters more than the spool. The deletion is best effort.
                let _ = self.dir.remove_spool(self.group);
            }
        })?;
        let wanted = self.receiver.next_requests()?;
        let import_bytes = self.receiver.download().collected_bytes();
        self.dir.check_space_for_transfer(import_bytes, self.reserved_bytes)?;
        Ok(wanted)
    }

    pub(crate) fn is_complete(&self) -> bool {
        self.receiver.download().is_complete()
    }

    /// Replaces the store's trees by the received ones. Blocks.
    pub(crate) fn import(self, transaction: &mut Transaction) -> io::Result<()> {
        let current = match &self.store {
            Some(store) => store.view(),
            None => transaction.clear_all().map(|()| View::default())?,
        };
        self.receiver.download().import(transaction, &current)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use block_tree::{
        BlockCache, StoreConfig, Table,
        sync::{BlockSender, roots},
    };
    use disk::{
        AnyDisk,
        faulty::{DiskFaults, FaultyDisk, SectorFault},
    };
    use rand::{Rng, SeedableRng, rngs::StdRng};

    const GROUP: u32 = 7;
    const RESERVED_BYTES: u64 = 1_000_000;

    fn empty_store() -> Store {
        let disk = AnyDisk::Faulty(FaultyDisk::default());
        Store::empty(StoreConfig::new(disk, "/blocks", "test", BlockCache::default()))
    }

    fn snapshot_dir(disk: &FaultyDisk) -> SnapshotDir {
        SnapshotDir {
            disk: AnyDisk::Faulty(disk.clone()),
            dir: "/snapshots".into(),
        }
    }

    /// Downloads the same 100 kB for the snapshot at `index`, and returns the number of bytes sent.
    fn download(disk: &FaultyDisk, index: u64) -> io::Result<usize> {
        let source = empty_store();
        let mut transaction = source.begin()?;
        let table = Table {
            name: "records",
            digest: None,
        };
        for key in 0..100_u8 {
            let mut value = [0; 1_000];
            StdRng::seed_from_u64(key.into()).fill_bytes(&mut value);
            transaction.put(&table, &[key], &value)?;
        }
        let view = transaction.prepare()?.commit();
        let id = SnapshotId {
            group: GROUP,
            index,
            size: 0,
            crc32c: 0,
        };
        let mut blocks = IncomingBlocks::open(
            snapshot_dir(disk),
            id,
            Some(empty_store()),
            roots(&view),
            RESERVED_BYTES,
        )?;
        let mut sender = BlockSender::new(view);
        let mut sent = 0;
        while !blocks.is_complete() {
            let chunk = sender.next_chunk(4096)?;
            sent += chunk.len();
            for block in blocks.advance(&chunk)? {
                sender.request(block)?;
            }
        }
        Ok(sent)
    }

    #[test]
    fn a_spool_serves_later_snapshots_until_its_first_one_is_obsolete() {
        let disk = FaultyDisk::default();
        assert!(download(&disk, 20).unwrap() > 100_000);
        snapshot_dir(&disk).remove_obsolete_files(GROUP, 1, 19).unwrap();
        assert_eq!(download(&disk, 30).unwrap(), 0);
        snapshot_dir(&disk).remove_obsolete_files(GROUP, 1, 20).unwrap();
        assert_eq!(disk.file_count(), 0);
    }

    #[test]
    fn a_download_pauses_before_it_would_use_the_reserved_space() {
        let disk = FaultyDisk::default();
        disk.set_faults(DiskFaults {
            free: Some(RESERVED_BYTES + 50_000),
            ..DiskFaults::default()
        });
        assert_eq!(download(&disk, 1).unwrap_err().kind(), io::ErrorKind::StorageFull);
        let spooled = snapshot_dir(&disk).spool_bytes(GROUP);
        assert_eq!(download(&disk, 1).unwrap_err().kind(), io::ErrorKind::StorageFull);
        assert_eq!(snapshot_dir(&disk).spool_bytes(GROUP), spooled);
        disk.set_faults(DiskFaults::default());
        assert!(download(&disk, 1).unwrap() < 55_000);
    }

    #[test]
    fn a_spool_that_fills_the_disk_is_deleted() {
        let disk = FaultyDisk::default();
        disk.set_faults(DiskFaults {
            capacity: Some(50_000),
            free: Some(u64::MAX),
            ..DiskFaults::default()
        });
        assert_eq!(download(&disk, 1).unwrap_err().kind(), io::ErrorKind::StorageFull);
        assert_eq!(disk.file_count(), 0);
    }

    #[test]
    fn a_spool_with_an_unreadable_sector_is_replaced() {
        let disk = FaultyDisk::default();
        let total = download(&disk, 1).unwrap();
        let path = snapshot_dir(&disk).find_spool(GROUP).unwrap().unwrap();
        disk.damage_sector(&path, 50_000, SectorFault::Unreadable);
        assert_eq!(download(&disk, 1).unwrap(), total);
        assert_eq!(download(&disk, 1).unwrap(), 0);
    }
}
