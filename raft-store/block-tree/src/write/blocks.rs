//! Appends the blocks of one transaction, and accounts for those that it replaces.

use crate::{
    format::{
        block::{Block, BlockRef, Location},
        extents::Extents,
        frame::COMPRESSION_LEVEL,
        state::{FORMAT_VERSION, PackLayout},
    },
    pack::files::PackFiles,
    read::{pin::Pin, tree::Tree},
};
use auction::DigestSum;
use bytes::Bytes;
use disk::AnyFile;
use std::{collections::BTreeSet, io, sync::Arc};
use zstd::bulk::Compressor;

const PACK_MAGIC: &[u8] = b"RUSHPACK";
const PACK_HEADER_BYTES: u64 = 16;
const BUFFER_BYTES: usize = 64 << 10;
/// Writing back more at once would delay the fsyncs of a WAL on the same disk.
const MAX_UNSYNCED_BYTES: usize = 4 << 20;

pub(crate) type Throttle = Box<dyn FnMut(usize) -> io::Result<()> + Send>;

/// The end of the pack that is being appended to.
struct PackTail {
    pack: u32,
    file: Arc<AnyFile>,
    /// The offset at which `buffer` belongs.
    flushed_len: u64,
    buffer: Vec<u8>,
    unsynced_bytes: usize,
}

pub(crate) struct BlockWriter {
    pub(crate) files: Arc<PackFiles>,
    pub(crate) layout: PackLayout,
    pub(crate) released: Extents,
    pub(crate) throttle: Option<Throttle>,
    pub(crate) bytes_written: u64,
    /// Whether a file may have changed.
    pub(crate) has_appended: bool,
    /// A pack that must take no more blocks, because its contents on disk are unknown.
    pub(crate) failed_pack: Option<u32>,
    has_created_pack: bool,
    /// The store does not know this pin, because nothing is reclaimed during a transaction.
    pin: Arc<Pin>,
    tail: Option<PackTail>,
    compressor: Option<Compressor<'static>>,
}

impl BlockWriter {
    pub(crate) fn new(files: Arc<PackFiles>, layout: PackLayout) -> BlockWriter {
        BlockWriter {
            pin: Pin::new(files.clone(), 0),
            files,
            layout,
            released: Extents::default(),
            throttle: None,
            bytes_written: 0,
            has_appended: false,
            failed_pack: None,
            has_created_pack: false,
            tail: None,
            compressor: None,
        }
    }

    pub(super) fn load(&mut self, block: &BlockRef) -> io::Result<Arc<Block>> {
        self.flush_if_buffered(block.location)?;
        self.pin.load_once(block)
    }

    pub(super) fn read_frame(&mut self, block: &BlockRef) -> io::Result<Bytes> {
        self.flush_if_buffered(block.location)?;
        self.pin.read_frame(block)
    }

    pub(crate) fn tree(&mut self, root: Option<BlockRef>) -> io::Result<Tree> {
        self.flush()?;
        Ok(Tree::new(Some(self.pin.clone()), root))
    }

    /// Hashes, compresses and appends a block. An index block ignores `leaf_sum`.
    pub(super) fn write(&mut self, block: &Block, leaf_sum: DigestSum) -> io::Result<BlockRef> {
        let compressor = match &mut self.compressor {
            Some(compressor) => compressor,
            empty => empty.insert(Compressor::new(COMPRESSION_LEVEL)?),
        };
        let frame = compressor.compress(&block.encoded)?;
        Ok(BlockRef {
            summary: block.summarize(leaf_sum)?,
            filter: block.build_filter(),
            location: self.append(&frame)?,
        })
    }

    pub(super) fn write_index(&mut self, level: u8, children: &[BlockRef]) -> io::Result<BlockRef> {
        self.write(&Block::index(level, children)?, DigestSum::default())
    }

    pub(super) fn append(&mut self, frame: &[u8]) -> io::Result<Location> {
        self.has_appended = true;
        let tail = match self.tail.take() {
            Some(tail) => tail,
            None => self.open_tail()?,
        };
        let tail = self.tail.insert(tail);
        let location = Location {
            pack: tail.pack,
            offset: tail.flushed_len + tail.buffer.len() as u64,
            len: frame.len() as u32,
            crc32c: crc32c::crc32c(frame),
        };
        tail.buffer.extend_from_slice(frame);

        let len = frame.len() as u64;
        let usage = self.layout.packs.entry(tail.pack).or_default();
        usage.len = location.offset + len;
        usage.live_bytes += len;
        self.bytes_written += len;
        self.files.cache.count(|stats| {
            stats.blocks_written += 1;
            stats.bytes_written += len;
        });

        if usage.len >= self.files.config.pack_bytes {
            self.seal()?;
        } else if tail.unsynced_bytes >= MAX_UNSYNCED_BYTES {
            self.sync_tail()?;
        } else if tail.buffer.len() >= BUFFER_BYTES {
            self.flush()?;
        }
        Ok(location)
    }

