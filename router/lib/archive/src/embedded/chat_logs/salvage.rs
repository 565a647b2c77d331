//! Reads the chat records of a corrupt redb file (format 3) without redb, which cannot get past a bad header or branch.
//!
//! It ignores the tree, and takes the records of every leaf page that it can verify: by the block checksums, or because
//! some page of the file holds the leaf's hash, as its parent does. A block with one flipped bit is corrected first.
//!
//! Freed pages count too, and can supply the records of a lost page. Such a record may have been wiped since, so the
//! wipes must be applied again (`Archive::chat_logs_salvaged`).

use super::{damaged_pages::contains, record};
use crate::embedded::RECORDS;
use crate::embedded::checked_file::{BLOCK_BYTES, checksum, read_checksums};
use crate::{Record, node_local::is_node_local};
use redb::TableHandle as _;
use std::{
    collections::{BTreeSet, HashMap, HashSet},
    fs::File,
    io::{self, ErrorKind},
    ops::Range,
    os::unix::fs::FileExt as _,
    path::Path,
};
use xxhash_rust::xxh3::xxh3_128;

/// The first byte of a page.
const LEAF: u8 = 1;
const BRANCH: u8 = 2;
/// Each attempt hashes a block up to 32,768 times.
const CORRECTION_ATTEMPTS_MAX: usize = 1_000;
/// Far above any record's size. It bounds what a corrupt length can allocate.
const LEAF_BYTES_MAX: usize = 1 << 20;

/// Fills a buffer from an offset of the file.
type ReadAt = Box<dyn Fn(&mut [u8], u64) -> io::Result<()>>;

pub(super) struct DamagedFile {
    read_at: ReadAt,
    block_count: usize,
    corrected: HashMap<usize, Vec<u8>>,
    /// Blocks whose read has failed. They count as zeros.
    unreadable: BTreeSet<usize>,
    /// Blocks that do not match their checksums, or have none.
    unverified: BTreeSet<usize>,
    /// The page hashes that branches and table definitions hold.
    referenced: HashSet<u128>,
    has_all_blocks: bool,
}

impl DamagedFile {
    pub(super) fn scan(path: &Path) -> io::Result<DamagedFile> {
        let data = match File::open(path) {
            Err(error) if error.kind() == ErrorKind::NotFound => {
                return Ok(DamagedFile::scan_blocks(Box::new(|_, _| Ok(())), 0, &[]));
            }
            data => data?,
        };
        let block_count = data.metadata()?.len() as usize / BLOCK_BYTES;
        let read_at = Box::new(move |block: &mut [u8], offset| data.read_exact_at(block, offset));
        Ok(DamagedFile::scan_blocks(read_at, block_count, &read_checksums(path)))
    }

    fn scan_blocks(read_at: ReadAt, block_count: usize, checksums: &[u64]) -> DamagedFile {
        let mut file = DamagedFile {
            read_at,
            block_count,
            corrected: HashMap::new(),
            unreadable: BTreeSet::new(),
            unverified: BTreeSet::new(),
            referenced: HashSet::new(),
            has_all_blocks: block_count > 1 && block_count == checksums.len(),
        };
        let mut attempts = 0..CORRECTION_ATTEMPTS_MAX;
        for number in file.blocks() {
            let Ok(mut block) = file.read(number) else {
                file.unreadable.insert(number);
                file.unverified.insert(number);
                continue;
            };
            match checksums.get(number) {
                Some(stored) if *stored == checksum(&block) => {}
                Some(stored) if attempts.next().is_some() && correct_one_bit(&mut block, *stored) => {
                    file.corrected.insert(number, block.clone());
                }
                _ => drop(file.unverified.insert(number)),
            }
            file.referenced.extend(page_hashes(&block));
        }
        file
    }

    /// Fails if a block that was unreadable can be read now, because another attempt would then save its records.
    pub(super) fn confirm_read_errors(&self) -> io::Result<()> {
        if self.unreadable.iter().any(|number| self.read_stored(*number).is_ok()) {
            return Err(io::Error::other("reads of the file fail intermittently"));
        }
        Ok(())
    }

    /// All blocks but the header, which has no records.
    pub(super) fn blocks(&self) -> Range<usize> {
        1..self.block_count
    }

    /// Whether every block is as it was written. Call it before [`DamagedFile::take_records`].
    pub(super) fn is_complete(&self) -> bool {
        self.has_all_blocks && self.unverified.is_empty()
    }

    fn read(&self, number: usize) -> io::Result<Vec<u8>> {
        match self.corrected.get(&number) {
            Some(block) => Ok(block.clone()),
            None if self.unreadable.contains(&number) => Ok(vec![0; BLOCK_BYTES]),
            None => self.read_stored(number),
        }
    }

    fn read_stored(&self, number: usize) -> io::Result<Vec<u8>> {
        let mut block = vec![0; BLOCK_BYTES];
        (self.read_at)(&mut block, (number * BLOCK_BYTES) as u64)?;
        Ok(block)
    }

