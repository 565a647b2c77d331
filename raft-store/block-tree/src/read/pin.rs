//! The revocable right to read the blocks of one generation.

use crate::{
    error::revoked,
    format::{
        block::{Block, BlockRef},
        frame,
    },
    pack::files::PackFiles,
};
use bytes::Bytes;
use std::{
    io,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

/// Where a reader gets its blocks.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum BlockSource {
    /// A miss fails with `WouldBlock`, so the reader may run on an async thread.
    Cache,
    /// A miss reads the file and fills the cache.
    CacheOrFile,
    /// Bypasses the cache, so a scan evicts nothing and finds corruption in the files.
    File,
}

/// Until it is dropped or revoked, the store keeps every block that its generation reaches.
pub(crate) struct Pin {
    pub(crate) files: Arc<PackFiles>,
    pub(crate) generation: u64,
    is_revoked: AtomicBool,
}

impl Pin {
    pub(crate) fn new(files: Arc<PackFiles>, generation: u64) -> Arc<Pin> {
        Arc::new(Pin {
            files,
            generation,
            is_revoked: AtomicBool::new(false),
        })
    }

    pub(crate) fn revoke(&self) {
        self.is_revoked.store(true, Ordering::SeqCst);
    }

    pub(crate) fn is_revoked(&self) -> bool {
        self.is_revoked.load(Ordering::SeqCst) || self.files.is_closed()
    }

    pub(crate) fn check(&self) -> io::Result<()> {
        if self.is_revoked() { Err(revoked()) } else { Ok(()) }
    }

    pub(crate) fn load(&self, block: &BlockRef, source: BlockSource) -> io::Result<Arc<Block>> {
        self.check()?;
        if source != BlockSource::File
            && let Some(cached) = self.files.cache.block(block.location)
        {
            return Ok(cached);
        }
        if source == BlockSource::Cache {
            return Err(io::ErrorKind::WouldBlock.into());
        }
        let result = self.read_block(block);
        if source == BlockSource::CacheOrFile
            && let Ok(decoded) = &result
        {
            self.files.cache.insert_block(block.location, decoded.clone());
        }
        self.recheck(block)?;
        result
    }

    /// Uses the cache without filling it, for a block that is needed once.
    pub(crate) fn load_once(&self, block: &BlockRef) -> io::Result<Arc<Block>> {
        self.load(block, BlockSource::Cache)
            .or_else(|_| self.load(block, BlockSource::File))
    }

    pub(crate) fn read_frame(&self, block: &BlockRef) -> io::Result<Bytes> {
        self.check()?;
        let result = self.files.read(block.location);
        self.recheck(block)?;
        result
    }

    /// A read that raced with a revocation may have seen zeros, or cached a block or a file that was just erased.
    fn recheck(&self, block: &BlockRef) -> io::Result<()> {
        self.check()
            .inspect_err(|_| self.files.cache.evict_pack(block.location.pack))
    }

    fn read_block(&self, block: &BlockRef) -> io::Result<Arc<Block>> {
        let frame = self.files.read(block.location)?;
        let decoded = frame::decompress(&frame).and_then(Block::decode);
        let decoded = decoded.map_err(|error| self.files.corrupt_block(block.location, error))?;
        let mut counts = decoded.children.iter().map(|child| child.summary.count);
        let count = counts.try_fold(decoded.entry_count() as u64, u64::checked_add);
        // Readers rely on both to index the block, and to terminate.
        if decoded.level != block.summary.level || count != Some(block.summary.count) {
            return Err(self
                .files
                .corrupt_block(block.location, "its level or count is not the expected one"));
        }
        Ok(Arc::new(decoded))
    }
}
