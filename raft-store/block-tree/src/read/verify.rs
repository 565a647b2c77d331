//! Checks a tree in slices. Each block is compared with its parent, so the tree may change between two slices.

use super::{
    pin::{BlockSource, Pin},
    tree::Tree,
};
use crate::{
    error::corrupt,
    format::block::{Block, BlockRef, EntryDigest},
};
use bytes::Bytes;
use std::{collections::BTreeSet, io};

/// How far `Tree::verify` got.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct VerifiedSlice {
    /// The compressed size of the blocks that it read.
    pub bytes_read: u64,
    /// The number of entries up to the end of the slice. Persist this instead of a key, which may have to be erased.
    pub position: u64,
    /// The slice's last key, or `None` at the end of the tree.
    pub resume_after: Option<Bytes>,
}

impl Tree {
    /// Reads about `max_bytes` of the blocks with keys above `after`, and at least one leaf, past the cache. Checks
    /// their checksums, hashes, order, counts, digest sums and filters.
    pub fn verify(
        &self,
        digest: Option<EntryDigest>,
        after: Option<&[u8]>,
        max_bytes: u64,
    ) -> io::Result<VerifiedSlice> {
        let Some(root) = self.root() else {
            return Ok(VerifiedSlice::default());
        };
        let pin = self.pin()?;
        let mut slice = VerifiedSlice::default();
        let mut packs = BTreeSet::new();
        let mut pending = vec![root.clone()];
        while let Some(next) = pending.pop() {
            let is_skipped = after.is_some_and(|after| *next.summary.last_key <= *after);
            if !is_skipped {
                if packs.insert(next.location.pack) {
                    check_pack_exists(pin, next.location.pack)?;
                }
                let block = pin.load(&next, BlockSource::File)?;
                check_block(&block, &next, digest, slice.resume_after.as_deref())
                    .map_err(|error| pin.files.corrupt_block(next.location, error))?;
                slice.bytes_read += next.stored_bytes();
                if block.level > 0 {
                    pending.extend(block.children.iter().rev().cloned());
                    continue;
                }
            }
            slice.position += next.summary.count;
            slice.resume_after = Some(Bytes::copy_from_slice(&next.summary.last_key));
            if !is_skipped && slice.bytes_read >= max_bytes {
                break;
            }
        }
        if pending.is_empty() {
            slice.resume_after = None;
        }
        Ok(slice)
    }
}

/// A deleted pack stays readable for as long as the cache keeps it open.
fn check_pack_exists(pin: &Pin, pack: u32) -> io::Result<()> {
    let opened = pin.files.open_checked(pack, 0);
    pin.check()?;
    opened.map(drop)
}

pub(crate) fn check_block(
    block: &Block,
    expected: &BlockRef,
    digest: Option<EntryDigest>,
    previous_key: Option<&[u8]>,
) -> io::Result<()> {
    block.check(&expected.summary, digest)?;
    if block.build_filter() != expected.filter {
        return Err(corrupt("its filter does not match its keys"));
    }
    if block.level == 0 && previous_key >= Some(block.key(0)) {
        return Err(corrupt("its keys overlap those of the previous leaf"));
    }
    Ok(())
}