    /// The chat records of the leaf that starts at a block, if there is one and it can be verified.
    pub(super) fn take_records(&mut self, first: usize) -> io::Result<Vec<Record>> {
        let mut page = self.read(first)?;
        let Some(len) = leaf_len(&page) else {
            return Ok(Vec::new());
        };
        let blocks = first..first + len.div_ceil(BLOCK_BYTES);
        if blocks.end > self.block_count {
            return Ok(Vec::new());
        }
        for number in blocks.clone().skip(1) {
            page.extend(self.read(number)?);
        }
        let has_unverified_block = self.unverified.range(blocks.clone()).next().is_some();
        if has_unverified_block && !self.referenced.contains(&xxh3_128(&page[..len])) {
            return Ok(Vec::new());
        }
        for number in blocks {
            self.unverified.remove(&number);
        }
        Ok(leaf_entries(&page).filter_map(chat_record).collect())
    }

    /// The blocks that are still unverified and hold some JSON.
    pub(super) fn unverified_text(&self) -> impl Iterator<Item = Vec<u8>> {
        let blocks = self.unverified.iter().filter_map(|number| self.read(*number).ok());
        blocks.filter(|block| contains(block, b"\":"))
    }
}

fn correct_one_bit(block: &mut [u8], stored: u64) -> bool {
    for bit in 0..block.len() * 8 {
        block[bit / 8] ^= 1 << (bit % 8);
        if checksum(block) == stored {
            return true;
        }
        block[bit / 8] ^= 1 << (bit % 8);
    }
    false
}

/// A page starts with its type, a spare byte, and the number of its keys.
fn key_count(page: &[u8]) -> usize {
    usize::from(u16::from_le_bytes([page[2], page[3]]))
}

/// In a leaf, the end offsets of the keys follow, then those of the values, then the keys and the values themselves.
fn end_offset(leaf: &[u8], index: usize) -> Option<usize> {
    Some(u32::from_le_bytes(*leaf.get(4 + 4 * index..)?.first_chunk()?) as usize)
}

fn leaf_len(page: &[u8]) -> Option<usize> {
    let len = end_offset(page, (2 * key_count(page)).checked_sub(1)?)?;
    (page[0] == LEAF && (1..=LEAF_BYTES_MAX).contains(&len)).then_some(len)
}

/// The keys and values of a leaf in which both have variable lengths. Other leaves give meaningless ones.
fn leaf_entries(leaf: &[u8]) -> impl Iterator<Item = (&[u8], &[u8])> {
    let count = key_count(leaf);
    let field = move |index: usize| {
        let start = if index == 0 {
            4 + 8 * count
        } else {
            end_offset(leaf, index - 1)?
        };
        leaf.get(start..end_offset(leaf, index)?)
    };
    (0..count).filter_map(move |index| field(index).zip(field(count + index)))
}

/// The hashes of a branch's children, which follow its eight-byte header, or of the root of the records' table. The
/// result may have other numbers too, which are the hash of no page.
fn page_hashes(page: &[u8]) -> Vec<u128> {
    let hash = |bytes: &[u8]| bytes.try_into().ok().map(u128::from_le_bytes);
    match page[0] {
        BRANCH => page[8..]
            .chunks(16)
            .take(key_count(page) + 1)
            .filter_map(hash)
            .collect(),
        LEAF => {
            let definitions = leaf_entries(page).filter(|(name, _)| *name == RECORDS.name().as_bytes());
            let candidates = definitions.flat_map(|(_, definition)| definition.windows(16));
            candidates.filter_map(hash).collect()
        }
        _ => Vec::new(),
    }
}

/// Decodes redb's tuples. A key starts with the length of the list's name, which takes one byte below 254.
fn chat_record((key, value): (&[u8], &[u8])) -> Option<Record> {
    let (list_len, key) = key.split_first()?;
    let (list, key) = key.split_at_checked(usize::from(*list_len))?;
    let (inverted_ms, id) = key.split_first_chunk()?;
    let (order, body) = value.split_first_chunk()?;
    let list = str::from_utf8(list).ok().filter(|list| is_node_local(list))?;
    // A newer page can start inside a freed one of several blocks. JSON never has its first byte.
    if body.contains(&LEAF) || body.contains(&BRANCH) {
        return None;
    }
    let value = (u64::from_le_bytes(*order), str::from_utf8(body).ok()?);
    let at_ms = !u64::from_le_bytes(*inverted_ms);
    Some(record(list, at_ms, str::from_utf8(id).ok()?, value))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{cell::Cell, rc::Rc};

    /// One bad record of ZFS makes 32 blocks unreadable.
    #[test]
    fn any_number_of_unreadable_blocks_is_given_up_but_only_while_they_stay_unreadable() {
        let is_failing = Rc::new(Cell::new(true));
        let fails = is_failing.clone();
        let read_at = Box::new(move |_: &mut [u8], offset: u64| {
            if fails.get() && (32..64).contains(&(offset as usize / BLOCK_BYTES)) {
                return Err(io::Error::other("a bad sector"));
            }
            Ok(())
        });
        let mut file = DamagedFile::scan_blocks(read_at, 100, &[0; 100]);
        assert!(!file.is_complete());
        for block in file.blocks() {
            file.take_records(block).unwrap();
        }
        file.confirm_read_errors().unwrap();
        is_failing.set(false);
        file.confirm_read_errors().unwrap_err();
    }
}
