//! The records of a snapshot file, read in place like an `SSTable`.
//!
//! A body holds its records as one run of protobuf fields, sorted by kind, partition and name. One pass over the file
//! divides that run into blocks, and builds a sparse index in memory: each block's first key, its position in the run,
//! its checksum and a Bloom filter. In a compressed file, a full block is one field that holds a zstd frame.
//!
//! A lookup reads at most one block, and a count is the difference of two positions. The file stays open, so a reader is
//! unaffected when a newer snapshot takes its name.

use super::{SnapshotFormat, VerifiedSnapshot, fields::FieldHead};
use crate::{codec::ProtoCodec, metrics, storage::compression};
use auction::Id;
use bytes::Bytes;
use fastbloom::BloomFilter;
use marketplace::record::{Record, is_resident};
use parking_lot::Mutex;
use prost::encoding::{self, decode_key, decode_varint, message};
use quick_cache::{Weighter, unsync::Cache};
use std::{
    collections::BTreeSet,
    fmt,
    hash::{BuildHasher, BuildHasherDefault, DefaultHasher},
    io::{self, Write},
    ops::Range,
    sync::Arc,
};

/// The field number of `records` in `log.v1.State`.
pub(crate) const RECORDS_FIELD: u32 = 11;
/// The field number of a compressed block.
const COMPRESSED_FIELD: u32 = 13;
/// A larger block is never compressed, which bounds what a corrupt frame can allocate.
const MAX_COMPRESSIBLE_BYTES: usize = 1024 * 1024;
/// A block ends with the record that takes it to this size.
const BLOCK_BYTES: usize = 32 * 1024;
/// The size of a replica's cache of verified blocks.
pub(crate) const CACHE_BYTES: usize = 1024 * 1024;
/// Gives about 1% of false positives.
const FILTER_BITS_PER_KEY: usize = 10;

/// Has no random seed, so that the simulator repeats its reads.
type KeyHasher = BuildHasherDefault<DefaultHasher>;
/// The encoded records of a block whose checksum was verified.
type BlockValues = Arc<[Bytes]>;

/// A record's kind, partition and name.
type Key<'a> = (&'a str, &'a str, &'a str);

/// Appends records to a snapshot body, in key order.
pub(crate) struct RecordWriter<'a> {
    out: &'a mut dyn Write,
    format: SnapshotFormat,
    block: Vec<u8>,
}

impl<'a> RecordWriter<'a> {
    pub(crate) fn new(out: &'a mut dyn Write, format: SnapshotFormat) -> RecordWriter<'a> {
        RecordWriter {
            out,
            format,
            block: Vec::new(),
        }
    }

    pub(crate) fn push(&mut self, record: &Record) -> io::Result<()> {
        message::encode(RECORDS_FIELD, &record.to_proto(), &mut self.block);
        // The index leaves out resident records, so a compressed block must not have any.
        if self.format == SnapshotFormat::Plain || is_resident(&record.kind) {
            return self.flush();
        }
        if self.block.len() < BLOCK_BYTES {
            return Ok(());
        }
        if self.block.len() <= MAX_COMPRESSIBLE_BYTES
            && let Some(frame) = compression::compress(&self.block)
        {
            self.block.clear();
            encoding::bytes::encode(COMPRESSED_FIELD, &frame, &mut self.block);
        }
        self.flush()
    }

    pub(crate) fn finish(mut self) -> io::Result<()> {
        self.flush()
    }

    fn flush(&mut self) -> io::Result<()> {
        self.out.write_all(&self.block)?;
        self.block.clear();
        Ok(())
    }
}

/// Checks that the keys of a sequence of records ascend.
#[derive(Default)]
pub(crate) struct KeyOrder(String, String, String);

impl KeyOrder {
    pub(crate) fn decode_next(&mut self, value: Bytes) -> io::Result<Record> {
        let record = Record::from_bytes(value).map_err(corrupt)?;
        let (kind, partition, name) = record.key();
        if record.key() <= (self.0.as_str(), self.1.as_str(), self.2.as_str()) {
            return Err(corrupt("they are out of order"));
        }
        kind.clone_into(&mut self.0);
        partition.clone_into(&mut self.1);
        name.clone_into(&mut self.2);
        Ok(record)
    }
}

fn corrupt(what: impl fmt::Display) -> io::Error {
    io::Error::new(
        io::ErrorKind::InvalidData,
        format!("the snapshot's records are corrupt: {what}"),
    )
}

/// An entry of the sparse index.
struct Block {
    /// The parts of the first record's key, concatenated.
    key: Box<str>,
    kind_len: u32,
    partition_len: u32,
    /// The number of records before this block.
    position: u64,
    offset: u64,
    len: u32,
    crc32c: u32,
    /// Whether `offset` and `len` are those of a zstd frame.
    is_compressed: bool,
}

/// The hash that a filter holds for a record, or without a name for all records of a kind and partition.
fn filter_hash(kind: &str, partition: &str, name: Option<&str>) -> u64 {
    KeyHasher::new().hash_one((kind, partition, name))
}

#[derive(Clone)]
struct BlockSize;

impl Weighter<usize, BlockValues> for BlockSize {
    fn weight(&self, _: &usize, values: &BlockValues) -> u64 {
        values
            .iter()
            .map(|value| (value.len() + size_of::<Bytes>()) as u64)
            .sum()
    }
}

/// Blocks by number. It is dropped with its snapshot, so it never holds a record that a scrub has erased.
struct BlockCache(Mutex<Cache<usize, BlockValues, BlockSize>>);

impl Default for BlockCache {
    fn default() -> BlockCache {
        let blocks = CACHE_BYTES / BLOCK_BYTES;
        BlockCache(Mutex::new(Cache::with_weighter(blocks, CACHE_BYTES as u64, BlockSize)))
    }
}

impl Block {
    fn key(&self) -> Key<'_> {
        let (kind, rest) = self.key.split_at(self.kind_len as usize);
        let (partition, name) = rest.split_at(self.partition_len as usize);
        (kind, partition, name)
    }
}

