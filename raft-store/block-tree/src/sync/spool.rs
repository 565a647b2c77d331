//! An append-only file of received blocks, addressed by hash.
//!
//! ```text
//!   each record, little-endian:  crc32c u32 (of the rest) | frame length u32 | block hash, 32 bytes | frame
//! ```
//!
//! The file is only a cache of what a sender has, so it is never synced. Opening it discards everything from the first
//! damaged record on. For the same reason, damage is never reported as `InvalidData`, which means a corrupt store.

use crate::MAX_FRAME_BYTES;
use bytes::{Buf, BufMut, Bytes};
use disk::{AnyFile, DiskFile, read_exact_at};
use std::{collections::HashMap, io};

const CRC_LEN: usize = 4;
const HEADER_LEN: usize = CRC_LEN + 4 + 32;

type BlockHash = [u8; 32];

#[derive(Clone, Copy)]
struct RecordPosition {
    offset: u64,
    frame_len: usize,
}

/// The blocks that have arrived and are not yet in a store. Only their positions are in memory.
pub struct Spool {
    file: AnyFile,
    len: u64,
    positions: HashMap<BlockHash, RecordPosition>,
}

impl Spool {
    /// Opens an empty file, or reads the file of an interrupted download. After an error, such as an unreadable
    /// sector, start again with a new file.
    pub fn open(file: AnyFile) -> io::Result<Spool> {
        let mut spool = Spool {
            file,
            len: 0,
            positions: HashMap::new(),
        };
        while let Some((hash, frame)) = spool.read_record(spool.len)? {
            spool.index_record(hash, frame.len());
        }
        spool.file.set_len(spool.len)?;
        Ok(spool)
    }

    /// The size of the file.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.len
    }

    /// The size of a block's frame, if the spool has it.
    pub(super) fn frame_len(&self, hash: &BlockHash) -> Option<usize> {
        self.positions.get(hash).map(|position| position.frame_len)
    }

    pub(super) fn append(&mut self, hash: &BlockHash, frame: &[u8]) -> io::Result<()> {
        let mut record = vec![0; CRC_LEN];
        record.put_u32_le(frame.len() as u32);
        record.put_slice(hash);
        record.put_slice(frame);
        let crc = crc32c::crc32c(&record[CRC_LEN..]);
        record[..CRC_LEN].copy_from_slice(&crc.to_le_bytes());
        self.file.write_at(&record, self.len)?;
        self.index_record(*hash, frame.len());
        Ok(())
    }

    /// The frame of a block, if the spool has it.
    pub(super) fn read(&self, hash: &BlockHash) -> io::Result<Option<Bytes>> {
        let Some(&RecordPosition { offset, .. }) = self.positions.get(hash) else {
            return Ok(None);
        };
        match self.read_record(offset)? {
            Some((found, frame)) if found == *hash => Ok(Some(frame)),
            _ => Err(io::Error::other(format!(
                "the file of received blocks is damaged at offset {offset}"
            ))),
        }
    }

    fn index_record(&mut self, hash: BlockHash, frame_len: usize) {
        let offset = self.len;
        self.positions.insert(hash, RecordPosition { offset, frame_len });
        self.len += (HEADER_LEN + frame_len) as u64;
    }

    /// Returns `None` if no intact record starts at `offset`.
    fn read_record(&self, offset: u64) -> io::Result<Option<(BlockHash, Bytes)>> {
        let Some(mut header) = self.read_range(offset, HEADER_LEN)? else {
            return Ok(None);
        };
        let expected_crc = header.get_u32_le();
        let header_crc = crc32c::crc32c(&header);
        let frame_len = header.get_u32_le() as usize;
        if frame_len > MAX_FRAME_BYTES {
            return Ok(None);
        }
        let mut hash = BlockHash::default();
        header.copy_to_slice(&mut hash);
        let frame = self.read_range(offset + HEADER_LEN as u64, frame_len)?;
        let intact = frame.filter(|frame| crc32c::crc32c_append(header_crc, frame) == expected_crc);
        Ok(intact.map(|frame| (hash, frame)))
    }

    /// Returns `None` if the range passes the end of the file.
    fn read_range(&self, offset: u64, len: usize) -> io::Result<Option<Bytes>> {
        let mut bytes = vec![0; len];
        match read_exact_at(&self.file, &mut bytes, offset) {
            Ok(()) => Ok(Some(bytes.into())),
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(None),
            Err(error) => Err(error),
        }
    }
}
