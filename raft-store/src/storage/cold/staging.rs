//! The cold store of a shard that is being restored. It is built in unlinked files, and then copied to the new replica.

use super::{ColdDir, ColdFiles, ColdStore, FILE_HEADER_LEN, INDEX_ENTRY_LEN, is_other_replica, own_prefix, remove};
use crate::storage::scratch::ScratchDir;
use auction::AuctionId;
use disk::{AnyDisk, AnyFile, Disk, DiskFile, read_exact_at};
use std::{io, ops::Range, sync::Arc};

const COPY_BYTES: usize = 256 * 1024;

impl ColdStore {
    /// An empty store that belongs to no replica.
    pub(crate) fn in_scratch(scratch: &ScratchDir) -> io::Result<ColdStore> {
        let mut store = ColdStore::without_files(&ColdDir::new(AnyDisk::Os, "(temporary)"), 0, 0);
        store.lookup.use_scratch(scratch.block_store());
        let (records, index) = (AnyFile::Os(scratch.create()?), AnyFile::Os(scratch.create()?));
        store.inner.lock().files = Some(Arc::new(ColdFiles { records, index }));
        Ok(store)
    }

    /// The first auction whose id matches. Blocks.
    pub(crate) fn find_id(&self, matches: impl Fn(&AuctionId) -> bool) -> io::Result<Option<AuctionId>> {
        let mut found = None;
        self.for_each_entry(0..self.count(), |_, entry| {
            if found.is_none() && matches(&entry.id) {
                found = Some(entry.id);
            }
            Ok(())
        })?;
        Ok(found)
    }

    /// Durably replaces the files of a replica that is not open with a copy of this store. Blocks.
    pub(crate) fn copy_to(&self, to: &ColdDir, group: u32, replica: u64) -> io::Result<()> {
        let own = own_prefix(group, replica);
        remove(&to.disk, &to.dir, |name| name.starts_with(&own))?;
        if self.count() == 0 {
            return Ok(());
        }
        let target = ColdStore::without_files(to, group, replica).writable_files()?;
        let (source, entry_len) = (self.readable_files()?, INDEX_ENTRY_LEN as u64);
        copy_and_sync(
            &source.records,
            &target.records,
            FILE_HEADER_LEN..FILE_HEADER_LEN + self.bytes(),
        )?;
        copy_and_sync(&source.index, &target.index, entry_len..entry_len * (1 + self.count()))
    }
}

fn copy_and_sync(from: &AnyFile, to: &AnyFile, range: Range<u64>) -> io::Result<()> {
    let (mut buffer, end) = (vec![0; COPY_BYTES], range.end);
    for at in range.step_by(COPY_BYTES) {
        let chunk = &mut buffer[..(end - at).min(COPY_BYTES as u64) as usize];
        read_exact_at(from, chunk, at)?;
        to.write_at(chunk, at)?;
    }
    to.sync()
}

impl ColdDir {
    /// Renames the files of the replicas before `replica` to `lost-NNNN-*`, which nothing reads or deletes. After an
    /// unsafe recovery that dropped unreadable auctions, they are the only remaining trace of them. Blocks.
    pub(crate) fn quarantine_predecessors(&self, group: u32, replica: u64) -> io::Result<()> {
        let names = match self.disk.list_dir(&self.dir) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
            names => names?,
        };
        let is_other = is_other_replica(group, replica);
        for name in names.iter().filter(|name| is_other(name)) {
            self.disk.rename(
                &self.dir.join(name),
                &self.dir.join(name.replacen("shard-", "lost-", 1)),
            )?;
        }
        self.disk.sync_dir(&self.dir)
    }
}