/// The index of a snapshot's records, without those of resident kinds. The default has no records.
#[derive(Default)]
pub(crate) struct StoredRecords {
    /// `None` if there are no blocks.
    file: Option<Arc<VerifiedSnapshot>>,
    blocks: Vec<Block>,
    /// One for each block.
    filters: Vec<BloomFilter<KeyHasher>>,
    cache: BlockCache,
    kinds: BTreeSet<String>,
    count: u64,
    bytes: u64,
    saved_bytes: u64,
}

impl fmt::Debug for StoredRecords {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} records in {:?}", self.count, self.file)
    }
}

impl StoredRecords {
    /// Indexes a snapshot, passing each record to `visit`. Also returns the body's other fields. Blocks.
    pub(crate) fn scan(
        file: Arc<VerifiedSnapshot>,
        mut visit: impl FnMut(Record),
    ) -> io::Result<(StoredRecords, Bytes)> {
        let (mut index, mut other_fields) = (StoredRecords::default(), Vec::new());
        let (mut body, mut offset) = (file.body_reader(), file.body_offset);
        let (mut order, mut hashes) = (KeyOrder::default(), Vec::new());
        while let Some(head) = FieldHead::read(&mut body)? {
            let (number, field) = (head.number, head.read_value(&mut body)?);
            let end = offset + field.encoded.len() as u64;
            match number {
                RECORDS_FIELD => {
                    let record = order.decode_next(field.value)?;
                    if !is_resident(&record.kind) {
                        index.add_bytes(record.key(), offset, &field.encoded, false, &mut hashes);
                        index.add_key(record.key(), &mut hashes);
                    }
                    visit(record);
                }
                COMPRESSED_FIELD => {
                    let frame = field.value;
                    let block = compression::decompress(&frame, MAX_COMPRESSIBLE_BYTES)?;
                    index.saved_bytes += block.len().saturating_sub(frame.len()) as u64;
                    for (at, value) in split_block(block)?.into_iter().enumerate() {
                        let record = order.decode_next(value)?;
                        if at == 0 {
                            index.add_bytes(record.key(), end - frame.len() as u64, &frame, true, &mut hashes);
                        }
                        index.add_key(record.key(), &mut hashes);
                        visit(record);
                    }
                }
                _ => other_fields.extend_from_slice(&field.encoded),
            }
            offset = end;
        }
        drop(body);
        index.finish_filter(&mut hashes);
        index.blocks.shrink_to_fit();
        index.filters.shrink_to_fit();
        index.file = (index.count > 0).then_some(file);
        Ok((index, other_fields.into()))
    }