    fn open_tail(&mut self) -> io::Result<PackTail> {
        if let Some(pack) = self.layout.appendable
            && let Some(usage) = self.layout.packs.get(&pack)
        {
            let file = self.files.open_checked(pack, usage.len)?;
            return Ok(PackTail {
                pack,
                file,
                flushed_len: usage.len,
                buffer: Vec::new(),
                unsynced_bytes: 0,
            });
        }
        let pack = self.layout.last_number.checked_add(1);
        let pack = pack.ok_or_else(|| io::Error::other("the block store has used all pack numbers"))?;
        self.layout.last_number = pack;
        self.layout.appendable = Some(pack);
        self.has_created_pack = true;
        Ok(PackTail {
            pack,
            file: self.files.create(pack)?,
            flushed_len: 0,
            buffer: [
                PACK_MAGIC,
                &u32::from(FORMAT_VERSION).to_le_bytes(),
                &pack.to_le_bytes(),
            ]
            .concat(),
            unsynced_bytes: 0,
        })
    }

    fn flush_if_buffered(&mut self, location: Location) -> io::Result<()> {
        match &self.tail {
            Some(tail) if tail.pack == location.pack && location.offset >= tail.flushed_len => self.flush(),
            _ => Ok(()),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        let Some(tail) = self.tail.as_mut().filter(|tail| !tail.buffer.is_empty()) else {
            return Ok(());
        };
        if let Some(throttle) = &mut self.throttle {
            throttle(tail.buffer.len())?;
        }
        if let Err(error) = self.files.write(&tail.file, &tail.buffer, tail.flushed_len) {
            if error.kind() != io::ErrorKind::StorageFull {
                self.failed_pack = Some(tail.pack);
            }
            return Err(error);
        }
        tail.flushed_len += tail.buffer.len() as u64;
        tail.unsynced_bytes += tail.buffer.len();
        tail.buffer.clear();
        Ok(())
    }

    fn sync_tail(&mut self) -> io::Result<()> {
        self.flush()?;
        let Some(tail) = self.tail.take() else {
            return Ok(());
        };
        self.files
            .sync(&tail.file)
            .inspect_err(|_| self.failed_pack = Some(tail.pack))
    }

    /// Makes the next block start a new pack.
    pub(super) fn seal(&mut self) -> io::Result<()> {
        self.layout.appendable = None;
        self.sync_tail()
    }

    /// Makes all appended blocks durable.
    pub(crate) fn sync(&mut self) -> io::Result<()> {
        self.sync_tail()?;
        if self.has_created_pack {
            self.files.sync_names()?;
        }
        self.files.check_writable()
    }

    /// Records that no root reaches a block any more.
    pub(super) fn release(&mut self, location: Location) -> io::Result<()> {
        let len = u64::from(location.len);
        let usage = self
            .layout
            .packs
            .get_mut(&location.pack)
            .filter(|usage| usage.live_bytes >= len);
        let usage = usage.ok_or_else(|| self.files.corrupt_block(location, "its pack does not count it as live"))?;
        usage.live_bytes -= len;
        self.released
            .insert(location.pack, location.offset..location.offset + len);
        Ok(())
    }

    /// Releases a subtree, except for the subtrees at `kept`. Reads no leaf.
    pub(crate) fn release_tree(&mut self, root: &BlockRef, kept: &BTreeSet<Location>) -> io::Result<()> {
        if kept.contains(&root.location) {
            return Ok(());
        }
        if root.summary.level > 0 {
            for child in &self.load(root)?.children {
                self.release_tree(child, kept)?;
            }
        }
        self.release(root.location)
    }

    /// Releases everything that `roots` do not reach. Reads all their index blocks.
    pub(crate) fn release_unreachable(&mut self, roots: impl Iterator<Item = BlockRef>) -> io::Result<()> {
        let mut live = Extents::default();
        let mut pending: Vec<BlockRef> = roots.collect();
        while let Some(block) = pending.pop() {
            let Location { pack, offset, len, .. } = block.location;
            live.insert(pack, offset..offset + u64::from(len));
            if block.summary.level > 0 {
                pending.extend(self.load(&block)?.children.iter().cloned());
            }
        }
        for (&pack, usage) in &mut self.layout.packs {
            let mut end = PACK_HEADER_BYTES;
            usage.live_bytes = 0;
            for extent in live.of_pack(pack) {
                self.released.insert(pack, end..extent.start);
                usage.live_bytes += extent.end - extent.start;
                end = extent.end;
            }
            self.released.insert(pack, end..usage.len);
        }
        Ok(())
    }

    /// Releases every block without reading any, by giving up all packs.
    pub(crate) fn release_all(&mut self) -> io::Result<()> {
        for usage in self.layout.packs.values_mut() {
            usage.live_bytes = 0;
        }
        self.seal()
    }
}