    /// Extends the last block or starts a new one. `hashes` collects the contents of the last block's filter.
    fn add_bytes(
        &mut self,
        (kind, partition, name): Key<'_>,
        offset: u64,
        field: &[u8],
        is_compressed: bool,
        hashes: &mut Vec<u64>,
    ) {
        self.bytes += field.len() as u64;
        match self
            .blocks
            .last_mut()
            .filter(|block| !block.is_compressed && !is_compressed)
        {
            Some(block) if (block.len as usize) < BLOCK_BYTES && block.offset + u64::from(block.len) == offset => {
                block.len += field.len() as u32;
                block.crc32c = crc32c::crc32c_append(block.crc32c, field);
            }
            _ => {
                self.finish_filter(hashes);
                self.blocks.push(Block {
                    key: [kind, partition, name].concat().into(),
                    kind_len: kind.len() as u32,
                    partition_len: partition.len() as u32,
                    position: self.count,
                    offset,
                    len: field.len() as u32,
                    crc32c: crc32c::crc32c(field),
                    is_compressed,
                });
            }
        }
    }

    fn add_key(&mut self, (kind, partition, name): Key<'_>, hashes: &mut Vec<u64>) {
        hashes.extend([None, Some(name)].map(|name| filter_hash(kind, partition, name)));
        if !self.kinds.contains(kind) {
            self.kinds.insert(kind.into());
        }
        self.count += 1;
    }

    fn finish_filter(&mut self, hashes: &mut Vec<u64>) {
        if hashes.is_empty() {
            return;
        }
        hashes.sort_unstable();
        hashes.dedup();
        let builder = BloomFilter::with_num_bits(hashes.len() * FILTER_BITS_PER_KEY);
        let mut filter = builder.hasher(KeyHasher::new()).expected_items(hashes.len());
        for hash in hashes.drain(..) {
            filter.insert_hash(hash);
        }
        self.filters.push(filter);
    }

    /// Whether the file may have this record, or without a name any record of the kind and partition. Reads nothing.
    pub(crate) fn may_contain(&self, kind: &str, partition: &Id, name: Option<&str>) -> bool {
        let partition = partition.as_str();
        // The last block that starts at or before a match has the last match, if there is any.
        let after = self.blocks.partition_point(|block| {
            let first = block.key();
            first <= (kind, partition, name.unwrap_or(first.2))
        });
        let filter = self.filters[..after].last();
        self.has_kind(kind) && filter.is_some_and(|filter| filter.contains_hash(filter_hash(kind, partition, name)))
    }

    /// Whether there is any record of `kind`.
    pub(crate) fn has_kind(&self, kind: &str) -> bool {
        self.kinds.contains(kind)
    }

    /// The size of the records, before compression.
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes + self.saved_bytes
    }

    /// By how much compression has shrunk the file.
    pub(crate) fn saved_bytes(&self) -> u64 {
        self.saved_bytes
    }

    /// The positions of all records.
    pub(crate) fn all(&self) -> Range<u64> {
        0..self.count
    }

    /// A reader for scans. It bypasses the cache, so it evicts nothing and finds corruption in the file.
    pub(crate) fn reader(&self) -> RecordReader<'_> {
        RecordReader {
            stored: self,
            block: None,
            values: BlockValues::default(),
            source: BlockSource::File,
        }
    }

    /// A reader for lookups and pages.
    pub(crate) fn reader_from(&self, source: BlockSource) -> RecordReader<'_> {
        RecordReader {
            source,
            ..self.reader()
        }
    }

    fn block(&self, number: usize, block: &Block, source: BlockSource) -> io::Result<BlockValues> {
        if source == BlockSource::File {
            return self.read_block(block);
        }
        if let Some(values) = self.cache.0.lock().get(&number) {
            return Ok(values.clone());
        }
        if source == BlockSource::Cache {
            return Err(io::ErrorKind::WouldBlock.into());
        }
        metrics::snapshot_block_read();
        let values = self.read_block(block)?;
        self.cache.0.lock().insert(number, values.clone());
        Ok(values)
    }

    /// Reads and verifies a block, and splits it into encoded records.
    fn read_block(&self, block: &Block) -> io::Result<BlockValues> {
        let file = self.file.as_ref().ok_or_else(|| corrupt("the file is missing"))?;
        let read = file.read_chunk(block.offset, block.len as usize);
        let mut bytes = read.map_err(|error| match error.kind() {
            io::ErrorKind::UnexpectedEof => corrupt(format_args!("{file:?} was truncated")),
            _ => error,
        })?;
        if crc32c::crc32c(&bytes) != block.crc32c {
            return Err(corrupt(format_args!(
                "the block at {} in {file:?} fails its checksum",
                block.offset
            )));
        }
        if block.is_compressed {
            bytes = compression::decompress(&bytes, MAX_COMPRESSIBLE_BYTES)?;
        }
        Ok(split_block(bytes)?.into())
    }
}

fn split_block(mut bytes: Bytes) -> io::Result<Vec<Bytes>> {
    let mut values = Vec::new();
    while !bytes.is_empty() {
        decode_key(&mut bytes).map_err(corrupt)?;
        let len = decode_varint(&mut bytes).map_err(corrupt)?;
        values.push(bytes.split_to(bytes.len().min(len as usize)));
    }
    Ok(values)
}

/// Borrows the key of an encoded record. Its parts are fields 1 to 3, which are written first.
fn key_of(mut encoded: &[u8]) -> io::Result<Key<'_>> {
    let mut parts = [""; 3];
    while !encoded.is_empty()
        && let (number @ 1..=3, _) = decode_key(&mut encoded).map_err(corrupt)?
    {
        let len = decode_varint(&mut encoded).map_err(corrupt)?;
        let (part, rest) = encoded
            .split_at_checked(len as usize)
            .ok_or_else(|| corrupt("a key is truncated"))?;
        parts[number as usize - 1] = std::str::from_utf8(part).map_err(corrupt)?;
        encoded = rest;
    }
    Ok(parts.into())
}

/// Where a `RecordReader` gets its blocks.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum BlockSource {
    /// A miss fails with `WouldBlock`, so the reader may run on an async thread.
    Cache,
    CacheOrFile,
    File,
}

/// Reads records by key or position, and keeps the last block that it read. `InvalidData` means that the file is
/// corrupt.
pub(crate) struct RecordReader<'a> {
    stored: &'a StoredRecords,
    /// The number of the block in `values`.
    block: Option<usize>,
    values: BlockValues,
    source: BlockSource,
}

impl RecordReader<'_> {
    /// The record at a position.
    pub(crate) fn get(&mut self, position: u64) -> io::Result<Record> {
        let blocks = &self.stored.blocks;
        let number = blocks
            .partition_point(|block| block.position <= position)
            .saturating_sub(1);
        let first = self.load(number)?;
        self.decode((position - first) as usize)
    }

    /// The record with this key.
    pub(crate) fn find(&mut self, key: Key<'_>) -> io::Result<Option<Record>> {
        let Some(position) = self.partition_point(|other| other <= key)?.checked_sub(1) else {
            return Ok(None);
        };
        Ok(Some(self.get(position)?).filter(|record| record.key() == key))
    }

    /// The positions of the records of one kind.
    pub(crate) fn of_kind(&mut self, kind: &str) -> io::Result<Range<u64>> {
        Ok(self.partition_point(|key| key.0 < kind)?..self.partition_point(|key| key.0 <= kind)?)
    }

    /// The positions of the records of one kind and partition.
    pub(crate) fn of_partition(&mut self, kind: &str, partition: &Id) -> io::Result<Range<u64>> {
        let prefix = (kind, partition.as_str());
        Ok(self.partition_point(|key| (key.0, key.1) < prefix)?
            ..self.partition_point(|key| (key.0, key.1) <= prefix)?)
    }

    /// The position of the first record whose key fails `is_before`, as in `slice::partition_point`.
    pub(crate) fn partition_point(&mut self, is_before: impl Fn(Key<'_>) -> bool) -> io::Result<u64> {
        let after = self.stored.blocks.partition_point(|block| is_before(block.key()));
        let Some(number) = after.checked_sub(1) else {
            return Ok(0);
        };
        let first = self.load(number)?;
        let (mut low, mut high) = (1, self.values.len());
        while low < high {
            let middle = low.midpoint(high);
            if is_before(key_of(&self.values[middle])?) {
                low = middle + 1;
            } else {
                high = middle;
            }
        }
        Ok(first + low as u64)
    }

    /// Makes a block the current one, and returns the position of its first record.
    fn load(&mut self, number: usize) -> io::Result<u64> {
        let block = self
            .stored
            .blocks
            .get(number)
            .ok_or_else(|| corrupt("a block is missing"))?;
        if self.block != Some(number) {
            self.values = self.stored.block(number, block, self.source)?;
            self.block = Some(number);
        }
        Ok(block.position)
    }

    fn decode(&self, at: usize) -> io::Result<Record> {
        let value = self.values.get(at).ok_or_else(|| corrupt("a record is missing"))?;
        Record::from_bytes(value.clone()).map_err(corrupt)
    }
}
